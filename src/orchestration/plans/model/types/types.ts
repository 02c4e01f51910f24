/**
 * Puppet's data types, for the parameters of plans and tasks. A type expression such as `Integer[1, 10]` is compiled to a `Rule`, which
 * describes the valid values (`what`), tests a value (`fits`) and converts it.
 */
import type { ParameterValue } from '../parameters/parameter-values.ts';
import { builtInTypeNames, ruleMakersByName } from './built-in-types.ts';
import { nameSuggestion, forMessage } from '../problems.ts';
import {
  anyType,
  convertIfNeeded,
  parameterTypeOf,
  TypeProblem,
  withTimeLimit,
  type ParameterType,
  type Rule,
} from './type-rule.ts';
import { typeSyntaxOf, type Syntax, type TypeSyntax } from './type-syntax.ts';

export { anyType, type ParameterType };

export type ParsedType =
  { readonly ok: true; readonly type: ParameterType } | { readonly ok: false; readonly problem: string };

/** Makes parsing lenient, for tasks: the user who runs one cannot fix its types. Without a scope, an unknown type is an error. */
export interface TypeScope {
  /** The definitions of type aliases, by their names in lower case. */
  readonly aliases: Readonly<Record<string, string>>;
  /** Called for each part that cannot be checked. That part then accepts any value except null. */
  readonly onUnchecked: (problem: string) => void;
}

const typeLengthMax = 100_000;
/** Messages describe an alias's definition only up to this length. */
const aliasDescriptionLengthMax = 80;

/** Parses the type of a plan's parameter, such as `Integer[1, 10]` or `Enum['blue', 'green']`. */
export const parseType = (text: string): ParsedType => {
  try {
    const compiler = new TypeCompiler();
    const rule = compiler.parse(text);
    // Callers recognize `anyType` by its identity, so it must not be copied.
    return { ok: true, type: rule === anyType ? anyType : compiler.typeOf(rule) };
  } catch (error) {
    if (error instanceof TypeProblem) return { ok: false, problem: error.message };
    throw error;
  }
};

/** The type of a task's parameter. */
export const typeInScope = (text: string, scope: TypeScope): ParameterType => {
  const compiler = new TypeCompiler(scope);
  return compiler.typeOf(compiler.parse(text));
};

const invalidTypeMessage = (text: string): string =>
  `${forMessage(text)} is not a valid type: write a type such as String, Integer[1, 10] or Enum['a', 'b']`;

class TypeCompiler {
  readonly #scope: TypeScope | undefined;
  readonly #aliasRules = new Map<string, Rule>();
  /** For each cycle guard, the values that it is checking. */
  readonly #inProgress: Set<ParameterValue>[] = [];
  #hasPattern = false;

  constructor(scope?: TypeScope) {
    this.#scope = scope;
  }

  parse(text: string): Rule {
    return this.#orUnchecked(forMessage(text), () => {
      if (text.length > typeLengthMax)
        throw new TypeProblem(`the type has more than ${typeLengthMax} characters`);
      const syntax = typeSyntaxOf(text);
      if (syntax === undefined) throw new TypeProblem(invalidTypeMessage(text));
      return this.#compile(syntax, text);
    });
  }

  /** `rule` comes from this compiler's `parse`. */
  typeOf(rule: Rule): ParameterType {
    const type = parameterTypeOf(rule);
    if (!this.#hasPattern) return type;
    return withTimeLimit(type, () => {
      for (const values of this.#inProgress) values.clear();
    });
  }

  /** Returns the rule from `make`. If that fails for a task's type, reports it and returns a rule that accepts any value except null. */
  #orUnchecked(name: string, make: () => Rule): Rule {
    try {
      return make();
    } catch (error) {
      if (this.#scope === undefined || !(error instanceof TypeProblem)) throw error;
      this.#scope.onUnchecked(error.message);
      return { what: `a value of the type ${name}`, fits: (value) => value !== null, isOpen: true };
    }
  }

  /** `text` is the whole type expression, for messages. */
  #compile({ name, typeArguments }: TypeSyntax, text: string): Rule {
    return this.#orUnchecked(name, () => {
      const make = ruleMakersByName.get(name.toLowerCase());
      if (make === undefined) return this.#nonBuiltInRule(name);
      if (name.toLowerCase() === 'pattern') this.#hasPattern = true;
      const compileArgument = (argument: Syntax): Rule => {
        if (argument.kind !== 'type') throw new TypeProblem(invalidTypeMessage(text));
        return this.#compile(argument, text);
      };
      const rule = make(typeArguments, compileArgument);
      if (rule === undefined) throw new TypeProblem(invalidTypeMessage(text));
      return rule;
    });
  }

  #nonBuiltInRule(name: string): Rule {
    if (this.#scope === undefined)
      throw new TypeProblem(
        `there is no type ${forMessage(name)}: ${nameSuggestion(name, builtInTypeNames)}`,
      );
    const key = name.toLowerCase();
    if (nonJsonTypes.has(key)) return { what: `a ${name}, which JSON cannot express`, fits: () => false };
    const { aliases } = this.#scope;
    const definition = Object.hasOwn(aliases, key) ? aliases[key] : undefined;
    if (definition === undefined)
      throw new TypeProblem(`the definition of ${forMessage(name)} was not found`);
    return this.#aliasRules.get(key) ?? this.#compileAlias(name, definition);
  }

  /** An alias can refer to itself. So a rule that forwards to the definition is registered before the definition is compiled. */
  #compileAlias(name: string, definition: string): Rule {
    const target: { rule?: Rule } = {};
    const [checked, converted] = [new Set<ParameterValue>(), new Set<ParameterValue>()];
    this.#inProgress.push(checked, converted);
    const forwardingRule: Rule = {
      what: `a ${name}`,
      fits: withCycleGuard({
        inProgress: checked,
        compute: (value) => target.rule?.fits(value) ?? false,
        onCycle: () => false,
      }),
      convert: withCycleGuard({
        inProgress: converted,
        compute: (value) => convertIfNeeded(target.rule, value),
        onCycle: (value) => value,
      }),
    };
    this.#aliasRules.set(name.toLowerCase(), forwardingRule);
    target.rule = this.parse(definition);
    const description = target.rule.what;
    if (description.length > aliasDescriptionLengthMax) return forwardingRule;
    return { ...forwardingRule, what: `a ${name} (${description})` };
  }
}

type ValueFunction<Result> = (value: ParameterValue) => Result;

/** Wraps `compute`, so that a recursive call with the same value goes to `onCycle`. Otherwise `A = Variant[A, String]` would loop. */
const withCycleGuard = <Result>({
  inProgress,
  compute,
  onCycle,
}: {
  readonly inProgress: Set<ParameterValue>;
  readonly compute: ValueFunction<Result>;
  readonly onCycle: ValueFunction<Result>;
}): ValueFunction<Result> => {
  return (value) => {
    if (inProgress.has(value)) return onCycle(value);
    inProgress.add(value);
    const result = compute(value);
    inProgress.delete(value);
    return result;
  };
};

/** Puppet's types that no JSON value is an instance of. */
const nonJsonTypes: ReadonlySet<string> = new Set(
  'binary callable catalogentry class default deferred error object regexp resource runtime semver semverrange timespan timestamp type uri'.split(
    ' ',
  ),
);
