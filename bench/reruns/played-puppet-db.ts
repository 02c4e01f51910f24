/**
 * How soon the question service notices a change when every node has a query and a collector of its own. The service is real. PuppetDB and
 * the store are in memory and time is virtual, so that the first answers need not take a quarter of an hour.
 */
import { setImmediate } from 'node:timers/promises';
import { QuestionService, type PuppetDbRequest } from '../../src/orchestration/puppetdb/index.ts';
import { rerunAnswerKey } from '../../src/protocol/keys/index.ts';
import { ServiceStore } from '../../test/orchestration/puppetdb/support/service-store.ts';
import {
  draftQuestion,
  MemoryPuppetDb,
  secret,
  type DraftQuestion,
} from '../../test/orchestration/reruns/support/memory-puppet-db.ts';

/** About what a real PuppetDB needs. */
const queryMs = 40;
const runIntervalMs = 30 * 60_000;
const changes = 50;
/** A change here moves a node from one consumer to another, and so changes four answers. */
const runsBetweenChanges = 9;

class VirtualTime {
  #nowMs = Date.now();
  readonly #timers: { readonly atMs: number; readonly wake: () => void }[] = [];

  readonly nowMs = (): number => this.#nowMs;
  readonly sleep = (delayMs: number): Promise<void> =>
    new Promise((wake) => void this.#timers.push({ atMs: this.#nowMs + delayMs, wake }));

  async passUntil(isDone: () => boolean): Promise<void> {
    for (await setImmediate(); !isDone(); await setImmediate()) {
      const timer = this.#timers.sort((one, other) => one.atMs - other.atMs).shift();
      this.#nowMs = timer?.atMs ?? this.#nowMs;
      timer?.wake();
    }
  }
}

const queryOf = (node: number): DraftQuestion =>
  draftQuestion('a query', {
    query: ['from', 'inventory', ['extract', ['certname'], ['=', 'facts.backup', `n${node}`]]],
  });
const collectorOf = (node: number): DraftQuestion =>
  draftQuestion('a collection', { type: 'Rule', filter: ['title', '==', `n${node}`] });

/** Returns the longest delay, and the queries per minute. */
export const noticingWithOwnQuestions = async (
  nodes: number,
): Promise<readonly [delayMs: number, queries: number]> => {
  const [time, puppetDb] = [new VirtualTime(), new MemoryPuppetDb()];
  const store = new ServiceStore(time);
  const run = (node: number, target: number, atMs: number): void =>
    puppetDb.run(`n${node}`, { Rule: '1' }, atMs, {
      title: `n${target}`,
      facts: { backup: `n${target}`, uptime: atMs },
    });
  for (let node = 0; node < nodes; node += 1) {
    run(node, node, time.nowMs() - runIntervalMs * (1 - node / nodes));
    for (const question of [queryOf(node), collectorOf(node)]) store.ask(question);
  }
  /** A node's questions can only match that node and its mirror image, and a query that lists nodes only those. */
  const candidatesFor = (request: PuppetDbRequest): readonly string[] | undefined => {
    const text = JSON.stringify(request);
    const named = [...text.matchAll(/"n(\d+)"/g)].map(([, number]) => Number(number));
    if (named.length === 0 || text.includes('"nodes"')) return undefined;
    const all = request.kind === 'question' ? named.flatMap((node) => [node, nodes - 1 - node]) : named;
    return all.map((node) => `n${node}`);
  };
  // The service ends when time no longer passes.
  void new QuestionService({
    client: store.client,
    send: (request) => time.sleep(queryMs).then(() => puppetDb.answer(request, candidatesFor(request))),
    secret,
    queriesPerMinute: 600,
    recheckMs: 300_000,
    monotonicMs: time.nowMs,
    sleep: time.sleep,
    logger: console,
  }).run(new AbortController().signal);
  const lastKey = rerunAnswerKey(collectorOf(nodes - 1).question);
  await time.passUntil(() => store.text(lastKey) !== undefined);

  const [startMs, queriesBefore] = [time.nowMs(), puppetDb.queries.length];
  const gapMs = runIntervalMs / nodes;
  const expected: { readonly key: string; readonly atMs: number }[] = [];
  const playRuns = async (): Promise<void> => {
    for (let node = 0; node < changes * (runsBetweenChanges + 1); node += 1) {
      await time.sleep(gapMs);
      const target = node % (runsBetweenChanges + 1) === 0 ? nodes - 1 - node : node;
      run(node, target, time.nowMs());
      if (target === node) continue;
      for (const { question } of [queryOf(target), collectorOf(target)])
        expected.push({ key: rerunAnswerKey(question), atMs: time.nowMs() });
    }
  };
  const endMs = startMs + changes * (runsBetweenChanges + 1) * gapMs;
  void playRuns();
  await time.passUntil(() => time.nowMs() > endMs);
  const queries = ((puppetDb.queries.length - queriesBefore) * 60_000) / (time.nowMs() - startMs);
  await time.passUntil(() => time.nowMs() > endMs + 60_000);
  const delays = expected.map(
    ({ key, atMs }) =>
      (store.writes.find((write) => write.key === key && write.atMs >= atMs)?.atMs ?? Infinity) - atMs,
  );
  return [Math.max(...delays), queries];
};
