/**
 * Spreads a change over its consumers in stages, and stops it if it breaks them.
 *
 * A group is a set of nodes that one change has outdated. The change may run on one node of a group, and on one more for each that has
 * applied it without harm. The nodes that are running it or were broken by it are never more than half of the group, or one node.
 *
 * These limits apply to all consumers of the change, and again to the narrower groups of those that share a part of it, an input, or all
 * kinds of inputs. So two load balancers do not run together just because a monitoring server has gone first.
 */
import { nodeNamesText } from '../plans/index.ts';
import { nodesThatApplied, type Audiences } from './audiences.ts';
import { failureText, suspectsOf } from './breakage.ts';
import { kindOfInput, type Cause } from './causes.ts';
import { findingsOf } from './findings.ts';
import { healthLevels, type NodeState, type Suspect } from './node-state.ts';
import { isStateBehind } from './next-state.ts';
import { busyUntilMs, isReachable, isRerunning } from './puppet-runs.ts';
import type { RerunSite, SiteNode } from './site.ts';
import { status, type RerunStatus } from './rerun-status.ts';

/** A Puppet run stops holding up the others after twice the time of the node's last run, within these limits. */
const slowRunMs = { min: 3 * 60_000, max: 15 * 60_000 };

interface Group {
  /** The `change` or `part` under which `NodeState.applied` lists it. */
  readonly appliedId: number;
  /** Whether a node that has applied the change, or was broken by it, is one of the group. */
  readonly includes: (node: SiteNode) => boolean;
  readonly outdated: Set<SiteNode>;
  /** The outdated nodes on which Puppet is running, with the time at which each is no longer waited for. */
  readonly running: Map<SiteNode, number>;
  sinceMs: number;
  /** The nodes that have applied the change without harm. Counted on first use. */
  passedCount?: number;
}

/** A node that a change has broken. */
interface Victim {
  readonly node: SiteNode;
  readonly state: NodeState;
  readonly atMs: number;
  readonly suspects: readonly Suspect[];
}

const hasPassed = ({ state }: SiteNode): boolean =>
  state !== undefined && state.broken === undefined && state.health !== healthLevels.noNewCatalog;

/** Until when the others wait for the result of the node's present Puppet run or rerun. 0 if it has none. */
const awaitedUntilMs = (site: RerunSite, node: SiteNode, nowMs: number): number => {
  const { state, runs, drafts } = node;
  if (state === undefined) return 0;
  // Its result is about to be recorded.
  if (isStateBehind(site, node)) return Infinity;
  const run = runs.findLast(({ isRunning }) => isRunning);
  const patienceMs = Math.min(
    slowRunMs.max,
    Math.max(slowRunMs.min, 2 * (state.run.atMs - state.draft.atMs)),
  );
  if (run !== undefined) return run.atMs + patienceMs;
  if (node.isOffline === true) return 0;
  const busyMs = busyUntilMs(node);
  if (busyMs > nowMs) return isRerunning(node) ? (drafts[0]?.atMs ?? 0) + patienceMs : busyMs;
  return isRerunning(node) ? (state.rerun?.atMs ?? 0) + patienceMs : 0;
};

const matches = (suspect: Suspect, { change, source, input }: Cause): boolean =>
  suspect.change === change || suspect.source === (source?.name ?? input.name);

export class Stages {
  readonly #site: RerunSite;
  readonly #audiences: Audiences;
  readonly #nowMs: number;
  readonly #groups = new Map<string, Group>();
  readonly #victims: Victim[] = [];
  readonly #signatures = new Map<SiteNode, string>();

  /** `nodes` must include all that are outdated. */
  constructor(site: RerunSite, audiences: Audiences, nodes: Iterable<SiteNode>, nowMs: number) {
    this.#site = site;
    this.#audiences = audiences;
    this.#nowMs = nowMs;
    for (const node of nodes) this.#addOutdated(node);
    for (const node of site.broken) this.#addVictim(node);
  }

