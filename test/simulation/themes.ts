/**
 * Some runs have a theme: several events that are only dangerous together, in a certain order. Random faults alone would
 * rarely produce them. Themes have their own random stream, so they do not change the other runs.
 */
import type { Fault, Plan, ServerPlan, StoreTheme, Target } from './plan.ts';
import { Random, weighted } from './random.ts';
import { placesMax } from './server-lists.ts';
import { movingServers } from './server-moves.ts';

type Theme = (plan: Plan, random: Random) => Plan;

/** Draws faults again and again, with random gaps of `gapMs.least` plus `gapMs.more` on average. */
const series = (
  { durationMs, electionTimeoutMs }: Plan,
  random: Random,
  gapMs: { readonly least: number; readonly more: number },
  draw: (atMs: number) => readonly Fault[],
): Fault[] => {
  const faults: Fault[] = [];
  // Give the cluster time to form.
  let atMs = 3 * electionTimeoutMs;
  for (;;) {
    atMs += Math.round(gapMs.least + random.exponential(gapMs.more));
    if (atMs >= durationMs) return faults;
    faults.push(...draw(atMs));
  }
};

const withServers = ({ servers }: Plan, least: number, most: number): readonly ServerPlan[] => {
  const [first] = servers;
  if (first === undefined) return servers;
  const added = Array.from({ length: Math.max(0, least - servers.length) }, () => first);
  return [...servers, ...added].slice(0, most);
};

/** Agents that write so often that there are always requests in flight. */
const busy = (plan: Plan): Plan['agents'] =>
  plan.agents.map((agent) => ({ ...agent, thinkMs: Math.min(agent.thinkMs, 80) }));

const sorted = (faults: readonly Fault[]): Fault[] => [...faults].sort((one, other) => one.atMs - other.atMs);

const electionTimeouts = (plan: Plan, random: Random, least: number, most: number): number =>
  Math.round(random.between(least, most) * plan.electionTimeoutMs);

// ---- several members change at once, and the cluster is partitioned in the middle of the change ----

const replacement = (random: Random, atMs: number, target: Target, startAfterMs = 0): Fault => ({
  atMs,
  kind: 'replace_member',
  target,
  how: random.pick(['new', 'same_name']),
  startAfterMs,
});

const change = (random: Random, atMs: number): Fault[] => {
  const startAfterMs = random.pick([0, 0, 200]);
  const replace = (target: Target): Fault => replacement(random, atMs, target, startAfterMs);
  const add = { atMs, kind: 'add_member', promote: true, startAfterMs } as const;
  const draw = random.next();
  if (draw < 0.35) return [replace(random.pick<Target>(['leader', 'follower', 'newest']))];
  if (draw < 0.55) return [replace('leader'), replace('follower')];
  if (draw < 0.7) return [add, replace('follower')];
  if (draw < 0.8) return [add, add];
  return [{ atMs, kind: 'remove_member', target: random.pick<Target>(['follower', 'newest', 'leader']) }];
};

const memberChanges: Theme = (plan, random) => {
  const durationMs = Math.max(plan.durationMs, 12_000);
  const longer = { ...plan, durationMs, servers: withServers(plan, 3, 5) };
  const faults = series(longer, random, { least: 2000, more: 2000 }, (atMs) => {
    const forMs = electionTimeouts(plan, random, 2.5, 6);
    const joint = {
      moment: 'joint',
      half: random.chance(0.7) ? 'incoming' : 'outgoing',
      by: random.pick(['leader', 'follower'] as const),
    } as const;
    const moment = random.chance(0.75) ? joint : ({ moment: 'unsealed' } as const);
    return [{ atMs, kind: 'ambush', forMs, ...moment }, ...change(random, atMs + 1)];
  });
  return { ...longer, faults: random.chance(0.4) ? sorted([...plan.faults, ...faults]) : faults };
};

// ---- old copies of disks are put back ----

