/**
 * Validates the bodies that local programs send, and converts them to requests. Unknown fields are rejected by name.
 *
 * The API's field `lifeline` is the id of a lease: a connection that a program keeps open, and whose end rejects the futures declared
 * with it.
 */
import * as v from 'valibot';
import {
  declareOperation,
  deleteOperation,
  rejectOperation,
  resolveOperation,
  touchOperation,
} from '../../client/index.ts';
import type { Alternatives, AwaitManyOptions, ClaimOptions, Value } from '../../client/index.ts';
import { FuturestoreError, limits, requestProblem } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { readWaitingRecord } from '../../protocol/waiting/index.ts';
import type { WaitingRecord } from '../../protocol/waiting/index.ts';
import { ExactJson } from './exact-json.ts';

export const wholeNumber = (min: number) =>
  v.pipe(v.number(), v.safeInteger('must be a whole number'), v.minValue(min, `must be at least ${min}`));
export const timeoutMs = v.optional(
  v.pipe(wholeNumber(0), v.maxValue(limits.durationMsMax, 'must be at most ten years')),
);
const key = v.string();
const keys = v.pipe(
  v.array(key),
  v.minLength(1, 'must list at least one key'),
  v.maxLength(limits.awaitKeysMax, `must list at most ${limits.awaitKeysMax} keys: split the request`),
);
const alternatives = v.pipe(
  v.array(keys),
  v.minLength(1, 'must list at least one alternative'),
  v.maxLength(
    limits.awaitAlternativesMax,
    `must list at most ${limits.awaitAlternativesMax} alternatives: split the request`,
  ),
);

/** The relay keeps a limited number of keys current in its cache. One request may name half of that, so that it cannot evict all others. */
const cachedKeysPerRequestMax = 4_096;

const awaitBody = v.strictObject({
  keys: v.optional(keys),
  any_of: v.optional(alternatives),
  pattern: v.optional(v.string()),
  at_least: v.optional(wholeNumber(1)),
  least_generation: v.optional(wholeNumber(0)),
  timeout_ms: timeoutMs,
});
const releaseBody = v.strictObject({ lifeline: v.string() });
const withdrawBody = v.strictObject({ lifeline: v.string(), id: v.string() });
/** The other fields are a waiting record, which says what a program is blocked on. `waitingRequest` checks them. */
const waitingBody = v.looseObject({ lifeline: v.string(), id: v.string() });
const claimBody = v.strictObject({
  key,
  as: v.optional(v.string()),
  ttl_ms: v.optional(wholeNumber(1)),
  timeout_ms: timeoutMs,
});
const availableBody = v.strictObject({ alternatives, timeout_ms: timeoutMs });
const prefetchBody = v.strictObject({
  keys: v.pipe(
    v.array(key),
    v.maxLength(cachedKeysPerRequestMax, `must list at most ${cachedKeysPerRequestMax} keys`),
  ),
});

/** Enough for a UUID or a URL. */
const requestIdCharactersMax = 256;

const conditions = {
  if_revision: v.optional(wholeNumber(0)),
  if_generation: v.optional(wholeNumber(0)),
  if_absent: v.optional(v.boolean()),
};
const delivery = {
  wait: v.optional(v.picklist(['queued', 'committed'], 'must be "queued" or "committed"')),
  timeout_ms: timeoutMs,
  request_id: v.optional(
    v.pipe(
      v.string(),
      v.minLength(1, 'must not be empty'),
      v.maxLength(requestIdCharactersMax, `must be at most ${requestIdCharactersMax} characters long`),
    ),
  ),
};
const settleFields = {
  key,
  ttl_ms: v.optional(wholeNumber(1)),
  supersede: v.optional(v.boolean()),
  ...conditions,
  ...delivery,
};

const resolveBody = v.strictObject({
  ...settleFields,
  value: v.optional(v.string()),
  value_base64: v.optional(v.string()),
  json: v.optional(v.unknown()),
  content_type: v.optional(v.string()),
  sensitive: v.optional(v.boolean()),
  sealed_for: v.optional(v.pipe(v.array(v.string()), v.minLength(1, 'must list at least one reader'))),
});
const rejectBody = v.strictObject({
  ...settleFields,
  code: v.optional(v.string()),
  message: v.optional(v.string()),
});
const declareBody = v.strictObject({
  key,
  deadline_ms: v.optional(wholeNumber(1)),
  renew: v.optional(v.boolean()),
  tied: v.optional(v.boolean()),
  lifeline: v.optional(v.string()),
  ...conditions,
  ...delivery,
});
const touchBody = v.strictObject({ key, ttl_ms: wholeNumber(1), ...conditions, ...delivery });
const deleteBody = v.strictObject({ key, ...conditions, ...delivery });

const invalid = (message: string): FuturestoreError => new FuturestoreError('INVALID_ARGUMENT', message);

