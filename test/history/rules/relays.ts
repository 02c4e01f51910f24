/**
 * A relay's cache is for outages: at other times, its answers are not outdated. A write whose TTL has ended in the relay's queue changes
 * nothing. An answer that is not marked as cached is an ordinary read, and must be linearizable.
 */
import type { Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { recordsOf, type HistoryFuture, type HistoryRead } from '../records.ts';

/** A shorter interruption is a reconnect. */
const outageMsMin = 3000;

interface Span {
  readonly beginMs: number;
  readonly endMs: number;
}

/** The answers of a relay that came from a server, in the order of their calls. */
const serverAnswersOf = ({ operations }: Evidence, relay: string | undefined): Span[] =>
  operations
    .filter(
      (one) =>
        one.kind === 'get' && one.relay === relay && one.output !== 'unknown' && !('error' in one.output),
    )
    .map(({ callMs, returnMs = Infinity }) => ({ beginMs: callMs, endMs: returnMs }))
    .sort((a, b) => a.beginMs - b.beginMs);

/** An outage lasts until the relay shows that it is connected again, by an answer from a server. */
const outagesOf = (evidence: Evidence, reads: readonly HistoryRead[], answers: readonly Span[]): Span[] => {
  const causes: Span[] = [
    ...evidence.faults.filter(({ isOutage }) => isOutage),
    ...evidence.eras.restores.map(({ lostMs, startMs }) => ({ beginMs: lostMs, endMs: startMs })),
    // A relay that has kept a program waiting for so long has an outage, even if no fault explains it.
    ...reads
      .filter(({ callMs, returnMs }) => returnMs - callMs >= outageMsMin)
      .map(({ callMs, returnMs }) => ({ beginMs: callMs, endMs: returnMs })),
  ];
  return causes.map(({ beginMs, endMs }) => ({
    beginMs: beginMs + outageMsMin,
    endMs: answers.find((answer) => answer.beginMs >= endMs)?.endMs ?? Infinity,
  }));
};

/** Why the answer is outdated; undefined if it is not. */
const outdated = (
  evidence: Evidence,
  read: HistoryRead,
  { key, seen }: HistoryFuture,
): string | undefined => {
  if (seen.state === 'absent') return undefined;
  // An await of a followed key is answered from a subscription, which lags a little.
  const asOfMs = read.callMs - (read.how === 'cached await' ? evidence.tolerances.deliveryMs : 0);
  // After a restore, an older value is current again.
  const era = evidence.eras.ofCall(read.returnMs);
  const timeline = evidence.timeline(era);
  const latest = timeline.knownBefore(key, asOfMs);
  if (latest !== undefined && latest.revision > seen.revision && latest.generation !== seen.generation)
    return `it had been ${latest.state} at revision ${latest.revision} since ${Math.round(latest.firstSeenMs)}`;
  const restore = evidence.eras.restores[era - 1];
  if (restore === undefined || asOfMs <= restore.lostMs || seen.revision <= restore.revision)
    return undefined;
  const lost = evidence.timeline(era - 1).upTo(key, seen.revision);
  const isLost =
    lost?.revision === seen.revision && timeline.upTo(key, seen.revision)?.revision !== seen.revision;
  return isLost ? 'a restore had lost that value' : undefined;
};

const checkCache = (evidence: Evidence, findings: Findings): void => {
  const rule = 'cache only in outages';
  const cached = recordsOf(evidence.history, 'read').filter(({ how }) => how.startsWith('cached'));
  for (const relay of new Set(cached.map((read) => read.relay))) {
    const reads = cached.filter((read) => read.relay === relay);
    const outages = outagesOf(evidence, reads, serverAnswersOf(evidence, relay));
    for (const read of reads) {
      const isInOutage = outages.some(
        ({ beginMs, endMs }) => beginMs <= read.returnMs && read.callMs <= endMs,
      );
      for (const future of read.output) {
        const why = isInOutage ? undefined : outdated(evidence, read, future);
        findings.judged(
          rule,
          why &&
            `at ${Math.round(read.callMs)}, without an outage, relay ${relay} answered a ${read.how} with ${JSON.stringify(future)}, but ${why}`,
        );
      }
    }
  }
};

const checkQueue = (evidence: Evidence, findings: Findings): void => {
  const rule = 'expired queued writes';
  const { eras, tolerances } = evidence;
  for (const write of evidence.operations) {
    if (write.kind === 'get' || write.kind === 'batch') continue;
    const { queuedMs, input, output, key, returnMs = Infinity } = write;
    if (queuedMs === undefined || input.ttlMs === undefined) continue;
    const lastMs = queuedMs + input.ttlMs + tolerances.deliveryMs;
    if (returnMs <= lastMs) continue;
    if (output === 'unknown') findings.undecided(rule);
    else if ('error' in output || output.unchanged) findings.judged(rule);
    else {
      const isLate = output.revision > evidence.timeline(eras.ofCall(returnMs)).notReachedAt(lastMs);
      const what = `the ${write.kind} of ${key} that relay ${write.relay} queued at ${Math.round(queuedMs)}`;
      const when = `got revision ${output.revision} after ${Math.round(lastMs)}`;
      findings.judged(rule, isLate ? `${what} with a TTL of ${input.ttlMs} ms ${when}` : undefined);
    }
  }
};

export const checkRelays = (evidence: Evidence, findings: Findings): void => {
  checkCache(evidence, findings);
  checkQueue(evidence, findings);
};
