/**
 * Searches all simulated runs of a plan, shortest first, for a state that is stuck and for the steps that can run. Where the
 * order of events does not matter, only one order is tried.
 */
import type { Event, Moment, Move, Moves, Play } from './play.ts';

export interface SearchOptions {
  /** An approximate limit for what the search keeps in memory. */
  readonly memoryBytes: number;
  /** Which part of the time has passed: the search ends at 1. */
  readonly timeUsed: () => number;
  /** Ends the search: nothing more is to be found. */
  readonly isEnough?: (carriedOut: ReadonlySet<string>) => boolean;
}

export interface Found {
  /** Everything was looked at, or was enough. */
  readonly isDone: boolean;
  /** The shortest way into a moment in which the run is stuck. */
  readonly stuck?: { readonly way: readonly Event[]; readonly moment: Moment };
  /** Steps of which a target has ended by itself in some run. */
  readonly carriedOut: ReadonlySet<string>;
}

interface Reached {
  readonly moment: Moment;
  readonly from: Reached | undefined;
  readonly event: Event | undefined;
}

/** What a moment takes beside its bytes, which are kept twice. */
const bytesOfMoment = 200;

export const search = (play: Play, { memoryBytes, timeUsed, isEnough }: SearchOptions): Found => {
  const first: Reached = { moment: play.beginning, from: undefined, event: undefined };
  const seen = new Set([play.textOf(first.moment)]);
  const carriedOut = new Set<string>();
  const momentsMax = memoryBytes / (2 * first.moment.length + bytesOfMoment);
  let reached = [first];
  while (reached.length > 0) {
    const following: Reached[] = [];
    for (const from of reached) {
      if (isEnough?.(carriedOut) === true) return { isDone: true, carriedOut };
      if (timeUsed() >= 1 || seen.size > momentsMax) return { isDone: false, carriedOut };
      const moves = play.movesAt(from.moment);
      if (moves.isOver) continue;
      if (moves.progress.length === 0)
        return { isDone: true, stuck: { way: wayTo(from), moment: from.moment }, carriedOut };
      for (const { event, next } of movesToTry(play, moves)) {
        if (event.kind === 'ends') carriedOut.add(event.part.step.name);
        const text = play.textOf(next);
        if (seen.has(text)) continue;
        seen.add(text);
        following.push({ moment: next, from, event });
      }
    }
    reached = following;
  }
  return { isDone: true, carriedOut };
};

/** If a part can go on whose end decides no race, its moves are enough: all others can still come after them. */
const movesToTry = (play: Play, { progress, failures }: Moves): readonly Move[] => {
  const isOf = ({ event }: Move, part: unknown): boolean => 'part' in event && event.part === part;
  for (const { event } of progress) {
    if (event.kind === 'orders' || !play.isAlone(event.part)) continue;
    return [...progress, ...failures].filter((move) => isOf(move, event.part));
  }
  const [first] = progress;
  // New orders that decide no race.
  if (first?.event.kind === 'orders' && first.event.parts.every((part) => play.isAlone(part))) return [first];
  return [...progress, ...failures];
};

const wayTo = (end: Reached): readonly Event[] => {
  const way: Event[] = [];
  for (let at: Reached | undefined = end; at?.event !== undefined; at = at.from) way.push(at.event);
  return way.reverse();
};
