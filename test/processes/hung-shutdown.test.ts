import { writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster, run } from '../support/process-cluster.ts';

test('a shutdown that hangs ends the server without a warning about its state, which is intact', async () => {
  const cluster = await ProcessCluster.create({ servers: 1 });
  onTestFinished(() => cluster.close());
  const hang = cluster.path('hang.cjs');
  writeFileSync(hang, "require('node:net').Server.prototype.close = () => {};");
  const env = { FUTURESTORE_PROFILE: cluster.path('admin.yaml') };
  cluster.startServer(1, { prefix: ['env', `NODE_OPTIONS=--require "${hang}"`] });
  await cluster.ready();
  expect(await run(['resolve', 'kept', 'yes'], { env })).toMatchObject({ code: 0 });

  expect(await cluster.signal(1, 'SIGTERM')).toBe(1);
  expect(cluster.log(1)).toContain('shutdown timed out');
  expect(cluster.log(1)).not.toContain('inconsistent');
  cluster.startServer(1);
  await cluster.ready();
  expect(await run(['get', 'kept'], { env })).toMatchObject({ code: 0, stdout: 'yes' });
});
