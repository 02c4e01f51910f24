/** Encrypts a package with the keys in the node records, as a command of 0.5 does if it cannot verify the nodes' certificates. */
import { createPublicKey } from 'node:crypto';
import { encrypt } from '../../src/client/sealed/index.ts';
import type { CatalogKey } from '../../src/orchestration/plans/model/index.ts';

/** `keys` has each node's public key as a JWK, by node name. */
export const encryptCatalog = async (
  catalog: string,
  keys: ReadonlyMap<string, CatalogKey>,
): Promise<Uint8Array> => {
  const readers = [...keys].map(([name, { kid = '', ...jwk }]) => ({
    name,
    id: kid,
    key: createPublicKey({ key: jwk, format: 'jwk' }),
  }));
  const encrypted = await encrypt(Buffer.from(catalog), readers, /* label */ {}, /* compress */ true);
  return Buffer.from(JSON.stringify(encrypted));
};
