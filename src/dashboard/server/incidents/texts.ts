/** Formats lists of names for use in sentences. */

import type { NameUnion } from './name-union.ts';

/** A long list shows this many names, and counts the rest. A single further name is shown instead of '1 more'. */
const namedMax = 3;

const list = new Intl.ListFormat('en-GB');

/** 'web1, web2 and 38 more' */
export const namesText = (names: NameUnion): string => {
  if (names.size <= namedMax + 1) return list.format(names.first(names.size));
  return list.format([...names.first(namedMax), `${(names.size - namedMax).toLocaleString('en')} more`]);
};

export const pluralize = (count: number, one: string, many: string): string => (count === 1 ? one : many);

/** A name, split around its last number: 'web12.example' has the number 12, and the stem 'web .example'. */
interface ParsedName {
  readonly name: string;
  /** Undefined if the name has no number. */
  readonly stem: string | undefined;
  readonly number: number;
}

const parseName = (name: string): ParsedName => {
  const match = /^(.*?)(\d+)(\D*)$/.exec(name);
  if (match === null) return { name, stem: undefined, number: 0 };
  const [, prefix = '', digits, suffix = ''] = match;
  return { name, stem: `${prefix} ${suffix}`, number: Number(digits) };
};

/** True for 'web1' and 'web2'. */
const areConsecutive = (one: ParsedName, next: ParsedName): boolean =>
  one.stem !== undefined && next.stem === one.stem && next.number === one.number + 1;

/** One or more consecutive names. */
interface NameRange {
  readonly first: ParsedName;
  last: ParsedName;
}

const rangesOf = (names: readonly string[]): readonly NameRange[] => {
  const ranges: NameRange[] = [];
  for (const name of names) {
    const parsed = parseName(name);
    const range = ranges.at(-1);
    if (range !== undefined && areConsecutive(range.last, parsed)) range.last = parsed;
    else ranges.push({ first: parsed, last: parsed });
  }
  return ranges;
};

/** Three or more names become one item, 'web1–web3'. One or two are listed by name. */
const listItemsOf = ({ first, last }: NameRange): readonly string[] => {
  if (last.number - first.number > 1) return [`${first.name}–${last.name}`];
  return first.name === last.name ? [first.name] : [first.name, last.name];
};

/** Collapses consecutive names into ranges: 'db1 and web1–web40'. */
export const nameRangesText = (names: readonly string[]): string => {
  const items = rangesOf(names).flatMap(listItemsOf);
  if (items.length <= namedMax + 1) return list.format(items);
  return `${items.slice(0, namedMax).join(', ')} and others, ${names.length} in total`;
};

/** The last segment of a key, such as 'url'. */
export const valueName = (key: string): string => key.slice(key.lastIndexOf('/') + 1);
