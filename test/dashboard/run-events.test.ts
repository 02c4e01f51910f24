/** Who did what in a run, on the run's page. */
import { expect, test } from 'vitest';
import { eventRows } from '../../src/dashboard/server/views/archived-run.ts';

/** Each action is 'PRINCIPAL KIND STEP'. */
const shown = (...texts: readonly string[]): readonly string[] => {
  const actions = texts.map((text, atMs) => {
    const [by = '', kind = '', step = ''] = text.split(' ');
    return { by, kind, step, atMs };
  });
  const run = {
    id: 'e',
    title: 'deploy',
    status: 'ok',
    startedAtMs: 0,
    isPartial: false,
    steps: [],
    actions,
  };
  return eventRows(run).map(({ by, text }) => `${by} ${text}`);
};

test.each(['approved', 'refused'])('one answer is one row, under the name of the person: %s', (kind) => {
  expect(shown('console:remy answered confirm', `console:remy ${kind} confirm`)).toEqual([
    `remy ${kind} confirm`,
  ]);
});

test('an answer that did not count stays visible', () => {
  expect(
    shown(
      'console:remy answered first',
      'console:remy answered second',
      'console:remy answered second',
      'console:dora answered second',
      'console:remy approved second',
      'console:remy answered second',
    ),
  ).toEqual([
    'remy answered first (not counted)',
    'remy answered second (not counted)',
    'dora answered second (not counted)',
    'remy approved second',
    'remy answered second (not counted)',
  ]);
});
