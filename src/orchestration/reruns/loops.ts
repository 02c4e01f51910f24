/**
 * Keeps reruns from going on without end. There are two rules:
 * - A loop is a chain of reruns that cause each other. It is stopped once it has rerun one node `loopRunsMax` times.
 * - A node that keeps being rerun for any other reason, such as exports with a timestamp, is slowed down, but gets every change.
 */
import { labelledId, type Cause } from './causes.ts';
import { digestOf } from './digests.ts';
import { rerunAt, type NodeState } from './node-state.ts';
import type { RerunSite } from './site.ts';

/** A change can be noticed this long after the end of the rerun that made it. */
const noticedWithinMs = 30_000;
/** A longer ring of nodes is only slowed down. */
const chainLengthMax = 100;
/** A node is slowed down after this many times `loopRunsMax` reruns in a row. */
const burstFactor = 6;
/** The pause between the reruns of such a node. With its run, a change then takes at most five minutes. */
const slowedPauseMs = 4 * 60_000;
/** Reruns are in a row until the node has needed none for this long. */
const quietMs = 10 * 60_000;

/** The chain of reruns that has led to the change. Empty unless a rerun made it. */
const chainOf = (
  site: RerunSite,
  state: NodeState,
  { source, producers: [name = ''], atMs }: Cause,
): readonly number[] => {
  const producer = source === undefined ? undefined : site.nodes.get(name)?.state;
  const rerun = producer?.rerun;
  if (producer === undefined || rerun?.chain === undefined || atMs <= (state.resumedAtMs ?? 0)) return [];
  const hasRunSince = rerun.end !== undefined && rerunAt(producer, producer.run.atMs) === undefined;
  const isDuringRerun = rerun.atMs <= atMs && atMs <= (rerun.end?.atMs ?? Infinity) + noticedWithinMs;
  return isDuringRerun && !hasRunSince ? rerun.chain : [];
};

/** A loop that is stored as stopped in `streaks` stays stopped, so that an upgrade causes no rerun. */
const isStoppedByStreak = (site: RerunSite, { streaks }: NodeState, { input, source }: Cause): boolean => {
  const { loopRunsMax } = site.settings;
  const isAtLeast = (id: () => number, countMin: number): boolean =>
    streaks.some(({ cause, count }) => count >= countMin && cause === id());
  const changesExistingRows = source === undefined || (source.digest !== 0 && source.previous !== 0);
  return (
    (source !== undefined && isAtLeast(() => labelledId(site, input, source), loopRunsMax)) ||
    (changesExistingRows && isAtLeast(() => labelledId(site, input), 4 * loopRunsMax))
  );
};

export const isLooping = (site: RerunSite, node: string, state: NodeState, cause: Cause): boolean => {
  if (state.streaks.length > 0 && isStoppedByStreak(site, state, cause)) return true;
  const { loopRunsMax } = site.settings;
  const chain = chainOf(site, state, cause);
  if (chain.length < loopRunsMax) return false;
  const id = digestOf(node);
  return chain.filter((other) => other === id).length >= loopRunsMax;
};

/** The chain of a rerun for these causes. It continues the shortest, so that the effects of a fresh change are never cut off. */
export const nextChain = (
  site: RerunSite,
  node: string,
  state: NodeState,
  causes: readonly Cause[],
): readonly number[] => {
  const [shortest = []] = causes
    .map((cause) => chainOf(site, state, cause))
    .sort((one, other) => one.length - other.length);
  return [...shortest, digestOf(node)].slice(-chainLengthMax);
};

/** How many reruns in a row precede one that has been needed since this time. */
export const rerunsInARow = ({ rerun }: NodeState, neededSinceMs: number): number =>
  rerun?.end !== undefined && neededSinceMs < rerun.end.atMs + quietMs ? (rerun.inARow ?? 0) : 0;

/** The earliest start of the node's next rerun if it is slowed down, or else 0. */
export const slowedUntilMs = ({ settings }: RerunSite, state: NodeState, neededSinceMs: number): number =>
  rerunsInARow(state, neededSinceMs) >= burstFactor * settings.loopRunsMax
    ? (state.rerun?.end?.atMs ?? 0) + slowedPauseMs
    : 0;
