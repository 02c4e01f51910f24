/** Revocations through the library. */
import { expect, onTestFinished, test } from 'vitest';
import { Rig } from '../console/support/rig.ts';
import { agentRealm, nameOf } from '../simulation/agent-policies.ts';
import { key, staged } from './support/stage.ts';

const certificate = (serial: string) => ({ kind: 'certificate', realm: agentRealm, serial }) as const;

test('a serial number is revoked in any form with one reading, and restored as it is listed', async () => {
  const rig = await Rig.start();
  onTestFinished(() => rig.close());
  const { admin } = rig;
  await expect(admin.revoke(certificate('4096'))).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining('0x4096 for the first, or 0x1000') as string,
  });
  await admin.revoke(certificate('0x4096'));
  await admin.revoke(certificate('0A:BC'));
  const { revocations } = await admin.access();
  expect(revocations.map(({ revocation }) => revocation)).toEqual([certificate('4096'), certificate('abc')]);
  expect(await admin.restore(certificate('4096'))).toMatchObject({ unchanged: false });
  expect(await admin.restore(certificate('0A:BC'))).toMatchObject({ unchanged: false });
});

test(
  'an unknown realm is refused',
  staged(async ({ admin }) => {
    await expect(admin.revoke({ kind: 'principal', realm: 'agent', name: 'web1' })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
  }),
);

test(
  'a client whose name is revoked learns that only acl restore helps',
  staged(async (stage) => {
    const { client, agent } = stage.start(1);
    await client.get(key);
    await stage.admin.revoke({ kind: 'principal', realm: agentRealm, name: nameOf(agent) });
    await stage.sleep(2000);
    await expect(client.get(key)).rejects.toThrow(/the name is revoked.*futurestore acl restore/);
  }),
);
