/** Keeps a value for as long as its program runs. Each renewal is the whole write, so it also brings back a value that was lost. */
import { FuturestoreError } from '../protocol/index.ts';
import { reportBackgroundError } from './base/index.ts';
import type { ResolveOptions, Value } from './operation-options.ts';
import { toResolve } from './operations.ts';
import { defaultTtlMs, isUnanswered, RenewedKey, untilKnown } from './renewed-keys.ts';
import type { RenewedKeys, Written } from './renewed-keys.ts';
import type { RequestOptions } from './requests.ts';

/** `timeoutMs` and `signal` apply only until the call returns. */
export interface RegisterOptions extends RequestOptions, Pick<ResolveOptions, 'contentType' | 'sensitive'> {
  /** How long the value outlasts a program that has crashed or is cut off. Default: 10 s. */
  readonly ttlMs?: number;
  /** Called once for each refusal that lasts. Default: a warning to the client's logger, or else a process warning. */
  readonly onError?: (error: FuturestoreError) => void;
}

export interface Registration extends AsyncDisposable {
  /** Stops the renewals and deletes the value, unless somebody else has written the key since. Never rejects. */
  readonly release: () => Promise<void>;
}

/** After this many bad renewals in a row, a value that is refused is about to expire. */
const badRenewalsMax = 3;

export async function register(
  owner: RenewedKeys,
  key: string,
  value: Value,
  options: RegisterOptions,
): Promise<Registration> {
  const { contentType, sensitive = false } = options;
  const ttlMs = options.ttlMs ?? defaultTtlMs;
  const own = toResolve(key, value, { ttlMs, sensitive, ...(contentType !== undefined && { contentType }) });
  const operations = [{ ...own, supersede: true }];
  const entry = new RenewedKey(owner, own, ttlMs);
  const first = await owner
    .call(options.signal, async (signal) => {
      const remaining = owner.parts.sender.sharedDeadline({ ...options, signal });
      await owner.checkAllowed(key, [], remaining);
      return untilKnown(() => entry.write(operations, remaining()));
    })
    .catch((error: unknown) => {
      void entry.end(error);
      throw error;
    });

  const report = (cause: FuturestoreError): void => {
    const error = new FuturestoreError(cause.code, `${key} is not kept registered: ${cause.message}`, {
      cause,
    });
    if (options.onError) options.onError(error);
    else reportBackgroundError(owner.parts.logger, { err: cause }, `${key} is not kept registered`);
  };
  entry.renew(first, operations, reportLastingProblems(owner, first, report));
  entry.signal.addEventListener('abort', () => {
    if (owner.hasFailed) report(entry.signal.reason as FuturestoreError);
  });
  const release = (): Promise<void> => entry.release();
  return { release, [Symbol.asyncDispose]: release };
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
