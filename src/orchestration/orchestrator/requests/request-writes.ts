/**
 * Writes the answers to requests. A request is a future that asks the servers to start, preview, resume or cancel a run of a published plan.
 * One atomic write carries the request out and overwrites it with its answer, so no request is carried out twice.
 *
 * The orchestrator has no permissions of its own, so each write uses those of an actor: the requester, or the plan's publisher.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { noBytes } from '../../../lib/values/index.ts';
import { resolveTo, type Future, type Operation } from '../../../protocol/index.ts';
import {
  acceptedContentType,
  parsePlanKey,
  publicationKey,
  refusedContentType,
  type ParsedRequestKey,
} from '../../../protocol/keys/index.ts';
import { isOpenRequest } from '../../plans/model/index.ts';
import { readPlanRequest, writeRequestAnswer } from '../../plans/records/index.ts';
import { refused } from '../../schedules/index.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import { actorOf, rightsOf, type Actor } from '../runtime/rights.ts';
import type { FailedWrite, WriteOutcome } from '../runtime/write-outcome.ts';
import { publisherNotPermitted, truncate, type RequestDecision } from './request-decision.ts';

const problemsMax = 10;
const problemLengthMax = 300;

/** A request, or the answer that has replaced it. */
export interface StoredRequest {
  readonly future: Future;
  /** The future's parsed key, `plans/PLAN/requests/REALM/NAME/ID`. The realm and name are the requester's. */
  readonly part: ParsedRequestKey;
}

/**
 * Writes a decision. Returns `handled` if the request is now answered, or if no actor has permission to answer it. Returns `decide_again`
 * after a conflict or a transient failure.
 */
export function* writeAnswer(
  context: JobContext,
  request: StoredRequest,
  { write, ...answer }: RequestDecision,
): Coroutine<'handled' | 'decide_again'> {
  const { future, part: parsedKey } = request;
  assert(isOpenRequest(future), `${future.key} would be answered twice`);
  assert(
    write === undefined || answer.refusal === undefined,
    `${future.key} would be both refused and carried out`,
  );
  const overwriteWithAnswer = answerOperation(future, answer);

  // A refusal or a preview has nothing to carry out, so only the answer is written.
  if (write === undefined) {
    const answerOutcome = yield* writeRequestKeys(context, request, [overwriteWithAnswer]);
    if (answerOutcome.kind === 'written') return 'handled';
    if (answerOutcome.kind !== 'refused') return 'decide_again';
    logRefusedWrite(context, future, answerOutcome);
    return 'handled';
  }

  const operations = [overwriteWithAnswer, ...write.operations];
  const outcome = yield* writeAsFirstPermitted(context, future, write.actors, operations);
  if (outcome.kind === 'written') return 'handled';
  if (outcome.kind === 'refused') {
    logRefusedWrite(context, future, outcome);
    return yield* writeAnswer(context, request, publisherNotPermitted(parsedKey.plan));
  }
  if (isRunIdTaken(outcome, operations)) {
    const refusal = refused('invalid_request', 'the id of the run is taken: try again');
    return yield* writeAnswer(context, request, refusal);
  }
  return 'decide_again';
}

const logRefusedWrite = ({ logger }: JobContext, { key }: Future, { failure }: FailedWrite): void => {
  logger.warn({ key }, `a request could not be carried out: ${failure.message}`);
};

const isRunIdTaken = ({ kind, failure }: FailedWrite, operations: readonly Operation[]): boolean => {
  const failedIndex = failure.operation ?? 0;
  const failedKey = operations[failedIndex]?.key ?? '';
  return kind === 'conflict' && parsePlanKey(failedKey)?.kind === 'run';
};

/** Writes operations that affect only one requester's request keys, with the rights of the requester or the publisher. */
export function* writeRequestKeys(
  context: JobContext,
  { future, part }: StoredRequest,
  operations: readonly Operation[],
): Coroutine<WriteOutcome> {
  // A listing of one key: it yields the plan's publication, if there is one, without its value.
  const publications = yield* context.store.firstPage(publicationKey(part.plan));
  // Unlike the last writer, an actor that is built from the key has none of the requester's token claims or certificate extensions.
  const requesterByName = actorOf({ producer: `${part.realm}:${part.name}` });
  const lastWriter = actorOf(future);
  const publishers = publications.map(actorOf);
  const actors = new Set([lastWriter, ...publishers, requesterByName]);
  return yield* writeAsFirstPermitted(context, future, [...actors], operations);
}

/**
 * Tries the write with each actor's permissions until one is not refused, because only the store knows who is revoked. The store records
 * that actor as the write's `author`, and the requester as its `producer`.
 */
function* writeAsFirstPermitted(
  { store, policies }: JobContext,
  request: Future,
  actors: readonly Actor[],
  operations: readonly Operation[],
): Coroutine<WriteOutcome> {
  // An open request was written by the requester. An answer was written by this function, so its producer is already the requester.
  const requester = isOpenRequest(request) ? rightsOf(policies(), actorOf(request)) : undefined;
  const producer = requester?.name ?? request.producer;
  let outcome: WriteOutcome | undefined;
  for (const actor of actors) {
    outcome = yield* store.write(actor, operations, { producer, author: actor });
    if (outcome.kind !== 'refused') break;
  }
  assert(outcome !== undefined, `the write for ${request.key} has no actor`);
  return outcome;
}

type Answer = Omit<RequestDecision, 'write'>;

const withShortenedProblems = (answer: Answer): Answer => {
  const { refusal } = answer;
  if (refusal === undefined) return answer;
  const problems = refusal.problems
    .slice(0, problemsMax)
    .map((problem) => truncate(problem, problemLengthMax));
  return { ...answer, refusal: { ...refusal, problems } };
};

const answerOperation = (future: Future, answer: Answer): Operation => {
  const requestBytes = future.value ?? noBytes;
  // The answer overwrites the request, so it carries a checksum that shows which request it answers.
  const digest = createHash('sha256').update(requestBytes).digest('hex');
  const value = writeRequestAnswer({ digest, ...withShortenedProblems(answer) });
  // The refused content type makes the servers record an audit event, which a mere preview should not cause.
  const isAuditedRefusal = answer.refusal !== undefined && !isPreview(requestBytes);
  return resolveTo(future.key, value, {
    contentType: isAuditedRefusal ? refusedContentType : acceptedContentType,
    preconditions: { ifRevision: future.revision },
    supersede: true,
  });
};

const isPreview = (request: Uint8Array): boolean => {
  const read = readPlanRequest(request);
  return read.ok && read.value.kind === 'preview';
};
