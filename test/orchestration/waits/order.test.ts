import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { WaitGraph } from '../../../src/orchestration/waits/index.ts';
import { namedKeys } from '../../../src/protocol/waiting/index.ts';
import { seededRandom } from '../../store/raft/support/random.ts';
import { runs } from './support/runs.ts';
import {
  beginning,
  futureOf,
  keysOf,
  nextStates,
  recordKeyOf,
  recordOf,
  systems,
  withFailure,
} from './support/systems.ts';
import type { State, System } from './support/systems.ts';

type Fact = (graph: WaitGraph) => void;

/** What a change of the state tells a graph, in any order. `before` is undefined for a graph that knows nothing. */
const factsOf = (
  system: System,
  before: State | undefined,
  state: State,
  revision: number,
): readonly Fact[] => {
  const tell =
    (key: string): Fact =>
    (graph) =>
      graph.setFuture(key, revision, futureOf(system, state, key));
  const records = [...system.runs.keys()].flatMap((index): readonly Fact[] => {
    const record = recordOf(system, state, index);
    const former = before === undefined ? undefined : recordOf(system, before, index);
    if (JSON.stringify(record) === JSON.stringify(former)) return [];
    return [
      (graph) => {
        if (record === undefined) graph.removeRecord(recordKeyOf(index));
        else {
          graph.setRecord(record);
          for (const key of namedKeys(record.record)) tell(key)(graph);
        }
      },
    ];
  });
  return [...records, ...keysOf(system).map(tell)];
};

/** All that a graph says. */
const findingsOf = (system: System, graph: WaitGraph): unknown => ({
  verdicts: graph.verdicts().map((verdict) => ({
    verdict,
    circle: graph.cycleOf(verdict),
    grounds: graph.evidenceFor(verdict),
  })),
  stuck: [...system.runs.keys()].map((index) =>
    [0, 1, 2].map((wait) => graph.isStuck(recordKeyOf(index), wait)),
  ),
});

const shuffled = (facts: readonly Fact[], random: () => number): readonly Fact[] =>
  facts
    .map((fact) => ({ fact, place: random() }))
    .sort((a, b) => a.place - b.place)
    .map(({ fact }) => fact);

test('a graph that is updated incrementally equals one that is loaded at once, in any order', async () => {
  let verdicts = 0;
  await fc.assert(
    fc.property(systems, fc.nat(), (system, seed) => {
      const random = seededRandom(seed);
      const following = new WaitGraph();
      let state: State | undefined;
      let next: readonly State[] = [beginning(system)];
      for (let revision = 1; next.length > 0; revision += 1) {
        const now = next[Math.floor(random() * next.length) % next.length] ?? beginning(system);
        const fresh = new WaitGraph();
        for (const fact of shuffled(factsOf(system, state, now, revision), random)) {
          fact(following);
          // Also between the facts, when it knows only half of them.
          if (random() < 0.2) following.verdicts();
        }
        for (const fact of shuffled(factsOf(system, undefined, now, revision), random)) fact(fresh);
        expect(findingsOf(system, following)).toEqual(findingsOf(system, fresh));
        verdicts += following.verdicts().length;
        state = now;
        next = [
          ...nextStates(system, now),
          ...following.verdicts().map(({ record, wait }) => {
            const index = [...system.runs.keys()].findIndex((at) => recordKeyOf(at) === record);
            return withFailure(system, now, index, wait);
          }),
        ];
      }
      for (const index of system.runs.keys()) following.removeRecord(recordKeyOf(index));
      expect(keysOf(system).filter((key) => following.mentionsKey(key))).toEqual([]);
    }),
    runs(100),
  );
  expect(verdicts).toBeGreaterThan(50);
});
