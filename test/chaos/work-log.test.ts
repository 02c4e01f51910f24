import { expect, test } from 'vitest';
import { checkWorkLog, readWorkLog } from './work-log.ts';

const judged = (log: string, until: 'end' | 'healthy', succeeded: readonly string[] = []): string =>
  checkWorkLog(readWorkLog(log.replaceAll('; ', '\n')), () => ({ atMost: 1, until }), succeeded).join();

test.each([
  ['one after the other', 'start g a 1; end g a 1; healthy g a -; start g b 2', 'healthy', /^$/],
  ['other groups', 'start g a 1; start h b 2', 'healthy', /^$/],
  ['a repair', 'start g a 1; end g a 1; start g a 2; end g a 2; healthy g a -; start g b 3', 'healthy', /^$/],
  ['no check needed', 'start g a 1; end g a 1; start g b 1', 'end', /^$/],
  ['an overlap', 'start g a 1; start g b 1', 'end', /line 2 .* a, b were in g together/],
  ['a start before the check', 'start g a 1; end g a 1; start g b 2', 'healthy', /a, b were in g/],
  ['a check during the work', 'start g a 1; healthy g a -; start g b 2', 'healthy', /a, b were in g/],
  ['a repetition', 'start g a 1; end g a 1; start g a 1', 'end', /g a 1 ran twice/],
] as const)('the work log is judged: %s', (_what, log, until, expected) => {
  expect(judged(log, until)).toMatch(expected);
});

test('work that was reported as done must be in the log', () => {
  expect(judged('start g a 1; end g a 1', 'end', ['g a 1', 'g b 1'])).toMatch(/^g b 1 was reported as done/);
});
