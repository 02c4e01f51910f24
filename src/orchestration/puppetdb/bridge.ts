/**
 * Acts as the relay of nodes that have none. It claims their orders when they are written, and finishes each with the first
 * Puppet run that the node starts after that.
 *
 * All its state is in the store, so it can be restarted at any time, and two bridges can run side by side.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { declareOperation, resolveOperation } from '../../client/index.ts';
import type { Client } from '../../client/index.ts';
import { nodeRecordKey, orderResultKey, ordersOfNodePattern } from '../../protocol/keys/index.ts';
import { ownScheduleText, recordContentType, writeOrderResult } from '../plans/index.ts';
import type { OrderResult } from '../plans/index.ts';
import { formatDuration } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import type { Report } from './answers.ts';
import { PuppetDbError } from './connection.ts';
import { expressionOf } from './name-pattern.ts';
import { nodeRecordOperations } from './node-records.ts';
import type { PuppetDb } from './puppet-db.ts';
import { Queries } from './queries.ts';
import { StoreView } from './store-view.ts';
import type { OpenOrder } from './store-view.ts';
import { writeEach } from './store-writes.ts';
import { beginningOf, resultOf } from './work.ts';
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
  /** How often PuppetDB is asked for reports while an order waits. */
  readonly intervalMs: number;
  readonly version: string;
  readonly logger: BridgeLogger;
  /** How often PuppetDB is asked which nodes there are. */
  readonly nodesEveryMs?: number;
}

/** An order that was begun in the name of its node. */
type Awaited = OpenOrder & { readonly run: AgentRun; readonly begun: NonNullable<OpenOrder['begun']> };

const usualNodesEveryMs = 60_000;
const retryMsMin = 1_000;
const retryMsMax = 60_000;
/** Many changes come at once. */
const gatherMs = 50;
const anywayMs = 5_000;
/** Clocks that are further apart than this are worth a warning. */
const skewMsMax = 60_000;

export class Bridge {
  readonly #options: BridgeOptions;
  readonly #isMeant: (node: string) => boolean;
  readonly #view = new StoreView();
  readonly #queries: Queries;
  /** Counts what the store has told. */
  #changes = 0;
  #nextChange = new AbortController();
  #principal = '';
  /** How far PuppetDB's clock is ahead of the cluster's. Undefined until it has been asked. */
  #aheadMs: number | undefined;

  /** Throws INVALID_ARGUMENT for a wrong pattern of nodes. */
  constructor(options: BridgeOptions) {
    this.#options = options;
    this.#queries = new Queries(options);
    const expression = new RegExp(expressionOf(options.nodes));
    this.#isMeant = (node) => expression.test(node);
  }

