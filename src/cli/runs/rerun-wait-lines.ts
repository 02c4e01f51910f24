/** What `reruns wait` prints. Its run has one step and no targets, so a table of steps would only repeat these lines. */
import {
  isAdHoc,
  rerunWaitPlanName,
  type Plan,
  type PlanResult,
  type PlanView,
} from '../../orchestration/plans/model/index.ts';
import { waitsForRerunsJob } from '../../orchestration/plans/engine/index.ts';
import { escapeForTerminal } from '../command/output.ts';

export const isRerunWait = (plan: Plan): boolean => plan.name === rerunWaitPlanName && isAdHoc(plan);

/** What the run waits for, if that has changed. The brief stages through which every wait passes are omitted. */
export const rerunWaitProgressLines = (
  before: PlanView | undefined,
  { steps: [step] }: PlanView,
): readonly string[] => {
  const reason = step?.status === 'working' ? (step.reason ?? '') : '';
  const isWorthPrinting = reason.startsWith('waiting for ') && reason !== waitsForRerunsJob;
  return isWorthPrinting && reason !== before?.steps[0]?.reason ? [escapeForTerminal(reason)] : [];
};

/** The last line. Undefined if the step did not decide the outcome, as when the run was cancelled. */
export const rerunWaitResultLine = (
  { outcome, steps: [step] }: PlanResult,
  heading: string,
  duration: string,
): string | undefined => {
  if (step?.cause === undefined) return undefined;
  const cause = escapeForTerminal(step.cause);
  if (outcome === 'ok') return `${cause} after ${duration}`;
  return outcome === 'failed' ? `${heading} failed: ${cause}` : undefined;
};
