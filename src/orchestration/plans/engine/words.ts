/**
 * The messages that explain the status of a run, a step or a target. The command, the dashboard and stored results all use these.
 *
 * A stored result calls such a message its cause, and a live status its reason.
 */
import { shortened } from '../../../lib/values/index.ts';
import { formatDuration } from '../../../protocol/index.ts';
import type { PlanTurn } from '../../../protocol/waiting/index.ts';
import {
  nodeNamesText,
  stepsNamedBy,
  type Order,
  type Outcome,
  type Comparison,
  type Condition,
  type LeftHalfWay,
  type PlanResult,
  type Step,
} from '../model/index.ts';

const causeLengthMax = 500;

const verbs: Readonly<Record<Outcome, string>> = {
  changed: 'succeeded',
  unchanged: 'succeeded',
  failed: 'failed',
  timed_out: 'timed out',
  lost: 'was lost',
  cancelled: 'was cancelled',
  skipped: 'was skipped',
  stuck: 'got stuck',
};

/** Rounds durations of a second or more to whole seconds. */
const duration = (milliseconds: number): string => {
  const unitMs = milliseconds < 1000 ? 1 : 1000;
  return formatDuration(Math.max(0, Math.round(milliseconds / unitMs) * unitMs));
};

/** Formats a cause as one line of limited length. An empty cause is replaced with a description of the outcome. */
export const causeSentence = (cause: string | undefined, outcome: Outcome): string => {
  const line = (cause ?? '').replaceAll(/\s+/g, ' ').trim();
  if (line === '') return `the order ${verbs[outcome]}, and no cause was given`;
  return shortened(line, causeLengthMax);
};

export const attemptFailed = (cause: string): string => `retrying after: ${cause}`;
export const checkFailed = (cause: string): string => `the check failed: ${cause}`;

export const machineRestarts = 'the machine is rebooting';
export const machineMayRestart = 'the machine reboots if that is required';

export const notStartedYet = (withinMs: number): string =>
  `the node has not started yet (time limit: ${duration(withinMs)})`;
export const queuedOnNode = (withinMs: number): string =>
  `the node has not started yet (time limit: ${duration(withinMs)} after its other work for this run)`;
export const othersGoFirst = 'the node did not start in time, so other nodes go first';
export const didNotStartInTime = (withinMs: number): string =>
  `the node did not start within ${duration(withinMs)}`;
export const reportedNoResult = (withinMs: number): string =>
  `the node reported no result within ${duration(withinMs)} after the timeout`;

/** For a node that has already failed in an earlier step. `outcome` and `cause` are from that step. */
export const failedInEarlierStep = (node: string, outcome: Outcome, step: string, cause: string): string =>
  `${node} ${verbs[outcome]} in step ${step}: ${cause}`;

/** 'step deploy failed on web1: …' with a `reason` from `failedOn`, or 'step confirm was refused by …' with one from `refused`. */
export const stepFailed = ({ name, work }: Step, outcome: Outcome, reason: string): string => {
  if (outcome === 'skipped') return `step ${name} was skipped: ${reason}`;
  if (work.kind === 'approve' && outcome === 'failed') return `step ${name} was ${reason}`;
  // Without targets, nothing has put a verb before the reason, which can be that of the run's timeout or stop.
  if (work.kind === 'approve' || work.kind === 'reruns') return `step ${name} ${verbs[outcome]}: ${reason}`;
  return `step ${name} ${reason}`;
};

export interface NodeFailure {
  readonly node: string;
  readonly reason: string;
}

interface StepFailures {
  readonly first: NodeFailure;
  readonly others: readonly NodeFailure[];
  readonly skipped: number;
  readonly targets: number;
}

/** How the cause starts when a program exits with an error. Stored results have both forms. */
const exitStatusPrefix = /^(?:exited with code|it ended with exit code) (\d+)(?:: |$)/;

/** 'web1', '3 of 5 nodes', or '3 of 5 nodes, for example web1' if the nodes failed for different reasons. */
const failedNodesText = ({ first, others, targets }: StepFailures): string => {
  if (others.length === 0) return first.node;
  const countText = `${others.length + 1} of ${targets} nodes`;
  const haveSameReason = others.every(({ reason }) => reason === first.reason);
  return haveSameReason ? countText : `${countText}, for example ${first.node}`;
};

