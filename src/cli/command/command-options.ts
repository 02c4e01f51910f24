/** Shared by all client commands: the common options, their parsing, and the connection. */
import { resolve } from 'node:path';
import type { Command } from 'commander';
import type { CommandClient, CommandEnvironment, FuturesClient } from './environment.ts';
import { printableJson } from '../../lib/text/index.ts';
import { formatDuration, FuturestoreError, limits, parseDuration } from '../../protocol/index.ts';
import type { ErrorCode } from '../../protocol/index.ts';
import { badOption, UsageError } from './exit-codes.ts';
import { shellWord, escapeForTerminal } from './output.ts';
import { locateProfile, withSocketAdvice } from './profile-location.ts';
import { profileVariable, socketVariable } from './profile-places.ts';

export interface ClientOptions {
  readonly profile?: string;
  readonly tokenFile?: string;
  readonly timeout?: string;
  readonly json?: true;
}

/** The connection options for printed commands, with absolute paths so that they work in any directory. Each ends with a space. */
export const connectionOptionsText = (
  { profile, tokenFile }: ClientOptions,
  { workingDirectory }: Pick<CommandEnvironment, 'workingDirectory'>,
): string => {
  const fileOption = (name: string, file: string | undefined): string =>
    file === undefined ? '' : `${name} ${shellWord(resolve(workingDirectory, file))} `;
  return fileOption('--profile', profile) + fileOption('--token-file', tokenFile);
};

/** Long enough for an election and a reconnect. */
export const defaultTimeout = '30s';
/** Short enough that `bench` ends within a minute even if a server hangs. */
export const defaultBenchTimeout = '5s';

/** The help texts for --timeout, by what the option limits in a command. */
export const timeoutHelp = {
  bounded: `the time limit, such as 500ms, 30s or 5m (default: ${defaultTimeout})`,
  endless: 'how long to wait, such as 500ms, 30s or 5m (default: no limit)',
  start: `the time limit for the first response (default: ${defaultTimeout})`,
  request: `the time limit for each request; the plan has its own (default: ${defaultTimeout})`,
  work: 'how long the work may take on each node, such as 30s or 5m (default: 1h; 2m for a restart of relays)',
  reruns: 'how long to wait, such as 30s or 5m (default: 30m)',
  part: `the time limit for each part of about 256 KiB (default: ${defaultTimeout})`,
  each: `the time limit for each request (default: ${defaultTimeout})`,
  check: `the time limit for each request of a check (default: ${defaultTimeout})`,
  bench: `the time limit for each request (default: ${defaultBenchTimeout})`,
} as const;

/** The help text for node selectors. */
export const nodesHelp =
  'names, patterns such as "web*", selectors such as role=web or "group=web and not web1", or @FILE';

export const patternHelp = 'a key pattern, in which * matches one segment and a final ** matches one or more';

/** Makes a command that talks to the cluster, with the common options. */
export const clientCommand = (
  program: Command,
  name: string,
  timeout: keyof typeof timeoutHelp = 'bounded',
  options: { readonly isDefault?: boolean } = {},
): Command =>
  program
    .command(name, options)
    .option(
      '--profile <file>',
      `the client's profile (default: $${profileVariable}, else .futurestore/admin.yaml)`,
    )
    .option('--token-file <file>', 'a file with a token (JWT), instead of the one in the profile')
    .option('--timeout <duration>', timeoutHelp[timeout])
    .option('--json', 'print JSON');

/** The valid spelling of a duration with several units or a fraction: '90m' for '1h30m' or '1.5h'. */
const withOneUnit = (text: string): string | undefined => {
  let totalMs = 0;
  const rest = text.replaceAll(/(\d+(?:\.\d+)?) ?(ms|[smhd]) ?/g, (_, amount: string, unit: string) => {
    totalMs += Number(amount) * (parseDuration(`1${unit}`) ?? Number.NaN);
    return '';
  });
  const wholeMs = rest === '' ? parseDuration(`${Math.round(totalMs)}ms`) : undefined;
  return wholeMs === undefined || wholeMs === 0 ? undefined : formatDuration(wholeMs);
};

/** Parses a duration option into milliseconds. */
export const durationOption = async (name: string, text: string): Promise<number> => {
  const parsed = parseDuration(text);
  if (parsed !== undefined && parsed > 0) return parsed;
  if (parsed === undefined && /^[1-9]\d*(?:ms|[smhd])$/.test(text))
    throw badOption(name, text, `longer than the limit of ${formatDuration(limits.durationMsMax)}`);
  const spelling = withOneUnit(text);
  const advice =
    spelling === undefined
      ? 'use a positive whole number with a unit, such as 500ms, 30s, 5m or 24h'
      : `write it as a whole number with one unit, ${spelling}`;
  throw badOption(name, text, `not a duration: ${advice}`);
};

