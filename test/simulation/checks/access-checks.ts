/**
 * Checks that policies and revocations are obeyed. Keeps every version of them, by revision. A write is judged by the version
 * at its place in the log. Data that a gateway sends are judged by the last version that the gateway was notified of, or by
 * the version at the revision of the data, if that is newer.
 */
import { orchestratorName } from '../../../src/protocol/events/index.ts';
import type { ReceivedServerFrame } from '../../../src/protocol/index.ts';
import {
  compilePolicies,
  keyVerbs,
  type KeyVerb,
  type Policies,
  type PolicyDocument,
  type Scope,
  type ScopeLimits,
} from '../../../src/protocol/scopes/index.ts';
import type { Command, CommandResult, Subject } from '../../../src/store/state/index.ts';
import { unusablePolicy } from '../agent-policies.ts';
import { violated } from './violation.ts';

type Principal = Subject['principal'];
type Write = Extract<Command, { readonly kind: 'write' }>;

const fullName = ({ realm, name }: Principal): string => `${realm}:${name}`;

const principalOf = (fullName: string): Principal => {
  const [realm = '', name = ''] = fullName.split(':');
  return { realm, name };
};

/** The policies and revocations that apply from a revision on. */
class AccessVersion {
  readonly revision: number;
  /** undefined if no policies were applied. The servers' policy files then allow everything. */
  readonly policies: Policies | undefined;
  /** The revoked principals, by `fullName`. */
  readonly revoked: ReadonlySet<string>;
  readonly #scopes = new Map<string, Scope>();

  constructor(revision: number, policies: Policies | undefined, revoked: ReadonlySet<string>) {
    this.revision = revision;
    this.policies = policies;
    this.revoked = revoked;
  }

  scopeOf(principal: Principal): Scope | undefined {
    const name = fullName(principal);
    let scope = this.#scopes.get(name);
    if (scope === undefined && this.policies !== undefined) {
      scope = this.policies.scopeFor(principal);
      this.#scopes.set(name, scope);
    }
    return scope;
  }

  allows(principal: Principal, verb: KeyVerb, key: string): boolean {
    if (this.revoked.has(fullName(principal))) return false;
    return this.scopeOf(principal)?.allows(verb, key) ?? true;
  }

  restricts(principal: Principal): boolean {
    if (this.revoked.has(fullName(principal))) return true;
    const scope = this.scopeOf(principal);
    if (scope === undefined) return false;
    return keyVerbs.some((verb) => !scope.allowsPattern(verb, '**'));
  }

  hasQuotas(principal: Principal): boolean {
    const limits = this.scopeOf(principal)?.limits;
    return limits !== undefined && Math.min(limits.pending, limits.keys, limits.storedBytes) !== Infinity;
  }
}

/** A server that sends something to a principal. */
export interface Sending {
  /** For example 'server 3' for member 3. */
  readonly server: string;
  /** The revision of the last change of access that the server's gateway was notified of; 0 if none. */
  readonly toldRevision: number;
  readonly to: Principal;
}

export class AccessChecks {
  readonly #versions: AccessVersion[] = [new AccessVersion(0, undefined, new Set())];
  /** For each session of the orchestrator: the principal for whom it was last opened. */
  readonly #actors = new Map<string, Principal | undefined>();

  /** Whether access was ever changed through the cluster. */
  get active(): boolean {
    return this.#versions.length > 1;
  }

