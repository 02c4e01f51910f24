/** `futurestore dev` runs a whole cluster of real server processes on this machine. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, relative } from 'node:path';
import { readServerConfiguration } from '../daemons/server-files.ts';
import { errorMessage } from '../../lib/values/index.ts';
import type { ClusterStatus } from '../../protocol/index.ts';
import type { InitOptions } from './cluster-directory.ts';
import { initCluster, isInitialized } from './cluster-directory.ts';
import { adminProfileOf } from './cluster-files.ts';
import { formatHostAndPort } from '../configuration/scalars.ts';
import type { HostAndPort } from '../configuration/scalars.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { thisMachine } from './dev-machine.ts';
import type { Machine, DaemonProcess, OpenedDashboard } from './dev-machine.ts';
import type { CommandClient, CommandEnvironment } from '../command/environment.ts';
import { oneLine } from '../command/exit-codes.ts';
import { pastedCommands } from '../command/installation.ts';
import { leaderOf, shellWord, Table } from '../command/output.ts';
import { defaultDirectory } from '../command/profile-places.ts';
import { isRemovalLine } from '../daemons/logger.ts';
import { serverMemoryVariables } from '../daemons/server-memory.ts';
import { DevConsole } from './dev-console.ts';
import { describeDemo, launchRelays, whenNodesReady, type RunningNode } from './dev-demo.ts';
import { prepareDemo, type Demo } from './dev-nodes.ts';
import { startDemoReruns } from './dev-reruns.ts';

/** Three servers start in about a second, and in ten on a busy machine. */
const readyTimeoutMs = 30_000;
const pollIntervalMs = 200;
const pollTimeoutMs = 2000;
/** A normal stop takes little more than the 5 s in which agents leave. After this time, the server is killed. */
const stopTimeoutMs = 30_000;

interface RunningServer {
  readonly configuration: ServerConfiguration;
  readonly logFile: string;
  readonly process: DaemonProcess;
}

export const readServers = (directory: string): ServerConfiguration[] => {
  const names = readdirSync(directory).filter((name) => /^server-[0-9]+$/.test(name));
  if (names.length === 0)
    throw new Error(`${directory} has an admin.yaml but no server-N: move it away and run dev again`);
  return names
    .map((name) => join(directory, name, 'server.yaml'))
    .map((file) => readServerConfiguration(file))
    .sort((a, b) => a.self.id - b.self.id);
};

const reportRemoved = (
  environment: CommandEnvironment,
  { self, file }: ServerConfiguration,
  why = '',
): void => {
  environment.stderr.write(
    `futurestore: ${self.name} (server ${self.id}) is no longer a member of the cluster${why}: ${dirname(file)} is no longer used, remove it\n`,
  );
};

/**
 * Leaves out replaced servers: those whose address belongs to a server with a higher id. The cluster gives a member's
 * address to a new member only when the old one leaves. If both were started, only one of them could listen.
 * `servers` is sorted by id.
 */
const withoutReplaced = (
  environment: CommandEnvironment,
  servers: readonly ServerConfiguration[],
): ServerConfiguration[] =>
  servers.filter((server) => {
    const address = formatHostAndPort(server.self.peers);
    const newestAtAddress = servers.findLast(({ self }) => formatHostAndPort(self.peers) === address);
    if (newestAtAddress === undefined || newestAtAddress === server) return true;
    reportRemoved(environment, server, `, server ${newestAtAddress.self.id} has its address`);
    return false;
  });

/** Uses a temporary connection. Undefined if no server answers. */
const fetchStatus = async (
  environment: Pick<CommandEnvironment, 'connect'>,
  profile: string,
): Promise<ClusterStatus | undefined> => {
  const client: CommandClient = await environment.connect(profile);
  try {
    return await client.status({ timeoutMs: pollTimeoutMs });
  } catch {
    return undefined;
  } finally {
    await client.close();
  }
};

