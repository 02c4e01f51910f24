/**
 * Finds the work that nodes did in finished runs, so that a user can have them repeat it.
 *
 * The work is repeated with that user's permissions. A less privileged user could exploit this by forging the record of a run. So only work
 * that the orchestrator really carried out is considered.
 */
import type { Future } from '../../../protocol/index.ts';
import { orchestratorName } from '../../../protocol/events/index.ts';
import { orderKey } from '../../../protocol/keys/index.ts';
import type { RunFacts } from './facts.ts';
import {
  isResultOfLoop,
  stepsByName,
  autoRerunPlanName,
  type Step,
  type StepResult,
} from '../model/index.ts';

export interface EndedRun {
  readonly facts: Pick<RunFacts, 'id' | 'run' | 'result'>;
  /** `run` and `result` are the futures from which `facts` was parsed. */
  readonly run: Future;
  readonly result: Future | undefined;
  /** By order key. Orders are deleted some time after the run finishes. */
  readonly orders: ReadonlyMap<string, { readonly producer: string | undefined }>;
}

/** Whether the run has finished, and its record has not been overwritten since. */
export const isUnmodifiedSinceFinish = (run: Future, result: Future | undefined): boolean =>
  result !== undefined && result.state !== 'pending' && run.revision < result.revision;

/** The orchestrator declares a run's result only after it has checked the permissions of the user who started the run. */
const isAuthentic = ({ run, result }: EndedRun): boolean =>
  result?.producer === orchestratorName && isUnmodifiedSinceFinish(run, result);

const hasWorkedOn = (node: string, step: StepResult, { facts, orders }: EndedRun): boolean => {
  const { name, done: successfulTargets, leftOut: unsuccessfulTargets } = step;
  const hasSucceeded = successfulTargets.includes(node);
  if (!hasSucceeded && !Object.hasOwn(unsuccessfulTargets, node)) return false;
  if (isResultOfLoop(step) || facts.run.skip.includes(name)) return false;
  if (hasSucceeded) return true;
  const outcome = unsuccessfulTargets[node]?.outcome;
  if (outcome === 'cancelled') {
    // A run that was refused also lists its nodes as cancelled, so look for an actual order.
    const firstAttempt = orders.get(orderKey(node, facts.id, `${name}.1`));
    return firstAttempt?.producer === orchestratorName;
  }
  return outcome !== 'skipped';
};

/**
 * The last step that the node worked on, with the node as its only target. Automatic reruns of Puppet are ignored. 'unknown' if a cut result
 * does not show it.
 */
export const lastStepOf = (endedRun: EndedRun, node: string): Step | 'unknown' | undefined => {
  const { run, result } = endedRun.facts;
  if (run.plan.name === autoRerunPlanName || !isAuthentic(endedRun)) return undefined;
  const mayHaveFailed = ({ name, unlisted }: StepResult): boolean =>
    unlisted !== undefined && stepsByName(run.plan).get(name)?.targets.includes(node) === true;
  const lastStepResult = result?.steps.findLast(
    (one) => hasWorkedOn(node, one, endedRun) || mayHaveFailed(one),
  );
  if (lastStepResult !== undefined && !hasWorkedOn(node, lastStepResult, endedRun)) return 'unknown';
  const step = run.plan.steps.find(({ name }) => name === lastStepResult?.name);
  if (step === undefined || !step.targets.includes(node)) return undefined;
  // Drop the plan's signature, which is valid only in a run of that plan.
  const { signedPlan: _, ...unsigned } = step;
  return { ...unsigned, targets: [node], noop: step.noop || run.noop };
};
