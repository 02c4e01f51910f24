/**
 * The catalog in what `puppet catalog compile` has printed. Puppet writes its notices to the same output, before the catalog, and then
 * doesn't read that itself.
 */
export const catalogIn = (output: string): string => {
  const start = /^\{/m.exec(output)?.index;
  return start === undefined ? output : output.slice(start);
};