/** The other faults in such runs: those that damage no disks and change no members. */
const besideCopies: ReadonlySet<Fault['kind']> = new Set<Fault['kind']>([
  'crash',
  'crash_all',
  'crash_majority',
  'restart',
  'pause',
  'partition',
  'bad_network',
  'slow_disk',
  'hung_disk',
  'reset_links',
  'clock_jump',
  'half_open',
  'kill_agent',
  'transfer_leader',
]);

const oldDiskCopies: Theme = (plan, random) => {
  const durationMs = Math.max(plan.durationMs, 14_000);
  const longer = { ...plan, durationMs, servers: withServers(plan, 3, 5) };
  const rest = random.chance(0.5) ? plan.faults.filter(({ kind }) => besideCopies.has(kind)) : [];
  const faults = series(longer, random, { least: 1000, more: 1000 }, (atMs) => {
    const target = random.whole(1, longer.servers.length);
    const salt = random.whole(0, 1_000_000);
    const forMs = random.whole(500, 2000);
    const cut = { kind: 'partition', shape: 'alone', salt } as const;
    const copied: Fault = random.chance(0.75)
      ? { atMs, kind: 'earlier_disk', target, forMs }
      : { atMs, kind: 'older_disk', target };
    const after = atMs + forMs + 1200;
    return [
      copied,
      // By now the copy is back. If the others accepted it, these partitions would lose acknowledged writes.
      ...[0, 1500].map((laterMs): Fault => {
        const to = random.pick<Target>(['leader', 'follower', random.whole(1, longer.servers.length)]);
        return { ...cut, atMs: after + laterMs, target: to, forMs: electionTimeouts(plan, random, 2, 5) };
      }),
      { atMs: after + 3500, kind: 'replace_member', target: 'damaged', how: 'in_place', startAfterMs: 100 },
    ];
  });
  return { ...longer, agents: busy(plan), faults: sorted([...rest, ...faults]) };
};

// ---- members need snapshots while earlier messages to them are still in flight ----

const snapshotRaces: Theme = (plan, random) => {
  const durationMs = Math.max(plan.durationMs, 10_000);
  const retained = random.pick([[500], [500, 500, 100_000, 1_000_000]]);
  const servers = withServers(plan, 3, 7).map((server) => ({
    ...server,
    logRetainBytes: random.pick(retained),
  }));
  const network = {
    ...plan.network,
    duplication: random.pick([0.05, 0.2]),
    reordering: random.pick([0.05, 0.2]),
    reorderMs: random.pick([500, 2000]),
  };
  const longer = { ...plan, durationMs, servers, network, agents: busy(plan) };
  const faults = series(longer, random, { least: 500, more: 800 }, (atMs) => {
    const salt = random.whole(0, 1_000_000);
    const target = random.pick<Target>(['follower', random.whole(1, servers.length)]);
    const away = weighted<Fault>(random, [
      [{ atMs, kind: 'reset_links', target }, 4],
      [{ atMs, kind: 'crash', target, downMs: random.whole(20, 300), silent: false, keepSome: true }, 4],
      [{ atMs, kind: 'partition', shape: 'alone', target, forMs: random.whole(200, 2000), salt }, 2],
    ]);
    const leader = random.pick(['stays', 'stays', 'dies', 'cut_off'] as const);
    const forMs = electionTimeouts(plan, random, 2, 5);
    return [away, { atMs, kind: 'ambush', moment: 'install', leader, forMs }];
  });
  return { ...longer, faults: random.chance(0.4) ? sorted([...plan.faults, ...faults]) : faults };
};

// ---- a leader is deposed while a write to its disk is under way ----

/** Held messages arrive when a partition ends, but only if it ends before the links are given up. So it lasts at most this. */
const heldForMs = 1400;

