/**
 * Decides when a subscription may resume. Its position may be past a key that was skipped as undecided, and the client has no exact state
 * without that key's next change. So the log must have the expiries of its keys that were due when it asked.
 */
import { parsePattern, type Pattern } from '../../../protocol/scopes/index.ts';
import type { Store } from '../../state/index.ts';
import type { GatewayRequest } from '../port.ts';

type Subscribe = Extract<GatewayRequest, { readonly kind: 'subscribe' }>;

/** A pattern with more keys is not searched to its end, and counts as affected. */
const searchedKeysMax = 1000;

const parsed = (text: string | undefined): Pattern | undefined => {
  const result = text === undefined ? undefined : parsePattern(text);
  return result?.ok === true ? result.pattern : undefined;
};

const mayHaveDueKeys = ({ patterns, within }: Subscribe, store: Store, nowMs: number): boolean =>
  patterns.some((text, index) => {
    const pattern = parsed(text);
    if (pattern === undefined) return false;
    const page = { after: '', limit: searchedKeysMax, values: false, bytesMax: Infinity };
    const { futures, next, resumeAfter } = store.list({
      ...page,
      pattern,
      within: parsed(within?.[index]),
      nowMs,
    });
    if ((next ?? resumeAfter) !== undefined) return true;
    return futures.some(({ key, state }) => state === 'expired' && store.get(key)?.state !== 'expired');
  });

export class Resumes {
  /** The requests that wait for the end of a mass expiry. Their keys are searched only once. */
  readonly #affected = new WeakSet<Subscribe>();

  /** `askedAtMs` is the cluster time of the first attempt, so that later expiries delay nothing. */
  mustWait(request: Subscribe, store: Store, askedAtMs: number): boolean {
    if (request.start.kind !== 'after' || !store.hasDueFutures(askedAtMs)) return false;
    // Usually the next entry has all that is due, which spares the search.
    if (store.timeMs < askedAtMs || this.#affected.has(request)) return true;
    if (!mayHaveDueKeys(request, store, askedAtMs)) return false;
    this.#affected.add(request);
    return true;
  }
}
