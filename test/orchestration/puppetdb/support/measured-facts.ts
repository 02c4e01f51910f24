/** Queries with the rows that they return for one node, whose measurements all have the value `at`. */

const usage = (at: number): object => ({
  available: `${at} GiB`,
  available_bytes: at,
  capacity: `${at}%`,
  used: `${at} GiB`,
  used_bytes: at,
});

export const factsAt = (at: number, size = 1): Readonly<Record<string, unknown>> => ({
  system_uptime: { seconds: at, uptime: `${at} days` },
  load_averages: { '1m': at + 0.5 },
  memory: { system: { ...usage(at), total_bytes: size }, swap: usage(at) },
  mountpoints: { '/srv/é.d': { ...usage(at), size_bytes: size, options: ['rw'] } },
  processors: { count: size, speed: `${at} GHz` },
  system_profiler: { uptime: at },
  quota: { home: { used: size } },
  ...Object.fromEntries(
    'uptime uptime_days uptime_hours uptime_seconds sp_uptime memoryfree memoryfree_mb swapfree swapfree_mb'
      .split(' ')
      .map((name) => [name, at]),
  ),
});

const leavesOf = (value: unknown, path: readonly string[]): readonly object[] =>
  typeof value === 'object' && value !== null
    ? Object.entries(value).flatMap(([key, inner]) => leavesOf(inner, [...path, key]))
    : [{ name: path[0], path, value }];

type Facts = ReturnType<typeof factsAt>;
const pairsOf = (facts: Facts): readonly object[] =>
  Object.entries(facts).map(([name, value]) => ({ name, value }));

/** `isNamed`: a new measurement must change the digest. */
export const factQueries: readonly {
  readonly query: unknown;
  readonly rowsOf: (facts: Facts) => readonly object[];
  readonly isNamed?: true;
}[] = [
  { query: 'inventory {}', rowsOf: (facts) => [{ certname: 'web1', facts }] },
  { query: ['from', 'facts'], rowsOf: pairsOf },
  { query: 'fact_contents { certname ~ "" or certname = "used" }', rowsOf: (facts) => leavesOf(facts, []) },
  {
    query: 'factsets {}',
    rowsOf: (facts) => [{ hash: JSON.stringify(facts), facts: { href: '/web1', data: pairsOf(facts) } }],
  },
  { query: 'inventory[facts.memory] {}', rowsOf: ({ memory }) => [{ 'facts.memory': memory }] },
  {
    query: 'inventory[facts.mountpoints."/srv/é.d" ] {}',
    rowsOf: ({ mountpoints }) => [
      { 'facts.mountpoints."/srv/é.d"': Object.values(mountpoints as object)[0] },
    ],
  },
  { query: 'facts { name = "mountpoints" }', rowsOf: ({ mountpoints }) => pairsOf({ mountpoints }) },
  {
    query: 'facts { name = "uptime_days" }',
    rowsOf: ({ uptime_days }) => pairsOf({ uptime_days }),
    isNamed: true,
  },
  {
    query: ['from', 'inventory', ['>', 'facts.system_uptime.seconds', 0]],
    rowsOf: (facts) => [{ facts }],
    isNamed: true,
  },
  {
    query: 'inventory[facts.memory.system] { facts.memory.system.used_bytes > 0 }',
    rowsOf: ({ memory }) => [{ 'facts.memory.system': (memory as { system: object }).system }],
    isNamed: true,
  },
];
