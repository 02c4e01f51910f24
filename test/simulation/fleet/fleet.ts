/** Nodes with real relays, and the people who run plans on them. */
import type { Command } from '../../../src/store/state/index.ts';
import { SecondRunChecks } from '../checks/second-run-checks.ts';
import { WorkChecks, type AppliedChanges } from '../checks/work-checks.ts';
import type { FleetPlan } from '../plan.ts';
import type { TurnTakers } from '../turn-takers.ts';
import { ControlledRuns } from './controlled-runs.ts';
import { NodeFaults, type NodeFaultWorld } from './node-faults.ts';
import { FleetNode } from './node.ts';
import { OrdinaryRuns } from './ordinary-runs.ts';
import { PlannedRuns } from './planned-runs.ts';
import { Producers } from './producers.ts';
import { PuppetSite } from './puppet-site.ts';
import { RequestedRuns } from './requested-runs.ts';
import { ScheduledRuns } from './scheduled-runs.ts';
import { SecondRuns } from './second-runs.ts';
import { Watcher } from './watcher.ts';
import type { WorkObserver } from './work.ts';

export class Fleet {
  readonly plannedRuns: PlannedRuns;
  readonly #checks: WorkChecks;
  readonly #controlledRuns: ControlledRuns | undefined;
  readonly #faults: NodeFaults;
  readonly #ordinaryRuns: readonly OrdinaryRuns[];
  readonly #nodes: readonly FleetNode[];
  readonly #producers: readonly Producers[];
  readonly #puppetSite: PuppetSite | undefined;
  readonly #requestedRuns: RequestedRuns | undefined;
  readonly #scheduledRuns: ScheduledRuns | undefined;
  readonly #secondRuns: SecondRuns | undefined;
  readonly #secondRunChecks: SecondRunChecks | undefined;

  /** Starts all of them. */
  constructor(world: NodeFaultWorld, plan: FleetPlan, turns: TurnTakers) {
    const watcher = plan.isWatched ? new Watcher(world) : undefined;
    const observer: WorkObserver = {
      started: (work) => {
        this.#checks.started(work);
        watcher?.started(work);
        this.#puppetSite?.puppet.started(work);
      },
      finished: (work) => {
        this.#checks.finished(work);
        this.#puppetSite?.puppet.finished(work);
      },
    };
    const nodes = plan.nodes.map((node, at) => new FleetNode(world, at + 1, node, observer));
    const names = nodes.map(({ name }) => name);
    this.#checks = new WorkChecks(world, turns, nodes);
    this.#faults = new NodeFaults(world, nodes);
    this.#faults.schedule(plan.faults);
    for (const node of nodes) node.powerOn();
    this.#ordinaryRuns = nodes.map(
      (node) => new OrdinaryRuns(world, node, this.#checks, plan.rebootsInTurns === true),
    );
    this.#nodes = nodes;
    this.#producers = nodes.map((node) => new Producers(world, node));
    this.#scheduledRuns = plan.hasSchedule ? new ScheduledRuns(world) : undefined;
    this.#scheduledRuns?.start(names);
    const hasControls = plan.workload === undefined && world.random('approvals').chance(0.4);
    this.#controlledRuns = hasControls ? new ControlledRuns(world, names[0] ?? '') : undefined;
    this.#requestedRuns = plan.hasRequests === true ? new RequestedRuns(world, names) : undefined;
    this.#requestedRuns?.start();
    this.#secondRuns = plan.hasSecondRuns === true ? new SecondRuns(world, names) : undefined;
    this.#secondRunChecks = this.#secondRuns && new SecondRunChecks(world);
    const arePlansRunning = (): boolean => this.#unrestOfPlans !== undefined;
    this.#puppetSite = plan.hasReruns === true ? new PuppetSite(world, nodes, arePlansRunning) : undefined;
    this.plannedRuns = new PlannedRuns(world, names);
    this.plannedRuns.start();
  }

  /** An entry of the log has been applied for the first time. */
  applied(entry: AppliedChanges, commands: readonly Command[], nowMs: number): void {
    this.#checks.applied(entry);
    for (const { overtakenSessions } of this.#nodes)
      for (const command of commands) overtakenSessions.applied(command, entry.timeMs, nowMs);
    for (const change of entry.changes) {
      for (const producers of this.#producers) producers.applied(change);
      this.#puppetSite?.puppet.applied(change);
      this.#secondRunChecks?.applied(change);
      if (change.kind !== 'future' || change.future.state !== 'pending') continue;
      const claiming = /^nodes\/([^/]+)\/orders\/[^~]+\/result$/.exec(change.key)?.[1];
      if (claiming !== undefined) this.#faults.claimed(claiming);
      const requesting = /^nodes\/([^/]+)\/turns\/[^/]+\/granted$/.exec(change.key)?.[1];
      if (requesting !== undefined) this.#faults.requested(requesting);
    }
  }

  /** Ends the faults of nodes. No other work is started. */
  rest(): void {
    this.#faults.heal();
    this.plannedRuns.rest();
    this.#scheduledRuns?.rest();
    this.#controlledRuns?.rest();
    this.#requestedRuns?.rest();
    this.#secondRuns?.rest();
    this.#puppetSite?.rest();
    for (const programs of [...this.#ordinaryRuns, ...this.#producers]) programs.quiet = true;
  }

  /** Provokes the brakes of reruns, if the scenario has reruns. */
  drillReruns(): void {
    this.#puppetSite?.drill(() => this.#faults.replaceLeader(500));
  }

  /** Plans and programs start again, without faults of nodes. */
  resume(): void {
    this.plannedRuns.start();
    for (const programs of [...this.#ordinaryRuns, ...this.#producers]) programs.quiet = false;
  }

  /** The cluster has just been replaced by one that knows only a snapshot. */
  restored(): void {
    this.#checks.restored();
    for (const node of this.#nodes) node.restored();
    for (const producers of this.#producers) producers.forget();
  }

  get #unrestOfPlans(): string | undefined {
    return (
      this.plannedRuns.unrest ??
      this.#scheduledRuns?.unrest ??
      this.#controlledRuns?.unrest ??
      this.#secondRuns?.unrest ??
      this.#requestedRuns?.unrest
    );
  }

  get unrest(): string | undefined {
    return (
      this.#unrestOfPlans ??
      this.#puppetSite?.unrest ??
      [this.#checks, ...this.#ordinaryRuns, ...this.#producers].flatMap(({ unrest }) => unrest ?? [])[0]
    );
  }
}
