/**
 * Finds out who an agent is, by a certificate, a token, or both, in two steps. Proving verifies a signature, which is slow and happens
 * once. Judging checks the resulting `Proof` against the current realms and revocation lists, and gives a verdict: an identity or a
 * refusal. If realms or lists change, only judging is repeated.
 *
 * A realm is a source of identities: the CAs that it trusts (pins), a token issuer, or both. A principal's or token's `lists` are
 * multi-valued claims, such as groups.
 */
import type { X509Certificate } from 'node:crypto';
import { isIssuedBy } from '../../../lib/certificates/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import { closeCodes } from '../../../protocol/index.ts';
import type { Operation } from '../../../protocol/index.ts';
import {
  canonicalJson,
  recordedClaims,
  encodeAuthor,
  keepsCredential,
} from '../../../protocol/scopes/index.ts';
import { readCertificate } from './certificates.ts';
import { identityOf } from './proof-identity.ts';
import { proofRefusal } from './proof-refusals.ts';
import type { CrlFreshness } from './proof-refusals.ts';
import { parseRealms } from './realm-table.ts';
import type { Realm, RealmDocuments, RealmTable } from './realm-table.ts';
import { newerOfEach, readRevocationLists } from './revocation-lists.ts';
import { tokenIssuer } from './tokens.ts';
import type { ProvenToken } from './tokens.ts';
import { refused, withPrincipal } from './verdicts.ts';
import type { Identity, IdentityVerdict, Proof, ProvenCertificate, RefusedIdentity } from './verdicts.ts';
import type { FileReader } from '../watched-files.ts';

export type { Identity, IdentityVerdict, Proof, ProvenCertificate, RefusedIdentity } from './verdicts.ts';

export type Proved<T> = { readonly ok: true; readonly proved: T } | RefusedIdentity;

/** A revocation list that is enforced. It stays so if its file is replaced by one that cannot be used. */
export interface ListInUse {
  readonly realm: string;
  /** The name of its CA. */
  readonly name: string;
  /** Milliseconds since 1970. */
  readonly fromMs: number;
  readonly untilMs: number;
}

interface IdentityLogger {
  info(fields: object, message: string): void;
  error(fields: object, message: string): void;
}

/**
 * How many verified certificates are remembered, which takes about 10 MB. Verifying a signature takes time, and when a server
 * dies, all of its agents come at once. Only certificates that a pinned authority has signed are remembered.
 */
const provedCacheMax = 20_000;

/** Judges certificates and tokens by the realms of a policy document. */
export class Realms {
  readonly #files: FileReader;
  readonly #logger: IdentityLogger;
  readonly #onVersionChanged: () => void;
  #table: RealmTable;
  #version = 1;
  /** Verified certificates by their SHA-256. Cleared when the realms change. */
  readonly #provedByFingerprint = new Map<string, Proved<ProvenCertificate>>();
  /** The tail of the queue in `#serially`. Reloads run one at a time, so that the newest one wins. */
  #lastQueuedStep: Promise<unknown> = Promise.resolve();

  /**
   * Throws CONFIGURATION_INVALID if certificates or keys cannot be used, or two realms share an issuer. A realm with
   * a revocation list accepts no certificate before `reloadRevocationLists` has read the list. `changed` is called when `version` has
   * changed.
   */
  constructor(
    documents: RealmDocuments,
    files: FileReader,
    logger: IdentityLogger,
    changed: () => void = () => undefined,
  ) {
    this.#files = files;
    this.#logger = logger;
    this.#onVersionChanged = changed;
    this.#table = parseRealms(documents);
  }

  /** Changes whenever all identities must be judged again. */
  get version(): number {
    return this.#version;
  }

  /** The certificates of all realms, for TLS. */
  get authorities(): string[] {
    return [...this.#table.values()].flatMap((realm) =>
      realm.authorities.map(({ certificate }) => certificate.toString()),
    );
  }

  get revocationLists(): readonly ListInUse[] {
    return [...this.#table.values()].flatMap(({ name: realm, revocationLists }) =>
      Array.from(revocationLists?.values() ?? [], ({ name, fromMs, untilMs }) => ({
        realm,
        name,
        fromMs,
        untilMs,
      })),
    );
  }

