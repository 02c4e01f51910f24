/** A history as a file with one JSON object per line, so that any checker can read it. */
import { closeSync, openSync, writeSync } from 'node:fs';
import type { History } from './records.ts';

/** Line by line, because a long history exceeds the length of a string. */
export const writeHistory = (file: string, history: History): void => {
  const descriptor = openSync(file, 'w');
  try {
    for (const record of history) writeSync(descriptor, `${JSON.stringify(record)}\n`);
  } finally {
    closeSync(descriptor);
  }
};
