/**
 * A model of one key: how each operation may change it, and which answers are possible. Some details are unknown, because an
 * unanswered write takes a revision that nobody has seen, and time passes between operations. So a step returns all states
 * that are possible after it.
 */
import type { HistoryError, HistorySeen, HistoryWrite, HistoryWritten } from '../records.ts';

export interface ModelOptions {
  /**
   * How early a deadline or expiry may come by the clients' clocks, because these and cluster time differ. Infinity: at any
   * time.
   */
  readonly earlySlackMs: number;
  /** How long after its expiry a value may still be shown as fresh. Infinity: for ever. */
  readonly lateSlackMs: number;
  /** Whether the store may have been more than half full, so that it deleted expired keys. */
  readonly mayEvict?: boolean;
  /** When the cluster was restored. A later change may skip generations, because the lost cluster may have used them. */
  readonly restoredMs?: number;
}

/** `lapsed`: still pending in the log, but its deadline has passed. */
type Kind = 'absent' | 'pending' | 'lapsed' | 'resolved' | 'rejected' | 'expired';

export interface ModelState {
  readonly kind: Kind;
  /** The generation if `generationExact`, otherwise a lower bound. Of an absent key: the last generation that was used. */
  readonly generation: number;
  readonly generationExact: boolean;
  readonly revision: number;
  readonly revisionExact: boolean;
  /** Resolved: the value; rejected: the code. */
  readonly content: string | undefined;
  readonly tied: boolean;
  /** The earliest and latest moment of its deadline or expiry; undefined if it has none. */
  readonly earliestMs: number | undefined;
  readonly latestMs: number;
  /** A deadline or expiry has ended the state before, and that cannot have been earlier than this. */
  readonly sinceMs: number;
}

export const initialState: ModelState = {
  kind: 'absent',
  generation: 0,
  generationExact: false,
  revision: 0,
  revisionExact: false,
  content: undefined,
  tied: false,
  earliestMs: undefined,
  latestMs: Infinity,
  sinceMs: -Infinity,
};

export const stateText = (state: ModelState): string =>
  `${state.kind} ${state.generation}${state.generationExact ? '' : '+'} ${state.revision}` +
  `${state.revisionExact ? '' : '+'} ${state.content} ${state.tied} ${state.earliestMs} ${state.latestMs} ${state.sinceMs}`;

/** An operation on one key, and the times between which it happened. */
export interface KeyOperation {
  readonly callMs: number;
  /** Infinity if it was not answered. */
  readonly returnMs: number;
  readonly action:
    | { readonly kind: 'read'; readonly seen: HistorySeen }
    | {
        readonly kind: 'write';
        readonly write: HistoryWrite;
        readonly output: HistoryWritten | HistoryError | 'unknown';
      };
}

/** Errors that reveal something about the key. After any other error, either nothing happened or the outcome is unknown. */
const telling = new Set(['PRECONDITION_FAILED', 'ALREADY_SETTLED', 'NOT_FOUND', 'NO_VALUE']);
const harmless = new Set([
  'INVALID_ARGUMENT',
  'INVALID_KEY',
  'VALUE_TOO_LARGE',
  'PERMISSION_DENIED',
  'QUOTA_EXCEEDED',
]);

export const isTelling = (error: HistoryError): boolean => telling.has(error.error);
export const isHarmless = (error: HistoryError): boolean => harmless.has(error.error);

type Effect =
  | { readonly kind: 'changed'; readonly next: ModelState }
  | { readonly kind: 'unchanged' }
  | { readonly kind: 'failed'; readonly code: string };

interface Span {
  readonly callMs: number;
  readonly returnMs: number;
}

const shownState = (state: ModelState): HistoryWritten['state'] => {
  switch (state.kind) {
    case 'absent':
    case 'lapsed':
      return 'pending';
    case 'pending':
    case 'resolved':
    case 'rejected':
    case 'expired':
      return state.kind;
    default:
      return state.kind satisfies never;
  }
};

/** The state once its generation and revision are known; undefined if they contradict the state. */
const knowing = (state: ModelState, generation: number, revision: number): ModelState | undefined => {
  const generationFits = state.generationExact
    ? generation === state.generation
    : generation >= state.generation;
  if (!generationFits || !revisionFits(state, revision)) return undefined;
  // When the log records the expiry, the key gets another revision.
  const revisionExact = state.kind !== 'expired';
  return { ...state, generation, generationExact: true, revision, revisionExact };
};

const revisionFits = (state: ModelState, revision: number): boolean =>
  state.revisionExact ? revision === state.revision : revision >= state.revision;

const isAfterRestore = ({ returnMs }: Span, { restoredMs }: ModelOptions): boolean =>
  restoredMs !== undefined && returnMs >= restoredMs;

