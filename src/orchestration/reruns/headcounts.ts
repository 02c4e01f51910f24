/**
 * Notices that an input has lost most of its producers, as when PuppetDB comes back empty or many nodes expire together.
 *
 * Deleted keys leave no trace in the store, so each node's state records how many producers it last saw. The state also records the hold,
 * which lasts until nearly all of them are back.
 */
import { nodeOfKey } from '../../protocol/keys/index.ts';
import type { InputChange } from './causes.ts';
import { absentDigest, labelOf, presentDigest } from './compare.ts';
import type { Findings } from './findings.ts';
import { rerunAt, type Headcount, type NodeState } from './node-state.ts';
import type { KeySource, PresentInput } from './present-inputs.ts';
import type { Input, Source } from './records.ts';
import type { RerunSite } from './site.ts';

/** Losses count together as long as they are at most this far apart. */
const lossWindowMs = 10 * 60_000;
/** One producer may always leave. */
const lossMin = 2;
/** A hold ends when all are back but this share, or but one. */
const missingShareMax = 0.1;
/** The headcount of PuppetDB as a whole. It protects inputs that have a single producer. */
const allNodes = '';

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

/** Undefined if there is no reliable answer. Rows that name no node each count as a producer. */
const presentCount = (site: RerunSite, node: string, name: string): number | undefined => {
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

/** The headcount of an input that the node's last run has not seen as it is now. */
const afterChange = (old: Headcount, present: number, nowMs: number): Headcount => {
  const hasPeak = old.isHeld === true || nowMs < (old.peak?.untilMs ?? 0);
  const headcount = { name: old.name, count: old.count, peak: hasPeak ? old.peak : undefined };
  const baseline = baselineOf(headcount);
  const missing = baseline - present;
  const isMassLoss = old.isHeld ? missing > baseline * missingShareMax : missing > present;
  const isHeld = isMassLoss && missing >= lossMin && present < old.count;
  if (isHeld === (old.isHeld === true)) return old;
  return isHeld ? { ...headcount, isHeld } : { name: old.name, count: old.count };
};

/** The headcount of an input that the node's last run has seen as it is now. */
const afterReading = (old: Headcount, present: number, state: NodeState, nowMs: number): Headcount => {
  if (old.count === present && old.isHeld === undefined) return old;
  const { name } = old;
  const peak = nowMs < (old.peak?.untilMs ?? 0) ? old.peak : undefined;
  const hasRerunLoweredIt = present < old.count && rerunAt(state, state.run.atMs) !== undefined;
  if (!hasRerunLoweredIt) return { name, count: present, peak };
  return {
    name,
    count: present,
    peak: { count: Math.max(old.count, peak?.count ?? 0), untilMs: nowMs + lossWindowMs },
  };
};

/** Whether a collection or query may have lost rows. */
const hasLostRows = ({ causes }: Findings): boolean =>
  causes.some(
    ({ input, source }) =>
      input.kind === 'question' && (source === undefined || source.name === '' || !isPresent(source)),
  );

interface Subject {
  readonly name: string;
  readonly state: NodeState;
  readonly findings: Findings;
  /** The state has just taken in a Puppet run with a new catalog. */
  readonly isNewRun?: boolean;
}

/** The node's headcounts as they should be now. Returns those of the state itself if they are. */
export const headcountsOf = (site: RerunSite, subject: Subject, nowMs: number): NodeState['headcounts'] => {
  const { name: node, state, findings, isNewRun = false } = subject;
  const stored = state.headcounts ?? [];
  const headcounts = new Map(stored.map((headcount) => [headcount.name, headcount]));
  let hasChanged = false;
  const update = (name: string, next: (old: Headcount | undefined, present: number) => Headcount): void => {
    const present = presentCount(site, node, name);
    if (present === undefined) return;
    const old = headcounts.get(name);
    const headcount = next(old, present);
    const kept = baselineOf(headcount) >= lossMin ? headcount : undefined;
    if (kept === old) return;
    hasChanged = true;
    if (kept === undefined) headcounts.delete(name);
    else headcounts.set(name, kept);
  };
  const updateInput = (input: Input): void =>
    update(input.name, (old, present) => {
      const { name } = input;
      if (input.digest === presentDigest(site, node, input))
        return afterReading(old ?? { name, count: present }, present, state, nowMs);
      if (old !== undefined && !isNewRun) return afterChange(old, present, nowMs);
      const change = findings.changed.find((one) => one.input === input);
      const count = Math.max(old?.count ?? 0, present + netDepartures(change, state));
      return afterChange({ ...old, name, count }, present, nowMs);
    });

  for (const input of state.inputs) if (input.kind !== 'key') updateInput(input);
  if (state.inputs.some(({ kind }) => kind === 'question'))
    update(allNodes, (old, present) => {
      if (old !== undefined && hasLostRows(findings)) return afterChange(old, present, nowMs);
      // Between runs the count stays, or each new node would cause a write for every other.
      return old === undefined || isNewRun || old.isHeld ? { name: allNodes, count: present } : old;
    });
  return hasChanged ? [...headcounts.values()] : state.headcounts;
};

/** What remains after a run with a new catalog. A regular run has applied any loss, so its hold and history end. */
export const headcountsAfterRun = (
  before: NodeState,
  inputs: readonly Input[],
  isRerun: boolean,
): readonly Headcount[] => {
  const names = new Set([allNodes, ...inputs.map(({ name }) => name)]);
  const kept = (before.headcounts ?? []).filter(
    ({ name, isHeld }) => names.has(name) && isHeld === undefined,
  );
  return isRerun ? kept : kept.map(({ name, count }) => ({ name, count }));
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
  const present = presentCount(site, node, name) ?? 'an unknown number';
  if (name === allNodes) return `PuppetDB has ${present} of its ${baselineOf(loss)} active nodes left`;
  const label = labelOf(site, { kind: site.questions.has(name) ? 'question' : 'pattern', name });
  return `${label} has ${present} of its ${baselineOf(loss)} producers left`;
};
