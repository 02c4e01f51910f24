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
export { check, findDeadlock } from './analysis/check.ts';
export type { CheckOptions, Findings, Trouble } from './analysis/check.ts';
export { firedInRuns } from './analysis/ending.ts';
export type { Workflow } from './analysis/workflow.ts';
export { toDot } from './drawing/dot.ts';
export { drawingOf, drawnNodesMax, nodeSize } from './drawing/layout.ts';
export { toSvg } from './drawing/svg.ts';
export { incidenceOf, incidenceOfNet } from './incidence.ts';
export type { Arcs, Incidence, TransitionArcs } from './incidence.ts';
export { NetError } from './net.ts';
export type { Net, NetArc, NetPlace, NetTransition, Position } from './net.ts';
export { playOut } from './play-out.ts';
export { readPnml } from './pnml/read.ts';
export type { ReadOptions } from './pnml/read.ts';
export { writePnml } from './pnml/write.ts';
export { readTrace } from './trace.ts';
export { enabledTransitions, fire, isEnabled, replay, unfire } from './token-game.ts';
export type { Marking } from './token-game.ts';
