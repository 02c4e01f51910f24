/** Refuses the mistakes that still compile, wherever a policy file is about to take effect or is checked. */
import { bindingNameProblems, PolicyError, wideBindingProblems } from '../../protocol/scopes/index.ts';
import type { Policies, PolicyDocument } from '../../protocol/scopes/index.ts';
import { policyFileError, readCompiledPolicies } from './server-files.ts';

const refuseUnmatchedBindings = (file: string, document: PolicyDocument): void => {
  const problems = bindingNameProblems(document);
  if (problems.length > 0) throw policyFileError(new PolicyError(problems), file);
};

/** Throws CONFIGURATION_INVALID if the file is invalid, or has a binding that cannot match. */
export const readCheckedPolicies = (file: string): Policies => {
  const policies = readCompiledPolicies(file);
  refuseUnmatchedBindings(file, policies.document);
  return policies;
};

interface WideBindingOptions {
  /** What to do instead if the binding is intended, such as 'use --force'. */
  readonly ifIntended: string;
  /** The policies that the file would replace. */
  readonly inForce?: PolicyDocument | undefined;
}

/** Throws CONFIGURATION_INVALID if the file's document makes a whole realm administrators. */
export const refuseWideBindings = (
  file: string,
  document: PolicyDocument,
  { ifIntended, inForce }: WideBindingOptions,
): void => {
  const problems = wideBindingProblems(document, inForce).map(({ place, problem }) => ({
    place,
    problem: `${problem}, or ${ifIntended}`,
  }));
  if (problems.length > 0) throw policyFileError(new PolicyError(problems), file);
};

/** For a server that is about to enforce its file, because it has no applied policies. */
export const checkEnforcedPolicyFile = (file: string, document: PolicyDocument): void => {
  refuseUnmatchedBindings(file, document);
  refuseWideBindings(file, document, {
    ifIntended: 'remove this binding here, and add it with futurestore acl apply --force',
  });
};
