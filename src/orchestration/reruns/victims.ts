/**
 * Decides whom a broken node warns, and of which changes.
 *
 * A victim warns the consumers that have not applied what it has. It warns of its suspects, and of the later changes of their producers and
 * inputs, because only its recovery shows that one of those is the fix.
 */
import type { Audiences } from './audiences.ts';
import { isReplaced, presentSourceOf, suspectsOf } from './blame.ts';
import { kindOfInput, type Cause } from './causes.ts';
import { absentDigest } from './compare.ts';
import { sumOfDigests } from './digests.ts';
import { unappliedFindingsOf } from './findings.ts';
import { asApplied, type Breakage, type NodeState, type Suspect } from './node-state.ts';
import { planHoldOf } from './plan-holds.ts';
import { isReachable } from './puppet-runs.ts';
import type { RerunSite, SiteNode } from './site.ts';
import { withFittedInputs } from './steady-questions.ts';

export interface Victim {
  readonly node: SiteNode;
  readonly state: NodeState;
  readonly breakage: Breakage;
  readonly suspects: readonly Suspect[];
  /** The patterns from which a suspected key has gone without a trace. Any change of theirs may include that deletion. */
  readonly untracedPatterns: ReadonlySet<string>;
  /** Some of the suspects have changed again. */
  readonly mayBeFixed: boolean;
}

/** Among very many regular runs, some fail for other reasons. A change that most of them have survived is not to blame. */
const isPlausible = (site: RerunSite, audiences: Audiences, { part }: Suspect): boolean => {
  const nodes = site.appliedBy.get(part) ?? new Set();
  const isLarge = audiences.wasCrowded(part) || nodes.size > site.settings.consumersMax;
  if (!isLarge) return true;
  let brokenCount = 0;
  for (const node of site.broken) if (nodes.has(node)) brokenCount += 1;
  return 2 * brokenCount >= nodes.size;
};

/** Whether a rerun of the victim can show if a later change is the fix. */
const canTry = (site: RerunSite, node: SiteNode, { hold, rerun, run }: NodeState): boolean => {
  // As when the agent is disabled.
  const wasSkipped = rerun?.end !== undefined && run.atMs < rerun.atMs;
  const isHeld = (node.pausedBy ?? hold ?? planHoldOf(site, node)) !== undefined;
  return isReachable(site, node) && node.relay?.acceptsAgent === true && !isHeld && !wasSkipped;
};

const untracedPatternsOf = (site: RerunSite, suspects: readonly Suspect[]): ReadonlySet<string> =>
  new Set(
    suspects
      .filter(({ input = '', source }) => !site.questions.has(input) && !source.includes('*'))
      .flatMap(({ source }) => site.inputs.patternsWithout(source)),
  );

export const victimsOf = (site: RerunSite, audiences: Audiences): readonly Victim[] =>
  [...site.broken].flatMap((node) => {
    const { isOffline = false } = node;
    // Other nodes' states can be fitted to a new kind of answer before this one is.
    const state = node.state && withFittedInputs(site, node.state);
    return [state?.broken, isOffline ? state?.vanished : undefined].flatMap((breakage) => {
      if (state === undefined || breakage === undefined) return [];
      const all = suspectsOf(site, state, breakage).filter((one) => isPlausible(site, audiences, one));
      const unchanged = all.filter((suspect) => !isReplaced(site, suspect, breakage));
      // Nobody waits for a victim that cannot try the fix.
      const suspects = canTry(site, node, state) ? all : unchanged;
      if (suspects.length === 0 && breakage.blameAfterMs === undefined) return [];
      const mayBeFixed =
        unchanged.length < all.length ||
        all.some((one) => (presentSourceOf(site, one)?.atMs ?? 0) > breakage.atMs);
      const untracedPatterns = untracedPatternsOf(site, suspects);
      return { node, state, breakage, suspects, untracedPatterns, mayBeFixed };
    });
  });

