/** Parses a trace: a sequence of Petri net transitions, given by id or name. */
import { NetError } from './net.ts';
import type { Net } from './net.ts';

const isNames = (data: unknown): data is readonly string[] =>
  Array.isArray(data) && data.every((name) => typeof name === 'string');

const tryParseJson = (text: string): unknown => {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
};

/** Accepts a JSON list, the whole output of `net check --json`, or comma-separated names. */
const namesOf = (text: string): readonly string[] => {
  const trimmed = text.trim();
  const isJson = trimmed.startsWith('[') || trimmed.startsWith('{');
  if (!isJson)
    return trimmed
      .split(',')
      .map((name) => name.trim())
      .filter((name) => name !== '');
  const data = tryParseJson(trimmed);
  const trace = typeof data === 'object' && data !== null && 'trace' in data ? data.trace : data;
  if (isNames(trace)) return trace;
  if (trace === null) throw new NetError('the check found no problem, so it has no trace');
  throw new NetError('expected a list of transitions, such as t1,t2 or ["t1","t2"]');
};

/** Returns the trace as indexes into the net's transitions. Throws a NetError if it names an unknown transition. */
export const readTrace = ({ transitions }: Net, text: string): readonly number[] => {
  const indexes = new Map<string, number>();
  // An id takes precedence over a name, and the first of several equal names wins.
  for (const [index, { id }] of transitions.entries()) if (!indexes.has(id)) indexes.set(id, index);
  for (const [index, { name }] of transitions.entries()) if (!indexes.has(name)) indexes.set(name, index);
  return namesOf(text).map((name) => {
    const index = indexes.get(name);
    if (index === undefined) throw new NetError(`the net has no transition ${JSON.stringify(name)}`);
    return index;
  });
};
