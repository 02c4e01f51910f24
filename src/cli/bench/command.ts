/** The command bench: its options, connections, output and exit code. */
import { randomBytes } from 'node:crypto';
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { FuturestoreError, timerMsMax } from '../../protocol/index.ts';
import { keyProblem } from '../../protocol/scopes/index.ts';
import {
  clientCommand,
  durationOption,
  unavailableErrorFor,
  wholeNumber,
  writeJson,
  defaultBenchTimeout,
  type ClientOptions,
} from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { badOption, EndedWith, exitCodes, oneLine } from '../command/exit-codes.ts';
import { Table } from '../command/output.ts';
import { locateProfile, withSocketAdvice } from '../command/profile-location.ts';
import { percent, withProgress } from '../command/progress.ts';
import { dialEach, type Dialled } from '../command/single-server.ts';
import { runLoad, type Load } from './load.ts';
import { Route } from './route.ts';
import { measures, p99MsMax, verdictOf, type Verdict } from './verdict.ts';

interface BenchOptions extends ClientOptions {
  readonly rate?: string;
  readonly duration?: string;
  readonly prefix?: string;
}

interface Settings extends Load {
  readonly prefix: string;
  readonly timeoutMs: number;
}

type Connection = Exclude<Dialled, { readonly error: Error }>;

const defaults = { rate: '100', duration: '20s', prefix: 'bench' };
const rateMax = 10_000;
const secondsMax = 45;

const help = `
It is safe on a live cluster: it leaves no keys behind, even if it is killed, and stops if the cluster falls behind.
The profile needs get, subscribe, resolve and delete below the prefix.

Exit codes:
  0  no request failed, and each 99th percentile is within ${p99MsMax} ms
  3  the cluster was slower, or a request failed
  4  no verdict, for example because this command was itself the bottleneck`;

const newKey = (prefix: string): string => `${prefix}/${randomBytes(8).toString('hex')}`;

const settingsOf = async (options: BenchOptions): Promise<Settings> => {
  const { rate, duration, prefix: given, timeout = defaultBenchTimeout } = { ...defaults, ...options };
  const prefix = given.replace(/\/$/, '');
  const problem = keyProblem(prefix) ?? keyProblem(newKey(prefix));
  if (problem !== undefined)
    throw badOption('--prefix', given, `not the start of a key: such a key ${problem}`);
  const durationMs = await durationOption('--duration', duration);
  if (durationMs > secondsMax * 1000) throw badOption('--duration', duration, `longer than ${secondsMax}s`);
  const timeoutMs = Math.min(await durationOption('--timeout', timeout), timerMsMax);
  return { rate: wholeNumber('--rate', rate, 1, rateMax), durationMs, prefix, timeoutMs };
};