/** 'failed on 3 of 5 nodes (exit 1; 2 nodes skipped): disk full', if the first node's reason is 'exited with code 1: disk full'. */
export const failedOn = (outcome: Outcome, failures: StepFailures): string => {
  const { first, skipped } = failures;
  const exitCode = exitStatusPrefix.exec(first.reason)?.[1];
  const cause = first.reason.replace(exitStatusPrefix, '');
  const notes: string[] = [];
  if (exitCode !== undefined) notes.push(`exit ${exitCode}`);
  if (skipped !== 0) notes.push(`${skipped} ${skipped === 1 ? 'node' : 'nodes'} skipped`);

  let text = `${verbs[outcome]} on ${failedNodesText(failures)}`;
  if (notes.length > 0) text += ` (${notes.join('; ')})`;
  if (cause !== '') text += `: ${cause}`;
  return text;
};

export const tooManyFailed = (maxFailures: number): string =>
  maxFailures === 0
    ? 'not started, because another node failed'
    : `not started, because more than ${maxFailures} ${maxFailures === 1 ? 'node' : 'nodes'} failed`;

const andOthers = (count: number): string => (count === 0 ? '' : ` (and ${count} more)`);

/** A rolling step takes its targets (members) down a few at a time, and only while the others are healthy. */
export const waitsForMember = (node: string, why: string, others: number): string =>
  `waiting until ${node}${andOthers(others)} is known to be healthy: ${why}`;
export const memberIsDown = (node: string, why: string, others: number): string =>
  `not started, because ${node}${andOthers(others)} is down: ${why}`;
// Values for `why` in these messages.
export const memberNotResponding = 'it has not responded yet';
export const memberCheckRunning = 'its check is running';

export const windowClosed = "not started, because the run's window closed";
export const windowClosedTooEarly = "the run's window closed before all nodes had started";

export const waitsForStepOnNode = (step: string): string => `waiting for step ${step} on this node`;
export const waitsForStep = (step: string): string => `waiting for step ${step}`;
export const heldBy = (run: string, halfWayNodes: ReadonlySet<string> | undefined): string =>
  halfWayNodes === undefined
    ? `waiting for run ${run}, which is ahead on the same nodes: only a run with --beside does not wait`
    : `waiting for ${nodeNamesText(halfWayNodes)}, which an earlier run has left half-way`;
export const withAwaitedRun = (cause: string, id: string | undefined): string =>
  id === undefined ? cause : `${cause}: it was waiting for run ${id}`;
/** The advice must survive `causeLengthMax`. */
const whoLeftWhat = (left: readonly LeftHalfWay[]): string => {
  const sentences = [...Map.groupBy(left, ({ run }) => run)].map(([run, steps]) => {
    const nodes = new Set(steps.flatMap((step) => step.nodes));
    return `run ${run} has left ${nodeNamesText(nodes)} half-way`;
  });
  return shortened(sentences.join(', and '), 200);
};
export const stoppedForHalfWayNodes = (left: readonly LeftHalfWay[]): string =>
  `${whoLeftWhat(left)}, perhaps out of service, and this run would take other nodes out first: put those nodes back in service, and then resume this run`;
export const withHalfWayAdvice = (cause: string, left: readonly LeftHalfWay[]): string =>
  withAdvice(
    cause,
    `if that is because ${whoLeftWhat(left)}, put those nodes back in service, and then resume this run`,
  );
export const stoppedForNewerRun = (id: string, nodes: ReadonlySet<string>): string =>
  `the newer run ${id} has already worked on ${shortened(nodeNamesText(nodes), 200)}, and this run could undo that: start a new run, or resume that one if it has failed`;
export const stoppedByQueue = 'not started, because the run has stopped';
export const isAtStep = (step: string): string => `at step ${step}`;
export const leftHalfWayAt = (step: string): string => `left half-way at step ${step}`;
/** The new run stops if it cannot take the node first either (`half-way-first.ts`). */
const repairByHand = 'put it back in service, and start a new run; resume that one if it stops for the node';
export const noLongerSelected = (node: string, loop: string, why: string): string =>
  `an earlier run left ${node} half-way in step ${loop}, but it is no longer selected (${shortened(why, 160)}): ${repairByHand}`;
export const selectedTooLate = (node: string, loop: string, laterLoop: string): string =>
  `an earlier run left ${node} half-way in step ${loop}, and step ${laterLoop} could take it only after other nodes have been taken out too: ${repairByHand}`;
export const withAdvice = (reason: string, advice: string): string => `${shortened(reason, 200)}; ${advice}`;
export const besideStrandedNode = 'not started, because another node was left half-way';
export const waitsForSlot = (concurrency: number): string =>
  concurrency === 1 ? 'queued: one at a time' : `queued: ${concurrency} at a time`;
