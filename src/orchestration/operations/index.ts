/**
 * Operations: everything that a user can do with plans, runs, nodes, schedules and turns. The command, the dashboard and
 * `futurestore/orchestration` parse their input, call an operation and render its result.
 *
 * An operation takes an `OperationContext` and plain data, and returns plain data. It has no terminal and no working directory: files
 * come from a `PlanSource`, and warnings go to `notify`. May call the client, plans, schedules, waits, outputs, transfer and work.
 *
 * Guarantees:
 * - Every run that an operation starts is written by `launchRun`, which refuses it if a node cannot do its work. The runs of
 *   published plans are requested instead, and the servers decide.
 * - Signed work is never resumed or repeated.
 * - A refusal is an `OrchestrationError` with a `reason`. Errors of the store are passed on unchanged.
 */
export { clusterClock, clusterTime } from './context.ts';
export { RequestWarnings, UnseenWarningsError, type SilentContext } from './warnings.ts';
export type {
  Notice,
  OfflineContext,
  OperationContext,
  StoreClient,
  StorePage,
  StoreReader,
} from './context.ts';
export { checkPositive, InvalidPlanError, NoQuestionError, OrchestrationError } from './errors.ts';
export type { RefusalReason } from './errors.ts';
export { listEvents } from './events.ts';
export type { EventsPage, EventsRequest } from './events.ts';
export { attachProgram, attachTransfer, nodeDirectory } from './attached/attached-work.ts';
export type { AttachedWork } from './attached/attached-work.ts';
export type { LocalEnd, ProgramOutput } from './attached/local-end.ts';
export { downloadFrom, runOnNode, runShell } from './attached/one-node.ts';
export type { NodeOutcome } from './attached/one-node.ts';
export type { ServedRun, TransferProgress } from './attached/served-run.ts';
export { fileProblem } from '../transfer/index.ts';
export { ifAllowed, inParallel, listAll, readFutureStates, unlessAborted } from './reads.ts';
export { listTurns, releaseTurn, turnEntries } from './turns.ts';
export type { TurnEntry } from './turns.ts';
export {
  forgetNodes,
  forgottenTurnWarning,
  NodeHasValuesError,
  selectToForget,
  turnsHeldBy,
  type ValuesChoice,
} from './nodes/forget.ts';
export { checkGroupName, deleteGroup, setGroup, showGroup } from './nodes/groups.ts';
export { nodeNamesText } from '../plans/model/index.ts';
export { readInventory } from './nodes/inventory.ts';
export type { Inventory } from './nodes/inventory.ts';
export { listNodeRuns, listNodes, type NodeRunList } from './nodes/list-nodes.ts';
export { startRerunWait } from './nodes/rerun-wait.ts';
export { probeNode } from './nodes/probe.ts';
export { rerunService } from './nodes/rerun-service.ts';
export { checkReachable, unreachableAfterMs } from './nodes/reachable.ts';
export type { ReplacedValue } from './nodes/node-runs.ts';
export { readProducerActivity, possibleProducers, nodeStates } from './nodes/node-states.ts';
export type { NodeStateWithRecord } from './nodes/node-states.ts';
export { readGroups, selectAmongAll } from './nodes/selection.ts';
export { namedTargets, selectTargets } from './nodes/targets.ts';
export type { Targets } from './nodes/targets.ts';
export { checkReport } from './plans/check-report.ts';
export type { CheckReport } from './plans/check-report.ts';
export { addCatalog, checkPlan, checkTimeMsMax } from './plans/check.ts';
export type { CheckRequest, KnownCatalogs, PlanFindings } from './plans/check.ts';
export { preparePlan } from './plans/compile.ts';
export { namedPlans, planDirectory, uploadSource, uploadSourceProblem } from './plans/plan-directory.ts';
export { planTexts } from './plans/plan-source.ts';
export type { PlanSource } from './plans/plan-source.ts';
export { judgeStoredPlans, type StoredPlanVerdict } from './plans/stored-refusals.ts';
export { besideIsPublishers, listPublications, showPublication } from './publications/known-publications.ts';
export type { PublishedPlan } from './publications/known-publications.ts';
export { publishPlans, withdrawPlan } from './publications/publish.ts';
export type { PublishOutcome, PublishRequest } from './publications/publish.ts';
export { previewPublished, sendRequest, startPublished } from './publications/request.ts';
export type { StartPublishedRequest } from './publications/request.ts';
export { openQuestions } from './runs/answer-control.ts';
export { previewLines, runPreview } from './runs/approval-preview.ts';
export type { ApprovalPreview } from './runs/approval-preview.ts';
export { answerStep } from './runs/approve.ts';
export { cancelOrders, cancelRun, nodesToCancel } from './runs/cancel.ts';
export type { CancelledRun } from './runs/cancel.ts';
export { stepSummary, type StepSummary } from './plans/step-summary.ts';
export { findRun, listRuns, runWithId } from './runs/find-run.ts';
export { runToAnswer, runToCancel, runToResume } from './runs/run-to-change.ts';
export { FollowedRun } from './runs/followed-run.ts';
export type { RunAddress } from './runs/followed-run.ts';
export { listPlanRuns, listShownRuns } from './runs/list.ts';
export type { ListedRun } from './runs/list.ts';
export { bytesAfter, expectsOutput, outputSources, outputTitle } from './runs/output-sources.ts';
export type { OutputOrigin, OutputSource } from './runs/output-sources.ts';
export { readOutput } from './runs/output.ts';
export type { OrderOutput, OutputChunk, OutputRequest, RunOutput } from './runs/output.ts';
export { rerunNodes } from './runs/rerun.ts';
export type { LastWork } from './runs/rerun.ts';
export { awaitRecord } from './runs/cancellation-record.ts';
export {
  remainingStepLine,
  remainingSteps,
  remainingWork,
  type RemainingStep,
} from './runs/remaining-steps.ts';
export { canRepeat, resumeRun } from './runs/resume.ts';
export type { ResumePreview } from './runs/resume.ts';
export { startPlan, startWork } from './runs/start.ts';
export type { StartedRun, StartRequest } from './runs/start.ts';
export { loadRun, runStatus, stateOfRun, watchRun } from './runs/status.ts';
export type { RunState, RunStatus } from './runs/status.ts';
export { taskResults } from './runs/task-results.ts';
export type { FetchedResult } from './runs/task-results.ts';
export {
  checkScheduleName,
  findSchedule,
  pauseSchedule,
  removeSchedule,
} from './schedules/known-schedules.ts';
export { addSchedule, runSchedule } from './schedules/new-schedule.ts';
export { outdatedRulesProblem } from './schedules/zone-rules.ts';
export type { SchedulePreview, ScheduleRequest } from './schedules/new-schedule.ts';
export { listSchedules, scheduleStatus } from './schedules/status.ts';
export type { ScheduleStatus } from './schedules/status.ts';
export { explainMissingValue } from './waits/key-explanations.ts';
export { listWaits, diagnoseWaits } from './waits/list-waits.ts';
export { allWaits, keysOfAwait, findSimilarKey, waitingRecords } from './waits/wait-facts.ts';
export type { DatedRecord } from './waits/wait-facts.ts';
export { askNodeAboutTask } from './work/asked-tasks.ts';
export { catalogWork } from './work/catalog-work.ts';
export { packageOf, storePackage } from './work/packages.ts';
export type { Package } from './work/packages.ts';
export { scriptWork, sendPayload } from './work/sent-work.ts';
export { signedProgram, signedUpdate } from './work/signed-work.ts';
export type { Signer } from './work/signed-work.ts';
export { taskWorkFor } from './work/task-work.ts';
export type { TaskArgument } from './work/task-work.ts';
export { pauseReruns, reportReruns, isRerunRetry, resumeReruns, type RerunReport } from './nodes/reruns.ts';
export { FollowedReruns } from './nodes/followed-reruns.ts';
