/**
 * Identifies processes of this machine, so that a turn, a promise or an order can last exactly as long as its processes.
 *
 * Only reads /proc. Promises that a process is never mistaken for a later one with the same number.
 */
export { isAlive, ownBootId, ownPidNamespace, processId, shown } from './proc.ts';
export type { ProcessId, Shown } from './proc.ts';
export { LocalProcesses } from './turn-processes.ts';
