import { fc, test as property } from '@fast-check/vitest';
import { expect, onTestFinished, test } from 'vitest';
import { formatTranscript, outputLines, parseTranscript, wordsOf, type Step } from './support/format.ts';
import { Session } from './support/session.ts';

const step: Step = { line: 3, comments: [], command: 'futurestore get', input: [], output: [], code: 2 };
const text = fc
  .array(fc.constantFrom('\n', ' ', 'a', '$ ', '## ', '# ', '> ', '! ', '[exit 1]'))
  .map((parts) => parts.join(''));

property.prop([text, text])('output is never read as a part of the transcript', (stdout, stderr) => {
  const steps = [{ ...step, output: outputLines(stdout, stderr) }];
  expect(parseTranscript(formatTranscript([{ title: 'a', steps }]))[1]).toEqual({ title: 'a', steps });
});

test('output that differs only in its last line breaks is shown differently', () => {
  const texts = ['', '\n', 'a', 'a\n', 'a\n\n', 'a\n\n\n'];
  expect(new Set(texts.map((stdout) => outputLines(stdout, '').join('\n'))).size).toBe(texts.length);
});

test.each(['## a\n$ b\nfuturestore get\n', '## a\n', '## a\n$ b\n# c\n'])('%j is refused', (wrong) => {
  expect(() => parseTranscript(wrong)).toThrow(/command/);
});

test('quotes group words', () => {
  expect(wordsOf(`a 'b "c"' d="e f" ''`)).toEqual(['a', 'b "c"', 'd=e f', '']);
  expect(() => wordsOf(`a 'b`)).toThrow(/quote/);
});

test('another exit code is a failure, so a rewrite never accepts it', async () => {
  const session = new Session();
  onTestFinished(() => session.close());
  await expect(session.run({ ...step, code: 0 })).rejects.toThrow('line 3: the exit code is 2, not 0');
});