const refuseIfPortsInUse = async (
  environment: CommandEnvironment,
  machine: Machine,
  directory: string,
  servers: readonly ServerConfiguration[],
): Promise<void> => {
  const taken: string[] = [];
  for (const { self, agents, peers, adminListen } of servers) {
    const addresses: readonly (readonly [string, HostAndPort])[] = [
      ['agents', agents.listen],
      ['peers', peers.listen],
      ['admin', adminListen],
    ];
    for (const [what, address] of addresses) {
      if (!(await machine.isFree(address)))
        taken.push(`${formatHostAndPort(address)} (${what} of ${self.name})`);
    }
  }
  if (taken.length === 0) return;
  const profile = adminProfileOf(directory);
  const status = await fetchStatus(environment, profile);
  if (status?.clusterId === servers[0]?.clusterId) {
    throw new Error(
      `the cluster in ${directory} is already running: see futurestore status --profile ${shellWord(profile)}`,
    );
  }
  throw new Error(
    `cannot listen on ${taken.join(', ')}: ` +
      'stop the process that uses the port (possibly an earlier futurestore dev), ' +
      'or create a cluster on other ports with futurestore dev --dir OTHER --port N',
  );
};

export const launchServer = (
  { variables }: Pick<CommandEnvironment, 'variables'>,
  machine: Machine,
  configuration: ServerConfiguration,
): RunningServer => {
  const logFile = join(dirname(configuration.file), 'server.log');
  // Each suspension of a laptop leaves cluster time further behind.
  const args = ['server', '--config', configuration.file, '--catch-up-time'];
  const process = machine.launch(args, { ...serverMemoryVariables, ...variables }, logFile);
  return { configuration, logFile, process };
};

/** Calls `onFailure` with a description of each server that exits, unless it exits because it was removed from the cluster. */
const watchForFailures = (
  machine: Machine,
  running: readonly RunningServer[],
  onFailure: (description: string) => void,
): void => {
  for (const { configuration, process, logFile } of running) {
    void process.ended.then((exitStatus) => {
      const lastLine = machine.lastLine(logFile);
      if (isRemovalLine(lastLine)) return;
      const detail = lastLine === undefined ? '' : `: ${oneLine(lastLine)}`;
      onFailure(`${configuration.self.name} exited with ${exitStatus}${detail} (full log: ${logFile})`);
    });
  }
};

const hasLeader = (status: ClusterStatus | undefined): boolean =>
  status !== undefined && leaderOf(status) !== undefined;

/** A member's role is empty until it has reported one. */
const areAllReachable = (status: ClusterStatus | undefined): boolean =>
  status !== undefined && status.members.every(({ role }) => role !== '' && role !== 'unreachable');

/**
 * Waits until a leader is known and all servers are reachable. After `readyTimeoutMs`, a leader alone is enough. If it is interrupted, it
 * returns the last status that it got, if any.
 */
export const whenReady = async (
  environment: Pick<CommandEnvironment, 'connect' | 'now'>,
  machine: Machine,
  running: readonly RunningServer[],
  profile: string,
  interruption: AbortSignal,
): Promise<ClusterStatus | undefined> => {
  const failures: string[] = [];
  watchForFailures(machine, running, (description) => failures.push(description));
  const untilMs = environment.now() + readyTimeoutMs;
  let status: ClusterStatus | undefined;
  while (!interruption.aborted) {
    const [firstFailure] = failures;
    if (firstFailure !== undefined) throw new Error(`the cluster did not start: ${firstFailure}`);
    status = (await fetchStatus(environment, profile)) ?? status;
    if (hasLeader(status) && areAllReachable(status)) return status;
    if (environment.now() > untilMs) break;
    await machine.pause(pollIntervalMs, interruption);
  }
  if (interruption.aborted || hasLeader(status)) return status;
  throw new Error(
    `the cluster has no leader after ${readyTimeoutMs / 1000} s: see the log files ${running.map(({ logFile }) => logFile).join(', ')}`,
  );
};

