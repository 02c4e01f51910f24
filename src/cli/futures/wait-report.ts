/** The report of `futurestore waits`, as text and as JSON: each missing key, why it has no value, and who waits for it. */
import { principalDisplayName, placeText } from '../../orchestration/waits/index.ts';
import type { JudgedWaiter, MissingKey } from '../../orchestration/waits/index.ts';
import type { SilentServer } from '../../protocol/index.ts';
import { roughDuration, escapeForTerminal } from '../command/output.ts';

/** Further waiters of a key are only counted. `--json` lists all. */
const waitersShownMax = 10;

export const reportAsText = (report: readonly MissingKey[], nowMs: number): string => {
  if (report.length === 0) return 'No matching waits.\n';
  const reportedKeys = new Set(report.map(({ key }) => key));
  return report.map((missing) => missingKeyText(missing, reportedKeys, nowMs)).join('\n');
};

const missingKeyText = (missing: MissingKey, reportedKeys: ReadonlySet<string>, nowMs: number): string => {
  const { key, rootCauseKey, explanation, isStalled, advice, waiters } = missing;
  const lines = [explanation];
  for (const waiter of waiters.slice(0, waitersShownMax)) lines.push(`  ${waiterText(waiter, nowMs)}`);
  if (waiters.length > waitersShownMax) lines.push(`  and ${waiters.length - waitersShownMax} more`);
  // If this key is missing because of another key in the report, the advice is printed only under that one.
  const isAdviceElsewhere = rootCauseKey !== key && reportedKeys.has(rootCauseKey);
  if (isStalled && !isAdviceElsewhere) lines.push(`  To do: ${advice}`);
  return `${lines.join('\n')}\n`;
};

const waiterText = (waiter: JudgedWaiter, nowMs: number): string => {
  const { principal, sinceMs, wait, hidden: hiddenKeyCount, open: connection, run } = waiter;
  const place = placeText(wait);
  let text = `${principalDisplayName(principal)} has waited for ${roughDuration(nowMs - sinceMs)}`;
  if (place !== undefined) text += ` at ${place}`;
  if (run !== undefined) text += ` in run ${run}`;
  if (connection !== undefined)
    text += ` through ${escapeForTerminal(connection.clientName)} at ${escapeForTerminal(connection.server)}`;
  if (wait.kind === 'sets' && wait.sets.length > 1)
    text += `; ${wait.atLeast ?? 1} of ${wait.sets.length} sets of keys is enough`;
  if (hiddenKeyCount > 0) text += `; ${hiddenKeyCount} other keys are hidden from you`;
  return text;
};

/** `silentServers` are the servers whose waits could not be listed. */
export const reportAsJson = (report: readonly MissingKey[], silentServers: readonly SilentServer[]) => ({
  missing: report.map(({ key, cause, explanation, advice, isStalled, troubleSinceMs, isStuck, waiters }) => ({
    key,
    cause,
    story: explanation,
    advice,
    // The waits are stuck: nothing is working on the value.
    vain: isStalled,
    ...(isStalled && { vainSince: new Date(troubleSinceMs).toISOString() }),
    // The key is part of a deadlock, or depends on one.
    stuck: isStuck,
    waiters: waiters.map(waiterAsJson),
  })),
  silentServers,
});

const waiterAsJson = ({
  principal,
  sinceMs,
  wait,
  hidden,
  open: connection,
  run,
  isStuck,
}: JudgedWaiter) => ({
  principal,
  since: new Date(sinceMs).toISOString(),
  stuck: isStuck,
  ...(connection !== undefined && { server: connection.server, client: connection.clientName }),
  ...(run !== undefined && { run }),
  ...(wait.what !== undefined && { what: wait.what }),
  ...(wait.file !== undefined && { file: wait.file }),
  ...(wait.line !== undefined && { line: wait.line }),
  ...(wait.kind === 'sets' ? { sets: wait.sets } : { pattern: wait.pattern }),
  ...(wait.atLeast !== undefined && { atLeast: wait.atLeast }),
  ...(wait.leastGeneration !== undefined && { leastGeneration: wait.leastGeneration }),
  ...(hidden > 0 && { hidden }),
});
