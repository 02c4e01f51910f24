/** The command check-config: is this file right, and what counts of it? */
import { basename, resolve } from 'node:path';
import type { Command } from 'commander';
import { Option } from 'commander';
import { writeJson } from '../command-options.ts';
import type { CommandEnvironment } from '../environment.ts';
import { Table, visible } from '../output.ts';
import { fileKinds } from './findings.ts';
import type { FileKind, FileToCheck, Findings } from './findings.ts';

interface CheckOptions {
  readonly kind?: FileKind;
  readonly json?: true;
}

/** The readers are loaded only for the kinds that need them. */
const check = async (kind: FileKind, asked: FileToCheck): Promise<Findings> => {
  switch (kind) {
    case 'server':
      return (await import('./settings-check.ts')).checkServer(asked);
    case 'profile':
      return (await import('./settings-check.ts')).checkProfile(asked);
    case 'policy':
      return (await import('./policy-check.ts')).checkPolicy(asked);
    case 'expectations':
      return (await import('./policy-check.ts')).checkExpectations(asked);
    case 'certificate':
      return (await import('./credentials-check.ts')).checkCertificate(asked);
    case 'private-key':
      return (await import('./credentials-check.ts')).checkPrivateKey(asked);
    case 'revocation-list':
      return (await import('./credentials-check.ts')).checkRevocationList(asked);
    case 'token':
      return (await import('./credentials-check.ts')).checkToken(asked);
    case 'key-set':
      return (await import('./credentials-check.ts')).checkKeySet(asked);
    case 'net':
      return (await import('./data-check.ts')).checkNet(asked);
    case 'snapshot':
      return (await import('./data-check.ts')).checkSnapshot(asked);
    default:
      return kind satisfies never;
  }
};

const checkConfig = async (
  environment: CommandEnvironment,
  name: string,
  options: CheckOptions,
): Promise<void> => {
  const { recognise } = await import('./file-kinds.ts');
  const file = resolve(environment.workingDirectory, name);
  const kind = options.kind ?? recognise(file);
  const { what, tables, warnings, data } = await check(kind, { file, nowMs: environment.now() });
  if (options.json === true) {
    await writeJson(environment, { file, kind, warnings, ...data });
    return;
  }
  environment.stdout.write(`${visible(basename(file))} is right: ${visible(what)}\n`);
  for (const { headings, rows } of tables) {
    environment.stdout.write('\n');
    new Table(environment.stdout, headings).write(rows.map((row) => row.map(visible)));
  }
  if (warnings.length > 0) environment.stdout.write('\n');
  for (const warning of warnings) environment.stdout.write(`warning: ${visible(warning)}\n`);
};

export const addCheckConfigCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('check-config')
    .description('check a file that Futurestore reads, and print what counts')
    .argument('<file>', 'server.yaml, a profile, policies, a certificate, a key, a token, a snapshot, …')
    .addOption(new Option('--kind <kind>', 'what the file is, if it is not recognised').choices(fileKinds))
    .option('--json', 'print JSON')
    .action((file: string, options: CheckOptions) => checkConfig(environment, file, options));
};
