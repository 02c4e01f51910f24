/**
 * npm run bench -- overload: three real servers with a memory limit serve ordinary agents, while one node floods them with large values and a crowd
 * connects all at once, again and again. Exits with 1, and keeps the servers' files, unless all of the printed checks hold.
 */
import process from 'node:process';
import { Command, InvalidArgumentError } from 'commander';
import { serverMemoryVariables } from '../../src/cli/daemons/server-memory.ts';
import { createAuthority } from '../../src/lib/issuing/index.ts';
import { errorMessage } from '../../src/lib/values/index.ts';
import { ProcessCluster, sleep } from '../../test/support/process-cluster.ts';
import { failAfter, LibraryCrowd } from '../load/library-crowd.ts';
import type { Work } from '../load/library-fleet.ts';
import { p99Text, percentile } from '../statistics.ts';
import { highestTerm } from '../systems/futurestore.ts';
import { giveScopes } from '../systems/scopes.ts';
import { enforceMemoryLimit, memoryLimitPrefix } from './memory-limit.ts';

const count = (text: string): number => {
  if (!/^[1-9]\d*$/.test(text)) throw new InvalidArgumentError('It must be a positive whole number.');
  return Number(text);
};

const options = new Command('npm run bench -- overload')
  .option('--seconds <n>', 'how long new storms start; the last one runs to its end', count, 600)
  .option('--agents <n>', 'ordinary agents, which must be served throughout', count, 100)
  .option('--storm <n>', 'agents in each storm', count, 2_000)
  .option('--memory <MiB>', "each server's memory limit", count, 1_024)
  .option('--slowest <ms>', "the longest that an ordinary agent's write and read may take", count, 10_000)
  .option('--threads', 'run each gateway in a thread, even on two cores')
  .option('--no-threads', 'run the gateways on the main threads')
  .parse()
  .opts<Record<'seconds' | 'agents' | 'storm' | 'memory' | 'slowest', number> & { threads?: boolean }>();

const prefix = memoryLimitPrefix(options.memory);
const authority = await createAuthority('agents', Date.now());
const cluster = await ProcessCluster.create({
  env: serverMemoryVariables,
  settings: { gateway: { workers: options.threads === undefined ? 'auto' : Number(options.threads) } },
});
const flooder = new LibraryCrowd(cluster, authority, 0, 1);
const ordinary = new LibraryCrowd(cluster, authority, 1, options.agents);
const storm = new LibraryCrowd(cluster, authority, 1 + options.agents, options.storm);
const crowds = [flooder, ordinary, storm];

const check = (holds: boolean, text: string): void => {
  console.log(`${holds ? 'ok    ' : 'FAILED'} ${text}`);
  if (!holds) process.exitCode = 1;
};

/** Throws if a server has exited, or has exceeded its limit. */
const peakMemory = (): string =>
  `${cluster.ids.map((id) => enforceMemoryLimit(cluster.processId(id), options.memory)).join(', ')} MiB`;

const watchMemory = async (): Promise<never> => {
  for (;;) {
    peakMemory();
    await sleep(100);
  }
};

/** Returns how many agents of the storms were reported as lost. */
const runStorms = async (): Promise<number> => {
  const endMs = performance.now() + options.seconds * 1000;
  let lost = 0;
  while (performance.now() < endMs) {
    const seconds = await storm.connect();
    console.log(
      `a storm of ${options.storm} was served in ${seconds.toFixed(1)} s; peak memory ${peakMemory()}`,
    );
    lost += await storm.countLost();
    await storm.call('disconnect');
  }
  await Promise.all([flooder.call('stop'), ordinary.call('stop')]);
  return lost;
};

const failuresOf = (works: readonly Work[]): readonly string[] =>
  works.flatMap(({ failures }) => Object.entries(failures).map(([code, times]) => `${code} ${times} times`));

const checkOrdinaryWork = (works: readonly Work[]): void => {
  const tookMs = works.flatMap(({ latenciesMs }) => latenciesMs);
  const at = (share: number): number => Math.round(percentile(tookMs, share));
  const failures = failuresOf(works);
  check(failures.length === 0, `failures of ordinary agents: ${failures.join(', ') || 'none'}`);
  check(
    at(1) <= options.slowest,
    `${tookMs.length} writes with a read: median ${at(0.5)} ms, p99 ${p99Text(tookMs)}, slowest ${at(1)} ms`,
  );
};

/** A flood that was never refused has not tested the memory limit. */
const checkFlood = (works: readonly Work[]): void => {
  const written = works.flatMap(({ latenciesMs }) => latenciesMs).length;
  const refusals = failuresOf(works);
  check(
    written > 0 && refusals.length > 0 && refusals.every((text) => text.startsWith('QUOTA_EXCEEDED')),
    `the flood wrote ${written} MB; refused: ${refusals.join(', ') || 'never, so raise --seconds or lower --memory'}`,
  );
};

const drill = async (): Promise<void> => {
  await cluster.ready();
  await giveScopes(cluster, authority);
  for (const crowd of crowds) await crowd.call('prepare');
  await Promise.all([flooder.connect(), ordinary.connect()]);
  const termBefore = await highestTerm(cluster);
  const [work, flood, lostInStorms] = await Promise.all([
    ordinary.call('work'),
    flooder.call('flood'),
    runStorms(),
  ]);
  checkOrdinaryWork(work);
  checkFlood(flood);
  const lost = lostInStorms + (await ordinary.countLost());
  check(lost === 0, `living producers reported as lost: ${lost}`);
  const elections = (await highestTerm(cluster)) - termBefore;
  check(elections === 0, `elections: ${elections}`);
  await cluster.ready();
  console.log(`All servers are ready. Their peak memory was ${peakMemory()} of ${options.memory} MiB.`);
};

try {
  for (const id of cluster.ids) cluster.startServer(id, { prefix });
  await Promise.race([drill(), watchMemory(), failAfter((options.seconds + 480) * 1000)]);
} catch (error) {
  check(false, errorMessage(error));
}
await Promise.all(crowds.map((crowd) => crowd.close()));
await cluster.stop();
if (process.exitCode === 1) console.log(`The servers' files and logs are in ${cluster.directory}`);
else await cluster.close();
process.exit();
