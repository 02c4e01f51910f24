/** Notices that a change has broken a node: resources fail that did not fail before, or its compilation newly fails. */
import { causeFrom, causesText, labelledId, type Cause } from './causes.ts';
import { sourcesOf } from './compare.ts';
import { digestOf } from './digests.ts';
import { healthLevels, type Breakage, type Failures, type NodeState, type Suspect } from './node-state.ts';
import { hasNewCatalog, hasSucceeded } from './puppet-runs.ts';
import type { Draft, RunReport } from './records.ts';
import type { RerunSite, StoredRun } from './site.ts';

const suspectsMax = 100;
const errorLengthMax = 400;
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
export const errorOf = (run: RunReport, draft: Draft, before: NodeState): string | undefined => {
  if (!draft.complete) return (draft.error ?? 'the catalog failed to compile').slice(0, errorLengthMax);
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

const suspectOf = ({ source, input, change, part }: Cause): Suspect => ({
  source: source === undefined || source.name === '' ? input.name : source.name,
  input: input.name,
  change,
  part,
});

/** `applied` has the changes that this run was the first to read. A regular run counts like a rerun, so that it also warns the others. */
export const brokenAfter = (
  site: RerunSite,
  run: StoredRun,
  before: NodeState,
  applied: readonly Cause[],
): Breakage | undefined => {
  const { broken } = before;
  const isRecent = broken !== undefined && run.atMs < broken.atMs + recentMs;
  const blamed = applied.slice(0, suspectsMax);
  if (blamed.length > 0 && run.outcome !== 'cancelled' && isWorse(run, before)) {
    // The node stays a witness against the changes that broke it recently. Older failures have become its normal state.
    const recent = isRecent ? broken : undefined;
    const { health, failures } = recent ?? before;
    const isRefresh = hasNewCatalog(run) && newlyFailed(run, before.failures).some(({ refresh }) => refresh);
    return {
      causes: blamed.map(({ input, source }) => labelledId(site, input, source)),
      suspects: [...blamed.map(suspectOf), ...(recent?.suspects ?? [])].slice(0, suspectsMax),
      reason: causesText(applied),
      health,
      failures,
      isRefresh: isRefresh || recent?.isRefresh,
      atMs: run.atMs,
    };
  }
  if (broken === undefined || isWorse(run, broken)) return broken;
  // Only a change of the input that caused the restart makes Puppet try it again.
  const isRetried = applied.some(({ input }) =>
    suspectsOf(site, before, broken).some((suspect) => (suspect.input ?? input.name) === input.name),
  );
  const isUnproven = broken.isRefresh && isRecent && !isRetried;
  return isUnproven ? broken : undefined;
};

const earlierSuspects = new WeakMap<Breakage, readonly Suspect[]>();

/** An earlier release has recorded only `causes`. */
export const suspectsOf = (site: RerunSite, { inputs }: NodeState, broken: Breakage): readonly Suspect[] => {
  const suspects =
    broken.suspects ??
    earlierSuspects.get(broken) ??
    inputs.flatMap((input) =>
      sourcesOf(site, input)
        .filter((source) => broken.causes.includes(labelledId(site, input, source)))
        .map((source) => suspectOf(causeFrom(site, input, source))),
    );
  if (broken.suspects === undefined && suspects.length > 0) earlierSuspects.set(broken, suspects);
  return suspects;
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
