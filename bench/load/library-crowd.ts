/** Agents with the client library, spread over several processes. */
import type { Credentials } from '../../src/lib/issuing/index.ts';
import { Crowd } from '../../test/agents/crowd.ts';
import type { ProcessCluster } from '../../test/support/process-cluster.ts';
import { LibraryFleet } from './library-fleet.ts';

/** Real agents have a machine each. With more in one process, they would mostly wait for each other. */
const agentsPerProcess = 500;

export class LibraryCrowd extends Crowd<LibraryFleet> {
  /** `first` is the number of the first agent. `endpoints` replace the servers' own. */
  constructor(
    cluster: ProcessCluster,
    authority: Credentials,
    first: number,
    agents: number,
    endpoints?: readonly string[],
  ) {
    super(LibraryFleet, cluster, { authority, first, agents, agentsPerProcess, endpoints });
  }

  /** Connects all agents, or about `count` of them, about `atOnce` at a time. Returns how many seconds that took. */
  async connect(atOnce = Infinity, count = Infinity): Promise<number> {
    const startMs = performance.now();
    const processes = this.processIds.length;
    await this.call('connect', Math.ceil(atOnce / processes), Math.ceil(count / processes));
    return (performance.now() - startMs) / 1000;
  }

  /** Resolves when every agent has been served, with the number that were reported as lost producers. */
  async countLost(): Promise<number> {
    return (await this.call('countLost')).reduce((sum, lost) => sum + lost, 0);
  }
}

/** Agents with default settings wait for ever, so a cluster that does not recover needs this limit. */
export const failAfter = (ms: number): Promise<never> =>
  new Promise((_, reject) => {
    setTimeout(() => reject(new Error(`not all agents were served within ${ms / 1000} s`)), ms).unref();
  });
