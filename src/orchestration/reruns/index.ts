/**
 * Reruns: which nodes must run Puppet again because an input of their last Puppet run has changed.
 *
 * Owns the records under `reruns/`, each node's status, and the orchestrator's next write. May call plans and protocol. Has no
 * clock, I/O or randomness.
 *
 * Guarantees:
 * - It compares states, so a new leader or a viewer reaches the same result from the store alone.
 * - A node that is out of date is rerun, or has a status that says why not.
 * - No more than `concurrency` reruns are in progress, and a node has at most one.
 */
export { decideReruns } from './decide.ts';
export { sumOfDigests } from './digests.ts';
export { nextAnswer, type AnswerRow } from './next-answer.ts';
export { withoutLoopsAndFailures } from './next-state.ts';
export { readNodeState, recordWrite, readAnswer, readPuppetDbNodes, readQuestion } from './records.ts';
export type { Answer, Input, PuppetDbNodes } from './records.ts';
export { nodeReports, type NodeReport } from './report.ts';
export { readRerunSettings, type RerunSettings } from './settings.ts';
export { RerunSite, rerunSitePatterns } from './site.ts';
export type { RerunStatus } from './status.ts';