const explained = async (
  error: unknown,
  { client, server }: Connection,
  prefix: string,
): Promise<unknown> => {
  if (!(error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED'))
    return (await unavailableErrorFor(client, error)) ?? error;
  const name = server.principal.slice(server.principal.indexOf(':') + 1);
  const message = `${error.message}; bench needs get, subscribe, resolve and delete on ${prefix}/*: use an administrator's --profile, or a --prefix that futurestore whoami allows (for a node, usually nodes/${name}/out/bench)`;
  return Object.assign(new FuturestoreError(error.code, message), { hasAdvice: true });
};

/** Closes the connections. */
const measure = async (
  environment: CommandEnvironment,
  connections: readonly Connection[],
  unmeasured: readonly string[],
  settings: Settings,
): Promise<Verdict> => {
  const { prefix, rate, timeoutMs } = settings;
  const finished = new AbortController();
  const openRoute = async (writer: Connection, index: number): Promise<Route> => {
    const waiter = connections[(index + 1) % connections.length] ?? writer;
    const route = new Route(newKey(prefix), writer.client, waiter.client, timeoutMs);
    await route.open(finished.signal).catch(async (error: unknown) => {
      throw await explained(error, writer, prefix);
    });
    return route;
  };
  try {
    const routes = await Promise.all(connections.map(openRoute));
    const before = performance.eventLoopUtilization();
    const samples = await withProgress(environment, (progress) =>
      runLoad(routes, settings, (share) =>
        progress.show(() => `measuring at ${rate} writes a second: ${percent(share)}`),
      ),
    );
    return verdictOf(samples, {
      busyShare: performance.eventLoopUtilization(before).utilization,
      unmeasured,
    });
  } finally {
    finished.abort();
    await Promise.all(connections.map(({ client }) => client.close()));
  }
};

const conclusions: Readonly<Record<Verdict['status'], string>> = {
  ok: `the cluster keeps up, and each 99th percentile is within ${p99MsMax} ms`,
  failed:
    "the cluster does not keep up: check futurestore status, the servers' disks and CPUs, the network, and the policy's rate limit",
  unknown: 'this run cannot tell whether the cluster keeps up',
};

const print = (
  { stdout }: CommandEnvironment,
  verdict: Verdict,
  servers: readonly string[],
  rate: number,
): void => {
  stdout.write(`${rate} writes and ${rate} reads a second, through ${oneLine(servers.join(', '))}\n\n`);
  new Table(stdout, ['', 'COUNT', 'MEDIAN', 'P99', 'SLOWEST']).write(
    measures.map(([name, label]) => {
      const { count, medianMs, p99Ms, maxMs } = verdict[name];
      return [
        label,
        String(count),
        ...[medianMs, p99Ms, maxMs].map((ms) => (ms === null ? '-' : `${ms.toFixed(1)} ms`)),
      ];
    }),
  );
  stdout.write(`\n${verdict.status}: ${conclusions[verdict.status]}\n`);
  for (const problem of verdict.problems) stdout.write(`  ${oneLine(problem)}\n`);
};

const bench = async (environment: CommandEnvironment, options: BenchOptions): Promise<void> => {
  const settings = await settingsOf(options);
  const { rate, durationMs, timeoutMs } = settings;
  const profile = locateProfile(options.profile, environment);
  const tokenFile = options.tokenFile && resolve(environment.workingDirectory, options.tokenFile);
  const client = { name: 'futurestore-bench', connectTimeoutMs: timeoutMs };
  const dialled = await dialEach(profile, tokenFile, client).catch((error: unknown) => {
    throw withSocketAdvice(error, profile);
  });
  const connections = dialled.filter((one) => 'client' in one);
  const refusals = dialled.filter((one) => 'error' in one);
  if (connections.length === 0 && refusals[0] !== undefined) throw refusals[0].error;
  const unmeasured = refusals.map(({ endpoint, error }) => `${endpoint} was not measured: ${error.message}`);
  const verdict = await measure(environment, connections, unmeasured, settings);
  const servers = connections.map(({ server }) => server.serverName);
  if (options.json) await writeJson(environment, { ...verdict, rate, durationMs, servers });
  else print(environment, verdict, servers, rate);
  if (verdict.status === 'failed') throw new EndedWith(exitCodes.troubleFound);
  if (verdict.status === 'unknown') throw new EndedWith(exitCodes.undecided);
};

export const addBenchCommand = (program: Command, environment: CommandEnvironment): void => {
  clientCommand(program, 'bench', /* the kind of --timeout */ 'bench')
    .description("measure the cluster's writes, reads, and the time from a write to its waiter")
    .option(
      '--rate <number>',
      `writes per second, with as many reads; at most ${rateMax} (default: ${defaults.rate})`,
    )
    .option(
      '--duration <duration>',
      `how long to measure; at most ${secondsMax}s (default: ${defaults.duration})`,
    )
    .option('--prefix <prefix>', `where to write (default: ${defaults.prefix})`)
    .addHelpText('after', help)
    .action((options: BenchOptions) => bench(environment, options));
};
