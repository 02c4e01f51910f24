/**
 * Spreads a change over its consumers in stages, and stops it if it breaks them.
 *
 * A group is a set of nodes that one change has outdated. The change may run on one node of a group, and on one more for each that has
 * applied it without harm. The nodes that are running it or were broken by it are never more than half of the group, or one node.
 *
 * These limits apply to all consumers of the change, and again to the narrower groups of those that share a part of it, an input, or all
 * kinds of inputs. So two load balancers do not run together just because a monitoring server has gone first.
 *
 * Changes overlap and are reverted, so whatever their reasons, no rerun starts while half of the consumers of its input are running Puppet.
 */
import { nodeNamesText, runHeartbeatMs } from '../plans/model/index.ts';
import { nodesThatApplied, type Audiences } from './audiences.ts';
import { failureText } from './breakage.ts';
import { kindOfInput, type Cause } from './causes.ts';
import { findingsOf, unappliedFindingsOf } from './findings.ts';
import { healthLevels } from './node-state.ts';
import { isStateBehind } from './next-state.ts';
import { busyUntilMs, isReachable, isRerunning } from './puppet-runs.ts';
import type { RerunSite, SiteNode } from './site.ts';
import { status, type RerunStatus } from './rerun-status.ts';
import { unjudgedVictim, victimsByCause, victimsOf, type Victim } from './victims.ts';

/** A Puppet run stops holding up the others after twice the time of the node's last run, within these limits. */
const slowRunMs = { min: runHeartbeatMs.first, max: runHeartbeatMs.last };
const heartbeatValidMs = 1.5 * runHeartbeatMs.interval;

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

const hasPassed = ({ state }: SiteNode): boolean =>
  state !== undefined && state.broken === undefined && state.health !== healthLevels.noNewCatalog;

/** Until when the others wait for the result of the node's present Puppet run or rerun. 0 if it has none. */
const awaitedUntilMs = (site: RerunSite, node: SiteNode, nowMs: number): number => {
  const { state, runs, drafts } = node;
  if (state === undefined) return 0;
  // Its result is about to be recorded.
  if (isStateBehind(site, node)) return Infinity;
  if (node.isOffline === true) return 0;
  const run = runs.findLast(({ isRunning }) => isRunning);
  const hasBegun = run !== undefined || (drafts[0]?.revision ?? 0) > state.run.revision;
  const untilMsFrom = (startMs = 0): number => {
    const latestMs = startMs + slowRunMs.max;
    const slowAtMs = startMs + Math.max(slowRunMs.min, 2 * (state.run.atMs - state.draft.atMs));
    const { sessionGraceMs = 0, heardAtMs = 0 } = node.relay ?? {};
    const isMerelySlow = heardAtMs >= slowAtMs && nowMs < heardAtMs + heartbeatValidMs;
    if (isMerelySlow || !hasBegun) return Math.min(latestMs, slowAtMs);
    // A change may have cut the node off, which shows only when its session expires.
    return Math.min(latestMs, Math.max(slowAtMs, heardAtMs + slowRunMs.min) + sessionGraceMs);
  };
  if (run !== undefined) return untilMsFrom(run.atMs);
  const busyMs = busyUntilMs(node);
  if (busyMs > nowMs) return isRerunning(node) ? untilMsFrom(drafts[0]?.atMs) : busyMs;
  return isRerunning(node) ? untilMsFrom(state.rerun?.atMs) : 0;
};

export class Stages {
  readonly #site: RerunSite;
  readonly #audiences: Audiences;
  readonly #nowMs: number;
  readonly #groups = new Map<string, Group>();
  readonly #victims: readonly Victim[];
  /** Like `Group.running`, for the whole site. */
  readonly #running = new Map<SiteNode, number>();
  readonly #signatures = new Map<SiteNode, string>();

  /** `nodes` must include all that are outdated or running. */
  constructor(site: RerunSite, audiences: Audiences, nodes: Iterable<SiteNode>, nowMs: number) {
    this.#site = site;
    this.#audiences = audiences;
    this.#nowMs = nowMs;
    this.#victims = victimsOf(site, audiences);
    for (const node of nodes) {
      const untilMs = awaitedUntilMs(site, node, nowMs);
      if (untilMs > nowMs) this.#running.set(node, untilMs);
      this.#addOutdated(node);
    }
  }

