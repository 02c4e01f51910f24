/**
 * Writes that no policy can allow a client. The gateway checks them after the policies.
 *
 * - Only the servers write audit events, and accept or refuse requests for published plans.
 * - An approval has a question key, in which the orchestrator tracks it, and an answer key for each person who responds. Only the servers
 *   write the question, and only the person whom an answer key names (`by`) resolves that answer.
 */
import type { Operation, Refusal } from '../index.ts';
import {
  acceptedContentType,
  parsePlanKey,
  planRunKey,
  refusedContentType,
  parseRequestKey,
} from '../keys/index.ts';
import { lastEventKey } from './event.ts';

const acceptsOrRefusesRequest = (operation: Operation): boolean =>
  operation.kind === 'resolve' &&
  (operation.contentType === acceptedContentType || operation.contentType === refusedContentType) &&
  parseRequestKey(operation.key) !== undefined;

/** `lastEventKey` holds the number of the last event, and the events themselves are at `lastEventKey/NUMBER`. */
const eventKeyPrefix = `${lastEventKey}/`;

/** Why the operation is refused, or undefined if it is allowed. */
const problemOf = (
  operation: Operation,
  operationsOfWrite: readonly Operation[],
  principal: string,
): string | undefined => {
  const { kind, key } = operation;
  if (acceptsOrRefusesRequest(operation)) return 'only the servers answer requests';
  if (key === lastEventKey || key.startsWith(eventKeyPrefix)) return 'only the servers write events';

  if (!key.startsWith('plans/')) return undefined;
  const planKey = parsePlanKey(key);
  if (planKey?.kind !== 'question' && planKey?.kind !== 'answer') return undefined;
  if (kind === 'delete') {
    const runKey = planRunKey(planKey.plan, planKey.run);
    const deletesRunToo = operationsOfWrite.some((other) => other.kind === 'delete' && other.key === runKey);
    return deletesRunToo ? undefined : 'questions and answers can be deleted only together with their run';
  }
  if (planKey.kind === 'answer') {
    const resolvesOwnAnswer = kind === 'resolve' && planKey.by === principal;
    return resolvesOwnAnswer ? undefined : `only ${planKey.by} can resolve this answer`;
  }
  return 'only the servers write questions';
};

export const reservedKeyRefusal = (
  operations: readonly Operation[],
  principal: string,
): Refusal | undefined => {
  let index = 0;
  for (const operation of operations) {
    const problem = problemOf(operation, operations, principal);
    if (problem !== undefined) {
      const { kind: verb, key } = operation;
      const message = `${principal} may not ${verb} ${key}: ${problem}`;
      return { verb, key, failure: { code: 'PERMISSION_DENIED', message, operation: index } };
    }
    index += 1;
  }
  return undefined;
};
