/**
 * Adapts the policies of a snapshot for the cluster that is restored from it. The policies accept only certificates from the
 * old cluster's authorities. The new cluster has its own authority, so the unchanged policies would refuse every new
 * certificate, even the administrator's.
 *
 * The policies group clients into realms. Each realm lists the certificate authorities (CAs) that it trusts in `tls.issuer`.
 */
import { X509Certificate } from 'node:crypto';
import { certificatesIn, hasKeyOf, serialOf, validityOf } from '../../../lib/certificates/index.ts';
import { FuturestoreError, limits } from '../../../protocol/index.ts';
import {
  administratorName,
  canonicalJson,
  compilePolicies,
  Revocations,
  type ClusterVerb,
  type PolicyDocument,
  type RealmDocument,
  type Revocation,
} from '../../../protocol/scopes/index.ts';
import { authoritiesMax } from '../identity/authorities.ts';

export interface SnapshotAccess {
  /** Undefined if no policies were applied: then the new cluster uses its policy file. */
  readonly document: PolicyDocument | undefined;
  readonly revocations: readonly Revocation[];
}

export interface NewCluster {
  readonly clusterId: string;
  /** The cluster from which the snapshot was saved. */
  readonly oldClusterId: string;
  /** The certificate (PEM) of the authority for agents and the administrator. */
  readonly authority: string;
  /** The administrator's certificate (PEM). */
  readonly administrator: string;
}

export interface AdmittedAdministrator {
  /** The changed policies; undefined if the policy file is used. */
  readonly document: PolicyDocument | undefined;
  /** The realm of certificates from the new authority. */
  readonly realm: string;
  /** Agents with certificates of the new authority get the same rights as before. */
  readonly realmHasAgentPolicies: boolean;
  /** One sentence for each change to the policies, for the operator. */
  readonly changes: readonly string[];
}

/** With these, the administrator can see the cluster and grant itself all other rights. */
const verbsNeeded: readonly ClusterVerb[] = ['cluster.status', 'acl.get', 'acl.change'];

/** The name of the agents' realm in the policy.yaml that init writes. */
const realmOfPolicyFile = 'agents';

/** Matches the subject of an authority that `init` made for agents, with the first eight digits of the cluster's id. */
const agentsAuthorityPattern = /^CN=Futurestore ([0-9a-f]{8}) agents CA$/;

const authoritiesOf = ({ tls }: RealmDocument): readonly X509Certificate[] =>
  certificatesIn(tls?.issuer ?? '');

/** The first eight digits of the ids of the clusters that created the realm's CAs. CAs that `init` did not create are skipped. */
const clusterIdPrefixes = (realm: RealmDocument): readonly string[] =>
  authoritiesOf(realm).flatMap(({ subject }) => agentsAuthorityPattern.exec(subject)?.[1] ?? []);

/** The realm that already accepts this authority: a restore can keep the authorities of the old cluster. */
const realmOfAuthority = ({ realms }: PolicyDocument, authority: string): string | undefined => {
  for (const [name, { tls }] of Object.entries(realms)) {
    if (hasKeyOf(tls?.issuer ?? '', authority)) return name;
  }
  return undefined;
};

/** The realm that accepts the old cluster's own CA. Failing that, the realm with a CA from `init`, if there is exactly one. */
const formerRealm = ({ realms }: PolicyDocument, oldClusterId: string): string | undefined => {
  const candidates = Object.entries(realms)
    .map(([name, realm]) => ({ name, prefixes: clusterIdPrefixes(realm) }))
    .filter(({ prefixes }) => prefixes.length > 0);
  const exactMatch = candidates.find(({ prefixes }) =>
    prefixes.some((prefix) => oldClusterId.startsWith(prefix)),
  );
  if (exactMatch !== undefined) return exactMatch.name;
  return candidates.length === 1 ? candidates[0]?.name : undefined;
};

/** Whether the new CA can join the realm. That CA issues no revocation list, and puts an agent's name only into the common name (CN). */
const canAddAuthority = (realm: RealmDocument | undefined): boolean =>
  realm?.tls !== undefined &&
  realm.tls.crl === undefined &&
  realm.tls.identity === 'cn' &&
  authoritiesOf(realm).length < authoritiesMax;

const withAuthority = (document: PolicyDocument, name: string, authority: string): PolicyDocument => {
  const realm = document.realms[name];
  if (realm?.tls === undefined) return document;
  const tls = { ...realm.tls, issuer: `${realm.tls.issuer.trimEnd()}\n${authority}` };
  return { ...document, realms: { ...document.realms, [name]: { ...realm, tls } } };
};

const withRealm = (document: PolicyDocument, name: string, issuer: string): PolicyDocument => ({
  ...document,
  realms: { ...document.realms, [name]: { tls: { issuer, identity: 'cn' } } },
});

