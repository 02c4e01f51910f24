/**
 * Both directions of the promise about lost producers. A dead one is reported after its grace period, which an outage prolongs by its own
 * length and as much again, up to 30 s. A living one is not reported while it keeps trying, however long an outage lasts. Counts producers.
 */
import type { Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { recordsOf, type HistoryFault, type HistoryProducer } from '../records.ts';

/** For the cluster to notice a closed connection, even if its server has failed. */
const noticeMs = 10_000;
const afterOutageMsMax = 30_000;
const delayMsMax = 15 * 60_000;

/** `outages` are in the order of their beginnings. */
const boundOf = (
  { graceMs, slownessMs = 0 }: HistoryProducer,
  diedMs: number,
  outages: readonly HistoryFault[],
): number => {
  const undelayedMs = diedMs + noticeMs + graceMs + slownessMs;
  let boundMs = undelayedMs;
  for (const { beginMs, endMs } of outages)
    if (beginMs < boundMs && endMs + afterOutageMsMax > diedMs)
      boundMs += Math.max(0, endMs - Math.max(beginMs, diedMs)) + Math.min(endMs - beginMs, afterOutageMsMax);
  return Math.min(boundMs, undelayedMs + delayMsMax);
};

/** By the reads of the key: until when its future was certainly pending, and by when its producer was certainly reported. */
const readsOf = ({ operations }: Evidence, key: string): { pendingMs: number; lostMs: number } => {
  let [pendingMs, lostMs] = [-Infinity, Infinity];
  for (const read of operations) {
    if (read.kind !== 'get' || read.key !== key || read.output === 'unknown' || 'error' in read.output)
      continue;
    if (read.output.state === 'pending') pendingMs = Math.max(pendingMs, read.callMs);
    if (read.output.state === 'rejected' && read.output.code === 'PRODUCER_LOST')
      lostMs = Math.min(lostMs, read.returnMs ?? Infinity);
  }
  return { pendingMs, lostMs };
};

export const checkProducers = (evidence: Evidence, findings: Findings): void => {
  const outages = evidence.faults.filter(({ isOutage }) => isOutage).sort((a, b) => a.beginMs - b.beginMs);
  for (const producer of recordsOf(evidence.history, 'producer')) {
    const { key, graceMs, awayMs, diedMs } = producer;
    const { pendingMs, lostMs } = readsOf(evidence, key);
    const who = `the producer of ${key}, with a grace period of ${graceMs} ms,`;
    if (diedMs === undefined) {
      const rule = 'no living producer is lost';
      if (lostMs === Infinity && pendingMs > -Infinity) findings.judged(rule);
      else if (lostMs === Infinity || awayMs >= graceMs) findings.undecided(rule);
      else findings.judged(rule, `${who} kept trying, and was reported by ${Math.round(lostMs)}`);
      continue;
    }
    const rule = 'dead producers are reported';
    const boundMs = boundOf(producer, diedMs, outages);
    const [died, bound, pending] = [diedMs, boundMs, pendingMs].map(Math.round);
    if (pendingMs > boundMs)
      findings.judged(rule, `${who} died at ${died}. It was due by ${bound}, but unreported at ${pending}`);
    else if (lostMs <= boundMs) findings.judged(rule);
    else findings.undecided(rule);
  }
};
