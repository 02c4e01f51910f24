/**
 * Checks whether a history is linearizable: whether its operations can have happened one after the other, each at a moment
 * between its call and its answer. An operation without an answer may have happened at any time since its call, or never.
 * This is the search of Wing and Gong with Lowe's memoization (G. Lowe: Testing for linearizability, 2017). Each key is
 * checked by itself, because linearizability is local (M. Herlihy, J. Wing, 1990).
 *
 * A batch is split into its keys, and each part must fit by itself. What that misses is checked by revisions
 * (revision-order.ts). They are counted for the whole cluster, and a batch has one for all its parts. So two operations never
 * share a revision, later operations have higher ones, and a client that has seen one part of a batch sees the others too.
 */
import { Explored } from './explored.ts';
import { initialState, isHarmless, isTelling, stateText, step } from './future-model.ts';
import type { KeyOperation, ModelOptions, ModelState } from './future-model.ts';
import type { HistoryOperation, HistorySeen, HistoryWrite, HistoryWritten } from '../records.ts';
import { checkRevisions } from './revision-order.ts';

export interface LinearizabilityOptions extends Partial<ModelOptions> {
  /** After this many steps the search for one key is given up as undecided. Default 2,000,000. */
  readonly stepsMax?: number;
}

/** `keys` counts those that needed a search. `undecided`: for some keys the search reached its limit before it found an answer. */
export type Verdict =
  | { readonly kind: 'ok'; readonly keys: number }
  | { readonly kind: 'violated'; readonly explanation: string }
  | {
      readonly kind: 'undecided';
      readonly keys: number;
      readonly undecided: number;
      readonly explanation: string;
    };

/** A key with so few operations is always decided. Counting thousands of them would hide the undecided keys. */
const trivialOperationsMax = 2;
const stepsMaxDefault = 2_000_000;

/**
 * An undecided key could hide a violation, so runs fail if more than this share of the keys is undecided. Among tens of
 * thousands of keys, a few may have so many unanswered writes that no limit on the search is enough. In a short run, with few
 * keys, none may be undecided.
 */
export const undecidedShareMax = 0.0005;
const explainedMax = 10;

interface Operation extends KeyOperation {
  readonly source: HistoryOperation;
  /** Unanswered writes with the same `twin` differ only in their calls, so they are only tried in the order of these. */
  readonly twin: string | undefined;
}

const returned = (operation: HistoryOperation): number => operation.returnMs ?? Infinity;

const addWrite = (
  into: Map<string, Operation[]>,
  source: HistoryOperation,
  write: HistoryWrite,
  output: HistoryWritten | { readonly error: string } | 'unknown',
): void => {
  let told = output;
  if (told !== 'unknown' && 'error' in told && !isTelling(told)) {
    if (isHarmless(told)) return;
    told = 'unknown';
  }
  add(into, write.key, {
    source,
    callMs: source.callMs,
    returnMs: told === 'unknown' ? Infinity : returned(source),
    action: { kind: 'write', write, output: told },
    twin: undefined,
  });
};

const add = (into: Map<string, Operation[]>, key: string, operation: Operation): void => {
  const present = into.get(key);
  if (present === undefined) into.set(key, [operation]);
  else present.push(operation);
};

/** The operations of each key, in the order of their calls. Leaves out operations that say nothing about the key. */
const byKey = (history: readonly HistoryOperation[]): Map<string, Operation[]> => {
  const keys = new Map<string, Operation[]>();
  for (const source of history) {
    if (source.kind === 'get') {
      if (source.output === 'unknown' || 'error' in source.output) continue;
      const { callMs } = source;
      const action = { kind: 'read', seen: source.output } as const;
      add(keys, source.key, { source, callMs, returnMs: returned(source), action, twin: undefined });
    } else if (source.kind === 'batch') {
      // A refused batch has done nothing, and the history does not say which part was the reason.
      const { output } = source;
      if (output !== 'unknown' && 'error' in output && (isTelling(output) || isHarmless(output))) continue;
      for (const [at, write] of source.input.entries()) {
        const part = output === 'unknown' || 'error' in output ? 'unknown' : (output[at] ?? 'unknown');
        addWrite(keys, source, write, part);
      }
    } else addWrite(keys, source, source.input, source.output);
  }
  for (const operations of keys.values()) operations.sort((a, b) => a.callMs - b.callMs);
  return keys;
};

