/**
 * Seals values for their readers, and opens those that were sealed for this client.
 *
 * To seal is to encrypt, and to open is to decrypt. The ciphertext is bound to a key and a generation, so a producer must predict which
 * generation its write will get.
 *
 * The stored value is an envelope. Its label is a readable, authenticated header with the key, the generation, the readers' names, and a
 * mark: a keyed hash by which the producer recognises its own value.
 */
import { createHmac, createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto';
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError, limits, sealedContentType } from '../../protocol/index.ts';
import type { Future, Operation, OperationResult, Preconditions } from '../../protocol/index.ts';
import { namesIn } from './certificates.ts';
import type { Trust } from './certificates.ts';
import {
  decrypt,
  encrypt,
  isEncryptedFor,
  keyIdOf,
  makeEnvelope,
  readEnvelope,
  readersText,
} from './envelopes.ts';
import type { GeneralJwe, Label, OwnKey, Reader } from './envelopes.ts';
import { findReaders } from './readers.ts';
import type { CertificateSource } from './readers.ts';

/** A client's credentials. They are loaded for each use, since certificates are renewed. */
export interface SealCredentials {
  /** PEM; absent for a client that has only a token. */
  readonly cert?: string;
  readonly key?: string;
  /** Called only when sealing. */
  readonly trust: () => Trust;
}

export type Resolve = Extract<Operation, { readonly kind: 'resolve' }>;

/** Access to the store, through a client or a relay. It must return futures as stored, without opening them. */
export interface SealPort extends CertificateSource {
  write(operation: Operation): Promise<OperationResult>;
  /** New generations start above this number. */
  restoreFloor?(): Promise<number>;
}

export interface SealedResult extends OperationResult {
  /** The names of the readers. */
  readonly sealedFor: readonly string[];
}

interface OwnIdentity extends OwnKey {
  readonly names: readonly string[];
  /** Known only to this client. It is the key for `Label.mark`. */
  readonly secret: Uint8Array;
}

/** The deadline of a key that is declared before sealing, so that a producer that dies does not leave it pending for ever. */
const declarationDeadlineMs = 60_000;
/** Each retry requires that another client has changed the key meanwhile. */
const attemptsMax = 10;

export class Seals {
  readonly #credentials: () => SealCredentials;
  #cache: { readonly certAndKey: string; readonly identity: OwnIdentity } | undefined;

  constructor(credentials: () => SealCredentials) {
    this.#credentials = credentials;
  }

  /** Whether anything can be sealed for this client. */
  get canOpen(): boolean {
    return this.#identity() !== undefined;
  }

  /** The secret with which this client proves to a node that it sent an order, to read its private streams. Needs a certificate. */
  get callerSecret(): Uint8Array | undefined {
    const identity = this.#identity();
    return identity && createHmac('sha256', identity.secret).update('caller key of streams').digest();
  }

  /** Returns the future with its value decrypted. If that is not possible, `sealed.problem` says why. */
  async open(future: Future): Promise<Future> {
    const { key, generation, value, producer } = future;
    if (future.contentType !== sealedContentType || value === undefined) return future;
    // Don't trust the server's `sensitive` flag: a false one would let the plaintext reach a listing or a disk.
    const stored = { ...future, sensitive: true };
    const envelope = readEnvelope(value);
    const unopened = (problem: string): Future => ({
      ...stored,
      sealed: { for: envelope?.label.for ?? [], problem: `${key} ${problem}` },
    });
    const advice = `ask ${producer} to publish it again`;
    if (envelope === undefined) return unopened(`has a damaged sealed value: ${advice}`);
    const { label, jwe } = envelope;
    const identity = this.#identity();
    const sealedForText = `is sealed for ${readersText(label.for)}`;
    if (identity === undefined)
      return unopened(`${sealedForText}, and this client has no certificate: use a profile that has one`);
    if (!isEncryptedFor(jwe, identity)) {
      const listedName = identity.names.find((name) => label.for.includes(name));
      if (listedName !== undefined)
        return unopened(`${sealedForText}, but for an earlier key of ${listedName}: ${advice}`);
      const ownName = identity.names[0] ?? 'this client';
      return unopened(`${sealedForText}, and not for ${ownName}: add it to the readers, and ${advice}`);
    }
    if (label.key !== key || label.generation !== generation)
      return unopened(
        `has a value that was sealed for generation ${label.generation} of ${label.key}, but is stored in generation ${generation}: the value was moved, so ${advice}`,
      );
    try {
      const opened = await decrypt(jwe, identity);
      return { ...stored, value: opened, contentType: label.cty, sealed: { for: label.for } };
    } catch {
      return unopened(`has a sealed value that has been tampered with: ${advice}`);
    }
  }

