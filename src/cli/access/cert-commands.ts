/** The commands cert, cert list and cert renew. They operate on files and need no running server. */
import { isIP } from 'node:net';
import { relative, resolve } from 'node:path';
import type { Command } from 'commander';
import { isoTime } from '../../lib/values/index.ts';
import type { FoundCredential } from './certificate-inventory.ts';
import type { RenewedFile } from './certificate-renewal.ts';
import type { ValidityState } from '../../lib/certificates/index.ts';
import { writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { roughDuration, Table, escapeForTerminal } from '../command/output.ts';
import { defaultDirectory } from '../command/profile-places.ts';
import { issueAgentCertificate } from '../cluster/cluster-directory.ts';
import { leafDays } from '../../lib/issuing/index.ts';
import { findCredentials } from './certificate-inventory.ts';
import { validityState } from '../../lib/certificates/index.ts';
import { renewCredentials } from './certificate-renewal.ts';

interface IssueOptions {
  readonly dir: string;
  readonly forceReissue?: true;
  readonly json?: true;
}

const issue = async (environment: CommandEnvironment, name: string, options: IssueOptions): Promise<void> => {
  const issued = await issueAgentCertificate({
    directory: resolve(environment.workingDirectory, options.dir),
    name,
    reissue: options.forceReissue === true,
    nowMs: environment.now(),
  });
  if (options.json === true) await writeJson(environment, issued);
  else {
    environment.stdout.write(
      `Issued a certificate for ${name}, valid for ${leafDays(name)} days. Copy these files to its machine, ` +
        'and pass the profile with --profile:\n' +
        issued.files.map((file) => `  ${file}\n`).join(''),
    );
  }
};

/** An optional `*.`, then a name of up to 250 characters, such as `*.example.com`. */
const hostNamePattern = /^(\*\.)?[A-Za-z0-9_]([A-Za-z0-9_.-]{0,248}[A-Za-z0-9])?$/;

/** Validates a subject alternative name: an IP address, or a host name with an optional wildcard. */
export const checkedAlternativeName = (name: string): string => {
  if (hostNamePattern.test(name) || isIP(name) !== 0) return name;
  throw new UsageError(
    `--san ${JSON.stringify(name)} is not a host name or IP address: use a name such as agents.example.com, without port or brackets`,
  );
};

interface DirectoryOptions {
  readonly dir: string;
  readonly json?: true;
}

interface RenewOptions extends DirectoryOptions {
  readonly san?: string[];
  readonly newKey?: true;
}

/** Commander gives shared options to the parent command `cert`, wherever they appear, so both sets are merged. */
const optionsOf = (command: Command): IssueOptions & RenewOptions => ({
  ...command.parent?.opts(),
  ...command.opts<IssueOptions & RenewOptions>(),
});

const isoDate = (ms: number): string => isoTime(ms).slice(0, 10);

const stateCell = (state: ValidityState, { fromMs, untilMs }: FoundCredential, nowMs: number): string => {
  switch (state) {
    case 'valid':
      return `in ${roughDuration(untilMs - nowMs)}`;
    case 'ends soon':
      return `in ${roughDuration(untilMs - nowMs)}: renew it`;
    case 'expired':
      return `${roughDuration(nowMs - untilMs)} ago: renew it`;
    case 'not valid yet':
      return `not valid for another ${roughDuration(fromMs - nowMs)}: check the clock`;
    default:
      return state satisfies never;
  }
};

const filesCell = (files: readonly string[], directory: string): string => {
  const [first = '', ...others] = files.map((file) => {
    const inside = relative(directory, file);
    return inside.startsWith('..') ? file : inside;
  });
  return others.length === 0
    ? escapeForTerminal(first)
    : `${escapeForTerminal(first)} and ${others.length} more`;
};

const list = async (
  environment: CommandEnvironment,
  paths: readonly string[],
  options: DirectoryOptions,
): Promise<void> => {
  const directory = resolve(environment.workingDirectory, options.dir);
  const absolutePaths = paths.map((path) => resolve(environment.workingDirectory, path));
  const { found, problems } = await findCredentials(absolutePaths.length === 0 ? [directory] : absolutePaths);
  for (const problem of problems) environment.stderr.write(`futurestore: ${problem}\n`);
  const nowMs = environment.now();
  if (options.json === true) {
    const lines = found.map(({ fromMs, untilMs, ...rest }) => ({
      ...rest,
      serial: rest.serial ?? null,
      from: isoTime(fromMs),
      until: isoTime(untilMs),
      state: validityState({ fromMs, untilMs }, nowMs),
    }));
    await writeJson(environment, lines);
    return;
  }
  const base = absolutePaths.length === 0 ? directory : environment.workingDirectory;
  new Table(environment.stdout, ['ENDS', 'FROM', 'UNTIL', 'ROLE', 'NAME', 'FILE', 'NAMES']).write(
    found.map((one) => [
      stateCell(validityState(one, nowMs), one, nowMs),
      isoDate(one.fromMs),
      isoDate(one.untilMs),
      one.role,
      escapeForTerminal(one.name),
      filesCell(one.files, base),
      escapeForTerminal(one.names.join(' ')),
    ]),
  );
};

/** Lists the renewed files, with instructions for deploying them. */
const renewalLines = (renewed: readonly RenewedFile[]): readonly string[] => {
  if (renewed.length === 0) return ['nothing needs renewal'];
  const lines = ['renewed:'];
  for (const { file, key: newKeyFile, untilMs } of renewed) {
    const line = `  ${file}  until ${isoDate(untilMs)}`;
    if (newKeyFile === undefined) lines.push(line);
    else lines.push(`${line}, with a new key:`, `  ${newKeyFile}`);
  }
  lines.push(
    'Copy these files to the machines that use them. Running servers and relays reload them automatically.',
  );
  if (renewed.some(({ kind }) => kind === 'authority'))
    lines.push(
      'Servers and agents need the renewed CA before the old one expires; issued certificates stay valid. If policies',
      'were applied to the whole cluster, apply them again with the renewed CA (futurestore acl apply).',
    );
  return lines;
};

const renew = async (
  environment: CommandEnvironment,
  subjects: readonly string[],
  options: RenewOptions,
): Promise<void> => {
  const hosts = (options.san ?? []).map(checkedAlternativeName);
  if (subjects.length === 0 && (hosts.length > 0 || options.newKey === true))
    throw new UsageError('--san and --new-key require the names of the servers or agents to renew');
  const { renewed, externallySigned } = await renewCredentials({
    directory: resolve(environment.workingDirectory, options.dir),
    workingDirectory: environment.workingDirectory,
    subjects,
    hosts,
    newKey: options.newKey === true,
    nowMs: environment.now(),
  });
  if (options.json === true) {
    await writeJson(environment, {
      renewed: renewed.map(({ untilMs, key, ...rest }) => ({
        ...rest,
        key: key ?? null,
        until: isoTime(untilMs),
      })),
      outside: externallySigned,
    });
    return;
  }
  const lines = [
    ...renewalLines(renewed),
    ...externallySigned.map((file) => `not renewed, because an external CA signed it: ${file}`),
  ];
  environment.stdout.write(`${lines.join('\n')}\n`);
};

/** `--dir` has no default value here, because it would override the parent's value in `optionsOf`. */
const withSharedOptions = (command: Command): Command =>
  command
    .option('--dir <dir>', `the cluster directory that init created (default: "${defaultDirectory}")`)
    .option('--json', 'print JSON');

export const addCertCommands = (program: Command, environment: CommandEnvironment): void => {
  const cert = program
    .command('cert')
    .description("issue an agent's certificate and profile; list and renew certificates")
    .usage('[options] <name> | list | renew')
    .argument('<name>', 'the agent: one segment of a key, such as web1.example.com')
    .option('--dir <dir>', 'the cluster directory that init created', defaultDirectory)
    .option('--force-reissue', "replace the certificate and key, and update the profile's endpoints")
    .option('--json', 'print JSON')
    .action((name: string, options: IssueOptions) => issue(environment, name, options));
  withSharedOptions(cert.command('issue'))
    .description('same as cert <name>, but also works for an agent named like a subcommand')
    .argument('<name>')
    .option('--force-reissue', "replace the certificate and key, and update the profile's endpoints")
    .action((name: string, _: unknown, command: Command) => issue(environment, name, optionsOf(command)));
  withSharedOptions(cert.command('list'))
    .description('list certificates and revocation lists, earliest expiry first')
    .argument('[path...]', 'directories, certificates or server.yaml files (default: the cluster directory)')
    .action((paths: string[], _: unknown, command: Command) => list(environment, paths, optionsOf(command)));
  withSharedOptions(cert.command('renew'))
    .description('renew server and agent certificates, CAs and revocation lists')
    .argument(
      '[what...]',
      'servers, agents, or files such as ca/servers.pem (default: everything that expires soon)',
    )
    .option('--san <name...>', "additional names or addresses, such as a load balancer's")
    .option(
      '--new-key',
      'generate new private keys (default: keep the keys, so only certificates need copying)',
    )
    .action((subjects: string[], _: unknown, command: Command) =>
      renew(environment, subjects, optionsOf(command)),
    );
};
