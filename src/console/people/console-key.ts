/** The console's one secret. It signs the tokens that the servers accept, and encrypts what the console stores and puts into cookies. */
import {
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hkdfSync,
  randomBytes,
  type KeyObject,
} from 'node:crypto';
import { SignJWT } from 'jose';
import { ciActorClaims, type CiActor } from '../../orchestration/plans/model/index.ts';

export const tokenIssuer = 'futurestore-console';
export const tokenAudience = 'futurestore';
/** A token outlives its session by at most this long, plus the servers' tolerance for clock skew. */
const tokenSeconds = 180;

const nonceBytes = 12;
const tagBytes = 16;

/** Generates a private key, as PEM. */
export const newConsoleKey = (): string =>
  generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'pkcs8', format: 'pem' });

export const consoleKeyProblem = (pem: string): string | undefined => {
  try {
    if (createPrivateKey(pem).asymmetricKeyDetails?.namedCurve === 'prime256v1') return undefined;
  } catch {
    // An unreadable key gets the same message.
  }
  return 'is not a P-256 private key: create one with futurestore console new-key';
};

export class ConsoleKey {
  readonly #signing: KeyObject;
  readonly #sealing: Uint8Array;

  constructor(pem: string) {
    this.#signing = createPrivateKey(pem);
    const { d = '' } = this.#signing.export({ format: 'jwk' });
    this.#sealing = new Uint8Array(hkdfSync('sha256', d, '', 'futurestore console sessions', 32));
  }

  /** The public key, as the text of a JWKS. The Puppet module writes the same text. */
  get keySet(): string {
    const { x, y } = createPublicKey(this.#signing).export({ format: 'jwk' });
    return JSON.stringify({ keys: [{ kty: 'EC', crv: 'P-256', x, y }] });
  }

  token(name: string, roles: readonly string[], actor?: CiActor): Promise<string> {
    return new SignJWT({ roles, ...(actor && ciActorClaims(actor)) })
      .setProtectedHeader({ alg: 'ES256' })
      .setIssuer(tokenIssuer)
      .setAudience(tokenAudience)
      .setSubject(name)
      .setIssuedAt()
      .setExpirationTime(`${tokenSeconds}s`)
      .sign(this.#signing);
  }

  /** Encrypts a value. It can be opened only with the same `context`, so it cannot be copied to another key or cookie. */
  seal(context: string, value: unknown): Buffer {
    const nonce = randomBytes(nonceBytes);
    const cipher = createCipheriv('aes-256-gcm', this.#sealing, nonce).setAAD(Buffer.from(context));
    return Buffer.concat([nonce, cipher.update(JSON.stringify(value)), cipher.final(), cipher.getAuthTag()]);
  }

  /** Undefined unless it was sealed with this key and context. */
  open(context: string, sealed: Uint8Array): unknown {
    try {
      const nonce = sealed.subarray(0, nonceBytes);
      const decipher = createDecipheriv('aes-256-gcm', this.#sealing, nonce, { authTagLength: tagBytes });
      decipher.setAAD(Buffer.from(context)).setAuthTag(sealed.subarray(-tagBytes));
      const text = Buffer.concat([decipher.update(sealed.subarray(nonceBytes, -tagBytes)), decipher.final()]);
      return JSON.parse(text.toString());
    } catch {
      return undefined;
    }
  }
}
