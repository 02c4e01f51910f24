/** Draws a run of the liveness mode: a short random phase with the default timing, and the faults that follow it. */
import type { Fault, FaultKind, Plan } from '../plan.ts';
import { Random, weighted } from '../random.ts';
import { drawBare } from '../scenario.ts';
import { hoardingLimitBytes, returning } from './loads.ts';
import { minorityOf, type LastingFault, type LivenessPlan, type ServerFault } from './plan.ts';

const randomPhaseMsMax = 10_000;

/** These would change which servers make a majority, or end sessions without any fault of the cluster. */
const omitted: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'add_member',
  'promote_member',
  'remove_member',
  'replace_member',
  'flip_bit',
  'wipe_disk',
  'older_disk',
  'earlier_disk',
  'lying_disk',
  'clock_jump',
]);

const drawSyncMs = (random: Random): number => random.pick([600, 1200, 1200, 2500]);

const drawServerFault = (random: Random): LastingFault => ({
  afterMs: random.whole(0, 4000),
  target: random.pick(['leader', 'follower']),
  ...weighted<ServerFault>(random, [
    [{ kind: 'killed' }, 1],
    [{ kind: 'frozen' }, 3],
    [{ kind: 'machine_lost' }, 2],
    [{ kind: 'disk_hangs' }, 3],
    [{ kind: 'disk_slow', syncMs: random.pick([1200, 2500, 8000]) }, 2],
    [{ kind: 'cannot_send' }, 2],
    [{ kind: 'cannot_receive' }, 1],
    [{ kind: 'isolated' }, 1],
    [{ kind: 'one_link_cut' }, 1],
    [{ kind: 'refused_by_peers' }, 1],
    [{ kind: 'narrow_links', bytesPerSecond: random.pick([500, 5000]) }, 1],
    [{ kind: 'deaf_to_agents' }, 1],
    [{ kind: 'mute_to_agents' }, 1],
  ]),
});

const drawLiveness = (random: Random, servers: number): LivenessPlan => {
  const afterMs = random.whole(0, 2000);
  const some = (least: number, most: number): LastingFault[] =>
    Array.from({ length: random.whole(least, most) }, () => drawServerFault(random));
  const allSlow: LastingFault = { afterMs, kind: 'all_disks_slow', syncMs: drawSyncMs(random) };
  return {
    unhealed: 0,
    ...(random.chance(0.3) && { balancer: 'leastconn' }),
    ...weighted<Partial<LivenessPlan> & Pick<LivenessPlan, 'faults'>>(random, [
      [{ faults: some(1, 1) }, 8],
      [{ faults: some(2, 3) }, 3],
      [{ faults: some(0, 2), unhealed: random.whole(1, minorityOf(servers)) }, 5],
      [{ faults: [allSlow] }, 2],
      [
        { faults: [allSlow, { afterMs: 5000, kind: random.pick(['killed', 'frozen']), target: 'leader' }] },
        2,
      ],
      [{ faults: [{ afterMs, kind: 'returns_over_narrow_link', target: 'follower' }] }, 1],
      // A backend that refuses has the fewest connections, so `leastconn` would choose no other.
      [{ faults: [{ afterMs, kind: 'refuses_agents', target: 'follower' }], balancer: 'roundrobin' }, 1],
      [{ faults: [{ afterMs, kind: 'distant_agents', latencyMs: random.pick([150, 400]) }] }, 0.5],
      [{ faults: [{ afterMs, kind: 'narrow_agent_link', bytesPerSecond: 20_000 }] }, 0.5],
      [{ faults: [{ afterMs, kind: 'clients_pause', forMs: random.whole(2000, 14_000) }] }, 0.5],
      [{ faults: [{ afterMs, kind: 'crowd_reconnects', clients: 100 }] }, 0.5],
    ]),
  };
};

/** In one run of eight, one principal overloads a healthy cluster instead. */
const drawOverload = (random: Random): LivenessPlan | undefined => {
  if (!random.chance(1 / 8)) return undefined;
  const afterMs = random.whole(0, 2000);
  const fault = random.pick<LastingFault>([
    { afterMs, kind: 'flood', valueBytes: random.pick([4000, 30_000]), bytesPerSecond: 200_000 },
    // One value takes longer than an election.
    { afterMs, kind: 'flood', valueBytes: 300_000, bytesPerSecond: 100_000 },
    { afterMs, kind: 'hoarding' },
  ]);
  return { unhealed: 0, faults: [fault] };
};

