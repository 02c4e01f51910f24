/** The reasons, in words. Commands, dashboard and stored results all show these, so there is one sentence for one thing. */
import { formatDuration } from '../../../protocol/index.ts';
import type { PlanTurn } from '../../../protocol/waiting/index.ts';
import type { Order, Outcome } from '../order.ts';
import { stepsNamedBy, type Comparison, type Condition, type PlanResult } from '../plan.ts';

const causeLengthMax = 500;

const verbs: Readonly<Record<Outcome, string>> = {
  changed: 'was ok',
  unchanged: 'was ok',
  failed: 'failed',
  timed_out: 'timed out',
  lost: 'was lost',
  cancelled: 'was cancelled',
  skipped: 'was skipped',
  stuck: 'waited for what can never come',
};

const halfCharacters = /\p{Surrogate}/gu;

/** What a node or a person has said, as one line of limited length. If they have said nothing, the outcome says it. */
export const sentence = (cause: string | undefined, outcome: Outcome): string => {
  const line = (cause ?? '').replaceAll(/\s+/g, ' ').trim();
  if (line === '') return `it ${verbs[outcome]}, and no cause was given`;
  return line.length <= causeLengthMax ? line : shortened(line, causeLengthMax);
};

export const shortened = (text: string, length: number): string =>
  text.length <= length ? text : `${text.slice(0, length - 1)}…`.replaceAll(halfCharacters, '');

export const attemptFailed = (cause: string): string => `the next try follows; the last one: ${cause}`;
export const checkFailed = (cause: string): string => `its check is not ok: ${cause}`;

export const machineRestarts = 'its machine restarts';

export const notBegun = (withinMs: number): string =>
  `the node has not begun; it has ${duration(withinMs)} for that`;
export const othersGoFirst = 'the node has not begun in time, so others go first';
export const neverBegun = (withinMs: number): string => `the node has not begun within ${duration(withinMs)}`;
export const neverEnded = (withinMs: number): string =>
  `the node has not said how it ended, ${duration(withinMs)} after it had to`;

/** `cause` is that of the other step. */
export const failedBefore = (node: string, outcome: Outcome, step: string, cause: string): string =>
  `${node} ${verbs[outcome]} in step ${step}: ${cause}`;
export const stepFailedBefore = (step: string, outcome: Outcome, cause: string): string =>
  `step ${step} ${verbs[outcome]}: ${cause}`;

export const someFailed = (failed: number, all: number, first: string): string =>
  failed === 1 ? first : `${failed} of ${all} were not ok, the first one: ${first}`;
export const tooManyFailed = (most: number): string =>
  most === 0
    ? 'it did not begin, because another one was not ok'
    : `it did not begin, because more than ${most} were not ok`;

const andOthers = (count: number): string => (count === 0 ? '' : ` (and ${count} more)`);
export const memberIsSilent = 'it has not responded yet';
export const memberIsChecked = 'its check is running';
export const waitsForMember = (node: string, why: string, others: number): string =>
  `waits until ${node}${andOthers(others)} is known to be healthy: ${why}`;
export const memberIsDown = (node: string, why: string, others: number): string =>
  `it did not start, because ${node}${andOthers(others)} is down: ${why}`;

export const windowClosed = 'it did not begin, because the window of the run has closed';
export const windowClosedTooEarly = 'the window of the run has closed before all nodes had their turn';

export const waitsForItself = (step: string): string => `waits until step ${step} is done on this node`;
export const waitsForStep = (step: string): string => `waits for step ${step}`;
export const waitsForTurn = (concurrency: number): string =>
  concurrency === 1 ? 'waits for its turn: one at a time' : `waits for its turn: ${concurrency} at a time`;
/** `why`: what holds it up, as far as that is known. */
export const waitsForTurnOf = (turn: string, why?: string): string =>
  `waits for its turn of ${turn}${why === undefined ? '' : `: ${why}`}`;
export const turnUsedByPlan = ({ run, step }: PlanTurn): string =>
  `this node has it for step ${step} of the run ${run}`;
export const aboutToBegin = 'is about to begin';
export const waitsForApproval = (text: string): string =>
  `waits until somebody approves it: ${sentence(text, 'skipped')}`;
export const refused = (reason: string): string =>
  reason.trim() === '' ? 'refused, without a reason' : `refused: ${sentence(reason, 'failed')}`;

export const leftOutByOperator = 'left out, as the operator said';
export const leftOutByCondition = (condition: Condition): string => {
  const steps = stepsNamedBy(condition);
  return `left out, because it is only for the case that ${steps.length === 1 ? steps[0] : `one of ${steps.join(', ')}`} is ${condition.is}`;
};

export const nothingToDo = ({ step, path, isEqual, text }: Comparison, said: string | undefined): string => {
  const what = path.length === 0 ? `the output of ${step}` : `${step}.data.${path.join('.')}`;
  const is = said === undefined ? 'nothing' : shortened(said, 80);
  return `nothing to do: ${what} is ${is}${isEqual ? `, and not ${shortened(text, 80)}` : ''}`;
};

export const planTimedOut = (timeoutMs: number): string =>
  `the plan has not ended within ${duration(timeoutMs)}`;
export const planHasEnded = (outcome: PlanResult['outcome'], cause: string | undefined): string =>
  cause === undefined
    ? `the plan has ended: ${outcome}`
    : `the plan has ended: ${sentence(cause, 'cancelled')}`;
export const planCannotRun = (problem: string): string => `the plan can not run: ${problem}`;

/** Whole units, as people say it. */
const duration = (milliseconds: number): string => {
  const unitMs = milliseconds < 1000 ? 1 : 1000;
  return formatDuration(Math.max(0, Math.round(milliseconds / unitMs) * unitMs));
};

export const withoutList = (cause = '', count = 0): string =>
  `${cause} (${count} targets were not ok: too many to list them here)`;

export const nodeLost = 'the connection to the node was lost while it was at work';
/** After an order for which the relay had to end. */
export const gone = ({ work, timeoutMs }: Order): string =>
  work.kind === 'reboot'
    ? `the machine was to restart, and its relay has not come back within ${duration(timeoutMs)}`
    : 'the relay has ended for its restart and has not come back: it needs a supervisor that starts it again, such as systemd with Restart=always';
export const orderDeleted = 'somebody has deleted the order';
export const resultExpired = 'the result has expired';
export const unreadable = (what: string, problem: string): string =>
  `the ${what} can not be read: ${problem}`;

export const turnIsCrowded = (atMost: number): string =>
  `others are at work in it, and this step allows only ${atMost} at a time`;
