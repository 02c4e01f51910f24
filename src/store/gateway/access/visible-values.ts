/**
 * Removes from answers and changes what a principal's scope (its permissions) does not let it see. Requests whose verb is not allowed at
 * all were refused earlier.
 *
 * - `get`, `await` and `subscribe` each give the values of the keys that they allow.
 * - `list` gives keys. A page has a key's value only if `get` is also allowed for that key.
 * - `snapshot.save` gives everything, and answers to writes have no values.
 * - Some scopes restrict sensitive values further. A `get` or `await` of such a value fails. A subscription to a pattern gets the
 *   change without the value.
 */
import { createHash } from 'node:crypto';
import { encodeChange, sealedContentType, withoutValue } from '../../../protocol/index.ts';
import type {
  AnswerBody,
  AwaitedSet,
  Future,
  OpenAwait,
  Refusal,
  RequestBody,
  SharedChange,
  WaitsPage,
} from '../../../protocol/index.ts';
import {
  matches,
  overlaps,
  parsePattern,
  sensitiveRefusal,
  type KeyVerb,
  type Pattern,
  type Scope,
} from '../../../protocol/scopes/index.ts';

/** A realm with the setting `capped`, such as that of a console's users, gets no sensitive values, whatever its policies allow. */
const isInCappedRealm = (scope: Scope): boolean => scope.hidesSensitive !== undefined;

/** A policy rule with `sensitive: false` gives a sensitive value only if it is sealed (encrypted for its readers). */
const hasNonSensitiveRules = (scope: Scope): boolean => scope.forSensitive !== undefined;

const restrictsSensitiveValues = (scope: Scope): boolean =>
  isInCappedRealm(scope) || hasNonSensitiveRules(scope);

/**
 * Removes what the principal may not see from the answer to `request`. The request is omitted when an answer is filtered a second time,
 * because the policies have changed.
 */
export const withVisibleValues = (body: AnswerBody, scope: Scope, request?: RequestBody): AnswerBody => {
  if (body.kind === 'waits') {
    const pattern = request?.kind === 'waits' ? request.pattern : '**';
    return { ...body, page: withVisibleWaits(body.page, pattern, scope) };
  }
  const refusal = sensitiveAnswerRefusal(body, scope);
  if (refusal !== undefined) return { kind: 'failed', failure: refusal.failure };
  if (body.kind !== 'listed') return body;
  const isHidden = ({ key, value }: Future): boolean => value !== undefined && !scope.allows('get', key);
  if (!body.futures.some(isHidden)) return body;
  return {
    ...body,
    futures: body.futures.map((future) => (isHidden(future) ? withoutValue(future) : future)),
  };
};

/** The refusal for a sensitive value that the principal may not read. Undefined if nothing needs to be withheld. */
const valueRefusal = (future: Future | undefined, verb: KeyVerb, scope: Scope): Refusal | undefined => {
  if (future?.sensitive !== true || future.value === undefined) return undefined;
  const { key, contentType } = future;
  const message = sensitiveRefusal(scope, verb, { key, isSealed: contentType === sealedContentType });
  return message === undefined ? undefined : { verb, key, failure: { code: 'PERMISSION_DENIED', message } };
};

/** The refusal that replaces an answer with a sensitive value which the principal may not read. */
export const sensitiveAnswerRefusal = (body: AnswerBody, scope: Scope): Refusal | undefined => {
  if (!restrictsSensitiveValues(scope)) return undefined;
  if (body.kind === 'got') return valueRefusal(body.future, 'get', scope);
  if (body.kind !== 'awaited') return undefined;
  return body.futures
    .map((future) => valueRefusal(future, 'await', scope))
    .find((refusal) => refusal !== undefined);
};

/**
 * The refusal that ends a subscription to an exact key whose value is withheld. Relays serve awaits from such subscriptions, and would
 * mistake a missing value for an empty one.
 */