/**
 * Finds unanswered writes that are interchangeable. If no other operation shows or writes a value, it makes no difference to
 * the search which value it is.
 */
const withTwins = (operations: readonly Operation[]): Operation[] => {
  const uses = new Map<string, number>();
  const use = (content: string | undefined): void => {
    if (content !== undefined) uses.set(content, (uses.get(content) ?? 0) + 1);
  };
  for (const { action } of operations) {
    if (action.kind === 'write') use(action.write.value);
    else if (action.seen.state === 'resolved') use(action.seen.value);
  }
  return operations.map((operation) => {
    const { action } = operation;
    if (action.kind !== 'write' || action.output !== 'unknown') return operation;
    const { value } = action.write;
    const plain =
      value !== undefined && uses.get(value) === 1 ? { ...action.write, value: '' } : action.write;
    return { ...operation, twin: JSON.stringify(plain) };
  });
};

type Found =
  | { readonly kind: 'ok'; readonly last: ModelState }
  | { readonly kind: 'violated' }
  | { readonly kind: 'undecided' };

/** Which operations are done, and the state after them. */
interface Reached {
  /** The answered operations that are done, as bits, and how many they are. */
  readonly done: Uint16Array;
  readonly answered: number;
  /** All answered operations before this index are done. */
  readonly low: number;
  /** The unanswered operations that are done, as bits. */
  readonly spent: Uint32Array;
  readonly state: ModelState;
}

interface Choice {
  readonly from: Reached;
  /** The operation that happens next. */
  readonly at: number;
  readonly next: ModelState;
}

class Search {
  readonly #operations: readonly Operation[];
  /** The indexes of the unanswered operations. */
  readonly #unanswered: readonly number[];
  readonly #answered: number;
  readonly #options: ModelOptions;
  readonly #explored = new Explored();
  #stepsLeft: number;
  /** For each operation: the lowest revision and generation in the answers from this operation on. */
  readonly #leastToldFrom: Told[];

  constructor(operations: readonly Operation[], options: ModelOptions, stepsMax: number) {
    this.#operations = withTwins(operations);
    this.#unanswered = [...operations.keys()].filter((at) => operations[at]?.returnMs === Infinity);
    this.#answered = operations.length - this.#unanswered.length;
    this.#options = options;
    this.#stepsLeft = stepsMax;
    this.#leastToldFrom = operations.map(() => nothingTold);
    for (let at = operations.length - 1; at >= 0; at -= 1)
      this.#leastToldFrom[at] = lesser(toldBy(operations[at]), this.#leastTold(at + 1));
  }

