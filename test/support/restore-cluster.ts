/** Replaces a real cluster by one that is restored from its snapshot, as the backup guide says: same authorities, hosts and ports. */
import { join } from 'node:path';
import type { HistoryRestore } from '../history/index.ts';
import { nowMs } from '../workloads/index.ts';
import { run, type ProcessCluster } from './process-cluster.ts';

export interface RestoreSteps {
  /** Put into every new server.yaml. */
  readonly settings?: Record<string, unknown>;
  /** Runs after the snapshot was saved. What happens meanwhile is lost. */
  readonly beforeLoss: () => Promise<void>;
  readonly kill: (id: number) => Promise<unknown>;
  readonly start: (id: number) => unknown;
}

const succeed = async (args: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await run(args);
  if (code !== 0) throw new Error(`futurestore ${args.join(' ')}: ${stderr}`);
  return stdout;
};

/** Returns the restore's record for a history. */
export const restoreCluster = async (
  cluster: ProcessCluster,
  steps: RestoreSteps,
): Promise<HistoryRestore> => {
  const { ids } = cluster;
  const [file, directory] = [cluster.path('backup'), join(cluster.directory, 'restored')];
  const saveMs = nowMs();
  const saved = await succeed(['snapshot', 'save', file, '--profile', cluster.path('admin.yaml'), '--json']);
  const { revision } = JSON.parse(saved) as { readonly revision: number };
  await steps.beforeLoss();
  await Promise.all(ids.map(steps.kill));
  const lostMs = nowMs();
  const place = [
    '--servers',
    `${ids.length}`,
    '--port',
    `${cluster.port}`,
    '--host',
    ...ids.map((id) => cluster.host(id)),
  ];
  await succeed(['snapshot', 'restore', file, directory, '--authorities', cluster.path(), ...place]);
  for (const id of ids) cluster.moveTo(id, join('..', 'restored', `server-${id}`), steps.settings ?? {});
  const startMs = nowMs();
  await Promise.all(ids.map(steps.start));
  await cluster.ready();
  const endMs = nowMs();
  const client = await cluster.connect();
  const subscription = client.subscribe('none');
  await subscription.next();
  const clusterId = subscription.position?.clusterId;
  await client.close();
  if (clusterId === undefined) throw new Error('a subscription that has caught up has no position');
  return { kind: 'restore', saveMs, revision, lostMs, startMs, endMs, clusterId };
};
