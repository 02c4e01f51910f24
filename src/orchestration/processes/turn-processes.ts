/**
 * Records the processes of a program that holds a turn (a permit that only a few nodes can hold at once), so that the node's other
 * programs can tell whether that holder is still running.
 *
 * A process is recorded as `PID@START_TIME`, which is meaningful only within a scope: one boot and one PID namespace.
 */
import type { IsRunning, TurnProcesses } from '../../protocol/waiting/index.ts';
import { isAlive as isAliveHere, ownBootId, ownPidNamespace, processId } from './proc.ts';
import type { ProcessId } from './proc.ts';

export class LocalProcesses {
  readonly #bootId: string;
  readonly #scope: string;
  readonly #isAlive: (process: ProcessId) => boolean;

  constructor(bootId = ownBootId(), isAlive = isAliveHere) {
    this.#bootId = bootId;
    this.#scope = `${bootId}/${ownPidNamespace()}`;
    this.#isAlive = isAlive;
  }

  recordOf(processes: readonly ProcessId[]): TurnProcesses {
    return { scope: this.#scope, ids: processes.map(({ pid, startedAt }) => `${pid}@${startedAt}`) };
  }

  recordOfPids(pids: readonly number[]): TurnProcesses {
    return this.recordOf(pids.flatMap((pid) => processId(pid) ?? []));
  }

  /** Whether the processes were recorded in the current boot and PID namespace. */
  areOfThisScope({ scope }: TurnProcesses): boolean {
    return scope === this.#scope;
  }

  /** Whether the holder's work has succeeded and any reboot has happened, so that its turn lasts only until this boot has finished. */
  awaitEndOfBoot(processes: TurnProcesses | undefined): boolean {
    if (processes?.untilBooted !== true) return false;
    return processes.untilReboot !== true || !processes.scope.startsWith(`${this.#bootId}/`);
  }

  /** Whether any of the processes is alive. Undefined (unknown) if they belong to another scope, or if none was recorded. */
  areRunning(processes: TurnProcesses | undefined): boolean | undefined {
    if (processes === undefined || !this.areOfThisScope(processes)) return undefined;
    // The holder has asked to keep the turn until the next boot, even after its processes exit.
    if (processes.untilReboot === true) return true;
    if (processes.ids.length === 0) return undefined;
    return this.idsOf(processes).some((id) => this.#isAlive(id));
  }

  /** Parses the recorded processes. Empty if they belong to another scope. */
  idsOf(processes: TurnProcesses): readonly ProcessId[] {
    if (!this.areOfThisScope(processes)) return [];
    return processes.ids.map((id) => {
      const [pid, startedAt = ''] = id.split('@');
      return { pid: Number(pid), startedAt };
    });
  }

  /** Whether the holder of a turn is still running. Undefined if that is unknown. */
  readonly isHolderRunning: IsRunning = ({ processes }) => {
    const areRunning = this.areRunning(processes);
    const isWatchedByRelay = processes?.isRelayed === true;
    // The recorded processes have exited, but their descendants may still be running, and only the relay knows those.
    if (areRunning === false && isWatchedByRelay) return undefined;
    return areRunning;
  };
}
