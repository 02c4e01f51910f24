/** What the commands say about real nodes whose relays and programs are killed. */
import { spawn, type ChildProcess } from 'node:child_process';
import { existsSync, openSync, readFileSync, rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ask } from '../relay/support/site.ts';
import { command, eventually, ProcessCluster, run } from '../support/process-cluster.ts';

let cluster: ProcessCluster;
const running: ChildProcess[] = [];

const started = (child: ChildProcess): ChildProcess => {
  running.push(child);
  return child;
};
const socketOf = (node: string): string => cluster.path(`${node}.sock`);

const startRelay = async (node: string): Promise<ChildProcess> => {
  const log = openSync(cluster.path(`${node}.log`), 'a');
  const places = ['--socket', socketOf(node), '--state', cluster.path(`${node}-state`)];
  const profile = cluster.path('agents', `${node}.yaml`);
  const relay = started(
    spawn(process.execPath, [command, 'relay', '--profile', profile, ...places], {
      stdio: ['ignore', log, log],
    }),
  );
  await eventually(`the relay of ${node} is connected`, () =>
    ask(socketOf(node), '/v1/status').then(
      ({ body }) => (body as { readonly connected: boolean }).connected,
      () => false,
    ),
  );
  return relay;
};

const futurestore = async (...args: readonly string[]): Promise<string> =>
  (await run([...args, '--profile', cluster.path('admin.yaml')])).stdout;

/** The command says this sooner or later. */
const says = (args: readonly string[], text: RegExp): Promise<void> =>
  eventually(`${args.join(' ')} says ${text.source}`, async () => text.test(await futurestore(...args)));

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 1 });
  for (const node of ['db1', 'db2', 'db3']) {
    const made = await run(['cert', node, '--dir', cluster.path()]);
    if (made.code !== 0) throw new Error(made.stderr);
  }
});
afterAll(async () => {
  for (const child of running) child.kill('SIGKILL');
  await cluster?.close();
});

test('A node that dies is away at once; when its relay is back without its program, nobody waits for that', async () => {
  await startRelay('db1');
  const relay = await startRelay('db2');
  await says(['nodes'], /^db2 +connected +none/m);

  const line = cluster.path('line');
  const hold = `curl -sN --unix-socket ${socketOf('db2')} http://relay/v1/lifeline -d '{}' > ${line}`;
  const program = started(spawn('sh', ['-c', `${hold} & while :; do sleep 0.1; done`], { stdio: 'ignore' }));
  const isHeld = (): boolean => existsSync(line) && readFileSync(line, 'utf8') !== '';
  await eventually('the program has a lifeline', () => Promise.resolve(isHeld()));
  const { lifeline } = JSON.parse(readFileSync(line, 'utf8')) as { readonly lifeline: string };
  const key = 'nodes/db2/out/url';
  await ask(socketOf('db2'), '/v1/declare', { body: { key, lifeline } });
  const waiter = run(['await', key, '--timeout', '5m', '--profile', cluster.path('admin.yaml')]);
  await says(
    ['waits'],
    /^nodes\/db2\/out\/url was declared by db2 and is still pending\n  admin has waited/m,
  );

  relay.kill('SIGKILL');
  program.kill('SIGKILL');
  await says(['nodes'], /^db2 +away for [0-9]+s +none *\n(?:.*\n)*db1 +connected/m);
  await says(['waits'], /db2, which has been offline for .*\n  admin .*\n  To do: Restart db2 or its relay/);

  await startRelay('db2');
  expect((await waiter).stderr).toContain('was rejected with PRODUCER_LOST');
  await says(['nodes'], /^db2 +connected/m);
});

test('A node whose relay has lost its directory is there again, and so is told what to do', async () => {
  const relay = await startRelay('db3');
  await ask(socketOf('db3'), '/v1/declare', { body: { key: 'nodes/db3/out/url' } });
  const profile = ['--profile', cluster.path('admin.yaml')];
  started(spawn(process.execPath, [command, 'await', 'nodes/db3/out/url', ...profile], { stdio: 'ignore' }));
  await says(['waits'], /^nodes\/db3\/out\/url was declared by db3 and is still pending\n  admin/m);
  relay.kill('SIGKILL');
  await says(['waits'], /db3, which has been offline for/);
  rmSync(cluster.path('db3-state'), { recursive: true });
  await startRelay('db3');
  await says(['nodes'], /^db3 +connected/m);
  await says(
    ['waits'],
    /db3, but nothing on that node has worked on it for .*\n  admin .*\n  To do: Run db3 again/,
  );
});

test('Whoever waits for what nobody will publish is notified at once', async () => {
  await futurestore('resolve', 'nodes/db1/out/port', '5432', '--ttl', '1s');
  await says(['list', 'nodes/db1/out/port'], /expired/);
  for (const key of ['nodes/db1/out/prot', 'nodes/db1/out/port'])
    started(
      spawn(process.execPath, [command, 'await', key, '--profile', cluster.path('admin.yaml')], {
        stdio: 'ignore',
      }),
    );
  await says(
    ['waits'],
    /^nodes\/db1\/out\/prot has not been declared; the most similar .*\n  admin .*\n  To do: If you meant .*, correct the key/m,
  );
  await says(['waits'], /^nodes\/db1\/out\/port expired .* ago\n  admin .*\n  To do: Run db1 again/m);
});
