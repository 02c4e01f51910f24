/** Writes to a real cluster, one at a time, through each server in turn. */
import { resolve } from 'node:path';
import { loadProfile } from '../../src/client/index.ts';
import type { ProcessCluster } from '../../test/support/process-cluster.ts';
import { FuturestoreClient } from '../load/futurestore-client.ts';
import { value } from '../load/operations.ts';

/** Starts the cluster's servers from a build, and connects to each. */
export const startWriters = async (cluster: ProcessCluster, build: string): Promise<FuturestoreClient[]> => {
  for (const id of cluster.ids)
    cluster.startServer(id, { command: resolve(build, 'dist/cli/futurestore.js') });
  await cluster.ready();
  const { ca, cert = '', key = '' } = loadProfile(cluster.path('admin.yaml'));
  const endpoint = { store: 'futurestore', host: '127.0.0.1', ca, identity: { cert, key } } as const;
  return await Promise.all(
    cluster.ids.map((id) => FuturestoreClient.connect({ ...endpoint, port: cluster.port + id - 1 })),
  );
};

/** Returns the latencies in milliseconds. */
export const writeInTurn = async (
  writers: readonly FuturestoreClient[],
  prefix: string,
  continues: (written: number) => boolean,
): Promise<readonly number[]> => {
  const latenciesMs: number[] = [];
  while (continues(latenciesMs.length))
    for (const writer of writers) {
      const startMs = performance.now();
      await writer.create(`${prefix}/${latenciesMs.length}`, value);
      latenciesMs.push(performance.now() - startMs);
    }
  return latenciesMs;
};
