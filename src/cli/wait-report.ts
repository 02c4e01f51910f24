/** The report of the command waits: every wait, grouped by what is missing, with the most urgent cause first. */
import { missingKeys, nameOf, placeText, waitersFor } from '../orchestration/waits/index.ts';
import type { JudgedWaiter, KnownNodes, MissingKey } from '../orchestration/waits/index.ts';
import type { Future, OpenAwait, SilentServer } from '../protocol/index.ts';
import { parsePattern } from '../protocol/scopes/index.ts';
import type { StoreReader } from './environment.ts';
import { roughly, visible } from './output.ts';
import { knowledgeAbout, listAll, type DatedRecord } from './wait-facts.ts';

interface Asked {
  readonly pattern: string;
  readonly awaits: readonly OpenAwait[];
  readonly records: readonly DatedRecord[];
  /** Who could make the values. */
  readonly nodes: KnownNodes;
  readonly timeoutMs: number;
}

export const reportOf = async (client: StoreReader, asked: Asked): Promise<readonly MissingKey[]> => {
  const { awaits, records, nodes, timeoutMs } = asked;
  const parsed = parsePattern(asked.pattern);
  if (!parsed.ok) return [];
  const times = new Map(records.map(({ key, changedAtMs }) => [key, changedAtMs]));
  const writtenAtMs = (record: string): number | undefined => times.get(record);
  const { waiters, own } = waitersFor(parsed.pattern, { awaits, records, writtenAtMs });
  const keys = waiters.flatMap(({ wait }) => (wait.kind === 'sets' ? wait.sets.flat() : []));
  const { knowledge, reader } = await knowledgeAbout(client, keys, records, {
    timeoutMs,
    nodes,
    further: own,
  });
  const matching = new Map<string, readonly Future[]>();
  for (const { wait } of waiters) {
    if (wait.kind === 'pattern' && !matching.has(wait.pattern))
      matching.set(wait.pattern, await listAll(client, wait.pattern, { timeoutMs }));
  }
  const futuresOf = (pattern: string): readonly Future[] => matching.get(pattern) ?? [];
  return missingKeys({ waiters, knowledge, reader, futuresOf });
};

/** Only what these nodes wait for. */
export const missingFor = (
  nodes: readonly string[],
  report: readonly MissingKey[],
): readonly MissingKey[] => {
  const names = new Set(nodes);
  return report
    .map((missing) => ({
      ...missing,
      waiters: missing.waiters.filter(({ principal }) => names.has(nameOf(principal))),
    }))
    .filter(({ waiters }) => waiters.length > 0);
};

/** For runs that wait in vain: why. By the key of their waiting record. */
export const vainRecords = async (
  client: StoreReader,
  records: readonly DatedRecord[],
  nodes: KnownNodes,
  timeoutMs: number,
): Promise<ReadonlyMap<string, MissingKey>> => {
  const found = new Map<string, MissingKey>();
  if (records.length === 0) return found;
  const report = await reportOf(client, { pattern: '**', awaits: [], records, nodes, timeoutMs });
  // The most urgent one comes first.
  for (const missing of report)
    if (missing.isVain)
      for (const { record, isVain } of missing.waiters)
        if (isVain && !found.has(record)) found.set(record, missing);
  return found;
};

// ---- as text ----

/** More waiters of one key are only counted. `--json` has all. */
const waitersShownMax = 10;

export const reportAsText = (report: readonly MissingKey[], nowMs: number): string => {
  if (report.length === 0) return 'No such waits.\n';
  const keys = new Set(report.map(({ key }) => key));
  return report
    .map(({ key, root, story, isVain, advice, waiters }) => {
      const lines = waiters.slice(0, waitersShownMax).map((waiter) => `  ${waiterText(waiter, nowMs)}\n`);
      const rest = waiters.length - waitersShownMax;
      // What to do about the cause is said once, below the cause.
      const isCause = key === root || !keys.has(root);
      const toDo = isVain && isCause ? `  To do: ${advice}\n` : '';
      return `${story}\n${lines.join('')}${rest > 0 ? `  and ${rest} more\n` : ''}${toDo}`;
    })
    .join('\n');
};

const waiterText = ({ principal, sinceMs, wait, hidden, open, run }: JudgedWaiter, nowMs: number): string => {
  const place = placeText(wait);
  const parts = [
    `${nameOf(principal)} has waited for ${roughly(nowMs - sinceMs)}`,
    ...(place === undefined ? [] : [`at ${place}`]),
    ...(run === undefined ? [] : [`in run ${run}`]),
    ...(open === undefined ? [] : [`through ${visible(open.clientName)} at ${visible(open.server)}`]),
  ];
  const sets = wait.kind === 'sets' ? wait.sets.length : 1;
  const choice = sets > 1 ? `; ${wait.atLeast ?? 1} of ${sets} sets of keys is enough` : '';
  return `${parts.join(' ')}${choice}${hidden > 0 ? `; ${hidden} other keys are hidden from you` : ''}`;
};

// ---- as JSON ----

export const reportAsJson = (report: readonly MissingKey[], silent: readonly SilentServer[]) => ({
  missing: report.map(({ key, cause, story, advice, isVain, troubleSinceMs, isStuck, waiters }) => ({
    key,
    cause,
    story,
    advice,
    // Nobody is at work on the value.
    vain: isVain,
    ...(isVain && { vainSince: new Date(troubleSinceMs).toISOString() }),
    stuck: isStuck,
    waiters: waiters.map(({ principal, sinceMs, wait, hidden, open, run, isStuck: stuck }) => ({
      principal,
      since: new Date(sinceMs).toISOString(),
      stuck,
      ...(open !== undefined && { server: open.server, client: open.clientName }),
      ...(run !== undefined && { run }),
      ...(wait.what !== undefined && { what: wait.what }),
      ...(wait.file !== undefined && { file: wait.file }),
      ...(wait.line !== undefined && { line: wait.line }),
      ...(wait.kind === 'sets' ? { sets: wait.sets } : { pattern: wait.pattern }),
      ...(wait.atLeast !== undefined && { atLeast: wait.atLeast }),
      ...(wait.leastGeneration !== undefined && { leastGeneration: wait.leastGeneration }),
      ...(hidden > 0 && { hidden }),
    })),
  })),
  silentServers: silent,
});
