/** What programs import from `futurestore/nets`. `index.ts` adds what only the other modules use. */
export { check } from './analysis/check.ts';
export type { CheckOptions, Findings, Trouble } from './analysis/check.ts';
export type { Workflow } from './analysis/workflow.ts';
export { incidenceOfNet } from './incidence.ts';
export type { Arcs, Incidence, TransitionArcs } from './incidence.ts';
export type { Net, NetArc, NetPlace, NetTransition, Position } from './net.ts';
export { readPnml } from './pnml/read.ts';
export type { ReadOptions } from './pnml/read.ts';
export { fire } from './token-game.ts';
export type { Marking } from './token-game.ts';