/** `why` describes what blocks the node, if that is known. */
export const waitsForTurnOf = (turn: string, why?: string): string =>
  `waiting for turn ${turn}${why === undefined ? '' : `: ${why}`}`;
// Two values for `why`, in which "it" is the turn.
export const turnHasTooManyHolders = (atMost: number): string =>
  `other nodes hold it, and this step allows only ${atMost} at a time`;
export const turnUsedByPlan = ({ run, step }: PlanTurn): string =>
  `this node holds it for step ${step} of run ${run}`;

export const aboutToBegin = 'about to start';
export const waitsForApproval = (text: string): string =>
  `waiting for approval: ${causeSentence(text, /* described only if the text is blank */ 'skipped')}`;
export const refused = (reason: string, by?: string): string => {
  const verdict = by === undefined ? 'refused' : `refused by ${by}`;
  return reason.trim() === ''
    ? `${verdict} without a reason`
    : `${verdict}: ${causeSentence(reason, 'failed')}`;
};

export const waitsForRerunsJob = 'waiting for the servers to check the reruns';
export const dryRunDoesNotWait = 'a dry run does not wait for reruns';
export const stillWaitingAfter = (timeoutMs: number, detail: string): string =>
  `after ${duration(timeoutMs)}, it was still ${detail}`;

export const skippedByOperator = "skipped at the operator's request";
export const skippedByCondition = (condition: Condition): string => {
  const steps = stepsNamedBy(condition);
  return `not needed: it runs only if ${steps.length === 1 ? steps[0] : `one of ${steps.join(', ')}`} is ${condition.is}`;
};

/**
 * For a target that is skipped because an earlier step's result, `actual`, fails the comparison. For example:
 * 'nothing to do: probe.data.role is replica, not primary'.
 */
export const skippedByComparison = (
  { step, path, isEqual: mustBeEqual, text: comparedText }: Comparison,
  actual: string | undefined,
): string => {
  const subject = path.length === 0 ? `the output of ${step}` : `${step}.data.${path.join('.')}`;
  const actualText = actual === undefined ? 'nothing' : shortened(actual, 80);
  const message = `nothing to do: ${subject} is ${actualText}`;
  return mustBeEqual ? `${message}, not ${shortened(comparedText, 80)}` : message;
};

export const resultUnknown = (source: string): string =>
  `the result of step ${source} is unknown, because the options of this run kept that step from running`;
export const mayRun = (source: string): string =>
  `may run, depending on the result of step ${source}, which a dry run does not have`;

export const planTimedOut = (timeoutMs: number): string =>
  `the plan did not finish within ${duration(timeoutMs)}`;
export const missedCleanupsText = (steps: readonly string[]): string => {
  const names = `${shortened(steps.slice(0, 3).join(', '), 300)}${andOthers(Math.max(0, steps.length - 3))}`;
  return `the ${steps.length === 1 ? 'cleanup' : 'cleanups'} ${names} did not run to the end`;
};
/** Adds the cleanups that a run's end has prevented to its cause, which is shortened to make room for them. */
export const withMissedCleanups = (cause: string, steps: readonly string[]): string => {
  if (steps.length === 0) return cause;
  const note = `; ${missedCleanupsText(steps)}`;
  return shortened(cause, causeLengthMax - note.length) + note;
};
export const withoutMissedCleanups = (cause: string): string =>
  cause.replace(/; the cleanups? [^;]* did not run to the end$/, '');
export const planHasEnded = (outcome: PlanResult['outcome'], cause: string | undefined): string =>
  cause === undefined
    ? `the run finished: ${outcome}`
    : `the run finished: ${causeSentence(cause, 'cancelled')}`;
export const planCannotRun = (problem: string): string => `the plan cannot run: ${problem}`;

export const outcomeNotStored =
  'a release before 0.6 did not store this outcome, because the run was too large';
export const changeNotStored =
  'it succeeded, but a release before 0.6 did not store whether it changed anything';

export const nodeLost = 'the connection to the node was lost while the order was running';
/** The relay did not return from a restart or a reboot. */
export const relayDidNotReturn = ({ work, timeoutMs }: Order): string =>
  work.kind === 'reboot'
    ? `the relay did not reconnect within ${duration(timeoutMs)} after the reboot was ordered`
    : 'the relay exited to restart and did not come back: run it under a supervisor, such as systemd with Restart=always';
export const orderDeleted = 'the order was deleted';
export const resultExpired = 'the result has expired';
export const unreadable = (what: string, problem: string): string => `the ${what} cannot be read: ${problem}`;
