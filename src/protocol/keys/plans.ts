/**
 * The keys of plan runs, schedules and groups.
 *
 * `plan` and `step` are names, and `run` is a run's id.
 */
import { parseOrderKey } from './orders.ts';
import type { ParsedOrderKey } from './orders.ts';

/** Matches the runs of all plans, and nothing else. */
export const planRunsPattern = 'plans/*/runs/*';

/** `run` is unique among all plans, since the orders of a run are found by it. */
export const planRunKey = (plan: string, run: string): string => `plans/${plan}/runs/${run}`;

/** Pending while the run is in progress. The first write decides the outcome, so a user cancels a run by resolving it. */
export const planResultKey = (plan: string, run: string): string => resultKeyOfRun(planRunKey(plan, run));

/** The same, from the key of the run. */
export const resultKeyOfRun = (runKey: string): string => `${runKey}/result`;

/** A person resolves it to approve the step, or rejects it with the reason. */
export const approvalKey = (plan: string, run: string, step: string): string =>
  `${planRunKey(plan, run)}/approvals/${step}`;

/** The orchestrator writes it when the step asks for approval, and records in it which answers are valid. */
export const questionKey = (plan: string, run: string, step: string): string =>
  `${approvalKey(plan, run, step)}/question`;

/** One person's answer to an approval whose rule says who may approve. `by` is 'realm:name', and becomes two segments. */
export const answerKey = (plan: string, run: string, step: string, by: string): string =>
  `${approvalKey(plan, run, step)}/${by.replace(':', '/')}`;

/** Matches the approvals, questions and answers of all runs. */
export const approvalsPattern = 'plans/*/runs/*/approvals/**';

/** Matches all runs, with their results and approvals. */
export const runRecordsPattern = 'plans/*/runs/**';

export const isBelowPlans = (keyOrPattern: string): boolean => keyOrPattern.startsWith('plans/');

export type ParsedPlanKey =
  | { readonly kind: 'run'; readonly plan: string; readonly run: string }
  | { readonly kind: 'result'; readonly plan: string; readonly run: string }
  | {
      readonly kind: 'approval' | 'question';
      readonly plan: string;
      readonly run: string;
      readonly step: string;
    }
  | {
      readonly kind: 'answer';
      readonly plan: string;
      readonly run: string;
      readonly step: string;
      readonly by: string;
    };

/** Parses `plans/PLAN/runs/RUN` and the keys below it. Undefined for all other keys. */
export const parsePlanKey = (key: string): ParsedPlanKey | undefined => {
  const [root, plan = '', folder, run = '', subkey, step, afterStep, name, extraSegment] = key.split('/', 9);
  if (root !== 'plans' || folder !== 'runs' || run === '' || extraSegment !== undefined) return undefined;
  if (subkey === undefined) return { kind: 'run', plan, run };
  if (subkey === 'result' && step === undefined) return { kind: 'result', plan, run };
  if (subkey !== 'approvals' || step === undefined) return undefined;
  // …/approvals/STEP
  if (afterStep === undefined) return { kind: 'approval', plan, run, step };
  // …/approvals/STEP/question
  if (name === undefined) return afterStep === 'question' ? { kind: 'question', plan, run, step } : undefined;
  // …/approvals/STEP/REALM/NAME
  const realm = afterStep;
  // With a colon in the realm, the principal a:b:c could answer twice: at a:b/c and at a/b:c.
  if (realm.includes(':')) return undefined;
  return { kind: 'answer', plan, run, step, by: `${realm}:${name}` };
};

/** Any parsed key that belongs to a plan run. */
export type ParsedPlanOrOrderKey = ParsedPlanKey | ParsedOrderKey;

export const parsePlanOrOrderKey = (key: string): ParsedPlanOrOrderKey | undefined =>
  isBelowPlans(key) ? parsePlanKey(key) : parseOrderKey(key);

/** Matches all schedules, and nothing else. Only operators may write them. */
export const schedulesPattern = 'schedules/*';

/** Matches all schedules with their states. */
export const scheduleRecordsPattern = 'schedules/**';

/** The schedule's definition. */
export const scheduleKey = (name: string): string => `schedules/${name}`;

/** The key of a schedule's state, given the schedule's key. */
export const stateKeyOfSchedule = (schedule: string): string => `${schedule}/state`;

/** Together these match all keys of nodes, plans and schedules. */
export const recordTreePatterns: readonly string[] = ['nodes/**', 'plans/**', scheduleRecordsPattern];

export interface ParsedScheduleKey {
  readonly kind: 'schedule' | 'state';
  readonly name: string;
}

/** Parses the keys of schedules. Undefined for all other keys. */
export const parseScheduleKey = (key: string): ParsedScheduleKey | undefined => {
  const [root, name, subkey, extraSegment] = key.split('/', 4);
  if (root !== 'schedules' || name === undefined || extraSegment !== undefined) return undefined;
  if (subkey === undefined) return { kind: 'schedule', name };
  return subkey === 'state' ? { kind: 'state', name } : undefined;
};

/** A named selection of nodes. */
export const groupKey = (name: string): string => `groups/${name}`;

/** The group's name. Undefined for all other keys. */
export const groupOfKey = (key: string): string | undefined => {
  const [root, name, extraSegment] = key.split('/', 3);
  return root === 'groups' && extraSegment === undefined ? name : undefined;
};