  /**
   * Resolves a key with a value that only these readers can open. The same value for the same readers changes nothing. `selectors`: node
   * names, or certificate extensions such as role=web.
   *
   * Each attempt reads the key, seals the value for the generation that the write should get, and writes it if the key is unchanged. There
   * are two reasons for another attempt:
   * - Another client changed the key first, so the write failed.
   * - The write succeeded, but in an unexpected generation. No reader can open such a misplaced value, so it must be superseded.
   */
  async resolve(operation: Resolve, selectors: readonly string[], port: SealPort): Promise<SealedResult> {
    const readers = await findReaders(selectors, this.#credentials().trust(), port);
    const sealedFor = readers.map(({ name }) => name);
    const { key, preconditions } = operation;
    let misplacedWrite: OperationResult | undefined;
    for (let attempt = 1; ; attempt += 1) {
      try {
        const existing = await port.get(key);
        // A misplaced value that has since been replaced or deleted needs no repair.
        if (misplacedWrite !== undefined && existing?.revision !== misplacedWrite.revision)
          return { ...misplacedWrite, sealedFor };
        const isRepair = misplacedWrite !== undefined;

        let current: KeyState | undefined = existing;
        if (current === undefined) {
          // The size is checked first, so that an oversized value leaves no pending key behind.
          if (mayBeTooLong(operation, readers)) await this.#refuseIfTooLong(operation, readers);
          current = await declareToLearnGeneration(operation, port);
        }

        const isUnchanged = this.#hasSameValueAndReaders(current, operation, readers);
        const expectedGeneration = isUnchanged
          ? current.generation
          : await generationOfNewValue(current, port);
        // Sealing again would give different bytes, which the store would treat as a new value.
        const reusableEnvelope = isUnchanged ? current.value : undefined;
        const envelope = reusableEnvelope ?? (await this.#seal(operation, expectedGeneration, readers));

        // After our own declaration or misplaced write, the caller's preconditions have been checked, and may no longer hold.
        const hasWrittenKey = existing === undefined || isRepair;
        const result: OperationResult = await port.write({
          ...operation,
          value: envelope,
          contentType: sealedContentType,
          sensitive: true,
          supersede: operation.supersede || isRepair,
          preconditions: hasWrittenKey
            ? { ifRevision: current.revision }
            : withRevision(preconditions, current.revision),
        });
        if (result.generation === expectedGeneration) return { ...result, sealedFor };
        misplacedWrite = result;
      } catch (error) {
        if (!isLostRace(error, preconditions) || attempt === attemptsMax) throw error;
      }
    }
  }

  /** Encrypts data that belongs to no key and can be larger than a value, such as a catalog or a script. */
  async sealPackage(
    content: Uint8Array,
    names: readonly string[],
    source: CertificateSource,
  ): Promise<Uint8Array> {
    const readers = await findReaders(names, this.#credentials().trust(), source, Infinity);
    return Buffer.from(JSON.stringify(await encrypt(content, readers, /* label */ {}, /* compress */ true)));
  }

  /** Undefined if it is not for this client. */
  async openPackage(bytes: Uint8Array, bytesMax: number): Promise<Uint8Array | undefined> {
    const identity = this.#identity();
    try {
      const jwe = JSON.parse(Buffer.from(bytes).toString()) as GeneralJwe;
      return identity !== undefined && isEncryptedFor(jwe, identity)
        ? await decrypt(jwe, identity, bytesMax)
        : undefined;
    } catch (error) {
      // The parser's message would quote the bytes.
      const why = error instanceof SyntaxError ? 'it is not JSON' : errorMessage(error);
      throw new FuturestoreError(
        'SEALED',
        `the package cannot be opened (${why}): pass the unchanged result of sealPackage`,
      );
    }
  }

  /** Whether `resolve` would change nothing. */
  async isResolved(operation: Resolve, selectors: readonly string[], port: SealPort): Promise<boolean> {
    const readers = await findReaders(selectors, this.#credentials().trust(), port);
    const current = await port.get(operation.key);
    return current !== undefined && this.#hasSameValueAndReaders(current, operation, readers);
  }

  #hasSameValueAndReaders(current: KeyState, operation: Resolve, readers: readonly Reader[]): boolean {
    if (current.state !== 'resolved' || current.contentType !== sealedContentType) return false;
    const label = current.value && readEnvelope(current.value)?.label;
    return label?.mark !== undefined && label.mark === this.#markOf(operation, current.generation, readers);
  }

  /** Seals the value with the longest possible generation number, only to see whether that throws VALUE_TOO_LARGE. */
  #refuseIfTooLong(operation: Resolve, readers: readonly Reader[]): Promise<unknown> {
    return this.#seal(operation, Number.MAX_SAFE_INTEGER, readers);
  }

  async #seal(operation: Resolve, generation: number, readers: readonly Reader[]): Promise<Uint8Array> {
    const { key, value, contentType } = operation;
    const mark = this.#markOf(operation, generation, readers);
    const names = readers.map(({ name }) => name);
    const label: Label = {
      key,
      generation,
      for: names,
      cty: contentType,
      ...(mark !== undefined && { mark }),
    };
    const sealed = await makeEnvelope(value, readers, label);
    if (sealed.length <= limits.valueBytesMax) return sealed;
    const message = `${key} has ${value.length} bytes, or ${sealed.length} when sealed (readers: ${readers.length}), which exceeds the limit of ${limits.valueBytesMax}: shorten the value, or split the readers across several keys`;
    throw new FuturestoreError('VALUE_TOO_LARGE', message);
  }

  /**
   * A keyed hash of the value, key, generation and readers. Without this client's private key it reveals nothing, not even whether
   * two generations have the same value.
   */
  #markOf(
    { key, value, contentType }: Resolve,
    generation: number,
    readers: readonly Reader[],
  ): string | undefined {
    const identity = this.#identity();
    if (identity === undefined) return undefined;
    const context = [key, generation, contentType, readers.map((one) => [one.name, keyIdOf(one.key)])];
    return createHmac('sha256', identity.secret)
      .update(`${JSON.stringify(context)}\n`)
      .update(value)
      .digest('base64url');
  }

