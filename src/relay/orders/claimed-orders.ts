/**
 * Manages claimed orders: prepares them, starts and monitors their process, and reports their outcome.
 *
 * The relay claims an order by declaring its result. A group is a set of identical orders that share one execution: it maps each
 * order's key to the revision of its pending result. A runner is the process that executes them, and survives a relay restart.
 *
 * An order's record on disk goes from `claimed` to `begun` (or `restarting`, if the relay itself restarts), to `ended` when the result is
 * known, and to `done` when the store has it.
 */
import { strict as assert } from 'node:assert';
import {
  withdrawnResult,
  type Order,
  type OrderResult,
  type PackageFacts,
  type ScriptWork,
  type TaskWork,
} from '../../orchestration/plans/model/index.ts';
import { nodeRunKey } from '../../protocol/keys/index.ts';
import { recordFailedUnits } from '../failed-units.ts';
import { until } from '../notifier.ts';
import { modulePath, NodeTasks } from './node-tasks.ts';
import type { AllowedWork, PackagedPart } from './order-check.ts';
import { filesOf, hasFiles, noFiles } from './order-files.ts';
import type { OrderFiles } from './order-files.ts';
import type { OrderServices } from './order-parts.ts';
import type { OrderRecord } from './order-records.ts';
import { confirmStart, countdownTo } from './order-start.ts';
import type { OrderGroup } from './order-start.ts';
import { runnerInputFor } from './order-tasks.ts';
import type { ProcessWork } from './order-tasks.ts';
import { transactionWaitMsMax } from './package-transactions.ts';
import { runPreparation } from './packages.ts';
import type { PreparationLimits } from './packages.ts';
import type { PuppetSettings } from './puppet-settings.ts';
import { resultAfterReboot, resultWithoutReboot } from './reboot-result.ts';
import { possiblyStartedResult } from './results.ts';
import type { OrderSettings } from './settings.ts';
import { failedResultOf, withShortCause } from './task.ts';
import { skippedRerun } from './auto-reruns.ts';

/** The on-disk record of a runner. `bootId` identifies the boot during which it was started. */
export type RunnerRecord = Omit<Extract<OrderRecord, { readonly phase: 'begun' }>, 'phase' | 'revision'>;

const pollMs = 100;
/** How long to wait for a runner that the previous relay process may have launched just before it exited. */
const runnerStartMs = 5_000;
const orphanPollMs = 500;
const shutdownPollMs = 1000;

/** An order that is being prepared. The preparation steps fill in the last three fields. */
interface Preparation {
  readonly group: OrderGroup;
  readonly order: Order;
  /** The order's work, after it was checked against the relay's profile. */
  readonly allowed: AllowedWork;
  readonly limits: PreparationLimits;
  puppetSettings: PuppetSettings | undefined;
  /** The catalogs, scripts and tasks that were sent with the order. */
  readonly fetchedContents: Map<PackagedPart, string>;
  files: OrderFiles;
}

/** What a preparation step returns: the order's result if it ends there, or undefined if it continues. */
type EarlyResult = OrderResult | undefined;

interface StartConditions {
  readonly group: OrderGroup;
  /** The operator's signatures that authorise the work. Each can be used only once. */
  readonly signatures: AllowedWork['signatures'];
  readonly hasWindow: boolean;
  /** The time until the run's maintenance window closes, after which the work must not start. Infinity without a window. */
  readonly windowLeftMs: () => number;
}

export class ClaimedOrders {
  readonly #relay: OrderServices;

  constructor(relay: OrderServices) {
    this.#relay = relay;
  }

