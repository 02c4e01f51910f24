/** npm run bench -- calls [--quick] [BUILD…]: the CPU time of one call, in this build and in other built copies, which take turns. */
import { mkdirSync } from 'node:fs';
import { resolve } from 'node:path';
import process from 'node:process';
import { parseArgs } from 'node:util';
import { MeasuredRelay } from '../test/support/measured-relay.ts';
import { ProcessCluster } from '../test/support/process-cluster.ts';
import { callsMs, type Call } from './workloads/command.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { quick: { type: 'boolean', default: false } },
});
const builds = ['.', ...positionals];
const key = 'nodes/web1/out/call';
const program = `
  const client = (await import(process.argv[1])).connectWithProfile(process.env.FUTURESTORE_PROFILE);
  await client.resolve('${key}', 'value');
  await client.close();`;

const command =
  (...words: string[]) =>
  (build: string): string[] => [resolve(build, 'dist/cli/futurestore.js'), ...words];
const library = (build: string): string[] => [
  '--input-type=module',
  '--eval',
  program,
  resolve(build, 'dist/client/index.js'),
];

const cluster = await ProcessCluster.start({ servers: 1 });
let relay: MeasuredRelay | undefined;
try {
  relay = await MeasuredRelay.start(cluster);
  const direct = { FUTURESTORE_PROFILE: cluster.path('admin.yaml') };
  const relayed = { FUTURESTORE_SOCKET: relay.socket };
  const write = command('resolve', key, 'value');
  const rows = [
    ['a write', write, direct],
    ['get', command('get', key), direct],
    ['a write without a cache', write, { ...direct, NODE_DISABLE_COMPILE_CACHE: '1' }],
    ['a write with --timeout', command('resolve', key, 'value', '--timeout', '1m'), direct],
    ['a write with the library', library, direct],
    ['a write through a relay', write, relayed],
    ['get through a relay', command('get', key), relayed],
  ] as const;
  console.log(
    `Node.js ${process.version}: this build${positionals.map((build) => `, ${build} (ratio)`).join('')}`,
  );
  for (const [name, argumentsFor, variables] of rows) {
    const calls = builds.map((build, index): [string, Call] => {
      const cache = cluster.path(`cache-${index}`);
      mkdirSync(cache, { recursive: true });
      return [
        String(index),
        [process.execPath, argumentsFor(build), { ...variables, XDG_CACHE_HOME: cache }],
      ];
    });
    const [ownMs = 0, ...othersMs] = Object.values(callsMs(values, Object.fromEntries(calls)));
    const others = othersMs.map((ms) => `${ms.toFixed(0).padStart(6)} ms (${(ownMs / ms).toFixed(2)})`);
    console.log(`${name.padEnd(26)}${ownMs.toFixed(0).padStart(4)} ms${others.join('')}`);
  }
} finally {
  await relay?.close();
  await cluster.close();
}
