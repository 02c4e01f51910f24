/** Visits every state of a world, shortest paths first, and judges each by what the nodes do. */
import { keyOf } from './state-key.ts';
import { movesOf, nodeOf, viewOf, working, type World } from './world.ts';

const unsafe = (world: World): string | undefined => {
  const work = working(world);
  const down = new Set([...work.map(nodeOf), ...Object.keys(world.broken)]);
  if (down.size > 1) return `${[...down].join(' and ')} are down together`;
  const programs = work.filter((one) => !one.endsWith('.plan'));
  return programs.length > 1 ? `${programs.join(' and ')} use one turn together` : undefined;
};

/** For a world in which nothing more happens without a fault. */
const stuck = (world: World): string | undefined => {
  const nodes = [...Object.keys(world.programs).map(nodeOf), ...world.targets];
  const holders = nodes.filter((node) => viewOf(world, node).granted?.state === 'resolved');
  const innocent = holders.find((node) => !world.suspect.includes(node));
  if (innocent !== undefined) return `${innocent} keeps the turn although no work has failed there`;
  const waiting = Object.entries(world.programs).flatMap(([id, phase]) =>
    phase === 'done' || phase === 'killed' ? [] : [id],
  );
  const unserved = waiting.find((id) => holders.every((node) => node === nodeOf(id)));
  if (unserved !== undefined) return `${unserved} waits for ever`;
  return holders.length === 0 && world.targets.length > 0 && world.result === undefined
    ? 'the plan waits for ever'
    : undefined;
};

interface Visit {
  readonly name: string;
  readonly from: Visit | undefined;
}

const pathOf = (visit: Visit | undefined): readonly string[] =>
  visit === undefined ? [] : [...pathOf(visit.from), visit.name];

export interface Explored {
  readonly states: number;
  /** The moves that lead to a violation, and the violation. */
  readonly violation?: readonly string[];
}

export const explore = (first: World): Explored => {
  const seen = new Map([[keyOf(first), 0]]);
  /** For each state, those that lead to it without a fault. */
  const before: number[][] = [[]];
  const visits: (Visit | undefined)[] = [undefined];
  const ends: number[] = [];
  const found = (index: number, problem: string): Explored => ({
    states: seen.size,
    violation: [...pathOf(visits[index]), problem],
  });
  for (let level: (readonly [World, number])[] = [[first, 0]]; level.length > 0;) {
    const next: typeof level = [];
    for (const [world, index] of level) {
      let isEnd = true;
      for (const { name, world: reached, fault } of movesOf(world)) {
        const key = keyOf(reached);
        let number = seen.get(key);
        if (number === undefined) {
          number = seen.size;
          seen.set(key, number);
          before.push([]);
          visits.push({ name, from: visits[index] });
          next.push([reached, number]);
          const problem = unsafe(reached);
          if (problem !== undefined) return found(number, problem);
        }
        if (fault !== undefined || number === index) continue;
        isEnd = false;
        before[number]?.push(index);
      }
      const problem = isEnd ? stuck(world) : undefined;
      if (problem !== undefined) return found(index, problem);
      if (isEnd) ends.push(index);
    }
    level = next;
  }
  // The set grows while it is walked.
  const canEnd = new Set(ends);
  for (const index of canEnd) for (const earlier of before[index] ?? []) canEnd.add(earlier);
  const endless = visits.findIndex((_, index) => !canEnd.has(index));
  return endless < 0 ? { states: seen.size } : found(endless, 'from here, nothing ever ends');
};