  /** Whether an agent without a certificate can be identified by a token. */
  get takesTokens(): boolean {
    return [...this.#table.values()].some(({ token }) => token !== undefined);
  }

  /**
   * Replaces the realms. Rejects with CONFIGURATION_INVALID if they cannot be used, and keeps the old ones. `wallMs`:
   * milliseconds since 1970.
   */
  replace(documents: RealmDocuments, wallMs: number): Promise<void> {
    return this.#serially(async () => {
      const table = parseRealms(documents);
      for (const realm of table.values()) {
        const before = this.#table.get(realm.name);
        // The old lists of the same authorities stay valid, in case the file cannot be read now.
        if (before !== undefined && hasSameCrlSettings(realm, before))
          realm.revocationLists = before.revocationLists;
        await this.#readRevocationLists(realm, wallMs);
      }
      this.#table = table;
      this.#provedByFingerprint.clear();
      this.#raiseVersion();
    });
  }

  /**
   * Reads the revocation lists whose files have changed. Never rejects: problems are logged, and `judge` takes them
   * into account.
   */
  reloadRevocationLists(wallMs: number): Promise<void> {
    return this.#serially(async () => {
      for (const realm of this.#table.values()) {
        const path = realm.document.tls?.crl;
        if (path === undefined) continue;
        const fileVersion = this.#files.version(path);
        // A file that could not be used is tried each time, because its problem may be its date or its permissions.
        if (fileVersion === realm.crlFileVersion && realm.crlProblem === undefined) continue;
        await this.#readRevocationLists(realm, wallMs);
      }
    });
  }

  /**
   * Verifies a certificate whose key the client has proved to have. To be called after every handshake, resumed ones
   * too. Returns undefined if no authority of any realm has signed it.
   */
  prove(leaf: X509Certificate): Proved<ProvenCertificate> | undefined {
    const cached = this.#provedByFingerprint.get(leaf.fingerprint256);
    if (cached !== undefined) return cached;
    const proved = this.#proveUncached(leaf);
    if (proved === undefined) return undefined;
    const [oldest] = this.#provedByFingerprint.keys();
    if (this.#provedByFingerprint.size >= provedCacheMax && oldest !== undefined)
      this.#provedByFingerprint.delete(oldest);
    this.#provedByFingerprint.set(leaf.fingerprint256, proved);
    return proved;
  }

  #proveUncached(leaf: X509Certificate): Proved<ProvenCertificate> | undefined {
    for (const realm of this.#table.values()) {
      const issuer = realm.authorities.find(({ certificate }) => isIssuedBy(leaf, certificate));
      if (issuer === undefined) continue;
      const read = readCertificate(leaf, realm.document.tls?.identity ?? 'cn');
      if (!read.ok) return refused(read.problem);
      return { ok: true, proved: { ...read.facts, realm: realm.name, issuer: issuer.fingerprint } };
    }
    return undefined;
  }

  /** Verifies a token with the keys of its issuer's realm. That takes half a millisecond of processor time. */
  async proveToken(token: string, wallMs: number): Promise<Proved<ProvenToken>> {
    const claimed = tokenIssuer(token);
    if (claimed === undefined) return refused('the token is not a JWT with an issuer (iss): get a new one');
    for (const { token: verifier } of this.#table.values()) {
      if (verifier === undefined) continue;
      if (verifier.issuer !== claimed.issuer || !claimed.audiences.includes(verifier.audience)) continue;
      const verdict = await verifier.verify(token, wallMs);
      if (verdict.ok) return { ok: true, proved: verdict.token };
      const { problem, expired, name } = verdict;
      const refusal = refused(
        problem,
        expired ? closeCodes.authenticationExpired : closeCodes.unauthenticated,
      );
      return name === undefined ? refusal : withPrincipal({ realm: verifier.realm, name }, refusal);
    }
    return refused('no realm accepts tokens from this issuer for this audience: check iss and aud');
  }

  /**
   * Checks a proof against the current realms. `any_age` is for connected agents: an expired revocation list keeps new agents out, but does
   * not disconnect the others.
   */
  judge(proof: Proof, wallMs: number, crlFreshness: CrlFreshness): IdentityVerdict {
    // If there are both, `proofRefusal` checks that they name the same principal.
    const subject = proof.certificate ?? proof.token;
    if (subject === undefined)
      return refused('the client has neither a certificate nor a token: connect with one of them');
    const realm = this.#table.get(subject.realm);
    if (realm === undefined) {
      const problem = "the client's realm no longer exists: get a certificate or a token for another realm";
      return withPrincipal(subject, refused(problem));
    }
    const refusal = proofRefusal(realm, proof, wallMs, crlFreshness);
    if (refusal !== undefined) return withPrincipal(subject, refusal);
    return { ok: true, identity: identityOf(realm, subject.name, proof) };
  }

  /** For a connected agent. Verifies no signature again. Returns the same object if nothing has changed. */
  judgeAgain(identity: Identity, wallMs: number): IdentityVerdict {
    const verdict = this.judge(identity.proof, wallMs, 'any_age');
    if (!verdict.ok) return verdict;
    const same =
      verdict.identity.expiresAtMs === identity.expiresAtMs &&
      sameVariables(verdict.identity.principal.variables, identity.principal.variables) &&
      canonicalJson(verdict.identity.principal.lists ?? {}) === canonicalJson(identity.principal.lists ?? {});
    return same ? { ok: true, identity } : verdict;
  }

  #raiseVersion(): void {
    this.#version += 1;
    this.#onVersionChanged();
  }

  async #readRevocationLists(realm: Realm, wallMs: number): Promise<void> {
    const path = realm.document.tls?.crl;
    if (path === undefined) return;
    const fileVersion = this.#files.version(path);
    try {
      const text = this.#files.read(path);
      const read = await readRevocationLists({ text, source: path, authorities: realm.authorities, wallMs });
      realm.revocationLists = newerOfEach(read, realm.revocationLists);
      realm.crlProblem = undefined;
      realm.crlFileVersion = fileVersion;
      // During `replace`, the realm is not in the table yet, and `replace` raises the version itself.
      if (this.#table.get(realm.name) === realm) this.#raiseVersion();
      this.#logger.info({ realm: realm.name, file: path }, 'loaded a revocation list');
    } catch (error) {
      const problem = errorMessage(error);
      realm.crlFileVersion = fileVersion;
      if (problem === realm.crlProblem) return;
      realm.crlProblem = problem;
      const kept = realm.revocationLists !== undefined;
      this.#logger.error(
        { realm: realm.name, file: path, problem, kept },
        kept
          ? 'a new revocation list cannot be used: the previous one stays in effect until it expires'
          : 'a revocation list cannot be used: all certificates of its realm are refused',
      );
    }
  }

  #serially(step: () => Promise<void>): Promise<void> {
    const done = this.#lastQueuedStep.then(step);
    this.#lastQueuedStep = done.catch(() => undefined);
    return done;
  }
}

export const principalText = ({ principal }: Identity): string => `${principal.realm}:${principal.name}`;

/** What the store keeps of the identity that writes a plan run or a schedule. */
export const authorOf = (
  { credential: { realm, name, ...credential }, proof }: Identity,
  operations: readonly Operation[] = [],
): string =>
  encodeAuthor({
    realm,
    name,
    attributes: {
      ...recordedClaims(proof.token?.claims),
      extensions: Object.fromEntries(proof.certificate?.extensions ?? []),
    },
    ...(operations.some(({ key }) => keepsCredential(key)) && { credential }),
  });

const sameVariables = (
  a: Readonly<Record<string, string>> | undefined,
  b: Readonly<Record<string, string>> | undefined,
): boolean => {
  const names = Object.keys(a ?? {});
  return names.length === Object.keys(b ?? {}).length && names.every((name) => a?.[name] === b?.[name]);
};

/** Throws CONFIGURATION_INVALID if a server could not use these realms. Reads no revocation lists. */
export const checkRealms = (documents: RealmDocuments): void => void parseRealms(documents);

const hasSameCrlSettings = (a: Realm, b: Realm): boolean =>
  a.document.tls?.crl === b.document.tls?.crl && a.document.tls?.issuer === b.document.tls?.issuer;