/** In one run of 32, a server freezes after it has answered the pings of clients whose requests wait for its disk. */
const drawStallThenFreeze = (random: Random): LivenessPlan | undefined => {
  if (!random.chance(1 / 32)) return undefined;
  const faults: LastingFault[] = [
    { afterMs: random.whole(0, 2000), kind: 'disk_hangs', target: 'follower' },
    { afterMs: random.whole(2000, 3000), kind: 'frozen', target: 'follower' },
  ];
  return { unhealed: 0, faults };
};

/** In one run of 16, all disks have occasional slow syncs. */
const drawStutter = (random: Random): LivenessPlan | undefined => {
  if (!random.chance(1 / 16)) return undefined;
  const syncMs = random.whole(600, 800);
  return { unhealed: 0, faults: [{ afterMs: random.whole(0, 2000), kind: 'all_disks_stutter', syncMs }] };
};

/** In one run of 32, a follower's acknowledgements wait behind a value for longer than it may lag. */
const drawUpload = (random: Random): LivenessPlan | undefined => {
  if (!random.chance(1 / 32)) return undefined;
  const afterMs = random.whole(0, 2000);
  return {
    unhealed: 0,
    faults: [{ afterMs, kind: 'large_upload', valueBytes: 300_000, bytesPerSecond: 50_000 }],
  };
};

/** A fault that still lasts when the random phase ends, so that there is one to keep. */
const drawLastFault = (random: Random, durationMs: number): Fault => {
  const forMs = random.whole(100, 3000);
  const common = { atMs: durationMs - forMs + 1, target: random.pick(['leader', 'follower'] as const) };
  const shape = random.pick(['deaf_to', 'mute_to', 'one_way', 'alone', 'bridge', 'split'] as const);
  return random.pick<Fault>([
    { ...common, kind: 'crash', downMs: forMs, silent: random.chance(0.5), keepSome: true },
    { ...common, kind: 'pause', forMs, timersFirst: true },
    { ...common, kind: 'hung_disk', forMs },
    { ...common, kind: 'partition', forMs, shape, salt: forMs },
  ]);
};

export const drawLivenessPlan = (seed: number): Plan => {
  const random = new Random(seed, 'liveness');
  const drawn = drawBare(seed, [
    [3, 7],
    [4, 1],
    [5, 2],
  ]);
  const liveness =
    drawOverload(new Random(seed, 'overload')) ??
    drawStallThenFreeze(new Random(seed, 'stall')) ??
    drawStutter(new Random(seed, 'stutter')) ??
    drawUpload(new Random(seed, 'upload')) ??
    drawLiveness(random, drawn.servers.length);
  const durationMs = Math.min(drawn.durationMs, randomPhaseMsMax);
  const isHoarding = liveness.faults.some(({ kind }) => kind === 'hoarding');
  const isReturning = liveness.faults.some(({ kind }) => kind === 'returns_over_narrow_link');
  return {
    ...drawn,
    liveness,
    durationMs,
    electionTimeoutMs: 1000,
    heartbeatIntervalMs: 200,
    raft: {},
    logRetainBytes: isReturning ? returning.logRetainBytes : random.pick([20_000, 1_000_000]),
    servers: drawn.servers.map((server, at) => ({
      ...server,
      wallOffsetMs: server.wallOffsetMs % 100,
      ...(isHoarding && { storeBytesMax: (1 + at) * hoardingLimitBytes }),
    })),
    valueBytesMax: 100,
    agents: drawn.agents.slice(0, 3).map((agent) => ({ ...agent, thinkMs: 1000 })),
    faults: [
      ...drawn.faults.filter(({ kind, atMs }) => atMs < durationMs && !omitted.has(kind)),
      ...Array.from({ length: 2 * liveness.unhealed }, () => drawLastFault(random, durationMs)),
    ],
  };
};