/** The --profile option for printed commands. Empty for the default directory. */
const profileOption = (workingDirectory: string, directory: string): string =>
  directory === join(workingDirectory, defaultDirectory)
    ? ''
    : ` --profile ${shellWord(adminProfileOf(directory))}`;

const printSummary = (
  environment: CommandEnvironment,
  directory: string,
  running: readonly RunningServer[],
  status: ClusterStatus,
  links: string,
  demo: Demo | undefined,
): void => {
  const { stdout, workingDirectory } = environment;
  new Table(stdout, ['SERVER', 'ROLE', 'AGENTS', 'ADMIN', 'PID', 'LOG']).write(
    running.map(({ configuration: { self, adminListen }, process, logFile }) => [
      self.name,
      status.members.find(({ id }) => id === self.id)?.role ?? 'not a member',
      self.agents,
      `http://${formatHostAndPort(adminListen)}`,
      String(process.pid),
      relative(workingDirectory, logFile),
    ]),
  );
  const profile = profileOption(workingDirectory, directory);
  stdout.write(links);
  if (demo !== undefined) return describeDemo(environment, demo, profile);
  const { setup, line } = pastedCommands(environment);
  stdout.write(
    `\nIn another terminal, wait for a value, publish it, and check the cluster:\n${setup}` +
      line(`await nodes/web1/out/url${profile}`) +
      line(`resolve nodes/web1/out/url http://web1:8080${profile}`) +
      line(`status${profile}`) +
      '\nCtrl-C stops all servers.\n',
  );
};

const stopAll = async (
  environment: CommandEnvironment,
  machine: Machine,
  running: readonly { readonly process: DaemonProcess }[],
): Promise<void> => {
  if (running.length === 0) return;
  for (const { process } of running) process.signal('SIGTERM');
  const cancelTimeout = new AbortController();
  const all = Promise.all(running.map(({ process }) => process.ended));
  const stopped = await Promise.race([
    all.then(() => true),
    machine.pause(stopTimeoutMs, cancelTimeout.signal).then(() => false),
  ]);
  cancelTimeout.abort();
  if (stopped) return;
  environment.stderr.write(
    `futurestore: killing the processes that did not stop within ${stopTimeoutMs / 1000} s\n`,
  );
  for (const { process } of running) process.signal('SIGKILL');
  await all;
};

/** Resolves when the command is interrupted. Rejects when all servers have ended. */
const whileRunning = async (
  environment: CommandEnvironment,
  machine: Machine,
  running: readonly RunningServer[],
  interruption: AbortSignal,
): Promise<void> => {
  let stopping = false;
  const exits = running.map(async ({ configuration, process, logFile }) => {
    const exitStatus = await process.ended;
    if (stopping) return;
    if (isRemovalLine(machine.lastLine(logFile))) reportRemoved(environment, configuration);
    else
      environment.stderr.write(
        `futurestore: ${configuration.self.name} exited with ${exitStatus}: see ${logFile}\n`,
      );
  });
  const interrupted = new Promise<'interrupted'>((resolve) => {
    if (interruption.aborted) resolve('interrupted');
    interruption.addEventListener('abort', () => resolve('interrupted'));
  });
  const end = await Promise.race([interrupted, Promise.all(exits)]);
  stopping = true;
  if (end !== 'interrupted')
    throw new Error('all servers have exited: see their log files, then run dev again');
};

/** A failure is only a warning, because the cluster is useful without a dashboard. */
const openDashboard = async (
  environment: CommandEnvironment,
  machine: Machine,
  directory: string,
  port: number | undefined,
): Promise<OpenedDashboard | undefined> => {
  try {
    return await machine.openDashboard(
      adminProfileOf(directory),
      `Run futurestore dashboard${profileOption(environment.workingDirectory, directory)} for a new link.`,
      port,
    );
  } catch (error) {
    const why = errorMessage(error);
    environment.stderr.write(`futurestore: cannot start the dashboard: ${oneLine(why)}\n`);
    return undefined;
  }
};

