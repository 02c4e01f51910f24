/** Prepares local script files for running on nodes. */
import { decodeTextFile } from '../../../lib/text/index.ts';

/** With a byte-order mark, in UTF-16, or with CR LF behind the first line. */
const fromWindows = /^(?:\xEF\xBB\xBF|\xFF\xFE|\xFE\xFF|[^\0]\0|\0[^\0]|[^\n\0]*\r\n)/;

/**
 * The kernel and shells misread a script that was saved on Windows, so it becomes UTF-8 with LF. Any other one stays as it is, because it
 * may have binary parts.
 */
export const forNodes = (script: Uint8Array): Uint8Array => {
  const bytes = Buffer.from(script).toString('latin1');
  if (!fromWindows.test(bytes)) return script;
  const text = decodeTextFile(script);
  return text === undefined ? Buffer.from(bytes.replaceAll('\r\n', '\n'), 'latin1') : Buffer.from(text);
};
