/**
 * Text records that end with their checksum. It is written as white space, which `JSON.parse` and `Number` skip. So 0.5, which has no
 * checksums here, reads such a record, and replaces it with one that has none, rather than a wrong one.
 */
import { recordChecksum } from './record-checksum.ts';

/** Each stands for two bits. */
const digits = ' \t\n\r';
/** A line feed and 16 digits. */
const suffixLength = 17;

const suffixOf = (name: string, text: string): string => {
  const checksum = recordChecksum(name, text);
  let suffix = '\n';
  for (let shift = 30; shift >= 0; shift -= 2) suffix += digits.charAt((checksum >>> shift) & 3);
  return suffix;
};

/** `text` must have no line feed, as is true of `JSON.stringify`. */
export const withTextChecksum = (name: string, text: string): string => text + suffixOf(name, text);

/** Whether the record was written with a checksum, right or wrong. Either sign is enough, because damage can remove the other. */
export const hasTextChecksum = (record: string): boolean =>
  record.at(-suffixLength) === '\n' || /^[ \t\n\r]{16}$/.test(record.slice(1 - suffixLength));

/** Returns the text, or undefined if its checksum is wrong. A record without a checksum is returned as it is. */
export const verifyText = (name: string, record: string): string | undefined => {
  if (!hasTextChecksum(record)) return record;
  const text = record.slice(0, -suffixLength);
  return record.endsWith(suffixOf(name, text)) ? text : undefined;
};
