/**
 * Reruns: which nodes must run Puppet again because an input of their last Puppet run has changed.
 *
 * Owns the records under `reruns/`, each node's status, and the orchestrator's next write. May call plans and protocol. Has no
 * clock, I/O or randomness.
 *
 * Terms:
 * - An input is a key, a key pattern or a question that a Puppet run has read. The node is its consumer.
 * - A question is a collection of exported resources, or a PuppetDB query. The PuppetDB service keeps its answer current.
 * - A draft lists the inputs of one catalog, as recorded when it was compiled.
 * - A source is one contribution to an input: a key, or one node's rows in PuppetDB. Its producer is the node that made it.
 * - A change is what one run of a producer, or one write, has changed. A cause is its effect on one source.
 *
 * Guarantees:
 * - It compares states, so a new leader or a viewer reaches the same result from the store alone.
 * - A node that is out of date is rerun, or has a status that says why not.
 * - No more than `concurrency` reruns are in progress, and a node has at most one.
 * - No rerun applies a trial or a mass loss, or starts on an inactive node. A change breaks at most half of its consumers, or one.
 * - A node that has begun to apply a change and vanished counts as broken, and a hold ends only for a reason in `hold-checks.ts`.
 */
export { decideReruns, type RerunDecision } from './decide.ts';
export { sumOfDigests } from './digests.ts';
export { heldChanges, type HeldChange } from './held-changes.ts';
export { inputCoverOf } from './input-cover.ts';
export { nextAnswer, withProducerRun, type AnswerRow, type ProducerRun } from './next-answer.ts';
export { resumedState } from './next-state.ts';
export { readNodeState } from './node-state.ts';
export { planHoldsSinceMs } from './plan-holds.ts';
export { planRunChangePatterns, planRunIndexPatterns, planRunPatterns } from './plan-runs.ts';
export type { PresentInput } from './present-inputs.ts';
export { awayAfterRun, hasMoved, trialFrom, type Trial } from './real-runs.ts';
export {
  extendedSuffix,
  recordWrite,
  readAnswer,
  readPuppetDbNodes,
  readQuestion,
  steadySuffix,
} from './records.ts';
export type { Answer, Input, PuppetDbNodes, Source } from './records.ts';
export { readServiceHealth } from './records.ts';
export { nodeReports, type NodeReport } from './report.ts';
export type { RerunStatus } from './rerun-status.ts';
export { readRerunSettings, type RerunSettings } from './settings.ts';
export { RerunSite, rerunSitePatterns } from './site.ts';
export { readQueueRequest, type QueueReport, type QueueRequest, type StoredNode } from './queue-check.ts';
export { decideWaits, type WaitsDecision } from './waits.ts';
