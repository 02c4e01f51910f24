/**
 * The format of sealed values: general JWE (RFC 7516), with one recipient per reader. The protected header binds the value
 * to its key and generation, so it cannot be moved or replayed.
 *
 * A reader is a node that can decrypt the value. The envelope is the stored JWE, and its label is the protected header.
 */
import { createHash, webcrypto } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import { namesInSentence } from '../../lib/values/index.ts';

export interface Reader {
  readonly name: string;
  readonly key: KeyObject;
  /** The `kid` by which the reader finds its recipient entry. Default: a hash of the key. */
  readonly id?: string;
}

/** The JWE's protected header: readable by anyone, but authenticated. */
export interface Label {
  /** The future's key, not a cryptographic one. */
  readonly key: string;
  readonly generation: number;
  /** The names of the readers. */
  readonly for: readonly string[];
  /** The content type of the value. */
  readonly cty: string;
  /** A keyed hash by which the producer recognises its own value. It reveals nothing to others. */
  readonly mark?: string;
}

/** The general JSON serialisation of RFC 7516. Declared here, because library users do not have the types of `jose`. */
export interface GeneralJwe {
  readonly protected?: string;
  readonly unprotected?: Readonly<Record<string, unknown>>;
  readonly aad?: string;
  readonly iv?: string;
  readonly ciphertext: string;
  readonly tag?: string;
  readonly recipients: {
    readonly header?: { readonly kid?: string };
    readonly encrypted_key?: string;
  }[];
}

export interface Envelope {
  readonly label: Label;
  readonly jwe: GeneralJwe;
}

const contentAlgorithm = 'A256GCM';
/** Maps OpenSSL's curve names to those of JOSE. */
const curves: ReadonlyMap<string | undefined, string> = new Map([
  ['prime256v1', 'P-256'],
  ['secp384r1', 'P-384'],
  ['secp521r1', 'P-521'],
]);

/** The JWE algorithm that encrypts for this key. Undefined if the key can only sign. */
export const algorithmFor = (key: KeyObject): string | undefined => {
  if (key.asymmetricKeyType === 'rsa') return 'RSA-OAEP-256';
  return curves.has(key.asymmetricKeyDetails?.namedCurve) ? 'ECDH-ES+A256KW' : undefined;
};

const keyIds = new WeakMap<KeyObject, string>();

/** A hash of the public key, so it stays the same when the certificate is renewed for the same key. */
export const keyIdOf = (publicKey: KeyObject): string => {
  const cached = keyIds.get(publicKey);
  if (cached !== undefined) return cached;
  const bytes = publicKey.export({ type: 'spki', format: 'der' });
  const id = createHash('sha256').update(bytes).digest('base64url');
  keyIds.set(publicKey, id);
  return id;
};

/** More names than this are only counted. */
const namedMax = 10;

/** 'a, b and c', for messages. */
export const readersText = (names: readonly string[]): string =>
  namesInSentence(names.slice(0, namedMax), names.length);

const newEphemeralKey = async (namedCurve: string): Promise<webcrypto.CryptoKey> =>
  (await webcrypto.subtle.generateKey({ name: 'ECDH', namedCurve }, true, ['deriveBits'])).privateKey;

/** Use `compress` only for large, repetitive content: a compressed length can leak information about a secret. */
export const encrypt = async (
  content: Uint8Array,
  readers: readonly Reader[],
  label: object,
  compress = false,
): Promise<GeneralJwe> => {
  const { GeneralEncrypt } = await import('jose');
  const encryption = new GeneralEncrypt(content);
  encryption.setProtectedHeader({ ...label, enc: contentAlgorithm, ...(compress && { zip: 'DEF' }) });
  // Readers on the same curve share one ephemeral key. Generating one for each would take a third of the time.
  const ephemeralKeys = new Map<string, webcrypto.CryptoKey>();
  for (const { key, id = keyIdOf(key) } of readers) {
    const recipient = encryption.addRecipient(key);
    recipient.setUnprotectedHeader({ alg: algorithmFor(key) ?? '', kid: id });
    const namedCurve = curves.get(key.asymmetricKeyDetails?.namedCurve);
    if (namedCurve === undefined) continue;
    const ephemeralKey = ephemeralKeys.get(namedCurve) ?? (await newEphemeralKey(namedCurve));
    ephemeralKeys.set(namedCurve, ephemeralKey);
    recipient.setKeyManagementParameters({ epk: ephemeralKey });
  }
  return encryption.encrypt();
};

export const makeEnvelope = async (
  content: Uint8Array,
  readers: readonly Reader[],
  label: Label,
): Promise<Uint8Array> => {
  const jwe = await encrypt(content, readers, label);
  // A hint for people who see the raw value, printed by a program that does not support sealed values.
  const about = `Futurestore: a value that only ${readersText(label.for)} can open`;
  return Buffer.from(JSON.stringify({ about, ...jwe }));
};

/** Undefined if the bytes are not a sealed value. */
export const readEnvelope = (bytes: Uint8Array): Envelope | undefined => {
  try {
    const jwe = JSON.parse(Buffer.from(bytes).toString()) as GeneralJwe;
    const label = JSON.parse(Buffer.from(jwe.protected ?? '', 'base64url').toString()) as Label;
    const isValid =
      Array.isArray(jwe.recipients) &&
      jwe.recipients.every((recipient: unknown) => typeof recipient === 'object' && recipient !== null) &&
      typeof label.key === 'string' &&
      Number.isSafeInteger(label.generation) &&
      Array.isArray(label.for) &&
      label.for.every((name) => typeof name === 'string') &&
      typeof label.cty === 'string';
    return isValid ? { label, jwe } : undefined;
  } catch {
    return undefined;
  }
};

/** This client's private key, and the `kid` of its recipient entry. */
export interface OwnKey {
  readonly id: string;
  readonly key: KeyObject;
}

/** Whether one of the recipients has this key. */
export const isEncryptedFor = ({ recipients }: GeneralJwe, { id }: OwnKey): boolean =>
  recipients.some(({ header }) => header?.kid === id);

/** Throws if the data was tampered with, or is too long after decompression. */
export const decrypt = async (
  { recipients, ...rest }: GeneralJwe,
  { id, key }: OwnKey,
  maxDecompressedLength?: number,
): Promise<Uint8Array> => {
  const { flattenedDecrypt } = await import('jose');
  // Try only the first matching recipient, because each attempt costs a private-key operation.
  const recipient = recipients.find(({ header }) => header?.kid === id);
  const { plaintext } = await flattenedDecrypt({ ...recipient, ...rest }, key, {
    keyManagementAlgorithms: [algorithmFor(key) ?? ''],
    contentEncryptionAlgorithms: [contentAlgorithm],
    ...(maxDecompressedLength !== undefined && { maxDecompressedLength }),
  });
  return plaintext;
};
