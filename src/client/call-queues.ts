/** Lets one client's calls for a key run one after the other. */

interface Place {
  /** Aborted when all earlier calls have left. */
  readonly isFirst: AbortSignal;
  readonly leave: () => void;
}

export class CallQueues {
  readonly #queues = new Map<string, Set<AbortController>>();

  has(key: string): boolean {
    return this.#queues.has(key);
  }

  join(key: string): Place {
    const queue = this.#queues.get(key) ?? new Set();
    const isFirst = new AbortController();
    if (queue.size === 0) isFirst.abort();
    this.#queues.set(key, queue.add(isFirst));
    const leave = (): void => {
      queue.delete(isFirst);
      const [next] = queue;
      if (next === undefined) this.#queues.delete(key);
      else next.abort();
    };
    return { isFirst: isFirst.signal, leave };
  }
}
