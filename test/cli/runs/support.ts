/** A cluster in memory, with relays that do what the test says. */
import type { CommandClient } from '../../../src/cli/index.ts';
import { patternsOfRun } from '../../../src/orchestration/operations/runs/followed-run.ts';
import type { SubscriptionEvent } from '../../../src/cli/command/environment.ts';
import { decide, readRunFacts } from '../../../src/orchestration/plans/engine/index.ts';
import {
  nodeRecordKey,
  orderResultKey,
  planResultKey,
  parsePlanOrOrderKey,
} from '../../../src/protocol/keys/index.ts';
import { orchestratorName } from '../../../src/protocol/events/index.ts';
import {
  readOrder,
  writeNodeRecord,
  writeOrder,
  writeOrderResult,
  writePlanResult,
} from '../../../src/orchestration/plans/records/index.ts';
import type { NodeRecord, Order, OrderResult } from '../../../src/orchestration/plans/model/index.ts';
import { encryptCatalog } from '../../support/catalog-encryption.ts';
import { FuturestoreError, type Future, type Operation } from '../../../src/protocol/index.ts';
import { matches, parsePattern } from '../../../src/protocol/scopes/index.ts';
import { future, nowMs } from '../support/command.ts';

/** How a node carries out an order. Undefined: it never says anything. */
export type Worker = (node: string, order: Order) => OrderResult | undefined;

const isOk: Worker = () => ({ outcome: 'changed', runs: [] });

export const nodeRecordOf = (rest: Partial<NodeRecord> = {}): NodeRecord => ({
  version: '1.0.0',
  takes: ['apply', 'agent', 'restart', 'update'],
  variables: {},
  start: '1',
  ...rest,
});

/** Any key of the right kind. */
export const catalogKey = {
  kty: 'EC',
  crv: 'P-256',
  kid: 'k',
  x: 'MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4',
  y: '4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM',
} as const;

export class FakeCluster {
  /** The content of each package, before it was encrypted. */
  readonly sealed: string[] = [];
  readonly futures = new Map<string, Future>();
  readonly #worker: Worker;
  #revision = 7;

  constructor(nodes: Readonly<Record<string, NodeRecord>>, worker: Worker = isOk) {
    this.#worker = worker;
    for (const [node, nodeRecord] of Object.entries(nodes))
      this.resolve(nodeRecordKey(node), writeNodeRecord(nodeRecord));
  }

  resolve(key: string, value: Uint8Array, rest: Partial<Future> = {}): void {
    this.#revision += 1;
    const own = { revision: this.#revision, producer: 'operators:admin', changedAtMs: nowMs };
    this.futures.set(key, future(key, { value, ...own, ...rest }));
  }

  matching(text: string): readonly Future[] {
    const parsed = parsePattern(text);
    if (!parsed.ok) throw new Error(text);
    const { pattern } = parsed;
    return [...this.futures.values()].filter(({ key }) => matches(pattern, key));
  }

  /** What the orchestrator and the relays do until nothing more happens by itself. */
  go(): void {
    for (const { key } of this.matching('plans/*/runs/*')) {
      for (let isBusy = true; isBusy;) isBusy = this.#step(key);
    }
  }

  #step(run: string): boolean {
    const [, plan = '', , id = ''] = run.split('/');
    const own = patternsOfRun({ plan, run: id }).flatMap((pattern) => this.matching(pattern));
    const facts = readRunFacts(new Map(own.map((one) => [one.key, one])));
    if (facts === undefined || facts.result !== undefined) return false;
    const { orders, result } = decide(facts, nowMs);
    const byOrchestrator = { producer: orchestratorName };
    if (result !== undefined) this.resolve(planResultKey(plan, id), writePlanResult(result), byOrchestrator);
    let isBusy = false;
    for (const { key, order } of orders) {
      this.resolve(key, writeOrder(order), byOrchestrator);
      const done = this.#worker(key.split('/')[1] ?? '', order);
      if (done === undefined) continue;
      isBusy = true;
      this.resolve(orderResultKey(key), writeOrderResult(done));
    }
    return isBusy;
  }

  get client(): Partial<CommandClient> {
    return {
      clock: () => Promise.resolve(nowMs),
      get: (key) => Promise.resolve(this.futures.get(key)),
      await: ({ anyOf }) => {
        const found = (anyOf[0] ?? []).flatMap((key) => this.futures.get(key) ?? []);
        if (found.length > 0) return Promise.resolve({ futures: found });
        return Promise.reject(new FuturestoreError('TIMED_OUT', 'nothing has come'));
      },
      list: (pattern) => Promise.resolve({ futures: this.matching(pattern), next: undefined }),
      batch: (operations) => {
        const results = operations.map((operation) => this.#write(operation));
        this.go();
        return Promise.resolve({ revision: 9, results });
      },
      subscribe: (patterns, { signal }) => this.#subscribe(patterns, signal),
      // All nodes have the same certificate here.
      sealPackage: (content, nodes) => {
        const text = Buffer.from(content).toString();
        this.sealed.push(text);
        return encryptCatalog(text, new Map(nodes.map((node) => [node, catalogKey])));
      },
    };
  }

  /** An order that the command itself has given. */
  #carryOut(key: string, value: Uint8Array): void {
    const read = parsePlanOrOrderKey(key)?.kind === 'order' ? readOrder(value) : undefined;
    const done = read?.ok === true ? this.#worker(key.split('/')[1] ?? '', read.value) : undefined;
    if (done !== undefined) this.resolve(orderResultKey(key), writeOrderResult(done));
  }

  #write(operation: Operation): {
    generation: number;
    state: 'resolved' | 'rejected';
    revision: number;
    unchanged: boolean;
  } {
    const { key, kind } = operation;
    if (kind === 'delete') this.futures.delete(key);
    if (kind === 'declare' || kind === 'delete')
      return { generation: 1, state: 'resolved', revision: 9, unchanged: false };
    const { ifAbsent, ifRevision } = operation.preconditions;
    const before = this.futures.get(key);
    if ((ifAbsent === true && before !== undefined) || (ifRevision ?? before?.revision) !== before?.revision)
      throw new FuturestoreError('PRECONDITION_FAILED', `${key} has changed`);
    const isReplaced = kind === 'resolve' && operation.supersede;
    if (before?.state === 'resolved' && !isReplaced)
      throw new FuturestoreError('ALREADY_SETTLED', `${key} is settled`);
    if (kind === 'resolve') {
      this.resolve(key, operation.value);
      this.#carryOut(key, operation.value);
    } else if (kind === 'reject')
      this.futures.set(key, future(key, { state: 'rejected', rejection: operation.rejection }));
    else throw new Error(`the test did not expect ${kind}`);
    return {
      generation: 1,
      state: kind === 'resolve' ? 'resolved' : 'rejected',
      revision: 9,
      unchanged: false,
    };
  }

  /** The present state, and then nothing more. */
  async *#subscribe(patterns: readonly string[], signal: AbortSignal): AsyncGenerator<SubscriptionEvent> {
    for (const pattern of patterns)
      for (const one of this.matching(pattern))
        yield { kind: 'future', key: one.key, revision: one.revision, future: one };
    yield { kind: 'caught_up' };
    await new Promise((resolve) => {
      if (signal.aborted) resolve(undefined);
      signal.addEventListener('abort', resolve, { once: true });
    });
    throw new FuturestoreError('CANCELLED', 'the subscription was cancelled');
  }
}
