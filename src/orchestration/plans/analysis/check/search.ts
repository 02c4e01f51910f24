/**
 * Searches all simulated runs of a plan, shortest first, for a state that is stuck and for the steps that can run. Where the
 * order of events does not matter, only one order is tried.
 *
 * A job is one step on one target, and a snapshot is a state of the simulated run. A move is an event that is possible in it.
 * `progress` lists the moves that advance the run, and `failures` those in which a job fails spontaneously.
 *
 * An event of kind `orders` issues all orders that are due. Every other event belongs to one job, such as `ends`, when the job finishes.
 */
import { reportedNamesOf } from './loop-steps.ts';
import type { Event, Snapshot, Moves, Simulation } from './simulation.ts';

export interface SearchOptions {
  /** An approximate limit for what the search keeps in memory. */
  readonly memoryBytes: number;
  /** The fraction of the time budget that is used. The search stops at 1. */
  readonly timeUsed: () => number;
  /** Stops the search early, once the caller has seen what it needs. */
  readonly isEnough?: (executed: ReadonlySet<string>) => boolean;
}

export interface SearchResult {
  /** The search was exhaustive or conclusive, and did not run out of time or memory. */
  readonly isDone: boolean;
  /** The shortest sequence of events that leads to a stuck state. */
  readonly stuck?: { readonly events: readonly Event[]; readonly snapshot: Snapshot };
  /** The steps in which some target finished in some run. */
  readonly executed: ReadonlySet<string>;
}

interface SearchNode {
  readonly snapshot: Snapshot;
  readonly from: SearchNode | undefined;
  readonly event: Event | undefined;
}

/** The memory of the objects around each visited state. */
const stateOverheadBytes = 200;

export const search = (
  simulation: Simulation,
  { memoryBytes, timeUsed, isEnough }: SearchOptions,
): SearchResult => {
  const first: SearchNode = { snapshot: simulation.initial, from: undefined, event: undefined };
  const visited = new Set([simulation.keyOf(first.snapshot)]);
  const executed = new Set<string>();
  // A state is stored twice: as its snapshot, and as an equally long key in `visited`.
  const bytesPerState = 2 * first.snapshot.length + stateOverheadBytes;
  const statesMax = memoryBytes / bytesPerState;
  let frontier = [first];
  while (frontier.length > 0) {
    const nextFrontier: SearchNode[] = [];
    for (const from of frontier) {
      if (isEnough?.(executed) === true) return { isDone: true, executed };
      if (timeUsed() >= 1 || visited.size > statesMax) return { isDone: false, executed };
      const moves = simulation.movesAt(from.snapshot);
      if (moves.isOver) continue;
      if (moves.progress.length === 0)
        return { isDone: true, stuck: { events: pathTo(from), snapshot: from.snapshot }, executed };
      for (const event of movesToTry(simulation, moves)) {
        if (event.kind === 'ends') for (const name of reportedNamesOf(event.job.step)) executed.add(name);
        const next = simulation.after(from.snapshot, event);
        const key = simulation.keyOf(next);
        if (visited.has(key)) continue;
        visited.add(key);
        nextFrontier.push({ snapshot: next, from, event });
      }
    }
    frontier = nextFrontier;
  }
  return { isDone: true, executed };
};

/**
 * Partial-order reduction. A job is independent if its timing relative to other jobs is irrelevant. If such a job can advance, only its
 * moves are tried, since all other moves can still follow.
 */
const movesToTry = (simulation: Simulation, { progress, failures }: Moves): readonly Event[] => {
  const allMoves = [...progress, ...failures];
  for (const event of progress) {
    if (event.kind === 'orders') continue;
    const { job } = event;
    if (simulation.isIndependent(job))
      return allMoves.filter((move) => move.kind !== 'orders' && move.job === job);
  }
  // Likewise, if the due orders are all for independent jobs, only issuing them is tried. An `orders` move is always listed first.
  const [first] = progress;
  if (first?.kind === 'orders' && first.jobs.every((job) => simulation.isIndependent(job))) return [first];
  return allMoves;
};

const pathTo = (end: SearchNode): readonly Event[] => {
  const path: Event[] = [];
  for (let at: SearchNode | undefined = end; at?.event !== undefined; at = at.from) path.push(at.event);
  return path.reverse();
};
