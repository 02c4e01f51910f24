import { describe, expect, test } from 'vitest';
import { check, incidenceOfNet, readPnml } from '../../../src/orchestration/nets/index.ts';
import { dialects } from './support/dialects.ts';
import type { SmallNet } from './support/dialects.ts';

interface Verdict {
  /** 'unbounded' where they have no end. */
  readonly states: number | 'unbounded';
  /** undefined: nobody asks that of a net that grows for ever. */
  readonly deadlock?: boolean;
  readonly sound: boolean;
}

const nets: readonly (readonly [string, SmallNet, Verdict])[] = [
  [
    'an order: pay and pack at the same time, then send',
    {
      places: { start: 1, bill: 0, goods: 0, paid: 0, packed: 0, end: 0 },
      transitions: {
        accept: ['start', 'bill goods'],
        pay: ['bill', 'paid'],
        pack: ['goods', 'packed'],
        send: ['paid packed', 'end'],
      },
    },
    { states: 6, deadlock: false, sound: true },
  ],
  [
    'an order that waits for both ways of paying, though only one is taken',
    {
      places: { start: 1, card: 0, cash: 0, end: 0 },
      transitions: { byCard: ['start', 'card'], byCash: ['start', 'cash'], close: ['card cash', 'end'] },
    },
    { states: 3, deadlock: true, sound: false },
  ],
  [
    'an order that asks again and again, and then ends',
    {
      places: { start: 1, ready: 0, asked: 0, end: 0 },
      transitions: {
        begin: ['start', 'ready'],
        ask: ['ready', 'asked'],
        again: ['asked', 'ready'],
        answer: ['asked', 'end'],
      },
    },
    { states: 4, deadlock: false, sound: true },
  ],
  [
    'a letter box that nobody has to empty',
    {
      places: { start: 1, letters: 0, end: 0 },
      transitions: { write: ['start', 'start letters'], read: ['letters', 'end'] },
    },
    { states: 'unbounded', sound: false },
  ],
  [
    'two jobs that take two locks in different orders',
    {
      places: { a: 1, b: 1, one: 1, oneHasA: 0, two: 1, twoHasB: 0 },
      transitions: {
        oneTakesA: ['one a', 'oneHasA'],
        oneWorks: ['oneHasA b', 'one a b'],
        twoTakesB: ['two b', 'twoHasB'],
        twoWorks: ['twoHasB a', 'two a b'],
      },
    },
    { states: 4, deadlock: true, sound: false },
  ],
  [
    'boxes of two: the store has room for three pieces',
    {
      places: { room: 3, pieces: 0 },
      transitions: { make: ['room', 'pieces'], sell: ['pieces pieces', 'room room'] },
    },
    { states: 4, deadlock: false, sound: false },
  ],
];

describe.each(nets)('%s', (_, net, { states, deadlock, sound }) => {
  test.each(Object.entries(dialects))('as %s writes it', (_tool, write) => {
    const read = readPnml(Buffer.from(write(net)));
    expect([read.places.length, read.transitions.length]).toEqual([
      Object.keys(net.places).length,
      Object.keys(net.transitions).length,
    ]);
    const found = check(incidenceOfNet(read), { memoryBytes: 2 ** 22, timeUsed: () => 0 });
    expect({
      states: found.isBounded === false ? 'unbounded' : found.states,
      deadlock: found.hasDeadlock,
      sound: found.isSound,
    }).toEqual({ states, deadlock, sound });
  });
});

describe('in a net of PIPE, a job is done or given up, and only the first lets it continue', () => {
  const checked = (done: string, givenUp: string) => {
    const net = readPnml(
      Buffer.from(`<pnml><net id="n" type="P/T net"><place id="job"><initialMarking><value>1</value></initialMarking></place>
        <place id="next"/><place id="over"/><transition id="again"/><transition id="done">${done}</transition>
        <transition id="given up">${givenUp}</transition>
        <arc source="job" target="done"/><arc source="done" target="next"/><arc source="next" target="again"/>
        <arc source="again" target="job"/><arc source="job" target="given up"/><arc source="given up" target="over"/></net></pnml>`),
    );
    const found = check(incidenceOfNet(net), { memoryBytes: 2 ** 22, timeUsed: () => 0 });
    const never = found.deadTransitions?.map((transition) => net.transitions[transition]?.id);
    return [found.hasDeadlock, found.states, never, net.isUntimed === true];
  };
  const priority = (value: number): string => `<priority><value>${value}</value></priority>`;
  const timed = '<timed><value>true</value></timed>';

  test.each([
    ['with a higher priority for the first', priority(2), priority(1), [false, 2, ['given up'], false]],
    ['with a higher priority for the second', priority(1), priority(2), [true, 2, ['again', 'done'], false]],
    ['with equal priorities', priority(0), priority(0), [true, 3, [], false]],
    ['with times alone, which are passed over', '', timed, [true, 3, [], true]],
    ['with priorities and times', priority(1), priority(9) + timed, [false, 2, ['given up'], false]],
  ])('%s', (_how, done, givenUp, expected) => {
    expect(checked(done, givenUp)).toEqual(expected);
  });
});
