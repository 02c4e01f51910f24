/**
 * The `release` example: one plan builds a shop, and another deploys new versions to its web servers while customers keep using it. The
 * third version is broken, so the plan rolls back to the second.
 */
import { execFileSync } from 'node:child_process';
import { textOf } from '../../src/client/index.ts';
import { eventually } from '../../test/support/process-cluster.ts';
import { Customers } from './customers.ts';
import { PlanNodes, type PlanOutput } from './plan-nodes.ts';

export const release = {
  name: 'release',
  title:
    'plans build a shop with PostgreSQL and HAProxy, update its web servers one at a time, and roll back a bad version',
  programs: ['haproxy', 'python3', 'curl', 'openssl', 'postgres', 'psql'],
  run: (output: PlanOutput) => runRelease({ web: 3, versions: ['1', '2', '3'], output }),
} as const;

/** Its smoke test finds that nobody can buy anything. */
const badVersion = '3';

export interface ReleaseOptions {
  /** How many web servers: up to 3. */
  readonly web: number;
  /** One after the other. */
  readonly versions: readonly string[];
  readonly output: PlanOutput;
}

/** The replica follows the primary: in the end it has all sales. */
const salesOn = (nodes: PlanNodes, node: string): number => {
  const env = { ...process.env, PGSERVICEFILE: nodes.path('web1', 'service') };
  const place = `service=shop port=${nodes.port(node)}`;
  const count = 'select count(*) from sales';
  return Number(execFileSync('psql', [place, '--tuples-only', '-c', count], { encoding: 'utf8', env }));
};

/** Gives what the customers saw, or throws. */
export const runRelease = async ({ web, versions, output }: ReleaseOptions): Promise<string> => {
  const servers = Array.from({ length: web }, (_, index) => `web${index + 1}`);
  const nodes = await PlanNodes.start('release', ['db1', 'db2', 'lb1', 'mon1', ...servers], output);
  let customers: Customers | undefined;
  try {
    const [first = '1', ...others] = versions;
    let last = first;
    await nodes.run('build', { version: first, web: servers });
    const client = await nodes.connect();
    const url = textOf(await client.await('nodes/lb1/out/shop/url'));
    customers = new Customers(url);
    for (const version of others) {
      const end = version === badVersion ? 'failed' : 'ok';
      await nodes.run('release', { version, last, web: servers }, end);
      if (end === 'ok') last = version;
    }
    const { pages, failures } = await customers.leave();
    if (failures.length > 0 || pages === 0)
      throw new Error(`${failures.length} of ${pages + failures.length} requests failed: ${failures[0]}`);
    const page = (await (await fetch(url)).text()).trim();
    if (page !== `The shop, version ${last}`) throw new Error(`the shop serves the wrong version: ${page}`);
    const sales = salesOn(nodes, 'db1');
    await eventually('the replica has all sales', async () => salesOn(nodes, 'db2') === sales);
    return `Customers read ${pages} pages, and no request failed. The home page is now: ${page}\nThe replica has all ${sales} sales.`;
  } finally {
    await customers?.leave();
    await nodes.close();
  }
};
