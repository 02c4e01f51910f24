/** A server whose `peers.ca` also signs clients, as Puppet's CA does, keeps those clients out of the cluster. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { connect } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { encodeFrame } from '../../src/store/peers/peer-codec.ts';
import { peerProtocolVersion } from '../../src/store/peers/index.ts';
import { framesUntilClosed, hello } from '../store/peers/raw.ts';
import { issue, makeCa } from '../support/certificates.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';

interface Settings {
  readonly cluster: { readonly id: string; readonly members: readonly [{ readonly peers: string }] };
  readonly peers: { readonly ca: string };
  readonly policy: string;
}

test.each(['the policy file', 'applied policies'])(
  'the peer port refuses a client of a realm in %s',
  async (source) => {
    const cluster = await ProcessCluster.create({ servers: 1, settings: { gateway: { workers: 0 } } });
    onTestFinished(() => cluster.close());
    const settings = parse(readFileSync(cluster.configuration(1), 'utf8')) as Settings;
    const pathOf = (file: string): string => resolve(dirname(cluster.configuration(1)), file);
    const puppetCa = await makeCa('puppet');
    appendFileSync(pathOf(settings.peers.ca), `\n${puppetCa.cert}\n`);
    const addRealm = (): void => {
      const document = parse(readFileSync(pathOf(settings.policy), 'utf8')) as { readonly realms: object };
      const realms = { ...document.realms, puppet: { tls: { issuer: puppetCa.cert, identity: 'cn' } } };
      writeFileSync(pathOf(settings.policy), stringify({ ...document, realms }));
    };
    if (source === 'the policy file') addRealm();
    cluster.startServer(1);
    await cluster.ready();
    if (source === 'applied policies') {
      addRealm();
      const applied = await run([
        'acl',
        'apply',
        pathOf(settings.policy),
        '--profile',
        cluster.path('admin.yaml'),
      ]);
      expect(applied.code, applied.stderr).toBe(0);
    }

    const client = await issue(puppetCa, { cn: 'web1' });
    const address = settings.cluster.members[0].peers;
    const answersTo = (version: number): ReturnType<typeof framesUntilClosed> => {
      const socket = connect({
        host: '127.0.0.1',
        port: Number(address.split(':').at(-1)),
        ca: readFileSync(pathOf(settings.peers.ca)),
        ...client,
        checkServerIdentity: () => undefined,
      });
      onTestFinished(() => void socket.destroy());
      socket.write(encodeFrame(hello({ clusterId: settings.cluster.id, address, version })));
      return framesUntilClosed(socket);
    };
    const reason = expect.stringContaining('peers.ca also signs clients') as string;
    const refusal = { kind: 'hello_refused', reason, removed: false };
    expect(await answersTo(peerProtocolVersion)).toEqual([{ ...refusal, hasHistory: true }]);
    await eventually('the log says what to do', async () =>
      cluster.log(1).includes('add it to cluster.members'),
    );
  },
);