/** Returns an object to spread: ('ttlMs', '--ttl', '5s') gives `{ ttlMs: 5000 }`. It is empty if the option was not given. */
export const optionalDuration = async <const Name extends string>(
  property: Name,
  name: string,
  text: string | undefined,
): Promise<{ readonly [key in Name]?: number }> => {
  if (text === undefined) return {};
  const result: { [key in Name]?: number } = {};
  result[property] = await durationOption(name, text);
  return result;
};

export const timeoutOf = (options: ClientOptions): Promise<number> =>
  durationOption('--timeout', options.timeout ?? defaultTimeout);

export const wholeNumber = (
  name: string,
  text: string,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): number => {
  const parsed = /^[0-9]{1,16}$/.test(text) ? Number(text) : Number.NaN;
  if (parsed >= min && parsed <= max) return parsed;
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  throw badOption(name, text, `not a whole number ${range}`);
};

/** Connects, and closes the connection in any case. `adminProfile` is tried first if the user names no profile. */
export const withClient = async (
  environment: CommandEnvironment,
  options: ClientOptions,
  use: (client: CommandClient) => Promise<void>,
  adminProfile?: string,
): Promise<void> => {
  const profile = locateProfile(options.profile, environment, adminProfile);
  const client = await environment.connect(profile, options.tokenFile).catch((error: unknown) => {
    throw withSocketAdvice(error, profile);
  });
  try {
    await use(client);
  } finally {
    await client.close();
  }
};

/**
 * The relay's socket, if the command is to use a relay. FUTURESTORE_SOCKET takes precedence unless `--profile` is given. Otherwise the
 * profile can name a socket. With a relay, the command needs neither a certificate nor the servers' addresses.
 */
export const relaySocket = async (
  environment: CommandEnvironment,
  options: ClientOptions,
): Promise<string | undefined> => {
  const fromVariable = environment.variables[socketVariable];
  if (options.profile === undefined && fromVariable !== undefined && fromVariable !== '')
    return resolve(environment.workingDirectory, fromVariable);
  const profile = locateProfile(options.profile, environment);
  return environment.relayOf(profile).catch((error: unknown) => {
    throw withSocketAdvice(error, profile);
  });
};

/** For commands about futures: uses the relay of this machine if one is configured, else connects like `withClient`. */
export const withFuturesClient = async (
  environment: CommandEnvironment,
  options: ClientOptions,
  use: (client: FuturesClient) => Promise<void>,
): Promise<void> => {
  const socket = await relaySocket(environment, options);
  if (socket !== undefined) {
    if (options.tokenFile !== undefined)
      throw new UsageError(
        `--token-file cannot be used through the relay at ${socket}, which has its own identity: name a profile without a relay with --profile`,
      );
    return use(await environment.connectToRelay(socket));
  }
  await withClient(environment, options, async (client) => {
    try {
      await use(client);
    } catch (error) {
      throw (await unavailableErrorFor(client, error)) ?? error;
    }
  });
};

/** The time limit for checking whether a majority responds, after a request has timed out. */
const majorityTimeoutMs = 3_000;

/** Turns a timeout into UNAVAILABLE if the cluster cannot serve requests, since a longer timeout would not help. Otherwise undefined. */
export const unavailableErrorFor = async (
  client: FuturesClient,
  error: unknown,
): Promise<Error | undefined> => {
  if (!(error instanceof Error && 'code' in error && error.code === 'TIMED_OUT')) return undefined;
  // This error means that the server cannot check whether the client's certificate is revoked.
  // Compare the name, because importing the class would load the client.
  if (client.state.lastError?.name === 'IdentityUnavailableError') {
    const advice =
      "install a valid revocation list on the servers, or correct a server's policy file and run futurestore acl recover there";
    return failure('UNAVAILABLE', `${error.message}; ${advice}`);
  }
  try {
    // Reading cluster time needs a majority, so it serves as a probe.
    await client.clock?.({ timeoutMs: majorityTimeoutMs });
    return undefined;
  } catch {
    const text = `${error.message}, because no majority of the servers is responding: see futurestore status`;
    return failure('UNAVAILABLE', text);
  }
};

export const writeJson = async (environment: CommandEnvironment, data: unknown): Promise<void> => {
  environment.stdout.write(`${printableJson(data)}\n`);
};

export const warningPrinter =
  ({ stderr }: CommandEnvironment) =>
  (text: string): void =>
    void stderr.write(`futurestore: ${escapeForTerminal(text)}\n`);

export const failure = async (code: ErrorCode, message: string): Promise<Error> => {
  return new FuturestoreError(code, message);
};

/** For options that can be repeated. */
export const collectRepeated = (value: string, before: readonly string[] | undefined): readonly string[] => [
  ...(before ?? []),
  value,
];
