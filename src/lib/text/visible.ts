/** Text that is safe to print on one line of a terminal. */
import { stripVTControlCharacters } from 'node:util';

const shortEscapes: Readonly<Record<string, string>> = {
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\\': '\\\\',
};

/** Escapes control characters, formatting characters and backslashes. */
export const escapeForTerminal = (text: string): string =>
  text.replaceAll(
    /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\\]/gu,
    (character) => shortEscapes[character] ?? `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`,
  );

/** Removes colours and other terminal sequences. For pure modules, which may not import `node:util`. */
export const withoutColours: (text: string) => string = stripVTControlCharacters;
