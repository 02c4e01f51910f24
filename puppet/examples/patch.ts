/**
 * The `patch` example: the built-in plan updates a package on each member of a real etcd cluster, one at a time, while a client keeps
 * writing. A second update breaks the first member, and the plan stops before it reaches the others.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { EtcdClient } from './etcd-client.ts';
import { PlanNodes, type PlanOutput } from './plan-nodes.ts';

const members = ['etcd1', 'etcd2', 'etcd3'];

const expectation = (what: string, holds: boolean): void => {
  if (!holds) throw new Error(`expectation failed: ${what}`);
};

/** Gives what the client saw, or throws. */
const runPatch = async (output: PlanOutput): Promise<string> => {
  const programs = resolve('puppet', 'examples', 'patch', 'bin');
  const take = ['apply', 'task', 'command'];
  // The etcd is that of the other example.
  const nodes = await PlanNodes.start('rolling-etcd', members, output, { take, programs });
  const versions = (): string =>
    members.map((node) => readFileSync(nodes.path(node, 'version'), 'utf8').trim()).join();
  const publish = (version: string): void =>
    writeFileSync(join(nodes.path('etcd1'), '..', 'newest'), version);
  let client: EtcdClient | undefined;
  try {
    for (const node of members) writeFileSync(nodes.path(node, 'version'), '1.0');
    publish('1.1');
    await nodes.run('etcd', { quota: `${2 ** 31}`, at_once: members.length });
    client = new EtcdClient(members.map((name) => `http://127.0.0.1:${nodes.port(name)}`));

    const parameters = {
      nodes: 'etcd*',
      // All nodes are this machine, which nobody wants to restart.
      reboot: false,
      check: 'curl -fs 127.0.0.1:$EXAMPLE_PORT/health',
    };
    await nodes.run('patch', parameters);
    expectation('all members have the new version', versions() === '1.1,1.1,1.1');
    expectation(`one member was down at a time, and not ${client.mostAway}`, client.mostAway === 1);

    publish('broken');
    await nodes.run('patch', { ...parameters, check_tries: 2 }, 'failed');
    expectation('only the first member has the broken version', versions() === 'broken,1.1,1.1');

    const { written, failed } = client;
    expectation('no write failed', written > 0 && failed === 0);
    expectation('etcd kept every write', (await client.kept()) >= written);
    return `A majority was always available: etcd accepted and kept ${written} writes, and none failed.
This example used a mock apt-get, with one package whose update restarts the node's real etcd.`;
  } finally {
    client?.leave();
    await nodes.close();
  }
};

export const patch = {
  name: 'patch',
  title: 'the patch plan updates three etcd members one at a time, and stops at a broken update',
  programs: ['etcd', 'curl'],
  run: runPatch,
} as const;
