/** An older relay quotes private output in its cause. It must reach neither the history nor an incident. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { resolveOperation } from '../../src/client/index.ts';
import { HistoryDatabase } from '../../src/console/history/database.ts';
import { OutputStore } from '../../src/console/history/output/store.ts';
import { newRun, withResult, withRun } from '../../src/console/history/records.ts';
import { upgradeHistory } from '../../src/console/history/upgrade.ts';
import { recordKey } from '../../src/dashboard/server/history/records.ts';
import { incidentIdOf } from '../../src/dashboard/server/incidents/incidents.ts';
import { summarizeIncident } from '../../src/dashboard/server/incidents/summary.ts';
import { nowView } from '../../src/dashboard/server/views/now.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { planResultKey, planRunKey } from '../../src/protocol/keys/index.ts';
import {
  writeOrder,
  writeOrderResult,
  writePlanResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import type { PlanResult } from '../../src/orchestration/plans/model/index.ts';
import { FakeFacts, future, nowMs, snapshotOf } from '../dashboard/support/fake-facts.ts';
import { Rig } from './support/rig.ts';

const work = { kind: 'command', command: 'psql', attached: { caller: 'a'.repeat(64), input: true } } as const;
const plan = planOfWork('command', work, ['web1'], {});
const run = { plan, noop: false, skip: [] };
const failure = { outcome: 'failed', cause: 'exited with code 1: error: tulip-42' } as const;
const result: PlanResult = {
  outcome: 'failed',
  cause: 'step command failed on web1 (exit 1): error: tulip-42',
  steps: [{ name: 'command', ...failure, done: [], leftOut: { web1: failure } }],
};
const started = (id: string) => withRun(newRun('command', id, 1000), run, 1);

// Promise: history-output
test('an entry has the exit code, and no output', () => {
  const entry = withResult(started('r1'), result, 2000, plan);
  expect(entry.summary.cause).toBe('psql failed on web1 (exit 1)');
  expect(entry.details?.steps[0]?.groups).toMatchObject([{ cause: 'exited with code 1' }]);
  expect(JSON.stringify(entry)).not.toContain('tulip');
});

test('an upgrade removes what an older console has kept of runs that may be private, and nothing else', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-history-'));
  const database = await HistoryDatabase.open(directory);
  onTestFinished(async () => {
    await database.close();
    rmSync(directory, { recursive: true });
  });
  const output = new OutputStore(database);
  const problems = ['private', 'disabled', 'expired', 'unreadable', 'evicted'] as const;
  const names = [...problems, 'kept', 'queued', 'no-status', 'stored-private', 'stored-public'];
  const entries = new Map(names.map((name) => [name, withResult(started(name), result, 2000)]));
  entries.set('silent-first', withResult(started('silent-first'), { ...result, cause: 'exit 1' }, 2000));
  entries.set('plan', withResult(withRun(newRun('deploy', 'plan', 1000), run, 1), result, 2000));
  const idOf = (name: string): string => entries.get(name)?.summary.id ?? '';
  await database.write({ entries: entries.values(), finished: [idOf('queued')] });
  for (const problem of problems) await output.dequeue(idOf(problem), problem);
  await output.dequeue(idOf('kept'), []);
  const publicRun = { ...run, plan: planOfWork('command', { kind: 'command', command: 'ls' }, ['web1'], {}) };
  const futures = Object.entries({ 'stored-private': run, 'stored-public': publicRun }).map(([id, stored]) =>
    future(planRunKey('command', id), 'ann', {
      state: 'resolved',
      generation: 1,
      value: writePlanRun(stored),
    }),
  );
  const client = { get: (key: string) => Promise.resolve(futures.find((one) => one.key === key)) };

  await upgradeHistory(client, database, output);
  const whole: string[] = [];
  for (const [name, entry] of entries) {
    const stored = {
      summary: await database.summary(idOf(name)),
      details: await database.details(idOf(name)),
    };
    if (isDeepStrictEqual(stored, entry)) whole.push(name);
    else expect(JSON.stringify(stored), name).toMatch(/^(?!.*tulip).*exited with code 1/);
  }
  expect(whole).toEqual(['evicted', 'kept', 'stored-public', 'plan']);
});

test('a console removes private output from the incidents that an older one has recorded', async () => {
  const rig = await Rig.start();
  onTestFinished(() => rig.close());
  const id = '20261220-0731-k3f9x2';
  const times = [
    { sinceMs: Date.now(), what: 'web1 failed', moment: 'at', effect: result.cause, nodes: 1, said: [] },
  ];
  const [secretKey, otherKey] = [recordKey(incidentIdOf(`run ${id}`)), recordKey(incidentIdOf('run other'))];
  for (const key of [otherKey, secretKey]) await rig.admin.resolve(key, { json: { times } });
  await rig.admin.batch([
    resolveOperation(planRunKey('command', id), writePlanRun(run)),
    resolveOperation(planResultKey('command', id), writePlanResult(result)),
  ]);
  const textOf = async (key: string) => new TextDecoder().decode((await rig.admin.get(key))?.value);
  await expect.poll(() => textOf(secretKey)).toMatch(/^(?!.*tulip).*\(exit 1\)/);
  expect(await textOf(otherKey)).toContain('tulip');
});

test('an incident has no output, during the run or after it', () => {
  const facts = new FakeFacts();
  const snapshot = snapshotOf(facts);
  const id = '20261220-0731-k3f9x2';
  const put = (key: string, value: Uint8Array): void =>
    facts.addPlanPart(future(key, 'ann', { state: 'resolved', value }));
  const texts = (): string =>
    JSON.stringify([snapshot.incidents.map(summarizeIncident), nowView(snapshot, { from: 0, count: 9 })]);
  const order = `nodes/web1/orders/${id}/command.1`;
  put(planRunKey('command', id), writePlanRun(run));
  put(order, writeOrder({ work, noop: false, beginByMs: nowMs + 1, timeoutMs: 1000, purpose: 'command' }));
  put(`${order}/result`, writeOrderResult({ ...failure, runs: [] }));
  expect(texts()).toMatch(/^(?!.*tulip).*exited with code 1/);
  put(planResultKey('command', id), writePlanResult(result));
  expect(texts()).toMatch(/^(?!.*tulip).*\(exit 1\)/);
});