export const sensitiveChangeRefusal = (
  changes: readonly SharedChange[],
  scope: Scope,
  isSubscribedByKey: (key: string) => boolean,
): Refusal | undefined => {
  // Capped realms have no relays, so their subscriptions can continue.
  if (isInCappedRealm(scope)) return undefined;
  for (const { change } of changes) {
    if (change.kind === 'deleted') continue;
    const refusal = valueRefusal(change.future, 'subscribe', scope);
    if (refusal !== undefined && isSubscribedByKey(change.future.key)) return refusal;
  }
  return undefined;
};

/**
 * Stands for the sensitive values that a subscription may see, and is the same on all servers. Undefined if it sees all.
 * Denies do not matter, because none overlaps a subscription that is allowed.
 */
export const visibilityOf = (patterns: readonly string[], scope: Scope | undefined): string | undefined => {
  const forSensitive = scope?.forSensitive;
  const cap = scope !== undefined && isInCappedRealm(scope) ? 'capped' : undefined;
  if (forSensitive === undefined) return cap;
  const restricted = patterns
    .filter((text) => !forSensitive.allowsPattern('subscribe', text))
    .map((text) => parsePattern(text));
  if (restricted.length === 0) return cap;
  const exceptions = forSensitive
    .patternsOf('subscribe')
    .allow.filter((allowed) => restricted.some((one) => one.ok && overlaps(allowed, one.pattern)))
    .map(({ text }) => text);
  const rules = JSON.stringify([
    cap,
    restricted.map((one) => one.ok && one.pattern.text),
    [...new Set(exceptions)].sort(),
  ]);
  return createHash('sha256').update(rules).digest('base64url').slice(0, 16);
};

/** Removes withheld values from a subscription's changes. The changes themselves are still sent. */
export const withVisibleChanges = <Push extends { readonly changes: readonly SharedChange[] }>(
  push: Push,
  scope: Scope | undefined,
): Push => {
  if (scope === undefined || !restrictsSensitiveValues(scope)) return push;
  const changes = push.changes.map((shared) => {
    if (shared.change.kind === 'deleted') return shared;
    const isReadable = valueRefusal(shared.change.future, 'subscribe', scope) === undefined;
    if (isReadable) return shared;
    const change = { ...shared.change, future: withoutValue(shared.change.future) };
    return { change, encoded: encodeChange(change) };
  });
  return { ...push, changes };
};

/**
 * Filters a page of open awaits. Keys that the principal may not `list` are replaced by their count. An await is shown only if one of its
 * visible keys matches `requestedPattern`, because it would otherwise reveal that a hidden key matches.
 */
const withVisibleWaits = (page: WaitsPage, requestedPattern: string, scope: Scope): WaitsPage => {
  const parsed = parsePattern(requestedPattern);
  if (!parsed.ok) return { ...page, awaits: [] };
  return { ...page, awaits: page.awaits.flatMap((open) => awaitIfVisible(open, parsed.pattern, scope)) };
};

/** Empty if the await is hidden. An await is either for a pattern, or for one of several sets of keys (`alternatives`). */
const awaitIfVisible = (open: OpenAwait, requestedPattern: Pattern, scope: Scope): OpenAwait[] => {
  if (open.pattern !== undefined) {
    const parsed = parsePattern(open.pattern);
    const isVisible =
      parsed.ok && overlaps(parsed.pattern, requestedPattern) && scope.allowsPattern('list', open.pattern);
    return isVisible ? [open] : [];
  }
  const alternatives = open.alternatives.map((set) => visibleKeys(set, scope));
  const isVisible = alternatives.some(({ keys }) => keys.some((key) => matches(requestedPattern, key)));
  return isVisible ? [{ ...open, alternatives }] : [];
};

const visibleKeys = (set: AwaitedSet, scope: Scope): AwaitedSet => {
  const keys = set.keys.filter((key) => scope.allows('list', key));
  const removedCount = set.keys.length - keys.length;
  return removedCount === 0 ? set : { keys, hidden: set.hidden + removedCount };
};
