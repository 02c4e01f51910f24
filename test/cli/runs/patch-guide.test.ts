import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { runCommand, temporaryDirectory } from '../support/command.ts';
import { FakeCluster, nodeRecordOf } from './support.ts';

const directory = temporaryDirectory();
afterAll(() => directory.remove());

test('behind a balancer, the patch guide checks the other servers before it drains one', async () => {
  const page = readFileSync(join(import.meta.dirname, '../../../docs/guides/patch.md'), 'utf8');
  mkdirSync(join(directory.path, 'orchestration'));
  for (const [, file = '', text = ''] of page.matchAll(/^```yaml\n# (orchestration\/.*)\n([^]*?)^```$/gm))
    writeFileSync(join(directory.path, file), text);
  writeFileSync(join(directory.path, 'profile.yaml'), '');
  const record = nodeRecordOf({ takes: ['command', 'task', 'reboot'] });
  const nodes = ['web1', 'web2', 'web3', 'lb1'].map((name) => [name, record] as const);
  const { code, stdout, stderr } = await runCommand(['plan', 'check', 'patch_web'], {
    client: new FakeCluster(Object.fromEntries(nodes)).client,
    workingDirectory: directory.path,
    variables: { FUTURESTORE_PROFILE: join(directory.path, 'profile.yaml') },
  });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  // These are the others of web1, and then of web2.
  expect(stdout).toMatch(/^web\.others .* web2, web3, web1$/m);
  expect(stdout).toMatch(/^web\.drain .* web\.others on all nodes +lb1$/m);
});
