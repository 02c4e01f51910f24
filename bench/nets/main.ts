/** npm run bench -- nets: measures how fast Petri nets are analysed. Uses processor time, so other load hardly matters. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import { fileURLToPath } from 'node:url';
import { check, findDeadlock, writePnml } from '../../src/orchestration/nets/index.ts';
import type { Incidence, Net, Position } from '../../src/orchestration/nets/index.ts';
import { kanban, philosophers, rings, stepsOnNodes } from '../../test/orchestration/nets/support/nets.ts';
import { median } from '../statistics.ts';

const rounds = 3;

const secondsOf = (work: () => void): number => {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1e6;
};

const optionsOf = () => {
  const beginning = performance.now();
  return { memoryBytes: 2 ** 30, timeUsed: () => (performance.now() - beginning) / 300_000 };
};

const print = (what: string, value: string, goal: string): void =>
  console.log(`${what.padEnd(58)}${value.padStart(16)}${goal.padStart(16)}`);

const measure = (
  what: string,
  goal: string,
  work: () => void,
  unit = (seconds: number) => `${Math.round(seconds * 1000)} ms`,
) => {
  const times = Array.from({ length: rounds }, () => secondsOf(work));
  print(what, unit(median(times)), goal);
};

const mustBe = (found: unknown, expected: unknown): void => {
  if (found !== expected) throw new Error(`expected ${String(expected)}, found ${String(found)}`);
};

/** The growth of the process's memory, per state. Has to be measured first: later it would include other garbage. */
const bytesPerState = (net: Incidence): number => {
  const before = process.memoryUsage().rss;
  let most = 0;
  const found = check(net, {
    memoryBytes: 2 ** 30,
    // Called once per some thousand markings, so this is a good moment to measure.
    timeUsed: () => {
      most = Math.max(most, process.memoryUsage().rss);
      return 0;
    },
  });
  mustBe(found.tokensMax, 1);
  return (most - before) / (found.states ?? 0);
};

console.log(`Node ${process.version}, medians of ${rounds} rounds\n`);
print('', 'now', 'goal');
const ringBytes = bytesPerState(rings([9, 9, 9, 9, 9, 9, 9, 1]));
print('a safe net of 64 places: memory for a marking', `${ringBytes.toFixed(1)} bytes`, '24 bytes');
const kanban5 = kanban(5);
const states = 2_546_432;
measure(
  'Kanban with 5 cards: all 2,546,432 markings',
  '500,000/s',
  () => mustBe(check(kanban5, optionsOf()).states, states),
  (seconds) => `${Math.round(states / seconds).toLocaleString('en')}/s`,
);
measure('Kanban with 5 cards: can it get stuck', '50 ms', () =>
  mustBe(findDeadlock(kanban5, optionsOf()), false),
);
measure('200 dining philosophers', '1,000 ms', () =>
  mustBe(check(philosophers(200, 'left first'), optionsOf()).hasDeadlock, true),
);
const plan = stepsOnNodes(1000, 1000);
measure('1,000 steps on 1,000 nodes, without choices', '1,000 ms', () =>
  mustBe(check(plan, optionsOf()).hasDeadlock, false),
);

/** As an editor writes it: each node with a name and a position. */
const largeNet = (nodes: number): Net => {
  const numbers = Array.from({ length: nodes / 2 }, (_, index) => index);
  const position = (index: number): Position => ({ x: 100 * (index % 50), y: 2 * index });
  return {
    id: 'n',
    name: 'a long way',
    places: numbers.map((index) => ({
      id: `p${index}`,
      name: `after step ${index}`,
      tokens: index === 0 ? 1 : 0,
      position: position(index),
    })),
    transitions: numbers.map((index) => ({
      id: `t${index}`,
      name: `step ${index}`,
      position: position(index),
    })),
    arcs: numbers.flatMap((index) => [
      { id: `a${index}`, source: `p${index}`, target: `t${index}`, weight: 1 },
      { id: `b${index}`, source: `t${index}`, target: `p${(index + 1) % numbers.length}`, weight: 1 },
    ]),
  };
};

const directory = mkdtempSync(join(tmpdir(), 'futurestore-nets-'));
try {
  const net = largeNet(44_000);
  const file = join(directory, 'large.pnml');
  writeFileSync(file, writePnml(net));
  const program = fileURLToPath(new URL('reading.js', import.meta.url));
  const found = Array.from(
    { length: rounds },
    () =>
      JSON.parse(execFileSync(process.execPath, [program, file], { encoding: 'utf8' })) as Record<
        'nodes' | 'seconds' | 'megabytes',
        number
      >,
  );
  for (const { nodes } of found) mustBe(nodes, 44_000);
  const size = (statSync(file).size / 1e6).toFixed(1);
  const seconds = median(found.map((one) => one.seconds));
  const megabytes = median(found.map((one) => one.megabytes));
  print(`a file of ${size} MB is read`, `${Math.round(seconds * 1000)} ms`, '2,000 ms');
  print('  memory of the process that does it', `${Math.round(megabytes)} MB`, '300 MB');
} finally {
  rmSync(directory, { recursive: true, force: true });
}
