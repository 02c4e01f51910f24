/**
 * The end-to-end encryption of one connection of a stream. Both ends contribute a new P-256 key, so each connection has its own
 * AES-256-GCM keys, and records are numbered from zero. docs/internals/streams.md explains what each input of the keys proves.
 *
 * The two ends are the opener (a client) and the node. A record is one encrypted message. Its packet has the ciphertext and a `seal`: a
 * label with the record's kind and offset, followed by the GCM tag.
 */
import { createCipheriv, createDecipheriv, createECDH, createHash, hkdfSync } from 'node:crypto';
import type { ECDH } from 'node:crypto';
import { FuturestoreError } from '../../protocol/index.ts';
import type { StreamData, StreamOpen } from '../../protocol/index.ts';

export const secretBytes = 32;

const recordKinds = ['request', 'accept', 'data', 'end', 'error'] as const;

export interface StreamRecord {
  readonly kind: (typeof recordKinds)[number];
  readonly offset: number;
  readonly bytes: Uint8Array;
}

const algorithm = 'aes-256-gcm';
const keyBytes = 32;
const kindBytes = 1;
const offsetBytes = 6;
const labelBytes = kindBytes + offsetBytes;
const authTagLength = 16;

export const offsetMax = 2 ** (8 * offsetBytes) - 1;

export const tamperedError = (what: string): FuturestoreError =>
  new FuturestoreError('DATA_DAMAGED', `a stream was changed on its way (${what}): check the servers`);

export class KeyPair {
  readonly #ecdh: ECDH = createECDH('prime256v1');
  readonly publicKey: Buffer;

  constructor(secret: Uint8Array) {
    this.#ecdh.setPrivateKey(secret);
    this.publicKey = this.#ecdh.getPublicKey(null, 'compressed');
  }

  sharedSecretWith(publicKey: Uint8Array): Buffer {
    try {
      return this.#ecdh.computeSecret(publicKey);
    } catch {
      throw tamperedError('invalid public key');
    }
  }
}

/** Encodes a caller key, the public key of the client that gave an order, as it is stored in runs and orders. */
export const keyText = (publicKey: Uint8Array): string => Buffer.from(publicKey).toString('base64url');

/** Binds the keys to the order, the stream's name and both ephemeral keys, so that a server cannot change any of them unnoticed. */
const saltOf = ({ order, name, key: openerKey, caller }: StreamOpen, nodeKey: Uint8Array): Buffer => {
  const hash = createHash('sha256').update(`${order}\n${name}\n`).update(openerKey).update(nodeKey);
  // If the ends authenticate each other, the packet also has the opener's caller key, and a secret encrypted for the node.
  if (caller !== undefined) hash.update(caller.key).update(caller.secret);
  return hash.digest();
};

export class StreamCipher {
  readonly #sendKey: Buffer;
  readonly #receiveKey: Buffer;
  #sentRecords = 0;
  #receivedRecords = 0;

  /**
   * Derives a key for each direction from `secrets`, which only the two ends know. `openPacket` is the opener's first packet, and
   * `nodeKey` is the node's ephemeral public key.
   */
  constructor(
    side: 'opener' | 'node',
    openPacket: StreamOpen,
    nodeKey: Uint8Array,
    secrets: readonly Uint8Array[],
  ) {
    const salt = saltOf(openPacket, nodeKey);
    const keys = Buffer.from(
      hkdfSync('sha256', Buffer.concat(secrets), salt, 'futurestore stream 1', 2 * keyBytes),
    );
    const toNode = keys.subarray(0, keyBytes);
    const toOpener = keys.subarray(keyBytes);
    this.#sendKey = side === 'opener' ? toNode : toOpener;
    this.#receiveKey = side === 'opener' ? toOpener : toNode;
  }

  seal(stream: number, { kind, offset, bytes }: StreamRecord): StreamData {
    const seal = Buffer.allocUnsafe(labelBytes + authTagLength);
    seal[0] = recordKinds.indexOf(kind);
    seal.writeUIntBE(offset, kindBytes, offsetBytes);
    const cipher = createCipheriv(algorithm, this.#sendKey, nonceOf(this.#sentRecords));
    this.#sentRecords += 1;
    cipher.setAAD(seal.subarray(0, labelBytes));
    const encrypted = cipher.update(bytes);
    cipher.final();
    cipher.getAuthTag().copy(seal, labelBytes);
    return { kind: 'data', stream, bytes: encrypted, seal };
  }

  /** Throws DATA_DAMAGED unless this is the next record that the other end has sealed. */
  open({ bytes: encrypted, seal }: StreamData): StreamRecord {
    const label = Buffer.from(seal.subarray(0, labelBytes));
    const kind = recordKinds[label[0] ?? -1];
    if (kind === undefined || seal.length !== labelBytes + authTagLength)
      throw tamperedError('invalid record');
    const decipher = createDecipheriv(algorithm, this.#receiveKey, nonceOf(this.#receivedRecords), {
      authTagLength,
    });
    decipher.setAAD(label).setAuthTag(seal.subarray(labelBytes));
    const bytes = decipher.update(encrypted);
    try {
      decipher.final();
    } catch {
      throw tamperedError(`record ${this.#receivedRecords} is not authentic`);
    }
    this.#receivedRecords += 1;
    return { kind, offset: label.readUIntBE(kindBytes, offsetBytes), bytes };
  }
}

/** The 12-byte GCM nonce: six zero bytes, then the number of the record. */
const nonceOf = (recordNumber: number): Buffer => {
  const nonce = Buffer.alloc(12);
  nonce.writeUIntBE(recordNumber, 6, 6);
  return nonce;
};
