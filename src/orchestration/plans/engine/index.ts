/**
 * What a run does next, how runs queue and resume, and how they are shown.
 *
 * Guarantees:
 * - What a run does next depends only on the store, so any server can continue it.
 * - No step starts before the steps that it requires, or on more targets at once than it allows.
 *
 * The rules of a plan are defined once, in `rules.ts`. The engine decides by them, and the floors above call them.
 */
export { planOfSteps, planOfWork, type WorkLimits } from './ad-hoc-plan.ts';
export { agentStepsLeft, agentStepsLeftBy, runsAgent, type AgentStepsLeft } from './agent-steps.ts';
export {
  awaitsRecord,
  cancellationIn,
  cancellationRecord,
  factsAtCancellation,
  provisionalResult,
  recordDueInMs,
} from './cancellation.ts';
export { decide, type Decision, type NewOrder } from './decide.ts';
export type { Approval, OrderFacts, QueuePlace, RunFacts, StateFacts } from './facts.ts';
export { takingFirst } from './half-way-first.ts';
export { HalfWayMarks } from './half-way-marks.ts';
export { halfWayNodesFor } from './half-way.ts';
export { withMinimalNeeds, withUsualNeeds, type Needs } from './needs.ts';
export { overtakenNodes } from './newer-work.ts';
export {
  finishedOrderState,
  isInProgress,
  isResultOfLostNode,
  orderStateOf,
  orderStatusOf,
  wasNeverBegun,
  type OrderState,
} from './order-state.ts';
export { forgetPreparedRun, hasUsableName, preparedRun } from './prepared-run.ts';
export {
  askingPlace,
  awaitedRunIn,
  placeRenewedEachMs,
  placeStepOf,
  placeWrite,
  readPlace,
} from './queue-place.ts';
export {
  hasLimit,
  isAtWork,
  isEnding,
  isMidway,
  isQueued,
  mayWaitForOthers,
  queueTogether,
  repairsFor,
} from './queue.ts';
export { settledTargets } from './recompare.ts';
export { isUnmodifiedSinceFinish, lastStepOf } from './repeat.ts';
export { readRerunWait, rerunWaitWrite, type RerunWait } from './rerun-wait-record.ts';
export {
  cancelledResult,
  cleanupsMissedByCancelling,
  failedResult,
  restoredResult,
  stoppedResult,
} from './result.ts';
export { resumableRun, type FinishedRun } from './resumable.ts';
export { halfWayWarnings, omittedAfterRestore, resumeWarnings } from './resume-assumptions.ts';
export { resumedRun } from './resume.ts';
export { isRolling, takesMembersDown } from './rolling.ts';
export { rolloutOfOrder } from './rollouts.ts';
export {
  advancesPerTarget,
  conditionHolds,
  dependenciesOf,
  isBlockedByWindow,
  isMetBy,
  limitsOf,
  maySpareNodes,
  needsOf,
  percentOf,
  toleratesFailures,
  voteOf,
  withLimits,
  withTurnAsLimit,
  type Need,
  type StepEnd,
  type Vote,
} from './rules.ts';
export { resultStateOf } from './order-records.ts';
export { readRunFacts, RunRecords } from './run-records.ts';
export { runStateAt, runStateOf, timeoutAtMs } from './run-state.ts';
export type { RunState } from './step-state.ts';
export { isAskedBy, personOf, tallyText, withNextAnswer, type EligibilityContext } from './tally.ts';
export { attemptOrderKey } from './target-state.ts';
export { withoutUnusedOutput } from './trimmed-results.ts';
export type { TurnMove, TurnStart } from './turns.ts';
export { unknownResultProblem, withheldSteps, type WithheldBy } from './unknown-results.ts';
export { planView, whyUnknown } from './view.ts';
export {
  missedCleanupsText,
  causeSentence as outcomeText,
  stoppedForHalfWayNodes,
  stoppedForNewerRun,
  waitsForRerunsJob,
} from './words.ts';
export { workLeftOf, type WorkLeft } from './work-left.ts';
