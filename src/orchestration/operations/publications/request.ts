/**
 * Sends a request for a published plan to the servers, and waits for its answer.
 *
 * The request is written to a key, and is open until the servers replace it with their answer, in the key's next generation.
 */
import { createHash, randomBytes } from 'node:crypto';
import { deleteOperation } from '../../../client/index.ts';
import { noBytes } from '../../../lib/values/index.ts';
import { formatDuration, FuturestoreError, hasErrorCode, resolveTo } from '../../../protocol/index.ts';
import type { Future } from '../../../protocol/index.ts';
import { requestKey } from '../../../protocol/keys/index.ts';
import { parsePrincipal } from '../../../protocol/scopes/index.ts';
import {
  isOpenRequest,
  idempotentRequestPrefix,
  replacedText,
  requestValidMs,
  type Parameters,
  type PlanRequest,
  type RequestAnswer,
  type RunPreview,
} from '../../plans/model/index.ts';
import { readRequestAnswer, recordContentType, writePlanRequest } from '../../plans/records/index.ts';
import { ownPrincipal, warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { checkPositive, InvalidPlanError, OrchestrationError } from '../errors.ts';
import type { StartedRun } from '../runs/start.ts';
import { checkPublishedName, findPublication } from './known-publications.ts';

const digestOf = (content: Uint8Array | string): string => createHash('sha256').update(content).digest('hex');

interface EncodedRequest {
  readonly key: string;
  readonly value: Uint8Array;
}

type OpenRequest = Pick<Future, 'generation' | 'revision'>;

const answerIn = (future: Future | undefined): RequestAnswer | undefined => {
  if (future?.state !== 'resolved' || isOpenRequest(future)) return undefined;
  const read = readRequestAnswer(future.value ?? noBytes);
  if (read.ok) return read.value;
  throw new OrchestrationError('unreadable', `${read.problem}: update futurestore on this machine`);
};

/** Writes the request. Returns undefined if the key has changed since `stored` was read. */
const writeIfUnchanged = async (
  { client, timeoutMs }: OperationContext,
  { key, value }: EncodedRequest,
  stored: Future | undefined,
): Promise<OpenRequest | undefined> => {
  const operation = resolveTo(key, value, {
    contentType: recordContentType,
    supersede: true,
    preconditions: stored === undefined ? { ifAbsent: true } : { ifRevision: stored.revision },
  });
  try {
    return (await client.batch([operation], { timeoutMs })).results[0];
  } catch (error) {
    if (hasErrorCode(error, 'PRECONDITION_FAILED')) return undefined;
    throw error;
  }
};

/** Waits for the answer. After a timeout the request is deleted, so that it starts nothing once its requester has gone. */
const awaitAnswer = async (
  { client, timeoutMs }: OperationContext,
  key: string,
  { generation, revision }: OpenRequest,
): Promise<Future> => {
  try {
    const { futures } = await client.await(
      { anyOf: [[key]] },
      { timeoutMs, leastGeneration: generation + 1 },
    );
    if (futures[0] !== undefined) return futures[0];
  } catch (error) {
    if (!hasErrorCode(error, 'TIMED_OUT')) throw error;
  }
  try {
    await client.batch([deleteOperation(key, { ifRevision: revision })], { timeoutMs });
  } catch (error) {
    if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
    // The answer arrived just before the deletion.
    const stored = await client.get(key, { timeoutMs });
    if (stored !== undefined) return stored;
  }
  throw new OrchestrationError(
    'unanswered',
    `no server answered the request within ${formatDuration(timeoutMs)}, so it was taken back and nothing was done: check futurestore status`,
  );
};

/** Throws unless the request that first used this key, whose digest is `storedDigest`, has the same content as this one. */
const checkSameRequest = (request: EncodedRequest, storedDigest: string): void => {
  if (digestOf(request.value) !== storedDigest)
    throw new OrchestrationError(
      'key_reused',
      'the idempotency key was already used for a request with other parameters or options: use a new key',
    );
};

/**
 * Writes the request, and returns its answer. Calls with the same idempotency key use the same store key, so the request or its answer may
 * be there already. `isRepeated` means that another call wrote the request.
 */
const exchange = async (
  context: OperationContext,
  request: EncodedRequest,
): Promise<RequestAnswer & { readonly isRepeated: boolean }> => {
  const { client, timeoutMs } = context;
  let stored = await client.get(request.key, { timeoutMs });
  let hasWaited = false;
  let wroteRequest = false;
  for (;;) {
    // 1. The key has an answer. A refusal from before this call is ignored: that request had no effect, so it can be tried again.
    const answer = answerIn(stored);
    if (answer !== undefined && (hasWaited || answer.refusal === undefined)) {
      checkSameRequest(request, answer.digest);
      return { ...answer, isRepeated: !wroteRequest };
    }
    // 2. The key has another call's open request. Share its answer.
    if (stored !== undefined && isOpenRequest(stored)) {
      checkSameRequest(request, digestOf(stored.value ?? noBytes));
      stored = await awaitAnswer(context, request.key, stored);
      hasWaited = true;
      continue;
    }
    // 3. The key is free, or has an old refusal. Write the request.
    const ownRequest: OpenRequest | undefined = await writeIfUnchanged(context, request, stored);
    wroteRequest = ownRequest !== undefined;
    if (ownRequest === undefined) {
      // Another call wrote first.
      stored = await client.get(request.key, { timeoutMs });
    } else {
      stored = await awaitAnswer(context, request.key, ownRequest);
      hasWaited = true;
    }
  }
};

const unknownOutcomeCodes: ReadonlySet<string> = new Set([
  'TIMED_OUT',
  'OUTCOME_UNKNOWN',
  'UNAVAILABLE',
  'SESSION_EXPIRED',
]);

/** Rethrows an error of `exchange`. A denied write, and one with an unknown outcome, get advice on what to do. */
const rethrowWithAdvice = (error: unknown, plan: string, principal: string): never => {
  if (error instanceof OrchestrationError || !(error instanceof FuturestoreError)) throw error;
  if (error.code === 'PERMISSION_DENIED')
    throw new OrchestrationError(
      'not_permitted',
      `${principal} may not make requests for ${plan}: ask for a policy with the rule "start: ${plan}", and with no deny of these keys`,
    );
  if (unknownOutcomeCodes.has(error.code))
    error.message += `; the request may still be carried out within ${formatDuration(requestValidMs)}: check futurestore plan list ${plan}, or repeat it with the same idempotency key`;
  throw error;
};

const refusalError = ({ reason, problems }: NonNullable<RequestAnswer['refusal']>): Error =>
  reason === 'invalid_plan'
    ? new InvalidPlanError(problems)
    : new OrchestrationError(reason, problems.join('; '));

const keyForRequest = (plan: string, principal: string, idempotencyKey: string | undefined): string => {
  const { realm = '', name = '' } = parsePrincipal(principal) ?? {};
  const id =
    idempotencyKey === undefined
      ? randomBytes(16).toString('hex')
      : idempotentRequestPrefix + digestOf(idempotencyKey);
  return requestKey({ plan, realm, name, id });
};

const checkNotReplaced = async (
  context: OperationContext,
  plan: string,
  shownMs: number | undefined,
): Promise<void> => {
  if (shownMs !== undefined && shownMs !== (await findPublication(context, plan)).publication.publishedAtMs)
    throw new OrchestrationError('plan_replaced', replacedText(plan));
};

/** Sends a request, and returns its answer. A refusal is thrown as an error. */
export const sendRequest = async (
  context: OperationContext,
  plan: string,
  request: PlanRequest,
  idempotencyKey?: string,
): Promise<RequestAnswer> => {
  checkPublishedName(plan);
  if (idempotencyKey === '') throw new OrchestrationError('invalid_request', 'the idempotency key is empty');
  if (request.kind !== 'cancel' && request.windowMs !== undefined)
    checkPositive('windowMs', request.windowMs);
  // With `countsActor`, approval rules treat the person who triggered a CI job (its actor) as a requester of the run too.
  const countsActor = context.countsActor === true && (request.kind === 'start' || request.kind === 'resume');
  const value = writePlanRequest(countsActor ? { ...request, countsActor } : request);
  const principal = await ownPrincipal(context);
  const key = keyForRequest(plan, principal, idempotencyKey);
  if (request.kind === 'start' || request.kind === 'resume') context.beforeStart?.();
  const { isRepeated, ...answer } = await exchange(context, { key, value }).catch((error: unknown) =>
    rethrowWithAdvice(error, plan, principal),
  );
  // Delete a preview's answer at once: forms request many, and they must not use up the limit on stored requests.
  if (request.kind === 'preview')
    await context.client
      .batch([deleteOperation(key)], { timeoutMs: context.timeoutMs })
      .catch(() => undefined);
  const { refusal, run = '' } = answer;
  if (refusal !== undefined) throw refusalError(refusal);
  if (isRepeated)
    warn(context, `this idempotency key has already started run ${run}, so no other run is started`);
  return answer;
};

/** The run that the servers have started for a request. The answer has no warnings about slow targets, so `delays` is empty. */
export const requestedRun = (plan: string, { run = '' }: RequestAnswer): StartedRun => ({
  plan,
  run,
  title: plan,
  delays: [],
});

export interface StartPublishedRequest {
  /** The name of a published plan. */
  readonly plan: string;
  /** Strings are converted to the types that the plan declares. */
  readonly parameters?: Parameters | undefined;
  readonly noop?: boolean | undefined;
  /** No node starts later than this after the start of the run. */
  readonly windowMs?: number | undefined;
  /** The same caller's next request for this plan with this key returns the same run. */
  readonly idempotencyKey?: string | undefined;
}

interface ShownPublication {
  /** Refuse with `plan_replaced` unless the plan is still the one that was published at this time. */
  readonly publishedAtMs?: number | undefined;
}

export const startPublished = async (
  context: OperationContext,
  { plan, parameters: unsorted = {}, noop = false, windowMs, idempotencyKey }: StartPublishedRequest,
  { publishedAtMs }: ShownPublication = {},
): Promise<StartedRun> => {
  // The same parameters in another order are the same request.
  const parameters = Object.fromEntries(
    Object.entries(unsorted).toSorted(([one], [other]) => (one < other ? -1 : 1)),
  );
  const request = {
    kind: 'start',
    parameters,
    noop,
    ...(windowMs !== undefined && { windowMs }),
    ...(publishedAtMs !== undefined && { publishedAtMs }),
  } as const;
  return requestedRun(plan, await sendRequest(context, plan, request, idempotencyKey));
};

/** What `startPublished` would do now. It throws the same refusals, and starts nothing. */
export const previewPublished = async (
  context: OperationContext,
  { plan, parameters = {} }: Pick<StartPublishedRequest, 'plan' | 'parameters'>,
  { publishedAtMs }: ShownPublication = {},
): Promise<RunPreview> => {
  let preview: RunPreview | undefined;
  try {
    ({ preview } = await sendRequest(context, plan, { kind: 'preview', parameters }));
  } finally {
    // A later check is exact for a preview. It also explains why the parameters no longer fit.
    await checkNotReplaced(context, plan, publishedAtMs);
  }
  if (preview === undefined)
    throw new OrchestrationError('unreadable', 'the answer has no preview: check the server logs');
  return preview;
};
