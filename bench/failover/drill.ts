/** Takes new agents and relays through one fault of one server. */
import assert from 'node:assert/strict';
import { sleep } from '../../test/support/process-cluster.ts';
import { Load, type Agent } from './load.ts';
import { Cleanup, ids, inject, seconds, victimOf, type Outcome, type Row } from './machines.ts';
import type { Connection, Site } from './site.ts';

export interface DrillOptions {
  readonly agents: number;
  /** The shortest duration of the fault. It always lasts until every agent has been served. */
  readonly holdMs: number;
}

/** By the table's column. */
type Groups = Readonly<Record<string, readonly Agent[]>>;

const attemptsMax = 5;
let loads = 0;

const connectElsewhere = async (site: Site, victim: number, cleanup: Cleanup): Promise<Connection> => {
  for (;;) {
    const connection = await site.connectAdmin(cleanup);
    if ((await connection.server()) !== `server-${victim}`) return connection;
  }
};

/** Connects one group after the other, so that a balancer spreads each of them. */
const populate = async (
  site: Site,
  victim: number,
  agents: number,
  cleanup: Cleanup,
): Promise<{ readonly load: Load; readonly groups: Groups }> => {
  loads += 1;
  const relays = (group: string): Promise<Connection[]> =>
    Promise.all(ids.map((id) => site.startRelay(`relay${loads}-${group}${id}`, id, cleanup)));
  const [busyRelays, idleRelays] = [await relays('busy'), await relays('idle')];
  const clients = await site.connectFleet(agents, cleanup);
  const [busy, idle] = [clients.slice(0, Math.ceil(agents / 2)), clients.slice(Math.ceil(agents / 2))];
  const load = new Load(`load${loads}`, await connectElsewhere(site, victim, cleanup));
  cleanup.add(() => load.close());
  const groups = {
    'In flight': await Promise.all(busy.map((one, at) => load.add(one, at % 2 === 0 ? 'writes' : 'reads'))),
    Waiting: await Promise.all(idle.map((one, at) => load.add(one, at % 2 === 0 ? 'awaits' : 'subscribes'))),
    'Relay, in flight': await Promise.all(busyRelays.map((one) => load.add(one, 'writes'))),
    'Relay, waiting': await Promise.all(
      idleRelays.flatMap((one) => [load.add(one, 'awaits'), load.add(one, 'subscribes')]),
    ),
  };
  return { load, groups };
};

const isEachGroupOn = async (groups: Groups, victim: number): Promise<boolean> => {
  for (const agents of Object.values(groups))
    if (!(await Promise.all(agents.map((agent) => agent.server()))).includes(`server-${victim}`))
      return false;
  return true;
};

const timeToServe = (agents: readonly Agent[], faultAtMs: number): string => {
  if (agents.some(({ completedAtMs }) => !completedAtMs.has('held'))) return 'never';
  const times = agents.flatMap(({ completedAtMs, stalledUntilMs }) => [
    completedAtMs.get('fault') ?? Infinity,
    stalledUntilMs,
  ]);
  return seconds(Math.max(...times) - faultAtMs);
};

/** Undefined if the fault would miss a group, or if the leader has changed meanwhile. */
const attempt = async (
  site: Site,
  row: Row,
  options: DrillOptions,
  cleanup: Cleanup,
): Promise<Outcome | undefined> => {
  await site.ready();
  const leader = await site.cluster.someLeader();
  const victim = victimOf(row, leader);
  const machine = site.machines.get(victim);
  assert(machine !== undefined);
  const { load, groups } = await populate(site, victim, options.agents, cleanup);
  await load.serveAll('before');
  if (load.violations.length > 0) return { cells: {}, violations: [...load.violations] };
  if (!(await isEachGroupOn(groups, victim)) || (await site.cluster.leader()) !== leader) return undefined;

  const faultAtMs = performance.now();
  const heal = await inject[row.fault](machine);
  await Promise.all([load.serveAll('fault'), sleep(options.holdMs)]);
  if (load.agents.every(({ completedAtMs }) => completedAtMs.has('fault'))) await load.serveAll('held');
  const cells = Object.fromEntries(
    Object.entries(groups).map(([column, agents]) => [column, timeToServe(agents, faultAtMs)]),
  );
  await heal();
  await site.ready();
  await load.serveAll('healed');
  await load.finish();
  return { cells, violations: [...load.violations] };
};

export const drill = async (site: Site, row: Row, options: DrillOptions): Promise<Outcome> => {
  for (let count = 0; count < attemptsMax; count += 1) {
    const cleanup = new Cleanup();
    try {
      const outcome = await attempt(site, row, options, cleanup);
      if (outcome !== undefined) return outcome;
    } finally {
      await cleanup.run();
    }
  }
  const problem = `in ${attemptsMax} attempts, the leader changed or the ${row.role} lacked a kind of agent: use more agents or a quieter machine`;
  return { cells: {}, violations: [problem] };
};