const deposedWhileWriting: Theme = (plan, random) => {
  const electionTimeoutMs = 300;
  const faster = {
    ...plan,
    electionTimeoutMs,
    heartbeatIntervalMs: 50,
    servers: withServers(plan, 3, 7),
    agents: busy(plan),
  };
  const faults = series(faster, random, { least: 1500, more: 1500 }, (atMs) => {
    const salt = random.whole(0, 1_000_000);
    const forMs = Math.min(heldForMs, electionTimeouts(faster, random, 2.2, 4.5));
    const laterMs = random.whole(5, 150);
    return [
      { atMs, kind: 'partition', shape: 'alone', target: 'leader', forMs, salt },
      {
        atMs: atMs + laterMs,
        kind: 'hung_disk',
        target: 'leader',
        forMs: forMs - laterMs + random.whole(20, 400),
      },
    ];
  });
  return { ...faster, faults: random.chance(0.3) ? sorted([...plan.faults, ...faults]) : sorted(faults) };
};

// ---- a leader hears old answers while it does not know yet that there is a newer leader ----

const staleLeader: Theme = (plan, random) => {
  const electionTimeoutMs = 300;
  const agents = plan.agents.map((agent) => ({
    ...agent,
    thinkMs: Math.min(agent.thinkMs, 30),
    writes: Math.min(agent.writes, 4),
    reads: Math.max(agent.reads, 10),
    concurrency: Math.max(agent.concurrency, 2),
  }));
  const faster = {
    ...plan,
    durationMs: Math.max(plan.durationMs, 12_000),
    electionTimeoutMs,
    heartbeatIntervalMs: 50,
    servers: withServers(plan, 3, 3),
    agents,
    keys: 12,
  };
  const faults = series(faster, random, { least: 800, more: 200 }, (atMs) => {
    const salt = random.whole(0, 1_000_000);
    // Long enough for the others to elect a leader, too short for the old leader to step down.
    const forMs = electionTimeouts(faster, random, 1.2, 2.1);
    return [{ atMs, kind: 'partition', shape: 'alone', target: 'leader', forMs, salt }];
  });
  return { ...faster, faults: random.chance(0.3) ? sorted([...plan.faults, ...faults]) : faults };
};

// ---- an agent is revoked while its connection is being closed, before it has read what was sent ----

const revokedWhileClosing: Theme = (plan, random) => {
  const agents = plan.agents.map((agent) => ({
    ...agent,
    thinkMs: Math.min(agent.thinkMs, 60),
    writes: Math.max(agent.writes, 6),
    subscriptions: Math.max(2, agent.subscriptions),
  }));
  const servers = withServers(plan, 2, 3);
  const longer = { ...plan, durationMs: Math.max(plan.durationMs, 14_000), servers, agents };
  const faults = series(longer, random, { least: 4500, more: 500 }, (atMs) => {
    const agent = random.whole(1, agents.length);
    const target = random.whole(1, servers.length);
    const graceMs = random.whole(50, 300);
    const drainedAtMs = atMs + random.whole(300, 1000);
    const revokedAtMs = drainedAtMs + graceMs + random.whole(50, 800);
    return [
      { atMs, kind: 'pause_agent', agent, forMs: 3500 },
      { atMs: drainedAtMs, kind: 'drain_server', target, graceMs, end: false },
      { atMs: revokedAtMs, kind: 'revoke', agent },
      { atMs: atMs + 3600, kind: 'drain_server', target, graceMs, end: true },
      { atMs: atMs + 3800, kind: 'restore', agent },
    ];
  });
  return { ...longer, faults: random.chance(0.3) ? sorted([...plan.faults, ...faults]) : sorted(faults) };
};

// ---- subscribers are away for longer than deletions are remembered ----

const absentSubscribers: Theme = (plan, random) => {
  const store = { tombstonesMax: random.pick([1, 3]), tombstoneAgeMs: 500 };
  const agents = busy(plan).map((agent) => ({ ...agent, subscriptions: Math.max(1, agent.subscriptions) }));
  const faults = series(plan, random, { least: 800, more: 1500 }, (atMs) => [
    { atMs, kind: 'half_open', share: random.pick([0.2, 0.6]) },
  ]);
  return {
    ...plan,
    store,
    agents,
    faults: random.chance(0.5) ? sorted([...plan.faults, ...faults]) : faults,
  };
};

