/** `sync --file`: one JSON object. Text is a string, and other bytes are `{"base64": …}`. */
import { join } from 'node:path';
import { asText } from '../command/output.ts';
import { isSameFile, readMembers, statIfThere, writeNewFile } from './files.ts';
import type { NamedValues } from './named-values.ts';
import type { Format, Place } from './target.ts';

/** Exists once sync has written the file. */
const markOf = ({ stateDirectory }: Place): string => join(stateDirectory, 'owns-file');

const isMarked = async (place: Place): Promise<boolean> => (await statIfThere(markOf(place))) !== undefined;

const jsonOf = (values: NamedValues): Uint8Array => {
  const members = [...values].map(
    ([name, bytes]) => [name, asText(bytes) ?? { base64: Buffer.from(bytes).toString('base64') }] as const,
  );
  return Buffer.from(`${JSON.stringify(Object.fromEntries(members), undefined, 2)}\n`);
};

/** Undefined for a member that was edited into something else. */
const bytesOf = (member: unknown): Uint8Array | undefined => {
  if (typeof member === 'string') return Buffer.from(member);
  const base64 = (member as { readonly base64?: unknown } | null)?.base64;
  return typeof base64 === 'string' ? Buffer.from(base64, 'base64') : undefined;
};

export const jsonFormat: Format = {
  isReplaceable: async (place) => (await statIfThere(place.path))?.isFile() === true && isMarked(place),

  names: async ({ path }) => (await readMembers(path)).map(([name]) => name),

  read: async ({ path }, names) => {
    const values = new Map<string, Uint8Array>();
    for (const [name, member] of await readMembers(path)) {
      const bytes = names.has(name) ? bytesOf(member) : undefined;
      if (bytes !== undefined) values.set(name, bytes);
    }
    return values;
  },

  prepare: async (place, values, next, check) => {
    const json = jsonOf(values);
    if (await isSameFile(place.path, json, place.group)) return false;
    await writeNewFile(next, json, place.group);
    await check(next);
    if (!(await isMarked(place))) await writeNewFile(markOf(place), '');
    return true;
  },
};
