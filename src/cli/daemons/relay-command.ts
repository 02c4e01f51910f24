/** The command relay: its options and default paths. */
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import type { Command } from 'commander';
import { durationOption } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { EndedWith, exitCodes, UsageError } from '../command/exit-codes.ts';
import { locateProfile } from '../command/profile-location.ts';
import { profileVariable, socketVariable } from '../command/profile-places.ts';
import { minimizeMemory } from './relay-memory.ts';
import { runChosenVersion } from './relay-update/versions.ts';

interface RelayCommandOptions {
  readonly profile?: string;
  readonly socket?: string;
  readonly readOnlySocket?: string;
  readonly group?: string;
  readonly state?: string;
  readonly sessionGrace: string;
  readonly logLevel: string;
}

const logLevels = ['trace', 'debug', 'info', 'warn', 'error'] as const;

const help = `
Purpose:
  One relay runs on each machine and holds its only connection to the servers. Local programs use it through a Unix
  socket, with HTTP and JSON: curl --unix-socket SOCKET http://relay/v1/status. Futurestore's own commands use it if
  ${socketVariable} is set, or if the profile has "relay: SOCKET". GET /v1/openapi.yaml describes the interface,
  GET /metrics is for Prometheus.

Access:
  Any user who can open the socket (mode 0660, see --group) has all the permissions of the relay's profile.
  The read-only socket serves only get, await, available, list, watch, prefetch, status and metrics.

While no server is reachable:
  Fresh values that were read before are served from the cache. Writes are queued on disk, and sent in order, each once,
  when a server is back. With "wait":"queued" a request returns immediately; with "wait":"committed" it waits.

Files:
  --state holds queued writes, including sensitive values (files of mode 0600 in a directory of mode 0700), and cached
  values that are not sensitive. Its default is $STATE_DIRECTORY, else /var/lib/futurestore-relay for root, else
  $XDG_STATE_HOME/futurestore-relay or ~/.local/state/futurestore-relay. The socket's default is relay.sock in
  $RUNTIME_DIRECTORY, else /run/futurestore-relay for root, else $XDG_RUNTIME_DIR/futurestore-relay.

Signals:
  SIGTERM and SIGINT stop it. Queued writes stay on disk. Its session on the servers lasts for --session-grace, so
  futures that were declared through it survive a restart. Under systemd (Type=notify) it reports when it is ready.`;

interface DirectoryLocations {
  /** The environment variable in which systemd passes directories, separated by colons. */
  readonly systemdVariable: string;
  readonly parentForRoot: string;
  /** The environment variable with the parent directory for other users. */
  readonly xdgVariable: string;
  /** The last resort, relative to the home directory. The socket has none. */
  readonly parentInHome?: string;
}

const runtimeLocations: DirectoryLocations = {
  systemdVariable: 'RUNTIME_DIRECTORY',
  parentForRoot: '/run',
  xdgVariable: 'XDG_RUNTIME_DIR',
};
const stateLocations: DirectoryLocations = {
  systemdVariable: 'STATE_DIRECTORY',
  parentForRoot: '/var/lib',
  xdgVariable: 'XDG_STATE_HOME',
  parentInHome: '.local/state',
};

/** The directory from systemd, else the system's one for root, else the user's own. */
const defaultDirectory = (
  { variables }: Pick<CommandEnvironment, 'variables'>,
  { systemdVariable, parentForRoot, xdgVariable, parentInHome }: DirectoryLocations,
): string => {
  const systemdDirectory = variables[systemdVariable]?.split(':')[0];
  if (systemdDirectory !== undefined && systemdDirectory !== '') return systemdDirectory;
  if (process.getuid?.() === 0) return join(parentForRoot, 'futurestore-relay');
  const userDirectory = variables[xdgVariable];
  if (userDirectory !== undefined && userDirectory !== '') return join(userDirectory, 'futurestore-relay');
  if (parentInHome !== undefined) return join(homedir(), parentInHome, 'futurestore-relay');
  throw new UsageError(
    'this user has no default directory for the socket: specify a path with --socket PATH',
  );
};

const runRelay = async (environment: CommandEnvironment, options: RelayCommandOptions): Promise<void> => {
  const logLevel = logLevels.find((level) => level === options.logLevel);
  if (logLevel === undefined)
    throw new UsageError(
      `--log-level ${JSON.stringify(options.logLevel)} is not one of ${logLevels.join(', ')}`,
    );
  const absolute = (path: string): string => resolve(environment.workingDirectory, path);
  const socket = options.socket ?? join(defaultDirectory(environment, runtimeLocations), 'relay.sock');
  const sessionGraceMs = await durationOption('--session-grace', options.sessionGrace);
  const stateDirectory = absolute(options.state ?? defaultDirectory(environment, stateLocations));
  // If `futurestore update` has installed another version, that version runs the relay in this process. Pass on its exit code.
  const hasOtherVersionRun = await runChosenVersion(stateDirectory);
  if (hasOtherVersionRun) {
    const exitCode = Object.values(exitCodes).find((code) => code === process.exitCode);
    throw new EndedWith(exitCode ?? exitCodes.other);
  }
  minimizeMemory();
  // Imported late, because an updated version would not need it, and because `minimizeMemory` must set V8's flags first.
  const { serveRelay } = await import('./serve-relay.ts');
  await serveRelay(
    {
      profile: locateProfile(options.profile, environment),
      socket: absolute(socket),
      ...(options.readOnlySocket !== undefined && { readOnlySocket: absolute(options.readOnlySocket) }),
      ...(options.group !== undefined && { group: options.group }),
      stateDirectory,
      sessionGraceMs,
      logLevel,
      notifySocket: environment.variables['NOTIFY_SOCKET'],
      watchdogUsec: environment.variables['WATCHDOG_USEC'],
    },
    environment.interruption(),
  );
};

export const addRelayCommand = (program: Command, environment: CommandEnvironment): void => {
  program
    .command('relay')
    .description("run the node's relay, which serves local programs over a Unix socket")
    .option(
      '--profile <file>',
      `the relay's profile (default: $${profileVariable}, else .futurestore/admin.yaml)`,
    )
    .option('--socket <path>', 'the socket for local programs (default: see below)')
    .option('--read-only-socket <path>', 'a second socket, for read-only requests (default: none)')
    .option('--group <name>', "the group whose members may connect (default: this process's group)")
    .option('--state <dir>', 'the directory for queued writes and cached values (default: see below)')
    .option(
      '--session-grace <duration>',
      "how long its session's futures survive while the relay is offline: 1s to 24h",
      '10m',
    )
    .option('--log-level <level>', logLevels.join(', '), 'info')
    .addHelpText('after', help)
    .action((options: RelayCommandOptions) => runRelay(environment, options));
};
