/**
 * The policies and revocations that a gateway enforces: the policy file's, until the cluster has its own. Also validates a new policy
 * document before it is proposed.
 */
import { FuturestoreError, parseJson } from '../../../protocol/index.ts';
import {
  canonicalJson,
  checkBindingNames,
  compilePolicies,
  PolicyError,
  Revocations,
  wideBindingProblems,
  type Policies,
  type PolicyDocument,
  type PolicyProblem,
  type RealmDocument,
  type Scope,
} from '../../../protocol/scopes/index.ts';
import type { GatewayEvent } from '../../server/index.ts';
import { Realms, type Identity } from '../identity/identity.ts';
import { checkPolicyDocument } from './policy-form.ts';

type AccessEvent = Extract<GatewayEvent, { readonly kind: 'access' }>;

/** The same object as long as nothing changes. */
export interface AccessInForce {
  readonly policies: Policies;
  readonly revocations: Revocations;
  /** Those that also apply by cluster time. The others apply only by this server's clock, which may be late. */
  readonly certainRevocations: Revocations;
  /** 0 if nothing has come from the cluster. */
  readonly revision: number;
  /** Whether the policies are those of the cluster. */
  readonly replicated: boolean;
}

export const accessOfFile = (policies: Policies): AccessInForce => ({
  policies,
  revocations: new Revocations([]),
  certainRevocations: new Revocations([]),
  revision: 0,
  replicated: false,
});

/** The access after the event. The document compiles, because the store has already compiled it. */
export const accessAfter = (before: AccessInForce, event: AccessEvent): AccessInForce => {
  const { document, revision, endedCount = 0 } = event;
  const revocations = new Revocations(event.revocations);
  const certainRevocations =
    endedCount === 0 ? revocations : new Revocations(event.revocations.slice(0, -endedCount));
  // The cluster has no policies of its own yet.
  if (document === undefined) return { ...before, revocations, certainRevocations, revision };
  const previousDocument = before.policies.document;
  // If only revocations have changed, the document is the same object, and half a megabyte need not be compared.
  const isUnchanged =
    before.replicated &&
    (previousDocument === document || canonicalJson(previousDocument) === canonicalJson(document));
  return {
    policies: isUnchanged ? before.policies : compilePolicies(document),
    revocations,
    certainRevocations,
    revision,
    replicated: true,
  };
};

const noFiles = {
  version: () => undefined,
  read: (path: string) => {
    throw new Error(`${path} must not be read while checking policies`);
  },
};
const silentLogger = { info() {}, error() {} };

/** Removes the paths of revocation lists from the realms, because each server reads its own files. */
const withoutCrlPaths = (
  realms: Readonly<Record<string, RealmDocument>>,
): Readonly<Record<string, RealmDocument>> =>
  Object.fromEntries(
    Object.entries(realms).map(([name, realm]) => {
      if (realm.tls === undefined) return [name, realm];
      const { crl: _crl, ...tls } = realm.tls;
      return [name, { ...realm, tls }];
    }),
  );

/** Changing policies also needs acl.get, because `futurestore acl apply` reads them first. */
const policyVerbs = ['acl.change', 'acl.get'] as const;

/** A permission that the client needs to change policies, and that it would lose with the new ones. */
export const lostPolicyVerb = (
  scopeNow: Scope | undefined,
  scopeAfter: Scope | undefined,
): string | undefined => {
  const noKey = '';
  return policyVerbs.find(
    (verb) => scopeNow?.allows(verb, noKey) === true && scopeAfter?.allows(verb, noKey) !== true,
  );
};

export interface CheckedDocument {
  /** As canonical JSON. */
  readonly document: Uint8Array;
  /** What the author of the change may do afterwards. Undefined: the author's credential would be refused. */
  readonly scope: Scope | undefined;
  /** The bindings that would newly make a whole realm administrators. */
  readonly wideBindings: readonly PolicyProblem[];
}

/** Throws CONFIGURATION_INVALID if the document is invalid, or has certificates or keys that cannot be used. */
export const checkDocument = (
  bytes: Uint8Array,
  inForce: PolicyDocument,
  author: Identity,
  wallMs: number,
): CheckedDocument => {
  let data: unknown;
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    // Parsed twice: `parseJson` refuses duplicate keys, of which JSON.parse would silently take the last.
    parseJson(text, { depthMax: 100, valuesMax: Infinity });
    data = JSON.parse(text);
  } catch (cause) {
    const why = cause instanceof Error ? `: ${cause.message}` : '';
    throw invalid(`it is not valid JSON${why}`, cause);
  }
  const document = checkPolicyDocument(data, 'to be applied');
  let policies: Policies;
  try {
    policies = compilePolicies(document);
    checkBindingNames(document);
  } catch (error) {
    if (error instanceof PolicyError) throw invalid(error.message, error);
    throw error;
  }
  // Check the author's credential against the new realms. 'any_age' ignores the age of revocation lists, and none are loaded here.
  const realms = new Realms(withoutCrlPaths(document.realms), noFiles, silentLogger);
  const verdict = realms.judge(author.proof, wallMs, 'any_age');
  const scope = verdict.ok ? policies.scopeFor(verdict.identity.principal) : undefined;
  return {
    document: Buffer.from(canonicalJson(document)),
    scope,
    wideBindings: wideBindingProblems(document, inForce),
  };
};

const invalid = (problem: string, cause: unknown): FuturestoreError =>
  new FuturestoreError('CONFIGURATION_INVALID', `The policy document is not valid: ${problem}`, { cause });
