/** Counts the nodes by their status as it changes, so that a decision need not visit the nodes that are settled. */
import type { CodedStatus } from './codes.ts';

export type StatusCount = Pick<CodedStatus, 'status' | 'code'> & { readonly count: number };

export class StatusCounts {
  readonly #byCode = new Map<CodedStatus['code'], StatusCount>();

  /** Omits the codes that no node has. */
  get all(): readonly StatusCount[] {
    return [...this.#byCode.values()].filter(({ count }) => count > 0);
  }

  /** Notes that one node's status has changed. Undefined stands for none. */
  replace(before: CodedStatus | undefined, after: CodedStatus | undefined): void {
    if (before?.code === after?.code) return;
    if (before !== undefined) this.#add(before, -1);
    if (after !== undefined) this.#add(after, 1);
  }

  #add({ status, code }: CodedStatus, step: number): void {
    this.#byCode.set(code, { status, code, count: (this.#byCode.get(code)?.count ?? 0) + step });
  }
}
