/** The queue, with runs as a leader without it has left them. */
import { beforeEach, expect, test } from 'vitest';
import { RunHistory } from '../../../src/orchestration/orchestrator/runs/run-history.ts';
import { RunIndex } from '../../../src/orchestration/orchestrator/runs/run-index.ts';
import { RunQueue, type QueuedRun } from '../../../src/orchestration/orchestrator/runs/run-queue.ts';
import { Driver } from '../../../src/orchestration/orchestrator/runtime/driver.ts';
import { awaitedRunIn, decide, RunRecords } from '../../../src/orchestration/plans/engine/index.ts';
import { orchestratorName } from '../../../src/protocol/events/index.ts';
import {
  orderKey,
  orderResultKey,
  parsePlanOrOrderKey,
  planRunKey,
  questionKey,
} from '../../../src/protocol/keys/index.ts';
import {
  writeOrder,
  writeOrderResult,
  writePlanRun,
} from '../../../src/orchestration/plans/records/index.ts';
import { TurnQueues } from '../../../src/orchestration/waits/index.ts';
import { VirtualTime } from '../../store/server/support/virtual-time.ts';
import { planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';

const plan = planOf(
  stepOf('probe', { targets: ['db1'] }),
  stepOf('update', { targets: ['web1', 'web2'], concurrency: 1, require: ['probe'] }),
  stepOf('leader', { targets: ['db1'], require: ['update'] }),
);
const nowMs = 1000;
let revision = 0;
let runs: StoredRun[];
let queue: RunQueue;

class StoredRun implements QueuedRun {
  readonly records = new RunRecords();
  readonly isStuck = false;
  readonly mayStorePlace = true;
  readonly wake = (): void => undefined;
  readonly #id: string;

  constructor(id: string, itsPlan = plan) {
    this.#id = id;
    this.#set(planRunKey('release', id), writePlanRun(runOf(itsPlan)));
    runs.push(this);
  }

  get facts() {
    return this.records.facts ?? expect.unreachable();
  }

  /** Does so many orders, whatever other runs do. */
  advance(count: number): this {
    for (let done = 0; done < count; done += 1)
      for (const { key, order } of decide({ ...this.facts, hold: undefined }, nowMs).orders) {
        this.#set(key, writeOrder(order));
        this.#set(orderResultKey(key), writeOrderResult({ outcome: 'changed', runs: [] }));
      }
    return this;
  }

  withRecord(record: object): this {
    this.#set(questionKey('release', this.#id, 'update'), Buffer.from(JSON.stringify(record)));
    return this;
  }

  /** Its next orders, or the run that it waits for. */
  get next(): string {
    const decided = queue.decide(this, this.facts, nowMs, (facts) => decide(facts, nowMs));
    return [
      ...(decided?.decision.orders.map(({ key }) => key) ?? []),
      awaitedRunIn(decided?.place) ?? '',
    ].join('');
  }

  #set(key: string, value: Uint8Array): void {
    revision += 1;
    const stored = {
      key,
      value,
      revision,
      generation: 1,
      changedAtMs: nowMs,
      contentType: '',
      sensitive: false,
    };
    const future = { ...stored, state: 'resolved', producer: orchestratorName } as const;
    this.records.set(parsePlanOrOrderKey(key) ?? expect.unreachable(), future);
  }
}

beforeEach(() => {
  runs = [];
  const environment = new VirtualTime().environment({ wallOffsetMs: 0, stoppedUntilMs: 0 });
  queue = new RunQueue({
    driver: new Driver(environment, (error) => expect.unreachable(String(error))),
    history: new RunHistory({
      store: { collect: () => expect.unreachable('other runs were read') },
      index: () => new RunIndex(),
      loadedRuns: () => [],
    }),
    turns: new TurnQueues(),
    loadedRuns: () => runs,
    isCompleteUpTo: () => true,
  });
});

test('a run whose limited step was held back now waits for all of the first', () => {
  const first = new StoredRun('a').advance(3);
  const second = new StoredRun('b').advance(1).withRecord({ waitsForRun: 'a' });
  // An older leader holds back only a part of the run, so viewers do not call it queued.
  expect(awaitedRunIn(second.facts.place)).toBeUndefined();
  expect([first.next, second.next]).toEqual([orderKey('db1', 'a', 'leader.1'), 'a']);
});

test('of two runs that are both rolling, the newer one pauses', () => {
  const [first, second] = [new StoredRun('a').advance(2), new StoredRun('b').advance(2).withRecord({})];
  expect([first.next, second.next]).toEqual([orderKey('web2', 'a', 'update.1'), 'a']);
});

test('two runs without a limit that have both begun continue, because one may hold what the other needs', () => {
  const plain = planOf(
    stepOf('lock', { targets: ['db1'] }),
    stepOf('unlock', { targets: ['db2'], require: ['lock'] }),
  );
  const [first, second] = [new StoredRun('a', plain).advance(1), new StoredRun('b', plain).advance(1)];
  expect([first.next, second.next]).toEqual(['a', 'b'].map((id) => orderKey('db2', id, 'unlock.1')));
  expect(new StoredRun('c', plain).next).toBe('b');
});

test('a run that has only prepared waits for a newer one that is rolling', () => {
  const [first, second] = [new StoredRun('a').advance(1), new StoredRun('b').advance(2)];
  expect([first.next, second.next]).toEqual(['b', orderKey('web2', 'b', 'update.1')]);
});

test('a run that has given orders since it stood aside holds up others', () => {
  new StoredRun('a').withRecord({ state: 'aside', orderCount: 0 }).advance(2);
  expect(new StoredRun('b').next).toBe('a');
});
