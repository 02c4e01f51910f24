/**
 * What a run may do: what the current policies allow the identity that started it.
 *
 * A future records its writer in two ways: `producer` is just 'realm:name', and `author` is JSON that also has the token claims or
 * certificate extensions on which policies can depend. A stored future can lack the author.
 */
import { isLoop, type Step } from '../../plans/model/index.ts';
import { orderKey, rerunNodeKey } from '../../../protocol/keys/index.ts';
import type { RunFacts } from '../../plans/engine/index.ts';
import { denied, writeRefusal, type Failure, type Future, type Operation } from '../../../protocol/index.ts';
import {
  decodeAuthor,
  encodeAuthor,
  hasUnknownVariables,
  parsePrincipal,
  principalOf,
  scopeOf,
  type Author,
  type Credential,
  type KeyVerb,
  type Policies,
  type Principal,
  type Scope,
} from '../../../protocol/scopes/index.ts';
import { turnAtWorkKey, turnGrantedKey, turnKey, turnPlanKey } from '../../../protocol/waiting/index.ts';

/** The identity whose permissions a write has: an author's JSON, or a node's plain 'realm:name'. */
export type Actor = string;

/** The identity of a future's writer. Use this, not `producer`, for a run or a schedule: a deny rule may depend on the author's claims. */
export const actorOf = ({ author, producer }: Pick<Future, 'author' | 'producer'>): Actor => {
  if (author !== undefined) return author;
  // Treat the producer as an author whose claims are unknown. An invalid producer is passed on, and `rightsOf` refuses it.
  const principal = parsePrincipal(producer);
  return principal === undefined ? producer : encodeAuthor(principal);
};

export interface Rights {
  /** 'realm:name'. */
  readonly name: string;
  /** The same identity, parsed and with the variables that policies use. */
  readonly subject: Principal;
  /** What the policies allow this identity. */
  readonly scope: Scope;
  /** Advice to append to the message of a refusal. Usually empty. */
  readonly hint: string;
}

const unknownClaimsHint =
  ". This run or schedule was stored without its author's claims or certificate extensions, or a claim does not have the form that the realm's vars expect, so all deny rules that depend on them apply and such allow rules do not: start the run or add the schedule again";

const nameOf = ({ realm, name }: Principal): string => `${realm}:${name}`;

/** An actor is either an author encoded as JSON or 'realm:name'. Realm names contain no braces. */
const authorIn = (actor: Actor): Author | undefined =>
  actor.startsWith('{') ? decodeAuthor(actor) : undefined;

/** The certificate or token with which the actor wrote a run or a schedule, if it was recorded. */
export const recordedCredentialOf = (actor: Actor): Credential | undefined => {
  const author = authorIn(actor);
  return author?.credential && { realm: author.realm, name: author.name, ...author.credential };
};

/** Undefined if the actor is not a valid identity. */
export const rightsOf = (policies: Policies, actor: Actor): Rights | undefined => {
  const author = authorIn(actor);
  if (author !== undefined) {
    const subject = principalOf(policies, author);
    const hint = hasUnknownVariables(policies, author) ? unknownClaimsHint : '';
    return { name: nameOf(subject), subject, scope: scopeOf(policies, author), hint };
  }
  const subject = parsePrincipal(actor);
  if (subject === undefined) return undefined;
  return { name: nameOf(subject), subject, scope: policies.scopeFor(subject), hint: '' };
};

/**
 * Returns the principal to write as, or the refusal. The orchestrator must check its own writes, because they bypass the gateways, which
 * enforce the policy file for clients.
 */
export const authorizeWrite = (
  policies: Policies,
  actor: Actor,
  operations: readonly Operation[],
): { readonly subject: Principal } | { readonly failure: Failure } => {
  const rights = rightsOf(policies, actor);
  if (rights === undefined)
    return { failure: { code: 'PERMISSION_DENIED', message: `${actor} is not a valid principal` } };
  const { name, subject, scope, hint } = rights;
  const failure = writeRefusal(operations, scope, name)?.failure;
  if (failure === undefined) return { subject };
  return {
    failure: failure.code === 'PERMISSION_DENIED' ? { ...failure, message: failure.message + hint } : failure,
  };
};

