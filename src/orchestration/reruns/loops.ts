/**
 * Detects rerun loops, such as an export with a timestamp, or nodes that keep changing each other.
 *
 * Suppose that lb1 collects resources that web1 exports. The collection is an input of lb1, and web1's exports are one source of that
 * input. Each change to them is a `Cause` for rerunning lb1. The state of lb1 counts such changes in two streaks, and a change causes no
 * rerun once either streak has reached its limit:
 * - The source's streak, stored under `cause.id`, counts only web1's changes. So many producers that each change once are not a loop.
 * - The input's streak, stored under `cause.inputId`, spans all sources. Without it, a query for volatile facts would be allowed a full
 *   streak for each node in its result.
 */
import { causesOf, compareInput, presentDigest, type Cause } from './compare.ts';
import type { Input, NodeState, Streak } from './records.ts';
import type { RerunSite, SiteNode } from './site.ts';

/**
 * A streak ends after this many regular Puppet runs (not reruns) without a change. By then the producer has run too, even if it runs only
 * half as often.
 */
const quietRunsMax = 3;
/** A streak also ends after this long without a change, for nodes that have no regular runs. */
const quietMsMax = 24 * 3600 * 1000;
/** An input's streak may be this many times as long as a source's, because different producers contribute to it. */
const inputFactor = 4;
/** From this length on, a source's streak adds to its input's. Two changes are normal, as when a node is drained and put back. */
const suspectCount = 3;
/** A change can be noticed this long after the end of the run that made it. */
const noticedWithinMs = 30_000;
const streaksMax = 4000;
/** The digest of a source that does not exist. */
const absentDigest = 0;

/** Only for a cause with a known source, which has exactly one producer. Undefined if that producer is not a node. */
const producerNodeOf = (site: RerunSite, { producers }: Cause): SiteNode | undefined =>
  site.nodes.get(producers[0] ?? '');

/** Whether this is a key that a person or a program has set once, outside any Puppet run. Such a change extends no streak. */
const isOneOffKeyChange = (
  site: RerunSite,
  node: string,
  cause: Cause,
  inputsRead: readonly Input[],
): boolean => {
  const { input, source } = cause;
  const isPuppetDbInput = input.kind === 'question';
  if (isPuppetDbInput || source === undefined) return false;
  const producerRuns = producerNodeOf(site, cause)?.runs ?? [];
  const mayBeSetByPuppet = producerRuns.some(({ isRunning, atMs }) => isRunning || atMs >= cause.atMs);
  if (mayBeSetByPuppet) return false;
  const inputAsRead = inputsRead.find(({ kind, name }) => kind === input.kind && name === input.name);
  const isUnchangedSinceRead = inputAsRead?.digest === presentDigest(site, node, input);
  return isUnchangedSinceRead;
};

/** Whether the producer had a regular Puppet run that left the source unchanged, between the streak's last change and `cause`. */
const hadQuietProducerRun = (site: RerunSite, streak: Streak, cause: Cause): boolean => {
  if (cause.source === undefined) return false;
  const hasChangedInBetween = cause.source.previous !== streak.digest;
  if (hasChangedInBetween) return false;
  const producer = producerNodeOf(site, cause);
  if (producer === undefined) return false;
  const runsInBetween = producer.runs
    .filter((run) => !run.isRunning && streak.atMs <= run.atMs && run.atMs < cause.atMs - noticedWithinMs)
    .sort((one, other) => one.revision - other.revision);
  const rerunIds = producer.state?.reasons.map(({ run }) => run) ?? [];
  // Skip the first run, which may be the one that made the streak's last change.
  return runsInBetween.slice(1).some(({ id }) => !rerunIds.includes(id));
};

/** The streak's length without `cause` itself. 0 if the streak had ended before this change. */
const streakLengthBefore = (site: RerunSite, streak: Streak | undefined, cause: Cause): number => {
  if (streak === undefined) return 0;
  const hasEnded = streak.atMs + quietMsMax <= cause.atMs || hadQuietProducerRun(site, streak, cause);
  if (hasEnded) return 0;
  // A change that was made during the node's last Puppet run was counted when that run finished.
  const isAlreadyCounted = streak.atMs === cause.atMs;
  return isAlreadyCounted ? streak.count - 1 : streak.count;
};

/** The input's streak neither counts nor blocks such a change. */
const addsOrRemovesSource = ({ source }: Cause): boolean =>
  source !== undefined && (source.previous === absentDigest || source.digest === absentDigest);

/** The node's streaks after `run`, the Puppet run that it has just finished. `state` is still that of its previous run. */
export const nextStreaks = (
  site: RerunSite,
  node: string,
  state: NodeState,
  run: { readonly inputs: readonly Input[]; readonly isRerun: boolean },
): readonly Streak[] => {
  const oldStreaks = streaksById(state);
  const newStreaks = new Map<number, Streak>();
  const extendStreak = (id: number, cause: Cause, digest?: number): Streak => {
    const count = streakLengthBefore(site, oldStreaks.get(id), cause) + 1;
    const streak = { cause: id, count, atMs: cause.atMs, quietRuns: 0, digest };
    newStreaks.set(id, streak);
    return streak;
  };

  // A regular run is a quiet run for every streak that is not extended below.
  for (const [id, streak] of oldStreaks)
    newStreaks.set(id, { ...streak, quietRuns: streak.quietRuns + (run.isRerun ? 0 : 1) });

  const causes = state.inputs
    .filter((input) => compareInput(site, node, state, input) === 'changed')
    .flatMap((input) => causesOf(site, node, state, input))
    .sort((one, other) => one.atMs - other.atMs);
  for (const cause of causes) {
    if (isOneOffKeyChange(site, node, cause, run.inputs)) continue;
    const sourceStreak = extendStreak(cause.id, cause, cause.source?.digest);
    if (addsOrRemovesSource(cause)) continue;
    // For a PuppetDB query, every change extends the input's streak. For keys and exported resources, only a repeated change does.
    const isQuery = site.answers.get(cause.input.name)?.isCollection === false;
    if (isQuery || sourceStreak.count >= suspectCount) extendStreak(cause.inputId, cause);
  }

  // Drop the streaks that have ended, and keep the longest of the rest.
  return [...newStreaks.values()]
    .filter(({ quietRuns, atMs }) => quietRuns < quietRunsMax && atMs + quietMsMax > state.run.atMs)
    .sort((one, other) => other.count - one.count || other.atMs - one.atMs)
    .slice(0, streaksMax);
};

const streaksById = ({ streaks }: NodeState): ReadonlyMap<number, Streak> =>
  new Map(streaks.map((streak) => [streak.cause, streak]));

/** The causes whose two streaks are both below their limits. */
export const withoutLoops = (
  site: RerunSite,
  state: NodeState,
  causes: readonly Cause[],
): readonly Cause[] => {
  const { loopRunsMax } = site.settings;
  const streaks = streaksById(state);
  const isSourceLooping = (cause: Cause): boolean =>
    cause.source !== undefined && streakLengthBefore(site, streaks.get(cause.id), cause) >= loopRunsMax;
  const isInputLooping = (cause: Cause): boolean =>
    !addsOrRemovesSource(cause) &&
    streakLengthBefore(site, streaks.get(cause.inputId), cause) >= inputFactor * loopRunsMax;
  return causes.filter((cause) => !isSourceLooping(cause) && !isInputLooping(cause));
};