/** All states that the key may have during the span, because of deadlines, expiries and lost producers. */
const inTime = (state: ModelState, span: Span, options: ModelOptions): ModelState[] => {
  const { earliestMs, latestMs } = state;
  const mayBeDue = earliestMs !== undefined && earliestMs - options.earlySlackMs <= span.returnMs;
  const ended = {
    ...state,
    earliestMs: undefined,
    latestMs: Infinity,
    tied: false,
    revisionExact: false,
    sinceMs: Math.max(state.sinceMs, (earliestMs ?? -Infinity) - options.earlySlackMs),
  };
  const byLog = (code: string): ModelState => ({
    ...ended,
    kind: 'rejected',
    content: code,
    revision: state.revision + 1,
    generationExact: state.generationExact && !isAfterRestore(span, options),
  });
  const orEvicted = (expired: ModelState): ModelState[] =>
    options.mayEvict === true ? [expired, changedTo(expired, 'absent', undefined)] : [expired];
  switch (state.kind) {
    case 'absent':
      return [state];
    case 'expired':
      return orEvicted(state);
    case 'pending': {
      const states = [state];
      if (mayBeDue)
        states.push(
          { ...ended, kind: 'lapsed', revisionExact: state.revisionExact },
          byLog('DEADLINE_EXCEEDED'),
        );
      if (state.tied) states.push({ ...byLog('PRODUCER_LOST'), sinceMs: state.sinceMs });
      return states;
    }
    case 'lapsed':
      return [state, byLog('DEADLINE_EXCEEDED')];
    case 'resolved':
    case 'rejected': {
      const states = latestMs + options.lateSlackMs < span.callMs ? [] : [state];
      if (mayBeDue) states.push(...orEvicted({ ...ended, kind: 'expired', content: undefined }));
      return states;
    }
    default:
      return state.kind satisfies never;
  }
};

const changedTo = (state: ModelState, kind: Kind, content: string | undefined): ModelState => ({
  ...state,
  kind,
  content,
  tied: false,
  revision: state.revision + 1,
  revisionExact: false,
  earliestMs: undefined,
  latestMs: Infinity,
});

/** Opens the next generation. It is exactly one higher, unless the key was deleted: then the old number may be forgotten. */
const opened = (state: ModelState, kind: Kind, content: string | undefined): ModelState => ({
  ...changedTo(state, kind, content),
  generation: state.generation + 1,
  generationExact: state.generationExact && state.kind !== 'absent',
});

const until = (state: ModelState, durationMs: number | undefined, span: Span): ModelState =>
  durationMs === undefined
    ? state
    : { ...state, earliestMs: span.callMs + durationMs, latestMs: span.returnMs + durationMs };

const declare = (state: ModelState, write: HistoryWrite, span: Span): Effect[] => {
  const fresh = (): Effect => ({
    kind: 'changed',
    next: until(
      { ...opened(state, 'pending', undefined), tied: write.tied === true },
      write.deadlineMs,
      span,
    ),
  });
  if (state.kind === 'absent') return [fresh()];
  if (state.kind !== 'pending') return [write.renew === true ? fresh() : { kind: 'unchanged' }];
  // Declaring a pending future changes it only for its own producer, and the history does not say whose it is.
  if (write.deadlineMs === undefined && write.tied !== true) return [{ kind: 'unchanged' }];
  const { earliestMs, latestMs } = state;
  const same = {
    ...changedTo(state, 'pending', undefined),
    tied: state.tied || write.tied === true,
    earliestMs,
    latestMs,
  };
  return [{ kind: 'unchanged' }, { kind: 'changed', next: until(same, write.deadlineMs, span) }];
};

/** Moves the expiry. If the new expiry happens to equal the old one, nothing changes. */
const refreshed = (state: ModelState, ttlMs: number, span: Span): Effect[] => {
  const next = until(changedTo(state, state.kind, state.content), ttlMs, span);
  const effects: Effect[] = [{ kind: 'changed', next }];
  if (state.earliestMs !== undefined) effects.push({ kind: 'unchanged' });
  return effects;
};

const settle = (state: ModelState, write: HistoryWrite, span: Span): Effect[] => {
  const kind = write.kind === 'resolve' ? 'resolved' : 'rejected';
  const content = write.kind === 'resolve' ? write.value : (write.code ?? 'REJECTED');
  if (state.kind === 'pending') {
    return [{ kind: 'changed', next: until(changedTo(state, kind, content), write.ttlMs, span) }];
  }
  if (state.kind === 'resolved') {
    if (kind === 'resolved' && state.content === content) {
      if (write.ttlMs !== undefined) return refreshed(state, write.ttlMs, span);
      if (write.supersede !== true || state.earliestMs === undefined) return [{ kind: 'unchanged' }];
      // The TTL ends, unless an older server may be a member.
      return [{ kind: 'changed', next: changedTo(state, kind, content) }, { kind: 'unchanged' }];
    }
    if (write.supersede !== true) return [{ kind: 'failed', code: 'ALREADY_SETTLED' }];
  }
  return [{ kind: 'changed', next: until(opened(state, kind, content), write.ttlMs, span) }];
};

