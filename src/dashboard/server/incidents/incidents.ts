/**
 * Groups symptoms by root cause. Pure: the same symptoms always produce the same incidents.
 *
 * A symptom is one observed problem, and its subject is what it is about, such as `node db1`. Its `because` lists the subjects
 * that could explain it, and `broken` the nodes that it reports as failed.
 */
import { createHash } from 'node:crypto';
import { NameUnion } from './name-union.ts';
import type { Symptom, Subject } from './symptom.ts';

export interface Incident {
  /** A hash of `subject`, for URLs and keys. */
  readonly id: string;
  /** The root cause. It stays the same for as long as the incident lasts. */
  readonly subject: Subject;
  /** The root cause's own symptom comes first. */
  readonly symptoms: readonly [Symptom, ...Symptom[]];
  readonly sinceMs?: number;
  /** The earliest time at which a waiter gets an error. */
  readonly failsAtMs?: number;
  /** The nodes that have failed. */
  readonly broken: ReadonlySet<string>;
  /** The clients that wait because of the incident, excluding the broken nodes. */
  readonly blocked: NameUnion;
  /** The plan runs whose active nodes are all broken or blocked. */
  readonly stopped: readonly RunningPlan[];
}

export interface RunningPlan {
  readonly plan: string;
  readonly run: string;
  /** The nodes that have work in progress. */
  readonly activeNodes: readonly string[];
}

export const incidentsOf = (
  symptoms: readonly Symptom[],
  plans: readonly RunningPlan[] = [],
): readonly Incident[] => {
  const causes = new RootCauses(symptoms);
  const groups = new Map<Subject, [Symptom, ...Symptom[]]>();
  for (const symptom of symptoms) {
    const cause = causes.rootOf(symptom);
    const group = groups.get(cause);
    if (group === undefined) {
      groups.set(cause, [symptom]);
      continue;
    }
    const isFirstSymptomOfRootCause = symptom.subject === cause && group[0].subject !== cause;
    if (isFirstSymptomOfRootCause) group.unshift(symptom);
    else group.push(symptom);
  }
  return [...groups].map(([subject, group]) => incidentOf(subject, group, plans)).sort(bySeverity);
};

/** Finds the root cause of each symptom. */
class RootCauses {
  /** What explains each subject: the first symptom about it. For a node without one, the first symptom that reports it as broken. */
  readonly #bySubject = new Map<Subject, Symptom>();

  constructor(symptoms: readonly Symptom[]) {
    for (const symptom of symptoms) this.#addIfAbsent(symptom.subject, symptom);
    for (const symptom of symptoms)
      for (const node of symptom.broken)
        // A symptom that is caused by a node cannot also explain that node.
        if (!symptom.because.includes(`node ${node}`)) this.#addIfAbsent(`node ${node}`, symptom);
  }

  /** Follows the `because` links to their end, and returns that subject. Each step takes the first cause that has an unvisited symptom. */
  rootOf(symptom: Symptom): Subject {
    const seen = new Set<Subject>([symptom.subject]);
    let last = symptom;
    for (;;) {
      const next = last.because
        .map((subject) => this.#bySubject.get(subject))
        .find((cause) => cause !== undefined && !seen.has(cause.subject));
      if (next === undefined) return last.subject;
      seen.add(next.subject);
      last = next;
    }
  }

  #addIfAbsent(subject: Subject, symptom: Symptom): void {
    if (!this.#bySubject.has(subject)) this.#bySubject.set(subject, symptom);
  }
}

export const incidentIdOf = (subject: Subject): string =>
  createHash('sha256').update(subject).digest('hex').slice(0, 12);

export const incidentOf = (
  subject: Subject,
  symptoms: readonly [Symptom, ...Symptom[]],
  plans: readonly RunningPlan[],
): Incident => {
  const broken = new Set(symptoms.flatMap((symptom) => symptom.broken));
  const blocked = new NameUnion(
    symptoms.flatMap((symptom) => symptom.blocked),
    broken,
  );
  const isStopped = ({ activeNodes }: RunningPlan): boolean =>
    activeNodes.length > 0 && activeNodes.every((node) => broken.has(node) || blocked.has(node));
  // The root cause dates the incident.
  const [{ sinceMs }] = symptoms;
  const failsAtMs = earliest(symptoms.map((symptom) => symptom.failsAtMs));
  return {
    id: incidentIdOf(subject),
    subject,
    symptoms,
    broken,
    blocked,
    stopped: plans.filter(isStopped),
    ...(sinceMs !== undefined && { sinceMs }),
    ...(failsAtMs !== undefined && { failsAtMs }),
  };
};

const earliest = (times: readonly (number | undefined)[]): number | undefined => {
  const knownTimes = times.filter((time) => time !== undefined);
  return knownTimes.length === 0 ? undefined : knownTimes.reduce((a, b) => Math.min(a, b));
};

/** A cluster without a leader comes first, because it blocks all writes. Warnings come last. */
const rankOf = ({ subject, symptoms: [rootCause] }: Incident): number => {
  if (subject === 'the cluster') return 0;
  return rootCause.severity === 'caution' ? 2 : 1;
};

const affectedCount = ({ blocked, broken }: Incident): number => blocked.size + broken.size;

/** Sorts by rank, then by the number of affected nodes, then by how soon waiters fail. */
const bySeverity = (a: Incident, b: Incident): number =>
  rankOf(a) - rankOf(b) ||
  affectedCount(b) - affectedCount(a) ||
  (a.failsAtMs ?? Infinity) - (b.failsAtMs ?? Infinity) ||
  (a.sinceMs ?? Infinity) - (b.sinceMs ?? Infinity) ||
  (a.subject < b.subject ? -1 : 1);
