/** Runs each case of each transcript below this directory. `npm run test:rewrite` writes the actual output into the files instead. */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import {
  formatSection,
  formatTranscript,
  parseTranscript,
  type Section,
  type Step,
} from './support/format.ts';
import { Session } from './support/session.ts';

const rewrites = process.env['REWRITE_TRANSCRIPTS'] === '1';
if (rewrites && process.env['CI'] !== undefined) throw new Error('transcripts are never rewritten in CI');

const files = readdirSync(import.meta.dirname, { recursive: true, encoding: 'utf8' })
  .filter((file) => file.endsWith('.txt'))
  .toSorted();

const play = async (session: Session, { title, steps }: Section): Promise<Section> => {
  const played: Step[] = [];
  for (const step of steps) played.push(await session.run(step));
  return { title, steps: played };
};

describe.each(files)('%s', (file) => {
  const path = join(import.meta.dirname, file);
  const expected = parseTranscript(readFileSync(path, 'utf8'));
  // A case that fails or is filtered out keeps its text.
  const actual = [...expected];
  afterAll(() => {
    if (rewrites) writeFileSync(path, formatTranscript(actual));
  });

  const cases = [...expected.entries()].slice(1).map(([index, { title }]) => [title, index] as const);
  test.each(cases)('%s', async (_title, index) => {
    const session = new Session();
    onTestFinished(() => session.close());
    for (const at of [0, index]) {
      const section = expected[at] as Section;
      const played = await play(session, section);
      actual[at] = played;
      if (rewrites) continue;
      const advice = 'if the new wording is intended, run npm run test:rewrite';
      expect(formatSection(played), advice).toBe(formatSection(section));
    }
  });
});