/**
 * Whether the principal ('realm:name') may learn that the key exists. Its claims are not known here, so an allow rule that depends on
 * a claim is ignored, and such a deny rule applies.
 */
export const canSeeKey = (policies: Policies, principal: string, key: string): boolean => {
  const subject = parsePrincipal(principal);
  if (subject === undefined) return false;
  const scope = scopeOf(policies, subject);
  return scope.allows('list', key) || scope.allows('get', key) || scope.allows('await', key);
};

/** The writes with which a run requests, holds and releases a turn (a cluster-wide semaphore) for a node. */
const turnPermissions = (node: string, turn: string): readonly (readonly [KeyVerb, string])[] => [
  ['resolve', turnKey(node, turn)],
  ['resolve', turnPlanKey(node, turn)],
  ['declare', turnGrantedKey(node, turn)],
  ['delete', turnGrantedKey(node, turn)],
  ['reject', turnAtWorkKey(node, turn)],
];

const refusalMessage = ({ name, hint }: Rights, verb: KeyVerb, key: string): string =>
  denied(verb, key, name).failure.message + hint;

const firstTurnRefusal = (rights: Rights, steps: readonly Step[]): string | undefined => {
  for (const { turn, noop, targets } of steps) {
    if (turn === undefined || noop) continue;
    for (const node of targets)
      for (const [verb, key] of turnPermissions(node, turn.name))
        if (!rights.scope.allows(verb, key)) return refusalMessage(rights, verb, key);
  }
  return undefined;
};

/** Checks only each node's first order. `STEP.1` is the order for a step's first attempt. */
const firstOrderRefusal = (rights: Rights, runId: string, steps: readonly Step[]): string | undefined => {
  const mayOrderAllNodes = rights.scope.allowsPattern('resolve', orderKey('*', runId, '*'));
  if (mayOrderAllNodes) return undefined;
  const checkedNodes = new Set<string>();
  for (const { name, targets } of steps)
    for (const node of targets) {
      if (checkedNodes.has(node)) continue;
      const key = orderKey(node, runId, `${name}.1`);
      if (!rights.scope.allows('resolve', key)) return refusalMessage(rights, 'resolve', key);
      checkedNodes.add(node);
    }
  return undefined;
};

/** A wait for reruns reports the status of its consumers, which needs the permission of `futurestore reruns`. */
const rerunWaitRefusal = (rights: Rights, steps: readonly Step[]): string | undefined => {
  const pattern = rerunNodeKey('*');
  const waits = steps.some(({ work }) => work.kind === 'reruns');
  return waits && !rights.scope.allowsPattern('list', pattern)
    ? refusalMessage(rights, 'list', pattern)
    : undefined;
};

/**
 * The refusal message for the first turn that the run may not take, or the first order that it may not issue. This is checked before the run
 * starts, so that it does not fail in the middle.
 */
export const missingRight = (
  policies: Policies,
  actor: Actor,
  { run, id }: Pick<RunFacts, 'run' | 'id'>,
): string | undefined => {
  const rights = rightsOf(policies, actor);
  // `authorizeWrite` refuses every write of an invalid actor anyway.
  if (rights === undefined) return undefined;
  const skipped = new Set(run.skip);
  // A loop's own step has no orders. Its nodes may be only arguments of the steps inside it.
  const steps = run.plan.steps.filter(
    (step) => !isLoop(step) && !skipped.has(step.name) && !skipped.has(step.iteration?.loop ?? ''),
  );
  // A noop run takes no turns.
  const turnRefusal = run.noop ? undefined : firstTurnRefusal(rights, steps);
  return turnRefusal ?? firstOrderRefusal(rights, id, steps) ?? rerunWaitRefusal(rights, steps);
};
