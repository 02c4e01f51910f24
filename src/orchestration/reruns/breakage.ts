/**
 * Records that a node counts as broken: its Puppet run has newly failed, or the node has vanished during one. This needs only the run's own
 * records. Which change is at fault is decided later, in `blame.ts`.
 */
import { presentSourceOf, suspectsMax, suspectsOf } from './blame.ts';
import { absentDigest, presentDigest } from './compare.ts';
import { digestOf } from './digests.ts';
import {
  asApplied,
  healthLevels,
  type Breakage,
  type Failures,
  type NodeState,
  type Reading,
} from './node-state.ts';
import { hasSucceeded } from './puppet-runs.ts';
import { hasNewCatalog, type Draft, type Input, type RunReport } from './records.ts';
import type { RerunSite, SiteNode, StoredDraft, StoredRun } from './site.ts';
import { fittedInput } from './steady-questions.ts';

const errorLengthMax = 400;
const lesserMax = 5;
/** By then regular runs have brought the change to all other nodes. */
const recentMs = 24 * 3600 * 1000;

export const healthOf = (run: RunReport): number => {
  if (hasSucceeded(run)) return healthLevels.succeeded;
  return hasNewCatalog(run) ? healthLevels.failedWithNewCatalog : healthLevels.noNewCatalog;
};

export const failuresOf = ({ failed = [], counts }: RunReport): Failures | undefined =>
  failed.length === 0
    ? undefined
    : { count: counts?.failed ?? failed.length, resources: failed.map(({ resource }) => digestOf(resource)) };

