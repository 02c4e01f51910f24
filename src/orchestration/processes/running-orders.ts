/**
 * Finds the orders that are running on this machine, through /proc.
 *
 * A runner is the process that executes orders for the relay. It keeps its task file, `task.json`, open until the work has finished, and
 * /proc shows that file even after it has been deleted.
 *
 * No other source is reliable. In the store, an order's result is settled as soon as the order is cancelled, timed out or lost, although
 * the work may continue. On disk, the relay's state directory can be replaced.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import process from 'node:process';
import type { Future } from '../../protocol/index.ts';
import { orderResultKey } from '../../protocol/keys/index.ts';
import type { LeftoverOrder } from '../../protocol/waiting/index.ts';
import { descendsFrom } from './descendants.ts';
import type { ProcessTable } from './proc.ts';

/** The process name of a runner. Puppet respects its own lock only if the holder's name starts with `puppet`. */
export const runnerName = 'puppet-order';

/** What a task file says about its orders. */
export interface RunnerLabel {
  readonly orders: readonly string[];
  readonly directory: string;
}

export interface RunningOrder {
  readonly order: string;
  /** The runner's process ID, if known. */
  readonly pid?: number;
}

/** Errors are expected in /proc, because a process can exit, or close a file, at any time. */
const emptyOnError = <T>(read: () => readonly T[]): readonly T[] => {
  try {
    return read();
  } catch {
    return [];
  }
};

/** Checks the owner too, because any user can give a process the runner's name. */
const isRunnerOfThisUser = (pid: string): boolean =>
  readFileSync(`/proc/${pid}/comm`, 'utf8').trim() === runnerName &&
  readFileSync(`/proc/${pid}/status`, 'utf8').includes(`\nUid:\t${process.getuid?.()}\t`);

/** Matches `…/orders/NAME/task.json`. Linux appends ` (deleted)` to the path of an open file that has been deleted. */
const taskFilePath = /\/orders\/[^/]+\/task\.json( \(deleted\))?$/;

/** The label of the open file at `/proc/PID/fd/N`, or an empty list if that is not a task file with a label. */
const labelsAt = (descriptorPath: string): readonly RunnerLabel[] => {
  if (!taskFilePath.test(readlinkSync(descriptorPath))) return [];
  const { label } = JSON.parse(readFileSync(descriptorPath, 'utf8')) as { readonly label?: RunnerLabel };
  return label === undefined ? [] : [label];
};

const ordersOfProcess = (pid: string, directoryPrefix: string): readonly RunningOrder[] => {
  if (!isRunnerOfThisUser(pid)) return [];
  return readdirSync(`/proc/${pid}/fd`)
    .flatMap((descriptor) => emptyOnError(() => labelsAt(`/proc/${pid}/fd/${descriptor}`)))
    .filter(({ directory }) => directory.startsWith(directoryPrefix))
    .flatMap(({ orders }) => orders.map((order) => ({ order, pid: Number(pid) })));
};

/** The orders of this user's runners whose directories start with `prefix`. */
export const runningOrders = (prefix = ''): readonly RunningOrder[] => {
  const pids = emptyOnError(() => readdirSync('/proc')).filter((name) => /^[0-9]+$/.test(name));
  return pids.flatMap((pid) => emptyOnError(() => ordersOfProcess(pid, prefix)));
};

/**
 * The orders that are still running although their result is no longer pending. `isOwn` means that the caller runs as part of that order:
 * one of `callerPids` descends from the order's runner.
 */
export const leftoverOrders = async (
  running: readonly RunningOrder[],
  callerPids: readonly number[],
  store: { get(key: string): Promise<Future | undefined> },
  table: ProcessTable,
): Promise<readonly LeftoverOrder[]> => {
  const results = await Promise.all(running.map(({ order }) => store.get(orderResultKey(order))));
  return running
    .filter((_, at) => results[at]?.state !== 'pending')
    .map(({ order, pid }) => ({
      order,
      isOwn: pid !== undefined && callerPids.some((callerPid) => descendsFrom(callerPid, pid, table)),
    }));
};
