import { describe, expect, test } from 'vitest';
import { liveTable } from '../../../src/cli/runs/live-table.ts';
import { plainLines } from '../../../src/cli/runs/plain-lines.ts';
import { outputLines } from '../../../src/cli/runs/program-outputs.ts';
import { writeRun } from '../../../src/cli/runs/run-report.ts';
import type { ShownRun } from '../../../src/cli/runs/shown-run.ts';
import { writeSummary } from '../../../src/cli/runs/summary.ts';
import { planView } from '../../../src/orchestration/plans/engine/index.ts';
import {
  withdrawnResult,
  type PlanView,
  type StepView,
  type TargetView,
} from '../../../src/orchestration/plans/model/index.ts';
import { runWithOrders } from '../../support/run-with-orders.ts';

const nowMs = 1_000_000;

const target = (node: string, status: TargetView['status'], rest: Partial<TargetView> = {}): TargetView => ({
  node,
  status,
  attempt: status === 'waiting' ? 0 : 1,
  runs: [],
  ...rest,
});

const step = (name: string, status: StepView['status'], targets: readonly TargetView[]): StepView => ({
  name,
  status,
  targets,
});

const release: PlanView = {
  steps: [
    step('primary', 'changed', [target('db1', 'changed', { sinceMs: nowMs - 70_000 })]),
    step('web', 'working', [
      target('web1', 'changed'),
      target('web2', 'working', { sinceMs: nowMs - 12_000, attempt: 2 }),
      target('web3', 'failed', { sinceMs: nowMs - 3_000, reason: 'Exec[a] failed:\n\u001b[31mred' }),
      target('web4', 'waiting', { reason: 'one at a time' }),
    ]),
    step('smoke', 'waiting', [target('db1', 'waiting'), target('web1', 'waiting')]),
  ],
};

const drawn = (view: PlanView, { rows = 24, columns = 100 } = {}): readonly string[] =>
  liveTable({
    view,
    run: '7',
    title: 'release',
    nowMs,
    waits: new Map([['web2', 'File[/etc/a] waits for nodes/db1/out/url']]),
    rows,
    columns,
  });

describe('the table of a run', () => {
  test('has the steps, and one line for each node, the failed ones first', () => {
    expect(drawn(release).join('\n')).toBe(`release

STEP     STATUS   NODES
primary  changed  1 changed
web      working  1 failed, 1 working, 1 to come, 1 changed
smoke    to come  2 to come

NODE  STEP   STATUS           SINCE  DETAIL
web3  web    failed           3s     Exec[a] failed:\\n\\u{1b}[31mred
web2  web    working (try 2)  12s    File[/etc/a] waits for nodes/db1/out/url
web4  web    to come                 one at a time
db1   smoke  to come
web1  smoke  to come`);
  });

  test('fits every terminal, and never hides a failed node behind others', () => {
    const nodes = Array.from({ length: 1000 }, (_, at) =>
      target(`n${at}`, at === 777 ? 'failed' : 'ordered'),
    );
    const steps = Array.from({ length: 40 }, (_, at) => step(`s${at}`, 'waiting', [target('n1', 'waiting')]));
    const view = { steps: [...steps, step('all', 'working', nodes)] };
    for (let rows = 10; rows < 60; rows += 7)
      for (const columns of [20, 80]) {
        const lines = drawn(view, { rows, columns });
        expect(lines.length).toBeLessThanOrEqual(rows);
        expect(Math.max(...lines.map(({ length }) => length))).toBeLessThanOrEqual(columns);
        expect(lines.some((line) => line.startsWith('n777 '))).toBe(true);
        expect(lines.some((line) => line.startsWith('all '))).toBe(true);
      }
    expect(drawn(view, { rows: 20 })).toMatchInlineSnapshot(`
      [
        "release",
        "",
        "STEP  STATUS   NODES",
        "s0    to come  1 to come",
        "s1    to come  1 to come",
        "s2    to come  1 to come",
        "s3    to come  1 to come",
        "s4    to come  1 to come",
        "s5    to come  1 to come",
        "s6    to come  1 to come",
        "s7    to come  1 to come",
        "all   working  1 failed, 999 ordered",
        "and 32 more steps: 32 to come",
        "",
        "NODE  STEP  STATUS   SINCE  DETAIL",
        "n777  all   failed",
        "n0    all   ordered",
        "n1    all   ordered",
        "n2    all   ordered",
        "and 996 more nodes: 996 ordered",
      ]
    `);
  });
});

