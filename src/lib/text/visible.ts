/** Text that is safe to print on one line of a terminal. */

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

/** Removes the sequences with which programs colour their messages. */
export const withoutColours = (text: string): string =>
  // oxlint-disable-next-line no-control-regex -- it matches the escape character
  text.replaceAll(/\u001b\[[\d;:]*[mK]/g, '');