/** Throws INVALID_ARGUMENT for the first problem. The message never quotes a value, which could be secret. */
export const parseBody = <Schema extends v.GenericSchema>(
  schema: Schema,
  body: unknown,
): v.InferOutput<Schema> => {
  const result = v.safeParse(schema, body, { abortEarly: true });
  if (result.success) return result.output;
  const [issue] = result.issues;
  const path = v.getDotPath(issue);
  const isUnknownField = issue.type === 'strict_object' && issue.expected === 'never';
  if (isUnknownField)
    throw invalid(`unknown field ${JSON.stringify(path ?? '').slice(0, 100)}: see /v1/openapi.yaml`);
  if (path !== null && issue.input === undefined) throw invalid(`${path}: is required`);
  // Valibot's default messages quote the value, so only the messages that the schemas specify are used.
  const hasCustomMessage = issue.kind === 'validation' || issue.type === 'picklist';
  const what = hasCustomMessage ? issue.message : `must be ${issue.expected ?? 'of another type'}`;
  throw invalid(path === null ? `invalid request body: ${what}` : `${path}: ${what}`);
};

interface Delivery {
  /** When to respond: once the write is on the relay's disk, or once the servers have committed it. */
  readonly wait: 'queued' | 'committed';
  readonly timeoutMs: number | undefined;
  /** An idempotency key that the program chooses. */
  readonly requestId: string | undefined;
}

export interface WriteRequest extends Delivery {
  readonly operation: Operation;
  /** Only for `resolve`: nobody but these readers can open the value. */
  readonly sealedFor?: readonly string[] | undefined;
  /** Only for `declare`: the future is rejected when this lease closes. */
  readonly lease?: string | undefined;
}

type Conditions = {
  readonly if_revision?: number | undefined;
  readonly if_generation?: number | undefined;
  readonly if_absent?: boolean | undefined;
};

/** Removes undefined fields, which the client's options do not allow. */
const withoutUndefined = <T extends object>(fields: T): { [K in keyof T]: Exclude<T[K], undefined> } =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as {
    [K in keyof T]: Exclude<T[K], undefined>;
  };

const conditionsOf = (body: Conditions) => ({
  ifRevision: body.if_revision,
  ifGeneration: body.if_generation,
  ifAbsent: body.if_absent,
});

const deliveryOf = (body: {
  readonly wait?: 'queued' | 'committed' | undefined;
  readonly timeout_ms?: number | undefined;
  readonly request_id?: string | undefined;
}): Delivery => ({
  wait: body.wait ?? 'committed',
  timeoutMs: body.timeout_ms,
  requestId: body.request_id,
});

const decodeBase64 = (base64: string): Uint8Array => {
  const bytes = Buffer.from(base64, 'base64');
  // Node.js skips characters that are not base64, which would change the value.
  if (bytes.toString('base64').replace(/=+$/, '') !== base64.replace(/=+$/, ''))
    throw invalid('value_base64: must be valid base64');
  return bytes;
};

const valueOf = (body: v.InferOutput<typeof resolveBody>): Value => {
  const { value, value_base64: base64 } = body;
  const valueFieldCount = [value !== undefined, base64 !== undefined, 'json' in body].filter(Boolean).length;
  if (valueFieldCount !== 1) throw invalid('exactly one of value, value_base64 and json is required');
  if (value !== undefined) return value;
  if (base64 !== undefined) return decodeBase64(base64);
  // The body's parser keeps JSON as text (`ExactJson`) if JavaScript could not hold it exactly.
  return body.json instanceof ExactJson ? body.json.text : { json: body.json };
};

const writeParsers = {
  resolve: (body: unknown): WriteRequest => {
    const fields = parseBody(resolveBody, body);
    const { key, ttl_ms: ttlMs, sensitive, supersede } = fields;
    // `valueOf` returns exact JSON as a string, which would otherwise be stored as plain text.
    const contentType =
      fields.content_type ?? (fields.json instanceof ExactJson ? 'application/json' : undefined);
    const options = withoutUndefined({ ttlMs, contentType, sensitive, supersede, ...conditionsOf(fields) });
    const { sealed_for: sealedFor, request_id: requestId } = fields;
    if (sealedFor !== undefined && requestId !== undefined)
      throw invalid(
        'request_id: must be omitted for a sealed value, because resending the value is already safe',
      );
    return { operation: resolveOperation(key, valueOf(fields), options), sealedFor, ...deliveryOf(fields) };
  },
  reject: (body: unknown): WriteRequest => {
    const fields = parseBody(rejectBody, body);
    const { key, code, message, ttl_ms: ttlMs, supersede } = fields;
    const options = withoutUndefined({ code, message, ttlMs, supersede, ...conditionsOf(fields) });
    return { operation: rejectOperation(key, options), ...deliveryOf(fields) };
  },
  declare: (body: unknown): WriteRequest => {
    const fields = parseBody(declareBody, body);
    const { key, deadline_ms: deadlineMs, renew, tied } = fields;
    const options = withoutUndefined({ deadlineMs, renew, tied, ...conditionsOf(fields) });
    return { operation: declareOperation(key, options), lease: fields.lifeline, ...deliveryOf(fields) };
  },
  touch: (body: unknown): WriteRequest => {
    const fields = parseBody(touchBody, body);
    const operation = touchOperation(fields.key, fields.ttl_ms, withoutUndefined(conditionsOf(fields)));
    return { operation, ...deliveryOf(fields) };
  },
  delete: (body: unknown): WriteRequest => {
    const fields = parseBody(deleteBody, body);
    return {
      operation: deleteOperation(fields.key, withoutUndefined(conditionsOf(fields))),
      ...deliveryOf(fields),
    };
  },
} as const satisfies Record<Operation['kind'], (body: unknown) => WriteRequest>;

