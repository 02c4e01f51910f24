/** Stores data that is too large for an order, for the relays to fetch. */
import { createHash } from 'node:crypto';
import { FuturestoreError, resolveTo } from '../../../protocol/index.ts';
import { packagePartKey } from '../../plans/index.ts';
import type { CatalogKey, StoredPackage } from '../../plans/index.ts';
import { encryptCatalog } from '../../work/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { signatureValidForMs } from './signed-work.ts';

/** Well below the limit of a value, so that no server is busy for long with one of them. */
const partBytes = 512 * 1024;

export interface Package {
  /** What an order needs to find the package: its digest, and the number of its parts. */
  readonly place: StoredPackage;
  readonly parts: readonly Uint8Array[];
}

export const packageOf = (bytes: Uint8Array): Package => {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < bytes.length; at += partBytes) parts.push(bytes.subarray(at, at + partBytes));
  const digest = createHash('sha256').update(bytes).digest('hex');
  return { place: { digest, parts: parts.length }, parts };
};

/** Errors that mean unusable certificates, rather than an unreachable cluster. */
const certificateErrorCodes: ReadonlySet<string> = new Set([
  'SEALED',
  'CONFIGURATION_INVALID',
  'PERMISSION_DENIED',
]);

/**
 * Encrypts the content for the nodes' certificates. If those cannot be used, for example through a relay, it warns and falls back to
 * `keys`: the public keys from the node records, by node.
 */
export const encryptFor = async (
  context: OperationContext,
  content: string,
  keys: ReadonlyMap<string, CatalogKey>,
): Promise<Uint8Array> => {
  const { client, timeoutMs } = context;
  let reason = 'this command connects through a relay (use --profile to connect directly)';
  try {
    const sealed = await client.sealPackage?.(Buffer.from(content), [...keys.keys()], { timeoutMs });
    if (sealed !== undefined) return sealed;
  } catch (error) {
    if (!(error instanceof FuturestoreError) || !certificateErrorCodes.has(error.code)) throw error;
    reason = error.message;
  }
  warn(context, `an attacker who controls a server could read what is sent to the nodes, because ${reason}`);
  return encryptCatalog(content, keys);
};

/** Writes the package's parts to the store. By default they are kept for as long as a signature is valid. */
export const storePackage = async (
  { client, timeoutMs }: OperationContext,
  { place, parts }: Package,
  ttlMs = signatureValidForMs,
): Promise<void> => {
  for (const [number, value] of parts.entries()) {
    const operation = resolveTo(packagePartKey(place.digest, number), value, {
      contentType: 'application/octet-stream',
      supersede: true,
      ttlMs,
    });
    await client.batch([operation], { timeoutMs });
  }
};