  /** Ends with the signal. Rejects if the store refuses what the bridge needs. */
  async run(signal: AbortSignal): Promise<void> {
    const { intervalMs, nodesEveryMs = usualNodesEveryMs } = this.#options;
    const over = new AbortController();
    const either = AbortSignal.any([signal, over.signal]);
    either.addEventListener('abort', () => this.#nextChange.abort());
    const parts = [
      this.#follow(either),
      this.#beginOrders(either),
      this.#again((during) => this.#lookAtNodes(during), nodesEveryMs, either),
      this.#again((during) => this.#lookAtReports(during), intervalMs, either),
    ];
    try {
      await Promise.all(parts);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      over.abort();
      await Promise.allSettled(parts);
    }
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { client } = this.#options;
    for await (const event of client.subscribe([nodeRecordKey('*'), ordersOfNodePattern('*')], { signal })) {
      if (client.state.kind === 'connected') this.#principal = client.state.server.principal;
      if (this.#queries.take(event, signal)) continue;
      this.#view.take(event);
      this.#changes += 1;
      this.#nextChange.abort();
      this.#nextChange = new AbortController();
    }
  }

  /** PuppetDB is asked less and less often while it does not answer. */
  async #again(
    ask: (signal: AbortSignal) => Promise<void>,
    everyMs: number,
    signal: AbortSignal,
  ): Promise<never> {
    const { logger } = this.#options;
    let retryMs = retryMsMin;
    let problem = '';
    for (;;) {
      let waitMs = everyMs;
      try {
        await ask(signal);
        retryMs = retryMsMin;
        problem = '';
      } catch (error) {
        if (!(error instanceof PuppetDbError)) throw error;
        if (error.message !== problem) logger.warn({ retryMs }, error.message);
        problem = error.message;
        waitMs = retryMs;
        retryMs = Math.min(retryMs * 2, retryMsMax);
      }
      await sleep(waitMs, undefined, { signal });
    }
  }

  async #lookAtNodes(signal: AbortSignal): Promise<void> {
    const { client, puppetDb, nodes, version, logger } = this.#options;
    const agents = await puppetDb.nodes(nodes, signal);
    // Rather a little too small than too large: a run that begins right after an order must never be missed.
    const measure = async (): Promise<number> =>
      (await puppetDb.time(signal)) - (await client.clock({ signal }));
    // Twice, because it is too small by all the time that the client has waited for a server.
    const aheadMs = Math.max(await measure(), await measure());
    if (Math.abs(aheadMs) > skewMsMax && Math.abs(aheadMs - (this.#aheadMs ?? 0)) > skewMsMax)
      logger.warn(
        { aheadMs },
        'the clocks of PuppetDB and the cluster differ: the bridge compensates, but one of them is wrong',
      );
    this.#aheadMs = aheadMs;
    while (!this.#view.isCurrent) await this.#changeAfter(this.#changes, signal);
    const { nodeRecords } = this.#view;
    await writeEach(
      client,
      nodeRecordOperations({
        agents,
        isMeant: this.#isMeant,
        nodeRecords,
        principal: this.#principal,
        aheadMs,
        version,
      }),
      signal,
    );
  }

  async #beginOrders(signal: AbortSignal): Promise<never> {
    let seen = 0;
    for (;;) {
      await this.#changeAfter(seen, signal);
      await sleep(gatherMs, undefined, { signal });
      seen = this.#changes;
      const orders = this.#own().filter(({ begun }) => begun === undefined);
      if (orders.length === 0) continue;
      const nowMs = await this.#options.client.clock({ signal });
      const operations = orders.flatMap((order) => this.#beginning(order, nowMs));
      await writeEach(this.#options.client, operations, signal);
    }
  }

  /** Resolves when more has changed than `seen`, or after a while, because a write may have failed. */
  async #changeAfter(seen: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted();
    const { signal: changed } = this.#nextChange;
    if (this.#changes === seen) await sleep(anywayMs, undefined, { signal: changed }).catch(() => undefined);
    signal.throwIfAborted();
  }

  /** The open orders of the nodes that this bridge speaks for. */
  #own(): readonly OpenOrder[] {
    const { isCurrent, nodeRecords, open } = this.#view;
    return isCurrent ? open.filter(({ node }) => nodeRecords.get(node)?.producer === this.#principal) : [];
  }

  #beginning({ key, node, run }: OpenOrder, nowMs: number): readonly Operation[] {
    const { logger } = this.#options;
    if (typeof run === 'string') {
      logger.warn({ order: key }, run);
      return [ending(key, { outcome: 'failed', cause: run, runs: [] }, { ifAbsent: true })];
    }
    // Whoever has given it ends it.
    if (run.beginByMs < nowMs) return [];
    const schedule = this.#view.nodeRecords.get(node)?.ownSchedule ?? {};
    logger.info({ order: key }, ownScheduleText(node, schedule, nowMs));
    // Not tied to this process: the next one goes on with it.
    return [declareOperation(orderResultKey(key), { ifAbsent: true, tied: false })];
  }

  async #lookAtReports(signal: AbortSignal): Promise<void> {
    const { client, puppetDb } = this.#options;
    const aheadMs = this.#aheadMs;
    // Also if the node has got a relay since, perhaps by this very run: a relay leaves alone what somebody else has begun.
    const awaited = this.#view.open
      .filter(isAwaited)
      .filter(({ begun }) => begun.producer === this.#principal);
    if (aheadMs === undefined || !this.#view.isCurrent || awaited.length === 0) return;
    const nodes = [...new Set(awaited.map(({ node }) => node))];
    const firstMs = Math.min(...awaited.map(({ orderedAtMs }) => orderedAtMs));
    const reports = await puppetDb.reports(nodes, firstMs + aheadMs, signal);
    const nowMs = await client.clock({ signal });
    for (const order of awaited) {
      const report = reports.find(
        (one) => one.node === order.node && beginningOf(one) > order.orderedAtMs + aheadMs,
      );
      const result =
        report === undefined ? lateness(order, nowMs) : await this.#result(order, report, signal);
      if (result === undefined) continue;
      const { outcome, cause } = result;
      this.#options.logger.info({ order: order.key, outcome, cause }, 'an order finished');
      await writeEach(client, [ending(order.key, result, { ifRevision: order.begun.revision })], signal);
    }
  }

  /** A run that has failed must be told also if its cause can't be read. */
  #result({ run }: Awaited, report: Report, signal: AbortSignal): Promise<OrderResult> {
    return resultOf(report, run, async () => {
      try {
        return await this.#options.puppetDb.causeOf(report, signal);
      } catch (error) {
        if (!(error instanceof PuppetDbError)) throw error;
        return `the report with the cause could not be read: ${error.message}`;
      }
    });
  }
}

const isAwaited = (order: OpenOrder): order is Awaited =>
  order.begun !== undefined && typeof order.run !== 'string';

/** Undefined: there is still time. */
const lateness = ({ node, run, begun }: Awaited, nowMs: number): OrderResult | undefined =>
  nowMs <= begun.atMs + run.timeoutMs
    ? undefined
    : {
        outcome: 'timed_out',
        cause: `${node} runs the Puppet agent on its own schedule, and PuppetDB has no report of a Puppet run that started in the last ${formatDuration(run.timeoutMs)}`,
        runs: [],
      };

const ending = (
  order: string,
  result: OrderResult,
  condition: { readonly ifAbsent: true } | { readonly ifRevision: number },
): Operation =>
  resolveOperation(orderResultKey(order), writeOrderResult(result), {
    contentType: recordContentType,
    ...condition,
  });