  /** Why the node's rerun for these causes may not start yet. */
  obstacle(node: SiteNode, causes: readonly Cause[]): RerunStatus | undefined {
    return this.damageStatus(node) ?? this.#stagedStatus(node, causes) ?? this.#busyPeersStatus(node, causes);
  }

  /** Counts a rerun that is about to start. */
  start(node: SiteNode): void {
    const untilMs = this.#nowMs + slowRunMs.min;
    this.#running.set(node, untilMs);
    for (const cause of this.#stagedCauses(node))
      for (const group of this.#groupsOf(node, cause)) group.running.set(node, untilMs);
  }

  #stagedCauses(node: SiteNode): readonly Cause[] {
    // A node that cannot be rerun still applies the changes in its regular run.
    const isHeldButRunning = node.state?.hold !== undefined && this.#running.has(node);
    const { causes } = isHeldButRunning
      ? unappliedFindingsOf(this.#site, node)
      : findingsOf(this.#site, node);
    return node.isAwaited === true ? causes : causes.filter((cause) => !this.#audiences.isCrowded(cause));
  }

  #addOutdated(node: SiteNode): void {
    const untilMs = this.#running.get(node);
    if (untilMs === undefined && !isReachable(this.#site, node)) return;
    for (const cause of this.#stagedCauses(node))
      for (const group of this.#groupsOf(node, cause)) {
        group.outdated.add(node);
        group.sinceMs = Math.max(group.sinceMs, cause.sinceMs);
        if (untilMs !== undefined) group.running.set(node, untilMs);
      }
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

  #waitingStatus({ running }: Pick<Group, 'running'>, why: string): RerunStatus {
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

  /** Whether one more would be over half of these consumers. It counts only as far as it must. */
  #isHalfRunning(
    consumers: Iterable<string>,
    isPeer: (node: SiteNode) => boolean,
    runningCount: number,
  ): boolean {
    let count = 0;
    for (const name of consumers) {
      const node = this.#site.nodes.get(name);
      const isUp = node !== undefined && (isReachable(this.#site, node) || this.#running.has(node));
      if (isUp && isPeer(node) && (count += 1) >= 2 * (runningCount + 1)) return false;
    }
    return true;
  }

  #busyPeersStatus(node: SiteNode, causes: readonly Cause[]): RerunStatus | undefined {
    const hasSameInputs = (other: SiteNode): boolean => this.#signatureOf(other) === this.#signatureOf(node);
    for (const present of new Set(causes.flatMap(({ input }) => this.#site.inputs.get(input) ?? [])))
      for (const isPeer of [(): boolean => true, hasSameInputs]) {
        const running = [...this.#running].filter(
          ([other]) => present.consumers.has(other.name) && isPeer(other),
        );
        if (running.length > 0 && this.#isHalfRunning(present.consumers, isPeer, running.length))
          return this.#waitingStatus(
            { running: new Map(running) },
            'because at most half of the consumers of an input run at once',
          );
      }
    return undefined;
  }

  /** Why the node must wait or is held because others are broken. */
  damageStatus(node: SiteNode): RerunStatus | undefined {
    if (this.#victims.length === 0) return undefined;
    const { failuresMax } = this.#site.settings;
    let waiting: RerunStatus | undefined;
    for (const [cause, victims] of victimsByCause(this.#site, this.#victims, node)) {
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
    const unjudged = unjudgedVictim(this.#site, this.#victims, node);
    if (unjudged === undefined) return waiting;
    return status(
      'checking',
      `waiting for the PuppetDB service to show whether a change has broken ${unjudged.node.name}`,
    );
  }

  #badChangeStatus({ producers }: Cause, victims: readonly Victim[]): RerunStatus {
    const sorted = victims.toSorted((one, other) => one.breakage.atMs - other.breakage.atMs);
    const names = nodeNamesText(new Set(sorted.map(({ node }) => node.name)));
    const by = producers.length > 0 ? ` by ${nodeNamesText(new Set(producers))}` : '';
    const failed = sorted.filter(({ state, breakage }) => breakage === state.broken);
    if (failed[0] === undefined)
      return status('bad_change', `stopped, because ${names} went offline while applying the change${by}`);
    const what = failed.length < sorted.length ? 'failed or was cut off' : 'failed';
    const error = failureText(this.#site, failed[0].state);
    return {
      ...status('bad_change', `stopped, because Puppet ${what} on ${names} after the change${by}${error}`),
      failedNodes: failed.slice(0, 3).map(({ node }) => node.name),
    };
  }
}