export const writeRequest = (kind: Operation['kind'], body: unknown): WriteRequest =>
  writeParsers[kind](body);

export interface AwaitRequest {
  readonly alternatives: readonly (readonly string[])[];
  readonly leastGeneration: number | undefined;
  readonly timeoutMs: number | undefined;
}

/** An await of a number of alternatives, or of keys that match a pattern. */
export interface AwaitManyRequest {
  /** A key pattern, or the alternatives: sets of keys, each of which is complete when all its keys have values. */
  readonly what: string | Alternatives;
  readonly options: AwaitManyOptions;
  readonly timeoutMs: number | undefined;
}

export const awaitRequest = (body: unknown): AwaitRequest | AwaitManyRequest => {
  const fields = parseBody(awaitBody, body);
  const { any_of: anyOf, pattern, at_least: atLeast, least_generation: leastGeneration } = fields;
  if ([fields.keys, anyOf, pattern].filter((one) => one !== undefined).length !== 1)
    throw invalid('exactly one of keys, any_of and pattern is required');
  const options = withoutUndefined({ atLeast, leastGeneration });
  if (pattern !== undefined) return { what: pattern, options, timeoutMs: fields.timeout_ms };
  const listedKeys = fields.keys ?? [];
  // With `at_least`, each listed key is an alternative of its own.
  if (atLeast !== undefined)
    return { what: { anyOf: anyOf ?? listedKeys }, options, timeoutMs: fields.timeout_ms };
  // Without it, all listed keys are needed, so they form a single alternative.
  return { alternatives: anyOf ?? [listedKeys], leastGeneration, timeoutMs: fields.timeout_ms };
};

export interface ClaimRequest {
  readonly key: string;
  readonly options: Pick<ClaimOptions, 'as' | 'ttlMs'>;
  readonly timeoutMs: number | undefined;
}

export const claimRequest = (body: unknown): ClaimRequest => {
  const { key, as, ttl_ms: ttlMs, timeout_ms: limit } = parseBody(claimBody, body);
  return { key, options: withoutUndefined({ as, ttlMs }), timeoutMs: limit };
};

/** The client usually validates keys. The routes `available` and `prefetch` respond before they call it, so their keys are checked here. */
const checkKeys = (requested: readonly string[]): void => {
  for (const one of requested) {
    // The protocol validates only whole requests, so the key is wrapped in one that is never sent.
    const problem = requestProblem({ id: 1, body: { kind: 'get', key: one, stale: false } });
    if (problem !== undefined) throw new FuturestoreError(problem.code, problem.message);
  }
};

export const availableRequest = (body: unknown): Omit<AwaitRequest, 'leastGeneration'> => {
  const fields = parseBody(availableBody, body);
  const listedKeys = fields.alternatives.flat();
  if (listedKeys.length > cachedKeysPerRequestMax)
    throw invalid(
      `alternatives list ${listedKeys.length} keys, but the limit is ${cachedKeysPerRequestMax}: split the request`,
    );
  checkKeys(listedKeys);
  return { alternatives: fields.alternatives, timeoutMs: fields.timeout_ms };
};

export const prefetchRequest = (body: unknown): readonly string[] => {
  const { keys: requestedKeys } = parseBody(prefetchBody, body);
  checkKeys(requestedKeys);
  return requestedKeys;
};

export const releaseRequest = (body: unknown): string => parseBody(releaseBody, body).lifeline;

export const withdrawRequest = (body: unknown): { readonly lease: string; readonly id: string } => {
  const { lifeline, id } = parseBody(withdrawBody, body);
  return { lease: lifeline, id };
};

export const waitingRequest = (
  body: unknown,
): { readonly lease: string; readonly id: string; readonly record: WaitingRecord } => {
  const { lifeline, id, ...rest } = parseBody(waitingBody, body);
  const read = readWaitingRecord(Buffer.from(JSON.stringify(rest)));
  if (!read.ok) throw invalid(read.problem);
  return { lease: lifeline, id, record: read.record };
};
