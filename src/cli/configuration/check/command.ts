/** The command check-config: validates a file and prints its effective values. */
import { basename, resolve } from 'node:path';
import type { Command } from 'commander';
import { Option } from 'commander';
import { writeJson } from '../../command/command-options.ts';
import type { CommandEnvironment } from '../../command/environment.ts';
import { Table, escapeForTerminal } from '../../command/output.ts';
import { fileKinds } from './findings.ts';
import type { FileKind, FileToCheck, Findings } from './findings.ts';
import { recognise } from './file-kinds.ts';
import { readServerConfiguration } from '../../daemons/server-files.ts';
import { checkProfile, checkServer } from './settings-check.ts';
import { checkExpectations, checkPolicy } from './policy-check.ts';
import {
  checkCertificate,
  checkKeySet,
  checkPrivateKey,
  checkRevocationList,
  checkToken,
} from './credentials-check.ts';
import { checkNet, checkSnapshot } from './data-check.ts';

interface CheckOptions {
  readonly kind?: FileKind;
  readonly force?: true;
  readonly json?: true;
}

const check = async (kind: FileKind, target: FileToCheck): Promise<Findings> => {
  switch (kind) {
    case 'server': {
      const findings = await checkServer(target);
      checkPolicy({ ...target, file: readServerConfiguration(target.file).policyFile });
      return findings;
    }
    case 'console':
      // Imported on demand: it loads the whole console, which no other kind needs.
      return (await import('./console-check.ts')).checkConsole(target);
    case 'profile':
      return checkProfile(target);
    case 'policy':
      return checkPolicy(target);
    case 'expectations':
      return checkExpectations(target);
    case 'certificate':
      return checkCertificate(target);
    case 'private-key':
      return checkPrivateKey(target);
    case 'revocation-list':
      return checkRevocationList(target);
    case 'token':
      return checkToken(target);
    case 'key-set':
      return checkKeySet(target);
    case 'net':
      return checkNet(target);
    case 'snapshot':
      return checkSnapshot(target);
    default:
      return kind satisfies never;
  }
};

const checkConfig = async (
  environment: CommandEnvironment,
  name: string,
  options: CheckOptions,
): Promise<void> => {
  const file = resolve(environment.workingDirectory, name);
  const kind = options.kind ?? recognise(file);
  const { what, tables, warnings, data } = await check(kind, {
    file,
    nowMs: environment.now(),
    force: options.force === true,
  });
  if (options.json === true) {
    await writeJson(environment, { file, kind, warnings, ...data });
    return;
  }
  environment.stdout.write(`${escapeForTerminal(basename(file))} is valid: ${escapeForTerminal(what)}\n`);
  for (const { headings, rows } of tables) {
    environment.stdout.write('\n');
    new Table(environment.stdout, headings).write(rows.map((row) => row.map(escapeForTerminal)));
  }
  if (warnings.length > 0) environment.stdout.write('\n');
  for (const warning of warnings) environment.stdout.write(`warning: ${escapeForTerminal(warning)}\n`);
};

export const addCheckConfigCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('check-config')
    .description('validate a file that Futurestore reads, and print the effective values')
    .argument('<file>', 'server.yaml, a profile, policies, a certificate, a key, a token, a snapshot, …')
    .addOption(new Option('--kind <kind>', "the file's type, if it is not detected").choices(fileKinds))
    .option('--force', 'accept policies that make a whole realm administrators')
    .option('--json', 'print JSON')
    .action((file: string, options: CheckOptions) => checkConfig(environment, file, options));
};