/** A failed compilation changes nothing on the node, whereas a failed restart probably leaves a service down. */
const harmOf = ({ isUnapplied, isRefresh }: Breakage): number => (isUnapplied ? 1 : isRefresh ? 3 : 2);

const warns = (victim: Victim, node: SiteNode, state: NodeState): boolean => {
  const { breakage } = victim;
  if (victim.node === node || breakage.atMs <= (state.resumedAtMs ?? 0)) return false;
  if (breakage.atMs < asApplied(state).draft.atMs) return false;
  if (state.broken === undefined || breakage !== victim.state.broken) return true;
  // The node with the least to lose tries first, and of equal ones the last to fail. So victims cannot deadlock.
  const [ownHarm, harm] = [harmOf(state.broken), harmOf(breakage)];
  return ownHarm === harm ? !victim.mayBeFixed && breakage.atMs > state.run.atMs : ownHarm < harm;
};

/** A victim whose suspects are still unknown, and may be among the changes that the node's rerun would apply. */
export const unjudgedVictim = (
  site: RerunSite,
  victims: readonly Victim[],
  node: SiteNode,
): Victim | undefined => {
  const { state } = node;
  return victims.find((victim) => {
    if (state === undefined || victim.breakage.blameAfterMs === undefined) return false;
    const kinds = new Set(state.inputs.map((input) => kindOfInput(site, input)));
    const isShared = victim.breakage.inputs?.some((input) => kinds.has(kindOfInput(site, input)));
    return isShared === true && warns(victim, node, state);
  });
};

/** Whether the node shares a suspected input with the victim, and has an older state of it. That needs no trace of the change. */
const isBehind = (site: RerunSite, victim: Victim, node: string, state: NodeState): boolean => {
  const { inputs, draft } = asApplied(state);
  const { inputs: readings, compiledAtMs = Infinity } = victim.breakage;
  if (draft.atMs > compiledAtMs) return false;
  return inputs.some(({ name, digest }) => {
    if (victim.suspects.every(({ input }) => input !== name)) return false;
    const read =
      readings?.find((one) => one.name === name)?.read ??
      victim.state.inputs.find((one) => one.name === name)?.digest;
    const withOwnExports = (owner: string, others: number): number =>
      sumOfDigests([others, site.answers.get(name)?.digestByNode?.get(owner) ?? absentDigest]);
    return read === undefined || withOwnExports(node, digest) !== withOwnExports(victim.node.name, read);
  });
};

const matches = (suspect: Suspect, { change, source, input }: Cause): boolean =>
  suspect.change === change || suspect.source === (source?.name ?? input.name);

/** The victims of the changes that the node's rerun would apply, by cause. */
export const victimsByCause = (
  site: RerunSite,
  victims: readonly Victim[],
  node: SiteNode,
): ReadonlyMap<Cause, readonly Victim[]> => {
  const found = new Map<Cause, Victim[]>();
  const { state } = node;
  if (state === undefined) return found;
  const { changed, causes } = unappliedFindingsOf(site, node);
  for (const victim of victims.filter((one) => warns(one, node, state))) {
    const { suspects, untracedPatterns } = victim;
    const suspected = new Set([
      ...causes.filter((cause) => suspects.some((suspect) => matches(suspect, cause))),
      ...causes.filter(({ input }) => untracedPatterns.has(input.name)),
      ...changed.flatMap(({ causeOf }) => suspects.flatMap(({ source }) => causeOf(source) ?? [])),
    ]);
    if (suspected.size === 0 && isBehind(site, victim, node.name, state))
      for (const cause of causes)
        if (site.inputs.get(cause.input)?.consumers.has(victim.node.name) === true) suspected.add(cause);
    for (const cause of suspected) {
      const others = (found.get(cause) ?? []).filter((other) => other.node !== victim.node);
      found.set(cause, [...others, victim]);
    }
  }
  return found;
};
