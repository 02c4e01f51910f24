/**
 * The simulator: whole clusters and their agents in one process, under virtual time, from a seed.
 *
 * For: finding bugs in the code that ships (raft, state, disk, server, gateway, client, orchestration and relay). Only the
 * clocks, random numbers, disks, networks and the child processes of relays are simulated.
 * Owns: how runs are drawn from seeds (plan.ts, scenario.ts), the faults in them (faults.ts and the files that it calls), and
 * the checks (checks/).
 * May call: every module that it runs. Only its own command and the tests may call it.
 * Promises: the same seed gives the same run, to the byte of its trace, whatever else runs on the machine.
 */
export { run, type RunOptions, type RunResult } from './run.ts';
export { drawPlan, drawRelaysPlan } from './scenario.ts';
export { shrink, type Runner, type Shrunk } from './shrink.ts';
export type { Fault, Plan } from './plan.ts';
