/**
 * Runs work that matches a user's regular expressions. Common ones, such as that of Stdlib::Unixpath, backtrack for ever on a value that
 * does not match. V8 then switches to its linear-time engine, which gives the exact result. That engine lacks lookaheads, backreferences,
 * large repeat counts and the `u` flag, so the work also has a time limit.
 */
import { setV8Flags } from '../garbage/index.ts';
import { withinTime } from './time-limit.ts';

export const matchingMsMax = 1000;

let hasLinearFallback = false;

/** V8 decides whether an expression may fall back when it is created, so the flag must be set before. */
export const untrustedRegExp = (source: string, flags?: string): RegExp => {
  if (!hasLinearFallback) setV8Flags('boundBacktracking');
  hasLinearFallback = true;
  return new RegExp(source, flags);
};

/** Undefined if the work was stopped. It may be started several times. */
export const boundedMatching = <Result>(work: () => Result): { readonly result: Result } | undefined => {
  const before = process.threadCpuUsage();
  for (;;) {
    const finished = withinTime(matchingMsMax, () => ({ result: work() }));
    if (finished !== undefined) return finished;
    // A machine that was paused or swapping must not refuse a valid value.
    const { user, system } = process.threadCpuUsage(before);
    if ((user + system) / 1000 >= matchingMsMax / 2) return undefined;
  }
};
