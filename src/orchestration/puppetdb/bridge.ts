/**
 * Acts as the relay of nodes that have none. It claims their orders when they are written, and finishes each with the first
 * regular Puppet run that the node starts after that.
 *
 * All its state is in the store, so it can be restarted at any time, and two bridges can run side by side.
 *
 * To claim an order is to declare its result, and to finish it is to resolve that result.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../lib/waiting/index.ts';
import { declareOperation, resolveOperation } from '../../client/index.ts';
import type { Client } from '../../client/index.ts';
import { nodeRecordKey, orderResultKey, ordersOfNodePattern } from '../../protocol/keys/index.ts';
import { ownScheduleText, type OrderResult } from '../plans/model/index.ts';
import { recordContentType, writeOrderResult } from '../plans/records/index.ts';
import type { Operation } from '../../protocol/index.ts';
import type { Report } from './answers.ts';
import { PuppetDbError } from './connection.ts';
import { expressionOf } from './name-pattern.ts';
import { isBridgeRecord, nodeRecordOperations } from './node-records.ts';
import type { PuppetDb } from './puppet-db.ts';
import { SelectorQueries } from './queries.ts';
import { ReportSearch } from './report-search.ts';
import { StoreView } from './store-view.ts';
import type { OpenOrder } from './store-view.ts';
import { writeEach } from './store-writes.ts';
import type { AgentRun } from './work.ts';

export interface BridgeLogger {
  info(details: object, message: string): void;
  warn(details: object, message: string): void;
}

export interface BridgeOptions {
  readonly client: Client;
  readonly puppetDb: PuppetDb;
  /** Only these nodes, as `web*.example.com`. */
  readonly nodes: string;
  /** How often to poll for reports while an order is pending. */
  readonly intervalMs: number;
  readonly version: string;
  readonly logger: BridgeLogger;
  /** How often to poll for the list of nodes. */
  readonly nodesEveryMs?: number;
}

/** An order that was claimed on behalf of its node. */
type ClaimedOrder = OpenOrder & { readonly run: AgentRun; readonly claim: NonNullable<OpenOrder['claim']> };

interface PeriodicCheck {
  readonly check: () => Promise<void>;
  readonly everyMs: number;
  /** Called every `dueCheckMs` between two checks. If it returns true, the next check starts at once. */
  readonly isDueEarly?: () => Promise<boolean>;
}

const defaultNodesEveryMs = 60_000;
const retryBackoff = { baseMs: 1_000, capMs: 60_000 };
/** How often to look for overdue orders between polls. Once an order is a minute overdue, the orchestrator ends it and blames the node. */
const dueCheckMs = 2_000;
/** The pause before claiming, so that a burst of orders is handled at once. */
const debounceMs = 50;
/** How long a loop waits for a change in the store before it looks again anyway. */
const recheckMs = 5_000;
/** Clocks that are further apart than this are worth a warning. */
const skewMsMax = 60_000;

export class Bridge {
  readonly #options: BridgeOptions;
  readonly #matchesNodePattern: (node: string) => boolean;
  readonly #view = new StoreView();
  /** Answers the PuppetDB queries in node selectors, which commands send through the store. */
  readonly #selectorQueries: SelectorQueries;
  /** For each claimed order, the search for a Puppet report that fulfils it. It is kept between polls. */
  readonly #reportSearches = new WeakMap<AgentRun, ReportSearch>();
  /** The number of subscription events so far. */
  #changeCount = 0;
  /** Aborted and replaced at each event, to wake the loops that wait for one. */
  #nextChange = new AbortController();
  /** The bridge's own identity, by which it recognises its node records and claims. Empty until it has connected. */
  #principal = '';
  /** How far PuppetDB's clock is ahead of the cluster's. Undefined until it has been measured. */
  #puppetDbAheadMs: number | undefined;

