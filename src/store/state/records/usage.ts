/** How much each principal has in the state, and whether one more write fits its quotas. */
import type { Failure, Future, Operation } from '../../../protocol/index.ts';
import { assert } from '../assert.ts';
import type { Quotas } from '../types.ts';

interface Amounts {
  /** Pending futures that it declared. */
  pending: number;
  /** Futures that it declared or settled first, whatever their state. */
  keys: number;
  /** The size of the values and rejections that count for it. */
  storedBytes: number;
}

interface ChargedFuture {
  /** Undefined if the key does not exist. */
  readonly future: Future | undefined;
  /** Set if another principal than the producer has settled the future, and is charged for its bytes. */
  readonly payer: string | undefined;
}

const pendingOf = (future: Future | undefined): number => (future?.state === 'pending' ? 1 : 0);

const keysOf = (future: Future | undefined): number => (future === undefined ? 0 : 1);

/** Rejections count in UTF-16 units, because a stored log must replay with the same result. */
const storedBytesOf = (future: Pick<Future, 'value' | 'rejection'> | undefined): number =>
  (future?.value?.length ?? 0) +
  (future?.rejection === undefined ? 0 : future.rejection.code.length + future.rejection.message.length);

const noAmounts: Readonly<Amounts> = { pending: 0, keys: 0, storedBytes: 0 };

/** What a key counts towards the store's size, for its name, its record and the indexes. */
const keyBytes = 384;
/** A pending future counts more, because it may be kept as an object. */
const pendingBytes = 640;

const sizeOf = (keys: number, pending: number, storedBytes: number): number =>
  keys * keyBytes + pending * pendingBytes + storedBytes;

export const sizeOfFuture = (future: Future | undefined): number =>
  sizeOf(keysOf(future), pendingOf(future), storedBytesOf(future));

/** The most that an operation adds besides its value. */
const operationBytesMax = sizeOf(1, 1, 0);

/** The most that the operations can add to the store's size. */
export const growthBytesMaxOf = (operations: readonly Operation[]): number => {
  let bytes = 0;
  for (const operation of operations) {
    const hasContent = operation.kind === 'resolve' || operation.kind === 'reject';
    bytes += operationBytesMax + (hasContent ? storedBytesOf(operation) : 0);
  }
  return bytes;
};

/** A principal with its part of the store's size. */
export interface Holder {
  readonly principal: string;
  readonly bytes: number;
}

export class Usage {
  readonly #byPrincipal = new Map<string, Amounts>();
  #sizeBytes = 0;

  /** The store's size: an estimate of the memory for all futures. */
  get sizeBytes(): number {
    return this.#sizeBytes;
  }

  sizeBytesOf(principal: string): number {
    const { keys, pending, storedBytes } = this.of(principal);
    return sizeOf(keys, pending, storedBytes);
  }

  /** The largest first. It visits every principal. */
  largest(count: number): readonly Holder[] {
    let holders: Holder[] = [];
    for (const principal of this.#byPrincipal.keys()) {
      const bytes = this.sizeBytesOf(principal);
      if (bytes <= (holders[count - 1]?.bytes ?? 0)) continue;
      holders = [...holders, { principal, bytes }].sort((a, b) => b.bytes - a.bytes).slice(0, count);
    }
    return holders;
  }

  /** Call it whenever a key's future changes. */
  replace(before: ChargedFuture, after: ChargedFuture): void {
    this.#charge(before, -1);
    this.#charge(after, 1);
  }

  /** Charges a new key and its value to its producer. */
  addKey(producer: string, isPending: boolean, storedBytes: number): void {
    const amounts = this.#getOrAddAmounts(producer);
    amounts.keys += 1;
    if (isPending) amounts.pending += 1;
    amounts.storedBytes += storedBytes;
    this.#sizeBytes += sizeOf(1, isPending ? 1 : 0, storedBytes);
    this.#checkAndPrune(producer, amounts);
  }

