/** What a sender reads when the tree changes under it. */
import {
  mkdirSync,
  readdirSync,
  readFileSync,
  utimesSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { Channel, receiveTree, sendTree } from '../../../src/orchestration/transfer/index.ts';
import { temporaryDirectory } from '../../cli/support/command.ts';
import { hasProcFor } from '../../support/requirements.ts';

// Promise: transfers-stay-in-directories
test.skipIf(!hasProcFor('swapped directories'))(
  'a directory that becomes a link after it was checked does not reveal the names behind the link',
  async () => {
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
  },
);

const old = 'o'.repeat(600_000);

/** Copies `source`, while logs/busy is rewritten after its first part. */
const copyWhileWriting = async (source: string, content: string) => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const at = (path: string): string => join(directory.path, path);
  mkdirSync(at('logs'));
  writeFileSync(at('logs/busy'), old);
  utimesSync(at('logs/busy'), 0, 0);
  writeFileSync(at('logs/quiet'), 'quiet');
  const frames: Uint8Array[] = [];
  const channel = new Channel({
    read: async () => frames.shift(),
    write: async (frame) => {
      frames.push(frame);
      if (frame.length > 1000) writeFileSync(at('logs/busy'), content);
    },
  });
  const skipped: string[] = [];
  await sendTree(channel, at(source), { withSum: true, skipped: (text) => skipped.push(text) });
  await receiveTree(channel, at('copy'), { modeMask: 0o777 });
  return { copy: at('copy'), skipped };
};

test.each([10, 600_000, 700_000])(
  'a file that is overwritten with %i bytes is never copied as a mixture',
  async (size) => {
    await expect(copyWhileWriting('logs/busy', 'n'.repeat(size))).rejects.toThrow(
      'changed while it was being read',
    );
    const { copy, skipped } = await copyWhileWriting('logs', 'n'.repeat(size));
    expect([readdirSync(copy), skipped]).toEqual([['quiet'], [expect.stringContaining('busy changed')]]);
  },
);

test('a file that only grows is copied up to its first size', async () => {
  const { copy } = await copyWhileWriting('logs/busy', `${old}more`);
  expect(readFileSync(copy, 'utf8')).toBe(old);
});
