/**
 * npm run chaos [-- --servers 3|5 --nodes N --seconds N --seed S --faults LIST --history FILE]: real servers under load from real
 * clients and relays while processes, disks and network fail, then a check of all that was promised. Ends with 1 if something
 * was not kept; the servers' files and logs are kept then.
 *
 * The seed draws faults and load; what real processes make of them differs from run to run.
 */
import process from 'node:process';
import { parseArgs } from 'node:util';
import { countsText, isOperation } from '../history/index.ts';
import { faultHead, faultNames, runChaos } from './run.ts';
import type { ChaosOptions, ChaosReport } from './run.ts';

const usage = `usage: npm run chaos -- [--servers 3|5] [--nodes N] [--seconds N] [--seed S] [--faults ${faultNames.join(',')}] [--history FILE]`;

const wholeNumber = (name: string, text: string): number => {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`--${name} ${text} is no whole number`);
  return value;
};

const optionsOf = (args: readonly string[]): ChaosOptions => {
  const { values } = parseArgs({
    args: [...args],
    options: {
      servers: { type: 'string', default: '3' },
      nodes: { type: 'string', default: '3' },
      seconds: { type: 'string', default: '60' },
      seed: { type: 'string' },
      faults: { type: 'string', default: '' },
      history: { type: 'string' },
    },
  });
  const servers = wholeNumber('servers', values.servers);
  if (servers !== 3 && servers !== 5) throw new RangeError(`--servers ${servers}: 3 or 5`);
  return {
    servers,
    nodes: wholeNumber('nodes', values.nodes),
    seconds: wholeNumber('seconds', values.seconds),
    seed: values.seed === undefined ? Math.floor(Math.random() * 2 ** 32) : wholeNumber('seed', values.seed),
    faults: values.faults.split(',').filter((name) => name !== ''),
    ...(values.history === undefined ? {} : { history: values.history }),
    log: (line) => console.log(line),
  };
};

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

const print = (report: ChaosReport): void => {
  const { load, nodes, faults, durationsMs } = report;
  const counts = new Map<string, number>();
  for (const { name } of faults) counts.set(name, (counts.get(name) ?? 0) + 1);
  const operations = load.history.filter(isOperation);
  const unknown = operations.filter((operation) => operation.output === 'unknown').length;
  const rows: readonly (readonly [string, string])[] = [
    ['faults', [...counts].map(([name, count]) => `${name} ${count}`).join(', ')],
    [
      'skipped',
      report.skipped.length === 0 ? 'none' : report.skipped.map((line) => line.split(':')[0]).join(', '),
    ],
    ['operations', `${operations.length}, ${unknown} of them of unknown outcome`],
    ['once', `${load.acknowledged.length} futures acknowledged`],
    ['reconnects', `${load.reconnects}`],
    ...(nodes === undefined
      ? []
      : ([
          ['turns', `${nodes.turns.ok} commands ok, ${nodes.turns.failed} failed`],
          ['plans', `${nodes.plans.ok} runs ok, ${nodes.plans.failed} failed`],
          ['work', `started ${nodes.starts} times on the nodes`],
        ] as const)),
    ['outage', `the longest without an acknowledged write: ${seconds(report.longestOutageMs)}`],
    [
      'durations',
      Object.entries(durationsMs)
        .map(([name, ms]) => `${name} ${seconds(ms)}`)
        .join(', '),
    ],
    ...countsText(report.rules).map((line) => ['history', line] as const),
    ...countsText(report.restoreRules ?? {}).map((line) => ['restore', line] as const),
    ...report.violations.map((violation) => ['VIOLATION', violation] as const),
  ];
  for (const [name, text] of rows) console.log(`${name.padEnd(12)} ${text}`);
  if (report.directory !== undefined) console.log(`${'kept'.padEnd(12)} ${report.directory}`);
};

let options: ChaosOptions;
try {
  options = optionsOf(process.argv.slice(2));
} catch (error) {
  console.error(`${error instanceof Error ? error.message : String(error)}\n${usage}`);
  process.exit(2);
}
console.log(`${options.servers} servers, ${options.seconds} s, seed ${options.seed}`);
console.log(faultHead);
// Removes namespaces and mounts however the run ends. A second signal does not wait for that.
const interruption = new AbortController();
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => interruption.abort());
try {
  const report = await runChaos({ ...options, signal: interruption.signal });
  console.log('');
  print(report);
  console.log(report.violations.length === 0 ? 'all kept' : `${report.violations.length} NOT KEPT`);
  process.exitCode = report.violations.length === 0 ? 0 : 1;
} catch (error) {
  console.error(error);
  process.exitCode = error instanceof RangeError ? 2 : 1;
}
