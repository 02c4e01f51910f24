import { fstatSync, openSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { NewFile } from '../../../src/orchestration/transfer/new-file.ts';
import { temporaryDirectory } from '../../cli/support/command.ts';

const mebibyte = 1024 * 1024;

type Sync = (descriptor: number) => Promise<void>;

const write = async (mebibytes: number, sync: Sync): Promise<void> => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  const file = new NewFile(openSync(join(directory.path, 'new'), 'wx'), sync);
  try {
    for (let done = 0; done < mebibytes; done += 1) await file.write(Buffer.alloc(mebibyte));
    await file.finish();
  } finally {
    await file.close();
  }
};

test('a large file is synced while it is written, and at its end', async () => {
  const sizes: number[] = [];
  await write(10, async (descriptor) => void sizes.push(fstatSync(descriptor).size / mebibyte));
  expect(sizes).toEqual([4, 8, 10]);
});

test.each([5, 10])('%i MiB fail if an early sync does, although later ones succeed', async (size) => {
  const sync = vi.fn<Sync>().mockResolvedValue().mockRejectedValueOnce(new Error('EIO'));
  await expect(write(size, sync)).rejects.toThrow('EIO');
});
