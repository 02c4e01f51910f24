/** The commands login and logout, which give the command line the identity that a person has in a console. */
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import type { Command } from 'commander';
import { stringify } from 'yaml';
import {
  consoleToken,
  endConsoleLogin,
  isConsoleUrl,
  loadProfile,
  proxyProblem,
  sectionOfProfile,
} from '../../client/index.ts';
import type { ConsoleLogin, ConsoleToken } from '../../client/index.ts';
import { commandLoginOf, newSecret } from '../../console/index.ts';
import { openBrowser } from '../../dashboard/index.ts';
import { FuturestoreError, hasErrorCode } from '../../protocol/index.ts';
import { durationOption } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { shellWord, escapeForTerminal } from '../command/output.ts';
import { locateProfile } from '../command/profile-location.ts';
import { loginProfile } from '../command/profile-places.ts';
import { readPemFile } from '../daemons/server-files.ts';

const pollMs = 1000;

interface LoginOptions {
  readonly profile?: string;
  readonly ca?: string;
  readonly proxy?: string;
  readonly timeout: string;
  readonly open: boolean;
}

const loginFileOf = (environment: CommandEnvironment, chosen: string | undefined): string => {
  const file = chosen ?? loginProfile(environment);
  if (file === undefined) throw new UsageError('HOME is not set: name a file with --profile');
  return resolve(environment.workingDirectory, file);
};

/**
 * The login stored in `file`, if the file exists. Refuses any other kind of profile, because it may hold the only copy of a private key.
 */
const earlierLogin = (file: string): ConsoleLogin | undefined => {
  if (!existsSync(file)) return undefined;
  if (sectionOfProfile(file, 'login') !== undefined) return loadProfile(file).login;
  throw new UsageError(`${file} was not written by futurestore login: name another file with --profile`);
};

const urlOf = (address: string): string => {
  const whole = address.includes('://') ? address : `https://${address}`;
  const url = URL.canParse(whole) ? new URL(whole).origin : '';
  if (isConsoleUrl(url)) return url;
  throw new UsageError(
    `${JSON.stringify(address)} is not the address of a console, such as https://console.example.com`,
  );
};

const tokenIfConfirmed = (login: ConsoleLogin): Promise<ConsoleToken | undefined> =>
  consoleToken(login).catch((error: unknown) => {
    if (hasErrorCode(error, 'UNAUTHENTICATED')) return undefined;
    throw error;
  });

const waitForConfirmation = async (
  environment: CommandEnvironment,
  login: ConsoleLogin,
  options: LoginOptions,
): Promise<ConsoleToken> => {
  const untilMs = environment.now() + (await durationOption('--timeout', options.timeout));
  // This first request reports a wrong address before the browser opens.
  await tokenIfConfirmed(login);
  const { link, code } = commandLoginOf(login.url, login.secret);
  environment.stderr.write(`Open this page, and enter the code ${code}:\n  ${link}\n`);
  const removeLinkFile = options.open ? openBrowser(link, environment.variables) : undefined;
  try {
    while (environment.now() < untilMs) {
      await environment.pause(pollMs);
      const token = await tokenIfConfirmed(login);
      if (token !== undefined) return token;
    }
  } finally {
    removeLinkFile?.();
  }
  throw new FuturestoreError('TIMED_OUT', `the code was not entered within ${options.timeout}: log in again`);
};

const writeProfileAtomically = (file: string, settings: string): void => {
  mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
  const temporaryFile = `${file}.${newSecret().slice(0, 8)}`;
  writeFileSync(temporaryFile, `# Written by futurestore login. Keep it secret.\n${settings}`, {
    mode: 0o600,
    flag: 'wx',
  });
  renameSync(temporaryFile, file);
};

/** A login with a new secret. The console's CA and proxy come from the options, or else from `defaults`. */
const newLogin = (
  environment: CommandEnvironment,
  url: string,
  options: LoginOptions,
  defaults: ConsoleLogin | undefined,
): ConsoleLogin => {
  const proxy = options.proxy ?? defaults?.proxy;
  const ca =
    options.ca === undefined
      ? defaults?.ca
      : readPemFile(resolve(environment.workingDirectory, options.ca), "the console's CA", 'certificate');
  return { url, secret: newSecret(), ...(ca !== undefined && { ca }), ...(proxy !== undefined && { proxy }) };
};

const logIn = async (
  environment: CommandEnvironment,
  address: string | undefined,
  options: LoginOptions,
): Promise<void> => {
  const file = loginFileOf(environment, options.profile);
  const previousLogin = earlierLogin(file);
  const url = address === undefined ? previousLogin?.url : urlOf(address);
  if (url === undefined)
    throw new UsageError('name the console: futurestore login https://console.example.com');
  const problem = options.proxy === undefined ? undefined : proxyProblem(options.proxy);
  if (problem !== undefined) throw new UsageError(`--proxy: ${problem}`);
  // Earlier settings are reused only for the same console.
  const previousProfile = previousLogin?.url === url ? loadProfile(file) : undefined;
  const login = newLogin(environment, url, options, previousProfile?.login);
  const {
    principal,
    roles,
    endpoints,
    ca: serversCa,
  } = await waitForConfirmation(environment, login, options);
  const serversProxy = options.proxy ?? previousProfile?.proxy;
  const readersCa = previousProfile && sectionOfProfile(file, 'readers_ca')?.value;
  const settings = stringify(
    { endpoints, ca: serversCa, proxy: serversProxy, readers_ca: readersCa, login },
    { lineWidth: 0 },
  );
  writeProfileAtomically(file, settings);
  environment.stdout.write(
    `Logged in as ${escapeForTerminal(principal)}. Your roles: ${escapeForTerminal(roles.join(', '))}.\n`,
  );
  const isUsedByDefault = options.profile === undefined && locateProfile(undefined, environment) === file;
  if (!isUsedByDefault)
    environment.stdout.write(`To use this login, add --profile ${shellWord(file)} to your commands.\n`);
};

const logOut = async (
  environment: CommandEnvironment,
  options: Pick<LoginOptions, 'profile'>,
): Promise<void> => {
  const file = loginFileOf(environment, options.profile);
  const login = earlierLogin(file);
  if (login === undefined) return void environment.stdout.write('You are not logged in.\n');
  // The secret is removed even if the console is down.
  rmSync(file);
  await endConsoleLogin(login);
  environment.stdout.write(`Logged out of ${login.url}.\n`);
};

export const addLoginCommands = (program: Command, environment: CommandEnvironment): void => {
  const profileHelp = 'the profile of the login (default: ~/.config/futurestore/login.yaml)';
  program
    .command('login')
    .description('log in to a console with your browser, and use that identity in commands')
    .argument('[url]', "the console's address (default: that of the last login)")
    .option('--profile <file>', profileHelp)
    .option('--ca <file>', "the CA of the console's certificate (default: the CAs that Node.js trusts)")
    .option(
      '--proxy <url>',
      'an HTTP proxy for the console and the servers (default: that of the last login)',
    )
    .option('--timeout <duration>', 'how long to wait for the browser', '10m')
    .option('--no-open', 'only print the link')
    .action((url: string | undefined, options: LoginOptions) => logIn(environment, url, options));
  program
    .command('logout')
    .description('end the session of futurestore login')
    .option('--profile <file>', profileHelp)
    .action((options: LoginOptions) => logOut(environment, options));
};
