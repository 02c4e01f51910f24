/** Prepares local script files for running on nodes. */
import { decodeTextFile, encodingProblem } from '../../../lib/text/index.ts';

const byteOrderMark = /^(?:\xEF\xBB\xBF|\xFF\xFE|\xFE\xFF)/;
/** In UTF-16, one of the two bytes of an ASCII character is zero. */
const startsWithUtf16 = /^(?:[^\0]\0|\0[^\0])/;
const firstLineEndsWithCrLf = /^[^\n\0]*\r\n/;
const signsOfWindows = [byteOrderMark, startsWithUtf16, firstLineEndsWithCrLf];

/**
 * Converts a script that was saved on Windows to UTF-8 with LF, because the kernel and shells would misread it. Other scripts are returned
 * unchanged, because they may have binary parts. Returns an error message for a script in UTF-16 that lacks its mark.
 */
export const normalizeWindowsScript = (name: string, script: Uint8Array): Uint8Array | string => {
  // Latin-1 maps each byte to one character, so the patterns see the raw bytes.
  const bytes = Buffer.from(script).toString('latin1');
  if (!signsOfWindows.some((sign) => sign.test(bytes))) return script;
  const textWithLf = decodeTextFile(script);
  if (textWithLf !== undefined) return Buffer.from(textWithLf);
  if (startsWithUtf16.test(bytes)) return `the script ${name} ${encodingProblem(script)}`;
  // The encoding is neither UTF-8 nor UTF-16, so only the line endings are converted.
  return Buffer.from(bytes.replaceAll('\r\n', '\n'), 'latin1');
};
