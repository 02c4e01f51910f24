/**
 * Reads and edits the text header of a snapshot file that is encrypted with `age` (https://age-encryption.org/v1):
 *
 *     age-encryption.org/v1
 *     -> X25519 …                 a section for each recipient
 *     BASE64
 *     -> futurestore/snapshot     our own section, which `age` ignores
 *     BASE64
 *     --- MAC                     covers the header up to and including the dashes
 */
import { createHmac } from 'node:crypto';

export const ageMagic = 'age-encryption.org/v1\n';
export const sectionName = 'futurestore/snapshot';
const macLineStart = '\n---';

/** The length of the header with which the bytes start. Undefined if they do not contain all of it. */
export const headerLength = (bytes: Buffer): number | undefined => {
  const macLine = bytes.indexOf(macLineStart);
  if (macLine < 0) return undefined;
  const finalNewline = bytes.indexOf('\n', macLine + macLineStart.length);
  return finalNewline < 0 ? undefined : finalNewline + 1;
};

const unpaddedBase64 = (bytes: Buffer): string => bytes.toString('base64').replace(/=+$/, '');

/** Computes the header's last line, with the newlines around it. */
const macLineOf = (header: string, headerKey: Uint8Array): string => {
  const coveredText = header.slice(0, header.indexOf(macLineStart) + macLineStart.length);
  const mac = createHmac('sha256', headerKey).update(coveredText).digest();
  return `${macLineStart} ${unpaddedBase64(mac)}\n`;
};

export const hasValidMac = (header: string, headerKey: Uint8Array): boolean =>
  header.endsWith(macLineOf(header, headerKey));

/** A section's body is base64 in lines of 64 characters. It ends with a shorter line, which can be empty. */
const encodeBody = (text: string): string =>
  `${unpaddedBase64(Buffer.from(text)).replace(/.{64}/g, '$&\n')}\n`;

/** The decoded text of our section, if the header has it. */
export const readSection = (header: string): string | undefined => {
  const [, afterName] = header.split(`\n-> ${sectionName}\n`);
  if (afterName === undefined) return undefined;
  const lines = afterName.split('\n');
  const lastBodyLine = lines.findIndex((line) => line.length < 64);
  return Buffer.from(lines.slice(0, lastBodyLine + 1).join(''), 'base64').toString();
};

/** Replaces the placeholder in our section with `text`, and recomputes the MAC. The text is padded, so the header keeps its length. */
export const replaceSection = (
  header: string,
  placeholder: string,
  text: string,
  headerKey: Uint8Array,
): string => {
  const newHeader = header.replace(encodeBody(placeholder), encodeBody(text.padEnd(placeholder.length)));
  return newHeader.slice(0, newHeader.lastIndexOf(macLineStart)) + macLineOf(newHeader, headerKey);
};
