/** The policy documents of the simulated cluster. Every agent may do everything, except those that are restricted. */
import type { BindingDocument, PolicyDocument } from '../../src/protocol/scopes/index.ts';
import type { Restriction } from './plan.ts';

/** An agent's name contains its number, as if from a certificate. */
export const agentRealm = 'agents';
export const nameOf = (agent: number): string => `agent-${agent}`;

/** The operators, who change members and policies, have the numbers after the last agent. */
export const operatorOf = (agents: number): number => agents + 1;
export const accessOperatorOf = (agents: number): number => agents + 2;

/** The programs beside the agents (programs.ts) have the numbers after the operators. */
const programsMax = 11;

/** This program may only start the published plan. */
export const requesterNumber = 10;
export const publishedPlanName = 'deploy';

const everything = { allow: ['*'], on: '**' };

/**
 * Agents subscribe to and list `k/**`, or `k/1`, `k/2` and other single keys. So `few_keys` ends some subscriptions and
 * leaves others, and `without_one` takes away a single key.
 */
const policies: PolicyDocument['policies'] = {
  all: [everything],
  cluster: [
    { allow: ['cluster.status', 'cluster.drain', 'cluster.rebalance', 'member.list', 'member.change'] },
  ],
  access: [{ allow: ['acl.get', 'acl.change'] }],
  nothing: [],
  requester: [{ start: publishedPlanName }],
  reads: [{ allow: ['get', 'await', 'list', 'subscribe'], on: '**' }],
  writes: [{ allow: ['declare', 'resolve', 'reject', 'delete', 'touch'], on: '**' }],
  few_keys: [{ allow: ['*'], on: ['k/1', 'k/2', 'none/*'] }],
  without_one: [everything, { deny: ['*'], on: 'k/2' }],
  one_connection: [{ limit: { connections: 1 } }],
  few_pending: [everything, { limit: { pending: 2 } }],
  three_keys: [everything, { limit: { keys: 3 } }],
  little_stored: [everything, { limit: { stored: '100B' } }],
};

/** A document with a policy of this name cannot be used by any server, as if its revocation list were missing. */
export const unusablePolicy = 'unusable';

/** Everybody may save snapshots, too. */
export const withSnapshots = (document: PolicyDocument): PolicyDocument => ({
  ...document,
  policies: { ...document.policies, snapshots: [{ allow: ['snapshot.save'] }] },
  bindings: [...document.bindings, { realm: agentRealm, policies: ['snapshots'] }],
});

export const documentOf = (
  agents: number,
  restrictions: readonly (readonly [agent: number, restriction: Restriction])[],
  soleConnections = false,
): PolicyDocument => {
  const requester = accessOperatorOf(agents) + 1 + requesterNumber;
  const restricted = new Map<number, string>([...restrictions, [requester, 'requester']]);
  const numbers = Array.from({ length: accessOperatorOf(agents) + programsMax }, (_, at) => at + 1);
  const bindings = numbers.map((agent): BindingDocument => ({
    realm: agentRealm,
    principal: nameOf(agent),
    policies: [
      restricted.get(agent) ?? 'all',
      ...(soleConnections && agent <= agents ? ['one_connection'] : []),
    ],
  }));
  return {
    realms: { [agentRealm]: {} },
    policies,
    bindings: [
      ...bindings,
      { realm: agentRealm, policies: ['cluster'] },
      { realm: agentRealm, principal: nameOf(accessOperatorOf(agents)), policies: ['access'] },
    ],
  };
};
