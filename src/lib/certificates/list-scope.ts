/**
 * Which certificates a revocation list is for (RFC 5280, 5.2.5 and 6.3.3). A CA that splits its revocations gives each list an address,
 * and writes that address into the certificates. So a list that names an address is complete only for certificates that name it too.
 *
 *     in a list            name [0]?, only leaves [1]?, only CAs [2]?, only some reasons [3]?, indirect [4]?, only attributes [5]?
 *     in a certificate     for each address: name [0]?, only some reasons [1]?, another issuer [2]?
 *     name                 full names [0], or a name relative to the issuer [1]
 */
import type { CertificateExtension } from './certificate-parts.ts';
import { derElementAt, derElementsIn, derTags, firstChildOf } from './der.ts';
import type { DerElement } from './der.ts';

export interface ListScope {
  /** Each is a GeneralName as DER, in hex. Absent if the list names none. */
  readonly addresses?: readonly string[];
  readonly only?: 'leaves' | 'authorities';
  /** The restriction is not critical, so the list also serves the certificates that name no address. */
  readonly coversUnaddressed?: true;
}

const issuingDistributionPointOid = '2.5.29.28';
const distributionPointsOid = '2.5.29.31';
const deltaIndicatorOid = '2.5.29.27';
/** With these two, the CRL number and the authority's key identifier, a list stays complete. */
const understoodOids: ReadonlySet<string> = new Set([issuingDistributionPointOid, '2.5.29.20', '2.5.29.35']);

const onlyLeavesTag = 0x81;
const onlyAuthoritiesTag = 0x82;
const flagTags: ReadonlySet<number> = new Set([onlyLeavesTag, onlyAuthoritiesTag, 0x84, 0x85]);

/** Empty for a relative name, which therefore matches nothing. */
const addressesIn = (bytes: Buffer, name: DerElement): readonly string[] => {
  const fullNames = firstChildOf(bytes, name);
  if (fullNames.tag !== derTags.explicit0) return [];
  return Array.from(derElementsIn(bytes, fullNames), ({ begin, end }) => bytes.toString('hex', begin, end));
};

type ScopeOrProblem = ListScope | { readonly problem: string };

const scopeIn = (bytes: Buffer): ScopeOrProblem => {
  const scope: { -readonly [Key in keyof ListScope]: ListScope[Key] } = {};
  for (const field of derElementsIn(bytes, derElementAt(bytes, 0))) {
    const { tag } = field;
    if (flagTags.has(tag) && bytes[field.content] === 0) continue;
    if (tag === derTags.explicit0) scope.addresses = addressesIn(bytes, field);
    else if (tag === onlyLeavesTag) scope.only = 'leaves';
    else if (tag === onlyAuthoritiesTag && scope.only === undefined) scope.only = 'authorities';
    else return { problem: 'it is indirect, or limited to some reasons or kinds of certificate' };
  }
  return scope;
};

/** `problem`: why the list may lack revocations even of the certificates that it is for. A restriction applies whether it is critical or not. */
export const listScopeOf = (extensions: readonly CertificateExtension[]): ScopeOrProblem => {
  if (extensions.some(({ oid }) => oid === deltaIndicatorOid)) return { problem: 'it is a delta CRL' };
  const unknown = extensions.find(({ oid, critical }) => critical && !understoodOids.has(oid));
  if (unknown !== undefined) return { problem: `critical extension ${unknown.oid}` };
  const [point, second] = extensions.filter(({ oid }) => oid === issuingDistributionPointOid);
  if (second !== undefined) return { problem: 'it has two issuing distribution points' };
  try {
    if (point === undefined) return {};
    return { ...scopeIn(point.value), ...(!point.critical && { coversUnaddressed: true }) };
  } catch {
    return { problem: 'its issuing distribution point cannot be read' };
  }
};

/** The addresses at which a certificate's own issuer lists it, whatever the reason for its revocation. Empty if they cannot be read. */
export const listAddressesIn = (extensions: readonly CertificateExtension[]): readonly string[] => {
  const bytes = extensions.find(({ oid }) => oid === distributionPointsOid)?.value;
  if (bytes === undefined) return [];
  try {
    return [...derElementsIn(bytes, derElementAt(bytes, 0))].flatMap((point) => {
      const [name, ...restrictions] = derElementsIn(bytes, point);
      return name?.tag === derTags.explicit0 && restrictions.length === 0 ? addressesIn(bytes, name) : [];
    });
  } catch {
    return [];
  }
};
