/**
 * The versions of this program that a relay received in updates. They are in its state directory, next to a file that selects
 * the one to start.
 *
 * `futurestore relay` always starts the installed version: the one that was set up on the machine, not received in an update. It then loads
 * the selected version, so the systemd unit never changes.
 *
 * An update is unpacked into `versions/DIGEST`, and put on trial for one start. If it stays connected, it is kept. Otherwise the next start
 * rolls back to the version before it.
 */
import { execFile } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, sep } from 'node:path';
import process from 'node:process';
import { pathToFileURL, fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { removeExceptMounts } from '../../../lib/mounts/index.ts';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { Versions } from '../../../relay/index.ts';
import { unsafeDirectoryProblem } from '../own-directory.ts';
import { packageVersion } from '../../package-version.ts';
import { unpackFiles } from './archive.ts';

interface VersionChoice {
  /** The installed version's number at the time of the update. If another version has been installed since, this choice is ignored. */
  readonly installed: string;
  /** The digest of the last version that proved to work. Absent: the installed version. */
  readonly good?: string;
  /** A version on trial, which has not yet proved to work. */
  readonly tried?: { readonly digest: string; readonly starts: number };
}

/** The directory with package.json, both from src/ and from dist/. */
export const ownRoot = fileURLToPath(new URL('../../../..', import.meta.url));

const versionsIn = (stateDirectory: string): string => join(stateDirectory, 'versions');
const choiceFile = 'choice.json';
const scriptIn = (directory: string): string => join(directory, 'dist', 'cli', 'futurestore.js');

const readChoice = (directory: string): VersionChoice | undefined => {
  const file = join(directory, choiceFile);
  if (!existsSync(file)) return undefined;
  try {
    return (JSON.parse(readFileSync(file, 'utf8')) as VersionChoice | null) ?? undefined;
  } catch {
    process.stderr.write(`futurestore: ${file} is damaged and is ignored: repeat the update\n`);
    return undefined;
  }
};

const writeChoice = (directory: string, choice: VersionChoice): void => {
  const file = join(directory, choiceFile);
  writeFileSync(`${file}.new`, JSON.stringify(choice), { flush: true, mode: 0o600 });
  renameSync(`${file}.new`, file);
};

/** The digest of the running version. Undefined if it is the installed one. */
const runningDigest = (directory: string): string | undefined => {
  if (!existsSync(directory)) return undefined;
  const prefix = `${realpathSync(directory)}${sep}`;
  const root = realpathSync(ownRoot);
  return root.startsWith(prefix) ? root.slice(prefix.length).split(sep)[0] : undefined;
};

const unpackVersion = async (stateDirectory: string, archive: Uint8Array, digest: string): Promise<void> => {
  const problem = unsafeDirectoryProblem(stateDirectory);
  if (problem !== undefined)
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `${problem}, so updates cannot be stored there: make the relay's user the directory's owner, with mode 0700`,
    );
  const target = join(versionsIn(stateDirectory), digest);
  removeExceptMounts(target);
  mkdirSync(target, { recursive: true, mode: 0o700 });
  try {
    await unpackFiles(archive, target);
    // Running it once reveals what is missing, such as a newer Node.js.
    await promisify(execFile)(process.execPath, [scriptIn(target), '--version'], { timeout: 60_000 });
  } catch (error) {
    // Free the space: the disk may be full.
    removeExceptMounts(target);
    throw error;
  }
};

/** Selects a version for the next start, with the running version as the fallback. */
const putOnTrial = (directory: string, digest: string, running: string | undefined): void => {
  const tried = { digest, starts: 0 };
  if (running === undefined) {
    writeChoice(directory, { installed: packageVersion(), tried });
    return;
  }
  // An update is running, so `packageVersion` would return the update's number instead of the installed one.
  const installed = readChoice(directory)?.installed ?? '';
  writeChoice(directory, { installed, good: running, tried });
};

