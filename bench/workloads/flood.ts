/** Measures how long one node waits while another floods the same server. */
import { fileURLToPath } from 'node:url';
import { connect, loadProfile, type Client } from '../../src/client/index.ts';
import { run, sleep, type ProcessCluster } from '../../test/support/process-cluster.ts';
import { ProcessObject } from '../../test/support/process-object.ts';
import type { Flood, FloodKind, FloodOptions } from '../load/flood-worker.ts';
import { another } from '../systems/futurestore.ts';
import type { FigureDescription, SystemsWorkload } from '../workload.ts';

const kinds: readonly FloodKind[] = ['large writes', 'small writes', 'listings', 'subscriptions'];
const worker = fileURLToPath(new URL('../load/flood-worker.js', import.meta.url));

const profileOf = async (cluster: ProcessCluster, node: string): Promise<string> => {
  const { code, stderr } = await run(['cert', node, '--dir', cluster.path()]);
  if (code !== 0) throw new Error(`cert failed: ${stderr}`);
  return cluster.path('agents', `${node}.yaml`);
};

const key = 'nodes/db1/out/value';
const probes: Readonly<Record<string, (client: Client) => Promise<unknown>>> = {
  write: (client) => client.resolve(key, `${performance.now()}`, { supersede: true }),
  read: (client) => client.get(key),
  subscription: async (client) => {
    for await (const event of client.subscribe(key)) if (event.kind === 'caught_up') break;
  },
};

const figureOf = (kind: FloodKind, probe: string): string => `beside ${kind}: slowest ${probe}`;

const slowestMs = async (probe: () => Promise<unknown>, seconds: number): Promise<number> => {
  const endMs = performance.now() + 1000 * seconds;
  let slowest = 0;
  while (performance.now() < endMs) {
    await sleep(50);
    const startedMs = performance.now();
    await probe();
    slowest = Math.max(slowest, performance.now() - startedMs);
  }
  return slowest;
};

export const floodWorkload: SystemsWorkload = {
  name: 'flood',
  about:
    "one node's small requests, while another floods the leader over 16 connections: with 256 writes of 250 KB in flight, 16,000 of 256 bytes, 64 listings, or 64 subscriptions to 20,000 keys",
  rounds: 1,
  figures: [
    ...kinds.flatMap((kind): FigureDescription[] => [
      { name: kind, unit: '/s', better: 'more' },
      ...Object.keys(probes).map(
        (probe) => ({ name: figureOf(kind, probe), unit: 'ms', better: 'less', limit: 1000 }) as const,
      ),
    ]),
    { name: 'elections', unit: '', better: 'less', limit: 0 },
  ],
  futurestore: async (system, { quick }) => {
    const own = await another(system);
    const started: { close(): Promise<unknown> }[] = [];
    try {
      const { cluster } = own;
      const seconds = quick ? 4 : 15;
      const endpoint = own.endpoints[await own.leader()] ?? '';
      const options = { profile: await profileOf(cluster, 'web1'), endpoint, prefix: 'nodes/web1/out' };
      const quiet = connect({ ...loadProfile(await profileOf(cluster, 'db1')), endpoints: [endpoint] });
      const flood = new ProcessObject<Flood, FloodOptions>('the flooding node', worker, [], options);
      started.push(flood, quiet);
      await quiet.resolve(key, 'first');
      await flood.call('prepare');
      const term = async (): Promise<number> => (await cluster.metric(1, 'futurestore_term')) ?? Number.NaN;
      const termBefore = await term();
      const measured: Record<string, number> = {};
      for (const kind of kinds) {
        const probing = Object.entries(probes).map(async ([name, probe]) => {
          measured[figureOf(kind, name)] = await slowestMs(() => probe(quiet), seconds);
        });
        const [perSecond] = await Promise.all([flood.call('run', kind, seconds), ...probing]);
        measured[kind] = perSecond;
      }
      return { ...measured, elections: (await term()) - termBefore };
    } finally {
      for (const part of started) await part.close();
      await own.stop();
    }
  },
};
