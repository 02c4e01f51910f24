/** Scenarios that once found a bug. They are stored, because a seed draws another scenario whenever the generator changes. */
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { run, type Plan } from './index.ts';

test.each([
  [
    'lifted-revocation',
    'a follower that waits for a snapshot shuts out no client whose revocation was lifted',
  ],
  ['restarted-sole-agent', 'a dead connection of its earlier process does not replace a restarted agent'],
])(
  '%s: %s',
  async (name) => {
    const plan = JSON.parse(readFileSync(new URL(`plans/${name}.json`, import.meta.url), 'utf8')) as Plan;
    expect((await run(plan)).failure).toBeUndefined();
  },
  120_000,
);
