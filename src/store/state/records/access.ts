/**
 * The policies and revocations in the replicated state, and the log commands that change them.
 *
 * Until the first such command, only the gateways check permissions, each with its own policy file. From then on, every write is also
 * checked here, against the policies and revocations in force at its position in the log.
 *
 * A revocation that has ended has no effect here, but its record stays, because cluster time may be ahead. The gateways enforce it until its
 * end by the wall clock too. A stored state may lack such records, which changes no result.
 */
import { noBytes } from '../../../lib/values/index.ts';
import {
  limits,
  writeRefusal,
  type Failure,
  type Operation,
  type RevocationRecord,
} from '../../../protocol/index.ts';
import {
  PolicyError,
  Revocations,
  type Policies,
  type Revocation,
  type Scope,
  type ScopeLimits,
} from '../../../protocol/scopes/index.ts';
import { assert, unreachable } from '../assert.ts';
import { equalBytes } from '../bytes.ts';
import type { Access, AccessCommand, CommandResult, Subject } from '../types.ts';
import type { Counters } from './counters.ts';
import { CachedByVersion } from './derived.ts';
import { noPolicies, policiesOf, type AppliedPolicies, type PolicyTable } from './policies.ts';
import { revocationId, type RevocationTable } from './revocations.ts';

/** The permissions and quotas of a subject (a principal with its credential). Valid while `AccessControl.version` is `version`. */
export interface SubjectPermissions {
  readonly version: number;
  /** `undefined` if no policies were applied. Then the gateway's decision stands. */
  readonly scope: Scope | undefined;
  readonly limits: ScopeLimits | undefined;
  readonly revoked: boolean;
}

const failed = (code: Failure['code'], message: string): CommandResult => ({
  kind: 'failed',
  failure: { code, message },
});

export const accessRefused = (message: string): CommandResult => failed('ACCESS_REFUSED', message);

