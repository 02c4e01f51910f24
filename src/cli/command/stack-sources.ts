/** Adds source file names to stack traces, because the build bundles many modules into one file. */
import { readFileSync } from 'node:fs';

const place = /(file:\/\/[^\s()]+\/dist\/[^\s()]+\.js):(\d+):\d+/g;

/** Errors repeat, so each place is looked up once. A program has far fewer of them. */
const placesMax = 1000;
const known = new Map<string, string>();

/** The build leaves a comment with the name of each module before its code. */
const moduleAt = (file: string, line: number): string | undefined => {
  const before = readFileSync(new URL(file), 'latin1').split('\n', line);
  return before.findLast((text) => /^\/\/ (src|node_modules)\//.test(text))?.slice('// '.length);
};

const named = (whole: string, file: string, line: string): string => {
  try {
    const source = moduleAt(file, Number(line));
    return source === undefined ? whole : `${source} in ${whole}`;
  } catch {
    // After an upgrade, the file that this process has loaded is gone.
    return whole;
  }
};

export const withSources = (stack: string): string =>
  stack.replace(place, (whole: string, file: string, line: string) => {
    const text = known.get(whole) ?? named(whole, file, line);
    if (known.size < placesMax) known.set(whole, text);
    return text;
  });