// ---- the opening of a session is lost in flight, and the writes behind it are not ----

const lostSessionOpening: Theme = (plan, random) => {
  const latencyMs = random.pick([20, 40]);
  const agents = plan.agents.map((agent) => ({
    ...agent,
    thinkMs: Math.min(agent.thinkMs, 3 * latencyMs),
    writes: Math.max(agent.writes, 3),
    concurrency: Math.max(agent.concurrency, 2),
  }));
  const durationMs = Math.max(plan.durationMs, 8000);
  const network = { ...plan.network, latencyMs, jitterMs: 0 };
  const longer = { ...plan, durationMs, servers: withServers(plan, 3, 5), network, agents };
  const faults = series(longer, random, { least: 800, more: 500 }, (atMs) => {
    const agent = random.whole(1, agents.length);
    return [
      { atMs, kind: 'kill_agent', agent, downMs: 0, how: 'closes' },
      // The agent starts again three seconds later, and opens a session.
      { atMs: atMs + 2500, kind: 'ambush', moment: 'opening', afterMs: random.whole(2, latencyMs - 5) },
    ];
  });
  return { ...longer, faults: random.chance(0.3) ? sorted([...plan.faults, ...faults]) : sorted(faults) };
};

// ---- servers go by an old configuration, since applying lags behind committing ----

const slowApply: Theme = (plan, random) => {
  const electionTimeoutMs = 500;
  const agents = plan.agents.map((agent) => ({
    ...agent,
    thinkMs: Math.min(agent.thinkMs, 40),
    concurrency: Math.max(agent.concurrency, 3),
  }));
  const slower: Plan = {
    ...plan,
    durationMs: 14_000,
    electionTimeoutMs,
    // Few ticks in an election timeout, since an entry is applied in each of them.
    heartbeatIntervalMs: 150,
    // With three members, a majority before a replacement and one after it may have no server in common.
    servers: withServers(plan, 3, 3),
    // Few messages with several entries each: they arrive faster than a slow server applies them.
    raft: { applyBytesMax: 1, inflightMessagesMax: 2 },
    agents,
  };
  const faults = series(slower, random, { least: 1000, more: 2500 }, (atMs) => {
    // Longer than a turn may take, and longer than the time between two new entries.
    const slow = { atMs, kind: 'slow_processor', forMs: 6000, lookTakesMs: 0, entryTakesMs: 40 } as const;
    return [
      { ...slow, target: 'follower' },
      ...(random.chance(0.4) ? [{ ...slow, target: random.whole(1, slower.servers.length) }] : []),
      { atMs, kind: 'ambush', moment: 'unapplied', forMs: random.whole(2000, 3000) },
      replacement(random, atMs + random.whole(500, 1500), random.pick<Target>(['leader', 'follower'])),
    ];
  });
  return { ...slower, faults: random.chance(0.3) ? sorted([...plan.faults, ...faults]) : sorted(faults) };
};

// ---- a leader hands over, and the server that should lead next never hears of it ----

const lostHandover: Theme = (plan, random) => {
  const electionTimeoutMs = 300;
  const faster = { ...plan, electionTimeoutMs, heartbeatIntervalMs: 50, servers: withServers(plan, 3, 5) };
  // An operator's request is repeated for three election timeouts. The next one begins after that.
  const faults = series(faster, random, { least: 1200, more: 800 }, (atMs) => [
    { atMs, kind: 'ambush', moment: 'handover' },
    { atMs: atMs + 1, kind: 'transfer_leader', target: 'follower', anyone: false },
  ]);
  return { ...faster, faults: random.chance(0.3) ? sorted([...plan.faults, ...faults]) : faults };
};

// ---- a server is restarted, and the answers to its earlier process are still on their way ----

