/** Runs one server process: reads its files, starts this member of the cluster and the orchestrator, and stops them. */
import { extname } from 'node:path';
import process from 'node:process';
import type { Logger } from 'pino';
import { setV8Flags } from '../../lib/garbage/index.ts';
import { whenAborted } from '../../lib/waiting/index.ts';
import type { Supervisor } from '../../orchestration/orchestrator/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { fileReader, filePollMs, startMember } from '../../store/index.ts';
import type { RunningMember } from '../../store/index.ts';
import { checkEnforcedPolicyFile } from './policy-file-checks.ts';
import { PolicyFileKeeper } from './policy-file-keeper.ts';
import { recoveryActions } from '../access/recovery-requests.ts';
import { checkAtStart } from './certificate-flaws.ts';
import { CertificateReload, certificatesOf, type LoadedCertificates } from './certificate-reload.ts';
import { formatHostAndPort } from '../configuration/scalars.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import type { GatewayWorkerData } from './gateway-thread.ts';
import { isEmptyDataDirectory, writeHasDataMarkers, refuseIfDataIsMissing } from './data-marks.ts';
import { openStandardOutput } from './log-output.ts';
import { ThreadLogs } from './log-threads.ts';
import { createLogger, removedText } from './logger.ts';
import type { LogOptions } from './logger.ts';
import { DataLossDetector } from './lost-history.ts';
import { MemberListReload } from './member-list-reload.ts';
import { orchestrateInThreads } from './orchestrator-threads.ts';
import { packageVersion } from '../package-version.ts';
import { readServerConfiguration, readServerFiles } from './server-files.ts';
import type { ServerFiles } from './server-files.ts';
import { ServerWarnings } from './server-warnings.ts';
import {
  collectGarbageOfLoading,
  disableIdleCollections,
  disableParallelScavenge,
  disablePretenuring,
  respectThreadLimits,
  storeValuesInSharedBuffers,
  useSmallBufferPool,
  letHeapGrow,
} from './server-memory.ts';
import { ServerThread } from './server-thread.ts';
import { notifySystemd } from './systemd-notify.ts';
import { Backups } from './upkeep/backups.ts';
import { JobThreads } from './upkeep/job-threads.ts';
import { addSurveyMetrics } from './upkeep/survey-metrics.ts';

/** Explains an error of `listen`. Other errors are passed on. */
const startError = (error: unknown, { file, agents, peers, adminListen }: ServerConfiguration): unknown => {
  if (!(error instanceof Error) || !('code' in error) || !('syscall' in error) || error.syscall !== 'listen')
    return error;
  const port = 'port' in error ? error.port : undefined;
  const listeners = [
    { setting: 'agents.listen', address: agents.listen },
    { setting: 'peers.listen', address: peers.listen },
    { setting: 'admin.listen', address: adminListen },
  ];
  const failed = listeners.find(({ address }) => address.port === port);
  const where =
    failed === undefined ? 'an address' : `${formatHostAndPort(failed.address)} (${failed.setting})`;
  const why = error.code === 'EADDRINUSE' ? 'the address is in use' : String(error.code);
  return new Error(`cannot listen on ${where}: ${why}; stop the process that uses it, or change ${file}`, {
    cause: error,
  });
};

const logOptionsOf = ({ logLevel, self }: ServerConfiguration): LogOptions => ({
  level: logLevel,
  server: self.name,
});

interface Reloading {
  readonly warnings: () => readonly string[];
  readonly inUse: () => LoadedCertificates;
  readonly stop: () => void;
}

/** Polls the certificate files and the list of members, and reloads them on SIGHUP. */
const startReloading = (
  member: RunningMember,
  configuration: ServerConfiguration,
  inUse: ServerFiles,
  logger: Logger,
  onHangup: ServeOptions['onHangup'],
): Reloading => {
  const { gateway, transport } = member;
  const now = (): number => Date.now();
  const members = new MemberListReload(configuration, member, logger);
  const reload = new CertificateReload({
    configuration,
    inUse,
    member,
    gateway,
    transport,
    files: fileReader,
    logger,
    now,
  });
  const timer = setInterval(() => {
    members.poll();
    void reload.poll();
  }, filePollMs);
  onHangup?.(() => {
    logger.info({}, 'SIGHUP: reloading certificates and revocation lists');
    members.reload();
    void reload.reloadAll();
  });
  return { warnings: () => reload.warnings, inUse: () => reload.inUse, stop: () => clearInterval(timer) };
};

