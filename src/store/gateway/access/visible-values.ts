/**
 * Which verb lets a principal see a value:
 *
 * - `get`, `await` and `subscribe` each give the values of the keys that they allow.
 * - `list` is about keys. A page has the value of a key only if `get` is allowed for that key, too.
 * - `snapshot.save` gives everything.
 * - Answers to writes have no values.
 * - A capped realm gets no sensitive value by any verb.
 *
 * Requests are refused by `refusalOf` if their verb is not allowed. Only pages of a list, and of open awaits, need a second
 * look.
 */
import { encodeChange } from '../../../protocol/index.ts';
import type {
  AnswerBody,
  AwaitedSet,
  Future,
  OpenAwait,
  RequestBody,
  SharedChange,
  WaitsPage,
} from '../../../protocol/index.ts';
import { matches, overlaps, parsePattern, type Pattern, type Scope } from '../../../protocol/scopes/index.ts';

/**
 * The answer without what the principal may not see. The same object if there is nothing of that kind. `asked` is the request,
 * or undefined if the answer has been through this before, and only the policies have changed since.
 */
export const withVisibleValues = (body: AnswerBody, scope: Scope, asked?: RequestBody): AnswerBody => {
  if (body.kind === 'waits') {
    const pattern = asked?.kind === 'waits' ? asked.pattern : '**';
    return { ...body, page: withVisibleWaits(body.page, pattern, scope) };
  }
  if (scope.hidesSensitive !== undefined && (body.kind === 'got' || body.kind === 'awaited')) {
    const futures = body.kind === 'got' ? [body.future] : body.futures;
    const secret = futures.find((future) => future !== undefined && isWithheld(future, scope));
    const message = `the value of ${secret?.key} is sensitive, and a capped realm, such as a console's, may not read it`;
    return secret === undefined ? body : { kind: 'failed', failure: { code: 'PERMISSION_DENIED', message } };
  }
  if (body.kind !== 'listed') return body;
  const isHidden = ({ key, value }: Future): boolean => value !== undefined && !scope.allows('get', key);
  if (!body.futures.some(isHidden)) return body;
  return {
    ...body,
    futures: body.futures.map((future) => (isHidden(future) ? withoutValue(future) : future)),
  };
};

const isWithheld = ({ key, value, sensitive }: Future, scope: Scope): boolean =>
  sensitive && value !== undefined && scope.hidesSensitive?.(key) === true;

/** A subscription continues past a withheld value, as a list does. */
export const withVisibleChanges = <Push extends { readonly changes: readonly SharedChange[] }>(
  push: Push,
  scope: Scope | undefined,
): Push => {
  if (scope?.hidesSensitive === undefined) return push;
  const changes = push.changes.map((shared) => {
    if (shared.change.kind === 'deleted' || !isWithheld(shared.change.future, scope)) return shared;
    const change = { ...shared.change, future: withoutValue(shared.change.future) };
    return { change, encoded: encodeChange(change) };
  });
  return { ...push, changes };
};

const withoutValue = ({ value: _value, ...rest }: Future): Future => rest;

/**
 * Of open awaits, a principal may see those of keys that the policies let it `list`. Their other keys are only counted. A search for
 * the pattern `asked` must not tell that somebody awaits a hidden key of this pattern, so one of the visible keys has to match.
 */
const withVisibleWaits = (page: WaitsPage, asked: string, scope: Scope): WaitsPage => {
  const parsed = parsePattern(asked);
  if (!parsed.ok) return { ...page, awaits: [] };
  return { ...page, awaits: page.awaits.flatMap((open) => visibleOf(open, parsed.pattern, scope)) };
};

const visibleOf = (open: OpenAwait, asked: Pattern, scope: Scope): OpenAwait[] => {
  if (open.pattern !== undefined) {
    const parsed = parsePattern(open.pattern);
    const isVisible =
      parsed.ok && overlaps(parsed.pattern, asked) && scope.allowsPattern('list', open.pattern);
    return isVisible ? [open] : [];
  }
  const alternatives = open.alternatives.map((set) => visibleKeys(set, scope));
  const isVisible = alternatives.some(({ keys }) => keys.some((key) => matches(asked, key)));
  return isVisible ? [{ ...open, alternatives }] : [];
};

const visibleKeys = (set: AwaitedSet, scope: Scope): AwaitedSet => {
  const keys = set.keys.filter((key) => scope.allows('list', key));
  return keys.length === set.keys.length ? set : { keys, hidden: set.hidden + set.keys.length - keys.length };
};