const effectsOf = (state: ModelState, write: HistoryWrite, span: Span): Effect[] => {
  switch (write.kind) {
    case 'declare':
      return declare(state, write, span);
    case 'resolve':
    case 'reject':
      return settle(state, write, span);
    case 'delete':
      if (state.kind === 'absent') return [{ kind: 'failed', code: 'NOT_FOUND' }];
      return [{ kind: 'changed', next: changedTo(state, 'absent', undefined) }];
    case 'touch':
      if (state.kind === 'absent') return [{ kind: 'failed', code: 'NOT_FOUND' }];
      if (state.kind !== 'resolved' && state.kind !== 'rejected')
        return [{ kind: 'failed', code: 'NO_VALUE' }];
      return refreshed(state, write.ttlMs ?? 0, span);
    default:
      return write.kind satisfies never;
  }
};

/** `holds`: the state if the preconditions hold, with what that reveals about it. `mayFail`: whether they may also fail. */
const conditioned = (
  state: ModelState,
  { ifRevision, ifGeneration, ifAbsent }: HistoryWrite,
): { readonly holds: ModelState | undefined; readonly mayFail: boolean } => {
  const isThere = state.kind !== 'absent';
  let holds: ModelState | undefined = state;
  let mayFail = false;
  if (ifRevision !== undefined) {
    const fits = isThere && revisionFits(state, ifRevision);
    if (!fits || !state.revisionExact) mayFail = true;
    holds = fits ? { ...state, revision: ifRevision, revisionExact: state.kind !== 'expired' } : undefined;
  }
  if (ifGeneration !== undefined) {
    const fits =
      isThere &&
      (state.generationExact ? ifGeneration === state.generation : ifGeneration >= state.generation);
    if (!fits || !state.generationExact) mayFail = true;
    if (holds !== undefined)
      holds = fits ? { ...holds, generation: ifGeneration, generationExact: true } : undefined;
  }
  if (ifAbsent === true && isThere) {
    mayFail = true;
    holds = undefined;
  }
  return { holds, mayFail };
};

const readSteps = (state: ModelState, seen: HistorySeen, span: Span, options: ModelOptions): ModelState[] => {
  const after: ModelState[] = [];
  for (const now of inTime(state, span, options)) {
    if (seen.state === 'absent') {
      if (now.kind === 'absent') after.push(now);
      continue;
    }
    // A lapsed future still looks pending to a reader. The state that has not lapsed covers that case.
    if (now.kind === 'absent' || now.kind !== seen.state) {
      if (now !== state || now.kind !== 'lapsed' || seen.state !== 'pending') continue;
    }
    const content =
      seen.state === 'resolved' ? seen.value : seen.state === 'rejected' ? seen.code : undefined;
    if (content !== now.content) continue;
    const known = knowing(now, seen.generation, seen.revision);
    if (known !== undefined) after.push(known);
    // One server may show a value as expired by its own estimate of cluster time, while another still shows it as fresh.
    const asItWas = now.kind === 'expired' ? knowing(state, seen.generation, seen.revision) : undefined;
    if (asItWas !== undefined && state.kind !== 'expired') after.push(asItWas);
  }
  return after;
};

const writeSteps = (
  state: ModelState,
  write: HistoryWrite,
  output: HistoryWritten | HistoryError | 'unknown',
  span: Span,
  options: ModelOptions,
): ModelState[] => {
  const after: ModelState[] = [];
  const isRestored = isAfterRestore(span, options);
  for (const now of inTime(state, span, options)) {
    const { holds, mayFail } = conditioned(now, write);
    if (output !== 'unknown' && 'error' in output && output.error === 'PRECONDITION_FAILED') {
      if (mayFail) after.push(now);
      continue;
    }
    if (holds === undefined) continue;
    for (const effect of effectsOf(holds, write, span)) {
      const maySkip = effect.kind === 'changed' && isRestored;
      const widened = maySkip ? { ...effect, next: { ...effect.next, generationExact: false } } : effect;
      const next = afterEffect(holds, widened, output);
      if (next !== undefined) after.push(next);
    }
  }
  return after;
};

/**
 * The state after the effect; undefined if the effect contradicts the client's answer. Also undefined if an unanswered write
 * would change nothing: then it makes no difference whether it happened.
 */
const afterEffect = (
  state: ModelState,
  effect: Effect,
  output: HistoryWritten | HistoryError | 'unknown',
): ModelState | undefined => {
  if (output === 'unknown') return effect.kind === 'changed' ? effect.next : undefined;
  if ('error' in output) return effect.kind === 'failed' && effect.code === output.error ? state : undefined;
  if (effect.kind === 'failed' || output.unchanged !== (effect.kind === 'unchanged')) return undefined;
  const next = effect.kind === 'changed' ? effect.next : state;
  // The answer to a deletion shows the state that was deleted.
  const shown = shownState(next.kind === 'absent' ? state : next);
  if (output.state !== shown) return undefined;
  return knowing(next, output.generation, output.revision);
};

/** All states that are possible after the operation, given its answer. */
export const step = (state: ModelState, operation: KeyOperation, options: ModelOptions): ModelState[] => {
  if (operation.returnMs < state.sinceMs) return [];
  const { action } = operation;
  if (action.kind === 'read') return readSteps(state, action.seen, operation, options);
  return writeSteps(state, action.write, action.output, operation, options);
};
