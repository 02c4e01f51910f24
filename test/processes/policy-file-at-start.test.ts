/** A real server whose policy file was edited, and has a mistake that compiles. */
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { ProcessCluster, run } from '../support/process-cluster.ts';

test('a server starts with such a file only if applied policies replace it', async () => {
  const cluster = await ProcessCluster.start({ servers: 1 });
  onTestFinished(() => cluster.close());
  const file = cluster.path('policy.yaml');
  const original = readFileSync(file, 'utf8');
  const bindAdminTo = (text: string): void =>
    writeFileSync(file, original.replace('principal: admin, ', text));
  await cluster.signal(1, 'SIGTERM');

  for (const [text, problem] of [
    ['', 'gives everyone in the realm agents the policy admin'],
    ["where: { node: 'admin*' }, ", 'would match no principal'],
  ] as const) {
    bindAdminTo(text);
    expect(await run(['server', '--config', cluster.configuration(1)])).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(problem),
    });
  }

  writeFileSync(file, original);
  cluster.startServer(1);
  await cluster.ready();
  bindAdminTo('');
  const apply = ['acl', 'apply', file, '--force', '--profile', cluster.path('admin.yaml')];
  expect(await run(apply)).toMatchObject({ code: 0 });
  await cluster.signal(1, 'SIGTERM');
  cluster.startServer(1);
  await cluster.ready();
});
