/**
 * Petri nets: place/transition nets from common editors, their simulation, and proofs of boundedness, deadlock freedom and
 * soundness.
 *
 * Owns the net model, PNML import and export, drawings and the analyses. Calls no other module, and has no clock, I/O or
 * randomness: the caller signals the time limit. Analysing a large net takes seconds and a lot of memory, so it never runs on a
 * server's loop.
 *
 * Guarantees that an answer is either proven or `undefined`, and that every trace can be replayed on the original net.
 */
export * from './public.ts';
/** @internal */
export { findDeadlock } from './analysis/check.ts';
/** @internal */
export { firedInRuns } from './analysis/ending.ts';
/** @internal */
export { toDot } from './drawing/dot.ts';
/** @internal */
export { drawingOf, drawnNodesMax, nodeSize } from './drawing/layout.ts';
/** @internal */
export { toSvg } from './drawing/svg.ts';
/** @internal */
export { incidenceOf } from './incidence.ts';
/** @internal */
export { NetError } from './net.ts';
/** @internal */
export { playOut } from './play-out.ts';
/** @internal */
export { writePnml } from './pnml/write.ts';
/** @internal */
export { readTrace } from './trace.ts';
/** @internal */
export { enabledTransitions, isEnabled, replay, unfire } from './token-game.ts';