/** Passes the gateway's credentials to the warnings and metrics. Returns the function that stops it. */
const watchGatewayCredentials = (member: RunningMember, warnings: ServerWarnings): (() => void) => {
  member.addGauge({
    name: 'agent_certificate_expiration_timestamp_seconds',
    help: 'Earliest expiry among the certificates of the agents connected to this server, as Unix time',
    read: () => {
      const { agentsUntilMs } = warnings.ofGateway;
      return agentsUntilMs === undefined ? undefined : agentsUntilMs / 1000;
    },
  });
  member.addGauge({
    name: 'agent_certificates_expiring',
    help: 'Principals connected to this server with a certificate that is due for renewal',
    read: () => warnings.ofGateway.expiringAgents.length,
  });
  const poll = (): void =>
    void member.gateway.credentials().then(
      (credentials) => warnings.gatewayReported(credentials),
      // Only a gateway thread that has exited fails, and that ends the server.
      () => undefined,
    );
  const timer = setInterval(poll, filePollMs);
  return () => clearInterval(timer);
};

/** A shutdown that exceeds its grace period by this much is treated as hung. */
const stopTimeoutMs = 15_000;

export interface ServeOptions {
  /** With an empty data directory, get the data from the running cluster instead of founding a new one. */
  readonly join?: boolean;
  readonly catchUpTime?: boolean;
  /** The directory against which a relative `data` setting is resolved. */
  readonly dataIn?: string | undefined;
  /** Registers a listener for SIGHUP, which asks to reload files. */
  readonly onHangup?: (listener: () => void) => void;
  /** The value of NOTIFY_SOCKET, if systemd waits until the server is ready. */
  readonly notifySocket?: string | undefined;
}

const startGatewayThread = (start: GatewayWorkerData): ServerThread =>
  new ServerThread(new URL(`./gateway-thread${extname(import.meta.url)}`, import.meta.url), {
    workerData: start,
    transferList: [start.log.port],
  });

/** Must be called before any data is loaded. */
const tuneMemoryManagement = (): void => {
  letHeapGrow();
  disablePretenuring();
  disableParallelScavenge();
  disableIdleCollections();
  storeValuesInSharedBuffers();
  useSmallBufferPool();
  respectThreadLimits();
};

/** A fatal error ends the process at once. The exception is DATA_OUTDATED (the disk is an old copy), which asks for a clean stop. */
class FatalErrorHandler {
  readonly #logger: Logger;
  readonly dataFoundOutdated = new AbortController();
  outdatedDataError: FuturestoreError | undefined;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  readonly handle = (error: unknown): void => {
    if (error instanceof FuturestoreError && error.code === 'DATA_OUTDATED') {
      this.#logger.error({ code: error.code }, error.message);
      this.outdatedDataError = error;
      this.dataFoundOutdated.abort();
      return;
    }
    this.#logger.fatal(
      { err: error },
      'fatal error: the server is exiting, because its state may be inconsistent',
    );
    process.exit(1);
  };
}

const addConfigurationGauges = (member: RunningMember, policyKeeper: PolicyFileKeeper): void => {
  member.addGauge({
    name: 'policy_drift',
    help: "Whether this server's managed policy file differs from the active policies",
    read: () => Number(policyKeeper.warnings.length > 0),
  });
  member.addGauge({
    name: 'servers_with_other_policies',
    help: 'Reachable servers that enforce a different policy file',
    read: () => member.status().serversWithOtherPolicies,
  });
  member.addGauge({
    name: 'unreached_founders',
    help: 'Servers that were listed at the founding, and have never been reached',
    read: () => member.status().unreachedFounders,
  });
};

const logListening = (configuration: ServerConfiguration, logger: Logger): void => {
  const { self, agents, peers, adminListen } = configuration;
  logger.info(
    {
      version: packageVersion(),
      cluster: configuration.clusterId,
      member: self.id,
      agents: formatHostAndPort(agents.listen),
      peers: formatHostAndPort(peers.listen),
      admin: formatHostAndPort(adminListen),
      data: configuration.dataDirectory,
    },
    'listening',
  );
};

/**
 * Runs the server of this configuration file until it is interrupted or removed from its cluster, then stops it
 * cleanly.
 *
 * Rejects if the server cannot start: CONFIGURATION_INVALID, DATA_DAMAGED, DATA_FOREIGN, DATA_OUTDATED, DATA_IN_USE, or
 * an address that is in use. Also rejects with DATA_OUTDATED if the cluster finds out later that the data is outdated.
 * Any other fatal error of a running server ends the process with code 1.
 */
