/** The commands declare, resolve, reject, claim, delete and touch. */
import type { Command } from 'commander';
import type { PatternOptions } from '../bulk/delete-pattern.ts';
import { clientCommand, collectRepeated } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { claim, type ClaimOptions } from './claim.ts';
import {
  declareOperation,
  deleteOperation,
  rejectOperation,
  resolveOperation,
  touchOperation,
  write,
} from './writes.ts';
import type { DeclareOptions, RejectOptions, ResolveOptions, TouchOptions, WriteOptions } from './writes.ts';

const resolve = async (
  environment: CommandEnvironment,
  key: string,
  argument: string,
  options: ResolveOptions,
): Promise<void> => {
  const operation = await resolveOperation(environment, key, argument, options);
  // Even an empty --sealed-for goes to `resolveSealed`, which refuses it, so that the value is never written unencrypted.
  const sealedFor = options.sealedFor?.flatMap((names) => names.split(','));
  await write(environment, options, operation, sealedFor);
};

interface DeleteOptions extends WriteOptions, PatternOptions {
  readonly pattern?: readonly string[];
}

const deleteKeys = async (
  environment: CommandEnvironment,
  key: string | undefined,
  options: DeleteOptions,
): Promise<void> => {
  const misuse = (problem: string): Error => new UsageError(`${problem} (see futurestore delete --help)`);
  if (options.pattern !== undefined) {
    if (key !== undefined) throw misuse('give either a key or --pattern, and put the pattern in quotes');
    if (options.ifRevision !== undefined) throw misuse('--if-revision is for one key: use --unchanged-since');
    const { deleteByPattern } = await import('../bulk/delete-pattern.ts');
    return deleteByPattern(environment, options.pattern, options);
  }
  if (key === undefined) throw misuse("missing required argument 'key'");
  if ((options.dryRun ?? options.yes ?? options.unchangedSince) !== undefined)
    throw misuse('--dry-run, --yes and --unchanged-since need --pattern');
  return write(environment, options, deleteOperation(key, options));
};

const writeCommand = (program: Command, name: string): Command =>
  clientCommand(program, name).option('--if-revision <n>', "only if the key's last change has this revision");

const settleCommand = (program: Command, name: string): Command =>
  writeCommand(program, name)
    .option('--ttl <duration>', 'how long the value stays fresh (default: no limit)')
    .option('--supersede', 'replace the value even if it is still fresh');

export const addWriteCommands = (program: Command, environment: CommandEnvironment): void => {
  writeCommand(program, 'declare')
    .description('announce that a key will get a value')
    .argument('<key>')
    .option('--deadline <duration>', 'reject the future if it has no value after this duration')
    .option('--renew', 'start a new generation if the current one is settled')
    .action(async (key: string, options: DeclareOptions) =>
      write(environment, options, await declareOperation(key, options)),
    );
  settleCommand(program, 'resolve')
    .description('set the value of a key')
    .argument('<key>')
    .argument('<value>', 'the value, or - to read it from standard input, byte for byte')
    // A value may begin with a dash, as a PEM file does.
    .allowUnknownOption()
    .addHelpText('after', '\nPut -- before a value that looks like an option, such as --json.')
    .option('--sensitive', 'never show the value in logs, listings or error messages')
    .option(
      '--sealed-for <readers>',
      'encrypt the value so that only these nodes can read it, not the servers: web1,web2 or role=web; can be repeated',
      collectRepeated,
    )
    .option('--content-type <type>', "the value's media type (default: text/plain; charset=utf-8)")
    .action((key: string, value: string, options: ResolveOptions) =>
      resolve(environment, key, value, options),
    );
  settleCommand(program, 'reject')
    .description('reject a key, so that waiting clients learn that it will get no value')
    .argument('<key>')
    .requiredOption('--message <text>', 'the reason')
    .option('--code <code>', 'an error code for programs: capital letters, digits and _ (default: REJECTED)')
    .action(async (key: string, options: RejectOptions) =>
      write(environment, options, await rejectOperation(key, options)),
    );
  clientCommand(program, 'claim')
    .description('elect one of several clients: the first to claim the key wins')
    .argument('<key>')
    .option(
      '--as <name>',
      "claim under this name, which all calls with the name share (default: this call alone, under the identity's name)",
    )
    .option('--ttl <duration>', 'how long the claim lasts unless it is renewed (default: no limit)')
    .addHelpText(
      'after',
      "\nPrints the winner's name. The exit code is 0 for the winner, and 7 for the others.\nTo renew a claim, make and repeat it with the same --as. To release it, delete the key.\nWith --json, the winner also gets a fencing number (generation), and until when the claim is valid.",
    )
    .action((key: string, options: ClaimOptions) => claim(environment, key, options));
  writeCommand(program, 'delete')
    .description('delete a key, or all keys that match a pattern')
    .argument('[key]')
    .option('--pattern <pattern>', "instead of a key, such as 'app/**'; can be repeated", collectRepeated)
    .option('--dry-run', 'with --pattern: print the keys, and delete nothing')
    .option('--yes', 'with --pattern: do not ask for confirmation')
    .option('--unchanged-since <revision>', 'with --pattern: spare keys that changed after a dry run')
    .addHelpText(
      'after',
      '\nWith --pattern, a key that changes after it was listed is not deleted, and the exit code is then 7.\n--timeout then limits each request.',
    )
    .action((key: string | undefined, options: DeleteOptions) => deleteKeys(environment, key, options));
  writeCommand(program, 'touch')
    .description('set how long a settled key stays fresh, counted from now')
    .argument('<key>')
    .requiredOption('--ttl <duration>', 'how long, such as 30s or 24h')
    .action(async (key: string, options: TouchOptions) =>
      write(environment, options, await touchOperation(key, options)),
    );
};
