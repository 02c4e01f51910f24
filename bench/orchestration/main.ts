/**
 * npm run bench -- waits, the first half: measures the graph of waits with 10,000 waiting runs and 100,000 waits, in usual and in bad
 * shapes. The same changes are made several times, and each counts with its median, so that other load hardly matters.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { WaitGraph } from '../../src/orchestration/waits/index.ts';
import { namedKeys, readWaitingRecord, writeWaitingRecord } from '../../src/protocol/waiting/index.ts';
import { heapBytes } from '../../test/support/heap-bytes.ts';
import { median } from '../statistics.ts';
import { earlierOnes, producerOf, recordKeyOf, recordOf, runs, waitsPerRun, type Shape } from './runs.ts';

const rounds = 5;
/** How many runs resume and wait again. The first ones matter most. */
const changedRuns = 40;
/** A run that is going on. */
const running = runs;

const shapes: Readonly<Record<string, Shape>> = {
  'all wait for ten, which wait for one that runs': (run, wait) => (run < waitsPerRun ? running : wait),
  'each waits for ten of those before it': earlierOnes,
  'a chain of all': (run) => (run === 0 ? running : run - 1),
  'all wait for two, which wait for each other': (run, wait) => (run < 2 ? 1 - run : wait % 2),
  'a circle of all': (run) => (run + 1) % runs,
};

/** A run's record as the store has it. */
interface Stored {
  readonly run: number;
  readonly value: Uint8Array;
}

/** Tells a record as a server does. */
const tell = (graph: WaitGraph, { run, value }: Stored): void => {
  const read = readWaitingRecord(value);
  if (!read.ok) throw new Error(read.problem);
  const principal = producerOf(run);
  graph.setRecord({ key: recordKeyOf(run), revision: run + 1, principal, record: read.record, value });
  for (const key of namedKeys(read.record)) {
    const producer = `puppet:${key.split('/')[1] ?? ''}`;
    graph.setFuture(key, 1, { state: 'pending', generation: 1, producer });
  }
};

/** Processor time of a change, with all that follows from it. */
const millisecondsOf = (graph: WaitGraph, change: () => void): number => {
  const before = process.cpuUsage();
  change();
  graph.verdicts();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
};

const print = (what: string, ...values: readonly string[]): void =>
  console.log(what.padEnd(50) + values.map((value) => value.padStart(12)).join(''));

/** The process's memory for each wait, with the key that its run owes, besides what the store keeps. */
const measureMemory = async (records: readonly Stored[]): Promise<number> => {
  const bytes = async (): Promise<number> => {
    // V8 frees the memory of array buffers a moment after their collection, and some only after a second one.
    heapBytes();
    await sleep(500);
    const heap = heapBytes();
    await sleep(100);
    return heap + process.memoryUsage().arrayBuffers;
  };
  const before = await bytes();
  const graph = new WaitGraph();
  for (const record of records) tell(graph, record);
  graph.verdicts();
  const after = await bytes();
  if (graph.records !== runs) throw new Error('the graph has lost records');
  return (after - before) / (runs * waitsPerRun);
};

print('a change:', 'worst', 'mean', 'verdicts', 'bytes/wait');
print('goal', '100 ms', '', '', '400');
for (const [name, shape] of Object.entries(shapes)) {
  const records = Array.from({ length: runs }, (_, run) => ({
    run,
    value: writeWaitingRecord(recordOf(shape, run).record),
  }));
  const memory = await measureMemory(records);
  const graph = new WaitGraph();
  for (const record of records) tell(graph, record);
  const verdicts = graph.verdicts().length;
  /** For each change: how long it took in each round. */
  const times: number[][] = [];
  for (let round = 0; round < rounds; round += 1) {
    let change = 0;
    const measure = (work: () => void): void => {
      (times[change] ??= []).push(millisecondsOf(graph, work));
      change += 1;
    };
    for (let index = 0; index < changedRuns; index += 1) {
      const run = index < changedRuns / 2 ? index : Math.floor((runs * index) / changedRuns);
      measure(() => graph.removeRecord(recordKeyOf(run)));
      const record = records[run];
      if (record !== undefined) measure(() => tell(graph, record));
    }
  }
  const medians = times.map(median);
  print(
    name,
    `${Math.max(...medians).toFixed(2)} ms`,
    `${(medians.reduce((sum, time) => sum + time, 0) / medians.length).toFixed(2)} ms`,
    String(verdicts),
    memory.toFixed(0),
  );
}
