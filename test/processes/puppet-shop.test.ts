/** A database, two application servers and a load balancer, which unchanged public modules set up on whole machines. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hasProgram } from '../../puppet/examples/programs.ts';
import { ShopSite } from '../../puppet/examples/shop-site.ts';
import { shop, shopModules } from '../../puppet/examples/shop.ts';
import { missingForMachines } from '../support/machines.ts';
import { publicModules } from '../support/public-modules.ts';
import {
  missingForPuppetServer,
  startPuppetServers,
  type StartingPuppetServers,
} from '../support/site-puppet-server.ts';

// The current postgresql module needs a newer Ruby than Puppet Server 7 has.
const modules = publicModules('Debian', shopModules);
const program = ['puppet', ...shop.programs].find((name) => !hasProgram(name));
const missing = program ?? missingForMachines() ?? missingForPuppetServer() ?? modules.missing;
if (missing !== undefined) console.warn(`SKIPPED: the shop with a Puppet server needs ${missing}`);

const pages = ['app1 read from the database shop', 'app2 read from the database shop'];
const timeout = 900_000;

describe.skipIf(missing)("a Puppet server with Debian's modules", { timeout }, () => {
  let puppet: StartingPuppetServers;
  let site: ShopSite;
  let logs: readonly string[];

  beforeAll(async () => {
    // Not the shared one, where other files have nodes with these names.
    puppet = await startPuppetServers();
    await puppet.ready();
    site = await ShopSite.start(modules, puppet.servers[0]);
  }, timeout);
  afterAll(async () => {
    await site?.close();
    await puppet?.close();
  });

  test('after one run on each node, requests through HAProxy reach the database', async () => {
    logs = await site.puppetOnAll(2);
    expect(await site.pages()).toEqual(pages);
  });

  test("the password is in no log, and in none of Puppet's files", async () => {
    const password = await site.machine('db1').ask('cat /var/lib/postgresql/password');
    expect(logs.join()).not.toContain(password);
    const search = `grep -rl ${password} /etc/shop.ini "$(puppet config print vardir 2>/dev/null)"`;
    expect(await site.machine('app1').ask(search)).toBe('/etc/shop.ini');
  });

  test('a second run changes nothing', async () => {
    const again = await site.puppetOnAll(0);
    expect(again.join()).not.toContain('Notice: /Stage');
  });

  test("a failed producer leaves the balancer's file and process in place", async () => {
    const processes = (): Promise<string> => site.machine('lb1').ask('pidof haproxy');
    const before = [await site.balancerConfiguration(), await processes()];
    await site.breakApplication('app2');
    const [log] = await Promise.all([site.puppet('lb1', 4), site.puppet('app2', 4, 6)]);
    expect(log).toMatch(/^Error: .*nodes\/app2\/out\/serving.*shop\.ini/m);
    expect([await site.balancerConfiguration(), await processes()]).toEqual(before);
  });

  test('an application that does not answer is not announced, also by a run that changes nothing', async () => {
    const admin = await site.cluster.connect();
    await admin.delete('nodes/app1/out/serving');
    await site.machine('app1').ask('rm /usr/bin/psql');
    await site.puppet('app1', 4);
    expect(await admin.get('nodes/app1/out/serving')).toMatchObject({ state: 'rejected' });
  });
});

test(
  'the example does the same with puppet apply, and with current modules if there are any',
  { timeout },
  async ({ skip }) => {
    const lacking = program ?? shop.missing();
    skip(lacking !== undefined, `the example needs ${lacking}`);
    expect(await shop.run('ignore')).toContain(pages.join('; '));
  },
);
