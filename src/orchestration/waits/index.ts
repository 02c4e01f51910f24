/**
 * Waits: who waits for whom, and which waits can never finish.
 *
 * Owns the wait graph, built from waiting records, and the sentences that explain a wait. May call scopes and protocol. Has no
 * clock, I/O or randomness.
 *
 * Guarantees:
 * - A wait fails only if it could never be satisfied, and each deadlock fails one wait.
 * - The same facts give the same verdicts, regardless of the order in which they arrive.
 * - An explanation never names a key that its reader lacks permission to see.
 *
 * In a waiting record, a client lists its waits and the keys that it will publish afterwards. A verdict is the decision to fail a wait.
 */
export {
  connectionKey,
  connectionsPattern,
  isNodeStatusKey,
  puppetRunsPattern,
} from '../../protocol/keys/index.ts';
export type { KnownNodes, PlanHold } from './activity.ts';
export { deadlockText } from './deadlock-text.ts';
export { withEffectiveWaits } from './sealed-waits.ts';
export { missingKeys, urgencyOf } from './missing-keys.ts';
export type { Cause, JudgedWaiter, MissingKey } from './missing-keys.ts';
export { nearestKey } from './nearest-key.ts';
export { bySeverity, isGone, isLongOffline, nodeState, offlineNodes, toneOf } from './node-state.ts';
export type {
  Connection,
  ConnectionHint,
  NodeRecordFacts,
  NodeFacts,
  NodeState,
  NodeTone,
} from './node-state.ts';
export { nodeRun } from './node-runs.ts';
export type { NodeRun, RunOutcome } from './node-runs.ts';
export { principalDisplayName, placeText } from './phrases.ts';
export type { CanSeeKey } from './phrases.ts';
export { normalizedCause } from './normalized-cause.ts';
export { diagnoseKeys, diagnoseKey } from './diagnosis.ts';
export type { RootCause, WaitContext, ShownFuture, Diagnosis } from './diagnosis.ts';
export { diagnosisText } from './diagnosis-text.ts';
export type { DiagnosisReader } from './diagnosis-text.ts';
export {
  hasTurn,
  holdersAndWaiters,
  isWaiting,
  queueFor,
  nextToGrant,
  forcedReleaseReason,
  turnAdvice,
  TurnQueues,
  turnQueuesIn,
  holderProblem,
  blockingHolder,
  turnWaitExplanation,
} from './turns.ts';
export type { TurnParticipant } from './turns.ts';
export { turnWaits } from './turn-waits.ts';
export type { WillNeverBeDeclared, StalledWait } from './stalled-waits.ts';
export { WaitGraph } from './wait-graph.ts';
export type { Delay, FutureState, Evidence, CycleStep, StoredRecord, Verdict } from './wait-graph.ts';
export { waitersFor } from './waiters.ts';
export type { Waiter } from './waiters.ts';
