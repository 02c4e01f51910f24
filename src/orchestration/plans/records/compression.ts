/** Compresses the records of a run with a loop. They repeat the sub-plan's steps for each node, and would exceed the size of a value. */
import { deflateRawSync, inflateRawSync } from 'node:zlib';

/** Any client can write a run, so a small value must not be able to fill a server's memory. */
export const uncompressedBytesMax = 16 * 1024 * 1024;

export const compressed = (json: string): string => deflateRawSync(json).toString('base64');

/** Empty if the text is damaged or too large. That is not JSON, so the reader refuses it. */
export const decompressed = (text: string): string => {
  try {
    return inflateRawSync(Buffer.from(text, 'base64'), { maxOutputLength: uncompressedBytesMax }).toString();
  } catch {
    return '';
  }
};
