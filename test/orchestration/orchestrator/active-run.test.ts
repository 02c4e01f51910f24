/** One plan run, whose writes the test answers at chosen moments. The job's pause is always over by then. */
import { beforeEach, expect, test } from 'vitest';
import { ActiveRun, type DecisionInput } from '../../../src/orchestration/orchestrator/runs/active-run.ts';
import { suspend } from '../../../src/orchestration/orchestrator/runtime/coroutines.ts';
import { RunHistory } from '../../../src/orchestration/orchestrator/runs/run-history.ts';
import { RunIndex } from '../../../src/orchestration/orchestrator/runs/run-index.ts';
import { RunQueue } from '../../../src/orchestration/orchestrator/runs/run-queue.ts';
import { Driver } from '../../../src/orchestration/orchestrator/runtime/driver.ts';
import type { WriteOutcome } from '../../../src/orchestration/orchestrator/runtime/write-outcome.ts';
import {
  orderKey,
  orderResultKey,
  planRunKey,
  parsePlanOrOrderKey,
} from '../../../src/protocol/keys/index.ts';
import {
  readPlanResult,
  writeOrderResult,
  writePlanRun,
} from '../../../src/orchestration/plans/records/index.ts';
import { TurnQueues } from '../../../src/orchestration/waits/index.ts';
import type { Operation } from '../../../src/protocol/index.ts';
import { compilePolicies } from '../../../src/protocol/scopes/index.ts';
import { silentLogger } from '../../../src/store/server/index.ts';
import { VirtualTime } from '../../store/server/support/virtual-time.ts';
import { minuteMs, planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import { openPolicies } from './support/plan-cluster.ts';

const order = orderKey('web1', 'r1', 'web.1');
const orderResult = orderResultKey(order);

let run: ActiveRun;
let writes: { readonly operations: readonly Operation[]; readonly answer: (outcome: WriteOutcome) => void }[];
/** Set while the run waits for the next round of decisions. */
let startRound: ((input: DecisionInput) => void) | undefined;
let revision = 0;

/** Without a value, the future is pending. */
const change = (key: string, value?: Uint8Array): void => {
  const part = parsePlanOrOrderKey(key);
  if (part === undefined) throw new Error(`${key} is not a key of a run`);
  revision += 1;
  const state = value === undefined ? 'pending' : 'resolved';
  const future = { key, generation: 1, state, revision, producer: 'agents:ann', changedAtMs: 1000 } as const;
  run.changed(part, { ...future, ...(value && { value }), contentType: '', sensitive: false }, revision);
};

const decideAt = (nowMs: number): void => {
  const start = startRound;
  if (start === undefined) throw new Error('the run does not ask for a decision');
  startRound = undefined;
  start({ nowMs, reachableSinceMs: 0 });
};

const acceptAndClaimOrder = (): void => {
  const write = writes.shift();
  const operation = write?.operations.find(({ key }) => key === order);
  change(order, operation?.kind === 'resolve' ? operation.value : undefined);
  write?.answer({ kind: 'written', result: { revision, results: [] } });
  change(orderResult);
};

beforeEach(() => {
  writes = [];
  const environment = new VirtualTime().environment({ wallOffsetMs: 0, stoppedUntilMs: 0 });
  const driver = new Driver(environment, (error) => expect.unreachable(String(error)));
  run = new ActiveRun({
    driver,
    store: {
      write: (_, operations) => suspend((answer) => writes.push({ operations, answer })),
      startWork: (_, operations) => suspend((answer) => writes.push({ operations, answer })),
      writeAsServer: () => expect.unreachable('the server wrote'),
      get: (key) => expect.unreachable(`${key} was read`),
    },
    policies: () => compilePolicies(openPolicies),
    limitRefusal: () => undefined,
    nextRound: () => suspend((resume) => (startRound = resume)),
    markClockStale: () => undefined,
    isPausing: () => false,
    turns: new TurnQueues(),
    onStuck: () => undefined,
    queue: new RunQueue({
      driver,
      history: new RunHistory({
        store: { collect: () => expect.unreachable('other runs were read') },
        index: () => new RunIndex(),
        loadedRuns: () => [],
      }),
      turns: new TurnQueues(),
      loadedRuns: () => [run],
      isCompleteUpTo: () => true,
    }),
    logger: silentLogger,
  });
  change(planRunKey('release', 'r1'), writePlanRun(runOf(planOf(stepOf('web', { targets: ['web1'] })))));
  driver.spawn(run.work(() => undefined));
  decideAt(1000);
});

test('a run continues if a node reports its result just as the order times out', () => {
  acceptAndClaimOrder();
  decideAt(20 * minuteMs);
  const timeout = writes.shift();
  expect(timeout?.operations).toMatchObject([{ key: orderResult }]);
  change(orderResult, writeOrderResult({ outcome: 'changed', runs: [] }));
  expect(startRound).toBeUndefined();
  timeout?.answer({ kind: 'conflict', failure: { code: 'ALREADY_SETTLED', message: '', operation: 0 } });
  expect(startRound).toBeDefined();
});

test('a run decides again only when its last write has come back through the subscription', () => {
  const results = [
    { key: order, revision: revision + 2, generation: 1, state: 'resolved', unchanged: false },
  ] as const;
  writes.shift()?.answer({ kind: 'written', result: { revision: revision + 2, results } });
  run.observeRevision(revision + 1);
  expect(startRound).toBeUndefined();
  run.observeRevision(revision + 2);
  expect(startRound).toBeDefined();
});

const refusal: WriteOutcome = { kind: 'refused', failure: { code: 'QUOTA_EXCEEDED', message: 'over quota' } };

test('refused orders fail the run, however late the refusal arrives', () => {
  writes.shift()?.answer(refusal);
  const [operation] = writes.shift()?.operations ?? [];
  const result = operation?.kind === 'resolve' ? readPlanResult(operation.value) : undefined;
  expect(result).toMatchObject({ value: { outcome: 'failed', cause: 'over quota' } });
});

test('a run whose result is refused cancels its orders, however late the refusal arrives', () => {
  acceptAndClaimOrder();
  decideAt(10_000 * minuteMs);
  writes.shift()?.answer(refusal);
  expect(writes.shift()?.operations).toMatchObject([{ kind: 'resolve', key: orderResult }]);
});
