/** The commands acl check and acl test, which evaluate policies without changing them. */
import { PolicyError, checkExpectations } from '../../protocol/scopes/index.ts';
import type { Decision } from '../../protocol/scopes/index.ts';
import { failure, writeJson } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { escapeForTerminal } from '../command/output.ts';
import { readExpectations } from './expectations-file.ts';
import { policiesFor } from './policy-sources.ts';
import type { PolicySource } from './policy-sources.ts';

export interface CheckOptions extends PolicySource {
  readonly as: string;
  readonly var?: readonly string[];
}

/** Parses the `--var name=value` options. A repeated name gives a list. */
const variablesOf = (texts: readonly string[]): Readonly<Record<string, string | readonly string[]>> => {
  const variables = new Map<string, string | readonly string[]>();
  for (const text of texts) {
    const at = text.indexOf('=');
    if (at < 1) throw new UsageError(`--var ${JSON.stringify(text)} is not a variable: use name=value`);
    const name = text.slice(0, at);
    const value = text.slice(at + 1);
    const earlier = variables.get(name);
    variables.set(name, earlier === undefined ? value : [earlier, value].flat());
  }
  return Object.fromEntries(variables);
};

const reasonOf = ({ allowed, rule }: Decision): string => {
  if (rule === undefined) return 'no policy allows it';
  const pattern = rule.pattern === '' ? '' : ` on ${rule.pattern}`;
  return `policies.${rule.policy}[${rule.index}] ${allowed ? 'allows' : 'denies'} it${pattern}`;
};

export const check = async (
  environment: CommandEnvironment,
  verb: string,
  key: string | undefined,
  options: CheckOptions,
): Promise<void> => {
  const policies = await policiesFor(environment, options);
  const variables = variablesOf(options.var ?? []);
  let results;
  try {
    // Reuses the code of `acl test`. Only the decision is read, so the expected result does not matter.
    const expectation = { as: options.as, variables, verb, expect: 'allow' as const };
    results = checkExpectations(policies, [key === undefined ? expectation : { ...expectation, on: key }]);
  } catch (error) {
    if (!(error instanceof PolicyError)) throw error;
    throw new UsageError(error.problems.map(({ problem }) => problem).join('; '));
  }
  const decision = results[0]?.decision ?? { allowed: false };
  const boundPolicies = results[0]?.policies;
  if (options.json === true) {
    await writeJson(environment, { ...decision, ...(boundPolicies && { policies: boundPolicies }) });
    return;
  }
  const what = key === undefined ? verb : `${verb} ${key}`;
  environment.stdout.write(
    `${options.as} ${decision.allowed ? 'may' : 'may not'} ${what}: ${reasonOf(decision)}\n`,
  );
  if (boundPolicies !== undefined)
    environment.stdout.write(`Its policies: ${escapeForTerminal(boundPolicies.join(', ')) || 'none'}\n`);
};

export const test = async (
  environment: CommandEnvironment,
  file: string,
  options: PolicySource,
): Promise<void> => {
  const expectations = readExpectations(file);
  const policies = await policiesFor(environment, options);
  let results;
  try {
    results = checkExpectations(policies, expectations);
  } catch (error) {
    if (!(error instanceof PolicyError)) throw error;
    throw await failure('CONFIGURATION_INVALID', `${file}: ${error.message}`);
  }
  const unmet = results.filter(({ met }) => !met);
  if (options.json === true) await writeJson(environment, { results });
  else {
    for (const { expectation, decision } of unmet) {
      const { as, verb, on = '', expect } = expectation;
      const line = `${as} ${verb} ${on}`.trimEnd();
      environment.stdout.write(`${line}: expected ${expect}, but ${reasonOf(decision)}\n`);
    }
    environment.stdout.write(`${results.length - unmet.length} of ${results.length} expectations are met\n`);
  }
  if (unmet.length > 0) throw new Error(`${unmet.length} of ${results.length} expectations are not met`);
};
