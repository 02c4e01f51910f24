/** Escapes and shortens users' strings for use in messages. */

/** A message can contain several such strings, and must fit in 4 KiB. */
const shownBytesMax = 160;

/** Control and format characters, line separators and lone surrogates: they could corrupt a terminal or disguise text. */
const unprintable = /[\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}]/gu;

export const bytesOf = (text: string): number => Buffer.byteLength(text);

const escapeOf = (character: string): string =>
  `\\u{${(character.codePointAt(0) ?? 0).toString(16).padStart(4, '0')}}`;

/** The fast path: short, printable ASCII. */
const isPlain = (text: string): boolean => text.length <= shownBytesMax && /^[ -~]*$/.test(text);

/** Makes a user's string safe for a message: escapes unprintable characters, and shortens it in the middle if necessary. */
export function shownText(text: string): string {
  if (isPlain(text)) return text;
  const characters = Array.from(text, (character) => character.replace(unprintable, escapeOf));
  const sizes = characters.map(bytesOf);
  if (sizes.reduce((sum, size) => sum + size, 0) <= shownBytesMax) return characters.join('');
  const halfBytes = (shownBytesMax - bytesOf('…')) / 2;
  const head = leadingCharacters(characters, halfBytes);
  const tail = leadingCharacters(characters.toReversed(), halfBytes).toReversed();
  return `${head.join('')}…${tail.join('')}`;
}

/** As many of the first characters as fit into `bytesMax`. */
function leadingCharacters(characters: readonly string[], bytesMax: number): readonly string[] {
  let bytes = 0;
  for (const [index, character] of characters.entries()) {
    bytes += bytesOf(character);
    if (bytes > bytesMax) return characters.slice(0, index);
  }
  return characters;
}
