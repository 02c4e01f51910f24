/** The rules of .ci/run: what it runs, what it records of the long parts, and which skipped tests it accepts. */
import { execFileSync, spawnSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { temporaryDirectory } from './cli/support/command.ts';
import { publicModules } from './support/public-modules.ts';
import { hasPrograms } from './support/requirements.ts';

let directory: ReturnType<typeof temporaryDirectory>;
beforeEach(() => {
  directory = temporaryDirectory();
  cpSync('.ci', join(directory.path, '.ci'), { recursive: true });
});
afterEach(() => directory.remove());

const write = (name: string, text: string, mode = 0o644): void => {
  mkdirSync(dirname(join(directory.path, name)), { recursive: true });
  writeFileSync(join(directory.path, name), text, { mode });
};

const git = (line: string, cwd = directory.path): string =>
  execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.com', ...line.split(' ')], {
    cwd,
    encoding: 'utf8',
    stdio: 'pipe',
  }).trim();

/** Commits all files, and returns the commit's short name. */
const commit = (cwd = directory.path): string => {
  for (const line of ['init -q', 'add .', 'commit -q --no-gpg-sign --allow-empty -m change']) git(line, cwd);
  return git('rev-parse HEAD', cwd).slice(0, 12);
};

const longParts = execFileSync('bash', ['-c', '. .ci/long-parts; echo "${long_parts[*]}"'], {
  encoding: 'utf8',
})
  .trim()
  .split(' ');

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
  expect(readFileSync(output, 'utf8')).toBe(`parts=${JSON.stringify(longParts)}\n`);
});

test('a release is published only after the fixed steps and all long parts have passed', () => {
  interface Workflow {
    readonly on: object;
    readonly jobs: Readonly<Record<string, { readonly needs?: string[]; readonly uses?: string }>>;
  }
  const read = (path: string): Workflow => parse(readFileSync(path, 'utf8')) as Workflow;
  const { jobs } = read('.github/workflows/release.yml');
  const called = [jobs['publish']?.needs ?? []].flat().flatMap((name) => jobs[name]?.uses ?? []);
  expect(called).toEqual(['./.github/workflows/ci.yml', './.github/workflows/nightly.yml']);
  for (const path of called) expect(read(path).on).toHaveProperty('workflow_call');
  // Either would let the job run after a failure.
  expect(jobs['publish']).not.toHaveProperty('if');
  expect(JSON.stringify([jobs, ...called.map(read)])).not.toContain('continue-on-error');
});

test('the manual has a row for each long part', () => {
  const page = readFileSync('docs/internals/testing.md', 'utf8');
  const rows = /^\| Part \|.*\n.*\n((?:\|.*\n)+)/m.exec(page)?.[1]?.trim().split('\n') ?? [];
  const names = rows.flatMap((row) => row.split('|')[1]?.match(/(?<=`)[\w-]+(?=`)/g) ?? []);
  expect(names.toSorted()).toEqual(longParts.toSorted());
});

describe.skipIf(!hasPrograms('git'))('the long parts that a change touches', () => {
  const touchedBy = (file: string): string[] => {
    commit();
    write(file, '');
    const script = '. .ci/long-parts; touched_parts HEAD';
    return execFileSync('bash', ['-c', script], { cwd: directory.path, encoding: 'utf8' }).trim().split('\n');
  };

  test.each([
    ['src/relay/turns/change.ts', 'upgrade-turns'],
    ['src/orchestration/plans/engine/change.ts', 'upgrade-during-plan'],
  ])('for %s have the test %s, which runs that code beside older releases', (file, name) => {
    const script = '. .ci/long-parts; files_of_parts "$@"';
    expect(execFileSync('bash', ['-c', script, 'bash', ...touchedBy(file)], { encoding: 'utf8' })).toContain(
      `/${name}.test.ts`,
    );
  });

  // `searches` has Raft's random tests, and `failover` real clients of failing servers.
  test.each([
    ['src/store/raft/election.ts', ['simulation', 'searches']],
    ['src/client/connection/silence-watch.ts', ['simulation', 'failover']],
    ['src/client/session-recovery.ts', ['simulation']],
    ['src/client/engine.ts', ['simulation']],
  ])('for %s are %j', (file, parts) => {
    expect(existsSync(file)).toBe(true);
    expect(touchedBy(file)).toEqual(parts);
  });
});

