/**
 * Warns about approvals that the current policies let nobody give. They are not refused, because the policies may be applied later.
 *
 * A step's approval rule names users and roles, and how many people must approve. A role is a policy, which bindings give to users.
 */
import { answerKey } from '../../../protocol/keys/index.ts';
import { compilePolicies, parsePrincipal } from '../../../protocol/scopes/index.ts';
import type { PolicyDocument } from '../../../protocol/scopes/index.ts';
import {
  eligibleText,
  nodeNamesText as abbreviatedList,
  approvalRuleOf,
  type ApprovalRule,
  type Step,
} from '../../plans/model/index.ts';
import { personOf } from '../../plans/engine/index.ts';
import { warn } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { ifAllowed } from '../reads.ts';

interface Approval {
  readonly plan: string;
  readonly step: string;
  readonly rule: ApprovalRule;
}

const roleProblem = (role: string, { policies, bindings }: PolicyDocument): string | undefined => {
  if (!Object.hasOwn(policies, role))
    return `there is no role ${role} (the roles are ${abbreviatedList(new Set(Object.keys(policies)))})`;
  const isBound = bindings.some((binding) => binding.policies.includes(role));
  return isBound ? undefined : `nobody has the role ${role}`;
};

const userProblem = (
  user: string,
  { plan, step }: Approval,
  document: PolicyDocument,
): string | undefined => {
  const { realm = '', name = '' } = parsePrincipal(user) ?? {};
  if (!Object.hasOwn(document.realms, realm))
    return `${user} cannot log in, because there is no realm ${realm}`;
  const realmBindings = document.bindings.filter(
    (binding) => binding.realm === undefined || binding.realm === realm,
  );
  // A binding with `where` depends on claims, which are unknown until the user logs in. So assume that the user may answer.
  if (realmBindings.some((binding) => binding.where !== undefined)) return undefined;
  // The run ids of a published plan end with `@PLAN`.
  const sampleRunId = `run@${plan}`;
  const mayAnswer = compilePolicies(document)
    .scopeFor({ realm, name })
    .allows('resolve', answerKey(plan, sampleRunId, step, user));
  return mayAnswer ? undefined : `${user} has no permission to answer`;
};

/** Reports that fewer people may answer than must approve. That can be known only if all approvers are listed by name. */
const countProblem = (
  { users, roles, count }: ApprovalRule,
  { bindings }: PolicyDocument,
): string | undefined => {
  const roleBindings = bindings.filter(({ policies }) => policies.some((policy) => roles.includes(policy)));
  const principals = [...users];
  for (const { realm = '', principal } of roleBindings) {
    // A binding that names no principal can match any number of users.
    if (principal === undefined) return undefined;
    principals.push(`${realm}:${principal}`);
  }
  // One person can have several principals, such as one in each realm.
  const people = new Set(principals.map(personOf)).size;
  // `roleProblem` already reports roles that nobody has.
  if (people === 0) return undefined;
  return people < count ? `it needs ${count} people, but only ${people} may answer` : undefined;
};

const warningFor = (approval: Approval, document: PolicyDocument | undefined): string | undefined => {
  const { plan, step, rule } = approval;
  if (document === undefined)
    return `cannot check that ${eligibleText(rule)} can approve step ${step} of ${plan}: that needs policies from futurestore acl apply, and permission for futurestore acl get`;
  const problems = [
    ...rule.roles.map((role) => roleProblem(role, document)),
    ...rule.users.map((user) => userProblem(user, approval, document)),
    countProblem(rule, document),
  ].filter((problem) => problem !== undefined);
  return problems.length === 0
    ? undefined
    : `step ${step} of ${plan} may never be approved: ${problems.join('; ')}. Correct the plan or the policies`;
};

/** The distinct approvals that name users or roles. `steps` can repeat a step, because it covers all variants of the plan. */
const restrictedApprovals = (plan: string, steps: readonly Step[]): readonly Approval[] => {
  const byJson = new Map<string, Approval>();
  for (const step of steps) {
    const rule = approvalRuleOf(step);
    if (rule === undefined) continue;
    const namesApprovers = eligibleText(rule) !== '';
    const approval = { plan, step: step.name, rule };
    if (namesApprovers) byJson.set(JSON.stringify(approval), approval);
  }
  return [...byJson.values()];
};

export const checkApprovers = async (
  context: OperationContext,
  plan: string,
  steps: readonly Step[],
): Promise<void> => {
  const approvals = restrictedApprovals(plan, steps);
  if (approvals.length === 0) return;
  const { client, timeoutMs } = context;
  // There is no document if the client is a relay's (it lacks `access`), if the caller may not read it, or if none has been applied.
  const access = client.access && (await ifAllowed(client.access({ timeoutMs })));
  const text = new TextDecoder().decode(access?.document);
  const document = text === '' ? undefined : (JSON.parse(text) as PolicyDocument);
  for (const approval of approvals) {
    const warning = warningFor(approval, document);
    if (warning !== undefined) warn(context, warning);
  }
};
