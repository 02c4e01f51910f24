/**
 * A winner can rely on its claim for as long as it was told: nobody else is a winner during that time. Its fencing number is higher than
 * that of every earlier holder. A restore loses the claims after its snapshot, so only the numbers are compared across restores. Counts wins.
 */
import type { Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { append } from '../lists.ts';
import { recordsOf, type HistoryClaim } from '../records.ts';

const describe = ({ name, key, generation, returnMs }: HistoryClaim): string =>
  `${name} was told at ${Math.round(returnMs)} that it had won ${key} with number ${generation}`;

/** A winner that is not told can rely only on the TTL from its request. */
const endOf = ({ callMs, returnMs, ttlMs, validForMs, validUntilMs }: HistoryClaim): number =>
  validUntilMs ?? (validForMs === undefined ? callMs + ttlMs : returnMs + validForMs);

const validityProblem = (win: HistoryClaim): string | undefined => {
  const { validForMs, ttlMs } = win;
  if (validForMs !== undefined && validForMs > 0 && validForMs <= ttlMs) return undefined;
  return `${describe(win)}, for ${validForMs} ms of a TTL of ${ttlMs} ms`;
};

/** `wins` are those of one key, in the order of their answers. */
const checkKey = (
  { eras, tolerances }: Evidence,
  findings: Findings,
  wins: readonly HistoryClaim[],
): void => {
  /** For each name: its win that is valid longest, and its win with the highest number. */
  const longest = new Map<string, HistoryClaim>();
  const highest = new Map<string, HistoryClaim>();
  const ofOthers = (known: ReadonlyMap<string, HistoryClaim>, name: string): HistoryClaim[] =>
    [...known.values()].filter((other) => other.name !== name);
  for (const win of wins) {
    const { name, returnMs, generation = 0 } = win;
    const rival = ofOthers(longest, name).find(
      (other) =>
        returnMs < endOf(other) - tolerances.earlySlackMs &&
        eras.ofCall(other.callMs) === eras.ofCall(returnMs),
    );
    findings.judged(
      'one claim holder',
      rival && `${describe(win)}, but ${describe(rival)}, until ${Math.round(endOf(rival))}`,
    );
    findings.judged('claim validity', validityProblem(win));
    const earlier = ofOthers(highest, name).find((other) => (other.generation ?? 0) >= generation);
    findings.judged('fencing numbers grow', earlier && `${describe(win)}, after ${describe(earlier)}`);
    if (endOf(win) >= endOf(longest.get(name) ?? win)) longest.set(name, win);
    if (generation >= (highest.get(name)?.generation ?? 0)) highest.set(name, win);
  }
};

export const checkClaims = (evidence: Evidence, findings: Findings): void => {
  const keys = new Map<string, HistoryClaim[]>();
  for (const win of recordsOf(evidence.history, 'claim').sort((a, b) => a.returnMs - b.returnMs))
    append(keys, win.key, win);
  for (const wins of keys.values()) checkKey(evidence, findings, wins);
};
