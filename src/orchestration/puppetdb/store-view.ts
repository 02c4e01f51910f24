/**
 * The bridge's view of the store: who maintains each node record, and which orders are open.
 *
 * The bridge is the process that acts as the relay of nodes that have none. It claims an order by declaring the order's result.
 */
import type { Future, SubscriptionEvent } from '../../client/index.ts';
import { noBytes } from '../../lib/values/index.ts';
import { nodeOfKey, parsePlanOrOrderKey } from '../../protocol/keys/index.ts';
import { readNodeRecord, readOrder } from '../plans/records/index.ts';
import type { NodeRecord, OwnSchedule } from '../plans/model/index.ts';
import { agentRunOf } from './work.ts';
import type { AgentRun } from './work.ts';

export interface SeenNodeRecord {
  readonly producer: string;
  readonly revision: number;
  /** Set only for a node without a relay, whose Puppet agent runs on its own schedule. */
  readonly ownSchedule: OwnSchedule | undefined;
  readonly facts: NodeRecord['facts'];
  /** Cluster time. A node record with a TTL expires when its relay has been offline for that long. */
  readonly expiredAtMs?: number;
}

/** A result that is declared, and not settled. */
interface Claim {
  readonly producer: string;
  readonly revision: number;
  /** Cluster time. */
  readonly atMs: number;
}

export interface OpenOrder {
  readonly key: string;
  readonly node: string;
  /** Cluster time. */
  readonly orderedAtMs: number;
  /** The requested Puppet run, or why the node cannot execute the order. The order itself is not kept, since it can be large. */
  readonly run: AgentRun | string;
  readonly claim?: Claim;
}

type StoredOrder = Omit<OpenOrder, 'claim'>;

export class StoreView {
  readonly #nodeRecords = new Map<string, SeenNodeRecord>();
  readonly #orders = new Map<string, StoredOrder>();
  readonly #results = new Map<string, Claim | 'ended'>();
  /** The subscription has caught up. */
  isCurrent = false;

  get nodeRecords(): ReadonlyMap<string, SeenNodeRecord> {
    return this.#nodeRecords;
  }

  /** The orders whose result is not settled. */
  get open(): readonly OpenOrder[] {
    const open: OpenOrder[] = [];
    for (const order of this.#orders.values()) {
      const claim = this.#results.get(order.key);
      if (claim === undefined) open.push(order);
      else if (claim !== 'ended') open.push({ ...order, claim });
    }
    return open;
  }

  applyEvent(event: SubscriptionEvent): void {
    switch (event.kind) {
      case 'reset':
        this.isCurrent = false;
        for (const known of [this.#nodeRecords, this.#orders, this.#results]) known.clear();
        break;
      case 'caught_up':
        this.isCurrent = true;
        break;
      case 'deleted':
        this.#set(event.key, undefined);
        break;
      case 'future':
        this.#set(event.key, event.future);
        break;
      default:
        event satisfies never;
    }
  }

  #set(key: string, future: Future | undefined): void {
    const parsedKey = parsePlanOrOrderKey(key);
    // The subscription covers only orders and node records.
    if (parsedKey === undefined) this.#setNodeRecord(nodeOfKey(key) ?? '', future);
    else if (parsedKey.kind === 'order') this.#setOrder(key, parsedKey.node, future);
    else if (parsedKey.kind === 'order_result') this.#setResult(parsedKey.order, future);
  }

  #setNodeRecord(node: string, future: Future | undefined): void {
    if (future === undefined) {
      this.#nodeRecords.delete(node);
      return;
    }
    const { producer, revision, value = noBytes } = future;
    const read = readNodeRecord(value);
    this.#nodeRecords.set(node, {
      producer,
      revision,
      ownSchedule: read.ok ? read.value.ownSchedule : undefined,
      facts: read.ok ? read.value.facts : undefined,
      ...(future.state === 'expired' && { expiredAtMs: future.expiresAtMs ?? future.changedAtMs }),
    });
  }

  #setOrder(key: string, node: string, future: Future | undefined): void {
    if (future?.state !== 'resolved') {
      this.#orders.delete(key);
      return;
    }
    const read = readOrder(future.value ?? noBytes);
    const run = read.ok ? agentRunOf(node, read.value) : `the order cannot be read: ${read.problem}`;
    this.#orders.set(key, { key, node, orderedAtMs: future.changedAtMs, run });
  }

  #setResult(order: string, future: Future | undefined): void {
    if (future === undefined) this.#results.delete(order);
    else if (future.state === 'pending') {
      const { producer, revision, changedAtMs: atMs } = future;
      this.#results.set(order, { producer, revision, atMs });
    } else this.#results.set(order, 'ended');
  }
}
