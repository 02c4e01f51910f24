import { setTimeout as sleep } from 'node:timers/promises';
import type { Stream, StreamRequest } from '../../src/client/index.ts';

/** A node's stream with one chunk for each text. It ends with `end`, or prints nothing more. */
export const printedStream = (
  { offset = 0, signal }: StreamRequest,
  texts: readonly string[],
  end: string | undefined,
  close = (): void => undefined,
): Stream =>
  ({
    close,
    finished: Promise.resolve(end),
    async *[Symbol.asyncIterator]() {
      let at = 0;
      for (const bytes of texts.map((text) => Buffer.from(text))) {
        if (at >= offset) yield { offset: at, bytes };
        at += bytes.length;
      }
      if (end === undefined) await sleep(60_000, undefined, { signal });
    },
  }) as unknown as Stream;