describe('the lines of a run', () => {
  test('tell each event once', () => {
    const before: PlanView = {
      steps: [
        step('primary', 'working', [target('db1', 'working')]),
        step('web', 'waiting', [
          target('web1', 'waiting'),
          target('web2', 'waiting'),
          target('web3', 'waiting'),
          target('web4', 'waiting'),
        ]),
      ],
    };
    expect(plainLines(undefined, before, '7')).toEqual(['primary: db1 working']);
    expect(plainLines(before, before, '7')).toEqual([]);
    expect(plainLines(before, release, '7')).toMatchInlineSnapshot(`
      [
        "primary: db1 changed",
        "web: web1 changed",
        "web: web2 working (try 2)",
        "web: web3 failed: Exec[a] failed:\\n\\u{1b}[31mred",
      ]
    `);
  });
});

test('a node that waits for the turn of another one is said, and again when the reason changes', () => {
  const view = (reason: string): PlanView => ({
    steps: [step('web', 'waiting', [target('web1', 'waiting', { reason, isHeldUp: true })])],
  });
  const [first, later] = [view('waits: db1 has the turn'), view('waits: db1 has the turn; no quorum')];
  expect(plainLines(undefined, first, '7')).toEqual(['web: web1 waits: db1 has the turn']);
  expect(plainLines(first, first, '7')).toEqual([]);
  expect(plainLines(first, later, '7')).toEqual(['web: web1 waits: db1 has the turn; no quorum']);
});

test('a step that waits for another run is said once for each such run', () => {
  const view = (waitsForRun: string): PlanView => {
    const reason = `waiting for run ${waitsForRun}`;
    const targets = ['web1', 'web2'].map((node) => target(node, 'waiting', { reason }));
    return { steps: [{ ...step('web', 'waiting', targets), reason, waitsForRun }] };
  };
  expect(plainLines(undefined, view('5'), '7')).toEqual(['web: to come (2 to come; waiting for run 5)']);
  expect(plainLines(view('5'), view('5'), '7')).toEqual([]);
  expect(plainLines(view('5'), view('6'), '7')).toEqual(['web: to come (2 to come; waiting for run 6)']);
});

describe('the summary of a run', () => {
  test('names who was left out, and why, together with others of the same reason', () => {
    let text = '';
    const skipped = { outcome: 'skipped', cause: 'more than 0 nodes have failed' } as const;
    writeSummary(
      { write: (data) => (text += String(data)) },
      {
        outcome: 'failed',
        steps: [
          { name: 'primary', outcome: 'changed', done: ['db1'], leftOut: {} },
          {
            name: 'web',
            outcome: 'failed',
            cause: '1 of 15 nodes has failed',
            done: ['web0'],
            leftOut: {
              web1: { outcome: 'failed', cause: 'Exec[a] failed:\nno' },
              ...Object.fromEntries(Array.from({ length: 14 }, (_, at) => [`web${at + 2}`, skipped])),
            },
          },
          { name: 'undo', outcome: 'skipped', cause: 'web has not failed', done: [], leftOut: {} },
        ],
      },
    );
    expect(text).toMatchInlineSnapshot(`
      "STEP     OUTCOME  OK       CAUSE
      primary  changed  1 of 1
      web      failed   1 of 16
      undo     skipped           web has not failed

      Failed or skipped:
        web: web1: failed: Exec[a] failed:\\nno
        web: web2, web3, web4, web5, web6, web7, web8, web9, web10, web11, web12, web13 and 2 more: skipped: more than 0 nodes have failed
      "
    `);
  });
});

test('a run that could not start is reported with only its cause', () => {
  const run = { plan: { name: 'release', steps: [], timeoutMs: 0 }, noop: false, skip: [] };
  const result = { outcome: 'failed', cause: 'no nodes', steps: [] } as const;
  const facts = { run, plan: 'release', id: '7', startedAtMs: 0, orders: new Map(), approvals: new Map() };
  const shownRun = { address: { plan: 'release', run: '7' }, commandLineReference: '7' } as ShownRun;
  let text = '';
  writeRun(
    { write: (part) => (text += String(part)) },
    shownRun,
    { facts, view: { steps: [], result } },
    nowMs,
  );
  expect(text).toMatch(/^release .*: no nodes\n$/);
});

test('output that was followed live is not printed again if an earlier order was withdrawn', () => {
  const output = { text: 'up\n', bytes: 3 };
  const facts = runWithOrders([withdrawnResult, { outcome: 'changed', runs: [], output }]);
  const linesAfter = (shown: readonly string[]): readonly string[] =>
    outputLines(planView(facts), { facts, commandLineReference: '7', isPlan: false, shown: new Set(shown) });
  expect(linesAfter([])).toEqual(['web1: up']);
  expect(linesAfter(['nodes/web1/orders/7/command.2'])).toEqual([]);
});
