import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { WaitGraph, type Evidence } from '../../../src/orchestration/waits/index.ts';
import type { Wait } from '../../../src/protocol/waiting/index.ts';
import { runs } from './support/runs.ts';
import {
  beginning,
  endOf,
  futureOf,
  hasPendingFailure,
  keysOf,
  nextStates,
  recordKeyOf,
  recordOf,
  systems,
  waitersOf,
  withFailure,
} from './support/systems.ts';
import type { State, System } from './support/systems.ts';

const graphOf = (system: System, state: State): WaitGraph => {
  const graph = new WaitGraph();
  for (const index of system.runs.keys()) {
    const record = recordOf(system, state, index);
    if (record !== undefined) graph.setRecord(record);
  }
  for (const key of keysOf(system)) graph.setFuture(key, 1, futureOf(system, state, key));
  return graph;
};

/** Waits as bits. */
interface Possible {
  /** They can still be met. */
  readonly met: number;
  /** They can still end: be met, or fail because of a rejected key. */
  readonly ended: number;
}

const bitOf = (index: number, number: number): number => 1 << (4 * index + number);

/** Plays a system through all its states. */
class Explorer {
  readonly #system: System;
  readonly #possible = new Map<string, Possible>();
  /** How many waits were found that can never be met. */
  stuck = 0;

  constructor(system: System) {
    this.#system = system;
  }

  explore(state: State): Possible {
    const id = JSON.stringify(state);
    const known = this.#possible.get(id);
    if (known !== undefined) return known;
    let { met, ended } = this.#now(state);
    const next = nextStates(this.#system, state);
    for (const one of next) {
      const later = this.explore(one);
      met |= later.met;
      ended |= later.ended;
    }
    const possible = { met, ended };
    this.#possible.set(id, possible);
    this.#check(state, next, possible);
    return possible;
  }

  #now(state: State): Possible {
    let met = 0;
    let ended = 0;
    for (const [index, resources] of this.#system.runs.entries()) {
      for (const [number, { wait }] of resources.entries()) {
        const end = wait === undefined ? undefined : endOf(this.#system, state, wait);
        if (end === 'met') met |= bitOf(index, number);
        if (end !== undefined) ended |= bitOf(index, number);
      }
    }
    return { met, ended };
  }

  #check(state: State, next: readonly State[], { met, ended }: Possible): void {
    const system = this.#system;
    const graph = graphOf(system, state);
    // While a run can continue, nobody knows for what it will wait, or whether it will fail.
    const allWait = next.every(({ runs }) => runs === state.runs);
    // A real client may still publish a key after a failure, so a deadlock that depends on its rejection is found only afterwards.
    const isDecidable = allWait && !hasPendingFailure(system, state);
    let anyStuck = false;
    for (const [index, run] of state.runs.entries()) {
      if (!run.waits) continue;
      for (const [wait, number] of waitersOf(system, state, index).entries()) {
        if (graph.isStuck(recordKeyOf(index), wait)) {
          anyStuck = true;
          this.stuck += 1;
          expect(met & bitOf(index, number), 'a false alarm').toBe(0);
        } else if (isDecidable) expect(ended & bitOf(index, number), 'a missed wait').not.toBe(0);
      }
    }
    const verdicts = graph.verdicts();
    expect(verdicts.length > 0, 'a verdict').toBe(anyStuck);
    for (const verdict of verdicts) {
      const index = system.runs.findIndex((_, at) => recordKeyOf(at) === verdict.record);
      expect(graph.isStuck(verdict.record, verdict.wait)).toBe(true);
      expect(graph.cycleOf(verdict)).not.toEqual([]);
      expect(
        knowingOnly(graph.evidenceFor(verdict), system, state).isStuck(verdict.record, verdict.wait),
      ).toBe(true);
      this.explore(withFailure(system, state, index, verdict.wait));
    }
    if (next.length + verdicts.length > 0) return;
    const ends = state.runs.every(({ resources }) => !resources.includes('todo'));
    expect(ends, 'a run that ends').toBe(true);
  }
}

/** A graph that receives no other updates. */
const knowingOnly = ({ records, keys }: Evidence, system: System, state: State): WaitGraph => {
  const graph = new WaitGraph();
  for (const index of system.runs.keys()) {
    const record = recordOf(system, state, index);
    if (record !== undefined && records.includes(record.key)) graph.setRecord(record);
  }
  for (const key of keys) graph.setFuture(key, 1, futureOf(system, state, key));
  return graph;
};

test('in every state, exactly the waits that can never end are stuck, and verdicts let all runs end', async () => {
  let stuck = 0;
  await fc.assert(
    fc.property(systems, (system) => {
      const explorer = new Explorer(system);
      explorer.explore(beginning(system));
      stuck += explorer.stuck;
    }),
    runs(50),
  );
  expect(stuck).toBeGreaterThan(100);
});

test('a deadlock that depends on a later rejection is resolved once that key is rejected', () => {
  const awaiting = (...keys: readonly string[]): Wait => ({
    kind: 'sets',
    sets: keys.map((key) => [key]),
    atLeast: 1,
  });
  const system: System = {
    runs: [
      [{ key: 'run0/0', requires: [], wait: awaiting('run0/0') }],
      [
        { key: 'run1/0', requires: [], wait: awaiting('strangers/unannounced') },
        { key: 'run1/1', requires: [0], wait: awaiting('run0/0') },
      ],
      [{ key: 'run2/0', requires: [], wait: awaiting('run2/0', 'run1/1') }],
    ],
    revisions: [3, 2, 1],
  };
  const explorer = new Explorer(system);
  explorer.explore(beginning(system));
  expect(explorer.stuck).toBeGreaterThan(0);
});
