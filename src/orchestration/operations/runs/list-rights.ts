/** Which runs a user may list. The servers log each denied request, so a requester's ordinary start should cause none. */
import { planRunKey } from '../../../protocol/keys/index.ts';
import { ownScope, parsePrincipal, type OwnPolicies } from '../../../protocol/scopes/index.ts';
import type { OperationContext } from '../context.ts';
import { plansNamedIn } from '../publications/known-publications.ts';

export interface ListRights {
  /** The plans whose runs to list, or only `*`. */
  readonly plans: readonly string[];
  readonly mayList: (pattern: string) => boolean;
}

/** Where the rights are unknown, as through a relay, the servers decide. */
const unknownRights: ListRights = { plans: ['*'], mayList: () => true };

export const listRights = async (
  { client, timeoutMs }: OperationContext,
  plan: string,
): Promise<ListRights> => {
  const rights = await client.rights?.({ timeoutMs });
  const principal = parsePrincipal(client.state.server?.principal ?? '');
  if (rights === undefined || rights.document.length === 0 || principal === undefined) return unknownRights;
  const document = JSON.parse(new TextDecoder().decode(rights.document)) as OwnPolicies;
  const scope = ownScope(document, principal);
  const mayList = (pattern: string): boolean => scope.allowsPattern('list', pattern);
  const mayListRuns = (name: string): boolean => mayList(planRunKey(name, '*'));
  if (mayListRuns('*')) return { plans: ['*'], mayList };
  return { plans: [...new Set([plan, ...plansNamedIn(document)])].filter(mayListRuns), mayList };
};