  #asOf(revision: number): AccessVersion {
    const found = this.#versions.findLast((version) => version.revision <= revision);
    return found ?? violated('access', `there is no revision ${revision}`);
  }

  get #current(): AccessVersion {
    return this.#asOf(Infinity);
  }

  // ---- the log ----

  /** Call it for every command of the log. */
  applied(command: Command, result: CommandResult | undefined): void {
    if (command.kind === 'session_open' && command.principal === orchestratorName)
      this.#actors.set(command.session, command.subject?.principal);
    if (result?.kind !== 'access' || result.unchanged) return;
    const { policies, revoked } = this.#current;
    const { revision } = result;
    switch (command.kind) {
      case 'acl_apply': {
        const document = JSON.parse(Buffer.from(command.document).toString()) as PolicyDocument;
        if (unusablePolicy in document.policies)
          violated('usable policies', `the policies of revision ${revision} cannot be used by any server`);
        this.#versions.push(new AccessVersion(revision, compilePolicies(document), revoked));
        return;
      }
      case 'acl_revoke':
      case 'acl_restore': {
        const { revocation } = command;
        if (revocation.kind !== 'principal')
          return violated('access', `the simulation never revokes a ${revocation.kind}`);
        const next = new Set(revoked);
        if (command.kind === 'acl_revoke') next.add(fullName(revocation));
        else next.delete(fullName(revocation));
        this.#versions.push(new AccessVersion(revision, policies, next));
        return;
      }
      default:
        violated('access', `a ${command.kind} was answered as a change of access`);
    }
  }

  /** A write was executed for the first time. `applied` has been called for everything before it in the log. */
  judged(write: Write, result: CommandResult): void {
    if (!this.active) return;
    const { principal, operations } = write;
    const version = this.#current;
    const by = this.#actorOf(write);
    // A gateway has denied it, by the last policies that it was notified of.
    if (write.refusal !== undefined) {
      if (write.refusal.code !== 'PERMISSION_DENIED' || this.wasRestricted(by)) return;
      violated('writes are allowed', `${principal} was denied a write, but has never been restricted`);
    }
    const forbidden = operations.find(({ kind, key }) => !version.allows(by, kind, key));
    const refused = result.kind === 'failed' && result.failure.code === 'PERMISSION_DENIED';
    if (refused === (forbidden !== undefined)) return;
    const what = operations.map(({ kind, key }) => `${kind} ${key}`).join(', ');
    const outcome = refused ? 'refused' : 'not refused';
    violated(
      'writes are allowed',
      `${principal} was ${outcome} ${what}, against the access rules of revision ${version.revision}`,
    );
  }

  /** Whose permissions apply. The orchestrator has none of its own, and writes with those of a user or a node. */
  #actorOf({ session, principal }: Write): Principal {
    return this.#actors.get(session) ?? principalOf(principal);
  }

  // ---- what is sent ----

  /** A gateway writes a frame to a socket, or a frame that had to wait there leaves the server. */
  sent(sending: Sending, { answers, pushes, streams = [] }: ReceivedServerFrame): void {
    this.#notRevoked(sending);
    // Odd numbers are those of the opener. The simulated policies treat all orders alike.
    if (streams.some((packet) => packet.kind === 'data' && packet.stream % 2 === 1))
      this.#shown(sending, 'get', 'nodes/any/orders/any/any/result', sending.toldRevision);
    for (const { body } of answers) {
      if (body.kind === 'got' && body.future !== undefined)
        this.#shown(sending, 'get', body.future.key, body.revision);
      else if (body.kind === 'listed')
        for (const { key, value } of body.futures) {
          this.#shown(sending, 'list', key, body.revision);
          if (value !== undefined) this.#shown(sending, 'get', key, body.revision);
        }
      else if (body.kind === 'awaited')
        for (const { key, revision } of body.futures) this.#shown(sending, 'await', key, revision);
    }
    this.#pushed(sending, pushes);
  }

  #notRevoked({ server, toldRevision, to }: Sending): void {
    if (!this.#asOf(toldRevision).revoked.has(fullName(to))) return;
    violated('the revoked are closed', `${server} sends to ${fullName(to)}, revoked at ${toldRevision}`);
  }

  #pushed(sending: Sending, pushes: ReceivedServerFrame['pushes']): void {
    for (const { changes } of pushes) {
      for (const change of changes) {
        const { key, revision } = change.kind === 'future' ? change.future : change;
        this.#shown(sending, 'subscribe', key, revision);
      }
    }
  }

  #shown({ server, toldRevision, to }: Sending, verb: KeyVerb, key: string, revision: number): void {
    const version = this.#asOf(Math.max(toldRevision, revision));
    if (version.allows(to, verb, key)) return;
    violated(
      'shown to whom it may be',
      `${server} shows ${key} (${verb}) at revision ${revision} to ${fullName(to)}, which is forbidden ` +
        `since revision ${version.revision}; the server knew the access rules of revision ${toldRevision}`,
    );
  }

  /** A gateway has kept this connection open after it was notified of a change of access. */
  kept({ server, toldRevision, to }: Sending): void {
    if (!this.#asOf(toldRevision).revoked.has(fullName(to))) return;
    violated('the revoked are closed', `${server} keeps a connection of ${fullName(to)} open`);
  }

  // ---- which refusals are justified ----

  /** Whether the principal was restricted at any time so far, so that requests may have been refused. */
  wasRestricted(principal: Principal): boolean {
    return this.#versions.some((version) => version.restricts(principal));
  }

  wasRevoked(principal: Principal): boolean {
    return this.#versions.some(({ revoked }) => revoked.has(fullName(principal)));
  }

  /** Whether there is anything that the principal may not do, or not without limit. */
  isRestricted(principal: Principal): boolean {
    return this.#current.restricts(principal) || this.#current.hasQuotas(principal);
  }

  /** The present limits for a write; undefined if no policies were applied. */
  limitsOf(write: Write): ScopeLimits | undefined {
    return this.#current.scopeOf(this.#actorOf(write))?.limits;
  }

  isRevoked(principal: Principal): boolean {
    return this.#current.revoked.has(fullName(principal));
  }

  /** All members have applied the whole log, so each of their gateways must use the latest access rules. */
  converged(gateways: Iterable<Pick<Sending, 'server' | 'toldRevision'>>): void {
    const { revision } = this.#current;
    for (const { server, toldRevision } of gateways) {
      const known = this.#asOf(toldRevision).revision;
      if (known !== revision)
        violated(
          'same access',
          `${server} uses the access rules of revision ${known}, the latest are of ${revision}`,
        );
    }
  }
}
