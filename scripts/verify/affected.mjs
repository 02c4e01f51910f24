// Which tests a change can affect. Tests also read files and start programs, so every string that is a path counts, and not only imports.
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

/** Every test depends on these. */
const settingsFiles = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'vitest.config.ts',
  'scripts/generate.mjs',
];
const setupFiles = ['test/support/watchdog.ts', 'test/support/seeded-properties.ts'];

/** What is not committed, and its sources. */
const builtFrom = [
  { pattern: /^(dist|build)(\/|$)/, sources: ['src', 'proto', 'scripts'] },
  { pattern: /^src\/protocol\/generated\//, sources: ['proto'] },
];

/** A directory or a shared file says less about a test than any chain of imports. */
const remoteDistance = 100;

/** A quoted path, or the start of one that continues with a variable. */
const pathLiteral = /['"`]([\w.@/-]+)(?:['"`]|(?<=\/)[\w.-]*\$\{)/g;

/**
 * @param {string} path
 * @returns {string[]} The path and its directories, without the root.
 */
const withDirectories = (path) => (path === '.' ? [] : [path, ...withDirectories(dirname(path))]);

/**
 * How many directories the two have in common below their top-level ones: test/store/raft tests src/store/raft.
 * @param {string} test
 * @param {string} file
 */
const sharedDirectories = (test, file) => {
  const own = dirname(file).split('/').slice(1);
  const different = dirname(test)
    .split('/')
    .slice(1)
    .findIndex((name, at) => name !== own[at]);
  return different === -1 ? test.split('/').length - 2 : different;
};

/**
 * The tests that depend on a changed file, the closest first.
 * @param {readonly string[]} tests
 * @param {readonly string[]} changed
 * @param {readonly string[]} files All files of the repository.
 * @param {string} root
 */
export const affectedTests = (tests, changed, files, root = '.') => {
  const allFiles = new Set([...files, ...changed]);
  const paths = new Set([...allFiles].flatMap(withDirectories));
  /** @type {Map<string, readonly string[]>} */
  const named = new Map();

  /** @param {string} file */
  const pathsNamedBy = (file) => {
    if (!/\.(tsx?|[cm]?js)$/.test(file) || !existsSync(join(root, file))) return [];
    return [...readFileSync(join(root, file), 'utf8').matchAll(pathLiteral)]
      .flatMap(([, text = '']) => {
        if (/^[./]*$/.test(text)) return [];
        // The product runs outside the repository, so a word in it names none of its directories.
        if (file.startsWith('src/') && !text.startsWith('.')) return [];
        return [join(dirname(file), text), join(text)];
      })
      .flatMap((path) => [path.replace(/\/$/, ''), path.replace(/\.js$/, '.ts')])
      .flatMap((path) => builtFrom.find(({ pattern }) => pattern.test(path))?.sources ?? [path])
      .filter((path) => paths.has(path));
  };

  /**
   * By path: through how many files `starts` lead to it.
   * @param {readonly string[]} starts
   */
  const distancesFrom = (starts) => {
    const distances = new Map(starts.map((path) => [path, 0]));
    // A map's iteration includes the entries that are added meanwhile.
    for (const [file, distance] of distances) {
      if (!named.has(file)) named.set(file, [...new Set(pathsNamedBy(file))]);
      for (const path of named.get(file) ?? []) if (!distances.has(path)) distances.set(path, distance + 1);
    }
    return distances;
  };

  const shared = new Set([...settingsFiles, ...distancesFrom(setupFiles).keys()]);
  const ranked = tests.flatMap((test) => {
    const distances = distancesFrom([test]);
    const ranks = changed.flatMap((file) => {
      const isRemote = shared.has(file) || withDirectories(file).some((path) => distances.has(path));
      const distance = distances.get(file) ?? (isRemote ? remoteDistance : undefined);
      if (distance === undefined) return [];
      return [distance === 0 ? -Infinity : distance - 2 * remoteDistance * sharedDirectories(test, file)];
    });
    return ranks.length === 0 ? [] : [{ test, rank: Math.min(...ranks) }];
  });
  return ranked
    .sort((one, other) => one.rank - other.rank || one.test.localeCompare(other.test))
    .map(({ test }) => test);
};
