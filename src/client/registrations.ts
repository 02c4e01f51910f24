/**
 * Keeps a value for as long as its program runs. Each renewal is the whole write, so it also brings back a value that was lost.
 *
 * A client has one registration per key. A newer one supersedes the value, and the older one then ends without deleting it.
 */
import { FuturestoreError } from '../protocol/index.ts';
import { CancelledError, reportBackgroundError, TimedOutError } from './base/index.ts';
import { CallQueues } from './call-queues.ts';
import type { ResolveOptions, Value } from './operation-options.ts';
import { toResolve } from './operations.ts';
import { anyAborted, defaultTtlMs, isUnanswered, RenewedKey, untilKnown } from './renewed-keys.ts';
import type { KeyKind, RenewedKeys, Written } from './renewed-keys.ts';
import type { RequestOptions } from './requests.ts';

/** `timeoutMs` and `signal` apply only until the call returns. */
export interface RegisterOptions extends RequestOptions, Pick<ResolveOptions, 'contentType' | 'sensitive'> {
  /** How long the value outlasts a program that has crashed or is cut off. Default: 10 s. */
  readonly ttlMs?: number;
  /** Called once for each refusal that lasts. Default: a warning to the client's logger, or else a process warning. */
  readonly onError?: (error: FuturestoreError) => void;
}

export interface Registration extends AsyncDisposable {
  /** Stops the renewals and deletes the value, unless the key was registered again or written by somebody else since. Never rejects. */
  readonly release: () => Promise<void>;
}

/** After this many bad renewals in a row, a value that is refused is about to expire. */
const badRenewalsMax = 3;

const kind: KeyKind = {
  needs: 'a registration needs the verbs resolve and delete',
  guardsWrites: false,
  // A successor with an equal value has the same generation.
  ifOwn: ({ revision }) => ({ ifRevision: revision }),
};

interface Current {
  readonly entry: RenewedKey;
  /** Writes the value again at once, and continues the renewals. */
  readonly resume: () => void;
}

export class Registrations {
  readonly #owner: RenewedKeys;
  readonly #current = new Map<string, Current>();
  /** Keeps the calls for a key in order, so that the last one's value stays. */
  readonly #queues = new CallQueues();

  constructor(owner: RenewedKeys) {
    this.#owner = owner;
  }

  async register(key: string, value: Value, options: RegisterOptions): Promise<Registration> {
    const owner = this.#owner;
    const { contentType, sensitive = false } = options;
    const ttlMs = options.ttlMs ?? defaultTtlMs;
    const timeoutMs = options.timeoutMs ?? owner.parts.timeoutMs;
    const own = toResolve(key, value, {
      ttlMs,
      sensitive,
      ...(contentType !== undefined && { contentType }),
    });
    const operations = [{ ...own, supersede: true }];
    const entry = new RenewedKey(owner, kind, own, ttlMs);
    const { isFirst, leave } = this.#queues.join(key);
    let previous: Current | undefined;
    try {
      const first = await owner.call(kind, ttlMs, options.signal, async (signal) => {
        const endMs = owner.parts.environment.now() + (timeoutMs ?? Infinity);
        const remaining = owner.parts.sender.sharedDeadline({
          ...(timeoutMs !== undefined && { timeoutMs }),
          signal,
        });
        await owner.checkAllowed(key, [], remaining);
        if (!isFirst.aborted) await owner.until(endMs, [signal, isFirst], anyAborted);
        if (signal.aborted)
          throw new CancelledError(`registering ${key} was cancelled`, false, signal.reason);
        if (!isFirst.aborted)
          throw new TimedOutError(
            `${key} was not registered within ${timeoutMs} ms: an earlier call for it is still unanswered`,
            false,
          );
        previous = this.#current.get(key);
        previous?.entry.stopRenewing();
        return untilKnown(() => entry.write(operations, remaining()));
      });
      previous?.entry.giveWay();
      const onOutcome = reportLastingProblems(owner, first, this.#reporter(key, entry, options));
      entry.renew(first, operations, onOutcome);
      this.#keep(key, {
        entry,
        resume: () => entry.renew({ sentMs: first.sentMs - ttlMs }, operations, onOutcome),
      });
    } catch (error) {
      if (previous?.entry.signal.aborted === false) {
        entry.giveWay();
        previous.resume();
      } else void entry.end(error);
      throw error;
    } finally {
      leave();
    }
    const release = (): Promise<void> => this.#release(key, entry, ttlMs);
    return { release, [Symbol.asyncDispose]: release };
  }

  #keep(key: string, current: Current): void {
    this.#current.set(key, current);
    current.entry.signal.addEventListener('abort', () => this.#current.delete(key));
  }

  /** Waits for calls that are about to replace the value, so that the key does not disappear before. */
  async #release(key: string, entry: RenewedKey, ttlMs: number): Promise<void> {
    if (!entry.signal.aborted && this.#queues.has(key)) {
      const { isFirst, leave } = this.#queues.join(key);
      const endMs = this.#owner.parts.environment.now() + ttlMs;
      await this.#owner.until(endMs, [isFirst, entry.signal], anyAborted);
      leave();
    }
    return entry.release();
  }

  /** Returns the function that reports a problem. It is also called if the client fails. */
  #reporter(key: string, entry: RenewedKey, options: RegisterOptions): (cause: FuturestoreError) => void {
    const owner = this.#owner;
    const report = (cause: FuturestoreError): void => {
      const message = `${key} is not kept registered`;
      if (options.onError)
        options.onError(new FuturestoreError(cause.code, `${message}: ${cause.message}`, { cause }));
      else reportBackgroundError(owner.parts.logger, { err: cause }, message);
    };
    entry.signal.addEventListener('abort', () => {
      if (owner.hasFailed) report(entry.signal.reason as FuturestoreError);
    });
    return report;
  }
}

function reportLastingProblems(
  owner: RenewedKeys,
  { generation }: Written,
  report: (problem: FuturestoreError) => void,
): (outcome: Written | FuturestoreError) => void {
  let badRenewals = 0;
  let lastCode: string | undefined;
  const count = (problem: FuturestoreError | undefined): void => {
    if (problem === undefined) return;
    badRenewals = problem.code === lastCode ? badRenewals + 1 : 1;
    lastCode = problem.code;
    if (badRenewals === badRenewalsMax) report(problem);
  };
  return (outcome) => {
    // An outage is no refusal.
    if (outcome instanceof Error) return count(isUnanswered(outcome) ? owner.refusal : outcome);
    if (outcome.generation === generation) badRenewals = 0;
    else count(replacedError());
    generation = outcome.generation;
  };
}

const replacedError = (): FuturestoreError =>
  new FuturestoreError(
    'ALREADY_SETTLED',
    'its value keeps being replaced, deleted or expired: give each program its own key, or use a longer TTL',
  );
