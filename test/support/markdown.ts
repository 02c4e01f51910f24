/** What a test needs to know of a page in Markdown: its text without blocks of code, and the anchors of its headings. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Made by tools, or of other projects. */
const notOurs = new Set(['node_modules', 'build', 'dist', 'coverage']);

export const pagesBelow = (directory: string): string[] =>
  readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    if (notOurs.has(entry.name) || entry.name.startsWith('.')) return [];
    const path = join(directory, entry.name);
    if (entry.isDirectory()) return pagesBelow(path);
    return entry.isFile() && entry.name.endsWith('.md') ? [path] : [];
  });

/** Blocks of code hold neither headings nor links. */
export const proseOf = (text: string): string => text.replaceAll(/^ *```[\s\S]*?^ *```$/gm, '');

/** The anchor that GitHub makes of a heading. */
export const anchorOf = (heading: string): string =>
  heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{M}\p{N}\p{Pc} -]/gu, '')
    .replaceAll(' ', '-');

/** The anchors of all headings of a page; a heading that comes again gets a number. */
export const anchorsOf = (text: string): ReadonlySet<string> => {
  const anchors = new Set<string>();
  for (const [, heading = ''] of proseOf(text).matchAll(/^#{1,6} +(.+?) *$/gm)) {
    const anchor = anchorOf(heading);
    let unique = anchor;
    for (let again = 1; anchors.has(unique); again += 1) unique = `${anchor}-${again}`;
    anchors.add(unique);
  }
  return anchors;
};

/** The first code block after these words. `language` is a regular expression. */
export const blockAfter = (page: string, words: string, language = '\\w+'): string => {
  const rest = readFileSync(page, 'utf8').split(words)[1] ?? '';
  const block = new RegExp(`\`\`\`${language}\\n(.*?)\`\`\``, 's').exec(rest)?.[1];
  if (block === undefined) throw new Error(`${page} has no example after "${words}"`);
  return block;
};
