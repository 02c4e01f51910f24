/**
 * The store of a large site at a bad moment, as the dashboard's client sees it: 10,000 nodes, 100,000 futures, and 1,000 nodes that wait
 * and are stuck. Answers at once, so that whatever takes long is the dashboard's own.
 */
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  FuturestoreError,
  type ClientState,
  type Future,
  type OpenAwait,
} from '../../../src/client/index.ts';
import type { ClusterClient } from '../../../src/dashboard/server/cluster-source.ts';
import { waitingRecordKey, writeWaitingRecord } from '../../../src/protocol/waiting/index.ts';
import { orderKey, orderResultKey, planRunKey } from '../../../src/protocol/keys/index.ts';
import { planOfWork } from '../../../src/orchestration/plans/engine/index.ts';
import {
  writeOrder,
  writeOrderResult,
  writePlanRun,
} from '../../../src/orchestration/plans/records/index.ts';
import { welcome } from '../../client/support/world.ts';
import { matches, parsePattern, type Pattern } from '../../../src/protocol/scopes/index.ts';

/** With the node's run, these are ten futures for each node. */
const valuesPerNode = 9;

const nodeAt = (index: number): string => `web${index}.example.com`;
const dayMs = 24 * 3600 * 1000;

interface Follower {
  readonly pattern: Pattern;
  readonly changed: Set<string>;
  wake: () => void;
}

const patternOf = (text: string): Pattern => {
  const parsed = parsePattern(text);
  if (!parsed.ok) throw new Error(`${text} is no pattern`);
  return parsed.pattern;
};

const position = { clusterId: 'huge', epoch: 1, revision: 1 };
const refuse = (): Promise<never> =>
  Promise.reject(new FuturestoreError('UNAVAILABLE', 'this store is only looked at'));

export class HugeStore implements ClusterClient {
  readonly #futures = new Map<string, Future>();
  readonly #awaits: OpenAwait[] = [];
  readonly #followers = new Set<Follower>();
  #revision = 1;

  readonly state = { kind: 'connected' };
  readonly nodes: number;
  readonly waiting: number;

  constructor(nodes = 10_000, waiting = 1000) {
    this.nodes = nodes;
    this.waiting = waiting;
    const nowMs = Date.now();
    for (let index = 0; index < nodes; index += 1) {
      const node = nodeAt(index);
      this.put(`nodes/${node}/runs/1`, node, { outcome: 'unchanged' }, nowMs - (index % 3600) * 1000);
      for (let value = 0; value < valuesPerNode; value += 1)
        this.put(`nodes/${node}/out/service${value}`, node, `https://${node}:${8000 + value}`);
    }
    for (let index = 0; index < waiting; index += 1) this.#stalledWait(index, nowMs - index * 1000);
    if (nodes > 0) this.#beginPlan(nowMs - 60_000);
  }

