/**
 * Fetches and decrypts packages: the catalogs, scripts and sensitive parameters of orders, stored so that only their nodes can read them.
 *
 * A package is encrypted for the nodes' certificates. A client of 0.5 that cannot verify them uses the catalog key instead: a key pair
 * that the relay generates, and whose public half it publishes in its node record.
 */
import { createPrivateKey, generateKeyPairSync, randomBytes } from 'node:crypto';
import type { GeneralJWE } from 'jose';
import { decrypt, isEncryptedFor } from '../../client/sealed/index.ts';
import { sentBytesMax } from '../../orchestration/plans/records/index.ts';
import type { CatalogKey, OrderResult, StoredPackage } from '../../orchestration/plans/model/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { packagePartKey } from '../../protocol/keys/index.ts';
import type { StateDirectory } from '../state-directory.ts';
import type { Host } from '../host.ts';
import { KeptPackages } from './kept-packages.ts';
import type { PackagedPart } from './order-check.ts';
import { fetchPackage, runPreparation } from './packages.ts';
import type { PreparationLimits, PackageStore } from './packages.ts';

interface PackageClient extends PackageStore {
  openPackage(bytes: Uint8Array, bytesMax: number): Promise<Uint8Array | undefined>;
}

/** For each part of an order (a catalog, a script or a task), its plain text or a reference to its package. */
type OrderContents = ReadonlyMap<PackagedPart, string | StoredPackage>;

const keyName = 'catalog-key';

export class NodePackages {
  readonly #state: StateDirectory;
  readonly #uplink: { readonly client: PackageClient };
  readonly #localCopies: KeptPackages;
  #key: Promise<CatalogKey> | undefined;

  constructor(options: {
    readonly state: StateDirectory;
    readonly host: Host;
    readonly uplink: { readonly client: PackageClient };
  }) {
    this.#state = options.state;
    this.#uplink = options.uplink;
    this.#localCopies = new KeptPackages(options.state.directory, options.host);
  }

  /** Whether `contents` consists of one or more packages, each of which the node has a copy of. */
  hasCopiesOf(contents: OrderContents): boolean {
    return (
      contents.size > 0 &&
      [...contents.values()].every((one) => typeof one !== 'string' && this.#localCopies.has(one))
    );
  }

  removeOld(): void {
    this.#localCopies.removeOld();
  }

  /**
   * The public key to publish in the node record. Undefined if the policies don't let this relay fetch packages.
   */
  async publicKey(signal: AbortSignal): Promise<CatalogKey | undefined> {
    try {
      // Reads an arbitrary package key, only to test the permission.
      await this.#uplink.client.get(packagePartKey('any', 0), { signal });
    } catch (error) {
      if (error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED') return undefined;
      throw error;
    }
    // A JWK without `d` is the public key.
    const { d: _, ...key } = await this.#privateKey();
    return key;
  }

  /** Fetches and decrypts `contents` into `texts`. Returns undefined on success, and otherwise the order's final result. */
  read(
    contents: OrderContents,
    texts: Map<PackagedPart, string>,
    limits: PreparationLimits,
  ): Promise<OrderResult | undefined> {
    // `runPreparation` turns an error, a timeout or a cancellation into a result. The callback returns false if the order was cancelled.
    return runPreparation(limits, async (signal) => {
      const { isWanted } = limits;
      for (const [part, content] of contents) {
        if (typeof content === 'string') {
          texts.set(part, content);
          continue;
        }
        const name = part.kind === 'catalog' ? 'the catalog' : part.name;
        // Catalogs are always signed by an operator, so their size is not limited.
        const bytesMax = part.kind === 'catalog' ? Infinity : sentBytesMax;
        const localCopy = this.#localCopies.read(content);
        // Encryption adds a third to the size, and an entry for each recipient node.
        const fetchLimits = { signal, isWanted, bytesMax: 2 * bytesMax };
        const encrypted = localCopy ?? (await fetchPackage(this.#uplink.client, content, name, fetchLimits));
        // The order was cancelled during the fetch.
        if (encrypted === undefined) return false;
        texts.set(part, Buffer.from(await this.#decrypt(encrypted, name, bytesMax)).toString());
        // Keep a copy for reruns. Signed work needs none, because it is never repeated.
        if (localCopy === undefined && part.signed === undefined) this.#localCopies.write(content, encrypted);
      }
      return isWanted();
    });
  }

  /** Tries the key of the node's certificate, and then the catalog key. `name` is for messages. */
  async #decrypt(encrypted: Uint8Array, name: string, bytesMax: number): Promise<Uint8Array> {
    const openedWithCertificate = await this.#uplink.client.openPackage(encrypted, bytesMax);
    if (openedWithCertificate !== undefined) return openedWithCertificate;
    const jwe = JSON.parse(Buffer.from(encrypted).toString()) as GeneralJWE;
    const { kid = '', ...jwk } = await this.#privateKey();
    const catalogKey = { id: kid, key: createPrivateKey({ key: jwk, format: 'jwk' }) };
    if (isEncryptedFor(jwe, catalogKey)) return decrypt(jwe, catalogKey, bytesMax);
    throw new FuturestoreError(
      'NO_VALUE',
      `${name} is encrypted for another relay, or for an earlier key or state directory of this one: send the order again`,
    );
  }

  #privateKey(): Promise<CatalogKey> {
    return (this.#key ??= this.#readOrMakeKey());
  }

  async #readOrMakeKey(): Promise<CatalogKey> {
    const stored = (await this.#state.read(keyName)) as CatalogKey | undefined;
    if (stored !== undefined) return stored;
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const generated = {
      ...(privateKey.export({ format: 'jwk' }) as Record<string, string>),
      kid: randomBytes(8).toString('hex'),
    } as CatalogKey;
    this.#state.put(keyName, generated);
    await this.#state.synced();
    return generated;
  }
}
