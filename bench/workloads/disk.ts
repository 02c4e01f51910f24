/** Measures the size of the data directories, and the latency of writes, while the log is cut again and again. */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { openLoop } from '../load/open-loop.ts';
import { percentile } from '../statistics.ts';
import { another, clientOf } from '../systems/futurestore.ts';
import type { SystemsWorkload } from '../workload.ts';

const keys = 20;
const valueBytes = 50_000;
const perSecond = 200;
const writes = 30_000;

const bytesIn = (directory: string): number =>
  readdirSync(directory).reduce(
    (sum, name) => sum + (statSync(join(directory, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );

export const diskWorkload: SystemsWorkload = {
  name: 'disk',
  about: `${writes} replacements of ${keys} values of 50 KB, ${perSecond} a second (--quick: a third)`,
  rounds: 1,
  figures: [
    { name: 'largest data directory', unit: 'MB', better: 'less', limit: 500 },
    { name: 'latency p50', unit: 'ms', better: 'less' },
    { name: 'latency p99', unit: 'ms', better: 'less' },
  ],
  futurestore: async (system, { quick }) => {
    const own = await another(system);
    try {
      const client = clientOf(own, await own.leader());
      const directories = own.cluster.ids.map((id) => own.cluster.path(`server-${id}`, 'data'));
      const latenciesMs: number[] = [];
      let bytesMax = 0;
      await openLoop(perSecond, writes / (quick ? 3 : 1), async (index, scheduledAtMs) => {
        await client.resolve(`disk/${index % keys}`, Buffer.alloc(valueBytes, `${index} `), {
          supersede: true,
        });
        // The first seconds warm the servers up.
        if (index >= 5 * perSecond) latenciesMs.push(performance.now() - scheduledAtMs);
        if (index % (5 * perSecond) === 0) bytesMax = Math.max(bytesMax, ...directories.map(bytesIn));
      });
      await client.close();
      latenciesMs.sort((one, other) => one - other);
      return {
        'largest data directory': bytesMax / 1e6,
        'latency p50': percentile(latenciesMs, 0.5),
        'latency p99': latenciesMs,
      };
    } finally {
      await own.stop();
    }
  },
};
