/** Another commit's build, beside this one's. */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';

const execute = promisify(execFile);

/** The commit of the first release. Every later build must open its data. */
export const firstRelease = '5647859';

/** The first one with plans and orders. The same holds for it. */
export const firstWithPlans = 'a5f0a10';

/** The first one with a console. The same holds for its history. */
export const firstWithConsole = 'b8eee1d2';

/** The last one without `lockstep` and `for_each`, and the first that has them. Their leaders do not record where a cancelled run stood. */
export const lastWithoutLoops = '39ff336c';
export const firstWithLoops = '86a4d114';

/** The last one of 0.3, which can read neither refusals in the log nor the numbers of a restored cluster. */
export const lastOfSeries03 = '453efa64';

/** The last one that stores no totals of its records' checksums. */
export const lastWithoutTotals = '53b0a31b';

/** The first one that queues whole runs. Its results say only in words which nodes are half-way. */
export const firstWithQueue = '53b0a31b';

/** The last one whose relays and consoles store no checksums. */
export const lastWithoutRelayChecksums = 'fd5c2054';

/** The only release that works beside this one. Move it with each release. */
export const previousRelease = 'fd5c2054';

export interface OtherBuild {
  readonly commit: string;
  /** Its Puppet module. */
  readonly module: string;
  /** As in process-cluster.ts. */
  readonly command: string;
  close(): void;
}

const reasonOf = (error: unknown): string => {
  const { stderr, message } = error as Error & { readonly stderr?: string };
  const text = stderr === undefined || stderr.trim() === '' ? message : stderr;
  return text.trim().split('\n').at(-1) ?? '';
};

/** Outside of the clone, because CI uses a new clone each time. */
const cache = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'futurestore', 'builds');
const cachedForMs = 7 * 24 * 3_600_000;

/** Also covers Node.js and this file, which every cached result depends on. */
const digestOf = (input: string): string =>
  createHash('sha256')
    .update(process.version)
    .update(readFileSync(new URL(import.meta.url)))
    .update(input)
    .digest('hex')
    .slice(0, 16);

/** Returns a `node_modules` with the versions that the commit has locked. Its build may not work with newer ones. */
const dependenciesOf = async (commit: string): Promise<string> => {
  const show = async (file: string) => (await execute('git', ['show', `${commit}:${file}`])).stdout;
  const directory = join(cache, `dependencies-${digestOf(await show('package-lock.json'))}`);
  if (!existsSync(directory)) {
    mkdirSync(cache, { recursive: true });
    const partial = mkdtempSync(`${directory}.`);
    try {
      for (const file of ['package.json', 'package-lock.json'])
        writeFileSync(join(partial, file), await show(file));
      const options = ['--include=dev', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];
      await execute('npm', ['install', ...options], { cwd: partial });
      chmodSync(partial, 0o755);
      renameSync(partial, directory);
    } catch (error) {
      rmSync(partial, { recursive: true, force: true });
      // Another test file may have installed the same meanwhile.
      if (!existsSync(directory)) throw error;
    }
  }
  // It must not expire while it is in use.
  utimesSync(directory, new Date(), new Date());
  return join(directory, 'node_modules');
};

const keep = async (directory: string, archive: string): Promise<void> => {
  for (const file of readdirSync(cache).map((name) => join(cache, name))) {
    const madeAtMs = statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (Date.now() - madeAtMs > cachedForMs) rmSync(file, { recursive: true, force: true });
  }
  // Another test file may build the same commit, so an archive gets its name only when it is complete.
  const partial = `${archive}.${process.pid}`;
  await execute('tar', ['-cf', partial, '--exclude=./node_modules', '-C', directory, '.']);
  renameSync(partial, archive);
};

const build = async (commit: string, directory: string): Promise<void> => {
  const sources = join(directory, 'sources.tar');
  await execute('git', ['archive', '--output', sources, commit]);
  await execute('tar', ['-xf', sources, '-C', directory]);
  rmSync(sources);
  // The variable would become part of the cached build.
  const { FUTURESTORE_VERSION: _ours, ...env } = process.env;
  await execute('npm', ['run', '--silent', 'build'], { cwd: directory, env });
};

/** The reason in words where there is no such commit here: a shallow clone, or no history at all. */
export const buildOf = async (revision: string): Promise<OtherBuild | string> => {
  let commit: string;
  try {
    const { stdout } = await execute('git', ['rev-parse', '--verify', '--short', `${revision}^{commit}`]);
    commit = stdout.trim();
  } catch (error) {
    return `git has no ${revision} here: ${reasonOf(error)}`;
  }
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-build-'));
  try {
    symlinkSync(await dependenciesOf(commit), join(directory, 'node_modules'));
    const archive = join(cache, `${commit}-${digestOf(commit)}.tar`);
    const isCached = existsSync(archive);
    if (isCached) await execute('tar', ['-xf', archive, '-C', directory]);
    else await build(commit, directory);
    const command = join(directory, 'dist', 'cli', 'futurestore.js');
    if (!existsSync(command)) throw new Error(`the build of ${commit} made no ${command}`);
    if (!isCached) await keep(directory, archive);
    return {
      commit,
      command,
      module: join(directory, 'puppet'),
      close: () => rmSync(directory, { recursive: true, force: true }),
    };
  } catch (error) {
    rmSync(directory, { recursive: true, force: true });
    throw new Error(`${commit} cannot be built: ${reasonOf(error)}`, { cause: error });
  }
};
