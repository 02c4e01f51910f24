/** The rules of .ci/run: which long part it selects, and which skipped tests it accepts. */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { temporaryDirectory } from './cli/support/command.ts';
import { hasPrograms } from './support/requirements.ts';

let directory: ReturnType<typeof temporaryDirectory>;
beforeEach(() => {
  directory = temporaryDirectory();
  cpSync('.ci', join(directory.path, '.ci'), { recursive: true });
});
afterEach(() => directory.remove());

const write = (name: string, text: string): void => {
  mkdirSync(dirname(join(directory.path, name)), { recursive: true });
  writeFileSync(join(directory.path, name), text);
};

test.skipIf(!hasPrograms('git'))('the long parts name only tests that exist', () => {
  const script = '. .ci/long-parts; files_of_parts "${!long_files[@]}"; echo "${measured_on_every_push[@]}"';
  const files = execFileSync('bash', ['-c', script], { encoding: 'utf8' }).trim().split(/\s+/);
  expect(files.length).toBeGreaterThan(20);
  expect(files.filter((file) => !existsSync(file))).toEqual([]);
});

test.skipIf(!hasPrograms('git'))('the long parts name only code that exists', () => {
  const script = '. .ci/long-parts; echo "${long_paths[*]}"';
  const paths = new Set(execFileSync('bash', ['-c', script], { encoding: 'utf8' }).trim().split(/\s+/));
  const { stderr, status } = spawnSync('git', ['ls-files', '--error-unmatch', '--', ...paths], {
    encoding: 'utf8',
  });
  expect({ stderr, status }).toEqual({ stderr: '', status: 0 });
});

test('the nightly workflow has a job for each long part', () => {
  const workflow = readFileSync('.github/workflows/nightly.yml', 'utf8');
  const { jobs } = parse(workflow) as { jobs: { list: { steps: { run?: string }[] } } };
  const output = join(directory.path, 'output');
  const script = jobs.list.steps.map(({ run }) => run ?? '').join('\n');
  execFileSync('bash', ['-e', '-c', script], { env: { ...process.env, GITHUB_OUTPUT: output } });
  const { stderr } = spawnSync('bash', ['.ci/run', '--unknown'], { encoding: 'utf8' });
  const parts = /^parts: (.*)/m.exec(stderr)?.[1]?.split(' ');
  expect(readFileSync(output, 'utf8')).toBe(`parts=${JSON.stringify(parts)}\n`);
});

describe.skipIf(!hasPrograms('git'))('the long part', () => {
  const commit = (hour: string, file: string, lines: number): void => {
    write(file, 'line\n'.repeat(lines));
    const env = { ...process.env, GIT_COMMITTER_DATE: `2026-01-01T${hour}:00:00Z` };
    const identity = ['-c', 'user.name=test', '-c', 'user.email=test@example.com'];
    for (const args of ['init -q', 'add .', 'commit -q --no-gpg-sign -m change'])
      execFileSync('git', [...identity, ...args.split(' ')], { cwd: directory.path, env, stdio: 'pipe' });
  };
  const list = (base = '') =>
    spawnSync('bash', ['.ci/run', '--list'], {
      cwd: directory.path,
      env: { ...process.env, CI_BASE: base },
      encoding: 'utf8',
    });

  beforeEach(() => {
    commit('01', 'README.md', 1);
    commit('02', 'src/store/gateway/earlier.ts', 100);
    commit('10', 'src/orchestration/reruns/more.ts', 20);
    commit('11', 'src/dashboard/page/less.ts', 10);
  });

  test('is the one with the most changed lines in the last four hours', () => {
    expect(list().stdout).toContain('selects the long part reruns\n');
  });

  test('counts changes from CI_BASE, which must be a commit', () => {
    expect(list('HEAD~1').stdout).toContain('selects the long part browser\n');
    expect(list('HEAD~3').stdout).toContain('selects the long part agents\n');
    expect(list('none')).toMatchObject({
      status: 1,
      stderr: expect.stringContaining('is no commit') as string,
    });
  });

  test.each([
    ['src/relay/turns/change.ts', 'upgrade-turns'],
    ['src/orchestration/plans/engine/change.ts', 'upgrade-during-plan'],
  ])('for %s has the test %s, which runs that code beside older releases', (file, name) => {
    commit('12', file, 1);
    const [, part = ''] = /selects the long part (\S+)/.exec(list('HEAD~1').stdout) ?? [];
    const script = '. .ci/long-parts; files_of_parts "$1"';
    expect(execFileSync('bash', ['-c', script, 'bash', part], { encoding: 'utf8' })).toContain(
      `/${name}.test.ts`,
    );
  });

  // `searches` has Raft's random tests, and `failover` real clients of failing servers.
  test.each([
    ['src/store/raft/election.ts', ['simulation', 'searches']],
    ['src/client/connection/silence-watch.ts', ['simulation', 'failover']],
    ['src/client/session-recovery.ts', ['simulation']],
    ['src/client/engine.ts', ['simulation']],
  ])('for %s is one of %j', (file, parts) => {
    expect(existsSync(file)).toBe(true);
    commit('12', file, 1);
    const { stdout } = list('HEAD~1');
    expect(stdout).toContain(`: ${parts.map((part) => `${part}:1`).join(' ')}\n`);
    expect(parts).toContain(/selects the long part (\S+)/.exec(stdout)?.[1]);
  });

  test('is selected even if no part has a change', () => {
    expect(list('HEAD').stdout).toMatch(/: none\n.* selects the long part [\w-]+\n/);
  });
});

test('a skipped test is a failure unless .ci/skips lists it for its file', () => {
  symlinkSync(resolve('node_modules'), join(directory.path, 'node_modules'));
  write(
    '.ci/skips',
    '# A comment\na.test.mjs | by title | why\n* | by reason | why\nb.test.mjs | elsewhere | why\n',
  );
  write(
    'a.test.mjs',
    `test('passes', () => {});
    test.skip('listed by title', () => {});
    test('listed', ({ skip }) => skip('by reason'));
    test('listed elsewhere', ({ skip }) => skip('no puppet'));`,
  );
  const results = join(directory.path, 'results');
  const vitest = [resolve('node_modules/vitest/vitest.mjs'), 'run', '--no-cache', '--globals'];
  execFileSync(process.execPath, [...vitest, '--reporter=./.ci/reporter.mjs'], {
    cwd: directory.path,
    env: { ...process.env, CI_RESULTS: results },
  });
  expect(readFileSync(results, 'utf8').split('\n').slice(0, 2)).toEqual([
    '1 1 2',
    'failed: skipped, but not in .ci/skips: a.test.mjs: "listed elsewhere": no puppet',
  ]);
});
