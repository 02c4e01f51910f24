/** Runs one relay process, and notifies systemd when it is ready. */
import { mkdirSync } from 'node:fs';
import { dirname } from 'node:path';
import process from 'node:process';
import { whenAborted } from '../../lib/waiting/index.ts';
import { connectWithProfile, loadProfile, type Client } from '../../client/index.ts';
import { isPuppetInstalled } from '../../orchestration/work/index.ts';
import {
  isInSandbox,
  ownCertificate,
  ownNames,
  processRunners,
  readFactNames,
  readOrderSettings,
  startRelay,
} from '../../relay/index.ts';
import { certificateWatchMs } from './certificate-watch.ts';
import { EndedWith, exitCodes } from '../command/exit-codes.ts';
import { openStandardOutput } from './log-output.ts';
import { clientLogger, createLogger } from './logger.ts';
import type { LogOptions } from './logger.ts';
import { futureAsJson } from '../command/output.ts';
import { unsafeDirectoryProblem } from './own-directory.ts';
import { packageVersion } from '../package-version.ts';
import { relayCertificateWatch } from './relay-certificates.ts';
import { versionsOf } from './relay-update/versions.ts';
import { notifySystemd } from './systemd-notify.ts';
import { startWatchdog } from './systemd-watchdog.ts';

export interface ServeRelayOptions {
  readonly profile: string;
  readonly socket: string;
  readonly readOnlySocket?: string;
  readonly group?: string;
  readonly stateDirectory: string;
  readonly sessionGraceMs: number;
  readonly logLevel: LogOptions['level'];
  /** The value of NOTIFY_SOCKET. Absent or empty: systemd does not wait for a message. */
  readonly notifySocket: string | undefined;
  readonly watchdogUsec: string | undefined;
}

/** Rejects if the relay cannot start. A fatal error later ends the process with code 1. */
export const serveRelay = async (options: ServeRelayOptions, interruption: AbortSignal): Promise<void> => {
  const logOutput = openStandardOutput();
  const logger = createLogger({ level: options.logLevel }, logOutput);
  const onFatal = (error: unknown): void => {
    logger.fatal({ err: error }, 'fatal error: the relay is exiting; accepted writes are on disk');
    process.exit(1);
  };
  process.on('uncaughtException', onFatal);
  process.on('unhandledRejection', onFatal);
  // Made before the mask is set, because the socket's group must be able to enter this directory.
  mkdirSync(dirname(options.socket), { recursive: true, mode: 0o755 });
  // LevelDB's files may contain sensitive values, and only the mask limits their mode.
  process.umask(0o077);
  const clientLog = clientLogger(logger);
  let client: Client | undefined;
  const certificates = relayCertificateWatch({
    profile: options.profile,
    logger,
    now: () => Date.now(),
    onRenewed: () => client?.reconnect(),
  });
  certificates.check();
  setInterval(() => certificates.check(), certificateWatchMs).unref();
  // Undefined if the node accepts no orders.
  const orderSettings = readOrderSettings(options.profile);
  // The relay keeps the name in this certificate until it is restarted.
  const { cert } = loadProfile(options.profile);
  const restartRequest = new AbortController();
  const relay = await startRelay({
    ...options,
    node: {
      settings: orderSettings,
      facts: readFactNames(options.profile),
      ownNames: orderSettings === undefined ? [] : ownNames(options.profile, orderSettings),
      certificate: () => ownCertificate(options.profile, cert),
      hasPuppet: orderSettings !== undefined && isPuppetInstalled(orderSettings.puppet),
      isSandboxed: orderSettings !== undefined && isInSandbox(),
      runners: processRunners(options.stateDirectory),
      restart: () => restartRequest.abort(),
      versions: versionsOf(options.stateDirectory),
      // Reports whether other users could modify the state directory, in which case the relay accepts no orders.
      stateDirectoryProblem: () => unsafeDirectoryProblem(options.stateDirectory),
    },
    makeClient: (clientOptions) => {
      // A client keeps its own name, but one that replaces it would start with any.
      loadProfile(options.profile, /* hasToken */ false, cert);
      client = connectWithProfile(options.profile, {
        ...clientOptions,
        name: 'futurestore-relay',
        logger: clientLog,
        rememberServersIn: options.stateDirectory,
      });
      return client;
    },
    formatFuture: futureAsJson,
    version: packageVersion(),
    certificates: () =>
      certificates.inUse.map(({ source: { use }, facts }) => ({
        use,
        subject: facts.name,
        untilMs: facts.untilMs,
      })),
    logger,
    droppedLogLines: () => logOutput.droppedLines,
    onFatal,
  });
  const { socket, readOnlySocket, stateDirectory } = options;
  logger.info({ version: packageVersion(), socket, readOnlySocket, state: stateDirectory }, 'listening');
  notifySystemd('--ready', options.notifySocket, logger);
  startWatchdog(options, logger);
  await whenAborted(AbortSignal.any([interruption, restartRequest.signal]));
  logger.info(restartRequest.signal.aborted ? 'stopping for a restart' : 'stopping');
  notifySystemd('STOPPING=1', options.notifySocket, logger);
  await relay.close();
  logger.info('stopped');
  // Exit with an error code, so that a unit with Restart=on-failure also restarts the relay.
  if (restartRequest.signal.aborted) throw new EndedWith(exitCodes.other);
};
