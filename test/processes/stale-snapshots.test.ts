/** `snapshot save` against real servers that have lost their majority. */
import { existsSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { buildOf, previousRelease } from '../support/other-build.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';

// Promise: consistent-snapshots
test.for(['this build', previousRelease])(
  'a server of %s without a leader is saved only with --stale',
  { timeout: 1_200_000 },
  async (revision, { skip }) => {
    const found = revision === previousRelease ? await buildOf(revision) : undefined;
    const old = typeof found === 'string' ? skip(found) : found;
    onTestFinished(() => old?.close());
    const program = old?.command ?? command;
    const cluster = await ProcessCluster.start({ servers: 2, command: program, serverCommand: program });
    onTestFinished(() => cluster.close());
    const save = (name: string, ...options: string[]): ReturnType<typeof run> =>
      run(['snapshot', 'save', cluster.path(name), '--profile', cluster.path('admin.yaml'), ...options]);
    await (await cluster.connect({ server: 1 })).resolve('shared/a', 'kept');
    expect(await save('current')).toMatchObject({ code: 0 });

    await cluster.kill(2);
    expect(await save('refused', '--timeout', '8s')).toMatchObject({
      code: 6,
      stderr: expect.stringContaining('--stale'),
    });
    expect(existsSync(cluster.path('refused'))).toBe(false);
    expect(await save('stale', '--stale')).toMatchObject({ code: 0 });
    for (const name of ['current', 'stale'])
      expect((await run(['export', 'shared/*', '--snapshot', cluster.path(name)])).stdout).toContain('kept');
  },
);