const answersAfterRestart: Theme = (plan, random) => {
  const latencyMs = random.pick([5, 10, 20]);
  const agents = plan.agents.map((agent) => ({
    ...agent,
    thinkMs: Math.min(agent.thinkMs, 40),
    reads: Math.max(agent.reads, 10),
    concurrency: Math.max(agent.concurrency, 3),
  }));
  const longer = {
    ...plan,
    durationMs: Math.max(plan.durationMs, 10_000),
    electionTimeoutMs: 500,
    heartbeatIntervalMs: 50,
    servers: withServers(plan, 3, 3),
    network: { ...plan.network, latencyMs, jitterMs: 0 },
    agents,
  };
  const faults = series(longer, random, { least: 2000, more: 500 }, (atMs) => {
    const target = random.whole(1, longer.servers.length);
    const crash = { kind: 'crash', target, silent: false, keepSome: true, downMs: 50 } as const;
    const secondMs = atMs + random.whole(500, 1000);
    return [
      { atMs, kind: 'ambush', moment: 'restarted' },
      { ...crash, atMs },
      { atMs: atMs + 100, kind: 'reconnect_storm', share: 1 },
      { ...crash, atMs: secondMs },
      { atMs: secondMs + 80, kind: 'reconnect_storm', share: 1 },
    ];
  });
  return { ...longer, faults: random.chance(0.3) ? sorted([...plan.faults, ...faults]) : sorted(faults) };
};

// ---- a server with a wrong clock is elected right after a restart, and knows cluster time only from a follower ----

const wrongClockElected: Theme = (plan, random) => {
  const electionTimeoutMs = 300;
  const servers = withServers(plan, 3, 3);
  const wrong = random.whole(1, servers.length);
  const faster = {
    ...plan,
    durationMs: Math.max(plan.durationMs, 14_000),
    electionTimeoutMs,
    heartbeatIntervalMs: 50,
    servers: servers.map((server) => ({ ...server, wallOffsetMs: 0 })),
  };
  // Only after the cluster has formed: if the clocks disagreed from the start, the check would allow one correction of cluster time.
  const jump: Fault = { atMs: 3000, kind: 'clock_jump', target: wrong, byMs: 600_000 };
  const faults = series(faster, random, { least: 2200, more: 300 }, (atMs) => {
    const crash = { kind: 'crash', keepSome: true } as const;
    return [
      // The others do not notice at once, so that the restarted server has time to take part in the election.
      { ...crash, atMs, target: 'leader', downMs: 1500, silent: true },
      // By now all that was in flight has arrived, so that this server has the whole log, and can be elected.
      { ...crash, atMs: atMs + 50, target: wrong, downMs: 1, silent: false },
    ];
  });
  return { ...faster, faults: sorted([...(random.chance(0.3) ? plan.faults : []), jump, ...faults]) };
};

// ---- a deposed leader returns for an election with the longest log, which lacks the entries of the latest term ----

const divergingLogs: Theme = (plan, random) => {
  const durationMs = 14_000;
  const base = {
    ...plan,
    durationMs,
    electionTimeoutMs: 300,
    heartbeatIntervalMs: 50,
    servers: withServers(plan, 3, 3),
    // A snapshot would replace the diverging entries.
    logRetainBytes: 1_000_000,
    agents: busy(plan).map((agent) => ({ ...agent, concurrency: 10 })),
  };
  // Agents reach only server 1, so its log grows while it is isolated, and the other logs do not.
  const withoutAgents = [2, 3].map((target): Fault => ({
    atMs: 1,
    kind: 'cut_from_agents',
    target,
    forMs: durationMs,
  }));
  const faults = series(base, random, { least: 3300, more: 100 }, (atMs) => [
    { atMs: atMs - 500, kind: 'transfer_leader', target: 1, anyone: false },
    { atMs, kind: 'partition', shape: 'alone', target: 1, forMs: 1200, salt: 0 },
    // Drops the new leader's held messages, which would repair the log of server 1.
    { atMs: atMs + 1150, kind: 'reset_links', target: 1 },
    { atMs: atMs + 1100, kind: 'crash', target: 'leader', downMs: 1300, silent: false, keepSome: true },
  ]);
  return { ...base, faults: sorted([...withoutAgents, ...faults]) };
};

