/**
 * The rules of one operation on one key: a pure function from the key's current state to its next state.
 *
 * That state (`slot`) has the future, its generation, the session whose end rejects it (`tied`), and the principal whose quota is charged
 * if that is not the producer (`payer`).
 *
 * Do not reword the messages here. They are stored in the replicated state, which must be identical on servers of all releases.
 */
import {
  rejectionCodes,
  type ErrorCode,
  type Failure,
  type Future,
  type FutureState,
  type Operation,
  type Rejection,
} from '../../../protocol/index.ts';
import { unreachable } from '../assert.ts';
import type { KeyState, Session } from '../records/key-record.ts';
import type { Authorship } from '../types.ts';

/** What is the same for all operations of one command. */
export interface WriteContext {
  /** Cluster time. */
  readonly nowMs: number;
  /** The revision of the command's changes. */
  readonly revision: number;
  readonly principal: string;
  /** Undefined for the writes of a restore. */
  readonly session: Session | undefined;
  /** Whether a value counts for the quota of the principal that settled the key, not of the one that declared it. */
  readonly strictQuotas: boolean;
  /** In a restored cluster, the number above which new generations start. Otherwise 0. */
  readonly restoreFloor: number;
  /** The author to store with the values of the listed keys. */
  readonly authorship?: Authorship | undefined;
  /** Whether `supersede` without a TTL ends the TTL of an equal value. A stored command without this flag keeps it. */
  readonly isRevised?: true | undefined;
}

export type Outcome =
  | { readonly kind: 'changed'; readonly slot: KeyState }
  | { readonly kind: 'unchanged' }
  | { readonly kind: 'failed'; readonly failure: Failure };

type MutableFuture = { -readonly [Name in keyof Future]: Future[Name] };
type Settlement = Extract<Operation, { kind: 'resolve' | 'reject' }>;

const unchanged: Outcome = { kind: 'unchanged' };

/** The `tied` of a future that does not depend on any session. This includes every settled future. */
const noTiedSession = undefined;

const failed = (code: ErrorCode, message: string): Outcome => ({
  kind: 'failed',
  failure: { code, message },
});

const nextGeneration = ({ lastGeneration }: KeyState, { restoreFloor }: WriteContext): number =>
  Math.max(lastGeneration, restoreFloor) + 1;

/**
 * The generation in which a pending future is settled. That is its own, unless it comes from a snapshot: the old cluster may then have
 * settled that generation differently.
 */
export const generationToSettle = ({ generation }: Future, restoreFloor: number): number =>
  Math.max(generation, restoreFloor + 1);

/** The state of the future at this time, whether its expiry has been applied or not. */
export const stateAt = (future: Future, nowMs: number): FutureState => {
  switch (future.state) {
    case 'pending':
      return future.deadlineAtMs !== undefined && future.deadlineAtMs <= nowMs ? 'rejected' : 'pending';
    case 'resolved':
    case 'rejected':
      return future.expiresAtMs !== undefined && future.expiresAtMs <= nowMs ? 'expired' : future.state;
    case 'expired':
      return 'expired';
    default:
      return unreachable(future.state, 'a state');
  }
};

/** The future as a reader may see it at `nowMs`: without value and rejection if its TTL has ended. */
export const visibleAt = (future: Future, nowMs: number): Future => {
  if (future.expiresAtMs === undefined || future.expiresAtMs > nowMs) return future;
  if (future.state !== 'resolved' && future.state !== 'rejected') return future;
  return withoutContent(future, 'expired', future.revision, future.changedAtMs);
};

/** The future after its time has run out. A pending one is rejected at its deadline, and a settled one expires at the end of its TTL. */
export const expired = (future: Future, revision: number, nowMs: number): Future => {
  switch (future.state) {
    case 'pending':
      return rejectedByCluster(future, revision, nowMs, {
        code: rejectionCodes.deadlineExceeded,
        message: 'Its deadline passed before anyone settled it.',
      });
    case 'resolved':
    case 'rejected':
      return withoutContent(future, 'expired', revision, nowMs);
    case 'expired':
      return future;
    default:
      return unreachable(future.state, 'a state');
  }
};

export const producerLost = (future: Future, revision: number, nowMs: number): Future =>
  rejectedByCluster(future, revision, nowMs, {
    code: rejectionCodes.producerLost,
    message: 'The session of its producer ended and did not come back in time.',
  });