  /** Throws INVALID_ARGUMENT for an invalid node pattern. */
  constructor(options: BridgeOptions) {
    this.#options = options;
    this.#selectorQueries = new SelectorQueries(options);
    const expression = new RegExp(expressionOf(options.nodes));
    this.#matchesNodePattern = (node) => expression.test(node);
  }

  /** Runs until the signal aborts. Rejects if the store denies a request. */
  async run(signal: AbortSignal): Promise<void> {
    const { intervalMs, nodesEveryMs = defaultNodesEveryMs } = this.#options;
    const stop = new AbortController();
    const stopSignal = AbortSignal.any([signal, stop.signal]);
    stopSignal.addEventListener('abort', () => this.#nextChange.abort());
    const loops = [
      this.#mirrorStore(stopSignal),
      this.#claimOrders(stopSignal),
      this.#poll(stopSignal, { check: () => this.#syncNodeRecords(stopSignal), everyMs: nodesEveryMs }),
      this.#poll(stopSignal, {
        check: () => this.#checkReports(stopSignal),
        everyMs: intervalMs,
        isDueEarly: () => this.#hasOverdueOrder(stopSignal),
      }),
    ];
    try {
      await Promise.all(loops);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      stop.abort();
      await Promise.allSettled(loops);
    }
  }

  async #mirrorStore(signal: AbortSignal): Promise<void> {
    const { client } = this.#options;
    for await (const event of client.subscribe([nodeRecordKey('*'), ordersOfNodePattern('*')], { signal })) {
      if (client.state.kind === 'connected') this.#principal = client.state.server.principal;
      // The pattern for orders also matches the PuppetDB queries of selectors.
      const wasSelectorQuery = this.#selectorQueries.handleEvent(event, signal);
      if (wasSelectorQuery) continue;
      this.#view.applyEvent(event);
      this.#changeCount += 1;
      this.#nextChange.abort();
      this.#nextChange = new AbortController();
    }
  }

  /** Repeats a check until the signal aborts. While PuppetDB fails, it backs off exponentially, and logs a repeated error only once. */
  async #poll(signal: AbortSignal, { check, everyMs, isDueEarly }: PeriodicCheck): Promise<never> {
    const { logger } = this.#options;
    let failures = 0;
    let lastProblem: string | undefined;
    for (;;) {
      let waitMs = everyMs;
      try {
        await check();
        failures = 0;
        lastProblem = undefined;
      } catch (error) {
        if (!(error instanceof PuppetDbError)) throw error;
        waitMs = backoffMs(retryBackoff, failures);
        failures += 1;
        if (error.message !== lastProblem) logger.warn({ retryMs: waitMs }, error.message);
        lastProblem = error.message;
      }
      while (waitMs > dueCheckMs) {
        await sleep(dueCheckMs, undefined, { signal });
        waitMs -= dueCheckMs;
        if ((await isDueEarly?.()) === true) waitMs = 0;
      }
      await sleep(waitMs, undefined, { signal });
    }
  }

  /** Measures how far PuppetDB's clock is ahead of cluster time, in order to compare the times of reports and orders. */
  async #measureClock(signal: AbortSignal): Promise<number> {
    const { client, puppetDb, logger } = this.#options;
    // The cluster's clock is read second, so any delay makes the result too low. That is the safe side: an order then seems slightly
    // older, and a Puppet run that starts right after it is never missed.
    const measure = async (): Promise<number> =>
      (await puppetDb.time(signal)) - (await client.clock({ signal }));
    // Of two measurements, the higher one had less delay.
    const aheadMs = Math.max(await measure(), await measure());
    const isSkewed = Math.abs(aheadMs) > skewMsMax;
    const hasSkewChanged = Math.abs(aheadMs - (this.#puppetDbAheadMs ?? 0)) > skewMsMax;
    if (isSkewed && hasSkewChanged)
      logger.warn(
        { aheadMs },
        'the clocks of PuppetDB and the cluster differ: the bridge compensates, but one of them is wrong',
      );
    this.#puppetDbAheadMs = aheadMs;
    return aheadMs;
  }

  async #syncNodeRecords(signal: AbortSignal): Promise<void> {
    const { client, puppetDb, nodes, version } = this.#options;
    const agents = await puppetDb.nodes(nodes, signal);
    const aheadMs = await this.#measureClock(signal);
    const nowMs = await client.clock({ signal });
    while (!this.#view.isCurrent) await this.#waitForChangeAfter(this.#changeCount, signal);
    const { nodeRecords } = this.#view;
    await writeEach(
      client,
      nodeRecordOperations({
        agents,
        isManaged: this.#matchesNodePattern,
        nodeRecords,
        principal: this.#principal,
        aheadMs,
        nowMs,
        version,
      }),
      signal,
    );
  }

  async #claimOrders(signal: AbortSignal): Promise<never> {
    let seenChangeCount = 0;
    for (;;) {
      await this.#waitForChangeAfter(seenChangeCount, signal);
      await sleep(debounceMs, undefined, { signal });
      seenChangeCount = this.#changeCount;
      const orders = this.#ordersOfOwnNodes().filter(({ claim }) => claim === undefined);
      if (orders.length === 0) continue;
      const nowMs = await this.#options.client.clock({ signal });
      const operations = orders.flatMap((order) => this.#claimOperations(order, nowMs));
      await writeEach(this.#options.client, operations, signal);
    }
  }

  /** Resolves once `#changeCount` has passed the given count, or after a timeout, so that a failed write is tried again. */
  async #waitForChangeAfter(seenChangeCount: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const { signal: changed } = this.#nextChange;
    if (this.#changeCount === seenChangeCount)
      await sleep(recheckMs, undefined, { signal: changed }).catch(() => undefined);
    signal.throwIfAborted();
  }

  /** The open orders of the nodes whose node record this bridge has written. */
  #ordersOfOwnNodes(): readonly OpenOrder[] {
    const { isCurrent, nodeRecords, open } = this.#view;
    return isCurrent ? open.filter(({ node }) => isBridgeRecord(nodeRecords.get(node), this.#principal)) : [];
  }

  /** Claims the order, or fails it at once if a node without a relay cannot execute it. Logs which of the two it does. */
  #claimOperations({ key, node, run: runOrRefusal }: OpenOrder, nowMs: number): readonly Operation[] {
    const { logger } = this.#options;
    if (typeof runOrRefusal === 'string') {
      const cause = runOrRefusal;
      logger.warn({ order: key }, cause);
      return [resultOperation(key, { outcome: 'failed', cause, runs: [] }, { ifAbsent: true })];
    }
    // It is too late to start. Such an order is ended by its author, so nothing is written here.
    if (runOrRefusal.beginByMs < nowMs) return [];
    const schedule = this.#view.nodeRecords.get(node)?.ownSchedule ?? {};
    logger.info({ order: key }, ownScheduleText(node, schedule, nowMs));
    // The claim outlives this session, so that the bridge can continue after a restart.
    return [declareOperation(orderResultKey(key), { ifAbsent: true, tied: false })];
  }

  /** The orders that this bridge has claimed. They stay with the bridge if their node gains a relay, since relays ignore claimed orders. */
  #claimedOrders(): readonly ClaimedOrder[] {
    const { isCurrent, open } = this.#view;
    return isCurrent ? open.filter(isClaimed).filter((order) => this.#isOwnClaim(order)) : [];
  }

  #isOwnClaim({ node, run, claim }: ClaimedOrder): boolean {
    if (claim.producer !== this.#principal) return false;
    const record = this.#view.nodeRecords.get(node);
    const hasRelayWithSameCertificate =
      record?.producer === this.#principal && !isBridgeRecord(record, this.#principal);
    // Such a relay's claims look like the bridge's. The bridge keeps only those that it was following before the relay appeared.
    return !hasRelayWithSameCertificate || this.#reportSearches.has(run);
  }

  async #hasOverdueOrder(signal: AbortSignal): Promise<boolean> {
    const orders = this.#claimedOrders();
    if (orders.length === 0) return false;
    const nowMs = await this.#options.client.clock({ signal });
    return orders.some((order) => isOverdue(order, nowMs));
  }

  /** Finishes the claimed orders that have a suitable report or are overdue. Overdue ones are finished even if PuppetDB is down. */
  async #checkReports(signal: AbortSignal): Promise<void> {
    const { client, puppetDb } = this.#options;
    const unfinished = new Set(this.#claimedOrders());
    if (unfinished.size === 0) return;
    try {
      // Read the clock before the queries, so that an order times out only if no report had arrived by its deadline.
      const nowMs = await client.clock({ signal });
      const aheadMs = this.#puppetDbAheadMs ?? (await this.#measureClock(signal));
      const reports = await this.#reportsByNode([...unfinished], aheadMs, signal);
      const compilations = await puppetDb.compilations([...reports.keys()], signal);
      for (const order of unfinished) {
        const search = this.#reportSearchOf(order);
        const orderedAtPuppetDbMs = order.orderedAtMs + aheadMs;
        const nodeReports = reports.get(order.node) ?? [];
        const newReports = nodeReports.filter(({ receivedAtMs }) => receivedAtMs > orderedAtPuppetDbMs);
        const compilation = compilations.get(order.node) ?? {};
        const result = await search.result(newReports, compilation, orderedAtPuppetDbMs, signal);
        if (result === undefined && !isOverdue(order, nowMs)) continue;
        await writeEach(client, [this.#finishOperation(order, result ?? search.timedOut())], signal);
        unfinished.delete(order);
      }
    } catch (error) {
      if (error instanceof PuppetDbError) {
        const nowMs = await client.clock({ signal });
        const overdue = [...unfinished].filter((order) => isOverdue(order, nowMs));
        const operations = overdue.map((order) =>
          this.#finishOperation(order, this.#reportSearchOf(order).timedOut(error)),
        );
        await writeEach(client, operations, signal);
      }
      throw error;
    }
  }

  async #reportsByNode(
    orders: readonly ClaimedOrder[],
    aheadMs: number,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, readonly Report[]>> {
    const nodes = [...new Set(orders.map(({ node }) => node))];
    const firstMs = Math.min(...orders.map(({ orderedAtMs }) => orderedAtMs));
    const byNode = new Map<string, readonly Report[]>();
    for (const report of await this.#options.puppetDb.reports(nodes, firstMs + aheadMs, signal))
      byNode.set(report.node, [...(byNode.get(report.node) ?? []), report]);
    return byNode;
  }

  #reportSearchOf({ node, run }: ClaimedOrder): ReportSearch {
    const search = this.#reportSearches.get(run) ?? new ReportSearch(this.#options.puppetDb, node, run);
    this.#reportSearches.set(run, search);
    return search;
  }

  /** Ends the order's report search, logs the outcome, and returns the operation that stores it. */
  #finishOperation({ key, run, claim }: ClaimedOrder, result: OrderResult): Operation {
    this.#reportSearches.delete(run);
    this.#options.logger.info(
      { order: key, outcome: result.outcome, cause: result.cause },
      'an order finished',
    );
    return resultOperation(key, result, { ifRevision: claim.revision });
  }
}

const isClaimed = (order: OpenOrder): order is ClaimedOrder =>
  order.claim !== undefined && typeof order.run !== 'string';

const isOverdue = ({ run, claim }: ClaimedOrder, nowMs: number): boolean =>
  nowMs > claim.atMs + run.timeoutMs;

const resultOperation = (
  order: string,
  result: OrderResult,
  condition: { readonly ifAbsent: true } | { readonly ifRevision: number },
): Operation =>
  resolveOperation(orderResultKey(order), writeOrderResult(result), {
    contentType: recordContentType,
    ...condition,
  });
