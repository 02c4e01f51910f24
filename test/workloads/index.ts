/**
 * Programs that use the store as agents do, and record what they ask and are told.
 *
 * For: producing histories for `test/history`, with the same programs in the simulator and on real processes.
 * Owns: the conversion of requests and answers into records, and the programs.
 * May call: the client library and a relay's HTTP API. Time and randomness come from the `Stage`.
 * Promises: it judges nothing. A program fails only on an error that no fault explains.
 */
export { Recorder, type Stage } from './recorder.ts';
export { futuresOf, historyOf, seenOf, writtenOf, type Recorded } from './records.ts';
export { followMirror, followSubscription, SubscriptionLog, type Follower } from './followers.ts';
export type { RelayPort } from './relay-recorder.ts';
export { nowMs, realStage, realTolerances, relayAt } from './real.ts';
export { carelessMark } from './registry.ts';
export { rest } from './rest.ts';
export { Site, siteRules } from './site.ts';