export const serve = async (
  file: string,
  interruption: AbortSignal,
  { join = false, catchUpTime, dataIn, onHangup, notifySocket }: ServeOptions = {},
): Promise<void> => {
  tuneMemoryManagement();
  const configuration = readServerConfiguration(file, dataIn);
  const files = readServerFiles(configuration, Date.now());
  const logOutput = openStandardOutput(configuration.self.name);
  const logger = createLogger(logOptionsOf(configuration), logOutput);
  const threadLogs = new ThreadLogs(logOptionsOf(configuration), logOutput);
  const fatalErrors = new FatalErrorHandler(logger);
  process.on('uncaughtException', fatalErrors.handle);
  process.on('unhandledRejection', fatalErrors.handle);

  let reloading: Reloading | undefined;
  const loaded = (): LoadedCertificates => reloading?.inUse() ?? certificatesOf(files);
  // These four supply the warnings in the server's status, so they are created before the store starts.
  const serverWarnings = new ServerWarnings(configuration, loaded, logger);
  const policyKeeper = new PolicyFileKeeper(configuration, logger);
  const backups = configuration.backup && new Backups(configuration.backup, configuration, logger);
  const dataLoss = new DataLossDetector(configuration, logger);
  const removedFromCluster = new AbortController();

  let member: RunningMember | undefined;
  let orchestrator: Supervisor | undefined;
  let jobs: JobThreads | undefined;
  let stopWatchingGateway: (() => void) | undefined;
  /** Stops what has been started. */
  const stopAll = async (graceMs: number): Promise<void> => {
    reloading?.stop();
    stopWatchingGateway?.();
    orchestrator?.stop();
    jobs?.stop();
    await member?.stop(graceMs);
    serverWarnings.close();
  };

  try {
    // Refuse an empty data directory if a marker file or a backup shows that this server once had data.
    refuseIfDataIsMissing(configuration);
    await dataLoss.refuseIfBackedUp();
    // Such a server gets the cluster's policies, which may have been forced.
    const isJoining = (join || configuration.join) && isEmptyDataDirectory(configuration.dataDirectory);
    await backups?.load();
    member = await startMember({
      settings: configuration,
      files,
      version: packageVersion(),
      join: join || configuration.join,
      catchUpTime,
      logger,
      warnings: () => [
        ...dataLoss.warnings,
        ...policyKeeper.warnings,
        ...(backups?.warnings ?? []),
        ...(reloading?.warnings() ?? []),
        ...serverWarnings.texts,
      ],
      backupAtMs: () => backups?.newestAtMs,
      adminActions: recoveryActions(configuration, policyKeeper),
      credentials: () => serverWarnings.credentials,
      startGatewayThread: (gateway) => startGatewayThread({ gateway, log: threadLogs.open() }),
      onData: () => writeHasDataMarkers(configuration),
      onOtherHistory: (evidence) => dataLoss.clientKnowsMore(evidence),
      onLoaded: ({ keys, policies: applied }) => {
        if (applied === undefined && !isJoining)
          checkEnforcedPolicyFile(configuration.policyFile, files.policies.document);
        collectGarbageOfLoading(keys);
      },
      onRemoved: () => removedFromCluster.abort(),
      onFatal: fatalErrors.handle,
    });
    // Only the data tells whether there are peers: the settings may still list servers that were removed.
    const hasPeers = member.status().memberCount > 1;
    for (const { text } of checkAtStart(configuration, files, { nowMs: Date.now(), hasPeers }))
      logger.warn({ problem: text }, 'a certificate needs attention');
    // The store is running. Start what depends on it: monitoring, periodic jobs, the orchestrator and certificate reloading.
    serverWarnings.watch(member);
    stopWatchingGateway = watchGatewayCredentials(member, serverWarnings);
    policyKeeper.watch(member);
    addConfigurationGauges(member, policyKeeper);
    logOutput.onDropped(
      member.addCounter(
        'log_lines_dropped_total',
        'Log lines that were dropped, because their reader or disk did not take them',
      ),
    );
    jobs = new JobThreads(member);
    backups?.start(member, jobs);
    addSurveyMetrics(member, jobs, logger);
    orchestrator = orchestrateInThreads({
      member,
      policies: files.policies.document,
      logger,
      threadLogs,
    });
    reloading = startReloading(member, configuration, files, logger, onHangup);
  } catch (error) {
    // The first error is the one to report. Further ones only follow from it.
    await stopAll(0).catch(() => undefined);
    throw startError(error, configuration);
  }
  // Only now, because optimising the code of the start would be wasted.
  setV8Flags('serverEarlyOptimisation');
  logListening(configuration, logger);
  notifySystemd('--ready', notifySocket, logger);
  await whenAborted(
    AbortSignal.any([interruption, removedFromCluster.signal, fatalErrors.dataFoundOutdated.signal]),
  );

  // With outdated data the server cannot serve its agents, so they need no time to leave.
  const graceMs = fatalErrors.outdatedDataError === undefined ? configuration.stopGraceMs : 0;
  logger.info({ graceMs }, 'stopping');
  notifySystemd('STOPPING=1', notifySocket, logger);
  const timeoutMs = graceMs + stopTimeoutMs;
  const stopTimer = setTimeout(() => {
    logger.fatal({ timeoutMs }, 'shutdown timed out: the server is exiting, and loses no acknowledged write');
    process.exit(1);
  }, timeoutMs);
  await stopAll(graceMs);
  clearTimeout(stopTimer);
  if (fatalErrors.outdatedDataError !== undefined) throw fatalErrors.outdatedDataError;
  logger.info(removedFromCluster.signal.aborted ? removedText : 'stopped');
};