describe.skipIf(!hasPrograms('git'))('.ci/run, with stand-ins for the programs that it starts', () => {
  const own = (name: string): string => join(directory.path, 'own', name);

  /** `calls`: a line for each start of a stand-in. */
  const run = (line: string, env: Readonly<Record<string, string>> = {}) => {
    write('own/calls', '');
    const result = spawnSync('bash', ['.ci/run', ...line.split(' ').filter(Boolean)], {
      cwd: directory.path,
      env: { PATH: `${own('bin')}:${process.env['PATH']}`, HOME: own('home'), ...env },
      encoding: 'utf8',
    });
    return { ...result, calls: readFileSync(own('calls'), 'utf8').split('\n').slice(0, -1) };
  };

  beforeEach(() => {
    const standIn = `#!/bin/sh
      echo "\${0##*/} $*" >>${own('calls')}
      [ -z "$CI_RESULTS" ] || echo '1 0 0' >"$CI_RESULTS"`;
    for (const name of ['own/bin/npm', 'own/bin/node', '.ci/lint-puppet']) write(name, standIn, 0o755);
    write('own/bin/puppet', '#!/bin/sh', 0o755);
    write('.ci/puppet8', '#!/bin/sh\n[ "$1" = cached ] || { shift 2; exec "$@"; }', 0o755);
    write('.ci/programs', 'install_programs() { :; }');
    write('.gitignore', 'own\n');
  });

  test('runs the same for every commit, and names the parts that it leaves out', () => {
    commit();
    const first = run('');
    write('src/store/raft/election.ts', 'line\n'.repeat(100));
    commit();
    expect(run('').calls).toEqual(first.calls);
    expect(first.calls).toContainEqual(expect.stringMatching(/simulate -- --liveness --seed \d+ /));
    expect(first.stdout).toContain(`\nleft to npm run test:long: ${longParts.join(' ')}\n`);
    expect(first.stdout).toMatch(/\n\d+ passed, 0 failed\n$/);
    expect(first.status).toBe(0);
  });

  describe('--long', () => {
    let head: string;

    /** The table's rows without their times, and the lines after it. */
    const tableOf = ({ stdout }: { readonly stdout: string }): string[] =>
      (stdout.split(/^PART .*\n/m)[1] ?? '')
        .trim()
        .split('\n')
        .map((row) => row.replace(/ +\d+ min \d\d s$/, '').replaceAll(/ +/g, ' '));
    const partsOf = ({ calls }: { readonly calls: readonly string[] }): string[] =>
      calls.flatMap((call) => /^npm part (.*)/.exec(call)?.[1] ?? []);
    const advice = 'to run the others: npm run test:long -- --continue';

    beforeEach(() => {
      // The variable with a part's name replaces its last step.
      appendFileSync(
        join(directory.path, '.ci/long-parts'),
        `long_parts=(one two three)
        long_part() { npm part "$1" "$seed"; eval "\${!1:-step test true}"; }`,
      );
      head = commit();
    });

    test('records each part outside the repository, and ends with a table of all', () => {
      const ran = run('--long one two', { SEED: '7', two: 'step test false' });
      expect(ran.stdout).toContain('\nto repeat it: SEED=7 npm run test:long -- two\n');
      expect(ran.stdout).toMatch(/^one +passed .* 0 min \d\d s$/m);
      expect(tableOf(ran)).toEqual([
        `one passed ${head} 7`,
        `two failed ${head} 7`,
        'three not run - - -',
        `1 of 3 parts have passed on ${head}`,
        advice,
      ]);
      expect([ran.status, git('status --porcelain')]).toEqual([1, '']);
      const shown = run('--long --results');
      expect([shown.status, shown.calls, tableOf(shown)]).toEqual([1, [], tableOf(ran)]);
    });

    test('continues with the parts that have not passed, and repeats the seed of a failure or an interruption', () => {
      run('--long', { SEED: '7', one: 'step test false', three: 'kill -INT $$' });
      expect(tableOf(run('--long --results'))).toContain(`three unfinished ${head} 7 -`);
      expect(partsOf(run('--long --continue three'))).toEqual(['three 7']);
      const continued = run('--long --continue');
      expect([continued.status, partsOf(continued)]).toEqual([0, ['one 7']]);
      for (const option of ['--continue', '--results']) {
        const done = run(`--long ${option}`);
        expect([done.status, done.calls]).toEqual([0, []]);
        expect(tableOf(done).at(-1)).toBe(`3 of 3 parts have passed on ${head}`);
      }
    });

    test('shows the results of another commit, but counts only those of the present one', () => {
      run('--long', { SEED: '7', two: 'step test false' });
      const next = commit();
      expect(tableOf(run('--long one', { SEED: '8' }))).toEqual([
        `one passed ${next} 8`,
        `two failed ${head} 7`,
        `three passed ${head} 7`,
        `1 of 3 parts have passed on ${next}`,
        advice,
      ]);
      expect(partsOf(run('--long --continue', { SEED: '9' }))).toEqual(['two 9', 'three 9']);
      git(`checkout -q ${head}`);
      expect(partsOf(run('--long --continue'))).toEqual(['two 7']);
    });

    test('a failure replaces an earlier pass', () => {
      run('--long');
      run('--long two', { SEED: '8', two: 'step test false' });
      expect(partsOf(run('--long --continue'))).toEqual(['two 8']);
    });

    test('counts no result of files that differ from the commit, also if they change during the run', () => {
      const ran = run('--long one two', { SEED: '7', two: 'touch new; step test true' });
      expect(tableOf(ran).slice(0, 2)).toEqual([`one passed ${head} 7`, `two disturbed ${head} 7`]);
      expect(tableOf(run('--long', { SEED: '7' })).slice(-2)).toEqual([
        `three passed ${head}+changes 7`,
        expect.stringContaining('no part counts as passed'),
      ]);
      expect(run('--long --continue')).toMatchObject({
        status: 2,
        stderr: expect.stringContaining('commit them') as string,
      });
      rmSync(join(directory.path, 'new'));
      expect(partsOf(run('--long --continue', { SEED: '8' }))).toEqual(['two 7', 'three 8']);
    });

    test('a part that runs no test has not passed', () => {
      const ran = run('--long one', { SEED: '7', one: ':' });
      expect([ran.status, tableOf(ran)[0]]).toEqual([1, `one failed ${head} 7`]);
    });
  });
});

