/**
 * The file or directory that `futurestore sync` keeps current. Each new version is prepared in a hidden state directory beside it, and
 * replaces it with one rename. No key becomes a name in the state directory itself, which holds:
 *
 * - `lock`, which the running sync has locked.
 * - `command-due`, from before a rename until the command has succeeded. After a crash the command may run twice, but is never skipped.
 * - `ttls`, the TTLs of the keys in the files, for a sync that starts during an outage.
 * - `patterns`, for which the files were written. It may be missing, and 0.5 neither writes nor reads it.
 * - `next`, which is about to be renamed, and the format's own files.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { lstat, mkdir, open, rename, rm } from 'node:fs/promises';
import type { FileHandle } from 'node:fs/promises';
import { basename, dirname, extname, join } from 'node:path';
import process from 'node:process';
import { isDeepStrictEqual } from 'node:util';
import type { Ttls } from '../../client/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { UsageError } from '../command/exit-codes.ts';
import type { CommandOutcome } from './change-command.ts';
import {
  makeParents,
  parentClosedTo,
  readMembers,
  setDirectoryAccess,
  statIfThere,
  syncDirectory,
  writeNewFile,
} from './files.ts';
import type { Group } from './files.ts';
import type { NamedValues } from './named-values.ts';

export interface Place {
  readonly path: string;
  readonly stateDirectory: string;
  readonly group: Group;
}

export interface Format {
  /** Whether what exists at the path may be replaced. */
  isReplaceable(place: Place): Promise<boolean>;
  /** The names of the values that the path has. */
  names(place: Place): Promise<readonly string[]>;
  /** The path's values of these names, as far as it has them. */
  read(place: Place, names: ReadonlySet<string>): Promise<NamedValues>;
  /** Creates `next`, unless the path already has these values. Returns whether it did. `check` throws to refuse them. */
  prepare(
    place: Place,
    values: NamedValues,
    next: string,
    check: (prepared: string) => Promise<void>,
  ): Promise<boolean>;
  removeOldVersions?(place: Place, report: (text: string) => void): Promise<void>;
}

/** Runs --check on the prepared file or directory. */
type Check = (prepared: string) => Promise<CommandOutcome>;

export class CheckFailedError extends Error {
  readonly outcome: CommandOutcome;
  /** The same values have failed before, so the check was not run. */
  readonly isRemembered: boolean;

  constructor(path: string, outcome: CommandOutcome, isRemembered: boolean) {
    super(`${path} stays as it is, because the check of the new values ${outcome.text}`);
    this.outcome = outcome;
    this.isRemembered = isRemembered;
  }
}

const refuseForeign = async (place: Place, format: Format): Promise<void> => {
  if ((await statIfThere(place.path)) === undefined || (await format.isReplaceable(place))) return;
  throw new UsageError(
    `${place.path} exists, and sync did not write it in this format: move it away, or choose another path`,
  );
};

/** Node.js has no flock(2). The lock that the child takes belongs to the open file, so it lasts until this process closes that, or dies. */
const takeLock = (file: FileHandle, path: string): void => {
  const { status, error, stderr } = spawnSync('flock', ['-n', '3'], {
    stdio: ['ignore', 'ignore', 'pipe', file.fd],
    encoding: 'utf8',
  });
  if (status === 0) return;
  if (status === 1 && stderr === '')
    throw new FuturestoreError(
      'DATA_IN_USE',
      `another futurestore sync is writing ${path}: stop it, or choose another path`,
    );
  throw new Error(`flock of util-linux is needed to lock it, and failed: ${error?.message ?? stderr}`);
};

/** Adds the path and advice to an error of the system. */
const explained = (path: string, error: unknown): unknown => {
  if (error instanceof FuturestoreError || error instanceof UsageError || error instanceof CheckFailedError)
    return error;
  const text = `cannot write ${path} (${errorMessage(error)}): check the free space, and that this user may write ${dirname(path)} and use --group`;
  return new Error(text, { cause: error });
};

const digestOf = (values: NamedValues): string => {
  const hash = createHash('sha256');
  for (const [name, bytes] of values) hash.update(`${name} ${bytes.length} `).update(bytes);
  return hash.digest('hex');
};

export class Target {
  readonly #place: Place;
  readonly #format: Format;
  readonly #lock: FileHandle;
  readonly #check: Check | undefined;
  readonly #ttlsFile: string;
  readonly #patternsFile: string;
  readonly #dueFile: string;
  readonly #next: string;
  #isCommandDue = false;
  /** Of the values that the files are known to have. It spares the disk when only a TTL was renewed. */
  #digest: string | undefined;
  #failedCheck: { readonly digest: string; readonly outcome: CommandOutcome } | undefined;
  #savedTtls: string | undefined;

  private constructor(place: Place, format: Format, lock: FileHandle, check: Check | undefined) {
    this.#place = place;
    this.#format = format;
    this.#lock = lock;
    this.#check = check;
    this.#ttlsFile = join(place.stateDirectory, 'ttls');
    this.#patternsFile = join(place.stateDirectory, 'patterns');
    this.#dueFile = join(place.stateDirectory, 'command-due');
    // Some checks tell a file's format by its extension.
    this.#next = join(place.stateDirectory, check === undefined ? 'next' : `next${extname(place.path)}`);
  }

