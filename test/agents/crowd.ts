/** A crowd: fleets of one kind, each in a process of its own. */
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { loadProfile } from '../../src/client/index.ts';
import type { Credentials } from '../../src/lib/issuing/index.ts';
import type { ProcessCluster } from '../support/process-cluster.ts';
import { ProcessObject, type ArgumentsOf, type MethodOf, type ResultOf } from '../support/process-object.ts';
import type { FleetOptions } from './fleet.ts';

/** A class that decides what a fleet's agents do. Its methods take and return plain data. The module at `url` exports it by its name. */
interface FleetKind<Fleet> {
  readonly url: string;
  new (options: FleetOptions): Fleet;
}

export interface CrowdOptions {
  readonly authority: Credentials;
  /** The number of the first agent. */
  readonly first?: number;
  readonly agents: number;
  readonly agentsPerProcess: number;
  /** Default: those of the servers. */
  readonly endpoints?: readonly string[] | undefined;
}

interface FleetHandle {
  readonly processId: number;
  call(method: PropertyKey, ...args: unknown[]): Promise<unknown>;
  close(): Promise<unknown>;
}

const openFleet = <Fleet extends object>(kind: FleetKind<Fleet>, options: FleetOptions): FleetHandle => {
  const worker = fileURLToPath(new URL('crowd-worker.js', import.meta.url));
  if (kind.url.endsWith('.js'))
    return new ProcessObject<Fleet, FleetOptions>(
      'a process of agents',
      worker,
      [kind.url, kind.name],
      options,
    );
  // Tests run from the TypeScript sources, which Node.js cannot start by itself. There the fleet stays in this process, and needs a `close`.
  const fleet = new kind(options);
  const call = async (method: PropertyKey, ...args: unknown[]): Promise<unknown> =>
    Reflect.apply(Reflect.get(fleet, method) as () => unknown, fleet, args);
  return { processId: process.pid, call, close: () => call('close') };
};

export class Crowd<Fleet extends object> {
  readonly #fleets: FleetHandle[] = [];

  constructor(kind: FleetKind<Fleet>, cluster: ProcessCluster, options: CrowdOptions) {
    const { authority, first: firstOfAll = 0, agents, agentsPerProcess } = options;
    const { endpoints: ofServers, ca } = loadProfile(cluster.path('admin.yaml'));
    const endpoints = options.endpoints ?? ofServers;
    for (let first = firstOfAll; first < firstOfAll + agents; first += agentsPerProcess) {
      const end = Math.min(first + agentsPerProcess, firstOfAll + agents);
      // One address has only 28,000 ports.
      const localAddress = `127.0.1.${this.#fleets.length + 1}`;
      this.#fleets.push(openFleet(kind, { first, end, endpoints, ca, authority, localAddress }));
    }
  }

  get processIds(): readonly number[] {
    return this.#fleets.map(({ processId }) => processId);
  }

  /** Calls the method in every process. */
  async call<Name extends MethodOf<Fleet>>(
    method: Name,
    ...args: ArgumentsOf<Fleet, Name>
  ): Promise<ResultOf<Fleet, Name>[]> {
    const results = await Promise.all(this.#fleets.map((fleet) => fleet.call(method, ...args)));
    return results as ResultOf<Fleet, Name>[];
  }

  async close(): Promise<void> {
    await Promise.all(this.#fleets.map((fleet) => fleet.close()));
  }
}