export class AccessControl {
  readonly #counters: Counters;
  readonly #policies: PolicyTable;
  readonly #revocations: RevocationTable;
  readonly #revocationIndex = new CachedByVersion(
    () => new Revocations(this.#inForce(this.#revocations.values()).map(({ revocation }) => revocation)),
  );
  /** The cluster time at which revocations last ended, and how often that has happened in this process. */
  #lastEndMs = 0;
  #endings = 0;
  /** When the next revocation ends. Infinity if none ends. */
  readonly #nextEndMs = new CachedByVersion(() => {
    let nextEndMs = Infinity;
    for (const { untilMs = Infinity } of this.#revocations.values())
      if (untilMs > this.#lastEndMs) nextEndMs = Math.min(nextEndMs, untilMs);
    return nextEndMs;
  });
  readonly #current = new CachedByVersion<Access>(() => ({
    version: this.version,
    revision: this.revision,
    document: this.#policies.current?.document ?? noBytes,
    policies: this.#policies.current?.policies,
    revocations: this.#inForce(this.#revocations.sorted),
    endedRevocations: this.#ended(),
  }));

  constructor(counters: Counters, policies: PolicyTable, revocations: RevocationTable) {
    this.#counters = counters;
    this.#policies = policies;
    this.#revocations = revocations;
  }

  /** Whether the log has ever had policies or revocations. From then on, writes are checked here. */
  get hasReplicatedRules(): boolean {
    return this.#policies.current !== undefined;
  }

  /** Identifies cached values: it grows with every change of policies or revocations. */
  get version(): number {
    return this.#policies.version + this.#revocations.version + this.#endings;
  }

  /** The store's revision at which the policies were applied. 0 if none were applied. */
  get revision(): number {
    return this.#policies.current?.revision ?? 0;
  }

  /** Whether a value counts against the quota of the principal that wrote it, instead of the one that declared the key. */
  get strictQuotas(): boolean {
    return this.#policies.current?.strictQuotas ?? false;
  }

  /** The policies and revocations in force. Returns the same object until they change. */
  get current(): Access {
    return this.#current.at(this.version);
  }

  // ---- checking ----

  /** `known` is an earlier result for the same subject, which is returned if it still holds. */
  permissionsOf(subject: Subject, known: SubjectPermissions | undefined): SubjectPermissions {
    if (known?.version === this.version) return known;
    const scope = this.#policies.current?.policies?.scopeFor(subject.principal);
    return {
      version: this.version,
      scope,
      limits: scope?.limits,
      revoked: this.#revocationIndex.at(this.version).find(subject.credential) !== undefined,
    };
  }

  /** Returns why the write is refused, or `undefined` if it is allowed. */
  refusal(
    judgement: SubjectPermissions,
    operations: readonly Operation[],
    principal: string,
  ): Failure | undefined {
    if (judgement.revoked) return revokedFailure(principal);
    if (judgement.scope === undefined) return undefined;
    return writeRefusal(operations, judgement.scope, principal)?.failure;
  }

  /** Returns why a change of the cluster is refused, or `undefined` if it is allowed. `by` is the requester, if the command names one. */
  refusalToChange(by: Subject | undefined, verb: 'acl.change' | 'member.change'): CommandResult | undefined {
    if (by === undefined) return undefined;
    const { scope, revoked } = this.permissionsOf(by, /* known */ undefined);
    const principal = `${by.principal.realm}:${by.principal.name}`;
    if (revoked) return { kind: 'failed', failure: revokedFailure(principal) };
    // These permissions are not about a key, so the key is empty.
    if (scope === undefined || scope.allows(verb, '')) return undefined;
    return failed('PERMISSION_DENIED', `${principal} may not ask for ${verb}: no policy allows it`);
  }

  // ---- changing ----

  /** A change gets the revision `counters.revision + 1`. The caller raises that counter afterwards. */
  change(command: AccessCommand): CommandResult {
    // Policies that are applied in a server's own shell need no permission.
    const isByServer = command.kind === 'acl_apply' && command.byServer === true;
    const refused = isByServer ? undefined : this.refusalToChange(command.by, 'acl.change');
    if (refused !== undefined) return refused;
    switch (command.kind) {
      case 'acl_apply':
        return this.#applyPolicies(command.document, command.ifRevision, command.strictQuotas ?? false);
      case 'acl_revoke':
        return this.#revoke(command.revocation, command.untilMs);
      case 'acl_restore':
        return this.#removeRevocation(command.revocation);
      default:
        return unreachable(command, 'a command about access');
    }
  }

  #applyPolicies(
    document: Uint8Array,
    ifRevision: number | undefined,
    enablesStrictQuotas: boolean,
  ): CommandResult {
    // Once quotas are strict they stay strict, even if a later command lacks the flag.
    const strictQuotas = enablesStrictQuotas || this.strictQuotas;
    // Check for an identical document before `ifRevision`, so that a client that repeats a successful request gets no conflict.
    const applied = this.#appliedPolicies;
    const isIdentical =
      applied !== undefined &&
      applied.strictQuotas === strictQuotas &&
      equalBytes(applied.document, document);
    if (isIdentical) return this.#unchangedResult;
    if (ifRevision !== undefined && ifRevision !== this.revision) {
      return failed(
        'PRECONDITION_FAILED',
        `the policies are at revision ${this.revision}, not ${ifRevision}: review what has changed, then retry`,
      );
    }
    if (document.length > limits.policyDocumentBytesMax)
      return failed('LIMIT_EXCEEDED', `the policies have ${document.length} bytes: make them smaller`);
    let policies: Policies;
    try {
      policies = policiesOf(document);
    } catch (error) {
      // All servers must give the same answer. The text of other errors can differ between versions of Node.
      const reason = error instanceof PolicyError ? error.message : 'not a policy document';
      return failed('CONFIGURATION_INVALID', `the policies are not valid: ${reason}`);
    }
    this.#policies.set({ revision: this.#counters.revision + 1, document, policies, strictQuotas });
    return this.#finishChange();
  }

  #revoke(revocation: Revocation, untilMs: number | undefined): CommandResult {
    const { timeMs, revision } = this.#counters;
    if (untilMs !== undefined && untilMs <= timeMs)
      return failed(
        'INVALID_ARGUMENT',
        'the revocation would already have expired: set a later end time, or none',
      );
    const existing = this.#findInForce(revocation);
    const requested = { revocation, untilMs };
    if (existing !== undefined && !strengthens(requested, existing)) return this.#unchangedResult;
    if (existing === undefined && this.#isFull) {
      return failed(
        'LIMIT_EXCEEDED',
        `there are ${limits.revocationsMax} revocations, which is the maximum: remove some, or revoke everything issued before a given time`,
      );
    }
    const merged = existing === undefined ? requested : mergeRevocations(requested, existing);
    this.#revocations.put({ ...merged, revision: revision + 1 });
    return this.#finishChange();
  }

  #removeRevocation(revocation: Revocation): CommandResult {
    const wasInForce = this.#findInForce(revocation) !== undefined;
    this.#revocations.delete(revocationId(revocation));
    return wasInForce ? this.#finishChange() : this.#unchangedResult;
  }

  #inForce(records: Iterable<RevocationRecord>): readonly RevocationRecord[] {
    return [...records].filter((record) => endOf(record) > this.#counters.timeMs);
  }

  /** The latest end first. */
  #ended(): readonly RevocationRecord[] {
    const ended = this.#revocations.sorted.filter((record) => endOf(record) <= this.#counters.timeMs);
    return ended.sort((a, b) => endOf(b) - endOf(a));
  }

  #findInForce(revocation: Revocation): RevocationRecord | undefined {
    const record = this.#revocations.get(revocationId(revocation));
    return record !== undefined && endOf(record) > this.#counters.timeMs ? record : undefined;
  }

  get #isFull(): boolean {
    const { revocationsMax } = limits;
    return (
      this.#revocations.size >= revocationsMax &&
      this.#inForce(this.#revocations.values()).length >= revocationsMax
    );
  }

  /** Notes that revocations have ended, and keeps only as many of those as can be in force at once. */
  expire(timeMs: number): void {
    if (timeMs < this.#nextEndMs.at(this.version)) return;
    this.#lastEndMs = timeMs;
    this.#endings += 1;
    for (const { revocation } of this.#ended().slice(limits.revocationsMax))
      this.#revocations.delete(revocationId(revocation));
  }

  /** Undefined if there are none, or only the empty record that `#finishChange` stores. */
  get #appliedPolicies(): AppliedPolicies | undefined {
    const current = this.#policies.current;
    return current?.policies === undefined ? undefined : current;
  }

  get #unchangedResult(): CommandResult {
    return { kind: 'access', revision: this.#counters.revision, unchanged: true };
  }

  #finishChange(): CommandResult {
    // If the first change is a revocation, store an empty policy record, because that record turns the checks on.
    if (!this.hasReplicatedRules) this.#policies.set(noPolicies);
    return { kind: 'access', revision: this.#counters.revision + 1, unchanged: false };
  }

  // ---- beginning another cluster with this state ----

  /** Drops policies and revocations, so that the new cluster uses its servers' policy files. */
  clear(): void {
    this.#policies.clear();
    this.#revocations.clear();
  }

  /** Replaces the policies that were applied. */
  replacePolicies(document: Uint8Array, revision: number): void {
    const applied = this.#appliedPolicies;
    assert(applied !== undefined, 'there are no policies to replace');
    this.#policies.set({ ...applied, revision, document, policies: policiesOf(document) });
  }
}

const revokedFailure = (principal: string): Failure => ({
  code: 'PERMISSION_DENIED',
  message: `the credential of ${principal} is revoked`,
});

type TimedRevocation = Pick<RevocationRecord, 'revocation' | 'untilMs'>;

const endOf = ({ untilMs = Infinity }: TimedRevocation): number => untilMs;

const endsLater = (requested: TimedRevocation, existing: TimedRevocation): boolean =>
  endOf(requested) > endOf(existing);

const coversMore = (requested: Revocation, existing: Revocation): boolean =>
  requested.kind === 'issued_before' && existing.kind === 'issued_before' && requested.atMs > existing.atMs;

const strengthens = (requested: TimedRevocation, existing: TimedRevocation): boolean =>
  endsLater(requested, existing) || coversMore(requested.revocation, existing.revocation);

/** Takes the later end and the later `issued_before`, so that revoking a credential again never weakens its revocation. */
const mergeRevocations = (requested: TimedRevocation, existing: TimedRevocation): TimedRevocation => ({
  revocation: coversMore(requested.revocation, existing.revocation)
    ? requested.revocation
    : existing.revocation,
  untilMs: endsLater(requested, existing) ? requested.untilMs : existing.untilMs,
});
