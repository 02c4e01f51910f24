/**
 * What reruns cost the servers with 5,000 nodes of 20 inputs each. The three servers and the question service are real.
 * Puppet runs are simulated by their writes, and PuppetDB is in memory, so its own load is not measured.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { deleteOperation, resolveOperation, type Client } from '../../src/client/index.ts';
import { digestOf, sumOfDigests } from '../../src/orchestration/reruns/digests.ts';
import type { Operation } from '../../src/protocol/index.ts';
import {
  nodeRunKey,
  rerunAnswerKey,
  rerunDraftKey,
  rerunSettingsKey,
} from '../../src/protocol/keys/index.ts';
import {
  draftQuestion,
  MemoryPuppetDb,
  secret,
} from '../../test/orchestration/reruns/support/memory-puppet-db.ts';
import { processorSeconds, residentBytes } from '../machine.ts';
import { registerNodes } from '../plans/register-nodes.ts';
import { median } from '../statistics.ts';
import type { RunningFuturestore } from '../systems/futurestore.ts';
import { megabytesText, print, secondsText } from './print.ts';
import { withSite } from './with-site.ts';

const range = (length: number): readonly number[] => Array.from({ length }, (_, at) => at);

/** The nodes of a group have the same inputs: 4 collections, 1 query, 14 keys and 1 pattern. */
const groups = range(100);
const nodes = range(5000);
const runIntervalMs = 30 * 60_000;
const runsKept = 3;
/** Three runs of each node were just written in a minute. V8 returns the memory of such a burst within 100 s. */
const settlingMs = 120_000;
const measuredMs = 60_000;
const patient = { timeoutMs: 600_000 };

const groupOf = (node: number): number => node % groups.length;
const nameOf = (node: number): string => `group${groupOf(node)}-${node}.example.com`;
const typesOf = (group: number): readonly string[] => range(4).map((at) => `Group${group}::Type${at}`);
const keysOf = (group: number): readonly string[] => range(14).map((at) => `shared/group${group}/value${at}`);

export const puppetDb = new MemoryPuppetDb();

/** Each node exports to the next group. */
const storeCatalog = (node: number, atMs: number): void =>
  puppetDb.storeCatalog(
    nameOf(node),
    Object.fromEntries(typesOf(groupOf(node + 1)).map((type) => [type, '1'])),
    atMs,
  );

for (const node of nodes) storeCatalog(node, Date.now() - runIntervalMs * (1 - node / nodes.length));

const drafts = groups.map((group) => {
  const query = `nodes group${group}-`;
  const question = draftQuestion('puppetdb_query() at site.pp:1', { query });
  const digest = sumOfDigests(puppetDb.rows(query).map((row) => secret.rowDigest(question.question, row)));
  const inputs = [...typesOf(group).map((type) => puppetDb.collect('', type)), { ...question, digest }];
  return JSON.stringify({ complete: true, inputs });
});

const storeInputs = groups.map((group) => [
  ...keysOf(group).map((key) => ({ key, digest: 1 })),
  {
    pattern: `shared/group${group}/*`,
    digest: sumOfDigests(keysOf(group).map((key) => digestOf(`${key} 1`))),
  },
]);

const puppetRun = (node: number, round: number, hasReruns: boolean): readonly Operation[] => {
  const [name, group, uuid] = [nameOf(node), groupOf(node), crypto.randomUUID()];
  const used = keysOf(group).map((key) => ({ key, generation: 1 }));
  const record = {
    outcome: 'unchanged',
    catalog: { uuid },
    used,
    ...(hasReruns && { inputs: storeInputs[group] }),
  };
  return [
    ...(hasReruns ? [resolveOperation(rerunDraftKey(name, uuid), drafts[group] ?? '', {})] : []),
    resolveOperation(nodeRunKey(name, `r${round}`), JSON.stringify(record), {}),
    ...(round >= runsKept ? [deleteOperation(nodeRunKey(name, `r${round - runsKept}`))] : []),
  ];
};

const countOf = async (client: Client, pattern: string): Promise<number> =>
  (await client.list(pattern, { ...patient, limit: 1000 })).futures.length;

/** A site that has run for some days retains its full 64 MiB of log, with or without reruns. */
const fillLog = async (client: Client): Promise<void> => {
  const valueBytes = 256 * 1024;
  for (let bytes = 0; bytes < 64 * 1024 * 1024; bytes += valueBytes)
    await client.batch([resolveOperation('filler', randomBytes(valueBytes), { supersede: true })], patient);
};

/** Also `off` starts the orchestrator's thread, as any plan would. */
const setMode = (client: Client, hasReruns: boolean): Promise<unknown> =>
  client.resolve(rerunSettingsKey, JSON.stringify({ mode: hasReruns ? 'on' : 'off' }), {
    ...patient,
    supersede: true,
  });

export const fill = async (client: Client, hasReruns: boolean, nodeCount: number): Promise<void> => {
  await setMode(client, hasReruns);
  await registerNodes(client, range(nodeCount).map(nameOf), patient);
  for (const group of groups)
    await client.batch(
      keysOf(group).map((key) => resolveOperation(key, 'value', {})),
      patient,
    );
  for (const round of range(runsKept))
    for (let from = 0; from < nodeCount; from += 100) {
      await client.batch(
        nodes.slice(from, from + 100).flatMap((node) => puppetRun(node, round, hasReruns)),
        patient,
      );
      while ((await countOf(client, rerunDraftKey('*', '*'))) > 300) await sleep(100);
    }
  // The service keeps two records of its own among the answers.
  const answers = hasReruns ? 5 * groups.length + 2 : 0;
  while ((await countOf(client, rerunAnswerKey('*'))) < answers) await sleep(1000);
};

