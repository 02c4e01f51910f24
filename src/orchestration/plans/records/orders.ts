/** The JSON of orders, of their results, and of their output. */
import {
  dictionary,
  flag,
  list,
  object,
  oneOf,
  optional,
  segment,
  strictObject,
  text,
  yesOrNo,
} from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import {
  withCallerKey,
  outcomes,
  withdrawnResult,
  jsonData,
  integerFromOne,
  integerFromZero,
  readJson,
  encodeValidated,
  type Order,
  type OrderResult,
} from '../model/index.ts';
import { catalogValues } from './catalog-values.ts';
import { signedStep } from './signed-plans.ts';
import { work } from './work.ts';

export const recordContentType = 'application/json';
const checkParameter = '; then=check';

/**
 * An order's content type carries values for which the stored order has no field:
 * - `windowEndMs`: the cluster time at which the run's maintenance window ends.
 * - `callerKey`: the public key of the client that started the run, which alone may fetch sensitive results.
 * - `hasCheck`: the order is a reboot, and a check follows, which decides whether the machine is back.
 */
export const orderContentType = (
  windowEndMs: number | undefined,
  callerKey?: string,
  hasCheck = false,
): string => {
  const type = withCallerKey(recordContentType + (hasCheck ? checkParameter : ''), callerKey);
  // `window-end` must be the last parameter.
  return windowEndMs === undefined ? type : `${type}; window-end=${windowEndMs}`;
};

export const isFollowedByCheck = (contentType: string): boolean => contentType.includes(checkParameter);

export const windowEndOf = (contentType: string): number | undefined => {
  const digits = /; window-end=(\d+)$/.exec(contentType)?.[1];
  return digits === undefined ? undefined : Number(digits);
};

export const orderSchema = strictObject({
  work,
  noop: yesOrNo,
  /** The node must not start the order after this cluster time. */
  beginByMs: integerFromZero,
  timeoutMs: integerFromOne,
  /** A description for people, such as 'release, step web'. */
  purpose: text,
  /** For nodes that demand signatures: which step of which signed plan this is. */
  signedPlan: optional(signedStep),
});

/**
 * An order is refused as a whole if it has an unknown field. A node must never carry out an order without the restriction that a
 * newer version has written into it.
 */
export const readOrder = (value: Uint8Array): RecordReadResult<Order> =>
  readJson(value, 'the order', orderSchema);

/** Throws INVALID_ARGUMENT if no node would accept it. */
export const writeOrder = (order: Order): Uint8Array => encodeValidated('order', order, readOrder);

export const orderResultSchema = object({
  outcome: oneOf(outcomes),
  cause: optional(text),
  refusal: optional(text),
  /** The ids of the order's Puppet runs. */
  runs: list(segment),
  /** `text` is the tail of stdout and stderr combined, and `bytes` the size of the full output. */
  output: optional(
    object({
      text,
      bytes: integerFromZero,
      sum: optional(text),
      stdout: optional(text),
      stderr: optional(text),
    }),
  ),
  exitCode: optional(integerFromZero),
  /** A task's result. */
  data: optional(dictionary(jsonData)),
  /** The largest members of `data` were dropped. */
  isDataPartial: flag,
  /** `data` is partial or inexact, and the whole result can be fetched from the node. */
  isResultOnNode: flag,
  /** The task returned a `_sensitive` value, which stays on the node. */
  hasSensitive: flag,
  /** For an order that only compiles: the keys that each catalog awaits and publishes. */
  catalogs: optional(list(catalogValues)),
  /** The node was lost after it started the order, which was then cancelled. */
  wasLost: flag,
  isWithdrawn: flag,
  /** The node keeps the files that came with the order, so repeating the work needs no copy in the store. */
  keepsSent: flag,
});

/** With other words, an order without `refusal` has simply failed. */
const refusalWords =
  /does not accept \w+ orders|it is not listed in orders\.\w+|has no "orders" section|refused the \w+: .* is outside orders\.directories|refused to pass input|only with an operator's signature/;

/** Derives `isWithdrawn` and `refusal`, where the stored result lacks them. */
const upgradeOrderResult = (result: OrderResult): OrderResult => {
  const { outcome, cause = '', refusal, output, runs } = result;
  if (outcome === withdrawnResult.outcome && cause === withdrawnResult.cause)
    return { ...result, isWithdrawn: true };
  // A program that ran can print anything, and its output may be quoted in the cause.
  const hasRun = output !== undefined || runs.length > 0;
  const isRefusal = outcome === 'failed' && refusal === undefined && !hasRun && refusalWords.test(cause);
  return isRefusal ? { ...result, refusal: 'not_allowed' } : result;
};

/** Newer versions may add fields to a result, so unknown ones are ignored. */
export const readOrderResult = (value: Uint8Array): RecordReadResult<OrderResult> => {
  const stored = readJson(value, 'the result', orderResultSchema);
  return stored.ok ? { ok: true, value: upgradeOrderResult(stored.value) } : stored;
};

export const writeOrderResult = (result: OrderResult): Uint8Array =>
  encodeValidated('result', result, readOrderResult);
