/** The checks that look inside the servers. What clients saw is judged by `test/history`. */
export { AccessChecks, type Sending } from './access-checks.ts';
export { ClusterTimeChecks } from './cluster-time-checks.ts';
export { ConsensusChecks } from './consensus-checks.ts';
export { ServingChecks } from './serving-checks.ts';
export { StateChecks } from './state-checks.ts';
export { SafetyViolation } from './violation.ts';
export { watchForPlaintext } from './plaintext-checks.ts';