  /**
   * Monitors a runner that an earlier relay process has recorded. A missing runner is never started again: the state directory may be
   * an old copy, so the work may already have run.
   */
  async resumeMonitoring(group: OrderGroup, begun: RunnerRecord): Promise<void> {
    const { directories, host, stopping } = this.#relay;
    const { directory, bootId } = begun;
    if (bootId === this.#relay.bootId) {
      const deadlineMs = host.monotonicMs() + runnerStartMs;
      while (!directories.isBegun(directory) && this.#isWanted(group) && host.monotonicMs() < deadlineMs)
        await host.sleep(pollMs, stopping);
      // `preventStart` succeeds only if no runner has appeared. The order is then reported as lost.
      if (directories.preventStart(directory)) {
        await this.finish(group, possiblyStartedResult);
        directories.remove(directory);
        return;
      }
    }
    await this.#monitorRunner(group, begun);
  }

  /** Prepares the work, starts it, and reports its result. `windowEndMs`: the cluster time from which the work must not start. */
  async execute(
    group: OrderGroup,
    order: Order,
    allowed: AllowedWork,
    windowEndMs: number | undefined,
  ): Promise<void> {
    const { settings, bootId, logger, packages, uplink, stopping } = this.#relay;
    const { work, update, contents, signatures } = allowed;
    const preparation = this.#newPreparation(group, order, allowed);

    let earlyResult = await this.#waitAndReadPuppetSettings(preparation);
    earlyResult ??= skippedRerun(order, preparation.puppetSettings);
    if (earlyResult !== undefined) {
      await this.finish(group, earlyResult);
      return;
    }

    logger.info({ orders: [...group.keys()], purpose: order.purpose }, 'order started');
    // An order that restarts or updates the relay itself has no work for a runner.
    const restartsRelay = work === undefined;
    earlyResult = restartsRelay
      ? await this.#relay.updates.prepare(update, order.noop, preparation.limits)
      : await packages.read(contents, preparation.fetchedContents, preparation.limits);
    if (earlyResult === undefined && hasFiles(work)) earlyResult = await this.#fetchFiles(preparation, work);
    if (earlyResult !== undefined) {
      this.#markUsed(signatures);
      await this.finish(group, earlyResult);
      return;
    }

    const windowLeftMs = await countdownTo(this.#relay, windowEndMs);
    const conditions = { group, signatures, hasWindow: windowEndMs !== undefined, windowLeftMs };
    // The second test only narrows the type: a relay without settings refuses all orders.
    if (restartsRelay || settings === undefined) {
      await this.#startRelayRestart(conditions, update);
      return;
    }

    let directory: string;
    try {
      directory = this.#makeRunnerDirectory(preparation, work, settings, conditions);
    } catch (error) {
      this.#markUsed(signatures);
      await this.finish(group, failedResultOf(error));
      return;
    }
    let runner: RunnerRecord = { directory, bootId };
    // `keepsSent` tells the servers that the node has a copy of the files that were sent, so the store need not keep them.
    if (work.kind !== 'apply' && packages.hasCopiesOf(contents)) runner = { ...runner, keepsSent: true };
    if (work.kind === 'reboot' && !order.noop) {
      await recordFailedUnits(this.#relay);
      runner = { ...runner, rebootsSinceMs: await uplink.client.clock({ signal: stopping }) };
    }
    await this.#startAndMonitorRunner(conditions, runner);
    // The directory is still there if the runner was not allowed to start.
    this.#relay.directories.remove(directory);
  }

  #newPreparation(group: OrderGroup, order: Order, allowed: AllowedWork): Preparation {
    const limits = {
      timers: this.#relay.host,
      stopping: this.#relay.stopping,
      timeoutMs: order.timeoutMs,
      isWanted: () => this.#isWanted(group),
    };
    return {
      group,
      order,
      allowed,
      limits,
      puppetSettings: undefined,
      fetchedContents: new Map(),
      files: noFiles,
    };
  }

  /** Waits for earlier orders that are still running, and then reads Puppet's settings if the work needs them. */
  #waitAndReadPuppetSettings(preparation: Preparation): Promise<EarlyResult> {
    const { group, limits } = preparation;
    const { work } = preparation.allowed;
    const usesPuppet = work !== undefined && ['apply', 'agent', 'task', 'reboot'].includes(work.kind);
    return runPreparation(limits, async (signal) => {
      await this.#relay.running.waitForLeftovers([...group.keys()], signal);
      if (usesPuppet) preparation.puppetSettings = await this.#relay.puppet.settings(signal);
      signal.throwIfAborted();
      return limits.isWanted();
    });
  }

  #fetchFiles(preparation: Preparation, work: ScriptWork | TaskWork): Promise<EarlyResult> {
    const { allowed, limits, puppetSettings, fetchedContents } = preparation;
    return runPreparation(limits, async (signal) => {
      const modulepath = modulePath(this.#relay.settings, puppetSettings);
      const sources = {
        text: fetchedContents.get(work),
        takesFiles: allowed.takesFiles ?? false,
        modulepath,
        tasks: new NodeTasks({ modulepath }, puppetSettings),
      };
      preparation.files = await filesOf(work, sources, signal);
      return limits.isWanted();
    });
  }

  /** Writes the runner's input to a new directory, and returns its path. */
  #makeRunnerDirectory(
    { group, order, puppetSettings, fetchedContents, files }: Preparation,
    work: ProcessWork,
    settings: OrderSettings,
    { hasWindow, windowLeftMs }: StartConditions,
  ): string {
    const { directories, host, socket } = this.#relay;
    return directories.make([...group.keys()], (directory) =>
      runnerInputFor(work, order, {
        settings,
        directory,
        socket,
        agentSettings: puppetSettings,
        contentOf: (part) => fetchedContents.get(part) ?? '',
        files,
        keys: [...group.keys()],
        ...(hasWindow && { startBeforeMs: host.wallMs() + windowLeftMs() }),
        randomId: () => host.randomId(),
      }),
    );
  }

