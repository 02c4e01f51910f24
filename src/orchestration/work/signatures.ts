/**
 * Operator signatures, for orders that bring new code. The servers do not have the private keys, so an attacker who controls a
 * server cannot create such an order. A signature names its nodes, expires, and is valid for one order per node.
 */
import { createPrivateKey, createPublicKey, generateKeyPairSync, sign, verify } from 'node:crypto';
import type { KeyObject } from 'node:crypto';
import { readSignedWork } from '../plans/records/index.ts';
import type { SignedText, SignedWork } from '../plans/model/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';

export interface OperatorKey {
  /** PEM. Only the operator has it. */
  readonly privateKey: string;
  /** PEM, for the profiles of the relays. */
  readonly publicKey: string;
}

export const makeOperatorKey = (): OperatorKey => {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  return {
    privateKey: privateKey.export({ type: 'pkcs8', format: 'pem' }),
    publicKey: publicKey.export({ type: 'spki', format: 'pem' }),
  };
};

const readEd25519Key = (what: string, read: () => KeyObject, advice = ''): KeyObject => {
  let key: KeyObject;
  try {
    key = read();
  } catch {
    throw new FuturestoreError('CONFIGURATION_INVALID', `${what} is not a PEM key${advice}`);
  }
  if (key.asymmetricKeyType === 'ed25519') return key;
  const message = `${what} has the type ${key.asymmetricKeyType ?? 'secret'}: it must be Ed25519`;
  throw new FuturestoreError('CONFIGURATION_INVALID', message);
};

/** Throws CONFIGURATION_INVALID if the text is not a public Ed25519 key. */
export const checkOperatorKey = (publicKey: string): void => {
  readEd25519Key('it', () => createPublicKey(publicKey));
};

/** `key`: the name under which the relays' profiles have the public key. Throws CONFIGURATION_INVALID for a wrong private key. */
export const signWork = (work: SignedWork, key: string, privateKey: string): SignedText => {
  const text = JSON.stringify(work);
  const advice = ': use the private key without a passphrase, not the public key';
  const secret = readEd25519Key('the private key', () => createPrivateKey(privateKey), advice);
  return { text, key, signature: sign(null, Buffer.from(text), secret).toString('base64') };
};

export interface SignatureCheck {
  /** The kinds of signed work that this order may carry. */
  readonly kinds: readonly SignedWork['kind'][];
  /** The operators' public keys from the relay's profile, by name. */
  readonly keys: Readonly<Record<string, string>>;
  /** The node's name according to the servers. */
  readonly node: string;
  /** The node's names according to its own profile. */
  readonly ownNames: readonly string[];
  /** The order is a dry run. */
  readonly noop: boolean;
  /** The later of the node's time and cluster time, since a compromised server could report an earlier time. */
  readonly nowMs: number;
  readonly isUsed: (id: string) => boolean;
}

const nameMismatch = (node: string, ownNames: readonly string[]): string =>
  ownNames.length === 0
    ? `only the servers identify this node as ${node}: confirm the name with orders.node in the relay's profile`
    : `the servers identify this node as ${node}, but the relay's profile names it ${ownNames.join(' or ')}`;

/** Verifies the signature, and returns the signed work or the reason for refusing it. */
export const checkSigned = (
  { text, key, signature }: SignedText,
  { kinds, keys, node, ownNames, noop, nowMs, isUsed }: SignatureCheck,
): SignedWork | string => {
  const name = JSON.stringify(key.slice(0, 80));
  const publicKey = Object.hasOwn(keys, key) ? keys[key] : undefined;
  if (publicKey === undefined) return `the relay's profile has no operator key ${name}`;
  if (!verify(null, Buffer.from(text), publicKey, Buffer.from(signature, 'base64')))
    return `the signature does not match the operator key ${name}`;
  const read = readSignedWork(text);
  if (!read.ok) return `the signed work is invalid: ${read.problem}`;
  const { value: work } = read;
  if (!kinds.includes(work.kind))
    return `the signature is for work of kind ${work.kind}, not ${kinds.join(' or ')}`;
  if (!work.nodes.includes(node)) return `the signature is not valid for ${node}`;
  if (!ownNames.includes(node)) return nameMismatch(node, ownNames);
  if (work.noop === true && !noop) return 'the signature is valid only with --noop';
  if (work.untilMs < nowMs) return `the signature expired at ${new Date(work.untilMs).toISOString()}`;
  if (isUsed(work.id)) return 'the signature was already used: it is valid for one order per node';
  return work;
};
