/** Policies that let each agent see only the keys below its own name. */
import { readFileSync } from 'node:fs';
import { parse } from 'yaml';
import type { Credentials } from '../../src/lib/issuing/index.ts';
import { policiesAtFirst } from '../../test/agents/plan.ts';
import type { PolicyDocument } from '../../test/agents/policy-model.ts';
import { applyPolicies } from '../../test/support/apply-policies.ts';
import type { ProcessCluster } from '../../test/support/process-cluster.ts';

/** Adds these policies to those of `init`. `authority` is the CA of the agents' certificates, and replaces an earlier one. */
export const giveScopes = async (cluster: ProcessCluster, authority: Credentials): Promise<void> => {
  const base = parse(readFileSync(cluster.path('policy.yaml'), 'utf8')) as PolicyDocument;
  await applyPolicies(cluster, policiesAtFirst(base, authority.certificate), 'agents.yaml');
};
