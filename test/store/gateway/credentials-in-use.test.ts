import { X509Certificate } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { combinedCredentials } from '../../../src/store/gateway/identity/credentials-in-use.ts';
import { issue, makeRevocationList, type Credentials } from './certificates.ts';
import { startGateway, theWorld } from './harness.ts';

const untilMsOf = ({ cert }: Credentials): number => Date.parse(new X509Certificate(cert).validTo);

test('a short-lived certificate is the earliest, and hides no agent whose renewal is due', async () => {
  const rig = await startGateway();
  onTestFinished(() => rig.close());
  expect(await rig.gateway.credentials()).toEqual({ expiringAgents: [], revocationLists: [] });
  const { puppet } = rig.world;
  const fresh = await issue(puppet, { subject: 'CN=web1', notBefore: -1, notAfter: 5 });
  const old = await issue(puppet, { subject: 'CN=web2', notBefore: -500, notAfter: 72 });
  const agents = [];
  for (const credentials of [fresh, old, old]) agents.push(await rig.greeted({ credentials }));
  expect(await rig.gateway.credentials()).toMatchObject({
    agentsUntilMs: untilMsOf(fresh),
    expiringAgents: [{ principal: 'puppet:web2', untilMs: untilMsOf(old) }],
  });
  for (const agent of agents) agent.ws.terminate();
  await expect.poll(() => rig.gateway.credentials()).toEqual({ expiringAgents: [], revocationLists: [] });
});

test('the revocation list that is enforced is reported, and not an unusable successor', async () => {
  const { puppet } = await theWorld();
  const file = { text: await makeRevocationList(puppet, { from: -0.9, until: 2 }), version: '1' };
  const files = { version: () => file.version, read: () => file.text };
  const realms = { puppet: { tls: { issuer: puppet.pem, identity: 'cn' as const, crl: '/puppet.crl' } } };
  const rig = await startGateway({}, { files }, realms);
  onTestFinished(() => rig.close());
  const hoursLeftWith = async (from: number): Promise<readonly number[]> => {
    file.text = await makeRevocationList(puppet, { from, until: 100 });
    file.version = String(from);
    await rig.gateway.lookForLists();
    const { revocationLists } = await rig.gateway.credentials();
    return revocationLists.map(({ untilMs }) => Math.round((untilMs - Date.now()) / 3_600_000));
  };
  expect(await hoursLeftWith(5)).toEqual([2]);
  expect(await hoursLeftWith(-0.5)).toEqual([100]);
});

test('the reports of threads are combined', () => {
  const revocationLists = [{ realm: 'puppet', name: 'CA', fromMs: 1, untilMs: 2 }];
  const [early, late, other] = [
    { principal: 'a', untilMs: 5 },
    { principal: 'a', untilMs: 9 },
    { principal: 'b', untilMs: 7 },
  ];
  expect(
    combinedCredentials([
      { agentsUntilMs: 7, expiringAgents: [other, late], revocationLists },
      { expiringAgents: [], revocationLists },
      { agentsUntilMs: 3, expiringAgents: [early], revocationLists },
    ]),
  ).toEqual({ agentsUntilMs: 3, expiringAgents: [early, other], revocationLists });
});
