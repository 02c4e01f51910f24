/**
 * Decides whether work on this machine is still running, so that a turn, a promise or an order lasts as long as its processes.
 *
 * Only reads /proc and systemd's state. Promises that a process is never mistaken for a later one with the same number.
 */
export {
  everyProcess,
  hasProc,
  isAlive,
  ownBootId,
  ownPidNamespace,
  processId,
  readProcessStat,
  systemProcesses,
} from './proc.ts';
export type { ProcessId, ProcessTable, ProcessStat } from './proc.ts';
export { LocalProcesses } from './turn-processes.ts';
export { isGoingDown, systemShutdowns } from './shutdowns.ts';
export type { Shutdowns } from './shutdowns.ts';
export { describeBoot, systemBoot } from './boot.ts';
export type { Boot } from './boot.ts';
export { trackDescendants } from './descendants.ts';
export type { Descendant } from './descendants.ts';
export { leftoverOrders, runnerName, runningOrders } from './running-orders.ts';
export type { RunnerLabel, RunningOrder } from './running-orders.ts';
