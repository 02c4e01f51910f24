/** The command snapshot save. It is apart from the others, so that `snapshot-script.ts` lacks what a restore needs. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { countStreamedBytes } from '../../lib/garbage/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import { SnapshotFileWriter, type SnapshotFileSummary } from '../../store/index.ts';
import type { ClientOptions } from '../command/command-options.ts';
import {
  clientCommand,
  collectRepeated,
  timeoutOf,
  withClient,
  writeJson,
} from '../command/command-options.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { amountOfBytes } from '../command/output.ts';
import { untilInterrupted, withProgress, type Progress } from '../command/progress.ts';

interface SaveOptions extends ClientOptions {
  readonly force?: true;
  readonly stale?: true;
  readonly toKey?: readonly string[];
}

export const writeSummary = async (
  environment: CommandEnvironment,
  file: string,
  summary: SnapshotFileSummary,
  json: boolean,
  statusText: string,
): Promise<void> => {
  const { savedAtMs, series: _series, ...rest } = summary;
  const savedAt = new Date(savedAtMs).toISOString();
  if (json) {
    await writeJson(environment, { file, ...rest, savedAt });
    return;
  }
  const { clusterId, epoch, revision, records, bytes, encryptedFor } = summary;
  const encrypted = encryptedFor === undefined ? '' : `, encrypted for ${encryptedFor.join(', ')}`;
  environment.stdout.write(
    `${file} ${statusText}${encrypted}: revision ${revision} of cluster ${clusterId} (epoch ${epoch}), saved at ${savedAt}, ${records} records, ${amountOfBytes(bytes)}\n`,
  );
};

interface ReadOptions {
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
  readonly stale: boolean;
}

/**
 * A snapshot is lost when its server stops. A rolling restart can do that once; after three times something is wrong.
 */
const triesMax = 3;

/** Starts again if the server that serves the snapshot has stopped. */
const saveTo = async (
  environment: CommandEnvironment,
  client: CommandClient,
  file: string,
  publicKeys: readonly string[],
  readOptions: ReadOptions,
): Promise<SnapshotFileSummary> => {
  for (let tries = 1; ; tries += 1) {
    const outcome = await withProgress(environment, (progress) =>
      trySaving(environment, client, file, publicKeys, readOptions, progress),
    );
    if (outcome.kind === 'saved') return outcome.summary;
    if (tries === triesMax) throw outcome.error;
  }
};

type Attempt =
  | { readonly kind: 'saved'; readonly summary: SnapshotFileSummary }
  /** The snapshot was lost after its first part. */
  | { readonly kind: 'lost'; readonly error: Error };

/** Writes each part to the file as it arrives, so that this process needs little memory. */
const trySaving = async (
  environment: CommandEnvironment,
  client: CommandClient,
  file: string,
  publicKeys: readonly string[],
  readOptions: ReadOptions,
  progress: Progress,
): Promise<Attempt> => {
  let bytes = 0;
  let writer: Awaited<ReturnType<typeof SnapshotFileWriter.create>> | undefined;
  try {
    for await (const part of client.readSnapshot(readOptions)) {
      const { clusterId, epoch, revision, index, term, timeAheadMs } = part;
      const info = { clusterId, epoch, revision, index, term, timeAheadMs, savedAtMs: environment.now() };
      writer ??= await SnapshotFileWriter.create(file, info, publicKeys);
      const { records, checksum, last, recordsTotal } = part;
      await writer.add({ number: part.part, records, checksum, last, recordsTotal });
      bytes += records.length;
      countStreamedBytes(records.length);
      progress.show(() => `${amountOfBytes(bytes)} saved`);
    }
    if (writer === undefined) throw new Error('the server sent no snapshot');
    return { kind: 'saved', summary: await writer.finish() };
  } catch (error) {
    await writer?.discard();
    if (writer !== undefined && hasErrorCode(error, 'UNAVAILABLE')) return { kind: 'lost', error };
    throw error;
  }
};

/** A plain snapshot needs no encryption library. */
const loadKeys = () => import('./snapshot-keys.ts');

const save = async (environment: CommandEnvironment, name: string, options: SaveOptions): Promise<void> => {
  const timeoutMs = await timeoutOf(options);
  const file = resolve(environment.workingDirectory, name);
  if (existsSync(file) && options.force !== true)
    throw new UsageError(`${file} already exists: choose another name, or replace it with --force`);
  const { toKey } = options;
  const publicKeys = toKey === undefined ? [] : await (await loadKeys()).publicKeysOf(environment, toKey);
  await withClient(environment, options, async (client) => {
    const summary = await untilInterrupted(environment, (signal) =>
      saveTo(environment, client, file, publicKeys, { timeoutMs, signal, stale: options.stale === true }),
    );
    await writeSummary(environment, file, summary, options.json === true, 'is saved');
  });
};

/** Adds the command `snapshot` with only this subcommand, and returns it. */
export const addSnapshotSaveCommand = (program: Command, environment: CommandEnvironment): Command => {
  const snapshot = program
    .command('snapshot')
    .description('back up the store, or restore it into a new cluster');
  clientCommand(snapshot, 'save', 'part')
    .description('save a consistent snapshot of the running cluster to a file')
    .argument('<file>')
    .option('--force', 'replace the file if it exists')
    .option('--stale', "if there is no leader, save one server's state, which may lack acknowledged writes")
    .option(
      '--to-key <key>',
      'encrypt the file for this public key (age1…), or for those in this file; can be repeated',
      collectRepeated,
    )
    .addHelpText(
      'after',
      '\nThe file contains all values, including sensitive ones: encrypt it, or protect it like the data itself.',
    )
    .action((file: string, options: SaveOptions) => save(environment, file, options));
  return snapshot;
};
