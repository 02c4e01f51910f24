/**
 * Derives the audit events of a write. A note is a draft event in the write's log command. The state machine turns it into an event.
 *
 * In an event, `by` is the principal that acted, and `run` is a run's id. The kind `altered` stands for any unusual change to a record.
 */
import type { Operation } from '../index.ts';
import {
  parseOrderKey,
  planOfPublication,
  parsePlanKey,
  planRunKey,
  refusedContentType,
  parseRequestKey,
  type ParsedPlanKey,
} from '../keys/index.ts';
import type { EventFields } from './event.ts';

/** Becomes an event if its operation changes the key. */
export interface EventNote {
  /** The index of the operation in the write. */
  readonly operation: number;
  /** The members of a JSON object, without the braces. */
  readonly fields: string;
}

/** The orchestrator's principal, and so the producer of everything that it writes. */
export const orchestratorName = 'system:orchestrator';

/** The part of an event that its key does not show. `by` is set if the orchestrator records another principal's decision. */
type EventDetails = Pick<EventFields, 'kind' | 'outcome'> & { readonly by?: string };

/** The orchestrator starts its JSON values with the fields that events need, so only this much of a large value has to be read. */
const prefixBytes = 320;

const valuePrefixOf = (operation: Operation): string =>
  operation.kind === 'resolve' ? String.fromCharCode(...operation.value.subarray(0, prefixBytes)) : '';

