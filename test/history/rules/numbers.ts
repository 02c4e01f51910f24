/**
 * Whatever any program is shown is true, and a number names one thing for ever: a generation has one outcome, and a revision is one
 * change. A restore is no exception, so these rules ignore eras. Counts sightings.
 */
import type { Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { checkRevisionsGrow } from '../linearizability/revision-order.ts';
import type { HistoryOperation } from '../records.ts';
import { describeSource, writesOf, type Sighting } from '../sightings.ts';

interface KnownKey {
  readonly byRevision: Map<number, Sighting>;
  readonly byGeneration: Map<number | undefined, Sighting>;
  /** When each value was first sent. */
  readonly sentMs: Map<string | undefined, number>;
}

const describe = (sighting: Sighting): string => {
  const { state, content, generation, revision } = sighting;
  const what = `${state}${content === undefined ? '' : ` "${content}"`}`;
  return `${what} in generation ${generation} at revision ${revision} for ${describeSource(sighting)}`;
};

const isSettled = ({ state }: Sighting): boolean => state === 'resolved' || state === 'rejected';

const haveSameOutcome = (one: Sighting, other: Sighting): boolean =>
  one.state === other.state &&
  (one.content === undefined || other.content === undefined || one.content === other.content);

/** An outcome is shown as expired from the end of its TTL on, still with its own revision. */
const isExpiryOf = (expired: Sighting, other: Sighting): boolean =>
  expired.state === 'expired' &&
  isSettled(other) &&
  (other.seen?.expiresAtMs ?? other.write?.input.ttlMs) !== undefined;

const areSameVersion = (one: Sighting, other: Sighting): boolean =>
  one.generation === other.generation &&
  (haveSameOutcome(one, other) || isExpiryOf(one, other) || isExpiryOf(other, one));

/** Remembers the most informative sighting under a number, and describes a contradiction with it. */
const compare = <Name>(
  known: Map<Name, Sighting>,
  name: Name,
  sighting: Sighting,
  agree: (one: Sighting, other: Sighting) => boolean,
): string | undefined => {
  const earlier = known.get(name);
  if (earlier?.content === undefined) known.set(name, sighting);
  if (earlier === undefined || agree(earlier, sighting)) return undefined;
  return `${sighting.key} was ${describe(earlier)}, and ${describe(sighting)}`;
};

const ownersOfRevisions = ({ operations }: Evidence): Map<number, HistoryOperation> => {
  const owners = new Map<number, HistoryOperation>();
  for (const { source, output } of operations.flatMap(writesOf))
    if (output !== 'unknown' && !output.unchanged) owners.set(output.revision, source);
  return owners;
};

const ownerProblem = (sighting: Sighting, owner: HistoryOperation | undefined): string | undefined => {
  if (owner === undefined) return undefined;
  const { key } = sighting;
  if (owner.kind === 'batch' ? owner.input.some((write) => write.key === key) : owner.key === key)
    return undefined;
  return `${key} was ${describe(sighting)}, but a ${owner.kind} of other keys by client ${owner.client} got that revision`;
};

const knownKeyOf = (evidence: Evidence, key: string): KnownKey => {
  const sentMs = new Map<string | undefined, number>();
  for (const { source, input } of evidence.writes(key))
    sentMs.set(input.value, Math.min(source.callMs, sentMs.get(input.value) ?? Infinity));
  return { byRevision: new Map(), byGeneration: new Map(), sentMs };
};

export const checkNumbers = (evidence: Evidence, findings: Findings): void => {
  const owners = ownersOfRevisions(evidence);
  const keys = new Map<string, KnownKey>();
  for (const sighting of evidence.sightings()) {
    const { key, revision, generation, seen, atMs } = sighting;
    let known = keys.get(key);
    if (known === undefined) keys.set(key, (known = knownKeyOf(evidence, key)));
    if (isSettled(sighting))
      findings.judged('settled once', compare(known.byGeneration, generation, sighting, haveSameOutcome));
    findings.judged(
      'numbers name one thing',
      compare(known.byRevision, revision, sighting, areSameVersion) ??
        ownerProblem(sighting, owners.get(revision)),
    );
    if (seen?.value === undefined) continue;
    const isWritten = (known.sentMs.get(seen.value) ?? Infinity) <= atMs;
    findings.judged(
      'only written values',
      isWritten ? undefined : `${key} was ${describe(sighting)}, but nobody had written that`,
    );
  }
  // Within an era, this is part of linearizability.
  if (evidence.eras.last > 0)
    findings.judged('numbers survive restores', checkRevisionsGrow(evidence.operations), evidence.eras.last);
};
