/** Writes that no policy can allow a client. The gateway checks them after the policies. */
import type { Operation, Refusal } from '../index.ts';
import {
  acceptedContentType,
  planPartOf,
  planRunKey,
  refusedContentType,
  requestPartOf,
} from '../keys/index.ts';
import { lastEventKey } from './event.ts';

const isRequestAnswer = (operation: Operation): boolean =>
  operation.kind === 'resolve' &&
  (operation.contentType === acceptedContentType || operation.contentType === refusedContentType) &&
  requestPartOf(operation.key) !== undefined;

const problemOf = (
  operation: Operation,
  all: readonly Operation[],
  principal: string,
): string | undefined => {
  const { kind, key } = operation;
  if (isRequestAnswer(operation)) return 'only the servers answer requests';
  if (
    key.startsWith(lastEventKey) &&
    (key.length === lastEventKey.length || key[lastEventKey.length] === '/')
  )
    return 'only the servers write events';
  const part = key.startsWith('plans/') ? planPartOf(key) : undefined;
  if (part?.kind !== 'question' && part?.kind !== 'answer') return undefined;
  const runKey = planRunKey(part.plan, part.run);
  if (kind === 'delete')
    return all.some((one) => one.kind === 'delete' && one.key === runKey)
      ? undefined
      : 'questions and answers can be deleted only together with their run';
  if (part.kind !== 'answer') return 'only the servers write questions';
  return kind === 'resolve' && part.by === principal ? undefined : `only ${part.by} can resolve this answer`;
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