  #identity(): OwnIdentity | undefined {
    const { cert, key: pem } = this.#credentials();
    if (cert === undefined || pem === undefined) return undefined;
    const certAndKey = cert + pem;
    if (this.#cache?.certAndKey !== certAndKey) {
      const key = createPrivateKey(pem);
      const secret = createHmac('sha256', key.export({ type: 'pkcs8', format: 'der' }))
        .update('futurestore: marks of sealed values')
        .digest();
      const names = namesIn(new X509Certificate(cert));
      this.#cache = {
        certAndKey,
        identity: { key, id: keyIdOf(createPublicKey(key)), names, secret },
      };
    }
    return this.#cache.identity;
  }
}

/** An upper bound on the size of the label, and of one recipient entry. */
const headerBytesMax = 4096;

/** A cheap estimate. The exact size is known only after sealing, which is slow with many readers. */
const mayBeTooLong = ({ value }: Resolve, readers: readonly Reader[]): boolean =>
  2 * value.length + (readers.length + 1) * headerBytesMax > limits.valueBytesMax;

type KeyState = Pick<Future, 'state' | 'generation' | 'revision' | 'contentType' | 'value'>;

const generationOfNewValue = async ({ state, generation }: KeyState, port: SealPort): Promise<number> =>
  Math.max(state === 'pending' ? generation : generation + 1, ((await port.restoreFloor?.()) ?? 0) + 1);

/** Whether another client changed the key first. That is certain only if the failed precondition cannot have been the caller's. */
const isLostRace = (error: unknown, callerPreconditions: Preconditions): boolean =>
  error instanceof FuturestoreError &&
  error.code === 'PRECONDITION_FAILED' &&
  Object.keys(callerPreconditions).length === 0;

/** Adds an existing key's revision to the caller's conditions. `ifAbsent` cannot be combined with it, and fails for that key anyway. */
const withRevision = (conditions: Preconditions, ifRevision: number): Preconditions =>
  conditions.ifAbsent === true ? conditions : { ifRevision, ...conditions };

/** Declares an absent key, under the caller's preconditions. Its generation cannot be predicted, because it may have had earlier ones. */
const declareToLearnGeneration = async (
  { key, preconditions }: Resolve,
  port: SealPort,
): Promise<KeyState> => {
  const { generation, revision } = await port.write({
    kind: 'declare',
    key,
    preconditions: Object.keys(preconditions).length > 0 ? preconditions : { ifAbsent: true },
    renew: false,
    tied: true,
    deadlineMs: declarationDeadlineMs,
  });
  return { state: 'pending', generation, revision, contentType: '' };
};
