/** Sees claimed orders through: prepares them, starts and watches their process, and tells how they have ended. */
import type { Order, OrderResult, PackageFacts } from '../../orchestration/plans/index.ts';
import { formatDuration } from '../../protocol/index.ts';
import { until } from '../bell.ts';
import { modulePath, NodeTasks } from './node-tasks.ts';
import type { Allowed, Packed } from './order-check.ts';
import { filesOf, hasFiles, noFiles } from './order-files.ts';
import type { OrderParts } from './order-parts.ts';
import type { OrderRecord } from './order-records.ts';
import { taskFor } from './order-tasks.ts';
import { cancelled, prepare } from './packages.ts';
import type { PuppetSettings } from './puppet-settings.ts';
import { withShortCause } from './task.ts';

/** What is known on disk of a process that carries out an order. `bootId`: of the machine at that time. */
export type Begun = Omit<Extract<OrderRecord, { readonly phase: 'begun' }>, 'phase' | 'revision'>;

/** The orders that are carried out together, since they are equal, with the revisions of their pending results. */
export type Group = Map<string, number>;

const lookAgainMs = 100;

export class ClaimedOrders {
  readonly #relay: OrderParts;

  constructor(relay: OrderParts) {
    this.#relay = relay;
  }

  /** The earlier process may have ended just before it started the work. Then the order may have been cancelled or missed since. */
  async goOn(group: Group, begun: Begun): Promise<void> {
    const { directory, bootId } = begun;
    if (bootId === this.#relay.bootId && !this.#relay.directories.isBegun(directory)) {
      const ended = await this.#whyNotBegin(group);
      if (ended !== undefined && this.#relay.directories.prevent(directory)) {
        await this.ended(group, ended);
        this.#relay.directories.remove(directory);
        return;
      }
    }
    await this.#carryOut(group, begun);
  }

  async #whyNotBegin(group: Group): Promise<OrderResult | undefined> {
    const signal = this.#relay.stopping;
    await until([this.#relay.changed], () => this.#relay.seen.isCurrent || undefined, signal);
    const clusterMs = await this.#relay.uplink.client.clock({ signal });
    if (!this.#isWanted(group)) return cancelled;
    if ([...group.keys()].some((key) => this.#relay.records.beginByMs(key) >= clusterMs)) return undefined;
    return {
      outcome: 'timed_out',
      cause: `the relay of ${this.#relay.node()} was away until it was too late to begin`,
      runs: [],
    };
  }

  async begin(group: Group, order: Order, allowed: Allowed): Promise<void> {
    const { socket, bootId, logger } = this.#relay;
    const settings = this.#relay.settings;
    const { work, update, contents, signatures, takesFiles = false } = allowed;
    const usesPuppet = work !== undefined && ['apply', 'agent', 'task', 'reboot'].includes(work.kind);
    const limits = {
      timers: this.#relay.host,
      stopping: this.#relay.stopping,
      timeoutMs: order.timeoutMs,
      isWanted: () => this.#isWanted(group),
    };
    let site: PuppetSettings | undefined;
    const notBegun = await prepare(limits, async (signal) => {
      if (usesPuppet) site = await this.#relay.puppet.settings(signal);
      signal.throwIfAborted();
      return limits.isWanted();
    });
    if (notBegun !== undefined) {
      await this.ended(group, notBegun);
      return;
    }
    logger.info({ orders: [...group.keys()], purpose: order.purpose }, 'an order begins');
    const texts = new Map<Packed, string>();
    let files = noFiles;
    let ended =
      work === undefined
        ? await this.#relay.updates.prepare(update, order.noop, limits)
        : await this.#relay.catalogs.read(contents, texts, limits);
    if (ended === undefined && hasFiles(work))
      ended = await prepare(limits, async (signal) => {
        const modulepath = modulePath(settings, site);
        const sources = {
          text: texts.get(work),
          takesFiles,
          modulepath,
          tasks: new NodeTasks(modulepath, site),
        };
        files = await filesOf(work, sources, signal);
        return limits.isWanted();
      });
    // Not before: the next process begins again if this one is killed while it prepares the order.
    for (const [id, untilMs] of signatures) this.#relay.records.use(id, untilMs);
    if (ended !== undefined) {
      await this.ended(group, ended);
      return;
    }
    if (work === undefined || settings === undefined) {
      await this.#restart(group, update);
      return;
    }
    const contentOf = (part: Packed): string => texts.get(part) ?? '';
    let directory: string;
    try {
      directory = this.#relay.directories.make((path) =>
        taskFor(work, order, {
          settings,
          directory: path,
          socket,
          site,
          contentOf,
          files,
          keys: [...group.keys()],
          randomId: () => this.#relay.host.randomId(),
        }),
      );
    } catch (error) {
      const cause = error instanceof Error ? error.message : String(error);
      await this.ended(group, { outcome: 'failed', cause, runs: [] });
      return;
    }
    const begun = {
      directory,
      bootId,
      ...(work.kind === 'reboot' && {
        rebootsSinceMs: await this.#relay.uplink.client.clock({ signal: this.#relay.stopping }),
      }),
    };
    this.#note(group, (revision) => ({ phase: 'begun', revision, ...begun }));
    await this.#relay.records.synced();
    await this.#carryOut(group, begun);
  }

  /** Into another version, if there is an update. */
  async #restart(group: Group, update: PackageFacts | undefined): Promise<void> {
    const { restart } = this.#relay;
    this.#note(group, (revision) => ({
      phase: 'restarting',
      revision,
      start: this.#relay.start,
      ...(update !== undefined && { update }),
    }));
    await this.#relay.records.synced();
    restart();
    await until([], () => undefined, this.#relay.stopping);
  }