  /** Why the node's rerun for these causes may not start yet. */
  obstacle(node: SiteNode, causes: readonly Cause[]): RerunStatus | undefined {
    return this.#damageStatus(node) ?? this.#stagedStatus(node, causes);
  }

  /** Counts a rerun that is about to start. */
  start(node: SiteNode): void {
    for (const cause of this.#stagedCauses(node))
      for (const group of this.#groupsOf(node, cause)) group.running.set(node, this.#nowMs + slowRunMs.min);
  }

  #stagedCauses(node: SiteNode): readonly Cause[] {
    const { causes } = findingsOf(this.#site, node);
    return node.isAwaited === true ? causes : causes.filter((cause) => !this.#audiences.isCrowded(cause));
  }

  #addOutdated(node: SiteNode): void {
    const causes = this.#stagedCauses(node);
    if (causes.length === 0) return;
    const untilMs = awaitedUntilMs(this.#site, node, this.#nowMs);
    const isRunning = untilMs > this.#nowMs;
    if (!isRunning && !isReachable(this.#site, node)) return;
    for (const cause of causes)
      for (const group of this.#groupsOf(node, cause)) {
        group.outdated.add(node);
        group.sinceMs = Math.max(group.sinceMs, cause.sinceMs);
        if (isRunning) group.running.set(node, untilMs);
      }
  }

  #addVictim(node: SiteNode): void {
    const { state } = node;
    if (state?.broken === undefined) return;
    const suspects = suspectsOf(this.#site, state, state.broken).filter((suspect) =>
      this.#isPlausible(suspect),
    );
    if (suspects.length > 0) this.#victims.push({ node, state, atMs: state.broken.atMs, suspects });
  }

  /** Among very many regular runs, some fail for other reasons. A change that most of them have survived is not to blame. */
  #isPlausible({ part }: Suspect): boolean {
    const nodes = this.#site.appliedBy.get(part) ?? new Set();
    const isLarge = this.#audiences.isCrowded({ part }) || nodes.size > this.#site.settings.consumersMax;
    if (!isLarge) return true;
    let brokenCount = 0;
    for (const node of this.#site.broken) if (nodes.has(node)) brokenCount += 1;
    return 2 * brokenCount >= nodes.size;
  }

  #signatureOf(node: SiteNode): string {
    const signature =
      this.#signatures.get(node) ??
      [...new Set(node.state?.inputs.map((input) => kindOfInput(this.#site, input)))].sort().join('\n');
    this.#signatures.set(node, signature);
    return signature;
  }

  /** The first group has all consumers of the change. */
  #groupsOf(node: SiteNode, { change, part, input }: Cause): readonly Group[] {
    const signature = this.#signatureOf(node);
    const consumers = this.#site.inputs.get(input)?.consumers;
    const kind = kindOfInput(this.#site, input);
    return [
      this.#group(`${change}`, change, () => true),
      this.#group(`${part}`, part, (other) => this.#signatureOf(other).split('\n').includes(kind)),
      this.#group(`${part} input ${input.name}`, part, ({ name }) => consumers?.has(name) === true),
      this.#group(`${change} peers ${signature}`, change, (other) => this.#signatureOf(other) === signature),
    ];
  }

  #group(key: string, appliedId: number, includes: Group['includes']): Group {
    const group = this.#groups.get(key) ?? {
      appliedId,
      includes,
      outdated: new Set(),
      running: new Map(),
      sinceMs: 0,
    };
    this.#groups.set(key, group);
    return group;
  }

  #passedCount(group: Group): number {
    group.passedCount ??= [...nodesThatApplied(this.#site, group.appliedId, group.sinceMs)].filter(
      (node) => hasPassed(node) && !group.outdated.has(node) && group.includes(node),
    ).length;
    return group.passedCount;
  }

  /** How many of the group may be running the change or be broken by it. */
  #halfOf(group: Group, broken: readonly SiteNode[]): number {
    const size =
      group.outdated.size +
      this.#passedCount(group) +
      broken.filter((node) => !group.outdated.has(node)).length;
    return Math.max(1, Math.floor(size / 2));
  }

  #waitingStatus({ running }: Group, why: string): RerunStatus {
    const names = nodeNamesText(new Set([...running.keys()].map(({ name }) => name)));
    return status('staged', `waiting for ${names}, ${why}`, Math.min(...running.values()));
  }

  #stagedStatus(node: SiteNode, causes: readonly Cause[]): RerunStatus | undefined {
    for (const cause of causes)
      for (const group of this.#groupsOf(node, cause)) {
        const runningCount = group.running.size;
        if (runningCount === 0) continue;
        if (runningCount > this.#passedCount(group) || runningCount >= this.#halfOf(group, []))
          return this.#waitingStatus(group, 'because a change reaches its consumers in stages');
      }
    return undefined;
  }

  /** The nodes that were broken by a change which this node's rerun would apply, by its cause. */
  #victimsByCause(
    node: SiteNode,
    { draft, resumedAtMs = 0 }: NodeState,
  ): ReadonlyMap<Cause, readonly Victim[]> {
    const { changed, causes } = findingsOf(this.#site, node);
    const ownSuspects = this.#victims.find((victim) => victim.node === node)?.suspects ?? [];
    const victimsByCause = new Map<Cause, Victim[]>();
    for (const victim of this.#victims) {
      // The node has run since, or an operator has accepted the risk.
      if (victim.atMs < Math.max(draft.atMs, resumedAtMs + 1)) continue;
      const suspected = new Set([
        ...causes.filter((cause) => victim.suspects.some((suspect) => matches(suspect, cause))),
        ...changed.flatMap(({ causeOf }) => victim.suspects.flatMap(({ source }) => causeOf(source) ?? [])),
      ]);
      const canTryFix = isReachable(this.#site, victim.node) && victim.node.pausedBy === undefined;
      for (const cause of suspected) {
        // A node that the change has broken has nothing to lose, and shows whether the change has been fixed.
        if (ownSuspects.some((suspect) => matches(suspect, cause))) continue;
        if (!canTryFix && cause.atMs > victim.atMs) continue;
        victimsByCause.set(cause, [...(victimsByCause.get(cause) ?? []), victim]);
      }
    }
    return victimsByCause;
  }

  #damageStatus(node: SiteNode): RerunStatus | undefined {
    if (node.state === undefined || this.#victims.length === 0) return undefined;
    const { failuresMax } = this.#site.settings;
    let waiting: RerunStatus | undefined;
    for (const [cause, victims] of this.#victimsByCause(node, node.state)) {
      if (victims.length >= failuresMax) return this.#badChangeStatus(cause, victims);
      if (this.#audiences.isCrowded(cause)) continue;
      for (const group of this.#groupsOf(node, cause)) {
        const broken = victims.map((victim) => victim.node).filter(group.includes);
        if (broken.length === 0) continue;
        const limit = Math.min(failuresMax, this.#halfOf(group, broken));
        if (broken.length >= limit) return this.#badChangeStatus(cause, victims);
        if (new Set([...broken, ...group.running.keys()]).size >= limit)
          waiting ??= this.#waitingStatus(group, 'because the change has already broken a node');
      }
    }
    return waiting;
  }

  #badChangeStatus({ producers }: Cause, victims: readonly Victim[]): RerunStatus {
    const sorted = victims.toSorted((one, other) => one.atMs - other.atMs);
    const names = nodeNamesText(new Set(sorted.map(({ node }) => node.name)));
    const by = producers.length > 0 ? ` by ${nodeNamesText(new Set(producers))}` : '';
    const error = sorted[0] === undefined ? '' : failureText(this.#site, sorted[0].state);
    return status('bad_change', `stopped, because Puppet failed on ${names} after the change${by}${error}`);
  }
}
