/**
 * npm run bench -- streams: uploads through three real servers and real relays, each figure beside its target.
 *
 *   --megabytes 200      to one node, which is connected to another server than the operator
 *   --nodes 100          that each get --each 10 MB; 0 omits this part. Each relay has its own mount namespace
 *   --rounds 3           for the speeds, of which the median is printed
 */
import { fork, type ChildProcess } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { appendFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { parse, stringify } from 'yaml';
import { issue, makeCa } from '../../test/support/certificates.ts';
import { OrderNodes } from '../../test/support/order-nodes.ts';
import { describeMachine, machineText, processorSeconds, residentBytes, writeAllToDisk } from '../machine.ts';
import { median, p99, p99SamplesMin } from '../statistics.ts';
import { clientOf, futurestore } from '../systems/futurestore.ts';
import type { Upload } from './operator-worker.ts';
import type { CopyEnd } from './tls-copy-worker.ts';

const { values: flags } = parseArgs({
  options: {
    megabytes: { type: 'string', default: '200' },
    nodes: { type: 'string', default: '100' },
    each: { type: 'string', default: '10' },
    rounds: { type: 'string', default: '3' },
  },
});
const flag = (name: keyof typeof flags, least: number): number => {
  const value = Number(flags[name]);
  if (Number.isSafeInteger(value) && value >= least) return value;
  throw new Error(`--${name} must be a whole number of at least ${least}, not ${flags[name]}`);
};
const [megabytes, nodeCount, each, rounds] = [
  flag('megabytes', 1),
  flag('nodes', 0),
  flag('each', 1),
  flag('rounds', 1),
];

const print = (what: string, value: string, target = '', isMet = true): void =>
  console.log(`${what.padEnd(52)}${value.padStart(12)}${target.padStart(18)}${isMet ? '' : '  missed'}`);

const workers: ChildProcess[] = [];
const worker = (name: string, ...words: readonly string[]): ChildProcess => {
  const child = fork(new URL(`./${name}-worker.js`, import.meta.url), words);
  workers.push(child);
  return child;
};

const ask = (child: ChildProcess, message: CopyEnd | Upload): Promise<number> =>
  new Promise((resolve, reject) => {
    const died = (): void => reject(new Error('a worker has exited'));
    child.once('exit', died).once('message', (answer) => {
      child.off('exit', died);
      resolve(Number(answer));
    });
    child.send(message);
  });

/** The most that each process has grown during the work, in MB. */
const growthOf = async (
  pids: readonly number[],
  work: () => Promise<unknown>,
): Promise<readonly number[]> => {
  const sizes = (): readonly number[] => pids.map((pid) => residentBytes([pid]) / 1e6);
  const before = sizes();
  let most = before;
  const look = (): void => void (most = sizes().map((size, at) => Math.max(size, most[at] ?? 0)));
  const looking = setInterval(look, 20);
  await work().finally(() => clearInterval(looking));
  look();
  return most.map((size, at) => size - (before[at] ?? 0));
};

/** Of the children that have exited: fields 16 and 17. */
const childrenSeconds = (pid: number): number => {
  const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
    .replace(/^.*\) /, '')
    .split(' ');
  return (Number(fields[13]) + Number(fields[14])) / 100;
};

const repeated = async (work: () => Promise<number>): Promise<number> => {
  const results: number[] = [];
  for (let round = 0; round < rounds; round += 1) {
    writeAllToDisk();
    results.push(await work());
  }
  return median(results);
};

const system = await futurestore.start();
const { cluster } = system;
const nodes = new OrderNodes(cluster);
const client = clientOf(system, 2);
const admin = parse(readFileSync(system.profile, 'utf8')) as object;
writeFileSync(cluster.path('operator.yaml'), stringify({ ...admin, endpoints: [system.endpoints[0]] }));
const operator = worker('operator', cluster.path('operator.yaml'));
const target = cluster.path('target');

const randomFile = (name: string, size: number): string => {
  for (let done = 0; done < size; done += 1) appendFileSync(cluster.path(name), randomBytes(1e6));
  return cluster.path(name);
};

const upload = (source: string, names: readonly string[]): Promise<number> => {
  rmSync(`${target}/file`, { force: true });
  return ask(operator, { source, destination: `${target}/file`, nodes: names });
};

const profileOf = (server: number): object => ({
  endpoints: [system.endpoints[server]],
  orders: { take: ['file'] },
});

const plainCopy = async (source: string): Promise<{ readonly seconds: number; readonly used: number }> => {
  const ca = await makeCa('copies');
  const credentials = { ...(await issue(ca, { cn: 'copy', server: ['127.0.0.1'] })), ca: ca.cert };
  const { cert, key } = credentials;
  const [receiver, sender] = [worker('tls-copy'), worker('tls-copy')];
  const port = await ask(receiver, { cert, key, ca: ca.cert, path: `${target}/copy` });
  const copy = (): Promise<number> => {
    rmSync(`${target}/copy`, { force: true });
    return ask(sender, { cert, key, ca: ca.cert, path: source, port });
  };
  await copy();
  const pids = [receiver.pid ?? 0, sender.pid ?? 0];
  const before = processorSeconds(pids);
  return { seconds: await repeated(copy), used: processorSeconds(pids) - before };
};

