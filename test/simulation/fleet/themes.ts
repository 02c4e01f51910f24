/**
 * Scenarios for bugs that need a sequence of events and then no further fault. Random faults rarely produce the sequence, and the next
 * one usually repairs the damage or exempts the node from a check.
 */
import type { Fault, FleetPlan, NodeFault, NodePlan, Plan, ScriptedRun, Workload } from '../plan.ts';
import { Random } from '../random.ts';
import { turnName } from '../turn-takers.ts';
import { longGraceMs, usualRebootMs } from './node.ts';
import { endlessCommand, safeCommand } from './work.ts';

interface Theme {
  readonly workload: Workload | ScriptedRun;
  readonly sessionGraceMs?: number;
  readonly hasSchedule?: boolean;
  readonly hasSecondRuns?: true;
  readonly rebootsInTurns?: true;
  readonly meanRebootMs?: number;
  /** For each node. */
  readonly meanBootMs?: readonly (number | 'hangs')[];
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

/** All nodes have published their records by then. */
const deathMs = 8000;
/** The servers have noticed by then that a node died at `deathMs`. */
const noticedMs = deathMs + 60_000;

const powerOff = (node: number, atMs: number, untilMs: number): NodeFault => ({
  atMs,
  node,
  kind: 'power_off',
  forMs: untilMs - atMs,
});

/** The first member is dead when a rolling step starts that has room for two. */
const deadFirstMember = (): Theme => ({
  workload: { atMs: noticedMs, steps: [{ name: 'roll', reboot: true, concurrency: 2 }] },
  aloneMs: noticedMs + 5000,
  nodeFaults: [powerOff(0, deathMs, noticedMs + 5000)],
});

/** A member is dead when it gets its order. By the time that it returns, another one has died. */
const lateMember = (keywords: Readonly<Record<string, unknown>>): Theme => {
  const returnMs = noticedMs + 20_000;
  return {
    workload: { atMs: deathMs + 1000, steps: [{ name: 'roll', reboot: true, concurrency: 1, ...keywords }] },
    aloneMs: returnMs + 10_000,
    nodeFaults: [powerOff(0, deathMs, returnMs), powerOff(2, deathMs + 2000, returnMs + 10_000)],
  };
};

/** An order for a dead node must time out while nothing changes but the turn that a later step needs. */
const busyTurn = (): Theme => ({
  workload: {
    atMs: noticedMs,
    steps: [
      { name: 'prepare', command: safeCommand, begin_within: '30s' },
      { name: 'roll', command: safeCommand, turn: turnName, wait_for_all: true },
    ],
  },
  aloneMs: noticedMs + 50_000,
  nodeFaults: [powerOff(0, deathMs, noticedMs + 50_000)],
});

/** Orders are lost in their turn and keep running, while the programs of their nodes want to repair and release it. */
const leftoverWork = (random: Random): Theme => ({
  workload: {
    atMs: startMs,
    steps: [{ name: 'roll', command: endlessCommand, turn: turnName, timeout: '20s', max_failures: 2 }],
  },
  sessionGraceMs: 2000,
  aloneMs: 90_000,
  nodeFaults: nodes.map((node) => ({
    atMs: 0,
    node,
    kind: random.pick(['kill_relay', 'lose_directory'] as const),
    forMs: 4000,
    moment: { of: 'claim', skips: 0, delayMs: 500 },
  })),
});

/** Programs wait for the turn behind a plan. Their nodes then lose power and their state directories, and no later program asks for it. */
const forgottenHolders = (random: Random): Theme => {
  const lossMs = startMs + random.whole(15_000, 18_000);
  return {
    workload: {
      atMs: startMs,
      steps: [{ name: 'roll', command: endlessCommand, turn: turnName, timeout: '20s', max_failures: 2 }],
    },
    aloneMs: lossMs - healedMs + 500,
    nodeFaults: nodes.flatMap((node): readonly NodeFault[] => [
      powerOff(node, lossMs, lossMs + 1000),
      { atMs: lossMs + 1, node, kind: 'lose_directory', forMs: 1000 },
    ]),
  };
};

/** Boots take long, and one may hang, while a plan or the programs of the nodes reboot one machine at a time. Relays are killed meanwhile. */
const slowBoots = (random: Random): Theme => {
  const reboot = { name: 'roll', reboot: { back_within: '30s' }, concurrency: 1 };
  const look = { name: 'look', command: safeCommand };
  // With `look`, the programs reboot. A plan with a turn would repair a node that has kept it.
  const step = random.pick([reboot, { ...reboot, check: { command: safeCommand } }, look]);
  const hanging = random.whole(0, nodes.length);
  return {
    workload: { atMs: startMs, steps: [step] },
    aloneMs: 70_000,
    meanBootMs: nodes.map((node) => (node === hanging ? 'hangs' : 4000)),
    nodeFaults: nodes.map((node) => ({
      atMs: startMs + random.whole(2000, 20_000),
      node,
      kind: 'kill_relay',
      forMs: 1000,
    })),
    ...(step === look && { rebootsInTurns: true }),
  };
};

/** A machine does not come back from its reboot, and the leader is replaced half-way through `back_within`. */
const electionDuringReboot = (random: Random): Theme => ({
  workload: { atMs: startMs, steps: [{ name: 'roll', reboot: { back_within: '100s' }, concurrency: 1 }] },
  aloneMs: 160_000,
  meanRebootMs: 100_000_000,
  nodeFaults: [{ atMs: startMs + random.whole(40_000, 55_000), node: 0, kind: 'elect', forMs: 1000 }],
});

/** Relays lose their state directories with an order in progress, whose time limit outlasts the simulation. */
const forgottenOrders = (random: Random): Theme => {
  const work = random.pick([
    { command: safeCommand, timeout: '1h', check: { command: safeCommand } },
    { reboot: { back_within: '1h' }, timeout: '1h' },
  ]);
  return {
    workload: { atMs: startMs, steps: [{ name: 'roll', ...work, turn: turnName, max_failures: 2 }] },
    aloneMs: 30_000,
    nodeFaults: nodes.map((node) => ({
      atMs: 0,
      node,
      kind: 'lose_directory',
      forMs: 1000,
      moment: { of: 'claim', skips: random.whole(0, 3), delayMs: random.whole(0, 100) },
    })),
  };
};

/** Nodes claim their orders within the window, and get the answers only after it has closed. */
const lateClaims = (random: Random): Theme => ({
  workload: { atMs: deathMs, windowMs: 4000, steps: [{ name: 'all', command: safeCommand }] },
  aloneMs: 25_000,
  nodeFaults: nodes.map((node) => ({
    atMs: 0,
    node,
    kind: 'cut',
    forMs: random.whole(6000, 10_000),
    moment: { of: 'claim', skips: 0, delayMs: 0 },
  })),
});

/** Leaders crash, and now and then a relay, just when a node of a loop starts or finishes an order. The operator cancels and resumes. */
const interruptedLoops = (random: Random): Theme => ({
  workload: 'loops',
  hasSchedule: random.chance(0.3),
  aloneMs: 70_000,
  nodeFaults: Array.from({ length: 10 }, (_, before) => ({
    atMs: startMs + before * 6500,
    node: random.pick(nodes),
    kind: random.pick(['elect', 'elect', 'elect', 'kill_relay', 'cut'] as const),
    forMs: random.whole(200, 2000),
    moment: {
      of: random.pick(['claim', 'record'] as const),
      skips: random.whole(0, 3),
      delayMs: random.pick([0, 5, 20]),
    },
  })),
});

/** Orders wait behind long work of their own run, for longer than their `begin_within`. */
const busyNodes = (): Theme => ({
  workload: {
    atMs: startMs,
    steps: [
      { name: 'long', command: endlessCommand, timeout: '30s' },
      { name: 'drain', command: safeCommand, require: [], concurrency: 1, begin_within: '10s' },
    ],
  },
  aloneMs: 45_000,
});

/** A loop with `always` fails on each node that it takes. */
const failingCleanupLoop = (): Theme => ({
  workload: {
    atMs: startMs,
    steps: [
      { name: 'update', command: safeCommand },
      { name: 'back', plan: 'one', for_each: { node: '$nodes' }, always: true },
    ],
    loopSteps: [{ name: 'downgrade', command: endlessCommand, targets: '$node', timeout: '1s' }],
  },
  aloneMs: 15_000,
});

/** The faults of `interruptedLoops`, while several people and schedules start one plan. In most seeds, a node is also offline for long. */
const secondRuns = (random: Random): Theme => {
  const { nodeFaults = [], ...theme } = interruptedLoops(random);
  const kind = random.pick(['cut', 'kill_relay'] as const);
  const outage = { atMs: startMs + random.whole(0, 30_000), node: random.pick(nodes), kind, forMs: 25_000 };
  // After an election, orders wait for their nodes to reconnect, so some of these seeds have none.
  const others = random.chance(0.5) ? nodeFaults : nodeFaults.filter((fault) => fault.kind !== 'elect');
  return {
    ...theme,
    nodeFaults: random.chance(0.7) ? [...others, outage] : nodeFaults,
    workload: { atMs: startMs, steps: [{ name: 'all', command: safeCommand }] },
    hasSchedule: false,
    hasSecondRuns: true,
  };
};

const themes = {
  'missed-turns': missedTurns,
  'queued-writes': queuedWrites,
  outages,
  'lost-nodes': lostNodes,
  'late-orders': lateOrders,
  'parallel-orders': parallelOrders,
  'dead-first-member': deadFirstMember,
  'late-member': () => lateMember({}),
  'late-retry': () => lateMember({ begin_within: '30s', tries: 2, try_sleep: '50s' }),
  'busy-turn': busyTurn,
  'leftover-work': leftoverWork,
  'forgotten-holders': forgottenHolders,
  'forgotten-orders': forgottenOrders,
  'late-claims': lateClaims,
  'interrupted-loops': interruptedLoops,
  'busy-nodes': busyNodes,
  'failing-cleanup-loop': failingCleanupLoop,
  'second-runs': secondRuns,
  'slow-boots': slowBoots,
  'election-during-reboot': electionDuringReboot,
} satisfies Record<string, (random: Random) => Theme>;

export type FleetTheme = keyof typeof themes;
export const fleetThemes = Object.keys(themes) as readonly FleetTheme[];

/** Each group takes its share of the seeds that the earlier ones leave. Append new groups, so that other seeds keep their scenarios. */
const shares: readonly (readonly [share: number, themes: readonly FleetTheme[]])[] = [
  [0.2, ['missed-turns', 'queued-writes', 'outages', 'lost-nodes', 'late-orders']],
  [0.06, ['parallel-orders']],
  [0.06, ['dead-first-member', 'late-member', 'late-retry', 'busy-turn']],
  [0.03, ['leftover-work']],
  [0.02, ['forgotten-holders']],
  [0.02, ['forgotten-orders']],
  [0.02, ['late-claims']],
  [0.05, ['interrupted-loops']],
  [0.05, ['second-runs']],
  [0.02, ['slow-boots']],
];

/** Undefined for most seeds. */
export const drawTheme = (seed: number): FleetTheme | undefined => {
  const random = new Random(seed, 'theme of the fleet');
  const group = shares.find(([share]) => random.chance(share));
  return group && random.pick(group[1]);
};

export const withTheme = (drawn: Plan, name: FleetTheme): Plan => {
  const theme = themes[name](new Random(drawn.seed, name));
  const { workload, sessionGraceMs = longGraceMs, aloneMs, serverFaults = [], nodeFaults = [] } = theme;
  const node: NodePlan = {
    wallOffsetMs: 0,
    sessionGraceMs,
    queueEntriesMax: 10_000,
    meanRebootMs: theme.meanRebootMs ?? usualRebootMs,
  };
  const fleet: FleetPlan = {
    nodes: theme.meanBootMs?.map((meanBootMs) => ({ ...node, meanBootMs })) ?? nodes.map(() => node),
    faults: nodeFaults,
    aloneMs,
    workload,
    isWatched: false,
    hasSchedule: theme.hasSchedule === true,
    ...(theme.rebootsInTurns && { rebootsInTurns: true }),
    ...(theme.hasSecondRuns && { hasSecondRuns: true }),
  };
  const endsMs = serverFaults.map((fault) => fault.atMs + ('downMs' in fault ? fault.downMs : 0));
  const durationMs = Math.max(healedMs, ...endsMs);
  return { ...drawn, network: { ...drawn.network, loss: 0 }, faults: serverFaults, durationMs, fleet };
};
