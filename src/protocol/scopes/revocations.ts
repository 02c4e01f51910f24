/** Revocations: they make a certificate, a token or a principal invalid before the credential expires. */

export type Revocation =
  /** `serial` is in the form that `parseSerial` returns. */
  | { readonly kind: 'certificate'; readonly realm: string; readonly serial: string }
  | { readonly kind: 'principal'; readonly realm: string; readonly name: string }
  | { readonly kind: 'token'; readonly realm: string; readonly tokenId: string }
  /**
   * Every credential that was issued before `atMs` (milliseconds since 1970) to the principal with this name. Without a name:
   * to any principal of the realm.
   */
  | {
      readonly kind: 'issued_before';
      readonly realm: string;
      readonly name?: string;
      readonly atMs: number;
    };

/** How a connection has proved its identity: with a certificate, a token, or both. */
export interface Credential {
  readonly realm: string;
  readonly name: string;
  /** `serial` is in the form that `parseSerial` returns. */
  readonly certificate?: { readonly serial: string; readonly issuedAtMs: number };
  readonly token?: { readonly id?: string; readonly issuedAtMs: number };
}

/**
 * Brings a certificate's serial number into one form: lower-case hexadecimal without leading zeros. Accepts what common
 * tools print: upper case, a leading '0x', colons between the bytes. undefined: the text is not a serial number.
 */
export function parseSerial(text: string): string | undefined {
  const digits = text.replace(/^0x/i, '').replaceAll(':', '').toLowerCase();
  // RFC 5280 allows 20 bytes, but some authorities have issued longer numbers.
  if (!/^[0-9a-f]{1,80}$/.test(digits)) return undefined;
  return digits.replace(/^0+(?=.)/, '');
}

const fingerprintDigits = 64;

/** Like `parseSerial`, for what a user has written: refuses text with a second reading. `problem` completes "the serial number …". */
export function readSerial(text: string): { readonly serial: string } | { readonly problem: string } {
  const serial = parseSerial(text);
  if (serial === undefined)
    return { problem: 'is not valid: use hexadecimal digits, as openssl x509 -noout -serial prints them' };
  if (text.includes(':') && !/^(0x)?\w\w(:\w\w)+$/i.test(text))
    return { problem: 'has a byte without two digits: write every byte in full, as in 01:0a' };
  if (/^0x/i.test(text)) return { serial };
  if (text.replaceAll(':', '').length === fingerprintDigits)
    return {
      problem:
        'has the length of a SHA-256 fingerprint: use what openssl x509 -noout -serial prints, with 0x before it',
    };
  // Puppet and step print serial numbers in decimal, and OpenSSL prints both forms.
  if (/^\d+$/.test(text) && serial.length > 1)
    return {
      problem: `can be hexadecimal or decimal: write 0x${serial} for the first, or 0x${BigInt(text).toString(16)} for the second`,
    };
  return { serial };
}

/** A serial number from `parseSerial`, written so that `readSerial` accepts it. */
export const serialText = (serial: string): string =>
  'problem' in readSerial(serial) ? `0x${serial}` : serial;

/** The reason with which a server closes a connection whose name is revoked. The client derives its advice from it. */
export const revokedNameText = 'the name is revoked';

/** The reason with which a server closes a connection because of this revocation. */
export const revokedProblemOf = ({ kind }: Revocation): string =>
  kind === 'principal' ? revokedNameText : 'the credential is revoked';

/** Whether the certificate or the token was issued before `atMs`. */
const issuedBefore = ({ certificate, token }: Credential, atMs: number): boolean =>
  (certificate !== undefined && certificate.issuedAtMs < atMs) ||
  (token !== undefined && token.issuedAtMs < atMs);

/** Whether the revocation applies to the credential. */
export const revokes = (revocation: Revocation, credential: Credential): boolean => {
  if (revocation.realm !== credential.realm) return false;
  switch (revocation.kind) {
    case 'certificate':
      return credential.certificate?.serial === revocation.serial;
    case 'principal':
      return credential.name === revocation.name;
    case 'token':
      return credential.token?.id === revocation.tokenId;
    case 'issued_before':
      return (
        (revocation.name === undefined || revocation.name === credential.name) &&
        issuedBefore(credential, revocation.atMs)
      );
    default:
      return revocation satisfies never;
  }
};

type IssuedBefore = Extract<Revocation, { kind: 'issued_before' }>;

/** A map key for a name in a realm. It is unique because a realm's name has no space. */
const within = (realm: string, name: string): string => `${realm} ${name}`;

/** A list of revocations that finds the one for a credential in constant time. */
export class Revocations {
  readonly list: readonly Revocation[];
  readonly #certificates = new Map<string, Revocation>();
  readonly #principals = new Map<string, Revocation>();
  readonly #tokens = new Map<string, Revocation>();
  /** The latest `issued_before` of each realm and, below, of each principal. It covers all earlier ones. */
  readonly #realmsBefore = new Map<string, IssuedBefore>();
  readonly #principalsBefore = new Map<string, IssuedBefore>();

  constructor(list: readonly Revocation[]) {
    this.list = list;
    for (const revocation of list) this.#add(revocation);
  }

  #add(revocation: Revocation): void {
    const { realm } = revocation;
    switch (revocation.kind) {
      case 'certificate':
        this.#certificates.set(within(realm, revocation.serial), revocation);
        break;
      case 'principal':
        this.#principals.set(within(realm, revocation.name), revocation);
        break;
      case 'token':
        this.#tokens.set(within(realm, revocation.tokenId), revocation);
        break;
      case 'issued_before':
        if (revocation.name === undefined) keepLatest(this.#realmsBefore, realm, revocation);
        else keepLatest(this.#principalsBefore, within(realm, revocation.name), revocation);
        break;
      default:
        revocation satisfies never;
    }
  }

  /** A revocation that applies to the credential, if there is one. */
  find(credential: Credential): Revocation | undefined {
    const { realm, name, certificate, token } = credential;
    const found =
      this.#principals.get(within(realm, name)) ??
      (certificate && this.#certificates.get(within(realm, certificate.serial))) ??
      (token?.id === undefined ? undefined : this.#tokens.get(within(realm, token.id)));
    if (found !== undefined) return found;
    for (const before of [this.#principalsBefore.get(within(realm, name)), this.#realmsBefore.get(realm)]) {
      if (before !== undefined && issuedBefore(credential, before.atMs)) return before;
    }
    return undefined;
  }
}

const keepLatest = (latest: Map<string, IssuedBefore>, name: string, revocation: IssuedBefore): void => {
  const known = latest.get(name);
  if (known === undefined || known.atMs < revocation.atMs) latest.set(name, revocation);
};