  /** All nodes have an order of one plan. */
  #beginPlan(startedAtMs: number): void {
    const all = Array.from({ length: this.nodes }, (_, index) => nodeAt(index));
    const work = { kind: 'agent', tags: [] } as const;
    const plan = planOfWork('release', work, all, {});
    const run = writePlanRun({ plan, noop: false, skip: [] });
    this.#set(planRunKey('release', runOfPlan), 'ann', run, startedAtMs);
    const order = { work, noop: false, beginByMs: startedAtMs + dayMs, timeoutMs: dayMs, purpose: 'release' };
    const value = writeOrder(order);
    for (const node of all) this.#set(orderKey(node, runOfPlan, 'release.1'), 'ann', value, startedAtMs);
  }

  /** The value whose producer is gone, and somebody who waits for it. */
  #stalledWait(index: number, sinceMs: number): void {
    const node = nodeAt(index);
    const producer = `db${index}.example.com`;
    const schema = `nodes/${producer}/out/schema`;
    this.#futures.set(schema, {
      ...this.#future(schema, producer, sinceMs),
      producerGoneSinceMs: sinceMs,
      producerLostAtMs: sinceMs + dayMs,
    });
    const run = `nodes/${node}/runs/2`;
    this.#futures.set(run, this.#future(run, node, sinceMs));
    const wait = { kind: 'sets', sets: [[schema]], what: 'Exec[migrate]' } as const;
    const record = writeWaitingRecord({ run: '2', waits: [wait], owes: [] });
    this.#set(waitingRecordKey(node, '2'), node, record, sinceMs);
    this.#awaits.push({
      member: 1,
      server: 'server-1',
      principal: `agents:${node}`,
      clientName: 'puppet',
      sinceMs,
      alternatives: [{ keys: [schema], hidden: 0 }],
    });
  }

  #future(key: string, producer: string, changedAtMs: number): Future {
    return {
      key,
      generation: 1,
      state: 'pending',
      revision: (this.#revision += 1),
      contentType: 'application/json',
      sensitive: false,
      producer: `agents:${producer}`,
      changedAtMs,
    };
  }

  #set(key: string, producer: string, value: Uint8Array, changedAtMs: number): void {
    this.#futures.set(key, { ...this.#future(key, producer, changedAtMs), state: 'resolved', value });
  }

  put(key: string, producer: string, value: unknown, changedAtMs = Date.now()): void {
    this.#set(key, producer, Buffer.from(JSON.stringify(value)), changedAtMs);
  }

  putRejected(key: string, producer: string, changedAtMs: number): void {
    this.#futures.set(key, { ...this.#future(key, producer, changedAtMs), state: 'rejected' });
  }

  get size(): number {
    return this.#futures.size;
  }

  /** A node that doesn't wait ends a run, and with it its part of the plan. `change`: any number. */
  endRun(change: number): void {
    const node = nodeAt(this.waiting + ((change * 7919) % (this.nodes - this.waiting)));
    const status = change % 10 === 0 ? 'changed' : 'unchanged';
    const run = `nodes/${node}/runs/1`;
    this.put(run, node, { outcome: status });
    const result = orderResultKey(orderKey(node, runOfPlan, 'release.1'));
    this.#set(result, node, writeOrderResult({ outcome: status, runs: ['1'] }), Date.now());
    for (const follower of this.#followers)
      for (const key of [run, result]) {
        if (!matches(follower.pattern, key)) continue;
        follower.changed.add(key);
        follower.wake();
      }
  }

  async *subscribe([text = '']: readonly string[], { signal }: { readonly signal: AbortSignal }) {
    const pattern = patternOf(text);
    const follower: Follower = { pattern, changed: new Set(), wake: () => undefined };
    this.#followers.add(follower);
    signal.addEventListener('abort', () => follower.wake());
    let count = 0;
    for (const future of this.#matching(pattern)) {
      yield this.#event(future);
      // As many come with one message of a server.
      if (++count % 1000 === 0) await nextTurn();
    }
    yield { kind: 'caught_up', position } as const;
    while (!signal.aborted) {
      const changed = [...follower.changed];
      follower.changed.clear();
      for (const key of changed) {
        const future = this.#futures.get(key);
        if (future !== undefined) yield this.#event(future);
      }
      if (follower.changed.size === 0) await new Promise<void>((resolve) => (follower.wake = resolve));
    }
    this.#followers.delete(follower);
  }

  #event(future: Future) {
    return { kind: 'future', key: future.key, revision: future.revision, future } as const;
  }

  #matching(pattern: Pattern): readonly Future[] {
    const exact = this.#futures.get(pattern.text);
    if (exact !== undefined) return [exact];
    return pattern.text.includes('*')
      ? [...this.#futures.values()].filter(({ key }) => matches(pattern, key))
      : [];
  }

  async list(pattern: string) {
    return { futures: this.#matching(patternOf(pattern)), next: undefined, revision: this.#revision };
  }

  async waits(
    _pattern: string,
    { after = '', limit = 100 }: { readonly after?: string; readonly limit?: number },
  ) {
    const from = Number(after);
    const next = from + limit < this.#awaits.length ? String(from + limit) : undefined;
    return { awaits: this.#awaits.slice(from, from + limit), next, silent: [] };
  }

  async clock() {
    return Date.now();
  }

  async status() {
    const member = (id: number, role: string) => ({
      id,
      name: `server-${id}`,
      role,
      term: 3,
      commitIndex: this.#revision,
      appliedIndex: this.#revision,
      keys: this.#futures.size,
      connections: 3333,
      agentsUrl: `wss://server-${id}:7421`,
      version: '0.1.0',
      heardMsAgo: 20,
      lag: 0,
    });
    const members = [member(1, 'leader'), member(2, 'follower'), member(3, 'follower')];
    return { clusterId: 'huge', epoch: 1, revision: this.#revision, serverId: 1, members };
  }

  async rights() {
    const document = {
      realms: { operators: {} },
      policies: { all: [{ allow: ['*'], on: '**' }, { allow: ['cluster.drain', 'acl.change'] }] },
      bindings: [{ policies: ['all'] }],
    };
    return { revision: 0, document: Buffer.from(JSON.stringify(document)), revocations: [] };
  }

  access = refuse;
  await = refuse;
  get = refuse;
  batch = refuse;
  resolve = refuse;
  delete = refuse;
  revoke = refuse;
  restore = refuse;
  drainServer = refuse;
  close = (): Promise<void> => Promise.resolve();

  /** As a client that has reached a server. */
  connect(onStateChange: (state: ClientState) => void): this {
    const server = { ...welcome, clusterId: 'huge', principal: 'operators:ann' };
    setImmediate(() => onStateChange({ kind: 'connected', endpoint: '', server }));
    return this;
  }
}

export const runOfPlan = '20261220-0731-k3f9x2';
