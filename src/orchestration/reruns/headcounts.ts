/**
 * Notices that an input has lost most of its producers, as when PuppetDB comes back empty or many nodes expire together.
 *
 * Deleted keys leave no trace in the store, so each node's state records how many producers it last saw. The state also records the hold,
 * which lasts until nearly all of them are back, or until the node has applied a catalog from after the loss.
 */
import { nodeOfKey } from '../../protocol/keys/index.ts';
import type { InputChange } from './causes.ts';
import { absentDigest, labelOf, presentDigest } from './compare.ts';
import { unappliedFindings, unappliedFindingsOf, type Findings } from './findings.ts';
import { asApplied, rerunAt, type Headcount, type NodeState } from './node-state.ts';
import type { KeySource, PresentInput } from './present-inputs.ts';
import { busyUntilMs } from './puppet-runs.ts';
import type { Source } from './records.ts';
import type { RerunSite, SiteNode } from './site.ts';

/** Losses count together as long as they are at most this far apart. */
const lossWindowMs = 10 * 60_000;
/** One producer may always leave. */
const lossMin = 2;
/** A hold ends when all are back but this share, or but one. */
const missingShareMax = 0.1;
/** A draft is written at the end of its compilation, which may have read an input this much earlier. */
const compilationMsMax = 60_000;
/** Less growth is not worth a write for each node that is running Puppet. */
const notableGrowth = 1.05;
/** The headcount of PuppetDB as a whole. It protects inputs that have a single producer. */
export const allNodes = '';

type Counted = Pick<Headcount, 'name' | 'isOfAddedNames'>;

/** One member can have several keys. */
const memberOf = ({ name, producer }: KeySource): string =>
  nodeOfKey(name) ?? (name.split('/').includes(producer) ? producer : name);

const counts = new WeakMap<object, { readonly updates: number; readonly count: number }>();

const cachedCount = (owner: object, updates: number, compute: () => number): number => {
  const cached = counts.get(owner);
  if (cached?.updates === updates) return cached.count;
  const count = compute();
  counts.set(owner, { updates, count });
  return count;
};

const isPresent = ({ digest }: Source): boolean => digest !== absentDigest;

const patternCount = (present: PresentInput): number =>
  cachedCount(present, present.updates, () => new Set(present.keys.filter(isPresent).map(memberOf)).size);

/** The kind of headcount that the input's present answer gives. */
const kindOfCount = (site: RerunSite, name: string): Counted => ({
  name,
  isOfAddedNames: site.answers.get(name)?.hasAddedNames,
});

/**
 * Undefined if there is no reliable answer. Rows that name no node each count as a producer. So do those with added names if the headcount
 * is from before the service added them: 30 rows that turn out to come from 3 nodes are no loss.
 */
const presentCount = (
  site: RerunSite,
  node: string,
  { name, isOfAddedNames }: Counted,
): number | undefined => {
  if (name === allNodes) return site.activeNodeCount;
  const answer = site.answers.get(name);
  if (answer === undefined) {
    const present = site.inputs.get({ kind: 'pattern', name });
    return present === undefined || site.inputs.awaitingListing.has(present)
      ? undefined
      : patternCount(present);
  }
  if (answer.problem !== undefined) return undefined;
  const named = cachedCount(
    answer,
    0,
    () => answer.sources.filter((one) => one.name !== '' && isPresent(one)).length,
  );
  if (isOfAddedNames && answer.hasAddedNames) return named;
  const hasOwnExports = (answer.digestByNode?.get(node) ?? absentDigest) !== absentDigest;
  return named + (answer.anonymousRows ?? 0) - (hasOwnExports ? 1 : 0);
};

/** How many more producers have left than have joined since the node's run, as far as the sources show. */
const netDepartures = (change: InputChange | undefined, { resumedAtMs = 0 }: NodeState): number => {
  const [left, joined] = [new Set<string>(), new Set<string>()];
  for (const source of change?.sources() ?? []) {
    if (source.name === '' || source.atMs <= resumedAtMs) continue;
    const member = 'state' in source ? memberOf(source as KeySource) : source.name;
    if (!isPresent(source)) left.add(member);
    else if (source.previous === absentDigest) joined.add(member);
  }
  return left.size - joined.size;
};

const baselineOf = ({ count, peak }: Headcount): number => Math.max(count, peak?.count ?? 0);

/** The end of a hold does not end the time in which earlier losses count. */
const recentPeak = ({ peak }: Headcount, nowMs: number): Headcount['peak'] =>
  nowMs < (peak?.untilMs ?? 0) ? peak : undefined;

/** A regular run ends the history. A hold keeps its baseline, but only as long as it lasts. */
const withHistoryEnded = (old: Headcount, nowMs: number): Headcount => {
  const peak = old.isHeld ? recentPeak(old, nowMs) : undefined;
  return peak === undefined ? old : { ...old, peak: { ...peak, untilMs: 0 } };
};

const isMassLoss = (old: Headcount, present: number): boolean => {
  const baseline = baselineOf(old);
  const missing = baseline - present;
  const isLarge = old.isHeld ? missing > baseline * missingShareMax : missing > present;
  return isLarge && missing >= lossMin && present < old.count;
};

