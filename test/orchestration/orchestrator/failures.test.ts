/** An error of the orchestrator costs as little as possible: the record that causes it, or a pause. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { RunRecords, type RunFacts } from '../../../src/orchestration/plans/engine/index.ts';
import { WaitGraph } from '../../../src/orchestration/waits/index.ts';
import { verdictKey, waitingRecordKey, writeWaitingRecord } from '../../../src/protocol/waiting/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import { declareOperation } from './support/nodes.ts';
import { PlanCluster, textOf } from './support/plan-cluster.ts';

let cluster: PlanCluster;

const error = new TypeError('as the test wants');

/** What a method does before a spy takes its place. */
const methodOf = (prototype: object, name: string): (() => void) =>
  Reflect.get(prototype, name) as () => void;

/** The node waits for a value of another one, and owes its own. */
const wait = async (node: string, other: string): Promise<string> => {
  const record = waitingRecordKey(node, 'r1');
  const owes = `nodes/${node}/out/x`;
  const sets = [[`nodes/${other}/out/x`]];
  const value = writeWaitingRecord({ waits: [{ kind: 'sets', sets }], owes: [{ key: owes }] });
  await cluster.write([
    declareOperation(owes),
    resolveOperation(record, textOf(value)),
    declareOperation(verdictKey(record)),
  ]);
  return verdictKey(record);
};

const isGiven = async (verdict: string): Promise<boolean> => {
  const got = await cluster.servers.answer(
    cluster.agent,
    cluster.agent.send({ kind: 'get', key: verdict, stale: false }),
  );
  return got.kind === 'got' && got.future?.state === 'resolved';
};

/** The errors in the logs of all orchestrators, with the key of the record that has caused them. */
const logged = (): readonly unknown[] => cluster.servers.fatal.map((one) => one.error);

describe('an error', () => {
  afterEach(() => vi.restoreAllMocks());

  test('in one run fails that run, and the others continue', async () => {
    cluster = await PlanCluster.begin();
    const facts = Object.getOwnPropertyDescriptor(RunRecords.prototype, 'facts');
    vi.spyOn(RunRecords.prototype, 'facts', 'get').mockImplementation(function (this: RunRecords) {
      if (this.run?.key.endsWith('/bad') === true) throw error;
      return facts?.get?.call(this) as RunFacts;
    });
    const run = runOf(planOf(stepOf('web')));
    await cluster.start(run, 'bad');
    await cluster.start(run, 'good');
    await cluster.end('bad');
    await cluster.end('good');
    expect(cluster.resultOf('bad')).toMatchObject({
      outcome: 'failed',
      cause: 'the plan cannot run: as the test wants',
    });
    expect(cluster.resultOf('good')).toMatchObject({ outcome: 'ok' });
    expect(logged()).toEqual([expect.objectContaining({ err: error, key: 'plans/release/runs/bad' })]);
  });

  test('in one future of a run fails that run, and the others continue', async () => {
    cluster = await PlanCluster.begin();
    const set = methodOf(RunRecords.prototype, 'set');
    vi.spyOn(RunRecords.prototype, 'set').mockImplementation(function (this: RunRecords, part, future) {
      if (part.run === 'bad' && part.kind === 'order_result') throw error;
      Reflect.apply(set, this, [part, future]);
    });
    const run = { ...runOf(planOf(stepOf('web'))), beside: true } as const;
    await cluster.start(run, 'bad');
    await cluster.start(run, 'good');
    await cluster.end('bad');
    await cluster.end('good');
    expect(cluster.resultOf('bad')?.outcome).toBe('failed');
    expect(cluster.resultOf('good')?.outcome).toBe('ok');
  });

  test('in one waiting record skips that record, and other deadlocks are found', async () => {
    cluster = await PlanCluster.begin();
    const setRecord = methodOf(WaitGraph.prototype, 'setRecord');
    const bad = waitingRecordKey('bad', 'r1');
    vi.spyOn(WaitGraph.prototype, 'setRecord').mockImplementation(function (this: WaitGraph, record) {
      if (record.key === bad) throw error;
      Reflect.apply(setRecord, this, [record]);
    });
    await wait('a', 'b');
    await wait('bad', 'a');
    const closing = await wait('b', 'a');
    await cluster.servers.time.run(1000);
    expect(await isGiven(closing)).toBe(true);
    expect(logged()).toEqual([expect.objectContaining({ err: error, key: bad })]);
  });

  test('in the search for deadlocks pauses only that', async () => {
    cluster = await PlanCluster.begin();
    vi.spyOn(WaitGraph.prototype, 'verdicts').mockImplementationOnce(() => {
      throw error;
    });
    await wait('a', 'b');
    const closing = await wait('b', 'a');
    await cluster.start(runOf(planOf(stepOf('web'))));
    await cluster.until('the run has ended', () => cluster.resultOf()?.outcome === 'ok', 900);
    expect(logged()).toEqual([expect.objectContaining({ err: error, part: 'waits' })]);
    expect(await isGiven(closing)).toBe(false);
    await cluster.servers.time.run(1500);
    expect(await isGiven(closing)).toBe(true);
  });
});