test.skipIf(!hasPrograms('git'))("the public Puppet modules are checked out at the manual's commits", () => {
  const source = join(directory.path, 'github/owner/puppet-shop');
  write('github/owner/puppet-shop/version', 'listed');
  const listed = commit(source);
  write('github/owner/puppet-shop/version', 'later');
  commit(source);
  const page = readFileSync('docs/internals/testing.md', 'utf8');
  const rows = /^\| Module \|.*\n.*\n((?:\|.*\n)+)/m.exec(page)?.[1] ?? '';
  const row = rows.replace(
    /^\| \w+ \| `\S+` \| `\w+`(.*\n)[^]*/,
    `| shop | \`owner/puppet-shop\` | \`${listed}\`$1`,
  );
  write('docs/internals/testing.md', page.replace(rows, row));
  const env = {
    ...process.env,
    GIT_ALLOW_PROTOCOL: 'file',
    GIT_CONFIG_COUNT: '1',
    GIT_CONFIG_KEY_0: `url.${directory.path}/github/.insteadOf`,
    GIT_CONFIG_VALUE_0: 'https://github.com/',
  };
  execFileSync('bash', ['.ci/puppet-modules', 'modules'], { cwd: directory.path, env });
  expect(readFileSync(join(directory.path, 'modules/shop/version'), 'utf8')).toBe('listed');
});

/** The first lines that the reporter writes for a test file. */
const reportOn = (source: string): string[] => {
  symlinkSync(resolve('node_modules'), join(directory.path, 'node_modules'));
  write('a.test.mjs', source);
  const results = join(directory.path, 'results');
  const vitest = [resolve('node_modules/vitest/vitest.mjs'), 'run', '--no-cache', '--globals'];
  execFileSync(process.execPath, [...vitest, '--reporter=./.ci/reporter.mjs'], {
    cwd: directory.path,
    env: { ...process.env, CI_RESULTS: results },
  });
  return readFileSync(results, 'utf8').split('\n').slice(0, 2);
};

test('public-modules does not pass without the current Puppet modules', () => {
  const { missing } = publicModules('current', ['absent']);
  const [counts] = reportOn(
    `test('passes', () => {}); test('main', ({ skip }) => skip('it needs ${missing}'));`,
  );
  expect(counts).toBe('1 1 0');
});

test('a skipped test is a failure unless .ci/skips lists it for its file', () => {
  write(
    '.ci/skips',
    '# A comment\na.test.mjs | by title | why\n* | by reason | why\nb.test.mjs | elsewhere | why\n',
  );
  const report = reportOn(
    `test('passes', () => {});
    test.skip('listed by title', () => {});
    test('listed', ({ skip }) => skip('by reason'));
    test('listed elsewhere', ({ skip }) => skip('no puppet'));`,
  );
  expect(report).toEqual([
    '1 1 2',
    'failed: skipped, but not in .ci/skips: a.test.mjs: "listed elsewhere": no puppet',
  ]);
});
