/**
 * Plans: ordered, conditional steps across many nodes.
 *
 * Owns the plan language, the stored formats of plans, orders and results, and the decision about what a run does next. May call
 * nets, waits, protocol and scopes. Has no clock, I/O or randomness.
 *
 * Guarantees:
 * - An invalid plan is refused as a whole, with the line number and what to do.
 * - What a run does next depends only on the store, so any server can continue it.
 * - No step starts before the steps that it requires, or on more targets at once than it allows.
 *
 * The rules of a plan are defined once, in engine/rules.ts. The engine decides by them, check/ simulates the engine to find a
 * plan's possible outcomes, and drawing/ turns them into a Petri net.
 */
export { callerKeyOf, callerKeyOfSignature, signatureIdWith, usesCallerKey } from './orders/caller-key.ts';
export { existingAnswerText, confirmationWrite } from './approvals/answers.ts';
export * from './approvals/ci-actor.ts';
export * from './approvals/questions.ts';
export * from './approvals/rule.ts';
export * from './approvals/tally.ts';
export { boltDescription, boltGroupTitle, boltProcessOf, groupBoltRuns } from './runs/bolt-processes.ts';
export {
  defaultBackWithinMs,
  defaultBeginWithinMs,
  defaultTimeoutMs,
  ordersKeptMs,
  reconnectMs,
} from './runs/default-limits.ts';
export { agentStepsLeft, agentStepsLeftBy, runsAgent, type AgentStepsLeft } from './engine/agent-steps.ts';
export { withoutUnusedOutput } from './engine/trimmed-results.ts';
export { decide, type Decision, type EndedOrder, type NewOrder } from './engine/decide.ts';
export type { TurnStart, TurnMove } from './engine/turns.ts';
export type * from './engine/facts.ts';
export * from './engine/order-state.ts';
export {
  cancelledResult,
  cleanupsMissedByCancelling,
  failedResult,
  restoredResult,
  stoppedResult,
} from './engine/result.ts';
export { readRerunWait, rerunWaitWrite, type RerunWait } from './engine/rerun-wait-record.ts';
export { producersMax, selectProducers } from './language/rerun-wait.ts';
export { settledTargets } from './engine/recompare.ts';
export { resumedRun } from './engine/resume.ts';
export { unknownResultProblem } from './engine/unknown-results.ts';
export { readRunFacts, RunRecords } from './engine/run-records.ts';
export { isRolling } from './engine/rolling.ts';
export {
  isMidway,
  hasLimit,
  isAtWork,
  isEnding,
  isQueued,
  mayWaitForOthers,
  queueTogether,
  repairsFor,
} from './engine/queue.ts';
export {
  askingPlace,
  awaitedRunIn,
  placeRenewedEachMs,
  placeStepOf,
  placeWrite,
  readPlace,
} from './engine/queue-place.ts';
export { takingFirst } from './engine/half-way-first.ts';
export { HalfWayMarks } from './engine/half-way-marks.ts';
export { overtakenNodes } from './engine/newer-work.ts';
export { runStateAt } from './engine/run-state.ts';
export type { LeftHalfWay } from './plan.ts';
export { rolloutOfOrder, rolloutsOf } from './engine/rollouts.ts';
export { halfWayWarnings, omittedAfterRestore, resumeWarnings } from './engine/resume-assumptions.ts';
export { withLoopsFolded, withoutIdleIterations } from './runs/loop-view.ts';
export { missedCleanupsText } from './engine/words.ts';
export { expandedText } from './records/compression.ts';
export {
  isLoop,
  isResultOfLoop,
  stepsByName,
  nameInIteration,
  withIterationFields,
  parseStepName,
} from './loops.ts';
export { listedSteps, nodePlaceholder, sharedNameOf, withLoopNode, type ListedStep } from './listed-steps.ts';
export { concurrencyOf, dependenciesOf, isBlockedByWindow } from './engine/rules.ts';
export { attemptOrderKey } from './engine/target-state.ts';
export { planView, whyUnknown } from './engine/view.ts';
export { workLeftOf, type WorkLeft } from './engine/work-left.ts';
export {
  causeSentence as outcomeText,
  stoppedForHalfWayNodes,
  stoppedForNewerRun,
  waitsForRerunsJob,
} from './engine/words.ts';
export { factLengthMax, isFactPublishable, publishedFacts, structuredFactLengthMax } from './nodes/facts.ts';
export {
  allTasks,
  approvalKey,
  groupKey,
  nodeRecordKey,
  nodeClassesKey,
  orderKey,
  orderResultKey,
  ordersOfRunPattern,
  packagePartKey,
  planResultKey,
  planRunKey,
  planRunsPattern,
  puppetDbAnswerKey,
  puppetDbQueryKey,
  resultKeyOfRun,
  parsePlanOrOrderKey,
  scheduleKey,
  schedulesPattern,
  stateKeyOfSchedule,
  taskOfQuestionKey,
  taskQuestionKey,
} from '../../protocol/keys/index.ts';
export type { ParsedPlanOrOrderKey } from '../../protocol/keys/index.ts';
export { compilePlan, type CompiledPlan, type PlanContext } from './language/compile.ts';
export { nodesWithoutCluster, selectGroup, selectNodes } from './language/nodes.ts';
export type { SelectorData, KnownNode, SelectedNodes, MissingSelectorData } from './language/nodes.ts';
export type { PlanFile, PlanSources } from './language/plan-reader.ts';
export {
  nameSuggestion as nearestName,
  planProblemText,
  planRefusalReason,
  type PlanRefusalReason,
  type PlanProblem,
} from './language/problems.ts';
export { isTaskName, isUserName, isVariableName } from './orders/names.ts';
export { planOfSteps, planOfWork, type WorkLimits } from './runs/ad-hoc-plan.ts';
export * from './orders/file-work.ts';
export * from './nodes/node-record.ts';
export * from './orders/order.ts';
export { ownScheduleText } from './nodes/own-schedule.ts';
export {
  jsonText,
  LongNumber,
  WholeFloat,
  WrittenNumber,
  type Parameters,
  type ParameterValue,
} from './parameters/parameter-values.ts';
export * from './plan.ts';
export * from './published/publication.ts';
export {
  readPlanRequest,
  readPublication,
  readRequestAnswer,
  writePlanRequest,
  writePublication,
  writeRequestAnswer,
} from './records/publications.ts';
export { readPlanHeader, type DeclaredParameter } from './language/publish-settings.ts';
export { selectorParameters } from './language/selector-parameters.ts';
export { parseType } from './language/types.ts';
export {
  awaitsRecord,
  cancellationIn,
  cancellationRecord,
  factsAtCancellation,
  provisionalResult,
  recordDueInMs,
} from './runs/cancellation.ts';
export { resumableRun, type FinishedRun } from './runs/resumable.ts';
export { isUnmodifiedSinceFinish, lastStepOf } from './runs/repeat.ts';
export { orchestratorName } from '../../protocol/events/index.ts';
export { hasPrivateOutput, publicCause, withoutQuotedOutput } from './runs/private-output.ts';
export { wildcardMatcher } from './language/selector-terms.ts';
export { isRunId, runIdAt } from './runs/run-id.ts';
export { toleratedText } from './runs/view.ts';
export { runPreview, type RunPreview } from './runs/run-preview.ts';
export { startRunWrite } from './runs/run-start.ts';
export { autoRerunPlanName, isAutoRerunOrder, runHeartbeatMs, rerunWaitPlanName } from './runs/auto-rerun.ts';
export { boltPlanName, isAdHoc, isAdHocName, runTitle, shownCause, withSelectors } from './runs/run-title.ts';
export type * from './published/schedule.ts';
export { taskValues, valueOfText, withSecrets } from './tasks/task-values.ts';
export type { TaskValues } from './tasks/task-values.ts';
export * from './tasks/tasks.ts';
export * from './runs/view.ts';
export * from './orders/work.ts';
export type * from './orders/signed-text.ts';
export { stepText, workText } from './orders/work-text.ts';
export * from './records/choices.ts';
export * from './records/node-records.ts';
export { withListedOrder, withoutListedOrder } from './records/listed-order.ts';
export { toStoredPlan } from './records/conditions.ts';
export * from './records/orders.ts';
export * from './records/plans.ts';
export { readPlanResult, readResultOfRun, writePlanResult } from './records/results.ts';
export { unlistedCountIn } from './records/cut-results.ts';
export * from './records/schedules.ts';
export * from './records/signed-work.ts';
export type { RecordReadResult } from '../../protocol/schemas/index.ts';
export { readParameter, readTaskJson, taskJsonProblem } from './records/task-json.ts';
export { planNet } from './drawing/plan-net.ts';
export type { PlanNet } from './drawing/net-builder.ts';
export { readCatalog } from './check/catalog-values.ts';
export type { CatalogValues, ReadCatalog } from './check/catalog-values.ts';
export { failureEffects } from './check/failure-effects.ts';
export { soundnessOfPlan, uncheckedText } from './check/soundness.ts';
export type { PlanSoundness } from './check/soundness.ts';
export { stepsBlockableByKeptTurns } from './check/turns.ts';
export type { KnownValues } from './check/values.ts';
export { keysOfPlan, abbreviatedList } from './check/key-report.ts';
export type { AwaitedKey, EarlierValues, KeyReport } from './check/key-report.ts';
export { arrangedNet } from './drawing/arrangement.ts';
export { netOfRun } from './drawing/marking.ts';
export { withExistingValues } from './check/values.ts';
export { namedMax, nodeNamesText } from './nodes/node-names.ts';
export { nodeRecordsByName, oldRelaysProblem, unfitNodesProblem } from './nodes/unfit-nodes.ts';
export { provePlan, type PlanProof } from './proof/prove.ts';
export { proofLines } from './proof/report.ts';
export { withEnforcedApprovals } from './proof/controls.ts';
export * from './published/signed-plan.ts';
export { readSignedPlan, readSignedText, signedPlanBytesMax } from './records/signed-plans.ts';
export { defaultsGained, filesAsWritten, withDefaults } from './published/stored-defaults.ts';
export { noScripts, storedSources, type PlanHolder } from './published/stored-sources.ts';
export { parameterInput } from './parameters/parameter-input.ts';