/** 200 writes a second during the work, whether or not the earlier ones are answered. Returns their latencies in ms. */
const otherWrites = async (work: () => Promise<unknown>): Promise<number[]> => {
  const writes: Promise<number>[] = [];
  const writing = setInterval(() => {
    const startMs = performance.now();
    const written = client.resolve(`bench/other/${writes.length % 1000}`, 'value', { supersede: true });
    writes.push(written.then(() => performance.now() - startMs));
  }, 5);
  await work().finally(() => clearInterval(writing));
  return await Promise.all(writes);
};

/** Repeats the work until there are enough other writes for a p99. */
const otherWritesP99 = async (work: () => Promise<unknown>): Promise<number> => {
  const tookMs: number[] = [];
  while (tookMs.length < p99SamplesMin) tookMs.push(...(await otherWrites(work)));
  return p99(tookMs) ?? NaN;
};

const toOneNode = async (): Promise<void> => {
  const source = randomFile('large', megabytes);
  await nodes.add('one', client, profileOf(1));
  // Starts the orchestrator's thread, and lets the servers compile their code for writes.
  await upload(randomFile('small', 1), ['one']);
  await otherWrites(() => sleep(3000));
  const entries = async (): Promise<number> => (await cluster.metric(1, 'futurestore_commit_index')) ?? NaN;
  const entriesBefore = await entries();
  const growth = Math.max(...(await growthOf(system.pids, () => upload(source, ['one']))));
  const logged = (await entries()) - entriesBefore;
  const relay = nodes.processId('one');
  const used = (): readonly number[] => [
    processorSeconds([operator.pid ?? 0]),
    processorSeconds(system.pids),
    processorSeconds([relay]),
    childrenSeconds(relay),
  ];
  const before = used();
  const speed = megabytes / (await repeated(() => upload(source, ['one'])));
  const after = used();
  const plain = await plainCopy(source);
  const plainSpeed = megabytes / plain.seconds;
  const perMegabyte = (seconds: number): string => `${((1000 * seconds) / rounds / megabytes).toFixed(1)} ms`;
  print(`${megabytes} MB by plain TLS between two processes`, `${plainSpeed.toFixed(0)} MB/s`);
  print(
    `${megabytes} MB to one node`,
    `${speed.toFixed(0)} MB/s`,
    `>= ${(plainSpeed / 2).toFixed(0)} MB/s`,
    speed >= plainSpeed / 2,
  );
  print('  growth of a server, at most', `${growth.toFixed(0)} MB`, '< 64 MB', growth < 64);
  print('  log entries', `${logged}`, '< 20', logged < 20);
  print('  CPU time per MB: plain TLS, both ends', perMegabyte(plain.used));
  for (const [at, name] of ['the operator', 'all servers', 'the relay', "the order's process"].entries())
    print(`  CPU time per MB: ${name}`, perMegabyte((after[at] ?? 0) - (before[at] ?? 0)));
  const quietMs = await otherWritesP99(() => sleep(5000));
  const busyMs = await otherWritesP99(() => repeated(() => upload(source, ['one'])));
  print('  p99 of other writes without an upload', `${quietMs.toFixed(1)} ms`);
  print(
    '  p99 of other writes meanwhile',
    `${busyMs.toFixed(1)} ms`,
    `<= ${(2 * quietMs).toFixed(1)} ms`,
    busyMs <= 2 * quietMs,
  );
};

const toManyNodes = async (): Promise<void> => {
  const names = Array.from({ length: nodeCount }, (_, at) => `node${at}`);
  // All nodes write to the same path, so each sees another directory there.
  const unshare = [
    'unshare',
    ...(process.getuid?.() === 0 ? [] : ['--map-root-user']),
    '--mount',
    'sh',
    '-c',
  ];
  for (const [at, name] of names.entries()) {
    const own = cluster.path(`${name}.files`);
    mkdirSync(own);
    await nodes.add(name, client, profileOf(at % 3), [
      ...unshare,
      'mount --bind "$0" "$1" && shift && exec "$@"',
      own,
      target,
    ]);
  }
  const source = randomFile('shared', each);
  let seconds = 0;
  const [own = 0, ...ofServers] = await growthOf([operator.pid ?? 0, ...system.pids], async () => {
    seconds = await upload(source, names);
  });
  const [all, growth] = [each * nodeCount, Math.max(...ofServers)];
  print(`${each} MB to each of ${nodeCount} nodes`, `${seconds.toFixed(1)} s`);
  print("  growth of the operator's process", `${own.toFixed(0)} MB`, `< ${all} MB`, own < all);
  print('  growth of a server, at most', `${growth.toFixed(0)} MB`, `< ${all} MB`, growth < all);
};

try {
  console.log(machineText(describeMachine()));
  print('', '', 'target');
  mkdirSync(target);
  await toOneNode();
  if (nodeCount > 0) await toManyNodes();
} finally {
  await Promise.all(workers.filter((child) => child.kill()).map((child) => once(child, 'exit')));
  await client.close();
  await nodes.close();
  await system.stop();
}
