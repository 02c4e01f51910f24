/** Two real HAProxy balancers serve requests while reruns follow a real Puppet server and PuppetDB through mistakes and changes. */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync } from 'node:fs';
import { createServer, get, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { NodeReport } from '../../src/orchestration/reruns/index.ts';
import { LoopbackSite } from '../support/loopback-site.ts';
import { eventually, freeBasePort, sleep } from '../support/process-cluster.ts';
import { missingForPuppetDb } from '../support/real-puppet-db.ts';
import { missingForPuppetServer } from '../support/site-puppet-server.ts';

const modules = ['haproxy', 'concat', 'stdlib'];
const missing =
  missingForPuppetServer() ??
  missingForPuppetDb() ??
  (spawnSync('haproxy', ['-v']).status === 0 ? undefined : 'haproxy') ??
  modules.find((name) => !existsSync(`/usr/share/puppet/modules/${name}`));
if (missing !== undefined)
  console.warn(`SKIPPED: no balancers are rerun, because this machine lacks ${missing}`);

const balancers = ['lb1', 'lb2'];

/** The restart is a stop and a start, without a check of the configuration, so a balancer is down for a while or for good. */
const manifest = (directory: string, basePort: number, memberPort = "$facts['port']"): string => `
$me = $trusted['certname']
node /^web/ {
  @@haproxy::balancermember { $me:
    listening_service => 'shop', server_names => $me, ipaddresses => '127.0.0.1', ports => ${memberPort}, options => $facts['options'],
  }
}
node /^lb(\\d)/ {
  $base = "${directory}/\${me}"
  concat { "\${base}.cfg": }
  concat::fragment { 'defaults':
    target => "\${base}.cfg", order => '00',
    content => "defaults\\n  mode http\\n  timeout connect 60s\\n  timeout client 60s\\n  timeout server 60s\\n",
  }
  haproxy::listen { 'shop':
    ipaddress => '127.0.0.1', ports => String(${basePort} + Integer($1)), options => { balance => 'roundrobin' },
    config_file => "\${base}.cfg", collect_exported => false,
  }
  Haproxy::Balancermember <<| listening_service == 'shop' |>> { config_file => "\${base}.cfg" }
  exec { 'restart':
    command => "if [ -e \${base}.pid ]; then kill $(cat \${base}.pid); rm \${base}.pid; fi; sleep 2; haproxy -D -f \${base}.cfg -p \${base}.pid",
    provider => shell, path => '/usr/sbin:/usr/bin:/bin', refreshonly => true, subscribe => Concat["\${base}.cfg"],
  }
  exec { 'an old failure': command => '/bin/false' }
}`;

/** The name of the web server that has answered, if any has. */
const request = (port: number): Promise<string | undefined> =>
  new Promise((resolve) => {
    get({ host: '127.0.0.1', port, agent: false }, (response) => {
      response.resume();
      resolve(response.statusCode === 200 ? String(response.headers['x-member']) : undefined);
    }).on('error', () => resolve(undefined));
  });

// Promise: reruns-are-safe
describe.skipIf(missing !== undefined)('a pair of balancers with reruns', () => {
  let site: LoopbackSite;
  let basePort: number;
  let probing: Promise<void> | undefined;
  const stopped = new AbortController();
  const backends = new Map<string, Server>();
  /** How many probes found 0, 1 and 2 balancers serving. */
  const probes = [0, 0, 0];

  const portOf = (balancer: string): number => basePort + Number(balancer.slice(2));
  const probeUntilStopped = async (): Promise<void> => {
    while (!stopped.signal.aborted) {
      const answers = await Promise.all(balancers.map((name) => request(portOf(name))));
      const serving = answers.filter((answer) => answer !== undefined).length;
      probes[serving] = (probes[serving] ?? 0) + 1;
      await sleep(100);
    }
  };
  const membersOf = async (balancer: string): Promise<string> => {
    const answers = await Promise.all(Array.from({ length: 12 }, () => request(portOf(balancer))));
    return [...new Set(answers.map((answer) => answer ?? 'nobody'))].sort().join();
  };
  const reports = async (): Promise<readonly NodeReport[]> =>
    (JSON.parse((await site.command('reruns', '--json', 'lb*')).stdout) as { nodes: NodeReport[] }).nodes;
  const untilCodes = (...codes: readonly string[]): Promise<void> =>
    eventually(`the balancers are ${codes.join(' and ')}`, async () => {
      await sleep(1000);
      return (await reports()).map(({ code }) => code).join() === codes.join();
    });
  /** Each balancer has an old failure, so it is `failed` when it is up to date. */
  const untilServing = async (members: string): Promise<void> => {
    for (const name of balancers)
      await eventually(`${name} serves ${members}`, async () => (await membersOf(name)) === members);
    await untilCodes('failed', 'failed');
  };
  const rerunCount = async (): Promise<number> =>
    (await site.command('list', 'plans/auto-rerun/runs/*')).stdout
      .split('\n')
      .filter((line) => line.includes('runs/')).length;
  const runWeb = async (
    name: string,
    options = 'maxconn 100',
    args: readonly string[] = [],
  ): Promise<void> => {
    const port = (backends.get(name)?.address() as AddressInfo | undefined)?.port;
    const env = { FACTER_port: String(port), FACTER_options: options };
    const { code, output } = await site.agents.runServed(name, {
      args: ['--no-usecacheonfailure', ...args],
      env,
    }).ended;
    expect([0, 2], output).toContain(code);
  };
  const addWeb = async (name: string, options: { readonly relay?: false } = {}): Promise<void> => {
    const server = createServer((_, response) => response.setHeader('x-member', name).end());
    backends.set(name, server.listen(0, '127.0.0.1'));
    await once(server, 'listening');
    await site.addNode(name, options);
    await runWeb(name);
  };

  beforeAll(async () => {
    site = await LoopbackSite.start();
    basePort = await freeBasePort();
    site.deploy('production', { 'manifests/site.pp': manifest(site.cluster.path(), basePort) }, modules);
    // Nothing listens on the branch's port.
    site.deploy(
      'feature',
      { 'manifests/site.pp': manifest(site.cluster.path(), basePort, `'${basePort}'`) },
      modules,
    );
    await site.enableReruns(['production', 'feature'], { node_interval_ms: 0, failures_max: 100 });
    await Promise.all([
      addWeb('web1', { relay: false }),
      addWeb('web2'),
      ...balancers.map((name) => site.addNode(name)),
    ]);
    await Promise.all(balancers.map((name) => site.agents.runServed(name).ended));
    await untilServing('web1,web2');
    probing = probeUntilStopped();
  }, 1_200_000);

  afterEach(() => expect(probes[0], 'probes that no balancer has answered').toBe(0));

  afterAll(async () => {
    stopped.abort();
    await probing;
    console.log(`probes that found 0, 1 and 2 balancers serving: ${probes.join(', ')}`);
    for (const file of balancers.map((name) => site?.cluster.path(`${name}.pid`)))
      if (file !== undefined && existsSync(file)) process.kill(Number(readFileSync(file, 'utf8')));
    for (const server of backends.values()) server.close();
    await site?.close();
  });

  test('a dry run of a branch changes neither, even on a node without a relay', async () => {
    const before = await rerunCount();
    await runWeb('web1', undefined, ['--noop', '--environment', 'feature']);
    await untilCodes('trial', 'trial');
    await runWeb('web1');
    await untilServing('web1,web2');
    expect(await rerunCount()).toBe(before);
  });

  test('a bad export takes down only the first, and its fix brings that one back', async () => {
    await runWeb('web2', 'nonsense hunter2');
    await untilCodes('failed', 'bad_change');
    expect([await membersOf('lb1'), await membersOf('lb2')]).toEqual(['nobody', 'web1,web2']);
    const detail = (await reports())[0]?.detail;
    expect(detail).toContain('after web2 changed Haproxy::Balancermember[web2]: Exec[restart] failed');
    expect(detail).not.toContain('hunter2');
    await runWeb('web2', 'maxconn 200');
    await untilServing('web1,web2');
    for (const name of balancers)
      expect(readFileSync(site.cluster.path(`${name}.cfg`), 'utf8')).toContain('maxconn 200');
    const { futures } = await (await site.cluster.connect()).list('nodes/lb1/runs/*', { values: true });
    expect(futures.map(({ value = [] }) => Buffer.from(value).toString()).join()).toMatch(
      /"restarted":\["Exec\[restart\]"/,
    );
  });

  test('an emptied PuppetDB changes neither', async () => {
    const before = await rerunCount();
    await site.puppetDb.empty();
    await untilCodes('mass_loss', 'mass_loss');
    expect(await rerunCount()).toBe(before);
    await Promise.all([runWeb('web1'), runWeb('web2', 'maxconn 200')]);
    await untilServing('web1,web2');
  });

  test('the empty catalog with which a classifier moves a member changes neither', async () => {
    const before = await rerunCount();
    site.deploy('staging', { 'manifests/site.pp': manifest(site.cluster.path(), basePort) }, modules);
    site.puppetServers[0].classify('web1', 'staging');
    // In this mode the agent stops at the empty catalog, instead of asking again.
    await site.agents.runServed('web1', { args: ['--strict_environment_mode'] }).ended;
    await untilCodes('trial', 'trial');
    expect((await reports())[0]?.detail).toContain('a catalog that no Puppet run has applied');
    await runWeb('web1');
    await untilServing('web1,web2');
    expect(await rerunCount()).toBe(before);
  });

  test('a new member reaches both', async () => {
    await addWeb('web3', { relay: false });
    await untilServing('web1,web2,web3');
  });

  test('a retired member leaves both', async () => {
    await site.puppetDb.deactivate('web2');
    await untilServing('web1,web3');
    // Otherwise the probes could have missed the restarts.
    expect(probes[1]).toBeGreaterThan(0);
  });
});
