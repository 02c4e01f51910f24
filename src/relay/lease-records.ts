/**
 * Records on disk which programs declared which futures. A program can die while the relay is down, and its futures would never
 * be settled. The next relay process therefore checks which programs are still running, and resumes monitoring them.
 *
 * A lease is a local program's connection to the relay. If the program dies, the pending futures that it declared under the lease are
 * rejected.
 */
import { succeeds } from '../lib/values/index.ts';
import type { ProcessId } from '../orchestration/processes/index.ts';
import type { Host } from './host.ts';
import type { StateDirectory } from './state-directory.ts';

// The state directory has a record `lifeline/LEASE_ID` with each lease's program, and `promise/LEASE_ID/KEY` for each of its keys.
const programPrefix = 'lifeline/';
const keyPrefix = 'promise/';

/** The program that holds a lease. */
interface Program {
  /** Identifies the machine's boot. After a reboot, the program is known to be dead. */
  readonly bootId: string;
  /** Absent if the process could not be identified. */
  readonly holder?: ProcessId;
}

/** A lease that was opened with a previous relay process, and the pending keys that it owns. */
interface InheritedLease {
  readonly program: Program;
  readonly keys: Set<string>;
  /** How many of its keys are being declared by other programs. A key returns to this lease if that write is refused. */
  transfersPending: number;
}

/** How often the programs of inherited leases are checked. */
const pollMs = 1_000;

export class LeaseRecords {
  readonly #stateDirectory: StateDirectory;
  readonly #bootId: string;
  readonly #host: Host;
  /** By lease id. Their connections closed when the previous relay process exited. */
  readonly #inherited = new Map<string, InheritedLease>();

  constructor(state: StateDirectory, bootId: string, host: Host) {
    this.#host = host;
    this.#stateDirectory = state;
    this.#bootId = bootId;
  }

  async load(): Promise<void> {
    for await (const [id, program] of this.#stateDirectory.readAll(programPrefix))
      this.#inherited.set(id, { program: program as Program, keys: new Set(), transfersPending: 0 });
    for await (const [name] of this.#stateDirectory.readAll(keyPrefix)) {
      const id = name.slice(0, name.indexOf('/'));
      const key = name.slice(id.length + 1);
      this.#inherited.get(id)?.keys.add(key);
    }
  }

  /** Records a lease. Call it again once the holder's process is known. */
  open(id: string, holder?: ProcessId): void {
    const program: Program = { bootId: this.#bootId, ...(holder !== undefined && { holder }) };
    this.#stateDirectory.put(programPrefix + id, program);
  }

  add(id: string, key: string): void {
    this.#stateDirectory.put(`${keyPrefix}${id}/${key}`, true);
  }

  /** The key is being declared under a new lease. Removes it from inherited leases, and restores it if the declaration fails. */
  transfer(key: string, declarationSucceeds: () => Promise<boolean>): void {
    for (const [id, lease] of this.#inherited) {
      if (!lease.keys.has(key)) continue;
      this.remove(id, key);
      lease.transfersPending += 1;
      void declarationSucceeds().then((isTransferred) => {
        lease.transfersPending -= 1;
        if (isTransferred || !this.#inherited.has(id)) return;
        lease.keys.add(key);
        this.add(id, key);
      });
    }
  }

  remove(id: string, key: string): void {
    this.#inherited.get(id)?.keys.delete(key);
    this.#stateDirectory.remove(`${keyPrefix}${id}/${key}`);
  }

  /** Whether an inherited lease owns the key. */
  isInherited(key: string): boolean {
    return [...this.#inherited.values()].some(({ keys }) => keys.has(key));
  }

  /** Removes a settled or deleted key from all inherited leases. */
  removeFromInherited(key: string): void {
    for (const [id, { keys }] of this.#inherited) if (keys.has(key)) this.remove(id, key);
  }

  /** Deletes the records of a lease and of its remaining keys. */
  end(id: string, keys: Iterable<string>): void {
    for (const key of keys) this.remove(id, key);
    this.#inherited.delete(id);
    this.#stateDirectory.remove(programPrefix + id);
  }

  /** Releases an inherited lease without rejecting its keys. Returns false if the lease is not inherited. */
  releaseInherited(id: string): boolean {
    const lease = this.#inherited.get(id);
    if (lease !== undefined) this.end(id, lease.keys);
    return lease !== undefined;
  }

  /**
   * Polls the programs of inherited leases until none is left. Calls `rejectKeys` for each that has died, and retries if that
   * fails. The set that `rejectKeys` gets can shrink during the call, when a key is settled or transferred.
   */
  async watch(rejectKeys: (keys: ReadonlySet<string>) => Promise<void>, signal: AbortSignal): Promise<void> {
    while (this.#inherited.size > 0 && !signal.aborted) {
      for (const [id, lease] of this.#inherited) {
        const { program, keys } = lease;
        if (keys.size > 0) {
          const status = this.#statusOf(program);
          if (status === 'alive') continue;
          // A program whose status is unknown cannot be monitored. Its lease ends too, but its keys are not rejected.
          if (status === 'dead') {
            const wereRejected = await succeeds(rejectKeys(keys));
            if (!wereRejected) continue;
          }
        }
        // During a transfer the lease is kept, because the key may return to it.
        if (lease.transfersPending === 0 && !signal.aborted) this.end(id, keys);
      }
      await this.#host.sleep(pollMs, signal).catch(() => undefined);
    }
  }

  #statusOf({ bootId, holder }: Program): 'alive' | 'dead' | 'unknown' {
    if (bootId !== this.#bootId) return 'dead';
    if (holder === undefined) return 'unknown';
    return this.#host.isAlive(holder) ? 'alive' : 'dead';
  }
}
