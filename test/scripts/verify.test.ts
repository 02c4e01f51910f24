/** npm run verify, in a small repository with real git, npm and Vitest. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { affectedTests } from '../../scripts/verify/affected.mjs';
import { runSlowTests } from '../../scripts/verify/steps.mjs';
import { temporaryDirectory } from '../cli/support/command.ts';
import { hasPrograms } from '../support/requirements.ts';

let directory: ReturnType<typeof temporaryDirectory>;
beforeEach(() => void (directory = temporaryDirectory()));
afterEach(() => directory.remove());

const write = (files: Record<string, string>): void => {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(directory.path, name)), { recursive: true });
    writeFileSync(join(directory.path, name), text);
  }
};
const read = (name: string): string => readFileSync(join(directory.path, name), 'utf8');

const writeVitestProject = (): void => {
  mkdirSync(join(directory.path, 'node_modules'));
  symlinkSync(resolve('node_modules/vitest'), join(directory.path, 'node_modules/vitest'));
  write({
    'vitest.config.mjs': `const project = (name, include) => ({ test: { name, include, globals: true, maxWorkers: 1, testTimeout: 0 } });
      export default { test: { projects: [project('quick', ['quick.test.ts']), project('slow', ['test/**/*.test.ts'])] } };`,
  });
};

describe('a change affects', () => {
  const files = {
    'src/store/raft/log.ts': '',
    'src/store/raft/index.ts': "export * from './log.ts';",
    'src/store/server.ts': "import './raft/index.ts'; new URL('./thread.js', import.meta.url); log('docs');",
    'src/store/thread.ts': "import '../protocol/generated/messages.js';",
    'scripts/generate.mjs': "join(root, 'src', 'protocol');",
    'proto/log.proto': '',
    'docs/guide.md': '',
    'monitoring/alerts.yml': '',
    'test/a/command.test.ts': "spawn(resolve('dist', 'cli', 'futurestore.js'));",
    'test/a/direct.test.ts': "import '../../src/store/raft/log.ts';",
    'test/a/rules.test.ts': 'readFileSync(`monitoring/${name}.yml`);',
    'test/a/server.test.ts': "await import('../../src/store/server.ts');",
    'test/a/text.test.ts': "readdirSync(join(here, '..', '..', 'src'));",
    'test/store/raft/random.test.ts': "import '../../../src/store/raft/index.ts';",
  };
  const tests = Object.keys(files).filter((file) => file.endsWith('.test.ts'));

  test.each([
    [
      "its module's tests first, then importers by distance, then readers and programs",
      ['src/store/raft/log.ts'],
      'random direct server command text',
    ],
    [
      'a changed test before all others',
      ['src/store/raft/index.ts', 'test/a/rules.test.ts'],
      'rules random server command text',
    ],
    ['tests that load it in a thread', ['src/store/thread.ts'], 'server command text'],
    ['tests of the code that is generated from it', ['proto/log.proto'], 'command server'],
    ['tests that read its directory, even if it is deleted', ['monitoring/gone.yml'], 'rules'],
    [
      'all tests if it changes the dependencies',
      ['package-lock.json'],
      'command direct rules server text random',
    ],
    ['no importer of other code', ['src/console/parts.ts'], 'command text'],
    ['no test that does not name it', ['docs/guide.md'], ''],
  ])('%s', (_title, changed, expected) => {
    write(files);
    const affected = affectedTests(tests, changed, Object.keys(files), directory.path);
    expect(affected.map((file) => /(\w+)\.test/.exec(file)?.[1]).join(' ')).toBe(expected);
  });
});

