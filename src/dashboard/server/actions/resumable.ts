/** Whether what has happened since a run finished rules out resuming it. `RunState.resumption` judges the run itself. */
import { isQueued, overtakenNodes } from '../../../orchestration/plans/engine/index.ts';
import type { Facts } from '../facts/facts.ts';
import type { PlansSnapshot, Resumption, RunState } from '../views/plans-snapshot.ts';

export interface Site {
  readonly facts: Pick<Facts, 'nodes' | 'publications' | 'nowMs'>;
  readonly plans: PlansSnapshot;
}

/** Why the servers would refuse a request to resume a run of a published plan (`request-decision.ts`). */
const publicationProblem = (
  { facts: { plan, run }, author }: RunState,
  { facts }: Site,
): string | undefined => {
  if (run.publication === undefined) return undefined;
  const current = facts.publications.of(plan);
  switch (current.kind) {
    case 'loading':
      return `the dashboard is still checking which version of ${plan} is published`;
    case 'hidden':
      return undefined;
    case 'withdrawn':
      return `${plan} is no longer published`;
    case 'published':
      // Versions start again after a withdrawal, so the publisher is compared too.
      if (current.version !== run.publication.version || current.author !== author)
        return `${plan} has been published again since it started: start a new run`;
      return current.expiresAtMs < facts.nowMs
        ? `the signature of ${plan} has expired: ask its publisher to publish it again`
        : undefined;
    default:
      return current satisfies never;
  }
};

/** By resumption, and then by finished run. A comparison visits every target, and views are computed after each change. */
const overtakenCache = new WeakMap<Resumption, WeakMap<RunState, boolean>>();

const isOvertakenBy = (resumption: Resumption, newer: RunState): boolean =>
  overtakenCache
    .getOrInsertComputed(resumption, () => new WeakMap())
    .getOrInsertComputed(newer, () => {
      const atStart = { run: resumption.run, plan: newer.facts.plan, id: 'next', startedAtMs: 0 };
      const facts = { ...atStart, orders: new Map(), approvals: new Map() };
      return overtakenNodes(facts, newer.facts, /* isSibling */ false).size > 0;
    });

/** The queue would stop the new run at once. It also does so for newer runs that have not succeeded, which only it can judge. */
const newerRunProblem = (
  { facts }: RunState,
  resumption: Resumption,
  { plans }: Site,
): string | undefined => {
  if (!isQueued(resumption.run)) return undefined;
  const isNewer = ({ facts: { plan, run, startedAtMs }, status }: RunState): boolean =>
    plan === facts.plan && startedAtMs > facts.startedAtMs && run.resumes === undefined && status === 'ok';
  const newer = plans.runs.find((other) => isNewer(other) && isOvertakenBy(resumption, other));
  return newer && `it could undo the work of the newer run ${newer.facts.id}`;
};

/** Undefined if the run has nothing to resume, or if nothing is known to prevent that. */
export const resumeObstacle = (state: RunState, site: Site): string | undefined => {
  const resumption = state.resumption();
  if (resumption === undefined) return undefined;
  const successor = site.plans.successors.get(state.facts.id);
  if (successor !== undefined) return `run ${successor} has already resumed it`;
  return newerRunProblem(state, resumption, site) ?? publicationProblem(state, site);
};