  #leastTold(from: number): Told {
    return this.#leastToldFrom[from] ?? nothingTold;
  }

  /**
   * Continues where most answers are explained. There it tries the fewest unanswered operations first, so that `Explored` can
   * rule out all larger sets of them.
   */
  run(): Found {
    if (this.#answered === 0) return { kind: 'ok', last: initialState };
    const { length } = this.#operations;
    let reached: Reached = {
      done: new Uint16Array(Math.ceil(length / 16)),
      answered: 0,
      low: 0,
      spent: new Uint32Array(Math.ceil(length / 32)),
      state: initialState,
    };
    /** By the number of answered operations that are done before the choice. The first `tried` choices have been tried. */
    const levels: { readonly choices: Choice[]; tried: number }[] = [];
    for (;;) {
      const level = (levels[reached.answered] ??= { choices: [], tried: 0 });
      level.choices.push(...this.#choices(reached));
      let found: Reached | undefined;
      while (found === undefined) {
        const last = levels.at(-1);
        if (last === undefined) return { kind: 'violated' };
        const choice = last.choices[last.tried];
        last.tried += 1;
        if (choice === undefined) levels.pop();
        else found = this.#follow(choice);
      }
      if (found.answered === this.#answered) return { kind: 'ok', last: found.state };
      if (this.#stepsLeft <= 0) return { kind: 'undecided' };
      reached = found;
    }
  }

  /** Returns undefined if what has been explored covers the result. */
  #follow({ from, at, next: state }: Choice): Reached | undefined {
    let { done, answered, low, spent } = from;
    if (this.#operations[at]?.returnMs === Infinity) {
      spent = spent.slice();
      spent[at >> 5] = (spent[at >> 5] ?? 0) | (1 << (at & 31));
    } else {
      done = done.slice();
      done[at >> 4] = (done[at >> 4] ?? 0) | (1 << (at & 15));
      answered += 1;
      while (
        low < this.#operations.length &&
        (isDone(done, low) || this.#operations[low]?.returnMs === Infinity)
      )
        low += 1;
    }
    if (!this.#explored.add(String.fromCharCode(...done), spent, state)) return undefined;
    return { done, answered, low, spent, state };
  }

  /**
   * The operations that may happen next: those that were called before the first outstanding answer. Answered operations come
   * first, in the order of their revisions, which is almost always right. Unanswered ones are only tried if nothing else works.
   *
   * The revision and generation of a key never fall, and an answer contains those after the operation. So the search can stop
   * if the state is already beyond the lowest outstanding answer, and operations with a higher answer have to wait.
   */
  #choices(from: Reached): Choice[] {
    const operations = this.#operations;
    const { state } = from;
    let firstReturnMs = Infinity;
    let least = nothingTold;
    const open: number[] = [];
    let at = from.low;
    for (; at < operations.length; at += 1) {
      const operation = operations[at];
      if (operation === undefined || operation.callMs > firstReturnMs) break;
      if (operation.returnMs === Infinity || isDone(from.done, at)) continue;
      firstReturnMs = Math.min(firstReturnMs, operation.returnMs);
      least = lesser(toldBy(operation), least);
      open.push(at);
    }
    least = lesser(this.#leastTold(at), least);
    if (isBeyond(state, least)) return [];
    const isReady = (operation: Operation | undefined): boolean => {
      if (operation === undefined || operation.callMs > firstReturnMs) return false;
      const { revision } = toldBy(operation);
      return revision === Infinity || revision === least.revision;
    };
    const ready = open.filter((one) => isReady(operations[one]));
    ready.sort((a, b) => orderOf(operations[a]) - orderOf(operations[b]));
    const twins = new Set<string>();
    for (const one of this.#unanswered) {
      const operation = operations[one];
      if (operation === undefined || operation.callMs > firstReturnMs) break;
      if (isSpent(from.spent, one) || twins.has(operation.twin ?? '')) continue;
      twins.add(operation.twin ?? '');
      ready.push(one);
    }
    const choices: Choice[] = [];
    for (const one of ready) {
      const operation = operations[one];
      if (operation === undefined) continue;
      this.#stepsLeft -= 1;
      for (const next of step(state, operation, this.#options))
        if (!isBeyond(next, least)) choices.push({ from, at: one, next });
    }
    return choices;
  }
}

const isDone = (done: Uint16Array, at: number): boolean => (((done[at >> 4] ?? 0) >> (at & 15)) & 1) === 1;

const isSpent = (spent: Uint32Array, at: number): boolean => (((spent[at >> 5] ?? 0) >> (at & 31)) & 1) === 1;

/** The revision and generation in an answer; Infinity if the answer has none. */
interface Told {
  readonly revision: number;
  readonly generation: number;
}

const nothingTold: Told = { revision: Infinity, generation: Infinity };

const toldBy = (operation: Operation | undefined): Told => {
  const action = operation?.action;
  if (action === undefined) return nothingTold;
  const told = action.kind === 'read' ? action.seen : action.output;
  return told !== 'unknown' && 'revision' in told ? told : nothingTold;
};

const lesser = (one: Told, other: Told): Told => {
  if (one.revision >= other.revision && one.generation >= other.generation) return other;
  if (one.revision <= other.revision && one.generation <= other.generation) return one;
  return {
    revision: Math.min(one.revision, other.revision),
    generation: Math.min(one.generation, other.generation),
  };
};

const isBeyond = (state: ModelState, { revision, generation }: Told): boolean =>
  state.revision > revision || state.generation > generation;

/** Operations without a revision in their answer come first, in the order of their calls. */
const orderOf = (operation: Operation | undefined): number => {
  const { revision } = toldBy(operation);
  return revision === Infinity ? 0 : revision;
};

/** The history as it was known at an instant. Operations that were answered later are still open in it. */
const prefixAt = (operations: readonly Operation[], atMs: number): Operation[] => {
  const prefix: Operation[] = [];
  for (const operation of operations) {
    if (operation.callMs > atMs) break;
    if (operation.returnMs <= atMs) prefix.push(operation);
    else if (operation.action.kind === 'write') {
      prefix.push({ ...operation, returnMs: Infinity, action: { ...operation.action, output: 'unknown' } });
    }
  }
  return prefix;
};

const seenText = (seen: HistorySeen | HistoryWritten): string => {
  if (seen.state === 'absent') return 'absent';
  const content = 'value' in seen ? ` "${seen.value}"` : 'code' in seen ? ` ${seen.code}` : '';
  const unchanged = 'unchanged' in seen && seen.unchanged ? ' unchanged' : '';
  return `${seen.state}${content} generation ${seen.generation} revision ${seen.revision}${unchanged}`;
};

const operationText = ({ source, action, returnMs }: Operation): string => {
  const span = `${source.callMs}..${returnMs === Infinity ? '' : returnMs}`;
  if (action.kind === 'read') return `${span} client ${source.client} get: ${seenText(action.seen)}`;
  const { kind, key: _key, ...rest } = action.write;
  const { output } = action;
  const told = output === 'unknown' ? 'unknown' : 'error' in output ? output.error : seenText(output);
  return `${span} client ${source.client} ${kind} ${JSON.stringify(rest)}: ${told}`;
};

/** Finds the first answer that made the key's history impossible, and describes the operations before it. */
const explain = (
  key: string,
  operations: readonly Operation[],
  options: ModelOptions,
  stepsMax: number,
): string => {
  const instants = [...new Set(operations.map(({ returnMs }) => returnMs))]
    .filter((atMs) => atMs !== Infinity)
    .sort((a, b) => a - b);
  const check = (at: number): Found =>
    new Search(prefixAt(operations, instants[at] ?? 0), options, stepsMax).run();
  let low = 0;
  let high = instants.length - 1;
  while (low < high) {
    const middle = (low + high) >> 1;
    if (check(middle).kind === 'violated') high = middle;
    else low = middle + 1;
  }
  const atMs = instants[low] ?? 0;
  const before = low === 0 ? undefined : check(low - 1);
  const culprits = operations.filter(({ returnMs }) => returnMs === atMs).map(operationText);
  const earlier = prefixAt(operations, atMs).filter(({ returnMs }) => returnMs !== atMs);
  const shown = earlier.slice(-explainedMax).map(operationText);
  const possible = before?.kind === 'ok' ? `\n  one state before it: ${stateText(before.last)}` : '';
  return (
    `no order of the operations on ${key} explains the answer at ${atMs} ms:\n  ${culprits.join('\n  ')}` +
    `${possible}\n  after ${earlier.length} operations, the last of which were\n    ${shown.join('\n    ')}`
  );
};

/** The options say how exact the clocks are. Without them, the check allows deadlines and expiries at any moment. */
export const checkLinearizable = (
  history: readonly HistoryOperation[],
  options: LinearizabilityOptions = {},
): Verdict => {
  const { stepsMax = stepsMaxDefault, earlySlackMs = Infinity, lateSlackMs = Infinity } = options;
  const model = { ...options, earlySlackMs, lateSlackMs };
  const order = checkRevisions(history);
  if (order !== undefined) return { kind: 'violated', explanation: order };
  const keys = byKey(history);
  const searched = [...keys.values()].filter(({ length }) => length > trivialOperationsMax).length;
  let undecided = 0;
  let explanation = '';
  for (const [key, operations] of keys) {
    const found = new Search(operations, model, stepsMax).run();
    if (found.kind === 'violated') {
      return { kind: 'violated', explanation: explain(key, operations, model, stepsMax) };
    }
    if (found.kind === 'undecided') {
      undecided += 1;
      explanation ||= `the search for ${key} (${operations.length} operations) was given up after ${stepsMax} steps`;
    }
  }
  return undecided === 0
    ? { kind: 'ok', keys: searched }
    : { kind: 'undecided', keys: searched, undecided, explanation };
};
