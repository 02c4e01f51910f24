/** The versions of builds from real git repositories, as dpkg, rpm, npm and Puppet order them. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { versionOfSources } from '../../scripts/version.mjs';
import { isBehind, newestOf } from '../../src/cli/command/version-order.ts';
import { packageVersion } from '../../src/cli/package-version.ts';
import { hasPrograms } from '../support/requirements.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-versions-'));
afterAll(() => rmSync(directory, { recursive: true }));

const origin = join(directory, 'origin');
/** All commits have the same time, as after a rebase. */
const env = { ...process.env, GIT_CONFIG_GLOBAL: '/dev/null', GIT_COMMITTER_DATE: '1800000000 +0000' };
const sh = (script: string, cwd = origin): string =>
  execFileSync('sh', ['-ec', script], { cwd, env, encoding: 'utf8' }).trim();
const commit = 'git -c user.name=a -c user.email=a@example.com commit --quiet --allow-empty';
const versionIn = (root: string): string => versionOfSources(root, '0.2.0');
const clone = (options = ''): string => {
  const root = mkdtempSync(join(directory, 'clone-'));
  sh(`git clone --quiet ${options} file://${origin} ${root}`);
  return root;
};

/** Oldest first. */
const versions = ['0.1.0'];
beforeAll(() => {
  mkdirSync(join(origin, 'src'), { recursive: true });
  sh('git init --quiet && touch src/a.ts && git add src');
  for (let count = 1; count <= 11; count += 1) {
    sh(`${commit} -m ${count}`);
    if (count === 1) versions.push(versionIn(clone('--depth 1')));
    versions.push(versionIn(origin));
  }
});

const dpkgOrders = (older: string, newer: string): boolean =>
  spawnSync('dpkg', ['--compare-versions', older, 'lt', newer]).status === 0;

describe('each commit is newer than 0.1.0 and than its parent', () => {
  const unordered = (isOlder: (older: string, newer: string) => boolean): readonly string[] =>
    versions.slice(1).filter((newer, index) => !isOlder(versions[index] ?? '', newer));

  test.skipIf(!hasPrograms('dpkg'))('for dpkg', () => expect(unordered(dpkgOrders)).toEqual([]));

  test.skipIf(!hasPrograms('rpm'))('for rpm', () => {
    expect(
      unordered((one, other) => sh(`rpm --eval '%{lua:print(rpm.vercmp("${one}", "${other}"))}'`) === '-1'),
    ).toEqual([]);
  });

  test('for npm', () => {
    const ofNpm = createRequire(realpathSync(sh('command -v npm')));
    const semver = ofNpm('semver') as { satisfies: (version: string, range: string) => boolean };
    expect(unordered((older, newer) => semver.satisfies(newer, `>${older}`))).toEqual([]);
  });

  test.skipIf(!hasPrograms('puppet'))('for Puppet', () => {
    const script = `puts ARGV.each_cons(2).count { |a, b|
      Puppet::Util::Package.versioncmp(a, b) < 0 && SemanticPuppet::Version.parse(a) < SemanticPuppet::Version.parse(b) }`;
    expect(Number(sh(`ruby -rpuppet -e '${script}' ${versions.join(' ')}`))).toBe(versions.length - 1);
  });

  test('for status and nodes', () => {
    expect(unordered((older, newer) => isBehind(older, newer) && !isBehind(newer, older))).toEqual([]);
    expect(newestOf(['', 'unknown', ...versions.toReversed()])).toBe(versions.at(-1));
    expect(isBehind('1.0.0-rc.1', '1.0.0')).toBe(true);
    expect(isBehind('0.2.5+ga', '0.2.5+gb')).toBe(false);
  });
});

test('a commit has the same version in every full clone, and an amended one has another', () => {
  const root = clone();
  sh('touch notes.txt', root);
  expect(versionIn(root)).toBe(`0.2.11+g${sh('git rev-parse --short=8 HEAD')}`);
  sh(`${commit} --amend -m other`, root);
  expect(versionIn(root)).not.toBe(versionIn(origin));
});

test('each uncommitted change gives a new version', () => {
  const root = clone();
  const after = (change: string, path: string, seconds: number): string => {
    sh(change, root);
    utimesSync(join(root, path), seconds, seconds);
    return versionIn(root).replace(versionIn(origin), '');
  };
  expect(after('echo 1 >src/a.ts', 'src/a.ts', 100)).toBe('.dirty.100');
  expect(after('touch "src/new file.ts"', 'src/new file.ts', 200)).toBe('.dirty.200');
  expect(after('rm src/a.ts', 'src', 300)).toBe('.dirty.300');
});

test("without the history, the version has the commit's time instead of a wrong count", () => {
  expect(versionIn(clone('--depth 2'))).toMatch(/^0\.2\.0\+1800000000\.g[\da-f]{8}$/);
  const root = clone();
  sh('git archive --prefix unpacked/ HEAD | tar -x --warning=no-timestamp', root);
  expect(versionIn(join(root, 'unpacked'))).toBe('0.2.0+1800000000');
});

test('FUTURESTORE_VERSION sets any version that all package formats accept', () => {
  expect(versionOfSources(origin, '0.2.0', '0.2.7+site.1')).toBe('0.2.7+site.1');
  for (const wrong of ['v0.2.7', '0.2', '0.2.07', '0.2.7-a-b', '0.2.7\n', '../0.2.7', '0.3.0'])
    expect(() => versionOfSources(origin, '0.2.0', wrong)).toThrow('use a version such as');
});

test("the program reports the build's version, unless its package has one", () => {
  mkdirSync(join(directory, 'dist'));
  writeFileSync(join(directory, 'dist', 'version.json'), '{ "series": "0.2.0", "version": "0.2.7+ga" }');
  const reported = (version: string): string => {
    writeFileSync(join(directory, 'package.json'), JSON.stringify({ version }));
    return packageVersion(pathToFileURL(`${directory}/`));
  };
  expect(['0.2.0', '0.2.9'].map(reported)).toEqual(['0.2.7+ga', '0.2.9']);
});
