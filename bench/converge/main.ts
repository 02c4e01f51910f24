/**
 * npm run bench -- converge [NAME…]: how long a three-tier stack takes from nothing, with a real Puppet server, PuppetDB and agents.
 * Prints Markdown tables, and its progress on standard error. docs/reference/benchmarks.md describes the method.
 */
import process from 'node:process';
import { LoopbackSite } from '../../test/support/loopback-site.ts';
import { puppetVersion } from '../../test/support/puppet-agents.ts';
import { missingForPuppetDb } from '../../test/support/real-puppet-db.ts';
import { missingForPuppetServer } from '../../test/support/site-puppet-server.ts';
import { describeMachine, machineText } from '../machine.ts';
import { measureHookOverhead } from './hook-overhead.ts';
import { measureIncludeCost } from './include-cost.ts';
import { report } from './report.ts';
import { nodes } from './stack.ts';
import { variants, type Result } from './variants.ts';

const names = [...Object.keys(variants), 'hook', 'include'];

const progress = (text: string): void =>
  console.error(`${process.uptime().toFixed(0).padStart(4)} s  ${text}`);

/** One part's failure does not discard the minutes spent on the others. */
const attempt = async <T>(name: string, measure: () => Promise<T>): Promise<T | undefined> => {
  progress(name);
  try {
    return await measure();
  } catch (error) {
    console.error(`${name} failed:`, error);
    process.exitCode = 1;
    return undefined;
  }
};

/** Certificates and plugins are in place before any clock starts. */
const enrolNodes = async (site: LoopbackSite): Promise<void> => {
  progress('enrolling the nodes');
  await Promise.all(nodes.map((node) => site.addNode(node)));
  await Promise.all(nodes.map((node) => site.runAgent(node)));
};

const measure = async (chosen: readonly string[]): Promise<void> => {
  const machine = machineText(describeMachine());
  progress('starting the Puppet server, PuppetDB and three Futurestore servers');
  const site = await LoopbackSite.start({ cluster: { servers: 3 } });
  try {
    site.deploy('production', {});
    const stacks = Object.entries(variants).filter(([name]) => chosen.includes(name));
    // First, because it also warms up the JVMs.
    const overhead = chosen.includes('hook')
      ? await attempt('hook', () => measureHookOverhead(site))
      : undefined;
    const includeCost = chosen.includes('include')
      ? await attempt('include', () => measureIncludeCost(site))
      : undefined;
    if (stacks.length > 0) await enrolNodes(site);
    const results: Result[] = [];
    for (const [name, build] of stacks) {
      const result = await attempt(name, () => build(site));
      if (result !== undefined) results.push(result);
    }
    progress('finished');
    console.log(`Puppet ${puppetVersion}, ${machine}\n\n${report(results, overhead, includeCost)}`);
  } finally {
    await site.close();
  }
};

const asked = process.argv.slice(2);
const unknown = asked.find((name) => !names.includes(name));
const missing = missingForPuppetServer() ?? missingForPuppetDb();
if (unknown !== undefined) {
  console.error(`unknown variant "${unknown}": choose from ${names.join(', ')}`);
  process.exitCode = 2;
} else if (missing !== undefined) {
  console.error(`this benchmark needs the Debian package ${missing}: install it`);
  process.exitCode = 2;
} else await measure(asked.length > 0 ? asked : names);