export const isCompiledAfter = ({ draft }: NodeState, atMs = Infinity): boolean =>
  draft.atMs > atMs + compilationMsMax;

export const areProducersBack = (site: RerunSite, node: string, held: Headcount): boolean =>
  !isMassLoss(held, presentCount(site, node, held) ?? 0);

/** The headcount of an input that the node has not applied as it is now. */
const afterChange = (old: Headcount, present: number, nowMs: number): Headcount => {
  const { name, count, duringRun } = old;
  const peak = old.isHeld ? old.peak : recentPeak(old, nowMs);
  if (!isMassLoss({ ...old, peak }, present))
    return old.isHeld ? { name, count, peak: recentPeak(old, nowMs), duringRun } : old;
  return old.heldAtMs === undefined ? { ...old, peak, isHeld: true, heldAtMs: nowMs } : old;
};

/** The headcount of an input that the node has applied as it is now. */
const afterReading = (old: Headcount, present: number, state: NodeState, nowMs: number): Headcount => {
  if (old.count === present && old.isHeld === undefined) return old;
  const { name, duringRun } = old;
  const hasAcceptedLoss = old.isHeld === true && present < old.count;
  const peak = hasAcceptedLoss ? undefined : recentPeak(old, nowMs);
  const hasRerunLoweredIt = present < old.count && rerunAt(state, state.run.atMs) !== undefined;
  if (!hasRerunLoweredIt) return { name, count: present, peak, duringRun };
  return {
    name,
    count: present,
    peak: { count: Math.max(old.count, peak?.count ?? 0), untilMs: nowMs + lossWindowMs },
  };
};

/** Whether a collection or query may have lost rows. */
export const mayHaveLostRows = (site: RerunSite, node: string, { causes, unchecked }: Findings): boolean =>
  unchecked.some(
    (input) =>
      input.kind === 'question' && input.digest >= 0 && input.digest !== presentDigest(site, node, input),
  ) ||
  causes.some(
    ({ input, source }) =>
      input.kind === 'question' && (source === undefined || source.name === '' || !isPresent(source)),
  );

interface Subject {
  readonly node: string;
  /** Both are about the catalog that the node has applied. */
  readonly state: NodeState;
  readonly findings: Findings;
  /** `ended`: the state has just taken in a Puppet run with a new catalog. */
  readonly run: 'none' | 'running' | 'ended';
}

/** Deleted keys and rows without a node do not show afterwards how many a run has read, so that is noted while it lasts. */
const withRunNoted = (site: RerunSite, headcount: Headcount, present: number): Headcount => {
  const { name, count, isHeld, duringRun = isHeld ? 0 : count } = headcount;
  const answer = site.answers.get(name);
  const leavesNoTrace =
    name !== allNodes &&
    (answer === undefined || (answer.anonymousRows !== undefined && !answer.hasAddedNames));
  const isNotable = isHeld === true || leavesNoTrace || present > notableGrowth * duringRun;
  return isNotable && present > duringRun && present >= lossMin
    ? { ...headcount, duringRun: present }
    : headcount;
};

const updated = (
  site: RerunSite,
  { node, state, findings, run }: Subject,
  nowMs: number,
): NodeState['headcounts'] => {
  const headcounts = new Map(state.headcounts?.map((headcount) => [headcount.name, headcount]));
  const isRegularRun =
    run !== 'none' && rerunAt(state, run === 'ended' ? state.run.atMs : nowMs) === undefined;
  let hasChanged = false;
  const update = (name: string, next: (old: Headcount | undefined, present: number) => Headcount): void => {
    const old = headcounts.get(name);
    const counted = old ?? kindOfCount(site, name);
    const present = presentCount(site, node, counted);
    if (present === undefined) return;
    const found = run === 'running' ? withRunNoted(site, next(old, present), present) : next(old, present);
    const { isOfAddedNames } = counted;
    const headcount = found.isOfAddedNames === isOfAddedNames ? found : { ...found, isOfAddedNames };
    const kept =
      baselineOf(headcount) >= lossMin || headcount.duringRun !== undefined ? headcount : undefined;
    if (kept === old) return;
    hasChanged = true;
    if (kept === undefined) headcounts.delete(name);
    else headcounts.set(name, kept);
  };
  for (const stored of isRegularRun ? headcounts.values() : []) {
    const ended = withHistoryEnded(stored, nowMs);
    hasChanged ||= ended !== stored;
    headcounts.set(stored.name, ended);
  }
  for (const input of state.inputs) {
    const stored = headcounts.get(input.name);
    if (stored !== undefined && stored.isOfAddedNames !== kindOfCount(site, input.name).isOfAddedNames) {
      const isApplied = input.digest === presentDigest(site, node, input);
      // The answer is in the format without added names, whose rows cannot show that the nodes are back.
      if (!isApplied && stored.isOfAddedNames && stored.isHeld) continue;
      if (isApplied && run !== 'running' && nowMs >= (stored.peak?.untilMs ?? 0))
        hasChanged = headcounts.delete(input.name);
    }
    if (input.kind !== 'key')
      update(input.name, (old, present) => {
        const { name } = input;
        if (input.digest === presentDigest(site, node, input)) {
          // The run in progress may have read more than the catalog before it.
          if (run === 'running' && old !== undefined && !old.isHeld && present < old.count) return old;
          return afterReading(old ?? { name, count: present }, present, state, nowMs);
        }
        if (old !== undefined && run !== 'ended') return afterChange(old, present, nowMs);
        const change = findings.changed.find((one) => one.input === input);
        const count = Math.max(old?.count ?? 0, present + netDepartures(change, state));
        return afterChange({ ...old, name, count }, present, nowMs);
      });
  }
  if (state.inputs.some(({ kind }) => kind === 'question'))
    update(allNodes, (old, present) => {
      const fresh = { name: allNodes, count: present };
      if (old === undefined) return fresh;
      const hasLostRows = mayHaveLostRows(site, node, findings);
      const isHoldOver = old.isHeld === true && !hasLostRows;
      const isApplied = site.puppetDbProblem === undefined && isCompiledAfter(state, site.inactiveListedAtMs);
      // Between runs the count stays, or each new node would cause a write for every other.
      if (run === 'ended' && (isApplied || present >= old.count)) return fresh;
      // These nodes may have left after the compilation, as the first of many.
      if (run === 'ended' && (isHoldOver || afterChange(old, present, nowMs).isHeld === undefined))
        return { ...fresh, peak: { count: old.count, untilMs: nowMs + lossWindowMs } };
      if (hasLostRows) return afterChange(old, present, nowMs);
      return old.isHeld ? { name: allNodes, count: old.count, peak: recentPeak(old, nowMs) } : old;
    });
  return hasChanged ? [...headcounts.values()] : state.headcounts;
};

