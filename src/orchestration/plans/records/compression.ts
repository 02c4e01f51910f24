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

/** Where `envelope.ts` puts a compressed run, and `plans.ts` the compressed steps of a result. */
const markers = ['"description":"deflated:', '"allSteps":"', '"stepsInSnapshot":"'];

/** The compressed part of a stored run or result, decompressed but not parsed. Empty if it has none. */
export const expandedText = (value: Uint8Array): string => {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  for (const marker of markers) {
    const at = bytes.indexOf(marker);
    if (at < 0) continue;
    const start = at + marker.length;
    return decompressed(bytes.toString('latin1', start, bytes.indexOf('"', start)));
  }
  return '';
};
