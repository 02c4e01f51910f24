/**
 * What can be said about a plan before it runs.
 *
 * check/ finds its possible outcomes, proof/ shows what a requester of a published plan can do, and drawing/ turns it into a Petri net.
 */
export { failureEffects } from './check/failure-effects.ts';
export { abbreviatedList, keysOfPlan, type AwaitedKey, type KeyReport } from './check/key-report.ts';
export { soundnessOfPlan, uncheckedText, type PlanSoundness } from './check/soundness.ts';
export { stepsBlockableByKeptTurns } from './check/turns.ts';
export { withExistingValues, type KnownValues } from './check/values.ts';
export { arrangedNet } from './drawing/arrangement.ts';
export { netOfRun } from './drawing/marking.ts';
export type { PlanNet } from './drawing/net-builder.ts';
export { planNet } from './drawing/plan-net.ts';
export { withEnforcedApprovals } from './proof/controls.ts';
export { parameterInput } from './proof/parameter-input.ts';
export { provePlan, type PlanProof } from './proof/prove.ts';
export { proofLines } from './proof/report.ts';
