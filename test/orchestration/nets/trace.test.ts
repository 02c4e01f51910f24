import { expect, test } from 'vitest';
import { readTrace, type Net } from '../../../src/orchestration/nets/index.ts';

const net: Net = {
  id: 'n',
  name: '',
  places: [],
  transitions: [
    { id: 'a', name: 'b' },
    { id: 'b', name: 'same' },
    { id: 'c', name: 'same' },
  ],
  arcs: [],
};

test.each([
  ['a, c,', [0, 2]],
  ['["b","a"]', [1, 0]],
  ['{"states":4,"trace":["c"]}', [2]],
  ['same', [1]],
  ['', []],
])('%s is read as a trace', (text, trace) => {
  expect(readTrace(net, text)).toEqual(trace);
});

test.each([
  ['a,x', 'no transition "x"'],
  ['["a",1]', 'expected a list of transitions'],
  ['["a"', 'expected a list of transitions'],
  ['{"trace":null}', 'found no problem'],
])('%s is refused as a trace', (text, reason) => {
  expect(() => readTrace(net, text)).toThrow(reason);
});
