/**
 * npm run bench -- wide: each feature through the command, the library, the relay and Puppet, at a usual size and at ten times that.
 * Each group of jobs gets a new server for each size.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import process from 'node:process';
import { Argument, Command } from 'commander';
import { describeMachine, machineText } from '../machine.ts';
import { markdownTable, textTable } from '../tables.ts';
import { EtcdSite, etcdVersion } from './etcd-site.ts';
import { commandOf, Site, type Group } from './site.ts';
import { head, rowOf, type Result } from './table.ts';

/** Loaded on demand, because some prepare data when they are imported. */
const groups = {
  keys: () => import('./groups/keys.ts'),
  library: () => import('./groups/library.ts'),
  relay: () => import('./groups/relay.ts'),
  puppet: () => import('./groups/puppet.ts'),
  nodes: () => import('./groups/nodes.ts'),
  plans: () => import('./groups/plans.ts'),
  schedules: () => import('./groups/schedules.ts'),
  reruns: () => import('./groups/reruns.ts'),
  console: () => import('./groups/console.ts'),
  files: () => import('./groups/files.ts'),
} satisfies Record<string, () => Promise<{ readonly group: Group }>>;

const program = new Command('npm run bench -- wide')
  .addArgument(new Argument('[group...]', 'only these (default: all)').choices(Object.keys(groups)))
  .option('--build <directory>', 'measure another built copy instead of this one', '.')
  .option('--markdown <file>', 'also save the table')
  .parse();
const options = program.opts<{ readonly build: string; readonly markdown?: string }>();
const names = (program.args.length > 0 ? program.args : Object.keys(groups)) as (keyof typeof groups)[];
const build = resolve(options.build);
if (!existsSync(commandOf(build))) program.error(`--build: run npm install in ${options.build} first`);

// With this variable, each program that uses TLS reads more CAs.
delete process.env['NODE_EXTRA_CA_CERTS'];

const largeScale = 10;
const etcd = etcdVersion();

const costsAt = async (group: Group, scale: number): Promise<Site['costs']> => {
  await using site = await Site.start(build, scale);
  await group.run(site);
  return site.costs;
};

const costsOfEtcd = async (group: Group): Promise<EtcdSite['costs'] | undefined> => {
  if (group.etcd === undefined || etcd === undefined) return undefined;
  await using site = await EtcdSite.start(largeScale);
  await group.etcd(site);
  return site.costs;
};

const resultsOf = async (group: Group): Promise<readonly Result[]> => {
  const usual = await costsAt(group, 1);
  const large = await costsAt(group, largeScale);
  const others = await costsOfEtcd(group);
  return [...usual.values()].map(({ cost, ...job }) => {
    const atLarge = large.get(job.name);
    if (atLarge === undefined) throw new Error(`"${job.name}" did not run at the large size`);
    return { ...job, usual: cost, large: atLarge.cost, etcd: others?.get(job.name) };
  });
};

console.log(machineText(describeMachine()));
console.log(etcd === undefined ? 'No ratios: put etcd 3.5, etcdctl and etcdutl in PATH.' : `etcd ${etcd}`);
const all: (readonly string[])[] = [head];
for (const name of names) {
  const { group } = await groups[name]();
  const startMs = performance.now();
  try {
    if (group.missing !== undefined) throw new Error(`install ${group.missing}`);
    const rows = (await resultsOf(group)).map(rowOf);
    console.log(
      `\n${name} (${((performance.now() - startMs) / 1000).toFixed(0)} s)\n${textTable([head, ...rows])}`,
    );
    all.push([`**${name}**`, ...head.slice(1).map(() => '')], ...rows);
  } catch (error) {
    console.log(`\n${name} FAILED:`, error);
    process.exitCode = 1;
  }
}
if (options.markdown !== undefined) writeFileSync(options.markdown, `${markdownTable(all)}\n`);
console.log(`\nIn all: ${(process.uptime() / 60).toFixed(1)} minutes`);
