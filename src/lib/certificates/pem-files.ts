/** Reads PEM files, and repairs the damage that mail, editors and configuration systems do to them. */
import { decodeTextFile, encodingProblem } from '../text/index.ts';

export type PemKind = 'certificate' | 'private key' | 'revocation list';

const labelsOf: Readonly<Record<PemKind, RegExp>> = {
  certificate: /^(?:X509 )?CERTIFICATE$/,
  'private key': /^(?:[A-Z0-9]+ )*PRIVATE KEY$/,
  'revocation list': /^X509 CRL$/,
};

const usualLabel: Readonly<Record<PemKind, string>> = {
  certificate: 'CERTIFICATE',
  'private key': 'PRIVATE KEY',
  'revocation list': 'X509 CRL',
};

/** Advice for files with a similar but wrong kind of block. */
const adviceByLabel: readonly (readonly [RegExp, string])[] = [
  [/^TRUSTED CERTIFICATE$/, 'is in a format that only OpenSSL reads: convert it with openssl x509 -in FILE'],
  [/^PKCS7$/, 'is a PKCS #7 bundle: convert it with openssl pkcs7 -print_certs -in FILE'],
  [/REQUEST$/, 'is a certificate signing request: use the certificate that the CA issued for it'],
  [/PUBLIC KEY$/, 'is a public key: use the private key'],
];

/** Captures a block's label, such as CERTIFICATE, and the content between its BEGIN and END lines. */
const blockPattern = /-----BEGIN ([A-Z0-9 ]+)-----([^]*?)-----END \1-----/g;
const lineLength = 64;

/** Certificates and keys in binary form begin with the ASN.1 tag SEQUENCE (0x30), and a length in long form (above 0x80). */
export const isDer = (bytes: Uint8Array): boolean => bytes[0] === 0x30 && (bytes[1] ?? 0) > 0x80;

/**
 * Extracts the blocks of this kind, and repairs indentation and mangled line breaks. An error's message is meant to follow the file's
 * name, and never quotes its content.
 */
export const readPem = (bytes: Uint8Array, kind: PemKind): string => {
  const text = decodeTextFile(bytes);
  if (text === undefined) {
    if (isDer(bytes)) throw new Error(binaryProblem[kind]);
    throw new Error(encodingProblem(bytes));
  }
  return readPemText(text, kind);
};

const binaryProblem: Readonly<Record<PemKind, string>> = {
  certificate:
    'is binary (DER or PKCS #12), but PEM is required: convert it with openssl x509 -in FILE, or openssl pkcs12 -nokeys -in FILE',
  'private key':
    'is binary (DER or PKCS #12), but PEM is required: convert it with openssl pkey -in FILE, or openssl pkcs12 -nocerts -noenc -in FILE',
  'revocation list': 'is binary (DER), but PEM is required: convert it with openssl crl -in FILE',
};

/** Like `readPem`, for a string that was decoded already. */
export const readPemText = (text: string, kind: PemKind): string => {
  const found = [...text.matchAll(blockPattern)].map(([, label = '', content = '']) => ({ label, content }));
  const wanted = found.filter(({ label }) => labelsOf[kind].test(label));
  if (wanted.length === 0) throw new Error(missingBlockProblem(text, kind, found[0]?.label));
  // A truncated last block does not match the pattern, and so is skipped. That is safe for a certificate, which then grants nothing. But
  // skipping a revocation list could leave revoked certificates valid.
  if (kind === 'revocation list') checkLastListIsWhole(text);
  return wanted.map(({ label, content }) => normalizedBlock(modernLabel(label), content)).join('');
};

/** X509 CERTIFICATE is an old name for CERTIFICATE. */
const modernLabel = (label: string): string => label.replace('X509 CERT', 'CERT');

const truncatedProblem = (line: number): string =>
  `is truncated: the block that starts on line ${line} has no -----END …----- line`;

const checkLastListIsWhole = (text: string): void => {
  const begin = '-----BEGIN X509 CRL-----';
  const start = text.lastIndexOf('-----BEGIN');
  const last = text.slice(start).trimEnd();
  // The text may end within the BEGIN line.
  const isList = last.startsWith(begin) || begin.startsWith(last);
  if (isList && !last.includes('-----END X509 CRL-----'))
    throw new Error(truncatedProblem(text.slice(0, start).split('\n').length));
};

/** Explains why the text has no block of this kind. `otherLabel` is that of its first complete block, if it has one. */
const missingBlockProblem = (text: string, kind: PemKind, otherLabel: string | undefined): string => {
  if (text.trim() === '') return 'is empty';
  if (otherLabel !== undefined) {
    for (const [pattern, advice] of adviceByLabel) if (pattern.test(otherLabel)) return advice;
    return `has no ${kind}, but a ${otherLabel.toLowerCase()}: check whether two files were swapped`;
  }
  const beginIndex = text.split('\n').findIndex((line) => /BEGIN [A-Z0-9 ]+/.test(line));
  if (beginIndex < 0) return `is not a PEM file: it has no -----BEGIN ${usualLabel[kind]}----- line`;
  const hasValidBeginLine = /-----BEGIN [A-Z0-9 ]+-----/.test(text);
  if (hasValidBeginLine) return truncatedProblem(beginIndex + 1);
  return `is damaged: line ${beginIndex + 1} must have five hyphens on each side of its text`;
};

const normalizedBlock = (label: string, content: string): string => {
  // The legacy format declares encryption in a header line.
  if (label === 'ENCRYPTED PRIVATE KEY' || /^\s*Proc-Type:.*ENCRYPTED/.test(content))
    throw new Error(
      'is protected by a passphrase, which is not supported: remove it with openssl pkey -in FILE, and make the file readable only by its owner',
    );
  // Remove whitespace, and line breaks that were escaped as a literal \n or \r.
  const base64 = content.replaceAll(/\\[nr]|\s/g, '');
  if (!/^[A-Za-z0-9+/]+={0,2}$/.test(base64))
    throw new Error(
      `is damaged: its ${label.toLowerCase()} has characters that are not base64: copy it again`,
    );
  return pemBlock(label, base64);
};

export const pemBlock = (label: string, base64: string): string => {
  const lines = base64.match(new RegExp(`.{1,${lineLength}}`, 'g')) ?? [];
  return `-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`;
};
