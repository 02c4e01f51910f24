/** Measures export, import, sizes and delete --pattern as an operator runs them. */
import { execFile } from 'node:child_process';
import { appendFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { promisify } from 'node:util';
import { command } from '../../test/support/process-cluster.ts';
import type { RunningFuturestore } from '../systems/futurestore.ts';
import type { FigureDescription, Measured, SystemsWorkload } from '../workload.ts';

/** In the order in which they run. `count` picks the number of keys from the JSON output. */
const steps = {
  import: { args: ['import', 'made.json'], count: /"create":(\d+)/ },
  'import again': { args: ['import', 'made.json'], count: /"unchanged":(\d+)/ },
  export: { args: ['export', 'many/**', '--output', 'live.json'], count: /"exported":(\d+)/ },
  'export a snapshot': {
    args: ['export', 'many/**', '--snapshot', 'saved', '--output', 'saved.json'],
    count: /"exported":(\d+)/,
  },
  sizes: { args: ['sizes', 'many/**'], count: /"keys":(\d+)/ },
  delete: { args: ['delete', '--pattern', 'many/**', '--yes'], count: /"delete":(\d+)/ },
};

/** Runs in the command. `maxRSS` would include the peak of this process, which has forked it. */
const usageAtExit = String.raw`
  import { readFileSync, writeFileSync } from 'node:fs';
  process.on('exit', () => {
    const { user, system } = process.cpuUsage();
    const [, peakKiB] = /VmHWM:\s*(\d+)/.exec(readFileSync('/proc/self/status', 'latin1'));
    writeFileSync('usage', [process.uptime(), (user + system) / 1e6, peakKiB].join(' '));
  });`;

const keysPerPrefix = 1000;

/** Values of 100 bytes. */
const makeFile = (path: string, keys: number): void => {
  for (let prefix = 0; prefix < keys / keysPerPrefix; prefix += 1) {
    const lines = Array.from({ length: keysPerPrefix }, (_, number) =>
      JSON.stringify({ key: `many/${prefix}/${number}`, value: `${prefix} ${number} `.padEnd(100, 'x') }),
    );
    appendFileSync(path, `${lines.join('\n')}\n`);
  }
};

const measure = async ({ cluster, profile }: RunningFuturestore, keys: number): Promise<Measured> => {
  const at = (name: string): string => join(cluster.directory, name);
  const timed = (args: readonly string[]) =>
    promisify(execFile)(
      cluster.node,
      ['--import', `data:text/javascript,${encodeURIComponent(usageAtExit)}`, command, ...args, '--json'],
      { cwd: cluster.directory, env: { ...process.env, FUTURESTORE_PROFILE: profile } },
    );
  makeFile(at('made.json'), keys);
  const measured: Record<string, number> = {};
  for (const [name, { args, count }] of Object.entries(steps)) {
    if (args.includes('--snapshot')) await timed(['snapshot', 'save', 'saved']);
    const { stdout } = await timed(args);
    if (Number(count.exec(stdout)?.[1]) !== keys)
      throw new Error(`${name} did not handle ${keys} keys: ${stdout}`);
    const [wall = NaN, cpu = NaN, peakKiB = NaN] = readFileSync(at('usage'), 'utf8').split(' ').map(Number);
    measured[name] = wall;
    measured[`${name}: CPU`] = cpu;
    measured[`${name}: peak memory`] = (peakKiB * 1024) / 1e6;
  }
  if (!readFileSync(at('live.json')).equals(readFileSync(at('saved.json'))))
    throw new Error("the cluster's export differs from the snapshot's");
  return measured;
};

const workload = (name: string, keys: number, secondsMax?: number): SystemsWorkload => ({
  name,
  about: `time and memory of the commands for ${keys.toLocaleString('en')} keys`,
  rounds: 1,
  freshServers: true,
  figures: Object.keys(steps).flatMap((step): FigureDescription[] => [
    { name: step, unit: 's', better: 'less', ...(secondsMax !== undefined && { limit: secondsMax }) },
    { name: `${step}: CPU`, unit: 's', better: 'less' },
    { name: `${step}: peak memory`, unit: 'MB', better: 'less', limit: 200 },
  ]),
  futurestore: (system) => measure(system, keys),
});

export const manyKeysWorkloads: readonly SystemsWorkload[] = [
  workload('many-keys', 100_000, 30),
  workload('million-keys', 1_000_000),
];