/** Reads `ok` from a result that starts with `{"outcome":"ok"`. */
const outcomeOf = (operation: Operation): string | undefined =>
  /^\{"outcome":"([a-z_]{1,16})"/.exec(valuePrefixOf(operation))?.[1];

/** The event for a run's result. An unknown outcome is recorded as 'failed'. */
const ended = (operation: Operation): EventDetails => {
  const outcome = outcomeOf(operation);
  if (outcome === 'ok' || outcome === 'timed_out' || outcome === 'cancelled')
    return { kind: 'ended', outcome };
  return { kind: 'ended', outcome: 'failed' };
};

/**
 * A question is the future in which the orchestrator tracks an approval. Its value starts with the latest change, such as
 * `{"news":{"kind":"asked"` or `{"news":{"kind":"approved","by":"people:alice"`.
 */
const questionNews = /^\{"news":\{"kind":"(asked|approved|refused)"(?:,"by":"([^"]+)")?/;

const questionDetails = (operation: Operation): EventDetails | undefined => {
  const [, kind, by] = questionNews.exec(valuePrefixOf(operation)) ?? [];
  if (kind === 'asked') return { kind };
  const isDecision = kind === 'approved' || kind === 'refused';
  return isDecision && by !== undefined ? { kind, by } : undefined;
};

const orchestratorDetails = (parsedKey: ParsedPlanKey, operation: Operation): EventDetails | undefined => {
  if (operation.kind !== 'resolve') return undefined;
  if (parsedKey.kind === 'run') return { kind: 'started' };
  // The orchestrator replaces a result only to record where a cancelled run stood. The cancellation has its event already.
  if (parsedKey.kind === 'result') return operation.supersede ? undefined : ended(operation);
  return parsedKey.kind === 'question' ? questionDetails(operation) : undefined;
};

const settles = ({ kind }: Operation): boolean => kind === 'resolve' || kind === 'reject';

const createsRun = (operations: readonly Operation[], { plan, run }: ParsedPlanKey): boolean => {
  const runKey = planRunKey(plan, run);
  return operations.some(
    (operation) =>
      operation.key === runKey && operation.kind === 'resolve' && operation.preconditions.ifAbsent === true,
  );
};

/** The event for a write to a run's keys by anyone but the orchestrator. */
const personDetails = (
  parsedKey: ParsedPlanKey,
  operation: Operation,
  operations: readonly Operation[],
): EventDetails => {
  if (!settles(operation)) return { kind: 'altered' };
  const isResolve = operation.kind === 'resolve';
  switch (parsedKey.kind) {
    case 'run':
      return { kind: isResolve ? 'started' : 'altered' };
    case 'approval':
      return { kind: isResolve ? 'approved' : 'refused' };
    case 'answer':
      return { kind: 'answered' };
    case 'result':
      // Writing the result cancels a run. But a schedule whose plan cannot start writes the run and its result together.
      return createsRun(operations, parsedKey) ? ended(operation) : { kind: 'cancelled' };
    default:
      return { kind: 'altered' };
  }
};

const runEvent = (
  by: string,
  operation: Operation,
  operations: readonly Operation[],
): EventFields | undefined => {
  const parsedKey = parsePlanKey(operation.key);
  if (parsedKey === undefined) return undefined;
  const details =
    by === orchestratorName
      ? orchestratorDetails(parsedKey, operation)
      : personDetails(parsedKey, operation, operations);
  if (details === undefined) return undefined;
  return {
    by,
    ...details,
    plan: parsedKey.plan,
    run: parsedKey.run,
    ...('step' in parsedKey && { step: parsedKey.step }),
  };
};

/** The event for a change to a published plan, or for a denied request to run it. An accepted request gets its run's event instead. */
const publicationEvent = (by: string, operation: Operation): EventFields | undefined => {
  const { kind, key } = operation;
  const request = parseRequestKey(key);
  if (request !== undefined && kind === 'resolve' && operation.contentType === refusedContentType)
    return { by, kind: 'denied', plan: request.plan };
  const plan = planOfPublication(key);
  if (plan === undefined) return undefined;
  if (kind === 'resolve') return { by, kind: 'published', plan };
  if (kind === 'touch') return { by, kind: 'altered', plan };
  if (kind === 'declare' && !operation.renew) return undefined;
  // A delete, a reject and a declare with `renew` all remove the published value.
  return { by, kind: 'withdrawn', plan };
};

/** A principal has the form `REALM:NAME`. */
const nameOf = (principal: string): string => principal.slice(principal.indexOf(':') + 1);

/** The event for a cancelled order. To cancel an order is to settle its result in place of the node. */
const orderEvent = (by: string, operation: Operation): EventFields | undefined => {
  if (!settles(operation)) return undefined;
  const parsedKey = parseOrderKey(operation.key);
  if (parsedKey?.kind !== 'order_result') return undefined;
  const { run, node } = parsedKey;
  // Requests for a node's output look like order results, with a `~` in the run id.
  if (run.includes('~')) return undefined;
  if (nameOf(by) === node) return undefined;
  // The PuppetDB bridge reports outcomes on a node's behalf. A cancellation has the outcome 'cancelled', or none if it is a rejection.
  const outcome = outcomeOf(operation);
  const isCancellation = outcome === 'cancelled' || outcome === undefined;
  return isCancellation ? { by, kind: 'cancelled', run, node } : undefined;
};

/** The event for one of a write's operations. Most keys are ruled out without being parsed. */
const eventOf = (
  by: string,
  operation: Operation,
  operations: readonly Operation[],
): EventFields | undefined => {
  const { key } = operation;
  if (key.startsWith('plans/')) return runEvent(by, operation, operations) ?? publicationEvent(by, operation);
  if (key.endsWith('/result') && by !== orchestratorName) return orderEvent(by, operation);
  return undefined;
};

/** The notes for a write by the principal `by`. Undefined if there are none, as for nearly all writes. */
export const eventNotesOf = (
  by: string,
  operations: readonly Operation[],
): readonly EventNote[] | undefined => {
  let notes: EventNote[] | undefined;
  let index = 0;
  for (const operation of operations) {
    const event = eventOf(by, operation, operations);
    if (event !== undefined) {
      const jsonWithoutBraces = JSON.stringify(event).slice(1, -1);
      notes ??= [];
      notes.push({ operation: index, fields: jsonWithoutBraces });
    }
    index += 1;
  }
  return notes;
};