  /** Equal orders are carried out as long as one of them is wanted. */
  #isWanted(group: Group): boolean {
    return [...group.keys()].some((key) => this.#relay.seen.isWanted(key));
  }

  #note(group: Group, recordOf: (revision: number) => OrderRecord): void {
    for (const [key, revision] of group) this.#relay.records.set(key, recordOf(revision));
  }

  /** Also for what an earlier process has begun. */
  async #carryOut(group: Group, { directory, bootId, rebootsSinceMs }: Begun): Promise<void> {
    const { runners } = this.#relay;
    const isSameBoot = bootId === this.#relay.bootId;
    this.#relay.outputs.begin(group.keys(), directory);
    if (isSameBoot && this.#relay.directories.result(directory) === undefined) runners.start(directory);
    let result: OrderResult | undefined;
    for (;;) {
      // Asked first: a result can appear between the two questions, but not after the process has ended.
      const isRunning = isSameBoot && runners.isRunning(directory);
      result = this.#relay.directories.result(directory);
      if (result !== undefined || !isRunning) break;
      if (!this.#isWanted(group)) runners.end(directory);
      await this.#relay.host.sleep(lookAgainMs, this.#relay.stopping);
    }
    if (result === undefined && isSameBoot) runners.cleanUp(directory);
    // The end of the machine has ended the process, too, which may have taken that for a cancellation.
    if (rebootsSinceMs !== undefined && !isSameBoot && (result ?? cancelled).outcome === 'cancelled')
      result = await this.#isBack(rebootsSinceMs);
    result ??= {
      outcome: 'lost',
      cause: lossOf(isSameBoot, this.#relay.directories.log(directory)),
      runs: [],
    };
    this.#relay.outputs.end(group.keys(), directory);
    await this.ended(group, result);
    this.#relay.directories.remove(directory);
  }

  /** Only the servers' clock goes on while the machine is restarted. */
  async #isBack(sinceMs: number): Promise<OrderResult> {
    await this.#relay.connected();
    const nowMs = await this.#relay.uplink.client.clock({ signal: this.#relay.stopping });
    const away = formatDuration(Math.max(1, Math.round((nowMs - sinceMs) / 1000)) * 1000);
    return { outcome: 'changed', cause: `restarted, and back after ${away}`, runs: [] };
  }

  async ended(group: Group, whole: OrderResult): Promise<void> {
    const result = withShortCause(whole);
    const { outcome, cause } = result;
    this.#relay.logger.info({ orders: [...group.keys()], outcome, cause }, 'an order has ended');
    this.#note(group, (revision) => ({ phase: 'ended', revision, result }));
    await this.#relay.records.synced();
    await this.tell(group, result);
  }

  /**
   * Somebody else may have settled the result. Then that is how the order has ended. While no server can be reached, the relay's queue
   * has the results already, so the servers hear them as soon as they are back.
   */
  async tell(group: Group, { runs, ...result }: OrderResult): Promise<void> {
    const { queue } = this.#relay;
    // Only Puppet's module publishes runs, and not those in noop.
    const published = runs.filter((run) => queue.hasWritten(`nodes/${this.#relay.node()}/runs/${run}`));
    const tell = async ([key, revision]: readonly [string, number]): Promise<void> => {
      if (this.#relay.seen.isWanted(key))
        await this.#relay.results.settle(key, revision, { ...result, runs: published });
      this.#relay.records.set(key, { phase: 'done' });
    };
    await Promise.all([...group].map(tell));
  }
}

const lossOf = (isSameBoot: boolean, log: string): string => {
  if (!isSameBoot) return 'the machine was restarted while the order was being carried out';
  const said = log === '' ? '' : `: ${log.slice(-500)}`;
  return `the process that carried out the order has died${said}`;
};
