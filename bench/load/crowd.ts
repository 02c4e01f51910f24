/** Agents with the client library, spread over several processes. */
import { fileURLToPath } from 'node:url';
import { loadProfile } from '../../src/client/index.ts';
import type { Credentials } from '../../src/lib/issuing/index.ts';
import type { ProcessCluster } from '../../test/support/process-cluster.ts';
import { ProcessObject } from '../../test/support/process-object.ts';
import type { ArgumentsOf, MethodOf, ResultOf } from '../../test/support/process-object.ts';
import type { LibraryFleet, LibraryFleetOptions } from './library-fleet.ts';

/** Real agents have a machine each. With more in one process, they would mostly wait for each other. */
const agentsPerProcess = 500;

export class Crowd {
  readonly #fleets: ProcessObject<LibraryFleet, LibraryFleetOptions>[] = [];

  /** `first` is the number of the first agent. */
  constructor(cluster: ProcessCluster, authority: Credentials, first: number, agents: number) {
    const { endpoints, ca } = loadProfile(cluster.path('admin.yaml'));
    const worker = fileURLToPath(new URL('library-fleet-worker.js', import.meta.url));
    for (let done = 0; done < agents; done += agentsPerProcess) {
      const share = { first: first + done, agents: Math.min(agentsPerProcess, agents - done) };
      this.#fleets.push(
        new ProcessObject('a process of agents', worker, [], { endpoints, ca, authority, ...share }),
      );
    }
  }

  /** Calls the method in every process. */
  call<Name extends MethodOf<LibraryFleet>>(
    method: Name,
    ...args: ArgumentsOf<LibraryFleet, Name>
  ): Promise<ResultOf<LibraryFleet, Name>[]> {
    return Promise.all(this.#fleets.map((fleet) => fleet.call(method, ...args)));
  }

  /** Connects all agents, or about `count` of them, about `atOnce` at a time. Returns how many seconds that took. */
  async connect(atOnce = Infinity, count = Infinity): Promise<number> {
    const startMs = performance.now();
    await this.call(
      'connect',
      Math.ceil(atOnce / this.#fleets.length),
      Math.ceil(count / this.#fleets.length),
    );
    return (performance.now() - startMs) / 1000;
  }

  /** Resolves when every agent has been served, with the number that were reported as lost producers. */
  async countLost(): Promise<number> {
    return (await this.call('countLost')).reduce((sum, lost) => sum + lost, 0);
  }

  async close(): Promise<void> {
    await Promise.all(this.#fleets.map((fleet) => fleet.close()));
  }
}

/** Agents with default settings wait for ever, so a cluster that does not recover needs this limit. */
export const failAfter = (ms: number): Promise<never> =>
  new Promise((_, reject) => {
    setTimeout(() => reject(new Error(`not all agents were served within ${ms / 1000} s`)), ms).unref();
  });
