import { expect, test } from 'vitest';
import { resolveOperation, ServerCluster } from './support/server-cluster.ts';

test.each([
  { catchUpTime: false, state: 'resolved' },
  { catchUpTime: true, state: 'expired' },
])(
  'after an hour of pause, a restart with catchUpTime $catchUpTime leaves a short-lived value $state',
  async ({ catchUpTime, state }) => {
    const cluster = await ServerCluster.start({ servers: 1 });
    const writer = await cluster.node(1, 'web1');
    await cluster.answer(writer, writer.write([resolveOperation('k', 'v', { ttlMs: 600_000 })]));
    for (const clock of cluster.clocks.values()) clock.wallOffsetMs = 3_600_000;
    await cluster.time.run(5000);
    await cluster.stop(1);
    await cluster.start(1, { catchUpTime });
    const reader = await cluster.node(1, 'web1');
    expect(await cluster.answer(reader, reader.send({ kind: 'get', key: 'k', stale: false }))).toMatchObject({
      future: { state },
    });
  },
);