  #startAndMonitorRunner(conditions: StartConditions, runner: RunnerRecord): Promise<void> {
    const { directory } = runner;
    const recordOf = (revision: number): OrderRecord => ({ phase: 'begun', revision, ...runner });
    return this.#start(conditions, recordOf, () => {
      assert(!this.#relay.directories.isBegun(directory), `${directory} would be started a second time`);
      const exited = new AbortController();
      this.#relay.runners.start(directory, () => exited.abort());
      return this.#monitorRunner(conditions.group, runner, exited.signal);
    });
  }

  #startRelayRestart(conditions: StartConditions, update: PackageFacts | undefined): Promise<void> {
    const recordOf = (revision: number): OrderRecord => ({
      phase: 'restarting',
      revision,
      start: this.#relay.incarnation,
      ...(update !== undefined && { update }),
    });
    return this.#start(conditions, recordOf, () => this.#restart(conditions.group, update));
  }

  /** The only way in which work starts: confirmed by the servers, recorded on disk, and within the window. */
  async #start(
    { group, signatures, windowLeftMs }: StartConditions,
    recordOf: (revision: number) => OrderRecord,
    work: () => Promise<void>,
  ): Promise<void> {
    await this.#relay.running.trackWhile([...group.keys()], async () => {
      // Removes from the group the orders that must no longer start.
      await confirmStart(this.#relay, group);
      if (group.size === 0) return;
      if (windowLeftMs() > 0) {
        this.#markUsed(signatures);
        this.#setRecords(group, recordOf);
        await this.#relay.records.synced();
      }
      // Checked again, with no wait before the start: the disk may have been slow.
      if (windowLeftMs() > 0) await work();
      else await this.finish(group, withdrawnResult);
    });
  }

  /** Marks signatures as used. This must follow the preparation, which the next relay process repeats if this one is killed. */
  #markUsed(signatures: AllowedWork['signatures']): void {
    for (const [id, untilMs] of signatures) this.#relay.records.markSignatureUsed(id, untilMs);
  }

  /** Restarts the relay, into another version if there is an update. */
  async #restart(group: OrderGroup, update: PackageFacts | undefined): Promise<void> {
    try {
      if (update !== undefined) this.#relay.versions.choose(update.digest);
    } catch (error) {
      await this.finish(group, failedResultOf(error));
      return;
    }
    this.#relay.restart();
    // Wait until this process stops. The next one reports the result.
    await until([], () => undefined, this.#relay.stopping);
  }

  /** A group continues as long as one of its orders is neither cancelled nor deleted. */
  #isWanted(group: OrderGroup): boolean {
    return [...group.keys()].some((key) => this.#relay.seen.isWanted(key));
  }

  #setRecords(group: OrderGroup, recordOf: (revision: number) => OrderRecord): void {
    for (const [key, revision] of group) this.#relay.records.set(key, recordOf(revision));
  }

  /** Waits for the runner to finish, and reports its result. An earlier relay process may have started the runner. */
  async #monitorRunner(
    group: OrderGroup,
    { directory, bootId, rebootsSinceMs, keepsSent }: RunnerRecord,
    exited?: AbortSignal,
  ): Promise<void> {
    const { runners } = this.#relay;
    const isSameBoot = bootId === this.#relay.bootId;
    this.#relay.outputs.begin(group.keys(), directory);
    let result: OrderResult | undefined;
    for (;;) {
      // Check the process first. Otherwise a runner that writes its result and exits between the two checks would appear lost.
      const isRunning = isSameBoot && runners.isRunning(directory);
      result = this.#relay.directories.result(directory);
      if (result !== undefined || !isRunning) break;
      if (!this.#isWanted(group)) runners.end(directory);
      await this.#pause(exited);
    }
    // At a shutdown, the runner leaves no result, or mistakes the signal for a cancellation. A real cancellation has settled the order in
    // the store, and no result from here replaces that.
    const wasStopped = result === undefined || result.outcome === 'cancelled';
    if (wasStopped && isSameBoot) await this.#waitOutShutdown(group);
    const hasRunnerDied = result === undefined && isSameBoot;
    // `cleanUp` kills the processes that the runner has left. It returns false if it must spare a package manager's transaction.
    const hasOrphans = hasRunnerDied && !runners.cleanUp(directory);
    if (wasStopped && !isSameBoot) {
      result =
        rebootsSinceMs === undefined
          ? {
              runs: [],
              ...result,
              outcome: 'lost',
              cause: 'the machine rebooted while the order was running',
            }
          : await resultAfterReboot(this.#relay, group, rebootsSinceMs);
    } else if (rebootsSinceMs !== undefined && result?.outcome === 'unchanged')
      result = await resultWithoutReboot(this.#relay, group, rebootsSinceMs, result);
    result ??= { outcome: 'lost', cause: causeOfDeath(this.#relay.directories.log(directory)), runs: [] };
    this.#relay.outputs.end(group.keys(), directory);
    if (hasOrphans) await this.#waitForOrphans(group, directory, result);
    await this.finish(group, { ...result, ...(keepsSent && { keepsSent }) });
    this.#relay.directories.remove(directory);
  }

  /** Reports the lost order at once, but keeps its record open until the package manager that outlived the runner has finished. */
  async #waitForOrphans(group: OrderGroup, directory: string, result: OrderResult): Promise<void> {
    const { host, results, runners, stopping } = this.#relay;
    const deadlineMs = host.monotonicMs() + transactionWaitMsMax;
    for (const [key, revision] of group) await results.settle(key, revision, result);
    while (!runners.cleanUp(directory) && host.monotonicMs() < deadlineMs)
      await host.sleep(orphanPollMs, stopping);
  }

  /** Sleeps until the next check of a process, or until it exits. */
  async #pause(exited: AbortSignal | undefined): Promise<void> {
    const { host, stopping } = this.#relay;
    stopping.throwIfAborted();
    const signal = exited === undefined || exited.aborted ? stopping : exited;
    await host.sleep(pollMs, signal).catch(() => undefined);
    stopping.throwIfAborted();
  }

  /**
   * A shutdown can stop the runner before the relay. This waits for the relay's own end then, so that the next boot reports the order as
   * it does if the relay goes first.
   */
  async #waitOutShutdown(group: OrderGroup): Promise<void> {
    const { host, stopping } = this.#relay;
    while (this.#isWanted(group) && (await host.shutdowns.isStopping()))
      await host.sleep(shutdownPollMs, stopping);
    // A shutdown also kills the process that asks systemd.
    stopping.throwIfAborted();
  }

  /** Records the result on disk, then reports it to the servers. */
  async finish(group: OrderGroup, fullResult: OrderResult): Promise<void> {
    const result = withShortCause(fullResult);
    const { outcome, cause } = result;
    this.#relay.logger.info({ orders: [...group.keys()], outcome, cause }, 'order finished');
    this.#setRecords(group, (revision) => ({ phase: 'ended', revision, result }));
    await this.#relay.records.synced();
    await this.reportResult(group, result);
  }

  /**
   * Settles the orders' results in the store, unless another client has settled them first. While no server is reachable, the writes
   * wait in the relay's queue.
   */
  async reportResult(group: OrderGroup, { runs, ...result }: OrderResult): Promise<void> {
    const { queue } = this.#relay;
    // List only the Puppet runs that the Puppet module has published through this relay. It publishes no noop runs.
    const published = runs.filter((run) => queue.hasWritten(nodeRunKey(this.#relay.node(), run)));
    const reportOne = async ([key, revision]: readonly [string, number]): Promise<void> => {
      if (this.#relay.seen.isWanted(key))
        await this.#relay.results.settle(key, revision, { ...result, runs: published });
      this.#relay.records.set(key, { phase: 'done' });
    };
    await Promise.all([...group].map(reportOne));
  }
}

const causeOfDeath = (log: string): string => {
  const logTail = log === '' ? '' : `: ${log.slice(-500)}`;
  return `the process that was executing the order died${logTail}`;
};
