/** Nobody is told that a key was deleted or has expired, unless that has happened. Counts such reports. */
import { isDeletion, type Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { describeSource, type Sighting } from '../sightings.ts';
import type { Timeline } from '../timeline.ts';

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
  if (version?.write === undefined) return findings.undecided(rule);
  const { source, input } = version.write;
  const endMs = source.callMs + (input.ttlMs ?? Infinity);
  if (endMs <= atMs + evidence.tolerances.earlySlackMs) findings.judged(rule);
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
