/** A few futures as an immutable value, changed by the store's own rules. */
import type { Failure, Future, Operation, OperationResult } from '../../src/protocol/index.ts';
import { applyOperation, producerLost } from '../../src/store/state/commands/transitions.ts';
import type { KeyState, Session } from '../../src/store/state/records/key-record.ts';

const absent: KeyState = {
  future: undefined,
  lastGeneration: 0,
  createdRevision: 0,
  tied: undefined,
  payer: undefined,
};

export interface Writer {
  readonly principal: string;
  readonly session?: string;
}

/** The rules only compare sessions, so a name can stand for one. */
const sessionNamed = (name: string | undefined): Session | undefined =>
  name as unknown as Session | undefined;

export class FutureMap {
  readonly slots: ReadonlyMap<string, KeyState>;
  readonly revision: number;
  #futures: readonly Future[] | undefined;

  constructor(slots: ReadonlyMap<string, KeyState> = new Map(), revision = 0) {
    this.slots = slots;
    this.revision = revision;
  }

  get(key: string): Future | undefined {
    return this.slots.get(key)?.future;
  }

  get futures(): readonly Future[] {
    this.#futures ??= [...this.slots.values()].flatMap(({ future }) => future ?? []);
    return this.#futures;
  }

  sessionOf(key: string): string | undefined {
    return this.slots.get(key)?.tied as unknown as string | undefined;
  }

  resultOf(key: string): OperationResult {
    const { future, lastGeneration } = this.slots.get(key) ?? absent;
    return {
      state: future?.state ?? 'pending',
      generation: lastGeneration,
      revision: this.revision,
      unchanged: false,
    };
  }

  /** All operations or none. */
  write(operations: readonly Operation[], { principal, session }: Writer): FutureMap | Failure {
    const slots = new Map(this.slots);
    const revision = this.revision + 1;
    const at = {
      nowMs: 0,
      revision,
      principal,
      session: sessionNamed(session),
      strictQuotas: false,
      restoreFloor: 0,
    };
    for (const operation of operations) {
      const outcome = applyOperation(slots.get(operation.key) ?? absent, operation, at);
      if (outcome.kind === 'failed') return outcome.failure;
      if (outcome.kind === 'changed') slots.set(operation.key, outcome.slot);
    }
    return new FutureMap(slots, revision);
  }

  withoutSession(session: string): FutureMap {
    const slots = new Map(this.slots);
    const revision = this.revision + 1;
    for (const [key, slot] of slots)
      if (slot.future !== undefined && this.sessionOf(key) === session)
        slots.set(key, { ...slot, future: producerLost(slot.future, revision, 0), tied: undefined });
    return new FutureMap(slots, revision);
  }
}
