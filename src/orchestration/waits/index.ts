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
 */
export { connectionKey, connectionsPattern, isOwnRecord, runsPattern } from '../../protocol/keys/index.ts';
export type { KnownNodes } from './at-work.ts';
export { chainText } from './chain-text.ts';
export { missingKeys, urgencyOf } from './missing-keys.ts';
export type { Cause, JudgedWaiter, MissingKey } from './missing-keys.ts';
export { nearestKey } from './nearest-key.ts';
export { byTrouble, nodeState, offlineNodes, toneOf } from './node-state.ts';
export type { Connection, Heard, NodeRecordFacts, NodeFacts, NodeState, NodeTone } from './node-state.ts';
export { nodeRun } from './node-runs.ts';
export type { NodeRun, RunOutcome } from './node-runs.ts';
export { nameOf, placeText } from './phrases.ts';
export type { MayKnow } from './phrases.ts';
export { sameCause } from './same-cause.ts';
export { storiesOf, storyOf } from './story.ts';
export type { Ending, Knowledge, ShownFuture, Story } from './story.ts';
export { storyText } from './story-text.ts';
export type { StoryReader } from './story-text.ts';
export {
  hasTurn,
  inLine,
  isWaiting,
  lineFor,
  nextInLine,
  releaseOf,
  turnAdvice,
  TurnLines,
  turnsIn,
  turnTrouble,
  whoHoldsUp,
  whyNoTurn,
} from './turns.ts';
export type { TurnSeeker } from './turns.ts';
export { turnWaits } from './turn-waits.ts';
export type { IsLost, StalledWait } from './stalled-waits.ts';
export { WaitGraph } from './wait-graph.ts';
export type { Delay, FutureState, Grounds, Step, StoredRecord, Verdict } from './wait-graph.ts';
export { waitersFor } from './waiters.ts';
export type { Waiter } from './waiters.ts';
