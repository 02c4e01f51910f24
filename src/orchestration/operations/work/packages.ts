/** Stores data that is too large for an order, for the relays to fetch. */
import { createHash } from 'node:crypto';
import { resolveTo } from '../../../protocol/index.ts';
import { nodeNamesText, type StoredPackage } from '../../plans/model/index.ts';
import { packagePartKey } from '../../../protocol/keys/index.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import type { Targets } from '../nodes/targets.ts';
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

/** Encrypts the content for the nodes' certificates. Throws if it cannot, because any other key could be that of a server. */
export const encryptedPackage = async (
  { client, timeoutMs }: OperationContext,
  content: string,
  { nodes, known }: Targets,
): Promise<Package> => {
  // A relay publishes its `catalogKey` only if it may fetch packages.
  const ableNodes = new Set(known.flatMap(({ name, nodeRecord }) => (nodeRecord?.catalogKey ? name : [])));
  const unableNodes = new Set(nodes.filter((node) => !ableNodes.has(node)));
  if (unableNodes.size > 0)
    throw new OrchestrationError(
      'invalid_request',
      `cannot send encrypted content to ${nodeNamesText(unableNodes)}: the policies must allow the relay to get shared/futurestore/**, which it checks when it starts`,
    );
  if (client.sealPackage === undefined)
    throw new OrchestrationError(
      'invalid_request',
      'scripts, tasks and catalogs cannot be encrypted for their nodes through a relay: connect directly, with --profile',
    );
  return packageOf(await client.sealPackage(Buffer.from(content), nodes, { timeoutMs }));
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
