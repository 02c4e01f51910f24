/**
 * The vocabulary of plans: steps, orders, nodes, approvals, parameters and their types.
 *
 * The lowest floor of plans. Like the others, it has no clock, I/O or randomness, except for the time limit of a `Pattern`.
 */
export { confirmationWrite, existingAnswerText } from './approvals/answers.ts';
export { ciActorClaims, ciActorOf, triggerOf, withCiActor, type CiActor } from './approvals/ci-actor.ts';
export { approvalRuleOf, bypassProblem, eligibleText, hasApprovalRule, ruleText } from './approvals/rule.ts';
export {
  listedSteps,
  nodePlaceholder,
  sharedNameOf,
  withLoopNode,
  withNodePlaceholder,
  withStepNames,
  type ListedStep,
} from './listed-steps.ts';
export {
  isLoop,
  isResultOfLoop,
  loopProblem,
  nameInIteration,
  parseStepName,
  stepsByName,
  stepsReferredToBy,
  stepsWithLoopsMax,
  withIterationFields,
  withIterations,
  type OuterStep,
} from './loops.ts';
export {
  factLengthMax,
  factValues,
  isFactKnown,
  isFactPublishable,
  publishedFacts,
  structuredFactLengthMax,
} from './nodes/facts.ts';
export { namedMax, nodeNamesText } from './nodes/node-names.ts';
export {
  classSources,
  defaultFacts,
  hasOldRelay,
  oldRelayText,
  relayAbilities,
  sandboxProblem,
  type CatalogKey,
  type ClassSource,
  type KnownNode,
  type NodeRecord,
  type NodeRecords,
  type OwnSchedule,
} from './nodes/node-record.ts';
export { ownScheduleText } from './nodes/own-schedule.ts';
export { nodeRecordsByName, oldRelaysProblem, unfitNodesProblem } from './nodes/unfit-nodes.ts';
export {
  callerKeyOf,
  callerKeyOfSignature,
  signatureIdWith,
  usesCallerKey,
  withCallerKey,
} from './orders/caller-key.ts';
export {
  attachStream,
  fileModeDescription,
  fileOwnerDescription,
  isDownloadDirectory,
  isFileMode,
  isFileOwner,
  isNodePath,
  lastPathSegment,
  needsCaller,
  nodePathDescription,
  transferText,
  type Attachment,
  type FileContent,
  type FileWork,
  type Placement,
  type UploadWork,
} from './orders/file-work.ts';
export {
  isClassName,
  isClassParameter,
  isEnvironment,
  isFileName,
  isModuleFile,
  isServiceName,
  isTag,
  isTaskName,
  isTaskParameter,
  isUserName,
  isVariableName,
} from './orders/names.ts';
export {
  changedInSpiteOfNoop,
  interruptsRelay,
  isOk,
  isOutcome,
  isStdoutCut,
  outcomes,
  outputIsGone,
  reportedBytesMax,
  streamsOf,
  withdrawnResult,
  type CatalogValues,
  type Order,
  type OrderDataKind,
  type OrderOutput,
  type OrderResult,
  type Outcome,
  type RefusalCode,
  type SignedStep,
} from './orders/order.ts';
export type { SignedText, SignedWork } from './orders/signed-text.ts';
export { stepText, workText } from './orders/work-text.ts';
export {
  isParallel,
  isProgram,
  isProgramWork,
  sentModesName,
  settingNames,
  taskInputs,
  workKinds,
  type CatalogSection,
  type ClassSection,
  type CommandWork,
  type PackageFacts,
  type ProgramSettings,
  type ProgramWork,
  type RebootWork,
  type ScriptWork,
  type Sent,
  type StoredPackage,
  type TaskProgram,
  type TaskWork,
  type Work,
  type WorkKind,
} from './orders/work.ts';
export {
  encodeValidated,
  exactJsonData,
  integerFromOne,
  integerFromZero,
  jsonData,
  readJson,
} from './parameters/json.ts';
export {
  jsonText,
  LongNumber,
  WholeFloat,
  WrittenNumber,
  type Parameters,
  type ParameterValue,
} from './parameters/parameter-values.ts';
export { readParameter, readTaskJson, taskJsonProblem } from './parameters/task-json.ts';
export {
  comparisonText,
  isNodeWork,
  isSigned,
  resultReferenceText,
  stepsNamedBy,
  workedTargets,
  type ApprovalRule,
  type Check,
  type Comparison,
  type Condition,
  type Iteration,
  type LeftHalfWay,
  type Plan,
  type PlanResult,
  type PlanRun,
  type RerunWaitWork,
  type Resumes,
  type Step,
  type StepResult,
  type StepTurn,
  type ValueBinding,
  type ValuePath,
} from './plan.ts';
export {
  forMessage,
  knownNames,
  listForMessage,
  nameSuggestion as nearestName,
  planProblemText,
  planRefusalReason,
  type PlanProblem,
  type PlanRefusalReason,
} from './problems.ts';
export {
  idempotentRequestPrefix,
  isOpenRequest,
  replacedText,
  requestRefusalReasons,
  requestValidMs,
  type PlanRequest,
  type PlanSignature,
  type Publication,
  type RequestAnswer,
  type RequestRefusal,
  type RunRequest,
  type StoredFile,
  type StoredPlan,
  type TaskDescription,
} from './published/publication.ts';
export type { Schedule, ScheduledRun, ScheduleState, ScheduleTiming } from './published/schedule.ts';
export {
  hasOwnSignature,
  kindText,
  signingAdvice,
  withSignature,
  worksOf,
  type SignedPlan,
} from './published/signed-plan.ts';
export { autoRerunPlanName, isAutoRerunOrder, rerunWaitPlanName, runHeartbeatMs } from './runs/auto-rerun.ts';
export { boltDescription, boltGroupTitle, boltProcessOf, groupBoltRuns } from './runs/bolt-processes.ts';
export {
  defaultBackWithinMs,
  defaultBeginWithinMs,
  defaultTimeoutMs,
  ordersKeptMs,
  reconnectMs,
} from './runs/default-limits.ts';
export { withLoopsFolded, withoutIdleIterations } from './runs/loop-view.ts';
export { hasPrivateOutput, publicCause, withoutQuotedOutput } from './runs/private-output.ts';
export { isRunId, runIdAt } from './runs/run-id.ts';
export { runPreview, type RunPreview } from './runs/run-preview.ts';
export { boltPlanName, isAdHoc, isAdHocName, runTitle, shownCause, withSelectors } from './runs/run-title.ts';
export {
  toleratedText,
  type PlanView,
  type StepView,
  type TargetStatus,
  type TargetView,
} from './runs/view.ts';
export { concurrencyOf, isLimited } from './step-limits.ts';
export { javaScriptSource } from './types/ruby-regexp.ts';
export { aliasesIn, typeSyntaxOf, type Syntax, type TypeSyntax } from './types/type-syntax.ts';
export { anyType, parseType, typeInScope, type ParameterType, type TypeScope } from './types/types.ts';
