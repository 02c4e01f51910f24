/** Compresses large runs and results. They repeat the names of their nodes in each step, and would exceed the size of a value. */
import {
  brotliCompressSync,
  brotliDecompressSync,
  constants,
  deflateRawSync,
  inflateRawSync,
} from 'node:zlib';

/** Any client can write a run, so a small value must not be able to fill a server's memory. */
export const uncompressedBytesMax = 16 * 1024 * 1024;

/** 0.5 reads only `deflate`. That finds repetitions within 32 KiB, which is less than the names of one large step. */
export type Method = 'deflate' | 'brotli';

/** The default quality would take seconds. */
const brotliOptions = { params: { [constants.BROTLI_PARAM_QUALITY]: 5, [constants.BROTLI_PARAM_LGWIN]: 24 } };

export const compressed = (data: string | Uint8Array, method: Method): string =>
  (method === 'deflate' ? deflateRawSync(data) : brotliCompressSync(data, brotliOptions)).toString('base64');

/** The length of `compressed` for bytes that do not compress at all, with room for the headers. */
export const compressedLengthMax = (bytes: number): number => 4 * Math.ceil((bytes * 1.001 + 16) / 3);

/** Empty if the text is damaged or too large. No record is empty, so the reader refuses it. */
export const decompressed = (text: string, method: Method): Buffer => {
  const decompress = method === 'deflate' ? inflateRawSync : brotliDecompressSync;
  try {
    return decompress(Buffer.from(text, 'base64'), { maxOutputLength: uncompressedBytesMax });
  } catch {
    return Buffer.alloc(0);
  }
};

/** Where `envelope.ts` puts a compressed run, and `results.ts` and `outcome-table.ts` the compressed parts of a result. */
const markers: readonly (readonly [string, Method])[] = [
  ['"description":"deflated:', 'deflate'],
  ['"description":"brotli:', 'brotli'],
  ['"allSteps":"', 'deflate'],
  ['"stepsInSnapshot":"', 'deflate'],
  ['"tableRows":"', 'brotli'],
  ['"tableCauses":"', 'brotli'],
];

/** The compressed JSON in a stored run or result, decompressed but not parsed. Empty if it has none. */
export const expandedText = (value: Uint8Array): string => {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  const parts = markers.map(([marker, method]) => {
    const at = bytes.indexOf(marker);
    if (at < 0) return '';
    const start = at + marker.length;
    return decompressed(bytes.toString('latin1', start, bytes.indexOf('"', start)), method).toString();
  });
  return parts.join('');
};
