/**
 * Closes a listening socket that several threads share. They share it by its descriptor
 * (`listen({ fd })`), and each thread closes that descriptor. The first close frees its number. The next file or
 * socket that the process opens may get the same number, and the second thread would then close that one.
 *
 * So the threads close one after the other. Before each close but the first, the number is taken by a dummy file,
 * which is what the thread then closes.
 */
import { closeSync, openSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/** Something else may have got the number, and may keep it for long, as a link between servers does. */
const triesMax = 50;
const betweenTriesMs = 10;

/** Opens dummy files until one gets this number, and closes the others again. */
const tryToTake = (descriptor: number): boolean => {
  const below: number[] = [];
  for (;;) {
    const opened = openSync('/dev/null', 'r');
    if (opened < descriptor) {
      below.push(opened);
      continue;
    }
    for (const each of below) closeSync(each);
    if (opened === descriptor) return true;
    closeSync(opened);
    return false;
  }
};

/** Puts a dummy file at this number. Returns false if something else keeps it. */
export const takeDescriptor = async (descriptor: number): Promise<boolean> => {
  for (let left = triesMax; left > 0; left -= 1) {
    if (tryToTake(descriptor)) return true;
    await sleep(betweenTriesMs);
  }
  return false;
};
