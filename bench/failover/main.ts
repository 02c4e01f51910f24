/** Measures how long agents go unserved when one of three servers fails. See docs/reference/benchmarks.md. */
import process from 'node:process';
import tls from 'node:tls';
import { parseArgs } from 'node:util';
import { openNetwork, type Network } from '../../test/chaos/network.ts';
import { versionOf } from '../systems/programs.ts';
import { markdownTable } from '../tables.ts';
import { drill } from './drill.ts';
import { EtcdSite } from './etcd.ts';
import { Cleanup, faults, ids, roles, type Outcome, type Row } from './machines.ts';
import { Site } from './site.ts';

// As in the other benchmarks. All agents share this thread, and a system's openssl.cnf may prefer a much slower curve.
tls.DEFAULT_ECDH_CURVE = 'X25519';

const setups = ['direct', 'haproxy', 'etcd'] as const;
type Setup = (typeof setups)[number];

const usage = `npm run bench -- failover-drill [NAME…] [--agents 100] [--hold 5] [--grace SECONDS]

Names select from these lists. Without a name from a list, all of it runs.
  ${[faults, roles, setups].map((names) => names.join(', ')).join('\n  ')}

--hold   the shortest duration of each fault, in seconds
--grace  the session grace of agents and relays, instead of their defaults`;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    agents: { type: 'string', default: '100' },
    hold: { type: 'string', default: '5' },
    grace: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
});

const refuse = (problem: string): never => {
  console.error(`${problem}\n\n${usage}`);
  return process.exit(2);
};

const positive = (text: string): number =>
  /^[1-9]\d*$/.test(text) ? Number(text) : refuse(`"${text}" is not a positive whole number`);

const selected = <Name extends string>(names: readonly Name[]): readonly Name[] => {
  const named = names.filter((name) => positionals.includes(name));
  return named.length === 0 ? names : named;
};

if (values.help) {
  console.log(usage);
  process.exit(0);
}
const known = new Set<string>([...faults, ...roles, ...setups]);
for (const name of positionals) if (!known.has(name)) refuse(`unknown name "${name}"`);
const options = { agents: positive(values.agents), holdMs: 1000 * positive(values.hold) };
const sessionGraceMs = values.grace === undefined ? undefined : 1000 * positive(values.grace);
const programs = {
  direct: [],
  haproxy: [['haproxy', '-v']],
  etcd: [
    ['etcd', '--version'],
    ['etcdctl', 'version'],
  ],
};
for (const [program = '', ...args] of [
  ['nft', '-v'],
  ...selected(setups).flatMap((setup) => programs[setup]),
])
  console.log(program, versionOf(program, args, /(\d+\.\d+\.\d+)/) ?? refuse(`install ${program} first`));

const start = async (
  setup: Setup,
  network: Network,
  cleanup: Cleanup,
): Promise<(row: Row) => Promise<Outcome>> => {
  if (setup === 'etcd') {
    const etcd = await EtcdSite.start(network, cleanup);
    return (row) => etcd.drill(row);
  }
  const site = await Site.start(network, { isBalanced: setup === 'haproxy', sessionGraceMs }, cleanup);
  return async (row) => {
    const outcome = await drill(site, row, options).catch((error: unknown) => ({
      cells: {},
      violations: [String(error)],
    }));
    if (outcome.violations.length > 0) {
      site.keepsFiles = true;
      console.log(`The logs are in ${site.cluster.path()}`);
    }
    return outcome;
  };
};

const violationsShown = 10;
const rows = selected(faults).flatMap((fault) =>
  selected(roles).map((role) => ({ fault, role, cells: new Map<string, string>() })),
);
const opened = await openNetwork(ids.length);
const network = typeof opened === 'string' ? refuse(opened) : opened;
const cleanup = new Cleanup();
const close = async (): Promise<void> => {
  try {
    await cleanup.run();
  } finally {
    await network.close();
  }
};
for (const signal of ['SIGINT', 'SIGTERM'] as const)
  process.once(signal, () => void close().finally(() => process.exit(1)));

let violationCount = 0;
try {
  for (const setup of selected(setups)) {
    const run = await start(setup, network, cleanup);
    for (const row of rows) {
      const { cells, violations } = await run(row);
      const times = Object.entries(cells);
      console.log(`${setup} ${row.fault} ${row.role}: ${times.map((cell) => cell.join(' ')).join('; ')}`);
      for (const [column, time] of times) row.cells.set(`${column} (${setup})`, time);
      for (const violation of violations.slice(0, violationsShown)) console.log(`  VIOLATION: ${violation}`);
      violationCount += violations.length;
    }
    await cleanup.run();
  }
} finally {
  await close();
}

const columns = [...new Set(rows.flatMap(({ cells }) => [...cells.keys()]))];
const lines = rows.map(({ fault, role, cells }) =>
  Array.of<string>(fault, role).concat(columns.map((column) => cells.get(column) ?? 'failed')),
);
console.log(
  `\n${markdownTable([['Fault', 'Server', ...columns], ...lines])}\n\n${violationCount} violations`,
);
process.exit(violationCount === 0 ? 0 : 1);