// ---- a follower's acknowledgements are lost, so the leader resends entries that the follower has already compacted ----

const lostAcknowledgements: Theme = (plan, random) => {
  const follower = 3;
  const servers = withServers(plan, 3, 3).map((server, at) => ({
    ...server,
    logRetainBytes: at + 1 === follower ? 500 : 1_000_000,
  }));
  const base = { ...plan, durationMs: 12_000, servers, raft: {}, agents: busy(plan) };
  const faults = series(base, random, { least: 1500, more: 300 }, (atMs) => {
    const forMs = random.whole(500, 1200);
    return [
      { atMs, kind: 'partition', shape: 'deaf_to', target: follower, forMs, salt: 0 },
      { atMs: atMs + forMs - 100, kind: 'reset_links', target: follower },
    ];
  });
  return { ...base, faults };
};

/** Agents that nearly always have several writes in flight. */
const writingHeavily = (plan: Plan): Plan['agents'] =>
  plan.agents.map((agent) => ({ ...agent, thinkMs: 15 * plan.agents.length, writes: 20, concurrency: 10 }));

// ---- an agent loses the answers to its writes, and then its session ----

const lostSessions: Theme = (plan, random) => {
  const agents = writingHeavily(plan).map((agent) => ({
    ...agent,
    sessionGraceMs: 1000,
    timeoutMs: undefined,
  }));
  const base = {
    ...plan,
    durationMs: 16_000,
    servers: withServers(plan, 3, 3),
    agentsLatencyMs: 40,
    keys: 20,
    agents,
  };
  const faults = series(base, random, { least: 3000, more: 200 }, (atMs) => [
    ...agents.map(({ id }): Fault => ({ atMs, kind: 'pause_agent', agent: id, forMs: 2000 })),
    { atMs: atMs + 1, kind: 'reconnect_storm', share: 1 },
    // This server must know from its disk which futures expire with the sessions.
    { atMs: atMs + 400, kind: 'crash', target: 'follower', downMs: 100, silent: false, keepSome: true },
  ]);
  return { ...base, faults };
};

// ---- a paused leader with uncommitted writes wakes up to further writes and to a new leader, in one iteration ----

const pausedLeader: Theme = (plan, random) => {
  const base = {
    ...plan,
    durationMs: 14_000,
    electionTimeoutMs: 300,
    heartbeatIntervalMs: 50,
    servers: withServers(plan, 3, 3),
    keys: 20,
    agents: writingHeavily(plan),
  };
  const faults = series(base, random, { least: 1500, more: 200 }, (atMs) => [
    { atMs, kind: 'partition', shape: 'alone', target: 'leader', forMs: 800, salt: 0 },
    { atMs: atMs + 150, kind: 'pause', target: 'leader', forMs: 850, timersFirst: false },
  ]);
  return { ...base, faults };
};

// ---- the servers' lists grow, shrink and change order, one machine at a time, also while the first server is down ----

/** Two empty servers are listed beside one that has a history, but cannot add them until they could have held an election. */
const outnumbered = (random: Random): Fault[] => {
  const [atMs, forMs, places] = [4000, 10_000, [1, 2, 3]];
  return [
    random.chance(0.5)
      ? { atMs, kind: 'hung_disk', target: 1, forMs }
      : { atMs, kind: 'crash', target: 1, downMs: forMs, silent: true, keepSome: true },
    ...places.map((place): Fault => ({
      atMs: atMs + 100 * place,
      kind: 'change_list',
      place,
      places,
      restarts: false,
    })),
  ];
};