const hasNeededRights = (document: PolicyDocument, realm: string): boolean => {
  const scope = compilePolicies(document).scopeFor({ realm, name: administratorName });
  // Cluster permissions have no key, hence ''.
  return verbsNeeded.every((verb) => scope.allows(verb, ''));
};

const isAdministratorRevoked = (
  revocations: readonly Revocation[],
  realm: string,
  { administrator }: NewCluster,
): boolean => {
  const leaf = new X509Certificate(administrator);
  const certificate = { serial: serialOf(leaf), issuedAtMs: validityOf(leaf).fromMs };
  const credential = { realm, name: administratorName, certificate };
  return new Revocations(revocations).find(credential) !== undefined;
};

/** The name of the policy or realm that a restore adds. */
const restoredName = ({ clusterId }: NewCluster): string => `restored-${clusterId.slice(0, 8)}`;

/** Policies in which `realm` trusts the new CA. The administrator may still lack rights there, or be revoked. */
interface Proposal extends AdmittedAdministrator {
  readonly document: PolicyDocument;
}

/** Yields the ways to make the policies trust the new CA, the best first. */
function* proposalsFor(document: PolicyDocument, cluster: NewCluster): Generator<Proposal> {
  // First choice: a realm that already trusts the new CA.
  const acceptingRealm = realmOfAuthority(document, cluster.authority);
  if (acceptingRealm !== undefined) {
    const identifiesByCn = document.realms[acceptingRealm]?.tls?.identity === 'cn';
    if (identifiesByCn) yield { document, realm: acceptingRealm, realmHasAgentPolicies: true, changes: [] };
    // No second realm can have the same CA, which rules out the other choices.
    return;
  }

  // Second choice: add the new CA to the realm that trusted the old one.
  const oldRealm = formerRealm(document, cluster.oldClusterId);
  if (oldRealm !== undefined && canAddAuthority(document.realms[oldRealm])) {
    yield {
      document: withAuthority(document, oldRealm, cluster.authority),
      realm: oldRealm,
      realmHasAgentPolicies: true,
      changes: [`the realm ${oldRealm} now also accepts certificates from the new CA`],
    };
  }

  // Last resort: a new realm, only for the administrator.
  const newRealm = restoredName(cluster);
  yield {
    document: withRealm(document, newRealm, cluster.authority),
    realm: newRealm,
    realmHasAgentPolicies: false,
    changes: [
      `added the realm ${newRealm} for certificates from the new CA, because no existing realm could admit the new administrator`,
    ],
  };
}

/** Adds a policy that grants the administrator `verbsNeeded`. */
const withGrant = (
  { document, realm, realmHasAgentPolicies, changes }: Proposal,
  policy: string,
): Proposal => ({
  document: {
    ...document,
    policies: { ...document.policies, [policy]: [{ allow: verbsNeeded }] },
    bindings: [...document.bindings, { realm, principal: administratorName, policies: [policy] }],
  },
  realm,
  realmHasAgentPolicies,
  changes: [
    ...changes,
    `added the policy ${policy}, which allows ${realm}:${administratorName} to view the cluster and change policies`,
  ],
});

const isUsable = ({ document, realm }: Proposal): boolean =>
  hasNeededRights(document, realm) &&
  Buffer.byteLength(canonicalJson(document)) <= limits.policyDocumentBytesMax;

/**
 * Changes the policies so that they admit the new administrator. Existing agents keep their certificates and rights.
 *
 * Deny rules and revocations are never removed. Throws CONFIGURATION_INVALID if the administrator would still be locked out.
 */
export const admitAdministrator = (access: SnapshotAccess, cluster: NewCluster): AdmittedAdministrator => {
  const { document, revocations } = access;
  if (document === undefined) {
    if (isAdministratorRevoked(revocations, realmOfPolicyFile, cluster)) throw lockedOutError();
    return { document, realm: realmOfPolicyFile, realmHasAgentPolicies: true, changes: [] };
  }
  for (const proposal of proposalsFor(document, cluster)) {
    if (isAdministratorRevoked(revocations, proposal.realm, cluster)) continue;
    if (isUsable(proposal)) return proposal;
    const proposalWithGrant = withGrant(proposal, restoredName(cluster));
    if (isUsable(proposalWithGrant)) return proposalWithGrant;
  }
  throw lockedOutError();
};

const lockedOutError = (): FuturestoreError =>
  new FuturestoreError(
    'CONFIGURATION_INVALID',
    'The policies or revocations of the snapshot would lock out the administrator of the new cluster: run the same command ' +
      'with --file-policies, which omits them, and apply policies with futurestore acl apply once the servers are running.',
  );
