/** Runs all deadlines of a client on one timer. They are in a binary heap, and each item knows its place in it. */
import { strict as assert } from 'node:assert';
import { timerMsMax } from '../../protocol/index.ts';
import type { ClientEnvironment, TimerHandle } from './environment.ts';

/** An item with a deadline. While it is in the heap, only the heap sets `dueAtMs` and `heapIndex`; outside, the index is -1. */
export interface Timed {
  dueAtMs: number;
  heapIndex: number;
  due(nowMs: number): void;
}

/** Requests and subscriptions are their own timers. This class serves all other uses. */
export class CallbackTimer implements Timed {
  dueAtMs = 0;
  heapIndex = -1;
  readonly due: (nowMs: number) => void;

  constructor(due: (nowMs: number) => void) {
    this.due = due;
  }
}

export const isScheduled = (timer: Timed): boolean => timer.heapIndex >= 0;

export class Timers {
  readonly #environment: ClientEnvironment;
  readonly #heap: Timed[] = [];
  readonly #fire = (): void => {
    this.#runDueItems();
  };
  #handle: TimerHandle;
  /** When the environment's timer fires: never later than the first deadline. `Infinity` means that no timer is set. */
  #armedAtMs = Infinity;

  constructor(environment: ClientEnvironment) {
    this.#environment = environment;
  }

  get size(): number {
    return this.#heap.length;
  }

  /** Adds the item, or changes its deadline. */
  set(item: Timed, dueAtMs: number): void {
    assert(!Number.isNaN(dueAtMs), 'a deadline must be a number');
    item.dueAtMs = dueAtMs;
    if (item.heapIndex < 0) {
      item.heapIndex = this.#heap.length;
      this.#heap.push(item);
    }
    this.#siftUp(item.heapIndex);
    this.#siftDown(item.heapIndex);
    this.#arm();
  }

  /** Removes the item, if it is there. */
  clear(item: Timed): void {
    const index = item.heapIndex;
    if (index < 0) return;
    assert(this.#heap[index] === item, 'the item belongs to another heap');
    const last = this.#heap.pop();
    item.heapIndex = -1;
    if (last !== undefined && last !== item) {
      this.#place(last, index);
      this.#siftUp(index);
      this.#siftDown(last.heapIndex);
    }
    // The timer may now fire too early. That costs less than to set it again for every request that is answered in time.
    if (this.#heap.length === 0) this.#disarm();
  }

  #runDueItems(): void {
    this.#armedAtMs = Infinity;
    const nowMs = this.#environment.now();
    let first = this.#heap[0];
    while (first !== undefined && first.dueAtMs <= nowMs) {
      this.clear(first);
      first.due(nowMs);
      first = this.#heap[0];
    }
    this.#arm();
  }

  #arm(): void {
    const first = this.#heap[0];
    if (first === undefined || first.dueAtMs >= this.#armedAtMs) return;
    this.#disarm();
    this.#armedAtMs = first.dueAtMs;
    const delayMs = Math.max(0, Math.ceil(first.dueAtMs - this.#environment.now()));
    this.#handle = this.#environment.setTimer(Math.min(delayMs, timerMsMax), this.#fire);
  }

  #disarm(): void {
    if (this.#armedAtMs === Infinity) return;
    this.#environment.clearTimer(this.#handle);
    this.#armedAtMs = Infinity;
  }

  #place(item: Timed, index: number): void {
    this.#heap[index] = item;
    item.heapIndex = index;
  }

  #siftUp(start: number): void {
    let index = start;
    const item = this.#heap[index];
    if (item === undefined) return;
    while (index > 0) {
      const parentIndex = (index - 1) >> 1;
      const parent = this.#heap[parentIndex];
      if (parent === undefined || parent.dueAtMs <= item.dueAtMs) break;
      this.#place(parent, index);
      index = parentIndex;
    }
    this.#place(item, index);
  }

  #siftDown(start: number): void {
    let index = start;
    const item = this.#heap[index];
    if (item === undefined) return;
    for (;;) {
      const left = this.#heap[2 * index + 1];
      const right = this.#heap[2 * index + 2];
      const child = right !== undefined && left !== undefined && right.dueAtMs < left.dueAtMs ? right : left;
      if (child === undefined || child.dueAtMs >= item.dueAtMs) break;
      const childIndex = child.heapIndex;
      this.#place(child, index);
      index = childIndex;
    }
    this.#place(item, index);
  }
}