/** The node's headcounts as they should be now. Returns those of the state itself if they are. */
export const headcountsOf = (
  site: RerunSite,
  node: SiteNode,
  state: NodeState,
  nowMs: number,
): NodeState['headcounts'] => {
  const run = busyUntilMs(node) > nowMs ? 'running' : 'none';
  return updated(
    site,
    { node: node.name, state: asApplied(state), findings: unappliedFindingsOf(site, node), run },
    nowMs,
  );
};

/** For a run without a catalog, or without a draft. What it may have read must not be credited to the next run. */
export const headcountsAfterUnknownRun = (
  { headcounts }: NodeState,
  hasCatalog: boolean,
): NodeState['headcounts'] =>
  headcounts?.map(({ duringRun = 0, ...old }) =>
    hasCatalog ? { ...old, count: Math.max(old.count, duringRun) } : old,
  );

/** For a state that has just taken in a new catalog. Only a loss from before its compilation is applied. A regular run also ends the history. */
export const headcountsAfterRun = (
  site: RerunSite,
  node: string,
  state: NodeState,
  { isDraftLate, nowMs }: { readonly isDraftLate: boolean; readonly nowMs: number },
): NodeState['headcounts'] => {
  const names = new Set(
    state.inputs.flatMap(({ kind, name }) => (kind === 'question' ? [name, allNodes] : name)),
  );
  const isRerun = rerunAt(state, state.run.atMs) !== undefined;
  const findings = unappliedFindings(site, node, state);
  const headcounts = (state.headcounts ?? [])
    .filter(({ name }) => names.has(name))
    .map(({ duringRun = 0, ...old }): Headcount => {
      const { name, isHeld, heldAtMs, isOfAddedNames } = old;
      // While the service is down, the producers may have returned unseen. Only the run's digest then shows that it has applied the loss.
      const isWatched = site.puppetDbProblem === undefined || (name !== allNodes && !site.answers.has(name));
      // So it is after a late draft, because `duringRun` has ended with the run.
      const hasAppliedLoss =
        (isWatched && !isDraftLate && isCompiledAfter(state, heldAtMs)) ||
        (name === allNodes && isHeld === true && !isRerun && !mayHaveLostRows(site, node, findings));
      if (hasAppliedLoss) return { name, count: duringRun, isOfAddedNames };
      const count = Math.max(old.count, duringRun);
      return isRerun || isHeld ? { ...old, count } : { name, count, isOfAddedNames };
    });
  return updated(site, { node, state: { ...state, headcounts }, findings, run: 'ended' }, nowMs);
};

/** Describes the loss for which the node is held, if there is one. */
export const massLossText = (
  site: RerunSite,
  node: string,
  headcounts: NodeState['headcounts'],
): string | undefined => {
  const held = headcounts?.filter(({ isHeld }) => isHeld) ?? [];
  const loss = held.find(({ name }) => name !== allNodes) ?? held[0];
  if (loss === undefined) return undefined;
  const { name } = loss;
  const present = presentCount(site, node, loss) ?? 'an unknown number';
  if (name === allNodes) return `PuppetDB has ${present} of its ${baselineOf(loss)} active nodes left`;
  const label = labelOf(site, { kind: site.questions.has(name) ? 'question' : 'pattern', name });
  return `${label} has ${present} of its ${baselineOf(loss)} producers left`;
};
