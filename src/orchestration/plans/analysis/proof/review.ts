/**
 * Collects the findings of one compilation during the proof of a published plan.
 *
 * A published plan runs with its publisher's rights, but with parameters from a requester. The proof checks that no values let the
 * requester misuse those rights. It compiles the plan with placeholders for the values, and examines where they are used. A parameter's
 * domain is the set of values that its type allows.
 */
import { alreadyReported, type YamlPart } from '../../language/index.ts';
import { anyValue, type Domain } from './domains.ts';

/** A requester's value that is passed to code which the analysis cannot see. */
export interface Handover {
  /** Such as `the class profile::shop`. */
  readonly receiver: string;
  readonly parameter: string;
  /** The value is the result of a step, which the requester may have influenced. `parameter` then holds that step's name. */
  readonly isResult?: true;
}

export class ProofFindings {
  /** The publisher has restricted the plan to certain nodes, so a requester's value may be used to choose among them. */
  readonly limitsNodes: boolean;
  readonly handovers: Handover[] = [];
  /** The first parameter for which a placeholder was not enough. The plan must be compiled again for each of its values. */
  parameterNeedingValue: string | undefined;
  readonly #domains: ReadonlyMap<string, Domain>;

  constructor(domains: ReadonlyMap<string, Domain>, limitsNodes: boolean) {
    this.#domains = domains;
    this.limitsNodes = limitsNodes;
  }

  domainOf(parameter: string): Domain {
    return this.#domains.get(parameter) ?? anyValue;
  }

  /** The parameters whose types do not list their values: a String, for example, but not an Enum. */
  get openParameters(): readonly string[] {
    return [...this.#domains].filter(([, domain]) => !domain.isListed).map(([name]) => name);
  }

  /** Asks for one compilation per choice of the parameter. Like `refuse`, it returns a marker that suppresses follow-up errors. */
  requestVariants(parameter: string): typeof alreadyReported {
    this.parameterNeedingValue ??= parameter;
    return alreadyReported;
  }

  /** Reports an unsafe use at `part`, its place in the plan file. `problem` follows the parameter's name, and `fix` is an imperative. */
  refuse(part: YamlPart, parameter: string, problem: string, fix?: string): typeof alreadyReported {
    const generalFix = `publish the plan with a fixed value for ${parameter}`;
    const advice = fix === undefined ? generalFix : `${fix}, or ${generalFix}`;
    part.reportProblem(`the requester's $${parameter} ${problem}: ${advice}`);
    return alreadyReported;
  }
}

export const enumAdvice = "declare it as an Enum, such as Enum['a', 'b']";