/** Providers quote commands and values, which can hold an exported password, and append the output of commands. */
const withoutValues = (message: string): string =>
  message
    .replace(/['"`].*['"`]/s, '…')
    .replace(/(returned \d+):.*/s, '$1')
    .replace(/\n.*/s, '');

const newlyFailed = (
  { failed = [] }: RunReport,
  before: Failures | undefined,
): NonNullable<RunReport['failed']> =>
  failed.filter(({ resource }) => before?.resources.includes(digestOf(resource)) !== true);

/** Puppet's error, preferably one that is new. */
export const errorOf = (run: RunReport, draft: Draft | undefined, before: NodeState): string | undefined => {
  if (draft?.complete === false)
    return (draft.error ?? 'the catalog failed to compile').slice(0, errorLengthMax);
  const [first = run.failed?.[0]] = newlyFailed(
    run,
    before.broken === undefined ? before.failures : before.broken.failures,
  );
  if (first === undefined) return undefined;
  const message = withoutValues(first.message ?? '');
  return `${first.resource} failed${message === '' ? '' : `: ${message}`}`.slice(0, errorLengthMax);
};

const isWorse = (run: RunReport, before: Pick<NodeState, 'health' | 'failures'>): boolean => {
  if (healthOf(run) < before.health) return true;
  // Without a new catalog, the failures are those of an older one.
  if (!hasNewCatalog(run)) return false;
  const hasMoreFailures = (failuresOf(run)?.count ?? 0) > (before.failures?.count ?? 0);
  return hasMoreFailures || newlyFailed(run, before.failures).length > 0;
};

/** A skipped resource may depend on the failed one, and be the one that uses the change. */
export const hasOnlyOldFailures = (run: RunReport, before: NodeState): boolean => {
  const isWhole = hasNewCatalog(run) && run.completed !== false && (run.counts?.skipped ?? 0) === 0;
  return isWhole && run.outcome === 'failed' && failuresOf(run) !== undefined && !isWorse(run, before);
};

/** `read` has the inputs that a run is known to have read. Of the others, only a key that is still the same can be ruled out at once. */
const readingsOf = (
  site: RerunSite,
  node: string,
  before: NodeState,
  read: readonly Input[],
): readonly Reading[] => {
  const digests = new Map(
    read
      .map((input) => fittedInput(site, input))
      .toReversed()
      .flatMap(({ name, digest }) => (digest < 0 ? [] : [[name, digest] as const])),
  );
  const [changed, unknown]: [Reading[], Reading[]] = [[], []];
  for (const { kind, name, digest } of asApplied(before).inputs) {
    const reading = { kind, name, before: digest, read: digests.get(name) };
    if ((reading.read ?? presentDigest(site, node, reading)) !== digest) changed.push(reading);
    else if (reading.read === undefined && kind === 'question') unknown.push(reading);
  }
  return [...changed, ...unknown];
};

/** The node stays a witness against the changes of an `earlier` breakage. */
const newBreakage = (
  before: NodeState,
  { inputs, atMs, compiledAtMs }: Required<Pick<Breakage, 'inputs' | 'atMs' | 'compiledAtMs'>>,
  earlier: Breakage | undefined,
): Breakage => ({
  causes: [],
  suspects: [],
  ...(earlier ?? { health: before.health, failures: before.failures }),
  inputs: [...(inputs ?? []), ...(earlier?.inputs ?? [])].slice(0, suspectsMax),
  sinceMs: earlier?.blameAfterMs === undefined ? asApplied(before).draft.atMs : earlier.sinceMs,
  compiledAtMs,
  blameAfterMs: atMs,
  atMs,
  lesser:
    earlier &&
    [
      ...(earlier.lesser ?? []),
      { atMs: earlier.atMs, health: before.health, failures: before.failures },
    ].slice(-lesserMax),
});

/** A node that is back to an earlier breakage no longer warns the consumers that have applied or accepted that one. */
const withoutRepaired = (broken: Breakage, run: RunReport): Breakage => {
  const { lesser = [] } = broken;
  const reached = hasNewCatalog(run) ? lesser.find((level) => !isWorse(run, level)) : undefined;
  return reached === undefined
    ? broken
    : { ...broken, atMs: reached.atMs, lesser: lesser.slice(0, lesser.indexOf(reached)) };
};

/** Whether a run without new failures shows that the failed restarts no longer matter. */
const hasRestarted = (
  site: RerunSite,
  run: RunReport,
  broken: Breakage,
  readings: readonly Reading[],
): boolean => {
  const { restarts, suspects = [], inputs = [] } = broken;
  const restarted = run.restarted?.map(digestOf);
  if (restarts?.every((resource) => restarted?.includes(resource)) === true) return true;
  const hasAppliedChange = readings.some(({ name, read }) => {
    const failedOn = inputs.find((input) => input.name === name);
    if (read === undefined) return false;
    if (failedOn === undefined) return suspects.some(({ input = name }) => input === name);
    return (failedOn.read ?? read) !== read;
  });
  // Without both lists, a change of the same input is taken to have caused the restart again.
  if (restarts === undefined || restarted === undefined) return hasAppliedChange;
  // The resource may have left the catalog together with its export.
  const areWithdrawn = suspects.every(
    (suspect) =>
      suspect.digest !== absentDigest &&
      (presentSourceOf(site, suspect)?.digest ?? absentDigest) === absentDigest,
  );
  return hasAppliedChange && broken.blameAfterMs === undefined && areWithdrawn;
};

/** A regular run counts like a rerun, so that it also warns the others. */
export const brokenAfter = (
  site: RerunSite,
  node: string,
  before: NodeState,
  { run, draft }: { readonly run: StoredRun; readonly draft: StoredDraft | undefined },
): Breakage | undefined => {
  // Older failures have become the node's normal state.
  const broken =
    before.broken !== undefined && run.atMs < before.broken.atMs + recentMs
      ? { ...before.broken, suspects: suspectsOf(site, before, before.broken) }
      : undefined;
  const inputs = readingsOf(site, node, before, [...(draft?.content?.inputs ?? []), ...(run.inputs ?? [])]);
  if (inputs.length > 0 && run.outcome !== 'cancelled' && isWorse(run, before)) {
    const failed = hasNewCatalog(run)
      ? newlyFailed(run, before.failures).filter(({ refresh }) => refresh)
      : [];
    const restarts = [
      ...new Set([...failed.map(({ resource }) => digestOf(resource)), ...(broken?.restarts ?? [])]),
    ];
    return {
      ...newBreakage(before, { inputs, atMs: run.atMs, compiledAtMs: draft?.atMs }, broken),
      ...(restarts.length > 0 && { isRefresh: true, restarts: restarts.slice(0, suspectsMax) }),
      isUnapplied: !hasNewCatalog(run) && (broken === undefined || broken.isUnapplied) ? true : undefined,
    };
  }
  if (broken === undefined) return undefined;
  const isUnproven = broken.isRefresh && !(hasNewCatalog(run) && hasRestarted(site, run, broken, inputs));
  if (!isWorse(run, broken)) return isUnproven ? broken : undefined;
  const isRestartFailing = isUnproven === true || run.failed?.some(({ refresh }) => refresh) === true;
  return {
    ...(isRestartFailing ? broken : withoutRepaired(broken, run)),
    ...(!isRestartFailing && { isRefresh: undefined, restarts: undefined }),
    // Whatever has become of the suspects is no fix, so their digests are taken again.
    ...(inputs.length > 0 && { blameAfterMs: run.atMs }),
  };
};

/** When the offline node's last Puppet run was last seen, if it has begun and has no result. */
const unfinishedRunMs = ({ runs, drafts }: SiteNode, { run, rerun }: NodeState): number | undefined => {
  const unfinished = runs.filter(({ revision, hasResult }) => !hasResult && revision > run.revision);
  if (unfinished.length > 0) return Math.max(...unfinished.map(({ atMs }) => atMs));
  // The change can cut the node off before its relay has reported the start.
  if (rerun === undefined || rerun.atMs <= run.atMs || (rerun.end !== undefined && !rerun.end.isLost))
    return undefined;
  return drafts.find(
    ({ atMs, content }) => atMs >= rerun.atMs && atMs <= (rerun.end?.atMs ?? Infinity) && content?.complete,
  )?.atMs;
};

/** The time of a run during which the node has vanished, unless its state has that already. */
export const newlyVanishedAtMs = (node: SiteNode): number | undefined => {
  const { state, isOffline = false } = node;
  const atMs = state !== undefined && isOffline ? unfinishedRunMs(node, state) : undefined;
  return atMs !== undefined && atMs > (state?.vanished?.atMs ?? 0) ? atMs : undefined;
};

export const vanishedAfter = (
  site: RerunSite,
  { name, drafts }: SiteNode,
  before: NodeState,
  atMs: number,
): Breakage => {
  const draft = drafts.find(({ revision, content }) => revision > before.run.revision && content?.complete);
  const inputs = readingsOf(site, name, before, draft?.content?.inputs ?? []);
  return newBreakage(before, { inputs, atMs, compiledAtMs: draft?.atMs }, undefined);
};

/** Puppet's error in the node's last run, and the producers of any duplicate that it collects. Empty, or starting with a colon. */
export const failureText = (site: RerunSite, { run, health, inputs }: NodeState): string => {
  const duplicates =
    health === healthLevels.noNewCatalog
      ? inputs.flatMap(({ name }) => site.answers.get(name)?.duplicates ?? [])
      : [];
  const texts = [
    ...(run.error === undefined ? [] : [run.error]),
    ...duplicates
      .slice(0, 3)
      .map(({ resource, producers }) => `${resource} is exported by ${producers.join(' and ')}`),
  ];
  return texts.length === 0 ? '' : `: ${texts.join('; ')}`;
};