/** Checks the operation's preconditions, and returns its effect on the key. */
export const applyOperation = (slot: KeyState, operation: Operation, context: WriteContext): Outcome => {
  const violated = violatedPrecondition(slot, operation);
  if (violated !== undefined) {
    return failed(
      'PRECONDITION_FAILED',
      `${violated} does not hold for ${operation.key}: read the key again before you retry`,
    );
  }
  switch (operation.kind) {
    case 'declare':
      return declare(slot, operation, context);
    case 'resolve':
    case 'reject':
      return settle(slot, operation, context);
    case 'delete':
      return remove(slot, operation.key);
    case 'touch':
      return touch(slot, operation.key, operation.ttlMs, context);
    default:
      return unreachable(operation, 'an operation');
  }
};

const violatedPrecondition = ({ future }: KeyState, { preconditions }: Operation): string | undefined => {
  const { ifRevision, ifGeneration, ifAbsent } = preconditions;
  if (ifRevision !== undefined && future?.revision !== ifRevision) return `if_revision ${ifRevision}`;
  if (ifGeneration !== undefined && future?.generation !== ifGeneration)
    return `if_generation ${ifGeneration}`;
  if (ifAbsent === true && future !== undefined) return 'if_absent';
  return undefined;
};

const declare = (
  slot: KeyState,
  operation: Extract<Operation, { kind: 'declare' }>,
  context: WriteContext,
): Outcome => {
  const present = slot.future;
  if (present !== undefined) {
    const state = stateAt(present, context.nowMs);
    if (state === 'pending') return redeclare(slot, present, operation, context);
    if (!operation.renew) return unchanged;
  }
  const future = pendingFuture(operation.key, nextGeneration(slot, context), context);
  if (operation.deadlineMs !== undefined) future.deadlineAtMs = context.nowMs + operation.deadlineMs;
  return inNewGeneration(future, operation.tied ? context.session : noTiedSession);
};

/** A producer that was started again takes over its pending future, with its new session and deadline. */
const redeclare = (
  slot: KeyState,
  present: Future,
  operation: Extract<Operation, { kind: 'declare' }>,
  context: WriteContext,
): Outcome => {
  if (present.producer !== context.principal) return unchanged;
  const tied = operation.tied ? context.session : slot.tied;
  const deadlineAtMs =
    operation.deadlineMs === undefined ? present.deadlineAtMs : context.nowMs + operation.deadlineMs;
  if (tied === slot.tied && deadlineAtMs === present.deadlineAtMs) return unchanged;
  const future: MutableFuture = { ...present, revision: context.revision, changedAtMs: context.nowMs };
  if (deadlineAtMs !== undefined) future.deadlineAtMs = deadlineAtMs;
  return inSameGeneration(slot, future, tied);
};

const settle = (slot: KeyState, operation: Settlement, context: WriteContext): Outcome => {
  const present = slot.future;
  if (present === undefined) return settleInNewGeneration(slot, operation, context);
  const state = stateAt(present, context.nowMs);
  switch (state) {
    case 'pending': {
      const { producer } = present;
      const generation = generationToSettle(present, context.restoreFloor);
      // The declaring principal remains the producer. With strict quotas, another principal that settles the future pays for its content.
      const payer = context.strictQuotas && producer !== context.principal ? context.principal : undefined;
      const future = settledFuture(operation, generation, producer, context);
      if (generation !== present.generation) return inNewGeneration(future, noTiedSession, payer);
      return inSameGeneration(slot, future, noTiedSession, payer);
    }
    case 'resolved':
      // Resolving with the same value again is allowed, and changes at most the TTL.
      if (operation.kind === 'resolve' && isSameValue(present, operation)) {
        if (operation.ttlMs !== undefined) return withNewTtl(slot, present, operation.ttlMs, context);
        return operation.supersede && context.isRevised ? withoutTtl(slot, present, context) : unchanged;
      }
      if (!operation.supersede) {
        return failed(
          'ALREADY_SETTLED',
          `${operation.key} is resolved in generation ${present.generation}: supersede opens the next one`,
        );
      }
      return settleInNewGeneration(slot, operation, context);
    case 'rejected':
    case 'expired':
      return settleInNewGeneration(slot, operation, context);
    default:
      return unreachable(state, 'a state');
  }
};

const settleInNewGeneration = (slot: KeyState, operation: Settlement, context: WriteContext): Outcome => {
  const future = settledFuture(operation, nextGeneration(slot, context), context.principal, context);
  return inNewGeneration(future, noTiedSession);
};

const remove = (slot: KeyState, key: string): Outcome => {
  if (slot.future === undefined) return failed('NOT_FOUND', `there is no ${key} to delete`);
  return { kind: 'changed', slot: deleted(slot) };
};

