/**
 * Runs work that matches a user's regular expressions. Common ones, such as that of Stdlib::Unixpath, backtrack for ever on a value that
 * does not match. V8 then switches to its linear-time engine, which gives the exact result. That engine lacks lookaheads, backreferences,
 * large repeat counts and the `u` flag, so the work also has a time limit.
 *
 * A time limit starts a thread, which is too slow for the parameters of a loop's thousands of nodes. So the work is first tried without
 * one, for as long as each match is certain to be quick.
 */
import { setV8Flags } from '../garbage/index.ts';
import { withinTime } from './time-limit.ts';

export const matchingMsMax = 1000;

let hasLinearFallback = false;

/** In characters of the expression times characters of the text, which bounds the time of the linear-time engine. */
const quickCostMax = 200_000;
/** Undefined unless work is being tried without a time limit. */
let quickCostLeft: number | undefined;
const needsTimeLimit = new Error('the match may be slow');

/** Recent results of the ordinary engine, by expression and text. A loop passes the same value for each node. */
const results = new Map<string, boolean>();
const resultsMax = 64;
const resultKeyLengthMax = 4096;

const linearRegExp = ({ source, flags }: RegExp): RegExp | undefined => {
  try {
    return new RegExp(source, `${flags}l`);
  } catch {
    return undefined;
  }
};

const matches = (expression: RegExp, text: string): boolean => {
  if (quickCostLeft !== undefined) {
    quickCostLeft -= expression.source.length * (text.length + 1);
    if (quickCostLeft < 0) throw needsTimeLimit;
  }
  const key = `${expression.toString()}\n${text}`;
  const known = key.length > resultKeyLengthMax ? undefined : results.get(key);
  if (known !== undefined) return known;
  if (quickCostLeft !== undefined) {
    const linear = linearRegExp(expression);
    if (linear === undefined) throw needsTimeLimit;
    return linear.test(text);
  }
  const result = expression.test(text);
  if (results.size >= resultsMax) results.clear();
  if (key.length <= resultKeyLengthMax) results.set(key, result);
  return result;
};

/** V8 decides whether an expression may fall back when it is created, so the flag must be set before. */
export const untrustedRegExp = (source: string, flags?: string): Pick<RegExp, 'test'> => {
  if (!hasLinearFallback) setV8Flags('boundBacktracking');
  hasLinearFallback = true;
  const expression = new RegExp(source, flags);
  return { test: (text) => matches(expression, text) };
};

/** Undefined if the work was stopped. It may be started several times. */
export const boundedMatching = <Result>(work: () => Result): { readonly result: Result } | undefined => {
  try {
    quickCostLeft = quickCostMax;
    return { result: work() };
  } catch (error) {
    if (error !== needsTimeLimit) throw error;
  } finally {
    quickCostLeft = undefined;
  }
  const before = process.threadCpuUsage();
  for (;;) {
    const finished = withinTime(matchingMsMax, () => ({ result: work() }));
    if (finished !== undefined) return finished;
    // A machine that was paused or swapping must not refuse a valid value.
    const { user, system } = process.threadCpuUsage(before);
    if ((user + system) / 1000 >= matchingMsMax / 2) return undefined;
  }
};
