/**
 * The work that an order carries: catalogs, classes, scripts and tasks. The client that writes an order and the relay that runs
 * it share this code, so they agree on checksums, signatures and what a task consists of.
 *
 * Reads modules and Bolt projects on the local disk. Never talks to the store. May call plans and protocol.
 *
 * Guarantees:
 * - Signed work is valid only on the nodes that it names, until it expires, and once on each node.
 * - A signed plan permits only the work of its steps, on their nodes, with values that its parameters allow.
 * - The same module files give the same task description on every machine.
 */
export { checksumOf } from './checksums.ts';
export { manifestOf } from './puppet-literals.ts';
export { isPuppetInstalled, puppetErrorsIn, puppetPath } from './puppet-program.ts';
export { errorOutcome, reportOutcome, shortCause, type PuppetReport } from './report-outcome.ts';
export { checkOperatorKey, checkSigned, makeOperatorKey, signWork } from './signatures.ts';
export type { OperatorKey, SignatureCheck } from './signatures.ts';
export { checkSignedStep, encryptSignedText, type PlanVersion } from './signed-plans.ts';
export { answerAboutTask } from './task-answers.ts';
export { pathsInBundledModule, TaskLibrary } from './task-library.ts';
export { boltProjectAt, boltProjectNear, taskPlacesOf } from './task-places.ts';
export type { TaskPlaces } from './task-places.ts';
