/**
 * The versions of this program that a relay received in updates. They are in its state directory, next to a file that selects
 * the one to start.
 *
 * `futurestore relay` always starts the installed version, which then loads the selected one. The systemd unit therefore never
 * changes, and a version that fails to start is rolled back.
 */
import { execFile } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join, sep } from 'node:path';
import process from 'node:process';
import { pathToFileURL, fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { Versions } from '../../../relay/index.ts';
import { strangersIn } from '../own-directory.ts';
import { packageVersion } from '../../package-version.ts';
import { unpackFiles } from './archive.ts';

interface Choice {
  /** The version that a person had installed. If that has changed since, a person has decided anew, and none of the others is started. */
  readonly installed: string;
  /** The digest of the one that works. Absent: the installed one. */
  readonly good?: string;
  /** The digest of one that has not said yet that it works. */
  readonly tried?: { readonly digest: string; readonly starts: number };
}

/** The directory with package.json, both from src/ and from dist/. */
export const ownRoot = fileURLToPath(new URL('../../../..', import.meta.url));

const versionsIn = (stateDirectory: string): string => join(stateDirectory, 'versions');
const choiceFile = 'choice.json';
const scriptIn = (directory: string): string => join(directory, 'dist', 'cli', 'futurestore.js');

const readChoice = (directory: string): Choice | undefined => {
  const file = join(directory, choiceFile);
  if (!existsSync(file)) return undefined;
  try {
    return (JSON.parse(readFileSync(file, 'utf8')) as Choice | null) ?? undefined;
  } catch {
    process.stderr.write(`futurestore: ${file} is damaged and is ignored: repeat the update\n`);
    return undefined;
  }
};

const writeChoice = (directory: string, choice: Choice): void => {
  const file = join(directory, choiceFile);
  writeFileSync(`${file}.new`, JSON.stringify(choice), { flush: true, mode: 0o600 });
  renameSync(`${file}.new`, file);
};

/** Undefined: it is the one that a person has installed. */
const runningIn = (directory: string): string | undefined => {
  if (!existsSync(directory)) return undefined;
  const start = `${realpathSync(directory)}${sep}`;
  const root = realpathSync(ownRoot);
  return root.startsWith(start) ? root.slice(start.length).split(sep)[0] : undefined;
};

/** A new version is kept when it has had a connection for so long. A fault in what it does all the time shows by then. */
const lastingMs = 10_000;

export const versionsOf = (stateDirectory: string): Versions => {
  const directory = versionsIn(stateDirectory);
  const running = runningIn(directory);
  const isOnTrial = running !== undefined && readChoice(directory)?.tried?.digest === running;
  return {
    running,
    trialMs: isOnTrial ? lastingMs : 0,
    install: async (archive, digest) => {
      const strangers = strangersIn(stateDirectory);
      if (strangers !== undefined)
        throw new FuturestoreError(
          'CONFIGURATION_INVALID',
          `${strangers}, so updates cannot be stored there: make the relay's user the directory's owner, with mode 0700`,
        );
      const place = join(directory, digest);
      rmSync(place, { recursive: true, force: true });
      mkdirSync(place, { recursive: true, mode: 0o700 });
      try {
        await unpackFiles(archive, place);
        // It says what is missing, for example a newer Node.js.
        await promisify(execFile)(process.execPath, [scriptIn(place), '--version'], { timeout: 60_000 });
      } catch (error) {
        // Perhaps the disk is full, and the relay needs room on it.
        rmSync(place, { recursive: true, force: true });
        throw error;
      }
    },
    choose: (digest) => {
      const before =
        running === undefined
          ? { installed: packageVersion() }
          : { installed: readChoice(directory)?.installed ?? '', good: running };
      writeChoice(directory, { ...before, tried: { digest, starts: 0 } });
    },
    keep: () => {
      const choice = readChoice(directory);
      if (choice === undefined || strangersIn(stateDirectory) !== undefined) return;
      if (choice.tried !== undefined && choice.tried.digest === running)
        writeChoice(directory, { installed: choice.installed, good: running });
      const used = new Set([choiceFile, running, choice.tried?.digest]);
      for (const name of readdirSync(directory))
        if (!used.has(name)) rmSync(join(directory, name), { recursive: true, force: true });
    },
  };
};

interface Start {
  readonly script: string;
  /** It is being tried. False as soon as it has said that it works. */
  readonly isOnTrial: () => boolean;
}

/** Undefined: this version is the one to run. */
const startOf = (stateDirectory: string): Start | undefined => {
  const directory = versionsIn(stateDirectory);
  if (runningIn(directory) !== undefined) return undefined;
  const choice = readChoice(directory);
  if (choice === undefined || choice.installed !== packageVersion()) return undefined;
  const strangers = strangersIn(stateDirectory);
  if (strangers !== undefined) {
    process.stderr.write(
      `futurestore: ${strangers}, so the updated version is ignored; running ${packageVersion()} instead\n`,
    );
    return undefined;
  }
  const { tried, ...rest } = choice;
  const isTrial = tried?.starts === 0;
  if (isTrial) writeChoice(directory, { ...choice, tried: { ...tried, starts: 1 } });
  else if (tried !== undefined) writeChoice(directory, rest);
  const digest = isTrial ? tried.digest : choice.good;
  if (digest === undefined) return undefined;
  const script = scriptIn(join(directory, digest));
  return existsSync(script)
    ? { script, isOnTrial: () => readChoice(directory)?.tried?.digest === digest }
    : undefined;
};

/** A new version must have a connection to the servers by then. Otherwise no order would ever reach this relay again. */
const trialMs = 120_000;

/** Runs the other version in this process, if there is one. It reads the same arguments. Returns whether it has run. */
export const runChosenVersion = async (stateDirectory: string): Promise<boolean> => {
  const start = startOf(stateDirectory);
  if (start === undefined) return false;
  const { script, isOnTrial } = start;
  const end = setTimeout(() => {
    if (!isOnTrial()) return;
    process.stderr.write(
      `futurestore: ${dirname(script)} has no connection to the servers, so the update is rolled back\n`,
    );
    process.exit(1);
  }, trialMs);
  end.unref();
  try {
    await import(pathToFileURL(script).href);
    return true;
  } catch (error) {
    // Then the next start takes the version before it.
    if (isOnTrial()) throw error;
    process.stderr.write(
      `futurestore: ${script} cannot be loaded (${String(error)}); running ${packageVersion()} instead\n`,
    );
    return false;
  }
};
