/** The operations in the write queue by key, so that a read need not search the whole queue. */
import type { Operation } from '../protocol/index.ts';

export class QueuedOperations {
  /** In the order of the queue. */
  readonly #byKey = new Map<string, Operation[]>();

  on(key: string): readonly Operation[] {
    return this.#byKey.get(key) ?? [];
  }

  add(operation: Operation): void {
    const earlier = this.#byKey.get(operation.key);
    if (earlier === undefined) this.#byKey.set(operation.key, [operation]);
    else earlier.push(operation);
  }

  removeFirst(key: string): void {
    const operations = this.#byKey.get(key);
    operations?.shift();
    if (operations?.length === 0) this.#byKey.delete(key);
  }
}
