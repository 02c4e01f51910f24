/** A site of 1,000 nodes and 180 queries, with a real PuppetDB, servers and question service. Puppet runs are played by what they submit. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, loadProfile, resolveOperation, type Client } from '../../src/client/index.ts';
import { PuppetDb, readTlsFiles } from '../../src/orchestration/puppetdb/index.ts';
import { sumOfDigests } from '../../src/orchestration/reruns/index.ts';
import {
  nodeRunKey,
  rerunAnswerKey,
  rerunDraftKey,
  rerunSettingsKey,
} from '../../src/protocol/keys/index.ts';
import { draftQuestion, secret } from '../../test/orchestration/reruns/support/memory-puppet-db.ts';
import { partsOfRun, type RunParts } from '../../test/support/played-runs.ts';
import { RealPuppetDb } from '../../test/support/real-puppet-db.ts';
import { processorSeconds } from '../machine.ts';
import { registerNodes } from '../plans/register-nodes.ts';
import { futurestore } from '../systems/futurestore.ts';
import { print, secondsText } from './print.ts';
import { questionService } from './question-service.ts';

const range = (length: number): readonly number[] => Array.from({ length }, (_, at) => at);

const nodeCount = 1000;
const groups = 90;
const changes = 10;
const runGapMs = (30 * 60_000) / nodeCount;
const applyingMs = 4000;
const patient = { timeoutMs: 600_000 };

const queries = range(groups).flatMap((group) => [
  `resources[certname] { type = "Class" and title = "Role::Shop${group}" }`,
  `inventory[certname] { facts.team = "shop${group}" }`,
]);
const questionOf = (query: string): ReturnType<typeof draftQuestion> => draftQuestion('a query', { query });

/** Each node has 50 facts, 20 classes and 3 exports. */
const runOf = (puppetDb: RealPuppetDb, node: number, group = node % groups): RunParts =>
  partsOfRun(puppetDb, `web${node}`, {
    facts: {
      ...Object.fromEntries(range(48).map((at) => [`fact${at}`, `value ${at}`])),
      team: `shop${node % groups}`,
      uptime: Date.now(),
    },
    resources: [
      ...[`Role::Shop${group}`, ...range(19).map((at) => `Base::Part${at}`)].map((title) => ({
        type: 'Class',
        title,
      })),
      ...['Sshkey', 'Member', 'Check'].map((type) => ({ type, title: `web${node}`, exported: true })),
    ],
  });

/** Each query has one consumer. */
const recordConsumers = async (client: Client, puppetDb: RealPuppetDb): Promise<void> => {
  await client.resolve(rerunSettingsKey, JSON.stringify({ mode: 'on', concurrency: 2 * changes }), patient);
  await registerNodes(
    client,
    queries.map((_, at) => `consumer${at}`),
    patient,
  );
  for (const [at, query] of queries.entries()) {
    const [question, uuid] = [questionOf(query), crypto.randomUUID()];
    const digest = sumOfDigests(
      (await puppetDb.query(query)).map((row) => secret.rowDigest(question.question, row)),
    );
    const draft = { complete: true, inputs: [{ ...question, digest }] };
    const record = { outcome: 'unchanged', catalog: { uuid }, inputs: [] };
    await client.batch(
      [
        resolveOperation(rerunDraftKey(`consumer${at}`, uuid), JSON.stringify(draft), {}),
        resolveOperation(nodeRunKey(`consumer${at}`, 'r1'), JSON.stringify(record), {}),
      ],
      patient,
    );
  }
};

/** As in a real run, the report follows when the catalog has been applied. */
const playSlowly = async ({ facts, catalog, report }: RunParts): Promise<void> => {
  await facts();
  await catalog();
  await sleep(applyingMs);
  await report();
};

const cpuSecondsPerIdleMinute = async (puppetDb: RealPuppetDb): Promise<number> => {
  const { pids } = puppetDb;
  const [startMs, seconds] = [performance.now(), processorSeconds(pids)];
  const runs: Promise<void>[] = [];
  for (let node = 0; performance.now() < startMs + 60_000; node += 1) {
    runs.push(playSlowly(runOf(puppetDb, node)));
    await sleep(runGapMs);
  }
  const minutes = (performance.now() - startMs) / 60_000;
  await Promise.all(runs);
  return (processorSeconds(pids) - seconds) / minutes;
};

/** Resolves with the time of the next write to a matching key, once it is being watched. */
const watch = async (client: Client, pattern: string): Promise<{ readonly writtenAtMs: Promise<number> }> => {
  const subscription = client.subscribe(pattern, { signal: AbortSignal.timeout(patient.timeoutMs) });
  const events = subscription[Symbol.asyncIterator]();
  const until = async (kind: string): Promise<void> => {
    for (let next = await events.next(); next.done !== true && next.value.kind !== kind;)
      next = await events.next();
  };
  await until('caught_up');
  return {
    writtenAtMs: until('future')
      .then(() => performance.now())
      .finally(() => void events.return?.()),
  };
};

/** The mean times from a producer's catalog to the stored answer, and to the order. */
const meanDelaysMs = async (
  client: Client,
  puppetDb: RealPuppetDb,
): Promise<readonly [answer: number, order: number]> => {
  let [answerMs, orderMs] = [0, 0];
  for (const group of range(changes)) {
    // Changes arrive at any moment between two polls.
    await sleep((2000 * group) / changes);
    const answer = await watch(client, rerunAnswerKey(questionOf(queries[2 * group] ?? '').question));
    const order = await watch(client, `nodes/consumer${2 * group}/orders/*/*`);
    const run = runOf(puppetDb, nodeCount + group, group);
    await run.catalog();
    const startMs = performance.now();
    answerMs += ((await answer.writtenAtMs) - startMs) / changes;
    orderMs += ((await order.writtenAtMs) - startMs) / changes;
  }
  return [answerMs, orderMs];
};

export const printWithRealPuppetDb = async (): Promise<void> => {
  const real = await RealPuppetDb.start();
  const puppetDb = new PuppetDb({ url: real.url, tls: () => readTlsFiles(real.tls) });
  const stopped = new AbortController();
  const ends: (() => unknown)[] = [() => real.close(), () => puppetDb.close()];
  try {
    const nodes = range(nodeCount).values();
    await Promise.all(
      range(4).map(async () => {
        for (const node of nodes) await runOf(real, node).all();
      }),
    );
    const cluster = await futurestore.start();
    const client = connect(loadProfile(cluster.profile));
    ends.push(
      () => cluster.stop(),
      () => client.close(),
    );
    await recordConsumers(client, real);
    print(
      "  PuppetDB's CPU time per idle minute, without us",
      `${(await cpuSecondsPerIdleMinute(real)).toFixed(1)} s`,
    );
    const service = questionService({
      client,
      send: (request, signal) => puppetDb.send(request, signal),
      // The minute that is measured must include its share of the rechecks, so they start at once. They then use their full share of the rate.
      recheckMs: 1000,
    }).run(stopped.signal);
    ends.push(
      () => service,
      () => stopped.abort(),
    );
    for (const query of queries) await client.await(rerunAnswerKey(questionOf(query).question), patient);
    print("  PuppetDB's CPU time per idle minute", `${(await cpuSecondsPerIdleMinute(real)).toFixed(1)} s`);
    const [answerMs, orderMs] = await meanDelaysMs(client, real);
    print('  catalog to changed answer, mean', secondsText(answerMs));
    print('  catalog to order, with a merge delay of 2 s, mean', secondsText(orderMs));
  } finally {
    for (const end of ends.toReversed()) await end();
  }
};