  /** Adds the future to the usage (`sign` 1), or subtracts it (-1). */
  #charge({ future, payer }: ChargedFuture, sign: 1 | -1): void {
    if (future === undefined) return;
    this.#sizeBytes += sign * sizeOfFuture(future);
    const bytesChange = sign * storedBytesOf(future);
    const producerAmounts = this.#getOrAddAmounts(future.producer);
    producerAmounts.keys += sign;
    producerAmounts.pending += sign * pendingOf(future);
    if (payer === undefined) producerAmounts.storedBytes += bytesChange;
    this.#checkAndPrune(future.producer, producerAmounts);
    if (payer !== undefined) {
      const payerAmounts = this.#getOrAddAmounts(payer);
      payerAmounts.storedBytes += bytesChange;
      this.#checkAndPrune(payer, payerAmounts);
    }
  }

  #getOrAddAmounts(principal: string): Amounts {
    let amounts = this.#byPrincipal.get(principal);
    if (amounts === undefined) {
      amounts = { pending: 0, keys: 0, storedBytes: 0 };
      this.#byPrincipal.set(principal, amounts);
    }
    return amounts;
  }

  #checkAndPrune(principal: string, amounts: Amounts): void {
    assert(
      amounts.pending >= 0 && amounts.keys >= 0 && amounts.storedBytes >= 0,
      'the usage of a principal is negative',
    );
    if (amounts.keys === 0 && amounts.storedBytes === 0) this.#byPrincipal.delete(principal);
  }

  of(principal: string): Readonly<Amounts> {
    return this.#byPrincipal.get(principal) ?? noAmounts;
  }
}

/** Checks the operations of one write against the quotas of its principal. */
export class QuotaCheck {
  readonly #principal: string;
  readonly #limits: Quotas;
  /** False while the cluster still applies the lenient rule for stored bytes: until a command has `strictQuotas`. */
  readonly #strict: boolean;
  /** The principal's totals, including the operations that have been checked so far. */
  #pending: number;
  #keys: number;
  #storedBytes: number;

  constructor(principal: string, limits: Quotas, used: Readonly<Amounts>, strict: boolean) {
    this.#principal = principal;
    this.#limits = limits;
    this.#strict = strict;
    this.#pending = used.pending;
    this.#keys = used.keys;
    this.#storedBytes = used.storedBytes;
  }

  /** Adds the operation's effect to the totals. Returns a failure if it increases a total beyond its quota, and otherwise `undefined`. */
  admit(operation: Operation, before: ChargedFuture, after: ChargedFuture): Failure | undefined {
    // By how much the operation changes each of the principal's amounts.
    const pending = this.#amountIfProducer(after, pendingOf) - this.#amountIfProducer(before, pendingOf);
    const keys = this.#amountIfProducer(after, keysOf) - this.#amountIfProducer(before, keysOf);
    const storedBytes = this.#bytesIfPayer(after) - this.#bytesIfPayer(before);
    this.#pending += pending;
    this.#keys += keys;
    this.#storedBytes += storedBytes;
    const settlesOwn =
      before.future?.state === 'pending' &&
      before.future.producer === this.#principal &&
      (operation.kind === 'resolve' || operation.kind === 'reject');
    // A principal may always settle a future that it has declared. Otherwise its quota would leave the waiting clients stuck.
    if (settlesOwn) return undefined;
    if (pending > 0 && this.#pending > this.#limits.pending)
      return this.#exceeded('pending futures', this.#limits.pending, 'settle or delete some of them');
    if (keys > 0 && this.#keys > this.#limits.keys)
      return this.#exceeded('keys', this.#limits.keys, 'delete some of them');
    if (this.#isSubjectToByteQuota(pending, storedBytes) && this.#storedBytes > this.#limits.storedBytes)
      return this.#exceeded(
        'stored bytes',
        this.#limits.storedBytes,
        'delete some values, or let them expire',
      );
    return undefined;
  }

  /** The byte quota also applies to a new pending future, because settling that future later will add bytes without any check. */
  #isSubjectToByteQuota(pendingChange: number, bytesChange: number): boolean {
    if (this.#strict) return pendingChange > 0 || bytesChange > 0;
    // The lenient rule adds the two changes. So a declaration that replaces a value passes: the freed bytes outweigh the pending future.
    return pendingChange + bytesChange > 0;
  }

  #amountIfProducer({ future }: ChargedFuture, amountOf: (future: Future | undefined) => number): number {
    return future?.producer === this.#principal ? amountOf(future) : 0;
  }

  #bytesIfPayer({ future, payer }: ChargedFuture): number {
    return (payer ?? future?.producer) === this.#principal ? storedBytesOf(future) : 0;
  }

  #exceeded(what: string, max: number, advice: string): Failure {
    return {
      code: 'QUOTA_EXCEEDED',
      message: `${this.#principal} may have ${max} ${what} and would have more: ${advice}`,
    };
  }
}
