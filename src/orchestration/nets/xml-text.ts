/** Text as XML: markup is escaped, and characters that XML cannot hold at all are replaced. */
const escapes: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  '"': '&quot;',
};

const loneSurrogateOrNoncharacter = /[\p{Cs}\ufffe\uffff]/gu;
/** Any control character except tab, line feed and carriage return. */
const controlCharacter = /[^\P{Cc}\t\n\r]/gu;
const replacementCharacter = '\ufffd';

export const xmlText = (text: string): string =>
  text
    .replaceAll(loneSurrogateOrNoncharacter, replacementCharacter)
    .replaceAll(controlCharacter, replacementCharacter)
    .replaceAll(/[&<>"]/g, (character) => escapes[character] ?? character);
