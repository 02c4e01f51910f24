/** Measures what people notice without any load: a call of the command, and the start of a server. */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { MeasuredRelay } from '../../test/support/measured-relay.ts';
import { command, eventually, ProcessCluster } from '../../test/support/process-cluster.ts';
import { endedChildrenSeconds } from '../machine.ts';
import { versionOf } from '../systems/programs.ts';
import type { RunningConsul } from '../systems/consul.ts';
import type { RunningEtcd } from '../systems/etcd.ts';
import { clientOf, type RunningFuturestore } from '../systems/futurestore.ts';
import type { Conditions, Measured, SystemsWorkload } from '../workload.ts';

const key = 'nodes/web1/out/command';

/** With this variable, Node.js reads more authorities in each program that uses TLS. */
const extraAuthorities = 'NODE_EXTRA_CA_CERTS';

type Call = readonly [program: string, args: readonly string[], variables?: Readonly<Record<string, string>>];

const onceMs = ([program, args, variables]: Call): number => {
  const before = endedChildrenSeconds(process.pid);
  const { status, stderr } = spawnSync(program, args, {
    env: { ...process.env, [extraAuthorities]: undefined, ...variables },
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`${program} ${args.join(' ')} failed: ${stderr}`);
  return 1000 * (endedChildrenSeconds(process.pid) - before);
};

/** The mean processor time of each call. The calls take turns, so that a change in the machine's speed affects all alike. */
const callsMs = <Name extends string>(
  { quick }: Pick<Conditions, 'quick'>,
  calls: Record<Name, Call>,
): Record<Name, number> => {
  const turns = quick ? 10 : 30;
  const means: Record<string, number> = {};
  // The first call fills the caches.
  for (const call of Object.values<Call>(calls)) onceMs(call);
  for (let turn = 0; turn < turns; turn += 1)
    for (const [name, call] of Object.entries<Call>(calls))
      means[name] = (means[name] ?? 0) + onceMs(call) / turns;
  return means;
};

/** From the start of its process until it answers. */
const emptyServerMs = async (node: string): Promise<number> => {
  const cluster = await ProcessCluster.create({ servers: 1, node });
  try {
    const beganMs = performance.now();
    cluster.startServer(1, { prefix: ['env', '-u', extraAuthorities] });
    await eventually('the server answers', async () => (await cluster.adminGet(1, '/readyz')) !== undefined);
    return performance.now() - beganMs;
  } finally {
    await cluster.close();
  }
};

const start = 'the start of an empty server';

/** The least of five. */
const serverStartMs = async (node: string): Promise<number> => {
  let leastMs = Infinity;
  for (let round = 0; round < 5; round += 1) leastMs = Math.min(leastMs, await emptyServerMs(node));
  return leastMs;
};

const futurestore = async (system: RunningFuturestore, conditions: Conditions): Promise<Measured> => {
  const client = clientOf(system, 0);
  await client.resolve(key, 'value', { supersede: true });
  await client.close();
  const { node } = system.cluster;
  const relay = await MeasuredRelay.start(system.cluster);
  const direct = { FUTURESTORE_PROFILE: system.profile };
  const relayed = { FUTURESTORE_SOCKET: relay.socket };
  const write = [command, 'resolve', key, 'value', '--supersede'];
  try {
    const calls = callsMs(conditions, {
      'Node.js alone': [node, ['--eval', '0']],
      'the version': [node, [command, '--version']],
      completion: [node, [command, 'complete-words', '--', 'ge']],
      get: [node, [command, 'get', key], direct],
      'get through a relay': [node, [command, 'get', key], relayed],
      'a write': [node, write, direct],
      'a write through a relay': [node, write, relayed],
    });
    return {
      ...calls,
      'a write, of a get': (100 * calls['a write']) / calls.get,
      [start]: await serverStartMs(node),
    };
  } finally {
    await relay.close();
  }
};

const etcd = async (system: RunningEtcd, conditions: Conditions): Promise<Measured> => {
  if (versionOf('etcdctl', ['version'], /(\S+)/) === undefined) return {};
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-bench-etcdctl-'));
  const ca = join(directory, 'ca.pem');
  writeFileSync(ca, system.ca ?? '');
  const places = [`--endpoints=${system.endpoints.join(',')}`, ...(system.ca ? [`--cacert=${ca}`] : [])];
  const api = { ETCDCTL_API: '3' };
  try {
    return await Promise.resolve(
      callsMs(conditions, {
        'a write': ['etcdctl', [...places, 'put', key, 'value'], api],
        'the version': ['etcdctl', ['version'], api],
        get: ['etcdctl', [...places, 'get', key], api],
      }),
    );
  } finally {
    rmSync(directory, { recursive: true });
  }
};

const consul = ({ places }: RunningConsul, conditions: Conditions): Promise<Measured> =>
  Promise.resolve(
    callsMs(conditions, {
      'a write': ['consul', ['kv', 'put', ...places, key, 'value']],
      'the version': ['consul', ['version']],
      get: ['consul', ['kv', 'get', ...places, key]],
    }),
  );

export const commandWorkload: SystemsWorkload = {
  name: 'command',
  about: 'processor time of one call of futurestore, etcdctl and consul, and the time until a server answers',
  figures: [
    { name: 'Node.js alone', unit: 'ms', better: 'less' },
    { name: 'the version', unit: 'ms', better: 'less', limit: 95 },
    { name: 'completion', unit: 'ms', better: 'less', limit: 95 },
    { name: 'get', unit: 'ms', better: 'less' },
    { name: 'get through a relay', unit: 'ms', better: 'less' },
    { name: 'a write', unit: 'ms', better: 'less' },
    { name: 'a write through a relay', unit: 'ms', better: 'less' },
    { name: 'a write, of a get', unit: '%', better: 'less', limit: 120 },
    { name: start, unit: 'ms', better: 'less' },
  ],
  futurestore,
  etcd,
  consul,
};
