/**
 * Scenarios for bugs that need a sequence of events and then no further fault. Random faults rarely produce the sequence, and the next
 * one usually repairs the damage or exempts the node from a check.
 */
import type { Fault, FleetPlan, NodeFault, NodePlan, Plan, Workload } from '../plan.ts';
import { Random } from '../random.ts';
import { longGraceMs, usualRebootMs } from './node.ts';

interface Theme {
  readonly workload: Workload;
  readonly sessionGraceMs?: number;
  /** How long the faults of nodes continue after those of the servers. */
  readonly aloneMs: number;
  readonly serverFaults?: readonly Fault[];
  readonly nodeFaults?: readonly NodeFault[];
}

/** The healing of the cluster also ends cuts, so those of the nodes start later. */
const healedMs = 3000;
/** The first plan is running by then. */
const startMs = 4000;
const nodes = [0, 1, 2];

/** Relays exit while their programs wait for a turn, and stay down until the requests have been rejected. */
const missedTurns = (): Theme => ({
  workload: 'busy',
  aloneMs: 45_000,
  nodeFaults: nodes.map((node) => ({
    atMs: startMs,
    node,
    kind: 'kill_relay',
    forMs: 75_000,
    moment: { of: 'request', skips: 0, delayMs: 0 },
  })),
});

/** Relays accept writes while they reach no server, and are killed before they can send them. */
const queuedWrites = (random: Random): Theme => ({
  workload: 'busy',
  aloneMs: 15_000,
  nodeFaults: nodes.flatMap((node): readonly NodeFault[] => [
    { atMs: startMs, node, kind: 'cut', forMs: 12_000 },
    { atMs: startMs + random.whole(6000, 11_000), node, kind: 'kill_relay', forMs: 500 },
  ]),
});

/** All servers are down while healthy nodes finish their work, until long after its timeout. */
const outages = (random: Random): Theme => {
  const [upMs, downMs] = [15_000, 90_000];
  return {
    workload: 'busy',
    aloneMs: 0,
    serverFaults: [0, 1].map((before) => ({
      atMs: before * (upMs + downMs) + random.whole(upMs - 3000, upMs),
      kind: 'crash_all',
      downMs,
      keepSome: true,
    })),
  };
};

/** Relays lose their sessions while their work continues, and then the run ends. */
const lostNodes = (random: Random): Theme => ({
  workload: 'endless',
  sessionGraceMs: 2000,
  aloneMs: 20_000,
  nodeFaults: nodes.slice(1).map((node) => ({
    atMs: random.whole(0, 10_000),
    node,
    kind: 'kill_relay',
    forMs: random.whole(3000, 6000),
    moment: { of: 'claim', skips: 0, delayMs: 500 },
  })),
});

const lateOrders = (): Theme => ({ workload: 'regretted', aloneMs: 10_000 });

/** Relays are killed while several orders run on their nodes, and the next relay must find and count them all. */
const parallelOrders = (random: Random): Theme => ({
  workload: 'parallel',
  aloneMs: 25_000,
  nodeFaults: Array.from({ length: 8 }, (_, before) => ({
    atMs: startMs + before * 2500 + random.whole(0, 2000),
    node: random.pick(nodes),
    kind: random.pick(['kill_relay', 'kill_relay', 'stop_relay', 'kill_work', 'cut'] as const),
    forMs: random.whole(50, 1000),
  })),
});

const themes = [missedTurns, queuedWrites, outages, lostNodes, lateOrders];

/** Undefined for most seeds. */
export const withTheme = (drawn: Plan): Plan | undefined => {
  const random = new Random(drawn.seed, 'theme of the fleet');
  const isThemed = random.chance(0.2);
  if (!isThemed && !random.chance(0.06)) return undefined;
  const theme = (isThemed ? random.pick(themes) : parallelOrders)(random);
  const { workload, sessionGraceMs = longGraceMs, aloneMs, serverFaults = [], nodeFaults = [] } = theme;
  const node: NodePlan = {
    wallOffsetMs: 0,
    sessionGraceMs,
    queueEntriesMax: 10_000,
    meanRebootMs: usualRebootMs,
  };
  const fleet: FleetPlan = {
    nodes: nodes.map(() => node),
    faults: nodeFaults,
    aloneMs,
    workload,
    isWatched: false,
    hasSchedule: false,
  };
  const endsMs = serverFaults.map((fault) => fault.atMs + ('downMs' in fault ? fault.downMs : 0));
  const durationMs = Math.max(healedMs, ...endsMs);
  return { ...drawn, network: { ...drawn.network, loss: 0 }, faults: serverFaults, durationMs, fleet };
};
