/**
 * The `rolling-etcd` example: a plan changes a setting of a real etcd cluster, one member at a time, while a client keeps writing. It then
 * tries an invalid setting: the first member fails to restart, and the plan stops before it reaches the others.
 */
import { EtcdClient } from './etcd-client.ts';
import { PlanNodes, type PlanOutput } from './plan-nodes.ts';

const members = ['etcd1', 'etcd2', 'etcd3'];
const gibibyte = 2 ** 30;

const expectation = (what: string, holds: boolean): void => {
  if (!holds) throw new Error(`expectation failed: ${what}`);
};

/** Gives what the client saw, or throws. */
const runRollingEtcd = async (output: PlanOutput): Promise<string> => {
  const nodes = await PlanNodes.start('rolling-etcd', members, output);
  let client: EtcdClient | undefined;
  try {
    await nodes.run('etcd', { quota: `${2 * gibibyte}`, at_once: members.length });
    client = new EtcdClient(members.map((name) => `http://127.0.0.1:${nodes.port(name)}`));

    await nodes.run('etcd', { quota: `${4 * gibibyte}` });
    expectation(`one member was down at a time, and not ${client.mostAway}`, client.mostAway === 1);
    const quotas = await client.metrics('etcd_server_quota_backend_bytes');
    expectation(
      'all members have the new quota',
      quotas.every((quota) => quota === 4 * gibibyte),
    );

    // etcd wants a number of bytes.
    await nodes.run('etcd', { quota: '8GB' }, 'failed');
    const [first, ...others] = await client.metrics('etcd_server_quota_backend_bytes');
    expectation('the first member is down', first === undefined);
    expectation(
      'the other members are unchanged',
      others.every((quota) => quota === 4 * gibibyte),
    );

    const { written } = client;
    expectation('etcd kept every write', written > 0 && (await client.kept()) >= written);
    return `A majority was always available: etcd accepted and kept ${written} writes.`;
  } finally {
    client?.leave();
    await nodes.close();
  }
};

export const rollingEtcd = {
  name: 'rolling-etcd',
  title: 'a plan reconfigures three etcd members one at a time, with a health check after each',
  programs: ['etcd', 'curl'],
  run: runRollingEtcd,
} as const;
