/**
 * A question is a collection of exported resources, or a PuppetDB query, that a Puppet server used to compile a catalog. It is recorded in
 * the store with a digest of its answer, so that the node can run again when the answer changes.
 *
 * Both may reveal secrets, so the question is encrypted and the digest is keyed, with a secret that the Puppet servers share. This file
 * decrypts questions and computes digests. It must match the Puppet module's Ruby code: see docs/internals/reruns.md.
 */
import { createDecipheriv, createHmac, timingSafeEqual } from 'node:crypto';
import { isObject } from '../../lib/values/index.ts';

const ivBytes = 16;

const byBytes = (one: string, other: string): number => Buffer.compare(Buffer.from(one), Buffer.from(other));

/** Serializes a value for hashing. JSON is unsuitable, because Ruby and JavaScript print numbers and escape strings differently. */
const canonical = (value: unknown): string => {
  if (typeof value === 'string') return `s${Buffer.byteLength(value)}:${value}`;
  if (typeof value === 'boolean') return value ? 't' : 'f';
  if (typeof value === 'number') {
    const bytes = Buffer.alloc(8);
    // Turns -0 into 0.
    bytes.writeDoubleBE(value === 0 ? 0 : value);
    return `d${bytes.toString('hex')}`;
  }
  if (Array.isArray(value)) return `[${value.map(canonical).join('')}]`;
  if (!isObject(value)) return 'n';
  const names = Object.keys(value)
    .filter((name) => value[name] !== null)
    .sort(byBytes);
  return `{${names.map((name) => canonical(name) + canonical(value[name])).join('')}}`;
};

/** Columns that digests omit, because they change even in Puppet runs without changes, or when lines of a manifest move. */
export const volatileColumn =
  /^(?:file|line|resource|producer|latest_report_hash|latest_report_job_id|(?:\w+_)?timestamp)$/;

export const withoutVolatileColumns = (row: unknown): unknown =>
  isObject(row)
    ? Object.fromEntries(
        Object.entries(row)
          .filter(([name]) => !volatileColumn.test(name))
          .map(([name, value]) => [
            name,
            name === 'tags' && Array.isArray(value) ? value.map(String).sort(byBytes) : value,
          ]),
      )
    : row;

export class QuestionSecret {
  readonly #secret: string;

  constructor(secret: string) {
    this.#secret = secret;
  }

  /** The question's JSON text. Undefined if it was encrypted with another secret, or has been altered. */
  decrypt(id: string, encrypted: string): string | undefined {
    // A question's id is a MAC of its text. It serves both as the IV and to authenticate the result. A suffix only selects
    // the kind of digest.
    const iv = Buffer.from(id.replace(/-.*/s, ''), 'hex');
    if (iv.length !== ivBytes) return undefined;
    const decipher = createDecipheriv('aes-256-cbc', this.#mac('key'), iv);
    try {
      const text = Buffer.concat([decipher.update(encrypted, 'base64'), decipher.final()]).toString();
      return timingSafeEqual(this.#mac(`id:${text}`).subarray(0, ivBytes), iv) ? text : undefined;
    } catch {
      return undefined;
    }
  }

  rowDigest(id: string, row: unknown): number {
    return this.#mac(`row:${id}:${canonical(row)}`).readUIntBE(0, 6);
  }

  #mac(text: string): Buffer {
    return createHmac('sha256', this.#secret).update(text).digest();
  }
}
