/** The ways to build the stack. */
import { readFileSync, writeFileSync } from 'node:fs';
import { stringify } from 'yaml';
import type { LoopbackSite } from '../../test/support/loopback-site.ts';
import { eventually, sleep } from '../../test/support/process-cluster.ts';
import { nodes, producersOf, tiers } from './stack.ts';
import { linesOf, Trial, type Measurement } from './trial.ts';

export interface Result extends Measurement {
  readonly label: string;
  /** Computed waiting for scheduled runs, in addition to `totalMs`. */
  readonly idleMs?: number;
  /** For each consumer: from PuppetDB receiving its producers' last report to the start of its rerun. */
  readonly rerunDelaysMs?: readonly number[];
  /** What staging costs: how much later the last consumer of a tier is rerun than its first, summed over the tiers. */
  readonly stagingMs?: number;
}

const runIntervalMs = 30 * 60_000;
/** The default. */
export const mergeDelayMs = 2_000;

/** Otherwise a race would decide whether a consumer collects the exports of the same round, before their service is running. */
const consumersFirst = tiers.map((tier) => tier.nodes).toReversed();

const command = async (site: LoopbackSite, ...args: readonly string[]): Promise<string> => {
  const { code, stdout, stderr } = await site.command(...args);
  if (code !== 0) throw new Error(`futurestore ${args.join(' ')} exited with ${code}: ${stdout}${stderr}`);
  return stdout;
};

const scheduled = async (site: LoopbackSite): Promise<Result> => {
  const trial = new Trial(site, 'scheduled', 'exports');
  for (let round = 1; round <= 2 * tiers.length; round += 1) {
    const idleMs = (round - 1) * runIntervalMs - trial.startClock();
    await trial.round(consumersFirst);
    if (trial.hasConverged())
      return { label: `Exported resources, ${round} rounds of scheduled runs`, ...trial.measure(), idleMs };
  }
  throw new Error('scheduled runs do not converge');
};

const plan = async (site: LoopbackSite): Promise<Result> => {
  const file = site.cluster.path('tiers.yaml');
  writeFileSync(
    file,
    stringify({ steps: tiers.map((tier) => ({ name: tier.name, agent: true, targets: tier.nodes })) }),
  );
  const trial = new Trial(site, 'plan', 'exports');
  trial.release();
  trial.startClock();
  await command(site, 'plan', 'run', file);
  return { label: 'Exported resources, a plan that runs tier after tier', ...trial.measure() };
};

const futures = async (site: LoopbackSite, publishFirst: boolean): Promise<Result> => {
  const trial = new Trial(site, `futures-${publishFirst}`, 'futures', { publish_first: publishFirst });
  await trial.round([nodes]);
  return { label: publishFirst ? 'Futures with `publish_first`' : 'Futures', ...trial.measure() };
};

const launchLog = (site: LoopbackSite, node: string): string => site.agents.path(node, 'work', 'launches');

const enableReruns = async (site: LoopbackSite): Promise<void> => {
  for (const node of nodes) {
    // The script through which the relay starts Puppet.
    const script = site.agents.path(node, 'work', 'puppet');
    const log = `[ "$1" != agent ] || date +%s%3N >> ${launchLog(site, node)}`;
    writeFileSync(
      script,
      readFileSync(script, 'utf8').replace('\n', () => `\n${log}\n`),
    );
  }
  await site.enableReruns(['production'], { merge_delay_ms: mergeDelayMs });
  await command(site, 'await', 'reruns/puppetdb', '--timeout', '2m');
};

const areAllCurrent = async (site: LoopbackSite): Promise<boolean> => {
  await sleep(1_000);
  const { stdout } = await site.command('reruns', '--json', ...nodes);
  const status = JSON.parse(stdout) as { readonly nodes: readonly { readonly status: string }[] };
  return status.nodes.every((node) => node.status === 'current');
};

const lastLaunchMs = (site: LoopbackSite, node: string): number =>
  Number(linesOf(launchLog(site, node)).at(-1));

const rerunDelayMs = async (site: LoopbackSite, node: string): Promise<number> => {
  const reports = await site.puppetDb.query(
    `reports[receive_time] { certname in ${JSON.stringify(producersOf(node))} }`,
  );
  const receivedAtMs = Math.max(...reports.map((report) => Date.parse(String(report['receive_time']))));
  const delayMs = lastLaunchMs(site, node) - receivedAtMs;
  if (!Number.isFinite(delayMs)) throw new Error(`${node} was not rerun, or its producers sent no report`);
  return delayMs;
};

const reruns = async (site: LoopbackSite): Promise<Result> => {
  const trial = new Trial(site, 'reruns', 'exports');
  await enableReruns(site);
  await trial.round(consumersFirst);
  try {
    await eventually('reruns complete the stack', async () => trial.hasConverged());
    // A superfluous rerun must be counted.
    await eventually('no rerun is due', () => areAllCurrent(site));
  } catch (cause) {
    throw new Error(`reruns do not converge:\n${(await site.command('reruns')).stdout}`, { cause });
  }
  const consumers = nodes.filter((node) => producersOf(node).length > 0);
  const rerunDelaysMs = await Promise.all(consumers.map((node) => rerunDelayMs(site, node)));
  const stagingMs = tiers
    .map((tier) =>
      tier.nodes.filter((node) => consumers.includes(node)).map((node) => lastLaunchMs(site, node)),
    )
    .reduce(
      (sum, launches) => sum + (launches.length === 0 ? 0 : Math.max(...launches) - Math.min(...launches)),
      0,
    );
  await command(site, 'delete', 'reruns/settings');
  await site.stopPuppetDbService();
  return { label: 'Exported resources with reruns', ...trial.measure(), rerunDelaysMs, stagingMs };
};

export const variants: Readonly<Record<string, (site: LoopbackSite) => Promise<Result>>> = {
  scheduled,
  plan,
  reruns,
  futures: (site) => futures(site, false),
  'publish-first': (site) => futures(site, true),
};
