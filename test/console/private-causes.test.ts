/** An older relay quotes private output in its cause. It must reach neither the history nor an incident. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { HistoryDatabase } from '../../src/console/history/database.ts';
import { OutputStore } from '../../src/console/history/output/store.ts';
import { newRun, withResult, withRun } from '../../src/console/history/records.ts';
import { upgradeHistory } from '../../src/console/history/upgrade.ts';
import { summarizeIncident } from '../../src/dashboard/server/incidents/summary.ts';
import { nowView } from '../../src/dashboard/server/views/now.ts';
import {
  planOfWork,
  planResultKey,
  planRunKey,
  writeOrder,
  writeOrderResult,
  writePlanResult,
  writePlanRun,
  type PlanResult,
} from '../../src/orchestration/plans/index.ts';
import { FakeFacts, future, nowMs, snapshotOf } from '../dashboard/support/fake-facts.ts';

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

test('an upgrade removes what an older console has kept of private runs, and nothing else', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-history-'));
  const database = await HistoryDatabase.open(directory);
  onTestFinished(async () => {
    await database.close();
    rmSync(directory, { recursive: true });
  });
  const [secret, plain] = [withResult(started('r1'), result, 2000), withResult(started('r2'), result, 2000)];
  await database.write({ entries: [secret, plain] });
  const output = new OutputStore(database);
  await output.dequeue(secret.summary.id, 'private');
  await output.dequeue(plain.summary.id, []);
  await upgradeHistory(database, output);
  const stored = async (id: string) => ({
    summary: await database.summary(id),
    details: await database.details(id),
  });
  expect(JSON.stringify(await stored(secret.summary.id))).toMatch(/^(?!.*tulip).*exited with code 1/);
  expect(await stored(plain.summary.id)).toEqual(plain);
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
