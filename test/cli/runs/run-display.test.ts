/** How often the display of a run in progress derives the run's view, which visits every target. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { RunDisplay } from '../../../src/cli/runs/run-display.ts';
import type { ShownRun } from '../../../src/cli/runs/shown-run.ts';
import { planOfWork, planView } from '../../../src/orchestration/plans/engine/index.ts';
import type { OrderFacts, RunFacts } from '../../../src/orchestration/plans/engine/index.ts';
import type { PlanView } from '../../../src/orchestration/plans/model/index.ts';
import { orderKey } from '../../../src/protocol/keys/index.ts';
import { finishedOrder } from '../../support/order-facts.ts';

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

/** A command on the nodes web0, web1 and so on, one at a time. */
class RollingRun {
  readonly address = { plan: 'command', run: '7' };
  readonly commandLineReference = '7';
  readonly waits = new Map<string, string>();
  readonly liveFacts: RunFacts;
  readonly #orders = new Map<string, OrderFacts>();
  changeCount = 1;
  viewCount = 0;
  printed = '';

  constructor(nodeCount: number, untilMs?: number) {
    const nodes = Array.from({ length: nodeCount }, (_, index) => `web${index}`);
    const plan = planOfWork('command', { kind: 'command', command: 'uptime' }, nodes, { concurrency: 1 });
    const run = { plan, noop: false, skip: [], ...(untilMs !== undefined && { untilMs }) };
    const identity = { plan: 'command', id: '7', startedAtMs: 0 };
    this.liveFacts = { run, ...identity, orders: this.#orders, approvals: new Map() };
  }

  get view(): PlanView {
    this.viewCount += 1;
    return planView(this.liveFacts, Date.now());
  }

  finishNextNode(): void {
    const order = finishedOrder({ orderedAtMs: 0 }, { outcome: 'changed', runs: [] });
    this.#orders.set(orderKey(`web${this.#orders.size}`, '7', 'command.1'), order);
    this.changeCount += 1;
  }

  show(isTTY: boolean): RunDisplay {
    const stdout = { isTTY, columns: 200, write: (text: string) => (this.printed += text) };
    const display = new RunDisplay(
      { stdout },
      this as unknown as ShownRun,
      { state: { kind: 'connected' } },
      Date.now,
    );
    display.begin();
    return display;
  }
}

test('a run with ten times the nodes visits as many targets per second, and still prints each node once', () => {
  const [usual, large] = [500, 5000].map((nodeCount) => {
    const run = new RollingRun(nodeCount);
    const display = run.show(false);
    for (let finished = 0; finished < 50; finished += 1) {
      run.finishNextNode();
      vi.advanceTimersByTime(100);
    }
    const visited = run.viewCount * nodeCount;
    display.end();
    expect(run.printed).toBe(Array.from({ length: 50 }, (_, at) => `command: web${at} changed\n`).join(''));
    return visited;
  });
  expect(large).toBe(usual);
});

test('a run of any size shows a change at once if the last one is two seconds old', () => {
  const run = new RollingRun(25_000);
  run.show(false);
  vi.advanceTimersByTime(2000);
  run.finishNextNode();
  vi.advanceTimersByTime(100);
  expect(run.printed).toBe('command: web0 changed\n');
});

test('a table is redrawn from the same view until the run changes', () => {
  const run = new RollingRun(3);
  const display = run.show(true);
  vi.advanceTimersByTime(5100);
  display.print(['web0: some output']);
  expect(run.printed).toContain('running for 5');
  expect(run.viewCount).toBe(1);
  run.finishNextNode();
  vi.advanceTimersByTime(100);
  expect(run.printed).toContain('1 changed');
});

test('a table shows that the window has closed, although nothing has changed in the store', () => {
  const run = new RollingRun(3, 2000);
  run.show(true);
  vi.advanceTimersByTime(1900);
  const viewsWhileOpen = run.viewCount;
  vi.advanceTimersByTime(3000);
  expect([viewsWhileOpen, run.viewCount]).toEqual([1, 2]);
});
