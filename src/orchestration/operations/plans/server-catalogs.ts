/**
 * Finds out which keys the Puppet catalogs of a plan await and publish. Each target gets an order to have the site's Puppet server compile
 * its catalog, with the node's own facts and certificate, and to apply nothing. The catalogs stay on the nodes, since they may contain
 * secrets.
 */
import { randomBytes } from 'node:crypto';
import { hasErrorCode, resolveTo } from '../../../protocol/index.ts';
import type { Operation } from '../../../protocol/index.ts';
import { orderKey, orderResultKey } from '../../../protocol/keys/index.ts';
import { orderStateOf } from '../../plans/engine/index.ts';
import { recordContentType, writeOrder } from '../../plans/records/index.ts';
import {
  runIdAt,
  type CatalogValues,
  type KnownNode,
  type OrderResult,
  type Plan,
  type Step,
  type Work,
} from '../../plans/model/index.ts';
import type { StoreClient } from '../context.ts';

/** More requests would only queue at the Puppet server. */
const nodesAtOnce = 8;
const beginWithinMs = 30_000;
const compileMsMax = 300_000;
/** The orders' time to live. If this command is killed, nothing else deletes them. */
const orderTtlMs = 3_600_000;

type CompilableWork = Extract<Work, { readonly kind: 'apply' | 'agent' }>;

/** A request to one node to compile the catalog of one step. */
interface CatalogRequest {
  readonly step: string;
  readonly node: string;
  readonly work: CompilableWork;
  /** The catalog belongs to the step's health check. It must compile, but its waits are ignored: they follow the step's work. */
  readonly isCheck: boolean;
}

interface CompileOrder {
  readonly key: string;
  readonly request: CatalogRequest;
  /** Its index among the orders for the same node. */
  readonly position: number;
}

interface CompiledCatalog {
  readonly step: string;
  readonly node: string;
  /** The keys that the catalog awaits and publishes. */
  readonly values: CatalogValues;
}

export interface ServerCatalogs {
  readonly compiled: readonly CompiledCatalog[];
  /** One message for each compilation error, with its step and nodes. */
  readonly problems: readonly string[];
  /** The nodes that have not answered or may not be asked, each with the reason. */
  readonly unanswered: ReadonlyMap<string, string>;
}

/** Undefined unless the work applies a whole catalog from the Puppet server: only classes, or an agent run that no tags restrict. */
const compilableWork = (work: Step['work'] | undefined): CompilableWork | undefined => {
  if (work?.kind === 'apply' && work.sections.every(({ kind }) => kind === 'class')) return work;
  if (work?.kind === 'agent' && work.tags.length === 0) return work;
  return undefined;
};

/** The catalogs to request from nodes that use a Puppet server. Those for which `isKnown` is true are skipped. */
export const catalogRequestsOf = (
  { steps }: Plan,
  nodes: readonly KnownNode[],
  isKnown: (step: string, node: string) => boolean,
): readonly CatalogRequest[] => {
  const puppetServerNodes = new Set(
    nodes.filter(({ nodeRecord }) => nodeRecord?.classes === 'server').map(({ name }) => name),
  );
  const requests: CatalogRequest[] = [];
  for (const { name: step, work, check, targets } of steps) {
    const stepWork = compilableWork(work);
    const checkWork = compilableWork(check?.work);
    for (const node of targets) {
      if (!puppetServerNodes.has(node) || isKnown(step, node)) continue;
      if (stepWork !== undefined) requests.push({ step, node, work: stepWork, isCheck: false });
      if (checkWork !== undefined) requests.push({ step, node, work: checkWork, isCheck: true });
    }
  }
  return requests;
};

/** Sorts the nodes' results into compiled catalogs, compilation errors and missing answers. */
class CompileResults {
  readonly #catalogs: CompiledCatalog[] = [];
  readonly #nodesByProblem = new Map<string, string[]>();
  readonly #unanswered = new Map<string, string>();

