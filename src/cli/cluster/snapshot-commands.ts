/** Assembles the snapshot commands, and implements verify and new-key. */
import { writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { hasErrorCode } from '../../protocol/index.ts';
import { verifySnapshotFile } from '../../store/index.ts';
import { writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { percent, withProgress } from '../command/progress.ts';
import { addRestoreCommand } from './restore-command.ts';
import { makeKey, secretKeysOf } from './snapshot-keys.ts';
import { addSnapshotSaveCommand, writeSummary } from './snapshot-save-command.ts';

interface OfflineOptions {
  readonly json?: true;
  readonly key?: string;
}

const verify = async (
  environment: CommandEnvironment,
  name: string,
  options: OfflineOptions,
): Promise<void> => {
  const file = resolve(environment.workingDirectory, name);
  const secretKeys = await secretKeysOf(environment, options);
  const summary = await withProgress(environment, (progress) => {
    const onRead = (share: number) => progress.show(() => `${percent(share)} of the file verified`);
    return verifySnapshotFile(file, onRead, secretKeys);
  });
  await writeSummary(environment, file, summary, options.json === true, 'is intact');
};

const newKey = async (
  environment: CommandEnvironment,
  name: string,
  options: OfflineOptions,
): Promise<void> => {
  const file = resolve(environment.workingDirectory, name);
  const { publicKey, text } = await makeKey(environment.now());
  try {
    // Never overwrite a key: it could be the only one that opens older snapshots.
    await writeFile(file, text, { flag: 'wx', mode: 0o600, flush: true });
  } catch (error) {
    if (!hasErrorCode(error, 'EEXIST')) throw error;
    throw new UsageError(`${file} already exists: choose another name`);
  }
  if (options.json === true) {
    await writeJson(environment, { file, publicKey });
    return;
  }
  environment.stdout.write(
    `${file} contains the secret key. Keep two copies, apart from the snapshots: they cannot be read without it.\n` +
      'Save snapshots with its public key:\n' +
      `  futurestore snapshot save --to-key ${publicKey} FILE\n`,
  );
};

export const addSnapshotCommands = (program: Command, environment: CommandEnvironment): void => {
  const snapshot = addSnapshotSaveCommand(program, environment);
  snapshot
    .command('verify')
    .description('check every byte of a snapshot, without a cluster')
    .argument('<file>')
    .option('--json', 'print JSON')
    .option('--key <file>', 'also check that this secret key decrypts the snapshot')
    .action((file: string, options: OfflineOptions) => verify(environment, file, options));
  addRestoreCommand(snapshot, environment);
  snapshot
    .command('new-key')
    .description('generate a key for encrypted snapshots')
    .argument('<file>', 'where to write the secret key')
    .option('--json', 'print JSON')
    .action((file: string, options: OfflineOptions) => newKey(environment, file, options));
};
