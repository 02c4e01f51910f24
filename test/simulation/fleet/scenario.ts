/** Draws nodes with relays, and their faults, for some of the simulated runs. */
import type { Fault, FleetPlan, NodeFault, NodePlan, Plan } from '../plan.ts';
import { Random, weighted } from '../random.ts';
import { longGraceMs, usualRebootMs } from './node.ts';
import { drawTheme, withTheme } from './themes.ts';

const weights: readonly (readonly [kind: NodeFault['kind'], weight: number])[] = [
  ['kill_relay', 5],
  ['stop_relay', 2],
  ['power_off', 3],
  ['kill_work', 1],
  ['cut', 5],
  ['fill_disk', 2],
  ['lose_directory', 1],
  ['copy_directory', 4],
];

/** Longer than the minute for which a silent node keeps its place in a step. */
const longMs = 75_000;
/** The slice and the mutations rely on the scenarios of the first seeds. */
const seedsWithoutLoops = 100;

/** Only runs in which no policies take rights away have nodes. */
export const withFleet = (drawn: Plan): Plan => {
  const random = new Random(drawn.seed, 'planned runs');
  const changesAccess = drawn.faults.some(({ kind }) =>
    ['apply_policies', 'revoke', 'restore'].includes(kind),
  );
  if (changesAccess || drawn.soleConnections === true || drawn.dependents !== undefined) return drawn;
  if (!random.chance(0.8)) return drawn;
  const nodes = random.whole(2, 3);
  return withNodes(random.chance(0.5) ? withOutages(drawn) : drawn, nodes, 0);
};

/** The nodes continue for minutes after the cluster is healed, so that the long timeouts of plans and sessions are reached. */
export const withLongFleet = (drawn: Plan): Plan => {
  const random = new Random(drawn.seed, 'long fleet');
  const nodes = random.whole(2, 4);
  if (random.chance(0.05)) return withWrongBootClock(drawn, nodes);
  if (new Random(drawn.seed, 'dead member').chance(0.06)) return withDeadMember(drawn);
  const theme = drawTheme(drawn.seed);
  if (theme !== undefined) return withTheme(drawn, theme);
  const plan = withNodes(
    random.chance(0.15) ? withOutages(drawn) : drawn,
    nodes,
    random.pick([10_000, 30_000, 30_000, 130_000]),
  );
  const restore = { saveAfterMs: random.whole(1000, 6000), loseAfterMs: random.pick([0, 500, 3000]) };
  const hasReruns = drawn.seed % 6 === 1;
  const hasLoops =
    !hasReruns && drawn.seed > seedsWithoutLoops && new Random(drawn.seed, 'loops').chance(0.3);
  const fleet: FleetPlan = { ...plan.fleet, hasReruns, ...(hasLoops && { workload: 'loops' }) };
  return { ...plan, fleet: random.chance(0.4) ? { ...fleet, restore } : fleet };
};

/** In a healthy cluster, one of three nodes dies for minutes while they are taken down one at a time. */
const withDeadMember = (drawn: Plan): Plan => {
  const network = { ...drawn.network, loss: 0 };
  const plan = withNodes({ ...drawn, network, faults: [], durationMs: 4000 }, 3, 90_000);
  const nodes = plan.fleet.nodes.map((node) => ({ ...node, meanRebootMs: usualRebootMs }));
  const death: NodeFault = { atMs: 5000, node: drawn.seed % 2, kind: 'power_off', forMs: 300_000 };
  return { ...plan, fleet: { ...plan.fleet, nodes, faults: [death], workload: 'rolling' } };
};