  static async open(path: string, format: Format, group: Group, check?: Check): Promise<Target> {
    const stateDirectory = join(dirname(path), `.${basename(path)}.futurestore-sync`);
    const place = { path, stateDirectory, group };
    let lock: FileHandle | undefined;
    try {
      await refuseForeign(place, format);
      await makeParents(path, group);
      await mkdir(stateDirectory, { recursive: true, mode: 0o700 });
      const stat = await lstat(stateDirectory);
      // Otherwise its owner could read the values, or redirect the writes.
      if (!stat.isDirectory() || stat.uid !== process.geteuid?.())
        throw new UsageError(
          `${stateDirectory} is not a directory of this user: run sync as its owner, or choose another path`,
        );
      lock = await open(join(stateDirectory, 'lock'), 'a', 0o600);
      takeLock(lock, path);
      await setDirectoryAccess(stateDirectory, group);
      const target = new Target(place, format, lock, check);
      const found = await Promise.all([statIfThere(path), statIfThere(target.#dueFile)]);
      target.#isCommandDue = !found.includes(undefined);
      return target;
    } catch (error) {
      await lock?.close();
      throw explained(path, error);
    }
  }

  get path(): string {
    return this.#place.path;
  }

  /** The files have changed since the command last succeeded, perhaps in an earlier process. */
  get isCommandDue(): boolean {
    return this.#isCommandDue;
  }

  /** Returns whether anything has changed. Readers see the old values or the new ones, also if it throws. */
  async write(values: NamedValues, needsCommand: boolean): Promise<boolean> {
    const digest = digestOf(values);
    if (digest === this.#digest) return false;
    if (digest === this.#failedCheck?.digest)
      throw new CheckFailedError(this.path, this.#failedCheck.outcome, /* isRemembered */ true);
    const hasChanged = await this.#replace(values, needsCommand).catch(async (error: unknown) => {
      if (error instanceof CheckFailedError) this.#failedCheck = { digest, outcome: error.outcome };
      await rm(this.#next, { force: true }).catch(() => undefined);
      throw explained(this.path, error);
    });
    this.#digest = digest;
    return hasChanged;
  }

  async #replace(values: NamedValues, needsCommand: boolean): Promise<boolean> {
    const { path, stateDirectory } = this.#place;
    await refuseForeign(this.#place, this.#format);
    const next = this.#next;
    await rm(next, { force: true });
    if (!(await this.#format.prepare(this.#place, values, next, (prepared) => this.#runCheck(prepared))))
      return false;
    if (needsCommand && (await statIfThere(this.#dueFile)) === undefined)
      await writeNewFile(this.#dueFile, '');
    this.#isCommandDue = needsCommand;
    await syncDirectory(stateDirectory);
    await rename(next, path);
    await syncDirectory(dirname(path));
    return true;
  }

  async #runCheck(prepared: string): Promise<void> {
    const outcome = await this.#check?.(prepared);
    if (outcome !== undefined && outcome.exit !== 0)
      throw new CheckFailedError(this.path, outcome, /* isRemembered */ false);
  }

  /** Lets `write` check the same values again. */
  forgetFailedCheck(): void {
    this.#failedCheck = undefined;
  }

  names(): Promise<readonly string[]> {
    return this.#format.names(this.#place);
  }

  async read(names: ReadonlySet<string>): Promise<NamedValues> {
    return names.size === 0 ? new Map() : this.#format.read(this.#place, names);
  }

  async parentClosedToGroup(): Promise<string | undefined> {
    const { group, path } = this.#place;
    return group === undefined ? undefined : parentClosedTo(group, path);
  }

  async readTtls(): Promise<Ttls> {
    const members = (await statIfThere(this.path)) === undefined ? [] : await readMembers(this.#ttlsFile);
    return new Map(members.filter((member): member is [string, number] => typeof member[1] === 'number'));
  }

  async saveTtls(ttls: Ttls): Promise<void> {
    const text = JSON.stringify(Object.fromEntries(ttls));
    if (text === this.#savedTtls) return;
    await this.#replaceState(this.#ttlsFile, ttls.size > 0 ? text : undefined);
    this.#savedTtls = text;
  }

  /** Undefined if they are not recorded. */
  async readPatterns(): Promise<readonly string[] | undefined> {
    const patterns = (await readMembers(this.#patternsFile)).map(([, pattern]) => String(pattern));
    return patterns.length === 0 ? undefined : patterns;
  }

  async savePatterns(patterns: readonly string[]): Promise<void> {
    if (isDeepStrictEqual(await this.readPatterns(), patterns)) return;
    await this.#replaceState(this.#patternsFile, JSON.stringify(patterns));
  }

  /** If `text` is undefined, the file is only removed. */
  async #replaceState(file: string, text: string | undefined): Promise<void> {
    try {
      await rm(file, { force: true });
      if (text !== undefined) await writeNewFile(file, text);
    } catch (error) {
      throw explained(this.path, error);
    }
  }

  async markCommandDone(): Promise<void> {
    await rm(this.#dueFile, { force: true });
    await syncDirectory(this.#place.stateDirectory);
    this.#isCommandDue = false;
  }

  async removeOldVersions(report: (text: string) => void): Promise<void> {
    await this.#format.removeOldVersions?.(this.#place, report).catch((error: unknown) => {
      throw explained(this.path, error);
    });
  }

  close(): Promise<void> {
    return this.#lock.close();
  }
}
