/** The keys of plan runs, schedules and groups. */
import { orderPartOf } from './orders.ts';
import type { OrderPart } from './orders.ts';

/** Matches the runs of all plans, and nothing else. */
export const planRunsPattern = 'plans/*/runs/*';

/** `run` is unique among all plans, since the orders of a run are found by it. */
export const planRunKey = (plan: string, run: string): string => `plans/${plan}/runs/${run}`;

/** Pending for as long as the run goes on. Whoever resolves it first decides how the run has ended: also a person who cancels it. */
export const planResultKey = (plan: string, run: string): string => resultKeyOfRun(planRunKey(plan, run));

/** The same, from the key of the run. */
export const resultKeyOfRun = (run: string): string => `${run}/result`;

/** A person resolves it to approve the step, or rejects it with the reason. */
export const approvalKey = (plan: string, run: string, step: string): string =>
  `${planRunKey(plan, run)}/approvals/${step}`;

/** Matches all runs, with their results and approvals. */
export const runRecordsPattern = 'plans/*/runs/**';

export type PlanPart =
  | { readonly kind: 'run'; readonly plan: string; readonly run: string }
  | { readonly kind: 'result'; readonly plan: string; readonly run: string }
  | { readonly kind: 'approval'; readonly plan: string; readonly run: string; readonly step: string };

/** The reverse. Undefined for all other keys. */
export const planPartOf = (key: string): PlanPart | undefined => {
  const [root, plan = '', folder, run = '', part, step, more] = key.split('/', 7);
  if (root !== 'plans' || folder !== 'runs' || run === '' || more !== undefined) return undefined;
  if (part === undefined) return { kind: 'run', plan, run };
  if (part === 'result' && step === undefined) return { kind: 'result', plan, run };
  return part === 'approvals' && step !== undefined ? { kind: 'approval', plan, run, step } : undefined;
};

/** What a key has to do with the run of a plan. */
export type RunPart = PlanPart | OrderPart;

export const runPartOf = (key: string): RunPart | undefined =>
  key.startsWith('plans/') ? planPartOf(key) : orderPartOf(key);

/** Matches all schedules, and nothing else. Only operators may write them. */
export const schedulesPattern = 'schedules/*';

/** Matches all schedules with their states. */
export const scheduleRecordsPattern = 'schedules/**';

/** Says which plan begins when. */
export const scheduleKey = (name: string): string => `schedules/${name}`;

/** What has become of the schedule, from its key. */
export const stateKeyOfSchedule = (schedule: string): string => `${schedule}/state`;

/** Without a match for any of these, a cluster has no node, plan run or schedule. */
export const recordTreePatterns: readonly string[] = ['nodes/**', 'plans/**', scheduleRecordsPattern];

export interface SchedulePart {
  readonly kind: 'schedule' | 'state';
  readonly name: string;
}

/** The reverse. Undefined for all other keys. */
export const schedulePartOf = (key: string): SchedulePart | undefined => {
  const [root, name, part, more] = key.split('/', 4);
  if (root !== 'schedules' || name === undefined || more !== undefined) return undefined;
  if (part === undefined) return { kind: 'schedule', name };
  return part === 'state' ? { kind: 'state', name } : undefined;
};

/** A selection of nodes to which somebody has given a name. */
export const groupKey = (name: string): string => `groups/${name}`;

/** The reverse. Undefined for all other keys. */
export const groupOfKey = (key: string): string | undefined => {
  const [root, name, more] = key.split('/', 3);
  return root === 'groups' && more === undefined ? name : undefined;
};
