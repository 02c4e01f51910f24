/**
 * The last part of a run: the programs of a new site run while the cluster is lost and restored. It comes after the other checks,
 * because a restore replaces the servers whose states these compare.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startLoad } from './load-process.ts';
import type { LoadReport } from './load.ts';
import type { ChaosNodes } from './nodes.ts';
import type { ChaosServers } from './servers.ts';

/** How long the programs run before the snapshot, and after the restore. */
const calmMs = 6_000;

export const runRestore = async (
  servers: ChaosServers,
  nodes: ChaosNodes | undefined,
  seed: number,
): Promise<LoadReport> => {
  const site = { name: 'restored', relay: nodes?.reader };
  const load = await startLoad({ profile: servers.processes.path('admin.yaml'), clients: 0, seed, site });
  await sleep(calmMs);
  const restore = await servers.restore().catch(async (error: unknown) => {
    await load.stop();
    throw error;
  });
  await sleep(calmMs);
  const report = await load.stop();
  return { ...report, history: [...report.history, restore] };
};
