/** The `shop` example: four nodes converge in one Puppet run each, through the unchanged postgresql, inifile and haproxy modules. */
import { missingForMachines } from '../../test/support/machines.ts';
import { publicModules, type PublicModules } from '../../test/support/public-modules.ts';
import type { PlanOutput } from './plan-nodes.ts';
import { nodes, ShopSite } from './shop-site.ts';

export const shopModules: readonly string[] = ['postgresql', 'inifile', 'haproxy', 'concat', 'stdlib'];

const modules = (): PublicModules => {
  const current = publicModules('current', shopModules);
  return current.missing === undefined ? current : publicModules('Debian', shopModules);
};

const runShop = async (output: PlanOutput): Promise<string> => {
  const print = (line: string): void => {
    if (output === 'inherit') console.log(line);
  };
  const site = await ShopSite.start(modules());
  try {
    print(`Puppet starts on ${nodes.join(', ')} at the same time`);
    for (const [index, log] of (await site.puppetOnAll(2)).entries())
      print(`  ${nodes[index]} is done. It awaited ${/this catalog awaits (.*)/.exec(log)?.[1]}`);
    const pages = await site.pages();
    print('Puppet runs again on all nodes');
    await site.puppetOnAll(0);

    print('app2 loses its published value, and its next Puppet run fails');
    const before = await site.balancerConfiguration();
    await site.breakApplication('app2');
    const [log] = await Promise.all([site.puppet('lb1', 4), site.puppet('app2', 4, 6)]);
    print(`  lb1: ${/^Error: .*nodes\/app2.*/m.exec(log)?.[0] ?? log}`);
    if ((await site.balancerConfiguration()) !== before)
      throw new Error('haproxy.cfg changed after app2 failed');
    return `After one Puppet run per node, HAProxy answered: ${pages.join('; ')}.
The second run changed nothing, and the failed producer left haproxy.cfg in place.`;
  } finally {
    await site.close();
  }
};

export const shop = {
  name: 'shop',
  title: 'public modules set up PostgreSQL, two application servers and HAProxy in one run each (needs root)',
  programs: ['postgres', 'haproxy', 'python3', 'openssl', 'curl'],
  /** What it needs besides programs. */
  missing: (): string | undefined => missingForMachines() ?? modules().missing,
  run: runShop,
} as const;
