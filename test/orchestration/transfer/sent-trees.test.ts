/** What a sender reads when the tree changes under it. */
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Channel, sendTree } from '../../../src/orchestration/transfer/index.ts';
import { temporaryDirectory } from '../../cli/support/command.ts';

// Promise: transfers-stay-in-directories
test('a directory that becomes a link after it was checked does not reveal the names behind the link', async () => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const [open, closed] = [join(directory.path, 'open'), join(directory.path, 'closed')];
  for (const path of [open, closed]) mkdirSync(path);
  writeFileSync(join(open, 'public'), '');
  writeFileSync(join(closed, 'secret'), '');
  let isSwapped = false;
  const channel = new Channel({
    read: () => Promise.resolve(undefined),
    write: async () => {
      if (isSwapped) return;
      isSwapped = true;
      renameSync(open, `${open}.moved`);
      symlinkSync(closed, open);
    },
  });
  const skipped: string[] = [];
  await sendTree(channel, open, {
    refusal: () => (isSwapped ? 'is outside' : undefined),
    skipped: (text) => skipped.push(text),
  });
  expect(skipped).toEqual([`${open}/public is a broken link, or was deleted`]);
});
