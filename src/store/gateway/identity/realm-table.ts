/** Parses the realms of a policy document. A realm is a source of identities: the CAs that it trusts, a token issuer, or both. */
import { FuturestoreError } from '../../../protocol/index.ts';
import type { RealmDocument } from '../../../protocol/scopes/index.ts';
import { parseAuthorities, refuseSharedKeys } from './authorities.ts';
import type { PinnedAuthority } from './authorities.ts';
import type { RevocationLists } from './revocation-lists.ts';
import { TokenRealm } from './tokens.ts';

export type RealmDocuments = Readonly<Record<string, RealmDocument>>;

export interface Realm {
  readonly name: string;
  readonly document: RealmDocument;
  readonly authorities: readonly PinnedAuthority[];
  /** Verifies the realm's tokens. Undefined if it accepts none. */
  readonly token: TokenRealm | undefined;
  /** The version of the revocation list (CRL) file at the last attempt to read it. Initially 'unread'; undefined if the file is missing. */
  crlFileVersion: string | undefined;
  /** The last revocation lists that could be used. Only for realms that have lists. */
  revocationLists: RevocationLists | undefined;
  /** Why the last file could not be used. */
  crlProblem: string | undefined;
}

export type RealmTable = ReadonlyMap<string, Realm>;

/** Throws CONFIGURATION_INVALID if the realms cannot be used. Their revocation lists are read later. */
export const parseRealms = (documents: RealmDocuments): RealmTable => {
  const table = new Map<string, Realm>();
  for (const [name, document] of Object.entries(documents)) {
    const { tls, jwt } = document;
    table.set(name, {
      name,
      document,
      authorities: tls === undefined ? [] : parseAuthorities(name, tls.issuer),
      token: jwt === undefined ? undefined : new TokenRealm(name, jwt),
      crlFileVersion: 'unread',
      revocationLists: undefined,
      crlProblem: undefined,
    });
  }
  const realms = [...table.values()];
  refuseSharedKeys(realms.flatMap(({ authorities }) => authorities));
  refuseSharedIssuers(realms.flatMap(({ token }) => token ?? []));
  return table;
};

const refuseSharedIssuers = (realms: readonly TokenRealm[]): void => {
  for (const [index, realm] of realms.entries()) {
    const other = realms
      .slice(0, index)
      .find(({ issuer, audience }) => issuer === realm.issuer && audience === realm.audience);
    if (other === undefined) continue;
    throw new FuturestoreError(
      'CONFIGURATION_INVALID',
      `realms ${other.realm} and ${realm.realm} accept tokens from the same issuer for the same audience, so their principals cannot be told apart: give each realm its own audience`,
    );
  }
};
