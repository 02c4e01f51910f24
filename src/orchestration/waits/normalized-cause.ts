/** Normalises the causes of failures, so that the same problem looks the same on all nodes. */

/** '20261222-4711-1x2y3z' */
const rubyTemporaryFile = /\d{8}-\d+-\w+/.source;
const date = /\d{4}-\d\d-\d\d/.source;
/** '9:05', '21:10:03' or '21:10:03.250' */
const timeOfDay = /\d\d?:\d\d(?::\d\d(?:[.,]\d+)?)?/.source;
/** 'Z', '+01:00' or ' -0500' */
const timeZone = /Z| ?[+-]\d\d:?\d\d/.source;
const timestamp = `(?:${date}[T ])?${timeOfDay}(?:${timeZone})?`;
/** '250ms' or '1.5 seconds' */
const duration = /\d+(?:[.,]\d+)? ?(?:ms|s|sec|seconds?|min|minutes?|h|hours?)\b/.source;
const ipv4Address = /\d{1,3}(?:\.\d{1,3}){3}/.source;
/** The number in 'pid 4711' or 'process 4711' */
const processId = /(?<=\b(?:pid|process) )\d+/.source;
/** A digest or a UUID. The lookahead requires a decimal digit, so that no plain word matches. */
const hexadecimalId = /\b(?=[a-f-]*\d)[0-9a-f]{8,}(?:-[0-9a-f]{4,})*\b/.source;
const longNumber = /\d{5,}/.source;

/** Parts of a message that vary between nodes with the same problem. Short numbers, such as exit codes and most ports, are kept. */
const variableParts = new RegExp(
  [rubyTemporaryFile, timestamp, date, duration, ipv4Address, processId, hexadecimalId, longNumber].join('|'),
  'gi',
);

/**
 * Masks the node's name, times and ids in a failure's cause, so that failures can be grouped by cause. Not for display.
 * 'web1 timed out after 30s' becomes 'NODE timed out after 0'.
 */
export const normalizedCause = (cause: string, node: string): string => {
  const [shortName = ''] = node.split('.');
  // The full name first, since it contains the short one.
  const withoutFullName = withoutName(cause, node);
  return withoutName(withoutFullName, shortName).replace(variableParts, '0');
};

/** Matches whole names only: `db1` does not match inside `db10`. */
const withoutName = (text: string, name: string): string =>
  name === '' || !text.includes(name)
    ? text
    : text.replace(new RegExp(`(?<![A-Za-z0-9_])${RegExp.escape(name)}(?![A-Za-z0-9_])`, 'g'), 'NODE');
