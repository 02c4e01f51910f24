/** Detects that one CA signs both servers and clients, as on a Puppet site. `futurestore init` creates a CA for each. */
import { certificatesIn, isIssuedBy } from '../lib/certificates/index.ts';
import type { PolicyDocument } from '../protocol/scopes/index.ts';

/** Whether the issuer of a realm is one of the CAs in `peersCa` (PEM), or was issued by one of them. */
export const sharesCaWithClients = (peersCa: string, { realms }: Pick<PolicyDocument, 'realms'>): boolean => {
  const authorities = certificatesIn(peersCa);
  return Object.values(realms)
    .flatMap(({ tls }) => certificatesIn(tls?.issuer ?? ''))
    .some((issuer) =>
      authorities.some(
        (authority) => issuer.publicKey.equals(authority.publicKey) || isIssuedBy(issuer, authority),
      ),
    );
};
