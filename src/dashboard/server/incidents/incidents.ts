/** Groups symptoms by root cause. Pure: the same symptoms always produce the same incidents. */
import { createHash } from 'node:crypto';
import { Crowd } from './crowd.ts';
import type { Symptom, Thing } from './symptom.ts';

export interface Incident {
  /** Made of `of`, for addresses and keys. */
  readonly id: string;
  /** Whose trouble it is. It stays the same for as long as the incident lasts. */
  readonly of: Thing;
  /** The one that says what has happened comes first. */
  readonly symptoms: readonly [Symptom, ...Symptom[]];
  readonly sinceMs?: number;
  /** The first moment at which somebody who waits gets an error. */
  readonly failsAtMs?: number;
  readonly broken: ReadonlySet<string>;
  /** Everybody who waits because of it, without those that are broken themselves. */
  readonly held: Crowd;
  /** Plans of which all nodes at work are broken or held up. */
  readonly stopped: readonly WorkingPlan[];
}

/** A run of a plan that goes on. */
export interface WorkingPlan {
  readonly plan: string;
  readonly run: string;
  /** The nodes that have something to do now. */
  readonly atWork: readonly string[];
}

export const incidentsOf = (
  symptoms: readonly Symptom[],
  plans: readonly WorkingPlan[] = [],
): readonly Incident[] => {
  const causes = new Causes(symptoms);
  const groups = new Map<Thing, [Symptom, ...Symptom[]]>();
  for (const symptom of symptoms) {
    const cause = causes.of(symptom);
    const group = groups.get(cause);
    if (group === undefined) groups.set(cause, [symptom]);
    else if (symptom.of === cause && group[0].of !== cause) group.unshift(symptom);
    else group.push(symptom);
  }
  return [...groups].map(([of, group]) => incidentOf(of, group, plans)).sort(byHarm);
};

/** Whose trouble explains which symptom. */
class Causes {
  /** The symptom that tells most about a thing. */
  readonly #known = new Map<Thing, Symptom>();

  constructor(symptoms: readonly Symptom[]) {
    for (const symptom of symptoms) this.#add(symptom.of, symptom);
    for (const symptom of symptoms)
      for (const node of symptom.broken)
        // A symptom that asks for the cause itself explains nothing.
        if (!symptom.because.includes(`node ${node}`)) this.#add(`node ${node}`, symptom);
  }

  /** The last thing on the way from one cause to the next. */
  of(symptom: Symptom): Thing {
    const seen = new Set<Thing>([symptom.of]);
    let last = symptom;
    for (;;) {
      const next = last.because
        .map((thing) => this.#known.get(thing))
        .find((cause) => cause !== undefined && !seen.has(cause.of));
      if (next === undefined) return last.of;
      seen.add(next.of);
      last = next;
    }
  }

  #add(thing: Thing, symptom: Symptom): void {
    if (!this.#known.has(thing)) this.#known.set(thing, symptom);
  }
}

export const incidentIdOf = (of: Thing): string => createHash('sha256').update(of).digest('hex').slice(0, 12);

const incidentOf = (
  of: Thing,
  symptoms: readonly [Symptom, ...Symptom[]],
  plans: readonly WorkingPlan[],
): Incident => {
  const broken = new Set(symptoms.flatMap((symptom) => symptom.broken));
  const held = new Crowd(
    symptoms.flatMap((symptom) => symptom.held),
    broken,
  );
  const isStopped = ({ atWork }: WorkingPlan): boolean =>
    atWork.length > 0 && atWork.every((node) => broken.has(node) || held.has(node));
  // What has followed from the cause began later, if its own time is known.
  const [{ sinceMs }] = symptoms;
  const failsAtMs = earliest(symptoms.map((symptom) => symptom.failsAtMs));
  return {
    id: incidentIdOf(of),
    of,
    symptoms,
    broken,
    held,
    stopped: plans.filter(isStopped),
    ...(sinceMs !== undefined && { sinceMs }),
    ...(failsAtMs !== undefined && { failsAtMs }),
  };
};

const earliest = (moments: readonly (number | undefined)[]): number | undefined =>
  moments.reduce(
    (first, one) => (first === undefined || (one !== undefined && one < first) ? one : first),
    undefined,
  );

/** Without a leader, nothing can be written at all. What has done no harm yet comes last. */
const rankOf = ({ of, symptoms: [{ weight }] }: Incident): number => {
  if (of === 'the cluster') return 0;
  return weight === 'caution' ? 2 : 1;
};

/** How many suffer, and then how soon it becomes worse. */
const byHarm = (a: Incident, b: Incident): number =>
  rankOf(a) - rankOf(b) ||
  b.held.size + b.broken.size - a.held.size - a.broken.size ||
  (a.failsAtMs ?? Infinity) - (b.failsAtMs ?? Infinity) ||
  (a.sinceMs ?? Infinity) - (b.sinceMs ?? Infinity) ||
  (a.of < b.of ? -1 : 1);
