/** Formats lists of names for use in sentences. */

import type { Crowd } from './crowd.ts';

/** More names than this are counted. */
const namedMax = 3;

const list = new Intl.ListFormat('en-GB');

/** 'web1, web2 and 38 more' */
export const namesText = (names: Crowd): string => {
  const isShort = names.size <= namedMax + 1;
  const shown = names.first(isShort ? names.size : namedMax);
  return list.format(isShort ? shown : [...shown, `${(names.size - namedMax).toLocaleString('en')} more`]);
};

export const verb = (count: number, one: string, many: string): string => (count === 1 ? one : many);

/** Names that only differ in a number at the same place. */
const numbered = /^(.*?)(\d+)(\D*)$/;

/** 'db1, web1–web40': as people say which nodes of a plan are meant. */
export const rangesText = (names: readonly string[]): string => {
  const parts: string[] = [];
  let begin: { readonly name: string; readonly stem: string; readonly number: number } | undefined;
  let last = { name: '', number: 0 };
  const end = (): void => {
    if (begin === undefined) return;
    if (last.number - begin.number > 1) parts.push(`${begin.name}–${last.name}`);
    else parts.push(...(begin.name === last.name ? [begin.name] : [begin.name, last.name]));
    begin = undefined;
  };
  for (const name of names) {
    const [, before = '', digits = '', after = ''] = numbered.exec(name) ?? [];
    const stem = `${before} ${after}`;
    const number = Number(digits);
    const goesOn = begin?.stem === stem && digits !== '' && number === last.number + 1;
    if (!goesOn) {
      end();
      if (digits === '') parts.push(name);
      else begin = { name, stem, number };
    }
    last = { name, number };
  }
  end();
  const shown = parts.slice(0, parts.length <= namedMax + 1 ? parts.length : namedMax);
  const isWhole = shown.length === parts.length;
  return isWhole ? list.format(shown) : `${shown.join(', ')} and others, ${names.length} in total`;
};

/** The last part of a key says what it is: 'url'. */
export const valueName = (key: string): string => key.slice(key.lastIndexOf('/') + 1);
