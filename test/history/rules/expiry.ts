/**
 * Nobody is given a value whose TTL had ended before the request: not by a stale read, a cache or a subscription either. That is judged
 * by the history's clock, and for current reads also by the cluster times that programs have seen. Counts sightings of values with a TTL.
 */
import type { Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { Lifetimes } from '../lifetimes.ts';
import { HighWater } from '../lists.ts';
import { describeSource, type Sighting } from '../sightings.ts';

/** For each era, a cluster time that had certainly passed at a given moment. */
const clusterTimesOf = (evidence: Evidence): HighWater[] => {
  const reports = Array.from({ length: evidence.eras.last + 1 }, () => new Map<number, number>());
  for (const { era, seen, atMs } of evidence.sightings()) {
    const firstSeen = era === undefined ? undefined : reports[era];
    if (seen?.changedAtMs === undefined || seen.state === 'expired') continue;
    firstSeen?.set(seen.changedAtMs, Math.min(atMs, firstSeen.get(seen.changedAtMs) ?? Infinity));
  }
  return reports.map((firstSeen) => new HighWater([...firstSeen].map(([value, atMs]) => ({ atMs, value }))));
};

const isCurrentRead = ({ source }: Sighting): boolean =>
  source.kind === 'get' || source.kind === 'await' || (source.kind === 'read' && source.how === 'list');

export const checkExpiry = (evidence: Evidence, findings: Findings): void => {
  const { lateSlackMs, deliveryMs } = evidence.tolerances;
  const clusterTimes = clusterTimesOf(evidence);
  const lifetimes = new Lifetimes(evidence);
  for (const sighting of evidence.sightings()) {
    const { key, seen, source, era, atMs } = sighting;
    if (seen?.expiresAtMs === undefined || seen.state === 'expired' || source.kind === 'mirror') continue;
    const rule =
      source.kind === 'read' && source.how === 'stale get' ? 'no expired stale reads' : 'no expired values';
    const shown = (): string =>
      `${key} was ${seen.state} in generation ${seen.generation} for ${describeSource(sighting)}`;
    const clusterMs =
      era !== undefined && isCurrentRead(sighting) ? clusterTimes[era]?.before(source.callMs) : undefined;
    if (clusterMs !== undefined && clusterMs >= seen.expiresAtMs) {
      findings.judged(
        rule,
        `${shown()}, but it expired at cluster time ${seen.expiresAtMs}, and ${clusterMs} had been seen before the request`,
      );
      continue;
    }
    const endMs = lateSlackMs === Infinity ? undefined : lifetimes.endOf(key, seen.generation, atMs);
    // An event answers no request, so it may only be as old as its way to the reader takes.
    const askedMs =
      source.kind === 'subscription'
        ? Math.max(source.callMs, atMs - deliveryMs - (source.linkMs ?? 0))
        : source.callMs;
    if (endMs !== undefined && endMs + lateSlackMs < askedMs)
      findings.judged(
        rule,
        `${shown()}, but its TTL had ended ${Math.round(askedMs - endMs)} ms before the request`,
      );
    else if (endMs !== undefined || clusterMs !== undefined) findings.judged(rule);
    else findings.undecided(rule);
  }
};