  add({ step, node, isCheck }: CatalogRequest, result: OrderResult | undefined): void {
    if (result?.catalogs !== undefined) {
      if (!isCheck) this.#catalogs.push({ step, node, values: mergeCatalogs(result.catalogs) });
    } else if (result?.outcome === 'failed') {
      appendTo(this.#nodesByProblem, `step ${step}: ${result.cause ?? 'Puppet gave no reason'}`, node);
    } else {
      this.addUnanswered(node, result?.cause ?? `the node did not start within ${beginWithinMs / 1000} s`);
    }
  }

  addUnanswered(node: string, reason: string): void {
    this.#unanswered.set(node, reason);
  }

  summary(): ServerCatalogs {
    const problems = [...this.#nodesByProblem].map(([problem, nodes]) => `${problem} (${nodes.join(', ')})`);
    return { compiled: this.#catalogs, problems, unanswered: this.#unanswered };
  }
}

const appendTo = <Item>(lists: Map<string, Item[]>, key: string, item: Item): void => {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
};

/** Sends each node its compile-only orders, which belong to no stored run, collects the results, and deletes the orders. */
export const compileOnPuppetServer = async (
  client: StoreClient,
  requests: readonly CatalogRequest[],
  { clock, timeoutMs }: { readonly clock: () => number; readonly timeoutMs: number },
): Promise<ServerCatalogs> => {
  const run = runIdAt(clock(), randomBytes(6));
  const results = new CompileResults();
  const requestsByNode = new Map<string, CatalogRequest[]>();
  for (const request of requests) appendTo(requestsByNode, request.node, request);

  // Several workers share this queue. Each handles one node at a time.
  const queue = [...requestsByNode];
  const worker = async (): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      const [node, nodeRequests] = next;
      const orders = nodeRequests.map((request, position) => ({
        key: orderKey(node, run, String(position + 1)),
        request,
        position,
      }));
      try {
        const writes = orders.map((order) => orderWrite(order, clock()));
        await client.batch(writes, { timeoutMs });
        for (const { key, request } of orders)
          results.add(request, await awaitResult(client, orderResultKey(key), timeoutMs));
      } catch (error) {
        if (!hasErrorCode(error, 'PERMISSION_DENIED')) throw error;
        results.addUnanswered(node, error.message);
      } finally {
        await deleteOrders(client, orders, timeoutMs);
      }
    }
  };
  await Promise.all(Array.from({ length: nodesAtOnce }, worker));
  return results.summary();
};

const orderWrite = ({ key, request, position }: CompileOrder, nowMs: number): Operation => {
  // The order may have to wait until the node's earlier orders have finished.
  const earlierOrdersMs = position * compileMsMax;
  const value = writeOrder({
    work: { ...request.work, onlyCompile: true },
    noop: true,
    beginByMs: nowMs + beginWithinMs + earlierOrdersMs,
    timeoutMs: compileMsMax,
    purpose: `plan check, step ${request.step}`,
  });
  return resolveTo(key, value, { contentType: recordContentType, ttlMs: orderTtlMs });
};

/** Undefined if the node does not start or finish the order in time. */
const awaitResult = async (
  client: StoreClient,
  key: string,
  timeoutMs: number,
): Promise<OrderResult | undefined> => {
  for (let waitedMs = 0; waitedMs < compileMsMax; waitedMs += beginWithinMs) {
    try {
      const { futures } = await client.await({ anyOf: [[key]] }, { timeoutMs: beginWithinMs });
      return orderStateOf(futures[0]).result;
    } catch (error) {
      if (!hasErrorCode(error, 'TIMED_OUT')) throw error;
      if (orderStateOf(await client.get(key, { timeoutMs })).kind === 'offered') return undefined;
    }
  }
  return undefined;
};

/** Prevents nodes from starting these orders later. */
const deleteOrders = async (
  client: StoreClient,
  orders: readonly CompileOrder[],
  timeoutMs: number,
): Promise<void> => {
  const operations: Operation[] = orders
    .flatMap(({ key }) => [key, orderResultKey(key)])
    .map((key) => ({ kind: 'delete', key, preconditions: {} }));
  // A failure is ignored, because the orders also expire.
  await client.batch(operations, { timeoutMs }).catch(() => undefined);
};

/**
 * Merges catalogs that are applied in sequence. `owes` lists the keys that a catalog publishes, each with the indexes of the waits that
 * precede it (`after`). In the result, all waits of the earlier catalogs precede such a key too.
 */
const mergeCatalogs = (catalogs: readonly CatalogValues[]): CatalogValues => {
  const waits: CatalogValues['waits'][number][] = [];
  const owes: CatalogValues['owes'][number][] = [];
  for (const catalog of catalogs) {
    const earlierIndexes = [...waits.keys()];
    for (const owed of catalog.owes) {
      const ownIndexes = owed.after.map((index) => waits.length + index);
      owes.push({ ...owed, after: [...earlierIndexes, ...ownIndexes] });
    }
    waits.push(...catalog.waits);
  }
  return { waits, owes, unknown: catalogs.flatMap(({ unknown }) => unknown) };
};
