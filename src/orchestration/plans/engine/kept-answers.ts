/**
 * The answers to comparisons that a resumed run inherits (`final-answers.ts`). A node is `due` in a step whose comparisons stay true, and
 * `done` in one where they stay false.
 *
 * A node may also have to repeat steps that it had finished. For example, `stop` and `upgrade` both run where the version is old. `upgrade`
 * fails, and a cleanup starts the service again. `upgrade` is due, so `stop` must get the same answer, although the version is new by now.
 * If nothing is due, the node is compared again in all steps: a leader that has switched over must not do so again.
 */
import {
  isResultOfLoop,
  workedTargets,
  type Comparison,
  type PlanResult,
  type PlanRun,
  type Resumes,
  type Step,
  type StepResult,
} from '../model/index.ts';
import { impliedAnswer } from './rules.ts';

type NodesByStep = Resumes['done'];

const allOf = (answers: readonly (boolean | undefined)[]): boolean | undefined => {
  if (answers.includes(false)) return false;
  return answers.includes(undefined) ? undefined : true;
};

interface ComparingStep {
  readonly name: string;
  readonly targets: Step['targets'];
  /** Those whose probe has no `repeat_on_resume`. */
  readonly comparisons: readonly Comparison[];
  readonly own: StepResult;
  readonly due: Set<string>;
  readonly done: Set<string>;
}

export interface Progress {
  /** By step, the targets whose work need not be repeated. */
  readonly done: NodesByStep;
  readonly startsOver: (step: Step, node: string) => boolean;
  readonly halfWayInLoops: ReadonlySet<string>;
}

/** Returns `due`, and `done` with the nodes whose comparisons stay false. */
export const keptAnswers = (
  { plan, resumes }: PlanRun,
  result: PlanResult,
  { done, startsOver, halfWayInLoops }: Progress,
): { readonly due: NodesByStep; readonly done: NodesByStep } => {
  const results = new Map(result.steps.map((step) => [step.name, step]));
  const doneByStep = new Map(Object.entries(done));
  const dueBefore = new Map(Object.entries(resumes?.due ?? {}));
  const doneBefore = new Map(Object.entries(resumes?.done ?? {}));
  const repeatedProbes = new Set(plan.steps.filter((step) => step.repeatOnResume).map(({ name }) => name));

  const steps = plan.steps.flatMap((step): readonly ComparingStep[] => {
    const { name, targets, only } = step;
    const own = results.get(name);
    if (only === undefined || own === undefined) return [];
    const wasDue = new Set(dueBefore.get(name));
    // This run saw values that an earlier one may have changed, so an inherited answer wins.
    const ruledOut = (own.ruledOut ?? []).filter((node) => !wasDue.has(node));
    // A step that is repeated has no `done` of its own, so whatever it has inherited was ruled out.
    const ruledOutBefore = doneByStep.has(name) ? [] : (doneBefore.get(name) ?? []);
    const stillRuledOut = [...ruledOut, ...ruledOutBefore].filter((node) => !startsOver(step, node));
    const finished = new Set([...(doneByStep.get(name) ?? []), ...stillRuledOut]);
    const due = new Set([...wasDue, ...(own.due ?? [])]);
    for (const node of [...own.done, ...finished]) due.delete(node);
    // A rollback has left the node half-way, so the loop that had updated it must take it again.
    if (isResultOfLoop(own))
      for (const node of workedTargets(own))
        if (halfWayInLoops.has(node) && !finished.has(node)) due.add(node);
    const comparisons = only.filter((comparison) => !repeatedProbes.has(comparison.step));
    return [{ name, targets, comparisons, own, due, done: finished }];
  });
  shareAnswers(steps);

  const listed = (list: 'due' | 'done'): NodesByStep =>
    Object.fromEntries(
      steps.filter((step) => step[list].size > 0).map((step) => [step.name, [...step[list]]]),
    );
  return { due: listed('due'), done: { ...done, ...listed('done') } };
};

/** Where a node is due, it also keeps its answers in the other steps that compare the same probe. */
const shareAnswers = (steps: readonly ComparingStep[]): void => {
  const known = new Map<string, readonly Comparison[]>();
  const keyOf = ({ step }: Comparison, node: string): string => `${step}/${node}`;
  for (const { comparisons, due } of steps)
    for (const node of due)
      for (const one of comparisons)
        known.set(keyOf(one, node), [...(known.get(keyOf(one, node)) ?? []), one]);

  for (const { targets, comparisons, own, due, done } of steps) {
    const [worked, ruledOut] = [workedTargets(own), new Set(own.ruledOut)];
    for (const node of targets) {
      if (due.has(node) || done.has(node) || !comparisons.some((one) => known.has(keyOf(one, node))))
        continue;
      const implied = comparisons.map((one) =>
        known
          .get(keyOf(one, node))
          ?.map((other) => impliedAnswer(one, other))
          .find((answer) => answer !== undefined),
      );
      const answer = allOf(implied) ?? (worked.has(node) || (ruledOut.has(node) ? false : undefined));
      if (answer !== undefined) (answer ? due : done).add(node);
    }
  }
};