/** Records that the running version works, and deletes the versions that are no longer needed. */
const keepRunningVersion = (stateDirectory: string, running: string | undefined): void => {
  const directory = versionsIn(stateDirectory);
  const choice = readChoice(directory);
  if (choice === undefined || unsafeDirectoryProblem(stateDirectory) !== undefined) return;
  if (choice.tried !== undefined && choice.tried.digest === running)
    writeChoice(directory, { installed: choice.installed, good: choice.tried.digest });
  const namesToKeep = new Set([choiceFile, running, choice.tried?.digest]);
  for (const name of readdirSync(directory))
    if (!namesToKeep.has(name)) removeExceptMounts(join(directory, name));
};

/** A new version is kept once it has been connected this long, which is enough to expose basic faults. */
const stableAfterMs = 10_000;

export const versionsOf = (stateDirectory: string): Versions => {
  const directory = versionsIn(stateDirectory);
  const running = runningDigest(directory);
  const isOnTrial = running !== undefined && readChoice(directory)?.tried?.digest === running;
  return {
    running,
    trialMs: isOnTrial ? stableAfterMs : 0,
    install: (archive, digest) => unpackVersion(stateDirectory, archive, digest),
    choose: (digest) => putOnTrial(directory, digest, running),
    keep: () => keepRunningVersion(stateDirectory, running),
  };
};

interface VersionToStart {
  readonly script: string;
  /** True until the version has proved to work. */
  readonly isOnTrial: () => boolean;
}

/** Starts or ends the trial, if there is one. Returns the digest of the version to load, or undefined for the installed version. */
const advanceTrial = (directory: string, choice: VersionChoice): string | undefined => {
  const { tried, ...withoutTrial } = choice;
  if (tried?.starts === 0) {
    writeChoice(directory, { ...choice, tried: { ...tried, starts: 1 } });
    return tried.digest;
  }
  // A version that is still on trial after its one start has failed, and is dropped.
  if (tried !== undefined) writeChoice(directory, withoutTrial);
  return choice.good;
};

/** Selects the updated version to load, and records a trial start. Undefined if the running version should continue. */
const prepareStart = (stateDirectory: string): VersionToStart | undefined => {
  const directory = versionsIn(stateDirectory);
  // An updated version runs this code too, and must not load another one.
  if (runningDigest(directory) !== undefined) return undefined;
  const choice = readChoice(directory);
  if (choice === undefined || choice.installed !== packageVersion()) return undefined;
  const problem = unsafeDirectoryProblem(stateDirectory);
  if (problem !== undefined) {
    process.stderr.write(
      `futurestore: ${problem}, so the updated version is ignored; running ${packageVersion()} instead\n`,
    );
    return undefined;
  }
  const digest = advanceTrial(directory, choice);
  if (digest === undefined) return undefined;
  const script = scriptIn(join(directory, digest));
  return existsSync(script)
    ? { script, isOnTrial: () => readChoice(directory)?.tried?.digest === digest }
    : undefined;
};

/** A new version must have a connection to the servers by then. Otherwise no order would ever reach this relay again. */
const rollbackAfterMs = 120_000;

/** Runs the selected version in this process, with the same arguments. Returns false if the caller should run instead. */
export const runChosenVersion = async (stateDirectory: string): Promise<boolean> => {
  const start = prepareStart(stateDirectory);
  if (start === undefined) return false;
  const { script, isOnTrial } = start;
  const rollbackTimer = setTimeout(() => {
    if (!isOnTrial()) return;
    process.stderr.write(
      `futurestore: ${dirname(script)} has no connection to the servers, so the update is rolled back\n`,
    );
    // The next start finds the version still on trial, and drops it.
    process.exit(1);
  }, rollbackAfterMs);
  rollbackTimer.unref();
  try {
    await import(pathToFileURL(script).href);
    return true;
  } catch (error) {
    // The next start then rolls back.
    if (isOnTrial()) throw error;
    process.stderr.write(
      `futurestore: ${script} cannot be loaded (${String(error)}); running ${packageVersion()} instead\n`,
    );
    return false;
  }
};
