/**
 * The orchestrator: it lets the runs of plans go on, grants turns, and ends waits that can never end.
 *
 * It is a client of the store like any agent: it follows waiting records, runs of plans and orders, asks the rooms `waits` and `plans`
 * what they mean, and writes verdicts, orders and results. It owns no state: whatever it decides is a future, so the next leader goes on
 * from there. Its supervisor is in each server, and lets it work in a thread of its own where that server leads.
 *
 * Promises:
 * - A wait is failed only if it could never have ended: the verdict rests on one revision of the state.
 * - A run does only what whoever has started it may do, at that moment.
 * - Two servers that both believe to lead do no harm: a verdict or an order is given once, no order after the end of its run, and no turn to
 *   more nodes than may have it.
 * - It holds only the runs in progress, and the store keeps a bounded amount of finished ones.
 * - No error in it harms the server, and no record that causes one keeps the others from going on.
 */
export { startOrchestrator, type Orchestrator, type OrchestratorOptions } from './orchestrator.ts';
export { superviseOrchestrator, type Supervisor } from './supervisor.ts';
export { detachTurns, haltWork, type HaltedWork } from './restored-work.ts';
