/**
 * Blocking awaits: the program settles nothing until they finish, and reports that in a waiting record. The cluster uses the
 * records to detect deadlocks, and fails the await that completed the cycle.
 */
import { withAnySignal } from '../lib/signals/index.ts';
import { recordLimits } from '../protocol/waiting/index.ts';
import type { WaitLocation, Wait, WaitingRecord } from '../protocol/waiting/index.ts';
import { FuturestoreError, type Operation } from '../protocol/index.ts';
import { announceWait } from './announced-wait.ts';
import type { AnnouncedWait, AnnouncingClient, WaitVerdict } from './announced-wait.ts';
import type { ClientEnvironment, ClientLogger } from './base/index.ts';
import { CircularWaitError, reportBackgroundError } from './base/index.ts';
import type { RequestOptions } from './requests.ts';

export interface BlockingOptions extends WaitLocation {
  /** The keys that this client settles only after the await. Default: the newest 4,096 that it has declared and not settled. */
  readonly owes?: readonly string[];
}

/** Most awaits finish quickly. Only a longer one is worth the writes for a record. */
const publishAfterMs = 100;
/** How long a finished await waits for its record to be deleted. The deletion then continues in the background. */
const withdrawalTimeoutMs = 5000;

/**
 * The most keys that a waiting record can list in `owes`. The client is not notified when a deadline or another client settles its keys, so
 * it forgets the oldest beyond this number.
 */
const unsettledKeysMax = recordLimits.owesMax;

/** Error codes for a write that failed because its session was lost. A retry in the next session can succeed. */
const lostSessionCodes: ReadonlySet<string> = new Set([
  'SESSION_EXPIRED',
  'OUTCOME_UNKNOWN',
  'STALE_REQUEST',
]);

/** The result of an attempt to publish a waiting record. */
type Publication =
  | { readonly kind: 'published'; readonly handle: AnnouncedWait }
  | { readonly kind: 'retry' }
  /** The await continues without deadlock detection. */
  | { readonly kind: 'refused' };

const withdrawIfPublished = (publication: Publication): Promise<void> | undefined =>
  publication.kind === 'published' ? publication.handle.withdraw() : undefined;

export interface BlockingAwaitsOptions {
  readonly client: AnnouncingClient;
  /** The name of the client's principal, without the realm. Undefined if it is not connected. */
  readonly name: () => string | undefined;
  readonly environment: Pick<ClientEnvironment, 'randomBytes' | 'setTimer' | 'clearTimer'>;
  readonly logger: ClientLogger | undefined;
}

export class BlockingAwaits {
  readonly #options: BlockingAwaitsOptions;
  /** What this client has declared and not settled. */
  readonly #unsettledKeys = new Set<string>();
  readonly #publishedRecords = new Set<AnnouncedWait>();
  #warned = false;

  constructor(options: BlockingAwaitsOptions) {
    this.#options = options;
  }

  /** Call it for each new connection. Checks whether the records were lost with the session. */
  connected(): void {
    for (const handle of this.#publishedRecords) handle.lookAgain();
  }

  /** Call it after each successful write, to keep track of the unsettled keys. */
  written(operations: readonly Operation[]): void {
    for (const { kind, key } of operations) {
      // Deleted first, so that a key that is declared again is the newest one.
      this.#unsettledKeys.delete(key);
      if (kind === 'declare') this.#unsettledKeys.add(key);
    }
    if (this.#unsettledKeys.size <= unsettledKeysMax) return;
    for (const oldest of this.#unsettledKeys) {
      this.#unsettledKeys.delete(oldest);
      if (this.#unsettledKeys.size <= unsettledKeysMax) return;
    }
  }

  /** Sends the await with `send`, and publishes a waiting record if it takes long. Throws CircularWaitError if it can never finish. */
  async await<Result>(
    wait: Wait,
    { owes, ...sourceLocation }: BlockingOptions,
    { signal }: RequestOptions,
    send: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const cancellation = new AbortController();
    const answer = withAnySignal([signal, cancellation.signal], send);
    const awaitFinished = answer.then(
      () => undefined,
      () => undefined,
    );
    const record: WaitingRecord = {
      waits: [{ ...wait, ...sourceLocation }],
      owes: [...(owes ?? this.#unsettledKeys)].map((key) => ({ key })),
    };
    const verdict = await this.#watchForDeadlock(record, awaitFinished);
    if (verdict === undefined) return answer;
    cancellation.abort();
    await awaitFinished;
    throw new CircularWaitError(verdict.message);
  }

  /**
   * Keeps the record published while the await is open. Returns the cluster's verdict if the await can never finish. Returns undefined once
   * the await has finished, or if the record is refused.
   */
  async #watchForDeadlock(
    record: WaitingRecord,
    awaitFinished: Promise<undefined>,
  ): Promise<WaitVerdict | undefined> {
    for (;;) {
      if (await this.#settlesWithin(publishAfterMs, awaitFinished)) return undefined;
      const name = this.#options.name();
      // The client is disconnected, so no server has the await either. Try again later.
      if (name === undefined) continue;

      const publishing = this.#publish(name, record);
      const publication = await Promise.race([publishing, awaitFinished]);
      const awaitFinishedFirst = publication === undefined;
      if (awaitFinishedFirst) {
        await this.#settlesWithin(withdrawalTimeoutMs, publishing.then(withdrawIfPublished));
        return undefined;
      }
      if (publication.kind === 'refused') return undefined;
      if (publication.kind === 'retry') continue;

      const { handle } = publication;
      this.#publishedRecords.add(handle);
      // `handle.verdict` resolves to undefined if the record is lost with the session.
      const verdict = await Promise.race([awaitFinished, handle.verdict]);
      this.#publishedRecords.delete(handle);
      // Wait for the deletion before the caller continues: while the record exists, it promises that this client settles nothing.
      await this.#settlesWithin(withdrawalTimeoutMs, handle.withdraw());
      if (verdict !== undefined) return verdict;
      // The next iteration returns at once if the await has finished, and otherwise publishes the lost record again.
    }
  }

  async #publish(name: string, record: WaitingRecord): Promise<Publication> {
    const { client, environment, logger } = this.#options;
    const id = Buffer.from(environment.randomBytes(8)).toString('hex');
    try {
      return { kind: 'published', handle: await announceWait(client, name, id, record) };
    } catch (error) {
      if (error instanceof FuturestoreError && (error.retryable || lostSessionCodes.has(error.code)))
        return { kind: 'retry' };
      // The client was closed, so the warning about policies below does not apply.
      if (error instanceof FuturestoreError && error.code === 'CONNECTION_CLOSED') return { kind: 'refused' };
      if (!this.#warned)
        reportBackgroundError(
          logger,
          { err: error },
          `the cluster cannot detect deadlocks that involve this await: check that a policy allows ${name} to declare, resolve and delete nodes/${name}/waiting/**`,
        );
      this.#warned = true;
      return { kind: 'refused' };
    }
  }

  /** Whether the promise settles within this time. */
  async #settlesWithin(delayMs: number, promise: Promise<unknown>): Promise<boolean> {
    const { environment } = this.#options;
    let timer: unknown;
    const timeout = new Promise<false>((resolve) => {
      timer = environment.setTimer(delayMs, () => resolve(false));
    });
    const isSettled = await Promise.race([promise.then(() => true), timeout]);
    environment.clearTimer(timer);
    return isSettled;
  }
}