describe.skipIf(!hasPrograms('git'))('npm run verify', () => {
  const git = (args: string): unknown =>
    execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...args.split(' ')], {
      cwd: directory.path,
    });
  const verify = (...args: string[]) =>
    spawnSync(process.execPath, [resolve('scripts/verify/main.mjs'), ...args], {
      cwd: directory.path,
      encoding: 'utf8',
    });

  beforeEach(() => {
    writeVitestProject();
    cpSync('.ci/long-parts', join(directory.path, '.ci/long-parts'));
    const scripts = {
      build: 'true',
      check: 'sh check.sh',
      simulate: 'echo',
      test: 'node node_modules/vitest/vitest.mjs run --project quick',
    };
    write({
      '.gitignore': 'node_modules\nbuild\n',
      'package.json': JSON.stringify({ type: 'module', scripts }),
      'check.sh': '',
      'quick.test.ts': "test('runs', () => {}); test.skip('needs Puppet', () => {});",
      'src/store/raft/quorum.ts': 'export const majority = 2;',
      'test/quorum.test.ts': `import { majority } from '../src/store/raft/quorum.ts';
        test('is two of three', () => expect(majority).toBe(2));`,
      'test/other.test.ts': "test('must not run', () => expect.unreachable());",
    });
    for (const args of [
      'init -q -b main',
      'add .',
      'commit -q --no-gpg-sign -m start',
      'checkout -q -b change',
    ])
      git(args);
  });

  test('runs the affected slow tests, and names the skipped tests and the long parts of committed and new files', () => {
    write({ 'src/store/raft/quorum.ts': 'export const majority = 1 + 1;' });
    git('commit -q --no-gpg-sign -a -m change');
    write({ 'src/dashboard/page/new.ts': '' });
    const { status, stdout } = verify();
    expect(stdout).toMatch(/^passed .* the slow tests \(files: 1\)$/m);
    expect(stdout).toMatch(/skip themselves.*\n.*: quick\n/);
    expect(stdout).toContain('Slow test files that name no changed file: 1\n');
    expect(stdout).toMatch(/npm run test:long -- simulation searches browser\n\nPASSED in \d+ min \d+ s\n$/);
    expect(read('build/verify/slice.log')).toContain('--slice');
    expect(status).toBe(0);
  });

  test('fails with a slow test that an uncommitted change breaks', () => {
    write({ 'src/store/raft/quorum.ts': 'export const majority = 1;' });
    const { status, stdout } = verify();
    expect(stdout).toMatch(
      /^FAILED .* the slow tests.*\n +test\/quorum.test.ts: is two of three: expected 1 to be 2/m,
    );
    expect(status).toBe(1);
  });

  test('fails with the output of a failed check, and names the slow tests that had no time', () => {
    write({
      'src/store/raft/quorum.ts': 'export const majority = 1;',
      'check.sh': 'echo a type is wrong; exit 1',
    });
    const { status, stdout } = verify('--minutes', '0.001');
    expect(stdout).toMatch(/^a type is wrong$[^]*^FAILED .* npm run check$/m);
    expect(stdout).toMatch(/did not fit .*: 1\n +test: quorum\n/);
    expect(stdout).not.toContain('  the slow tests');
    expect(read('build/verify/left-out.txt')).toBe('test/quorum.test.ts\n');
    expect(status).toBe(1);
  });

  test('refuses a base that it cannot find', () => {
    const { status, stderr } = verify('--base', 'none');
    expect(stderr).toContain('"none" is no commit');
    expect(status).toBe(2);
  });
});

test('slow tests run in the given order, and one that is stopped has not passed', async () => {
  writeVitestProject();
  write({
    'build/verify/slow.log': '',
    'test/c.test.ts': "test('finishes', () => {});",
    'test/b.test.ts': `import { writeFileSync } from 'node:fs';
      test('passes', () => {});
      test('is running', () => { writeFileSync('running', ''); return new Promise(() => {}); });
      test('is never reached', () => expect.unreachable());`,
    'test/a.test.ts': `test('is never started, although it is the largest file', () => {}); //${'.'.repeat(500)}`,
  });
  vi.spyOn(console, 'log').mockReturnValue();
  const stop = new AbortController();
  const step = runSlowTests(
    ['test/c.test.ts', 'test/b.test.ts', 'test/a.test.ts'],
    stop.signal,
    directory.path,
  );
  try {
    await expect.poll(() => existsSync(join(directory.path, 'running'))).toBe(true);
  } finally {
    stop.abort();
  }
  const { ok, files } = await step;
  expect({ ok, files }).toEqual({ ok: true, files: [{ file: 'test/c.test.ts', skipped: 0 }] });
});
