/**
 * The orchestrator: starts and advances runs, grants turns, and fails waits that can never finish.
 *
 * It is a client of the store, like any agent. It follows waiting records, runs and orders, interprets them with the modules
 * `waits` and `plans`, and writes verdicts, orders and results. It owns no state: every decision is a future, so the next leader
 * continues from there. Each server has a supervisor, which runs the orchestrator in its own thread while that server leads.
 *
 * Each duty is a job in its own folder, written as coroutines. `runtime` drives them, and retries reads.
 *
 * Guarantees:
 * - A wait is failed only if it could never have finished: the verdict rests on one revision of the state.
 * - A run does only what the user who started it is currently permitted to do; a run of a published plan, what its publisher is.
 * - A request for a published plan is carried out at most once.
 * - Two servers that both believe they lead do no harm: a verdict or order is written once, no order follows the end of its run,
 *   and no turn is granted beyond its limit.
 * - Only runs in progress are held in memory, and the store keeps a bounded amount of finished ones.
 * - An error in the orchestrator does not harm the server, and a record that causes one does not block other runs.
 *
 * In a waiting record, a blocked client lists what it awaits. A verdict is the future through which the orchestrator fails that wait.
 */
export { startOrchestrator, type Orchestrator, type OrchestratorOptions } from './orchestrator.ts';
export { superviseOrchestrator, type Supervisor } from './supervisor.ts';
export {
  detachTurns,
  dropRequests,
  dropRerunRecords,
  haltWork,
  nothingHalted,
  type HaltedWork,
} from './restored-work.ts';
export type { RerunSummary } from './reruns/summary.ts';