/** All servers are off for a while. Two come back first, and the clock of one is wrong for some seconds. */
const withWrongBootClock = (drawn: Plan, nodes: number): Plan => {
  const offMs = 3000;
  const onMs = offMs + 30_000;
  const rightMs = onMs + 5000;
  const hourMs = 3_600_000;
  const servers = drawn.servers.map((server) => ({ ...server, wallOffsetMs: 0, clockRate: 1 }));
  const crashes = servers.map((_, at): Fault => {
    const downMs = (at < 2 ? onMs : rightMs) - offMs;
    return { atMs: offMs, kind: 'crash', target: at + 1, downMs, silent: false, keepSome: true };
  });
  const faults: readonly Fault[] = [
    ...crashes,
    { atMs: onMs - 1, kind: 'clock_jump', target: 1, byMs: -hourMs },
    { atMs: rightMs, kind: 'clock_jump', target: 1, byMs: hourMs },
  ];
  const network = { ...drawn.network, loss: 0 };
  const plan = withNodes({ ...drawn, servers, network, faults, durationMs: rightMs + 30_000 }, nodes, 0);
  return { ...plan, fleet: { ...plan.fleet, clocksRightFromMs: rightMs + 5000 } };
};

const withNodes = (plan: Plan, count: number, aloneMs: number): Plan & { readonly fleet: FleetPlan } => {
  const random = new Random(plan.seed, 'fleet');
  const nodes = Array.from({ length: count }, () => drawNode(random));
  const faults = [
    ...drawNodeFaults(random, count, plan.durationMs + aloneMs),
    ...drawElections(random, plan.durationMs, aloneMs),
  ];
  return {
    ...plan,
    fleet: {
      nodes,
      faults,
      aloneMs,
      isWatched: random.chance(0.6),
      hasSchedule: random.chance(0.5),
      hasRequests: random.chance(0.3),
    },
  };
};

const drawNode = (random: Random): NodePlan => ({
  wallOffsetMs: random.pick([0, 0, 0, -3_600_000, 3_600_000]),
  sessionGraceMs: random.pick([2000, 20_000, longGraceMs, longGraceMs]),
  queueEntriesMax: random.pick([2, 10_000]),
  meanRebootMs: random.chance(0.1) ? 300_000 : usualRebootMs,
});

const drawMoment = (random: Random): NonNullable<NodeFault['moment']> =>
  random.chance(0.5)
    ? { of: 'claim', skips: 0, delayMs: 0 }
    : { of: 'record', skips: random.whole(0, 3), delayMs: random.pick([0, 0, 5, 20]) };

const drawNodeFaults = (random: Random, nodes: number, untilMs: number): readonly NodeFault[] => {
  const kinds = weights.filter(() => random.chance(0.5));
  const meanMs = random.pick([1500, 4000, 10_000]);
  const longShare = random.pick([0, 0.1]);
  const faults: NodeFault[] = [];
  for (let atMs = 0; kinds.length > 0;) {
    atMs += Math.ceil(random.exponential(meanMs));
    if (atMs >= untilMs) break;
    faults.push({
      atMs,
      node: random.whole(0, nodes - 1),
      kind: weighted(random, kinds),
      forMs: random.chance(longShare) ? longMs : Math.ceil(random.exponential(random.pick([500, 4000]))),
      ...(random.chance(0.6) && { moment: drawMoment(random) }),
    });
  }
  return faults;
};

/** One leader after the other crashes. */
const drawElections = (random: Random, fromMs: number, forMs: number): readonly NodeFault[] => {
  if (!random.chance(0.4)) return [];
  const everyMs = random.pick([8000, 75_000]);
  return Array.from({ length: Math.floor(forMs / everyMs) }, (_, before) => ({
    atMs: fromMs + before * everyMs + random.whole(1000, everyMs / 2),
    node: 0,
    kind: 'elect',
    forMs: 500,
  }));
};

/** At the end, all servers are away again and again: so long that the time of whatever the nodes do is over. */
const withOutages = (drawn: Plan): Plan => {
  const upMs = 3000;
  const downMs = 90_000;
  const outages = Array.from({ length: 3 }, (_, before): Fault => {
    const atMs = drawn.durationMs + upMs + before * (upMs + downMs);
    return { atMs, kind: 'crash_all', downMs, keepSome: true };
  });
  return {
    ...drawn,
    durationMs: drawn.durationMs + outages.length * (upMs + downMs),
    faults: [...drawn.faults, ...outages],
  };
};
