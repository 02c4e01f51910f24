/** Finds a search text in the lines of a log, regardless of case. */
import type { PrintedLine, StyledText } from '../../models/index.ts';

export interface MarkedText extends StyledText {
  readonly isMatch: boolean;
}

/** Undefined for an empty search. */
export const searchPattern = (search: string): RegExp | undefined =>
  search === '' ? undefined : new RegExp(search.replaceAll(/[$()*+.?[\\\]^{|}]/g, '\\$&'), 'gi');

export const hasMatch = ({ text }: PrintedLine, pattern: RegExp | undefined): boolean =>
  pattern !== undefined && text.search(pattern) >= 0;

/** Splits the line's coloured parts where a match starts or ends. A match can span several of them. */
export const markedParts = (line: PrintedLine, pattern: RegExp | undefined): readonly MarkedText[] => {
  const matches = pattern === undefined ? [] : [...line.text.matchAll(pattern)];
  // Their number before a position is odd inside a match.
  const edges = matches.flatMap(({ index, 0: text }) => [index, index + text.length]);
  const marked: MarkedText[] = [];
  let passed = 0;
  let partStart = 0;
  for (const { text, style } of line.parts ?? [{ text: line.text, style: '' }]) {
    const partEnd = partStart + text.length;
    for (let at = partStart; at < partEnd;) {
      while ((edges[passed] ?? Infinity) <= at) passed += 1;
      const end = Math.min(partEnd, edges[passed] ?? Infinity);
      marked.push({ text: text.slice(at - partStart, end - partStart), style, isMatch: passed % 2 === 1 });
      at = end;
    }
    partStart = partEnd;
  }
  return marked;
};
