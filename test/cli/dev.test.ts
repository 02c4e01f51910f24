import { cpSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { parseServerConfiguration } from '../../src/cli/configuration/server-configuration.ts';
import { whenNodesReady } from '../../src/cli/cluster/dev-demo.ts';
import type { Machine } from '../../src/cli/cluster/dev-machine.ts';
import { runDevelopmentCluster, type DevOptions } from '../../src/cli/cluster/dev.ts';
import type { CommandEnvironment } from '../../src/cli/index.ts';
import { removedText } from '../../src/cli/daemons/logger.ts';
import type { ClusterStatus } from '../../src/protocol/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { fakeClient, temporaryDirectory } from './support/command.ts';

/** A machine without real processes. A server runs until the test or a signal ends it. */
class FakeMachine implements Machine {
  readonly launched: {
    readonly configurationFile: string;
    readonly end: (how: string) => void;
    readonly signals: string[];
  }[] = [];
  readonly takenPorts = new Set<number>();
  /** The profiles of those that are open. */
  readonly dashboards: string[] = [];
  hanging = false;
  log: string | undefined;
  /** Called at each pause. A pause takes no time. */
  onPause: (count: number) => void = () => {};
  #pauses = 0;
  elapsedMs = 0;

  launch([, , configurationFile = '']: readonly string[]) {
    const signals: string[] = [];
    let end: (how: string) => void = () => {};
    const ended = new Promise<string>((resolve) => (end = resolve));
    this.launched.push({ configurationFile, end, signals });
    return {
      pid: 1000 + this.launched.length,
      ended,
      signal: (name: 'SIGTERM' | 'SIGKILL') => {
        signals.push(name);
        if (!this.hanging || name === 'SIGKILL') end('code 0');
      },
    };
  }

  canRunRelays(): boolean {
    return false;
  }

  isFree({ port }: { readonly port: number }): Promise<boolean> {
    return Promise.resolve(!this.takenPorts.has(port));
  }

  async pause(ms: number): Promise<void> {
    this.elapsedMs += ms;
    this.#pauses += 1;
    this.onPause(this.#pauses);
    // Lets servers end during the pause.
    await new Promise(setImmediate);
  }

  openDashboard(profile: string, _advice: string, port = 7470) {
    this.dashboards.push(profile);
    return Promise.resolve({
      newLink: () => `http://127.0.0.1:${port}/#link=secret`,
      close: () => {
        this.dashboards.pop();
        return Promise.resolve();
      },
    });
  }

  lastLine(): string | undefined {
    return this.log;
  }
}

let directory: ReturnType<typeof temporaryDirectory>;
let machine: FakeMachine;
let interruption: AbortController;
let output: string;
let errors: string;
let status: () => Promise<ClusterStatus>;

const unavailable = () => Promise.reject(new FuturestoreError('UNAVAILABLE', 'nobody answers'));

beforeEach(() => {
  directory = temporaryDirectory();
  machine = new FakeMachine();
  interruption = new AbortController();
  output = '';
  errors = '';
  status = unavailable;
});
afterEach(() => directory.remove());

const environment = (): CommandEnvironment => ({
  stdout: { write: (data) => (output += String(data)) },
  stderr: { write: (data) => (errors += String(data)) },
  stdin: (async function* () {})(),
  variables: {},
  workingDirectory: directory.path,
  now: () => Date.UTC(2026, 0, 1) + machine.elapsedMs,
  pause: () => Promise.reject(new Error('only the machine pauses')),
  connect: () => Promise.resolve(fakeClient({ status: () => status() }).client),
  onHangup: () => undefined,
  relayOf: () => Promise.resolve(undefined),
  connectToRelay: () => Promise.reject(new Error('there is no relay')),
  interruption: () => interruption.signal,
});

const clusterDirectory = (): string => join(directory.path, '.futurestore');
const dev = (servers = 3, chosen = false, options: Partial<DevOptions> = {}): Promise<void> =>
  runDevelopmentCluster(
    environment(),
    { directory: clusterDirectory(), servers, hosts: [], basePort: 7421, nowMs: Date.UTC(2026, 0, 1) },
    { countChosen: chosen, ...options },
    machine,
  );

const clusterStatus = (roles: readonly string[], clusterId = 'ours'): ClusterStatus => ({
  clusterId,
  epoch: 1,
  revision: 0,
  serverId: 1,
  members: roles.map((role, index) => ({
    id: index + 1,
    name: `server-${index + 1}`,
    role,
    term: 1,
    commitIndex: 1,
    appliedIndex: 1,
    keys: 0,
    connections: 0,
    agentsUrl: `wss://127.0.0.1:${7421 + index}`,
    version: '0.1.0',
    heardMsAgo: 0,
    lag: 0,
  })),
});
const healthy = () => Promise.resolve(clusterStatus(['follower', 'leader', 'follower']));

/** Runs dev until it prints the table, then calls `then`, and waits for the end. */
const devUntilReady = async (then: () => void, ...parameters: Parameters<typeof dev>): Promise<void> => {
  status = healthy;
  const running = dev(...parameters);
  const settled = running.then(
    () => true,
    () => true,
  );
  while (
    !output.includes('Ctrl-C') &&
    !(await Promise.race([settled, new Promise((resolve) => setImmediate(resolve, false))]))
  );
  then();
  await running;
};

describe('dev', () => {
  test('serves the dashboard on the chosen port, and starts nothing if that is in use', async () => {
    machine.takenPorts.add(8001);
    await expect(dev(3, false, { dashboardPort: 8001 })).rejects.toThrow('--dashboard-port');
    expect(machine.launched).toEqual([]);
    await devUntilReady(() => interruption.abort(), 3, false, { dashboardPort: 8002 });
    expect(output).toContain('http://127.0.0.1:8002/');
  });

  test('makes a cluster, runs its servers, says who leads and what to paste, and stops them when interrupted', async () => {
    await devUntilReady(() => interruption.abort());
    expect(machine.launched.map(({ configurationFile }) => configurationFile)).toEqual(
      [1, 2, 3].map((id) => join(clusterDirectory(), `server-${id}`, 'server.yaml')),
    );
    expect(output).toMatch(
      /^server-2 +leader +wss:\/\/127\.0\.0\.1:7422 +http:\/\/127\.0\.0\.1:7442 +1002 +\.futurestore\/server-2\/server\.log$/m,
    );
    expect(output).toMatch(
      /^ {2}export PATH=.*scripts\/bin.*\n {2}futurestore await nodes\/web1\/out\/url\n/m,
    );
    expect(output).toContain('  futurestore resolve nodes/web1/out/url http://web1:8080\n');
    expect(machine.launched.map(({ signals }) => signals)).toEqual([['SIGTERM'], ['SIGTERM'], ['SIGTERM']]);
    expect(errors).toBe('');
  });

  test("without Linux, runs only the servers, writes the demo nodes' profiles, and says why", async () => {
    await devUntilReady(() => interruption.abort(), 3, false, { nodes: 2 });
    expect(machine.launched).toHaveLength(3);
    expect(readdirSync(join(clusterDirectory(), 'agents'))).toEqual(
      expect.arrayContaining(['demo-db.yaml', 'demo-web1.yaml']),
    );
    expect(errors).toContain('relays need Linux');
    expect(output).toContain('Dashboard:');
    expect(output).not.toContain('plan run');
  });

  test('runs an existing cluster without changing it', async () => {
    await devUntilReady(() => interruption.abort(), 2);
    const before = readdirSync(clusterDirectory());
    [interruption, machine, output] = [new AbortController(), new FakeMachine(), ''];
    await devUntilReady(() => interruption.abort(), 5, true);
    expect(machine.launched).toHaveLength(2);
    expect(readdirSync(clusterDirectory())).toEqual(before);
    expect(errors).toMatch(/has 2 servers, not 5/);
  });

  test('waits until there is a leader and all servers are reachable', async () => {
    const seen: string[] = [];
    const stages = [
      unavailable,
      () => Promise.resolve(clusterStatus(['follower', 'candidate', 'unreachable'])),
      () => Promise.resolve(clusterStatus(['follower', 'leader', 'unreachable'])),
      healthy,
    ];
    status = () => unavailable();
    machine.onPause = (count) => {
      seen.push(output.includes('Ctrl-C') ? 'early' : 'not yet');
      status = stages[count] ?? healthy;
      if (count > 10) interruption.abort();
    };
    const running = dev();
    while (!output.includes('Ctrl-C')) await new Promise(setImmediate);
    interruption.abort();
    await running;
    expect(seen.slice(0, 3)).toEqual(['not yet', 'not yet', 'not yet']);
  });

  test('a second dev says that the cluster is already running, and starts nothing', async () => {
    await devUntilReady(() => interruption.abort());
    const file = join(clusterDirectory(), 'server-1', 'server.yaml');
    const { clusterId } = parseServerConfiguration(readFileSync(file, 'utf8'), file);
    [interruption, machine] = [new AbortController(), new FakeMachine()];
    machine.takenPorts.add(7421);
    status = () => Promise.resolve(clusterStatus(['leader'], clusterId));
    await expect(dev()).rejects.toThrow(/is already running/);
    expect(machine.launched).toEqual([]);
  });

  test('a port that another program uses is named', async () => {
    machine.takenPorts.add(7432).add(7443);
    await expect(dev()).rejects.toThrow(
      /cannot listen on 127\.0\.0\.1:7432 \(peers of server-2\), 127\.0\.0\.1:7443 \(admin of server-3\)/,
    );
    expect(machine.launched).toEqual([]);
    expect(existsSync(clusterDirectory())).toBe(true);
  });

  test('if one server does not start, all are stopped, and the error has the last line of its log', async () => {
    machine.log = 'futurestore: cannot listen\ton 127.0.0.1:7421';
    machine.onPause = () => machine.launched[1]?.end('code 1');
    await expect(dev()).rejects.toThrow(
      /the cluster did not start: server-2 exited with code 1: futurestore: cannot listen on 127\.0\.0\.1:7421/,
    );
    expect(machine.launched.map(({ signals }) => signals)).toEqual([['SIGTERM'], ['SIGTERM'], ['SIGTERM']]);
  });

  test('a removed server does not prevent the others from running', async () => {
    machine.log = `{"level":"info","msg":"${removedText}"}`;
    machine.onPause = () => machine.launched[1]?.end('code 0');
    const stages = [unavailable, unavailable];
    status = () => (stages.pop() ?? (() => Promise.resolve(clusterStatus(['leader']))))();
    const running = dev();
    while (!output.includes('Ctrl-C')) await new Promise(setImmediate);
    interruption.abort();
    await running;
    expect(output).toMatch(/^server-2 +not a member /m);
    expect(errors).toBe(
      `futurestore: server-2 (server 2) is no longer a member of the cluster: ${join(clusterDirectory(), 'server-2')} is no longer used, remove it\n`,
    );
  });

  test('of two servers with the same address, only the later one is started', async () => {
    await devUntilReady(() => interruption.abort());
    const second = join(clusterDirectory(), 'server-2');
    const fourth = join(clusterDirectory(), 'server-4');
    cpSync(second, fourth, { recursive: true });
    const file = join(fourth, 'server.yaml');
    const text = readFileSync(file, 'utf8');
    const asFourth = text.replace(/^member: 2$/m, 'member: 4').replace('id: 2,', 'id: 4,');
    writeFileSync(file, asFourth);
    [interruption, machine, output] = [new AbortController(), new FakeMachine(), ''];
    await devUntilReady(() => interruption.abort());
    expect(machine.launched.map(({ configurationFile }) => configurationFile)).toEqual(
      [1, 3, 4].map((id) => join(clusterDirectory(), `server-${id}`, 'server.yaml')),
    );
    expect(errors).toContain(
      `server-2 (server 2) is no longer a member of the cluster, server 4 has its address: ${second} is no longer used`,
    );
  });

  test('gives up if there is no leader after a while', async () => {
    await expect(dev()).rejects.toThrow(/no leader after 30 s/);
    expect(machine.elapsedMs).toBeGreaterThanOrEqual(30_000);
    expect(machine.launched.map(({ signals }) => signals)).toEqual([['SIGTERM'], ['SIGTERM'], ['SIGTERM']]);
  });

  test('can be interrupted before the cluster is ready', async () => {
    machine.onPause = () => interruption.abort();
    await dev();
    expect(machine.launched.map(({ signals }) => signals)).toEqual([['SIGTERM'], ['SIGTERM'], ['SIGTERM']]);
    expect(output).not.toContain('Ctrl-C');
  });

  test('reports a server that ends, does not restart it, and ends with the last one', async () => {
    const ended = devUntilReady(() => machine.launched.forEach(({ end }, index) => end(`code ${index}`)));
    await expect(ended).rejects.toThrow(/all servers have exited/);
    expect(errors.split('\n').slice(0, 3)).toEqual(
      [0, 1, 2].map(
        (index) => expect.stringContaining(`server-${index + 1} exited with code ${index}: see `) as unknown,
      ),
    );
    expect(machine.launched).toHaveLength(3);
  });

  test('a server that does not stop in time is killed', async () => {
    machine.hanging = true;
    await devUntilReady(() => interruption.abort());
    expect(machine.launched.map(({ signals }) => signals)).toEqual(
      Array.from({ length: 3 }, () => ['SIGTERM', 'SIGKILL']),
    );
    expect(errors).toContain('did not stop within 30 s');
  });
});

describe('the demo nodes of a cluster with applied policies', () => {
  const bound = (principal: string): object => ({ realm: 'agents', principal, policies: ['demo'] });

  test.each([
    [[bound('demo-web1'), bound('demo-web2')], undefined],
    [[{ realm: 'agents', policies: ['agent', 'demo'] }], undefined],
    [[bound('demo-web1'), { realm: 'agents', policies: ['agent'] }], 'demo-web2'],
    [[], 'demo-web1, demo-web2'],
  ])('cause a warning only if they lack the policy "demo": %j', async (bindings, lacking) => {
    const document = Buffer.from(JSON.stringify({ bindings }));
    const { client } = fakeClient({
      await: () => Promise.resolve({ futures: [] }),
      access: () => Promise.resolve({ revision: 7, document, revocations: [] }),
    });
    const nodes = ['demo-db', 'demo-web1', 'demo-web2'].map((name) => ({
      name,
      logFile: '',
      args: [],
      variables: {},
      agent: name === 'demo-db' ? undefined : 'agent',
      process: machine.launch([]),
    }));
    const connected = { ...environment(), connect: () => Promise.resolve(client) };
    await whenNodesReady(connected, machine, nodes, '/c/admin.yaml', interruption.signal);
    expect(errors).toBe(
      lacking === undefined
        ? ''
        : `futurestore: the applied policies do not give the policy "demo" to ${lacking}: run futurestore acl apply /c/policy.yaml --profile /c/admin.yaml\n`,
    );
  });
});
