import { execFileSync } from 'node:child_process';
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { bufferedBytesMax, LogOutput } from '../../src/cli/daemons/log-output.ts';
import { ThreadLogs, threadOutput } from '../../src/cli/daemons/log-threads.ts';
import { hasErrorCode } from '../../src/protocol/index.ts';
import { temporaryDirectory } from '../store/disk/directories.ts';

interface Line {
  readonly number?: number;
  readonly lines?: number;
}

/** Longer than a pipe writes atomically, so that some are written in parts. */
const lineBytes = 10_000;
const line = (number: number): string => `${JSON.stringify({ number }).padEnd(lineBytes - 1)}\n`;

/** A real pipe, which is read only on request. In blocking mode, it stands for a file on a hung disk. */
const pipe = (mayBlock: boolean) => {
  const path = join(temporaryDirectory(), 'pipe');
  execFileSync('mkfifo', [path]);
  const openReader = (): number => openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  let reader = openReader();
  const descriptor = openSync(path, constants.O_WRONLY | (mayBlock ? 0 : constants.O_NONBLOCK));
  const output = new LogOutput({ descriptor, mayBlock });
  onTestFinished(() => {
    closeSync(reader);
    output.end(() => closeSync(descriptor));
  });
  const buffer = Buffer.alloc(1 << 20);
  const read = (): string => {
    try {
      return buffer.toString('utf8', 0, readSync(reader, buffer));
    } catch (error) {
      if (hasErrorCode(error, 'EAGAIN')) return '';
      throw error;
    }
  };
  return {
    output,
    read,
    readUntil: async (last: number): Promise<readonly Line[]> => {
      let text = '';
      for (; !text.endsWith(line(last)); await nextTurn()) text += read();
      return text
        .trimEnd()
        .split('\n')
        .map((json) => JSON.parse(json) as Line);
    },
    withoutReader: async (work: () => void): Promise<void> => {
      closeSync(reader);
      work();
      await new Promise<void>((resolve) => output.end(resolve));
      reader = openReader();
    },
  };
};

test.each([false, true])(
  'a stalled log keeps its newest lines whole, and reports the gap in its place (blocking: %s)',
  async (mayBlock) => {
    const { output, readUntil } = pipe(mayBlock);
    let counted = 0;
    for (let number = 0; number < 1000; number += 1) {
      output.write(line(number));
      if (number === 700) output.onDropped((lines) => (counted += lines));
    }
    const lines = await readUntil(999);
    const gap = lines.findIndex((one) => one.lines !== undefined);
    expect(lines[gap]).toMatchObject({ level: 'warn', lines: counted });
    const numbers = [...Array(1000).keys()];
    expect(lines.map(({ number }) => number)).toEqual([
      ...numbers.slice(0, gap),
      undefined,
      ...numbers.slice(gap + counted),
    ]);
    expect(lines.slice(gap + 1)).toHaveLength(Math.floor(bufferedBytesMax / lineBytes));
  },
  60_000,
);

test.each([false, true])(
  'lines that cannot be written are reported later (blocking: %s)',
  async (mayBlock) => {
    const { output, readUntil, withoutReader } = pipe(mayBlock);
    await withoutReader(() => [0, 1, 2].forEach((number) => output.write(line(number))));
    output.write(line(3));
    expect(await readUntil(3)).toMatchObject([{ lines: 3 }, { number: 3 }]);
    expect(output.droppedLines).toBe(3);
  },
);

test('an exit writes the buffered lines, and gives up on a stalled reader', () => {
  const { output, read } = pipe(false);
  const lines = Array.from({ length: 9 }, (_, number) => line(number));
  for (const one of lines) output.write(one);
  output.flushBeforeExit();
  const first = read();
  expect(first).not.toContain(line(8));
  output.flushBeforeExit();
  expect(first + read()).toBe(lines.join(''));
});

test("a thread's lines are bounded and counted while the main thread is busy", async () => {
  const { output, readUntil } = pipe(false);
  const thread = threadOutput(new ThreadLogs({ level: 'info' }, output).open());
  for (let number = 0; number < 1000; number += 1) thread.write(line(number));
  const kept = Math.ceil(bufferedBytesMax / lineBytes);
  expect(await readUntil(kept - 1)).toContainEqual(expect.objectContaining({ lines: 1000 - kept }));
  thread.write(line(1000));
  expect(await readUntil(1000)).toEqual([{ number: 1000 }]);
}, 60_000);