/** Plays regular runs at their real rate. */
export const playRuns = async (
  client: Client,
  hasReruns: boolean,
  { fromMs, forMs, afterEach }: { fromMs: number; forMs: number; afterEach?: () => void },
): Promise<void> => {
  const gapMs = runIntervalMs / nodes.length;
  for (const node of nodes.slice(Math.ceil(fromMs / gapMs), Math.ceil((fromMs + forMs) / gapMs))) {
    storeCatalog(node, Date.now());
    await Promise.all([client.batch(puppetRun(node, runsKept, hasReruns), patient), sleep(gapMs)]);
    afterEach?.();
  }
};

/** Returns the leader's resident memory. */
const printIdleSite = async (
  cluster: RunningFuturestore,
  client: Client,
  hasReruns: boolean,
): Promise<number> => {
  const { pids } = cluster;
  const leader = await cluster.leader();
  const [leaders, followers] = [pids.filter((_, at) => at === leader), pids.filter((_, at) => at !== leader)];
  const burstBytes = residentBytes(leaders);
  await playRuns(client, hasReruns, { fromMs: 0, forMs: settlingMs });
  const [startMs, seconds, queries] = [performance.now(), processorSeconds(leaders), puppetDb.queries.length];
  const samples = { leader: [] as number[], follower: [] as number[] };
  const afterEach = (): void => {
    samples.leader.push(residentBytes(leaders));
    samples.follower.push(residentBytes(followers) / followers.length);
  };
  await playRuns(client, hasReruns, { fromMs: settlingMs, forMs: measuredMs, afterEach });
  const minutes = (performance.now() - startMs) / 60_000;
  console.log(hasReruns ? 'With reruns' : 'Without reruns');
  print('  resident memory of the leader, right after the burst', megabytesText(burstBytes));
  for (const [role, bytes] of Object.entries(samples))
    print(`  resident memory of a ${role}, median`, megabytesText(median(bytes)));
  print(
    "  the leader's CPU time per minute",
    `${((processorSeconds(leaders) - seconds) / minutes).toFixed(1)} s`,
  );
  print('  PuppetDB queries per minute', ((puppetDb.queries.length - queries) / minutes).toFixed(0));
  print('  reruns', String(await countOf(client, 'plans/*/runs/*')));
  return median(samples.leader);
};

const printLatency = async (client: Client): Promise<void> => {
  const orders = client.subscribe('nodes/*/orders/*/*', { signal: AbortSignal.timeout(patient.timeoutMs) });
  const startMs = performance.now();
  puppetDb.storeCatalog('new.example.com', { 'Group99::Type0': '1' }, Date.now());
  for await (const { kind } of orders) if (kind === 'future') break;
  print('  new export to first order, with a merge delay of 2 s', secondsText(performance.now() - startMs));
};

const leaderBytesOf = (hasReruns: boolean): Promise<number> =>
  withSite(puppetDb, async (cluster, client) => {
    await fillLog(client);
    await fill(client, hasReruns, nodes.length);
    const bytes = await printIdleSite(cluster, client, hasReruns);
    if (hasReruns) await printLatency(client);
    return bytes;
  });

export const printServers = async (): Promise<void> => {
  const [without, withReruns] = [await leaderBytesOf(false), await leaderBytesOf(true)];
  print("  added to the leader's memory", megabytesText(withReruns - without));
};

const untilIdle = async (pids: readonly number[]): Promise<void> => {
  for (let usedSeconds = Infinity; usedSeconds > 0.05;) {
    const before = processorSeconds(pids);
    await sleep(1000);
    usedSeconds = processorSeconds(pids) - before;
  }
};

const microsecondsPerWrite = async (client: Client, pids: readonly number[]): Promise<number> => {
  // Enough that the orchestrator's start, which follows each switch, is lost in them.
  const [inFlight, writesEach] = [200, 400];
  await untilIdle(pids);
  const before = processorSeconds(pids);
  await Promise.all(
    range(inFlight).map(async (lane) => {
      for (const round of range(writesEach))
        await client.resolve(`unused/key${lane}`, `value ${round}`, { ...patient, supersede: true });
    }),
  );
  await untilIdle(pids);
  return ((processorSeconds(pids) - before) * 1e6) / (inFlight * writesEach);
};

/** One cluster is switched off and on in turn, because two clusters differ by more than the effect. Two nodes of each group use all 1,400 keys. */
export const printUnusedWrites = (): Promise<void> =>
  withSite(puppetDb, async (cluster, client) => {
    await fill(client, true, 2 * groups.length);
    const leader = await cluster.leader();
    const pids = cluster.pids.filter((_, at) => at === leader);
    await microsecondsPerWrite(client, pids);
    const [off, on]: [number[], number[]] = [[], []];
    for (const round of range(7))
      for (const hasReruns of round % 2 === 0 ? [true, false] : [false, true]) {
        await setMode(client, hasReruns);
        (hasReruns ? on : off).push(await microsecondsPerWrite(client, pids));
      }
    console.log("The leader's CPU time for a write that no node uses, median of 7 rounds");
    print('  without reruns', `${median(off).toFixed(0)} µs`);
    print('  with reruns', `${median(on).toFixed(0)} µs`);
    const ratio = median(on.map((cost, round) => cost / (off[round] ?? NaN)));
    print('  added, round by round', `${(100 * (ratio - 1)).toFixed(0)}%`);
  });
