/**
 * The stored forms of runs, results, orders, schedules and publications, and of what nodes report.
 *
 * Guarantees:
 * - Whatever a release has stored can be read, in the one form that the floors above know.
 * - What is written runs under the last release, or waits there (`envelope.ts`).
 */
export { readCatalog } from './catalogs/catalog-values.ts';
export {
  classesIn,
  groupsIn,
  nodesIn,
  readChosenNodes,
  writeChosenNodes,
  writeGroup,
  type ChosenNodes,
} from './choices.ts';
export { expandedText } from './compression.ts';
export { toStoredPlan } from './conditions.ts';
export { unlistedCountIn } from './cut-results.ts';
export { withListedOrder, withoutListedOrder } from './listed-order.ts';
export { readNodeRecord, writeNodeRecord } from './node-records.ts';
export {
  isFollowedByCheck,
  orderContentType,
  readOrder,
  readOrderResult,
  recordContentType,
  windowEndOf,
  writeOrder,
  writeOrderResult,
} from './orders.ts';
export { readPlanRun, resultSizeProblem, writePlanRun } from './plans.ts';
export {
  readPlanRequest,
  readPublication,
  readRequestAnswer,
  writePlanRequest,
  writePublication,
  writeRequestAnswer,
} from './publications.ts';
export {
  answerWrite,
  questionWrite,
  readAnswer,
  readQuestion,
  type GivenAnswer,
  type Question,
  type StoredQuestion,
} from './questions.ts';
export { leftHalfWaySchema, readPlanResult, readResultOfRun, writePlanResult } from './results.ts';
export { scheduleIdIn, startRunWrite } from './run-start.ts';
export { readSchedule, readScheduleState, writeSchedule, writeScheduleState } from './schedules.ts';
export { readSignedPlan, readSignedText, signedPlanBytesMax } from './signed-plans.ts';
export {
  canonicalWorkJson,
  readPackageFacts,
  readSentModes,
  readSentPackage,
  readSignedWork,
  readStoredPackage,
  sentBytesMax,
} from './signed-work.ts';
export {
  aliasesFor,
  knownTaskOf,
  patchTask,
  readTask,
  readTaskAnswer,
  splitTaskName,
  taskNamesInFiles,
  taskWorkOf,
  writeTaskAnswer,
  type KnownTask,
  type ListedTask,
  type TaskAnswer,
  type TaskFacts,
  type TaskParameter,
} from './task-metadata.ts';
export { taskValues, valueOfText, withSecrets, type TaskValues } from './task-values.ts';