export const deleted = ({ lastGeneration, createdRevision }: KeyState): KeyState => ({
  future: undefined,
  lastGeneration,
  createdRevision,
  tied: undefined,
  payer: undefined,
});

const touch = (slot: KeyState, key: string, ttlMs: number, context: WriteContext): Outcome => {
  const present = slot.future;
  if (present === undefined) return failed('NOT_FOUND', `there is no ${key} to touch`);
  // This includes a pending future whose deadline has just passed, because its rejection is not stored yet.
  if (present.state === 'pending')
    return failed('NO_VALUE', `${key} is pending: there is nothing to keep fresh`);
  if (stateAt(present, context.nowMs) === 'expired')
    return failed('NO_VALUE', `${key} is expired: there is nothing to keep fresh`);
  return withNewTtl(slot, present, ttlMs, context);
};

const withNewTtl = (slot: KeyState, present: Future, ttlMs: number, context: WriteContext): Outcome => {
  const expiresAtMs = context.nowMs + ttlMs;
  if (present.expiresAtMs === expiresAtMs) return unchanged;
  const future = { ...present, expiresAtMs, revision: context.revision, changedAtMs: context.nowMs };
  return inSameGeneration(slot, future, noTiedSession, slot.payer);
};

const withoutTtl = (slot: KeyState, { expiresAtMs, ...rest }: Future, context: WriteContext): Outcome => {
  if (expiresAtMs === undefined) return unchanged;
  const future = { ...rest, revision: context.revision, changedAtMs: context.nowMs };
  return inSameGeneration(slot, future, noTiedSession, slot.payer);
};

const pendingFuture = (key: string, generation: number, context: WriteContext): MutableFuture => ({
  key,
  generation,
  state: 'pending',
  revision: context.revision,
  contentType: '',
  sensitive: false,
  producer: context.principal,
  changedAtMs: context.nowMs,
});

/**
 * Builds a resolved or rejected future. Each state has its own object literal, because a field that is added later costs 32 bytes more per
 * future. Only the optional expiry time and author are added that way.
 */
const settledFuture = (
  operation: Settlement,
  generation: number,
  producer: string,
  context: WriteContext,
): Future => {
  const { key, ttlMs } = operation;
  const { revision, nowMs } = context;
  const future: MutableFuture =
    operation.kind === 'resolve'
      ? {
          key,
          generation,
          state: 'resolved',
          revision,
          value: operation.value,
          contentType: operation.contentType,
          sensitive: operation.sensitive,
          producer,
          changedAtMs: nowMs,
        }
      : {
          key,
          generation,
          state: 'rejected',
          revision,
          contentType: '',
          sensitive: false,
          rejection: operation.rejection,
          producer,
          changedAtMs: nowMs,
        };
  if (ttlMs !== undefined) future.expiresAtMs = nowMs + ttlMs;
  if (operation.kind === 'resolve' && context.authorship?.keys.includes(key) === true)
    future.author = context.authorship.author;
  return future;
};

/** The future begins a new generation. */
const inNewGeneration = (future: Future, tied: Session | undefined, payer?: string): Outcome => ({
  kind: 'changed',
  slot: {
    future,
    lastGeneration: future.generation,
    createdRevision: future.revision,
    tied,
    payer,
  },
});

/** The future stays in its generation. */
const inSameGeneration = (
  slot: KeyState,
  future: Future,
  tied: Session | undefined,
  payer?: string,
): Outcome => ({
  kind: 'changed',
  slot: { future, lastGeneration: slot.lastGeneration, createdRevision: slot.createdRevision, tied, payer },
});

const isSameValue = (present: Future, operation: Extract<Operation, { kind: 'resolve' }>): boolean =>
  present.contentType === operation.contentType &&
  present.sensitive === operation.sensitive &&
  present.value !== undefined &&
  equalBytes(present.value, operation.value);

const equalBytes = (one: Uint8Array, other: Uint8Array): boolean => {
  if (one.length !== other.length) return false;
  for (let i = 0; i < one.length; i++) if (one[i] !== other[i]) return false;
  return true;
};

const withoutContent = (
  future: Future,
  state: FutureState,
  revision: number,
  changedAtMs: number,
): Future => {
  const { key, generation, contentType, sensitive, producer, expiresAtMs } = future;
  const rest = { key, generation, contentType, sensitive, producer, state, revision, changedAtMs };
  return expiresAtMs === undefined ? rest : { ...rest, expiresAtMs };
};

const rejectedByCluster = (
  future: Future,
  revision: number,
  nowMs: number,
  rejection: Rejection,
): Future => ({
  rejection,
  ...withoutContent(future, 'rejected', revision, nowMs),
});
