/** Sanitises the output of nodes for a terminal: removes colours and control sequences. */
import { stripVTControlCharacters } from 'node:util';

/** Tabs are harmless. */
const harmful = /[^\P{Cc}\t]|[\p{Cf}\p{Zl}\p{Zp}]/gu;

/** One line. Of a progress bar that is written over and over, its last state. */
export const printedLine = (text: string): string => {
  const [last = ''] = stripVTControlCharacters(text)
    .split('\r')
    .filter((part) => part !== '')
    .slice(-1);
  return last.replaceAll(harmful, '\uFFFD');
};

/** Without the empty line behind the last one. */
export const printedLines = (text: string): readonly string[] =>
  text === '' ? [] : text.replace(/\n$/, '').split('\n').map(printedLine);