export interface DevOptions {
  /** The user has chosen the number of servers, so a different number in an existing cluster causes a warning. */
  readonly countChosen: boolean;
  /** How many demo nodes to run. */
  readonly nodes?: number;
  readonly console?: boolean;
  /** Absent: the usual port, or another one if that is taken. */
  readonly dashboardPort?: number;
}

/** Runs until it is interrupted, then stops all relays and servers. */
export const runDevelopmentCluster = async (
  environment: CommandEnvironment,
  layout: InitOptions,
  { countChosen, nodes: nodeCount, console: hasConsole, dashboardPort }: DevOptions,
  machine: Machine = thisMachine,
): Promise<void> => {
  const { directory } = layout;
  const interruption = environment.interruption();
  if (!isInitialized(directory)) {
    const cluster = await initCluster(layout);
    environment.stdout.write(`Created cluster ${cluster.clusterId} in ${directory}.\n`);
  }
  const servers = withoutReplaced(environment, readServers(directory));
  if (countChosen && servers.length !== layout.servers) {
    environment.stderr.write(
      `futurestore: the cluster in ${directory} has ${servers.length} servers, not ${layout.servers}: use another --dir for another cluster\n`,
    );
  }
  await refuseIfPortsInUse(environment, machine, directory, servers);
  if (dashboardPort !== undefined && !(await machine.isFree({ host: '127.0.0.1', port: dashboardPort })))
    throw new Error(
      `port ${dashboardPort} is in use: choose another with --dashboard-port, or omit the option`,
    );
  const socketDirectory = mkdtempSync(join(tmpdir(), 'futurestore-dev-'));
  let running: readonly RunningServer[] = [];
  let nodes: readonly RunningNode[] = [];
  let dashboard: OpenedDashboard | undefined;
  let devConsole: DevConsole | undefined;
  try {
    if (hasConsole === true) devConsole = new DevConsole(directory);
    let demo: Demo | undefined;
    if (nodeCount !== undefined) {
      const searchPath = environment.variables['PATH'] ?? '/usr/bin:/bin';
      demo = await prepareDemo({
        directory,
        count: nodeCount,
        sockets: socketDirectory,
        searchPath,
        nowMs: environment.now(),
      });
      if (!machine.canRunRelays()) {
        environment.stderr.write(
          `futurestore: relays need Linux with /proc, so the demo nodes run no reruns or plans. Their profiles in ${join(directory, 'agents')} still work\n`,
        );
        demo = undefined;
      }
    }
    running = servers.map((configuration) => launchServer(environment, machine, configuration));
    const profile = adminProfileOf(directory);
    const status = await whenReady(environment, machine, running, profile, interruption);
    if (demo !== undefined && !interruption.aborted) {
      nodes = launchRelays(environment, machine, demo);
      await whenNodesReady(environment, machine, nodes, profile, interruption);
      if (!interruption.aborted) await startDemoReruns(environment, nodes, profile);
    }
    if (status !== undefined && !interruption.aborted) {
      dashboard = await openDashboard(environment, machine, directory, dashboardPort);
      const dashboardLink = dashboard === undefined ? '' : `\nDashboard:\n  ${dashboard.newLink()}\n`;
      const consoleLinks = await devConsole?.start(environment, demo?.publishedPlan, interruption);
      printSummary(environment, directory, running, status, dashboardLink + (consoleLinks ?? ''), demo);
    }
    await whileRunning(environment, machine, running, interruption);
  } finally {
    await devConsole?.close();
    await dashboard?.close();
    await stopAll(environment, machine, nodes);
    await stopAll(environment, machine, running);
    rmSync(socketDirectory, { recursive: true, force: true });
  }
};
