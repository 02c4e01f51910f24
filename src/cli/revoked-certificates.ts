/** Takes revoked certificates out of the store, so that nobody seals values for them any more. */
import { X509Certificate } from 'node:crypto';
import { certificateKey } from '../client/sealed/index.ts';
import { parsePrincipal, parseSerial } from '../protocol/scopes/index.ts';
import type { Principal } from '../protocol/scopes/index.ts';
import type { Future, Revocation } from '../protocol/index.ts';
import type { VerbClient } from './environment.ts';
import { hasErrorCode } from './member-changes.ts';
import { listAll } from './wait-facts.ts';

/** The realm is not in the certificate, but the node has written the future itself. Undefined if somebody else has. */
const nodeOf = ({ key, producer }: Future): Principal | undefined => {
  const principal = parsePrincipal(producer);
  return principal !== undefined && certificateKey(principal.name) === key ? principal : undefined;
};

/** Whether the revocation is for this certificate, apart from the realm. */
const isMeant = ({ key, value = new Uint8Array() }: Future, revocation: Revocation): boolean => {
  const [, node] = key.split('/');
  if (revocation.kind === 'principal') return revocation.name === node;
  if (revocation.kind === 'token') return false;
  try {
    const certificate = new X509Certificate(value);
    if (revocation.kind === 'certificate') return parseSerial(certificate.serialNumber) === revocation.serial;
    const { name, atMs } = revocation;
    return (name === undefined || name === node) && Date.parse(certificate.validFrom) < atMs;
  } catch {
    return false;
  }
};

/**
 * The revocation itself holds already. So this does nothing where the policies don't allow it. Returns the nodes that
 * the revocation would be for if it named their realm.
 */
export const forgetCertificates = async (
  client: VerbClient,
  revocation: Revocation,
  timeoutMs: number,
): Promise<readonly Principal[]> => {
  if (revocation.kind === 'token') return [];
  const ofOtherRealms: Principal[] = [];
  const pattern = certificateKey(revocation.kind === 'principal' ? revocation.name : '*');
  for (const future of await listAll(client, pattern, { timeoutMs, values: true })) {
    if (!isMeant(future, revocation)) continue;
    const node = nodeOf(future);
    if (node !== undefined && node.realm !== revocation.realm) {
      ofOtherRealms.push(node);
      continue;
    }
    const preconditions = { ifRevision: future.revision };
    try {
      await client.batch([{ kind: 'delete', key: future.key, preconditions }], { timeoutMs });
    } catch (error) {
      if (!['PERMISSION_DENIED', 'PRECONDITION_FAILED'].some((code) => hasErrorCode(error, code)))
        throw error;
    }
  }
  return ofOtherRealms;
};
