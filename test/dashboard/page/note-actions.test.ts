import { describe, expect, test } from 'vitest';
import { initialText, withInput } from '../../../src/dashboard/page/state/action-input.ts';
import { noteActionsFor } from '../../../src/dashboard/page/state/note-actions.ts';

const note = { id: 'ann', who: 'ann', atMs: 0, isOnIt: false, text: 'new disk', snoozedUntilMs: 5000 };

/** The requests of the claim and the snooze, if their dialogs are confirmed unchanged. */
const confirmed = (viewer: string, nowMs: number) =>
  noteActionsFor({ id: 'a1', notes: [note], nodeCount: 1 }, viewer)
    .slice(0, 2)
    .map((action) =>
      withInput(action, { text: initialText(action), forMs: action.spans?.[0]?.ms ?? 0 }, nowMs),
    );

describe('an earlier note', () => {
  test('keeps its text, and a claim keeps the rest of its snooze', () => {
    expect(confirmed('ann', 2000.25)).toMatchObject([
      { isOnIt: true, text: 'new disk', forMs: 3000 },
      { isOnIt: false, text: 'new disk', forMs: 3_600_000 },
    ]);
  });

  test('passes on no expired snooze, and nothing to other viewers', () => {
    expect(confirmed('ann', 6000)[0]).toMatchObject({ forMs: 0 });
    expect(confirmed('bob', 2000)[0]).toMatchObject({ text: '', forMs: 0 });
  });
});
