/**
 * A winner can rely on its claim for as long as it was told, or until it releases it: nobody else wins meanwhile. Its fencing number is higher than
 * that of every earlier holder. A restore loses the claims after its snapshot, so only the numbers are compared across restores. Counts wins.
 */
import type { Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { append } from '../lists.ts';
import { recordsOf, type HistoryClaim, type HistoryRelease } from '../records.ts';

const describe = ({ name, key, generation, returnMs }: HistoryClaim): string =>
  `${name} was told at ${Math.round(returnMs)} that it had won ${key} with number ${generation}`;

/** A winner that is not told can rely only on the TTL from its request. */
const endOf = ({ callMs, returnMs, ttlMs = Infinity, validForMs, validUntilMs }: HistoryClaim): number =>
  validUntilMs ?? (validForMs === undefined ? callMs + ttlMs : returnMs + validForMs);

const validityProblem = (win: HistoryClaim): string | undefined => {
  const { validForMs, ttlMs } = win;
  const isValid =
    validForMs === undefined ? ttlMs === undefined : validForMs > 0 && validForMs <= (ttlMs ?? Infinity);
  if (isValid) return undefined;
  return `${describe(win)}, for ${validForMs} ms of a TTL of ${ttlMs} ms`;
};

/** `records` are those of one key, in the order of time. */
const checkKey = (
  { eras, tolerances }: Evidence,
  findings: Findings,
  records: readonly (HistoryClaim | HistoryRelease)[],
): void => {
  /** For each name: its win that is valid longest, and its win with the highest number. */
  const longest = new Map<string, HistoryClaim>();
  const highest = new Map<string, HistoryClaim>();
  const ofOthers = (known: ReadonlyMap<string, HistoryClaim>, name: string): HistoryClaim[] =>
    [...known.values()].filter((other) => other.name !== name);
  for (const win of records) {
    if (win.kind === 'release') {
      longest.delete(win.name);
      continue;
    }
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
  const { history } = evidence;
  const keys = new Map<string, (HistoryClaim | HistoryRelease)[]>();
  const timeOf = (record: HistoryClaim | HistoryRelease): number =>
    record.kind === 'claim' ? record.returnMs : record.callMs;
  // The sort is stable, so a release follows the win of the same moment.
  const all = [...recordsOf(history, 'claim'), ...recordsOf(history, 'release')];
  for (const record of all.sort((a, b) => timeOf(a) - timeOf(b))) append(keys, record.key, record);
  for (const records of keys.values()) checkKey(evidence, findings, records);
};
