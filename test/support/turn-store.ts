/**
 * The turn `t` of node da1 in a store that can fail at each request. No test with real relays may use that name: the command finds their
 * orders in /proc, and waits for them.
 */
import { FutureRejectedError, type TurnPort } from '../../src/client/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import type { Future, Operation, OperationResult } from '../../src/protocol/index.ts';
import {
  grantTurn,
  turnAtWorkKey,
  turnGrantedKey,
  turnKey,
  turnPlanKey,
} from '../../src/protocol/waiting/index.ts';
import type { RequestedTurn } from '../../src/protocol/waiting/index.ts';
import { FutureMap } from './future-map.ts';

export const keys = {
  request: turnKey('da1', 't'),
  granted: turnGrantedKey('da1', 't'),
  atWork: turnAtWorkKey('da1', 't'),
  plan: turnPlanKey('da1', 't'),
};

export class TurnStore {
  map = new FutureMap();
  /** Called before and after each request. It may throw. */
  trouble: (what: string, isDone: boolean) => void = () => undefined;
  /** Called when a program waits for its grant. */
  onWait = (): void => this.apply(grantTurn(this.view));
  pauses = 0;

  get view(): RequestedTurn {
    const [request, granted, atWork, plan] = Object.values(keys).map((key) => this.map.get(key));
    if (granted === undefined) throw new Error('da1 has not asked for the turn');
    return { node: 'da1', turn: 't', request, granted, atWork, plan };
  }

  get keys(): readonly string[] {
    return this.map.futures.map(({ key }) => key).sort();
  }

  apply(operations: readonly Operation[], session?: string): void {
    const principal = session === undefined ? 'orchestrator' : 'agents:da1';
    const next = this.map.write(operations, { principal, ...(session !== undefined && { session }) });
    if (!(next instanceof FutureMap)) throw new FuturestoreError(next.code, next.message);
    this.map = next;
  }

  port(session: string, { batches = true } = {}): TurnPort {
    const batch = (operations: readonly Operation[]): Promise<void> =>
      this.#request(operations.map(({ kind, key }) => `${kind} ${key}`).join(', '), () =>
        this.apply(operations, session),
      );
    return {
      get: (key): Promise<Future | undefined> => this.#request(`get ${key}`, () => this.map.get(key)),
      ...(batches && { batch }),
      write: (operation): Promise<OperationResult> =>
        batch([operation]).then(() => this.map.resultOf(operation.key)),
      settled: async (key) => {
        await this.#request(`await ${key}`, () => this.map.get(key)?.state === 'pending' && this.onWait());
        const { state, rejection, generation = 0 } = this.map.get(key) ?? {};
        if (rejection !== undefined) throw new FutureRejectedError(key, rejection, generation);
        if (state !== 'resolved') await new Promise(() => undefined);
      },
      pause: async () => {
        await new Promise((resolve) => setImmediate(resolve));
        this.pauses += 1;
        if (this.pauses > 60) throw new FuturestoreError('CANCELLED', 'enough');
      },
    };
  }

  async #request<Answer>(what: string, work: () => Answer): Promise<Answer> {
    await Promise.resolve();
    this.trouble(what, false);
    const answer = work();
    this.trouble(what, true);
    return answer;
  }
}
