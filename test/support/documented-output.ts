/** Reads the commands in a page's `console` blocks, and compares their output with the page's, in which `…` matches any text. */

export const blocksOf = (page: string, language: string): string[] =>
  [...page.matchAll(new RegExp(`^\`\`\`${language}\n([^]*?)^\`\`\`$`, 'gm'))].map(([, text = '']) => text);

export interface Example {
  readonly line: string;
  readonly output: string;
}

export const examplesOf = (block: string): Example[] =>
  block
    .split(/^\$ /m)
    .slice(1)
    .map((text) => ({ line: text.slice(0, text.indexOf('\n')), output: text.slice(text.indexOf('\n') + 1) }));

/** Masks what differs between runs: ids, ports, process ids, revisions, durations, and which server leads. */
const masked = (text: string): string =>
  text
    // Which states of the demo's reruns a wait sees depends on when it starts.
    .replaceAll(/^waiting for demo-web.*\n/gm, '')
    .replaceAll(/\d{8}-\d{4}-\w{6}|\b[0-9a-f]{32}\b/g, 'ID')
    .replaceAll(/(?<=127\.0\.0\.1:|revision |valid for |server-)\d+|\d+(?= +\.futurestore)|^\d+(?=\t)/gm, 'N')
    .replaceAll(/(?:\d+ {2,})?\b[\d.]+ ?(?:ms|s|m|min)\b/g, 'TIME')
    .replaceAll(/\b(?:leader|follower)\b/g, 'ROLE')
    .replaceAll(/ +/g, ' ')
    .trim();

export const matches = (printed: string, documented: string): boolean => {
  const parts = masked(documented)
    .split(/\n?…\n?/)
    .map((part) => part.replaceAll(/[$()*+.?[\\\]^{|}]/g, String.raw`\$&`));
  return new RegExp(`^${parts.join('[^]*')}$`).test(masked(printed));
};
