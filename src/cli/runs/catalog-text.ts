/**
 * Extracts the catalog from the output of `puppet catalog compile`. Puppet prints its notices before the catalog on the same
 * stream, and cannot parse that output itself.
 */
export const catalogIn = (output: string): string => {
  const start = /^\{/m.exec(output)?.index;
  return start === undefined ? output : output.slice(start);
};
