import process from 'node:process';
import { expect, test } from 'vitest';
import { Meter, type Cost } from '../../bench/wide/meter.ts';
import { rowOf } from '../../bench/wide/table.ts';

const cost = (cpuSeconds: number): Cost => ({ cpuSeconds, callerBytes: 200e6, serverBytes: 900e6 });

test('a row has the growth and the ratio to etcd at the large size', () => {
  const targets = { etcdRatio: 2, callerMegabytes: 300, serverMegabytes: 1000 };
  expect(rowOf({ name: 'job', targets, usual: cost(1), large: cost(15), etcd: cost(10) })).toEqual([
    'job',
    '1.00',
    '15.00',
    '15.0',
    '1.5',
    '200',
    '900',
    '',
  ]);
});

test('a row names each target that is missed, or could not be measured', () => {
  const targets = { etcdRatio: 2, callerMegabytes: 100, serverMegabytes: 800 };
  const result = { name: 'job', targets, usual: cost(1), large: cost(16) };
  expect(rowOf({ ...result, etcd: cost(1) }).at(-1)).toBe(
    'growth over 15, ÷ etcd over 2, caller over 100, server over 800',
  );
  expect(rowOf(result).at(-1)).toContain('÷ etcd not measured');
});

test('a caller that has exited still counts, with its CPU time and its peak', async () => {
  const meter = new Meter(() => undefined);
  const program = `
    const memory = Buffer.alloc(150e6, 1);
    while (process.cpuUsage().user < 300_000);
    console.log('ready', memory.length);
    setInterval(() => {}, 1000);`;
  const { cpuSeconds, callerBytes } = await meter.measure(async () => {
    await using caller = meter.start(process.execPath, ['--eval', program]);
    await caller.printed('ready');
  });
  expect(cpuSeconds).toBeGreaterThan(0.25);
  expect(callerBytes).toBeGreaterThan(150e6);
});

test('a caller that fails is no measurement', async () => {
  const caller = new Meter(() => undefined).start('sh', ['-c', 'echo broken; exit 3']);
  await expect(caller.finished()).rejects.toThrow(/ended with 3:\nbroken/);
});
