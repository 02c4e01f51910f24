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

const credentialsInfo = (at: number, profile: number): string =>
  `{\n  "Code" : "Success",\n  "LastUpdated" : "2027-01-05T0${at}:00:00Z",\n  "InstanceProfileId" : "é${profile}"\n}`;

/** The measurements that only the extended list has. `size` stands for the configuration beside them. */
export const extendedFactsAt = (at: number, size = 1): Readonly<Record<string, unknown>> => ({
  ec2_metadata: {
    iam: { info: credentialsInfo(at, size) },
    'identity-credentials': { ec2: { info: credentialsInfo(at, 1) } },
    'managed-ssh-keys': { 'signer-cert': `${at}`, 'signer-ocsp': { AB12: `${at}` } },
  },
  gce: {
    instance: {
      id: size,
      maintenanceEvent: `${at}`,
      remainingCpuTime: at,
      virtualClock: { driftToken: `${at}` },
    },
  },
  mountpoints: {
    '/': { filesystem: 'zfs', size: `${at} GiB`, size_bytes: at, ...usage(at) },
    '/boot': { filesystem: 'ext4', size: `${size} GiB`, size_bytes: size },
  },
});

const leavesOf = (value: unknown, path: readonly string[]): readonly object[] =>
  typeof value === 'object' && value !== null
    ? Object.entries(value).flatMap(([key, inner]) => leavesOf(inner, [...path, key]))
    : [{ name: path[0], path, value }];

type Facts = ReturnType<typeof factsAt>;
const pairsOf = (facts: Facts): readonly object[] =>
  Object.entries(facts).map(([name, value]) => ({ name, value }));

/** `isNamed`: a new measurement must change the digest. */
interface FactQuery {
  readonly query: unknown;
  readonly rowsOf: (facts: Facts) => readonly object[];
  readonly isNamed?: true;
}

const wholeRow = (facts: Facts): readonly object[] => [{ facts }];

/** For `extendedFactsAt`. */
export const extendedFactQueries: readonly FactQuery[] = [
  { query: 'inventory[facts] {}', rowsOf: wholeRow },
  { query: ['from', 'facts'], rowsOf: pairsOf },
  {
    query: 'factsets {}',
    rowsOf: (facts) => [{ hash: JSON.stringify(facts), facts: { href: '/web1', data: pairsOf(facts) } }],
  },
  { query: 'facts { name = "mountpoints" }', rowsOf: ({ mountpoints }) => pairsOf({ mountpoints }) },
  { query: 'fact_contents { name = "gce" }', rowsOf: ({ gce }) => leavesOf({ gce }, []) },
  {
    query: 'fact_contents { name = "ec2_metadata" }',
    rowsOf: ({ ec2_metadata }) => leavesOf({ ec2_metadata }, []),
  },
  {
    query: 'inventory[facts.ec2_metadata.iam.info] {}',
    rowsOf: ({ ec2_metadata }) => [
      { 'facts.ec2_metadata.iam.info': (ec2_metadata as { iam: { info: string } }).iam.info },
    ],
  },
  ...[
    'facts.ec2_metadata.iam.info ~ "LastUpdated"',
    'facts.ec2_metadata.managed-ssh-keys.signer-cert ~ "."',
    'facts.gce.instance.maintenanceEvent ~ "."',
    'facts.mountpoints."/boot".size_bytes > 0',
  ].map((filter): FactQuery => ({
    query: `inventory[facts] { ${filter} }`,
    rowsOf: wholeRow,
    isNamed: true,
  })),
];

export const factQueries: readonly FactQuery[] = [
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
