/** Nobody is told that a key was deleted or has expired, unless that has happened. Counts such reports. */
import { isDeletion, type Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { describeSource, type Sighting } from '../sightings.ts';
import type { Timeline, Version } from '../timeline.ts';

const checkDeleted = (
  evidence: Evidence,
  findings: Findings,
  timeline: Timeline,
  sighting: Sighting,
): void => {
  const rule = 'only requested deletions';
  const { key, revision, atMs } = sighting;
  const write = timeline.upTo(key, revision)?.write;
  if (write !== undefined && isDeletion(write.input) && write.source.callMs <= atMs) findings.judged(rule);
  else if (evidence.mayHaveUnseen(key, atMs, isDeletion)) findings.undecided(rule);
  else
    findings.judged(
      rule,
      `${key} was deleted at revision ${revision} for ${describeSource(sighting)}, but nobody had asked for that`,
    );
};

/**
 * Until when the key certainly had a value, from this version on. A value that is renewed or replaced in time never expires, however late a
 * reader gets to it. Undefined if the history does not tell.
 */
const aliveUntilMs = (
  timeline: Timeline,
  first: Version | undefined,
  slackMs: number,
  byMs: number,
): number | undefined => {
  for (let version = first; version?.write !== undefined;) {
    const { source, input } = version.write;
    if (version !== first && version.state !== 'resolved') return source.callMs;
    const endMs = source.callMs + (input.ttlMs === undefined ? Infinity : input.ttlMs - slackMs);
    const next = timeline.after(version.key, version.revision);
    if (next === undefined || next.state === 'expired' || (next.write?.source.callMs ?? 0) > byMs)
      return endMs;
    if (endMs <= Math.min(next.firstSeenMs, byMs)) return endMs;
    version = next;
  }
  return undefined;
};

/**
 * Whether the server may have judged the version's TTL by its clock, without the renewal. A push does so if the server lags. A read does so
 * once it has waited for another version or key.
 */
const mayLackRenewal = (
  { faults, tolerances }: Evidence,
  timeline: Timeline,
  { source, atMs }: Sighting,
  version: Version | undefined,
  ownEndMs: number,
): boolean => {
  const renewal = version && timeline.after(version.key, version.revision);
  if (version === undefined || renewal === undefined) return false;
  if (source.kind === 'get') return version.firstSeenMs > source.callMs;
  if (source.kind === 'read') return source.how === 'stale get' || renewal.firstSeenMs > source.callMs;
  const { deliveryMs, lagMs = deliveryMs } = tolerances;
  return (
    renewal.firstSeenMs + lagMs > ownEndMs ||
    faults.some(({ beginMs, endMs }) => beginMs < atMs && endMs + deliveryMs > renewal.firstSeenMs)
  );
};

const checkExpired = (
  evidence: Evidence,
  findings: Findings,
  timeline: Timeline,
  sighting: Sighting,
): void => {
  const rule = 'no early expiry';
  const { key, revision, atMs } = sighting;
  let version = timeline.upTo(key, revision);
  // An expiry gets a revision of its own, some time after the TTL has ended.
  if (version?.state === 'expired') version = timeline.upTo(key, revision - 1);
  const { earlySlackMs } = evidence.tolerances;
  const ownEndMs = aliveUntilMs(timeline, version, earlySlackMs, -Infinity);
  const endMs =
    ownEndMs !== undefined && mayLackRenewal(evidence, timeline, sighting, version, ownEndMs)
      ? ownEndMs
      : aliveUntilMs(timeline, version, earlySlackMs, atMs);
  if (endMs === undefined) findings.undecided(rule);
  else if (endMs <= atMs) findings.judged(rule);
  else if (evidence.mayHaveUnseen(key, atMs)) findings.undecided(rule);
  else
    findings.judged(
      rule,
      `${key} was expired at revision ${revision} for ${describeSource(sighting)}, but it had a value until ${Math.round(endMs)}`,
    );
};

export const checkRemovals = (evidence: Evidence, findings: Findings): void => {
  for (const sighting of evidence.sightings()) {
    const { state, era, write } = sighting;
    if (era === undefined || write !== undefined) continue;
    if (state === 'deleted') checkDeleted(evidence, findings, evidence.timeline(era), sighting);
    if (state === 'expired') checkExpired(evidence, findings, evidence.timeline(era), sighting);
  }
};
