/** The `rolling-web` example: the plan of the plans guide updates three web servers behind a real HAProxy, while customers keep using them. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '../../test/support/process-cluster.ts';
import { Customers } from './customers.ts';
import { PlanNodes, type PlanOutput } from './plan-nodes.ts';

const execute = promisify(execFile);
const servers = ['web1', 'web2', 'web3'];
const programs = resolve('puppet', 'examples', 'rolling-web', 'bin');

/** Without retries and health checks, only the plan keeps requests away from a server that is down. */
const balancerConfiguration = (nodes: PlanNodes): string => `global
  maxconn 100

defaults
  mode http
  retries 0
  timeout connect 30s
  timeout client 30s
  timeout server 30s

listen web
  bind 127.0.0.1:${nodes.port('lb1')}
  balance roundrobin
${servers.map((name) => `  server ${name} 127.0.0.1:${nodes.port(name)}`).join('\n')}

listen stats
  bind 127.0.0.1:${nodes.port('lb1') + 1}
  stats uri /stats
  stats admin if TRUE
`;

const urlOf = (nodes: PlanNodes, node: string): string => `http://127.0.0.1:${nodes.port(node)}/`;

const serves = async (url: string, version: string): Promise<boolean> => {
  const response = await fetch(url).catch(() => undefined);
  return (await response?.text()) === `The shop, version ${version}\n`;
};

const startShop = async (nodes: PlanNodes): Promise<void> => {
  await Promise.all(
    servers.map(async (node) => {
      const env = { ...process.env, EXAMPLE_DIR: nodes.path(node), EXAMPLE_PORT: `${nodes.port(node)}` };
      await execute(join(programs, 'install-version'), ['shop', '1'], { env });
      await eventually(`${node} serves version 1`, () => serves(urlOf(nodes, node), '1'));
    }),
  );
  const configuration = nodes.path('lb1', 'haproxy.cfg');
  writeFileSync(configuration, balancerConfiguration(nodes));
  await execute('haproxy', ['-D', '-f', configuration, '-p', nodes.path('lb1', 'haproxy.pid')]);
};

/** Returns what the customers saw, or throws. */
const runRollingWeb = async (output: PlanOutput): Promise<string> => {
  const names = [...servers, 'lb1', 'mon1'];
  const nodes = await PlanNodes.start('rolling-web', names, output, { take: ['command'], programs });
  let customers: Customers | undefined;
  try {
    await startShop(nodes);
    customers = new Customers(urlOf(nodes, 'lb1'));
    await nodes.run('examples/procedures/web.yaml', { version: '2' });
    const { pages, failures } = await customers.leave();
    const counts = `Customers sent ${pages + failures.length} requests through HAProxy, and ${failures.length} failed.`;
    if (failures.length > 0 || pages === 0) throw new Error(`${counts} ${failures[0] ?? ''}`);
    for (const node of servers)
      if (!(await serves(urlOf(nodes, node), '2'))) throw new Error(`${node} does not serve version 2`);
    return `${counts} All three web servers now serve version 2.`;
  } finally {
    await customers?.leave();
    await nodes.close();
  }
};

export const rollingWeb = {
  name: 'rolling-web',
  title: 'a plan updates three web servers behind HAProxy, one at a time, without a failed request',
  programs: ['haproxy', 'python3', 'curl'],
  run: runRollingWeb,
} as const;