const changingLists: Theme = (plan, random) => {
  const count = random.pick([1, 1, 3]);
  const base = {
    ...plan,
    durationMs: 25_000,
    servers: withServers(plan, count, count),
    foundWith: 'all',
  } as const;
  const outnumbering = new Random(plan.seed, 'outnumbered');
  if (count === 1 && outnumbering.chance(0.5)) return { ...base, faults: outnumbered(outnumbering) };
  const upTo = (last: number): number[] => Array.from({ length: last }, (_, at) => at + 1);
  const shuffled = (places: readonly number[]): number[] =>
    places
      .map((place) => ({ place, rank: random.next() }))
      .sort((one, other) => one.rank - other.rank)
      .map(({ place }) => place);
  // These would need the operator, whose ids are not positions.
  const isKept = ({ kind }: Fault): boolean => !/_member$|_disk$|^flip_bit$/.test(kind);
  const faults = plan.faults.filter(isKept);
  // The first list may change before the cluster is founded.
  for (
    let atMs = random.pick([5, 3000, 3000]);
    atMs < base.durationMs;
    atMs += Math.round(random.between(4000, 9000))
  ) {
    const all = upTo(random.pick([count, count + 1, count + 2, count + 2, placesMax]));
    const places = random.chance(0.25) ? [...upTo(count), ...shuffled(all.slice(count))] : all;
    if (random.chance(0.5)) {
      const downMs = Math.round(random.between(2000, 9000));
      faults.push({ atMs, kind: 'crash', target: 1, downMs, silent: random.chance(0.5), keepSome: true });
    }
    for (const place of places) {
      const runAtMs = atMs + Math.round(random.exponential(800));
      if (random.chance(0.9))
        faults.push({ atMs: runAtMs, kind: 'change_list', place, places, restarts: random.chance(0.3) });
    }
  }
  return { ...base, faults: sorted(faults), sharesCaWithClients: random.chance(0.7) };
};

interface NamedTheme {
  readonly name: StoreTheme;
  readonly apply: Theme;
}

const themes: readonly (readonly [theme: NamedTheme | undefined, weight: number])[] = [
  [{ name: 'lost-session-opening', apply: lostSessionOpening }, 5],
  [{ name: 'changing-lists', apply: changingLists }, 4],
  // A new theme takes its weight from an adjacent `undefined`, so that all other seeds keep their themes. No recorded seed may be in that part.
  [undefined, 4],
  [{ name: 'moving-servers', apply: movingServers }, 4],
  [undefined, 2],
  [{ name: 'lost-sessions', apply: lostSessions }, 1],
  [{ name: 'paused-leader', apply: pausedLeader }, 1],
  [{ name: 'diverging-logs', apply: divergingLogs }, 2],
  [{ name: 'lost-acknowledgements', apply: lostAcknowledgements }, 2],
  [{ name: 'wrong-clock-elected', apply: wrongClockElected }, 3],
  [{ name: 'lost-handover', apply: lostHandover }, 3],
  [{ name: 'answers-after-restart', apply: answersAfterRestart }, 3],
  [{ name: 'slow-apply', apply: slowApply }, 8],
  [{ name: 'revoked-while-closing', apply: revokedWhileClosing }, 4],
  [{ name: 'stale-leader', apply: staleLeader }, 8],
  [{ name: 'member-changes', apply: memberChanges }, 16],
  [{ name: 'old-disk-copies', apply: oldDiskCopies }, 8],
  [{ name: 'snapshot-races', apply: snapshotRaces }, 8],
  [{ name: 'deposed-while-writing', apply: deposedWhileWriting }, 7],
  [{ name: 'absent-subscribers', apply: absentSubscribers }, 7],
];

/** Gives some of the runs a theme. */
export const withTheme = (plan: Plan): Plan => {
  const random = new Random(plan.seed, 'theme');
  const theme = weighted(random, themes);
  return theme === undefined ? plan : { ...theme.apply(plan, random), theme: theme.name };
};
