/** `futurestore sync`: keeps a JSON file or a directory in step with some keys, and runs a command after each change. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { findGroupId } from '../../lib/groups/index.ts';
import { FuturestoreError, requestProblem } from '../../protocol/index.ts';
import {
  defaultTimeout,
  durationOption,
  timeoutOf,
  warningPrinter,
  withFuturesClient,
} from '../command/command-options.ts';
import type { ClientOptions } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { badOption, UsageError } from '../command/exit-codes.ts';
import { profileVariable } from '../command/profile-places.ts';
import { runChangeCommand } from './change-command.ts';
import { directoryFormat } from './directory-format.ts';
import { jsonFormat } from './json-format.ts';
import { syncContinuously, syncOnce } from './sync.ts';
import { Target } from './target.ts';

interface SyncOptions extends ClientOptions {
  readonly file?: string;
  readonly directory?: string;
  readonly group?: string;
  readonly check?: string;
  readonly once?: true;
  readonly commandTimeout: string;
}

const checkPatterns = (patterns: readonly string[]): void => {
  if (patterns.length === 0) throw new UsageError('no pattern was given: put at least one before --');
  const problem = requestProblem({
    id: 1,
    body: { kind: 'subscribe', patterns, start: { kind: 'present_state' } },
  });
  if (problem !== undefined) throw new FuturestoreError(problem.code, problem.message);
};

const groupIdOf = (group: string): number => {
  const id = findGroupId(group);
  if (id === undefined) throw badOption('--group', group, 'not in /etc/group: specify its numeric ID');
  return id;
};

const sync = async (
  environment: CommandEnvironment,
  patterns: readonly string[],
  command: readonly string[],
  options: SyncOptions,
): Promise<void> => {
  const { file, directory, group, check, once } = options;
  const path = file ?? directory ?? '';
  if (path === '' || (file !== undefined && directory !== undefined))
    throw new UsageError('specify either --file or --directory, with a path');
  if (options.timeout !== undefined && once !== true)
    throw new UsageError(
      '--timeout requires --once: without it, sync waits for the servers as long as it takes',
    );
  if (check?.trim() === '')
    throw new UsageError('--check is empty, and would accept anything: specify a command');
  checkPatterns(patterns);
  const timeoutMs = await timeoutOf(options);
  const commandTimeoutMs = await durationOption('--command-timeout', options.commandTimeout);
  const groupId = group === undefined ? undefined : groupIdOf(group);
  const interruption = environment.interruption();
  const runCommand = () => runChangeCommand(command, environment, commandTimeoutMs, interruption);
  const runCheck =
    check === undefined
      ? undefined
      : (prepared: string) => {
          const { variables, workingDirectory } = environment;
          const withPath = { workingDirectory, variables: { ...variables, FUTURESTORE_PREPARED: prepared } };
          return runChangeCommand(['/bin/sh', '-c', check], withPath, commandTimeoutMs, interruption);
        };
  await withFuturesClient(environment, options, async (client) => {
    const format = file === undefined ? directoryFormat : jsonFormat;
    const target = await Target.open(resolve(environment.workingDirectory, path), format, groupId, runCheck);
    const job = {
      client,
      patterns,
      target,
      runCommand: command.length === 0 ? undefined : runCommand,
      report: warningPrinter(environment),
      interruption,
    };
    try {
      await (once === true ? syncOnce(job, timeoutMs) : syncContinuously(job));
    } finally {
      await target.close();
    }
  });
};

export const addSyncCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('sync')
    .description(
      'keep a JSON file or a directory in step with some keys, and run a command after each change',
    )
    .usage('<patterns...> (--file <file> | --directory <directory>) [options] [-- <command...>]')
    .argument('<patterns...>', 'keys or patterns; their common prefix is omitted from the names')
    .option('--file <file>', 'write one JSON object')
    .option('--directory <directory>', 'write one file per key')
    .option('--group <group>', 'let this group read the files (default: only this user can)')
    .option(
      '--check <command>',
      'a shell command that must accept the new files, which are in $FUTURESTORE_PREPARED',
    )
    .option('--once', 'update the files, run the command if they changed, and exit')
    .option(
      '--timeout <duration>',
      `with --once: how long to wait for the values (default: ${defaultTimeout})`,
    )
    .option(
      '--command-timeout <duration>',
      'stop a command or check that takes longer, and count it as failed',
      '5m',
    )
    .option(
      '--profile <file>',
      `the client's profile (default: $${profileVariable}, else .futurestore/admin.yaml)`,
    )
    .option('--token-file <file>', 'a file with a token (JWT), instead of the one in the profile')
    .action((words: string[], options: SyncOptions) => {
      // Commander joins the words before and after `--`. Only the parent's arguments still have it.
      const separator = program.args.indexOf('--');
      const command = separator < 0 ? [] : program.args.slice(separator + 1);
      return sync(environment, words.slice(0, Math.max(0, words.length - command.length)), command, options);
    });
};
