/** Changes the servers' lists of members as Puppet runs do: one machine at a time, with a server's position as its id. */
import type { MemberDescription } from '../../src/store/server/index.ts';
import type { Machine, MachineMember } from './machine.ts';
import type { Fault } from './plan.ts';

export const placesMax = 5;

interface ListsWorld {
  readonly machines: readonly Machine[];
  readonly firstServers: number;
  readonly describe: (place: number) => Omit<MachineMember, 'id' | 'join'>;
  readonly addMachine: (member: MachineMember) => Machine;
}

export class ServerLists {
  readonly #world: ListsWorld;
  #hasChanged = false;
  /** The servers in the last list, which all machines get at the healing. */
  expectedVoters: readonly number[] = [];

  constructor(world: ListsWorld) {
    this.#world = world;
  }

  #listOf(places: readonly number[]): readonly MemberDescription[] {
    return places.map((place, at) => {
      const { name, peersAddress, agentsUrl } = this.#world.describe(place);
      return { id: at + 1, name, peersAddress, agentsUrl };
    });
  }

  /** Returns whether the machine got the list. */
  change({
    place,
    places,
    restarts,
  }: Omit<Extract<Fault, { kind: 'change_list' }>, 'atMs' | 'kind'>): boolean {
    const { machines, describe, addMachine } = this.#world;
    const id = places.indexOf(place) + 1;
    const existing = machines.find(({ member }) => member.place === place || member.id === id);
    // The module does not renumber a server, and the simulated network has one server for each id.
    if (existing !== undefined && (existing.id !== id || existing.member.place !== place)) return false;
    // An empty server that is told that it is alone has nobody to ask.
    const lastIndex = existing?.process?.server.inspect().raft.status().lastIndex ?? 0;
    if (places.length === 1 && lastIndex === 0) return false;
    const machine = existing ?? addMachine({ ...describe(place), id, join: false });
    this.#hasChanged = true;
    machine.listed = this.#listOf(places);
    if (existing === undefined) machine.start();
    else if (!restarts || !machine.stop(200, () => machine.start())) this.#reload(machine);
    return true;
  }

  /** A process that is starting reads the list by itself. */
  #reload({ process, listed }: Machine): void {
    if (listed !== undefined) process?.server.listChanged(listed);
  }

  /** Gives every machine the same list, with all machines that exist, and sets up those that it needs between them. */
  heal(): void {
    if (!this.#hasChanged) return;
    const { machines, firstServers } = this.#world;
    const unused = Array.from({ length: placesMax }, (_, at) => at + 1).filter(
      (place) => !machines.some(({ member }) => member.place === place),
    );
    const lengths = machines.map(({ listed }) => listed?.length ?? firstServers);
    const places = Array.from(
      { length: Math.max(...lengths, ...machines.map(({ id }) => id)) },
      (_, at) => machines.find(({ id }) => id === at + 1)?.member.place ?? unused.shift() ?? 0,
    );
    for (const place of places) this.change({ place, places, restarts: false });
    this.expectedVoters = places.map((_, at) => at + 1);
  }
}
