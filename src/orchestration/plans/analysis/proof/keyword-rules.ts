/**
 * Limits how a requester, the user who starts a published plan, can influence each keyword of a step.
 *
 * Before a plan is published, it is compiled with a placeholder for each of the requester's parameters. Where a keyword's value contains a
 * placeholder, the keyword's rule accepts it, refuses it, or requests one compilation (a variant) for each possible value.
 *
 * Example: `run_as: $user` is refused if `user` is a String. If it is an `Enum['app', 'www']`, whose values are listed, the plan is
 * compiled once with each of the two.
 *
 * The table at the end is exhaustive, so a new keyword does not compile until it has a rule.
 */
import { isList } from '../../../../lib/values/index.ts';
import { alreadyReported, isMap, type Keyword, type YamlPart } from '../../language/index.ts';
import { anyValue } from './domains.ts';
import { hasPlaceholder, parametersIn, placeholderStart, wholeParameter } from './placeholders.ts';
import { enumAdvice, type ProofFindings } from './review.ts';

/**
 * Gets a value of the plan file (`part`) that contains a placeholder, adds to `findings`, and returns what the compiler reads
 * instead. For the marker `alreadyReported`, the compiler reports no further error.
 */
type Rule = (part: YamlPart, findings: ProofFindings) => unknown;

/** `part.raw` is the value in the form that the compiler reads, so returning it accepts the value unchanged. */
const applyRule = (rule: Rule, part: YamlPart, findings: ProofFindings): unknown =>
  hasPlaceholder(part.raw) ? rule(part, findings) : part.raw;

const hasListedValues = (parameter: string, findings: ProofFindings): boolean =>
  findings.domainOf(parameter).choices !== undefined;

/** No parameter of the requester may affect the value. */
const fixedOnly: Rule = (part, findings) => {
  for (const name of parametersIn(part.raw))
    findings.refuse(part, name, 'must not decide this', 'write the value in the plan');
  return alreadyReported;
};

/** Requests one compilation per listed value. A parameter without listed values is refused, with `fix` as the advice. */
const listedOrRefused =
  (fix: string): Rule =>
  (part, findings) => {
    for (const name of parametersIn(part.raw)) {
      if (hasListedValues(name, findings)) findings.requestVariants(name);
      else findings.refuse(part, name, 'could choose this freely', fix);
    }
    return alreadyReported;
  };

/** The requester picks one of the values that the type lists, and the plan is analysed with each of them. */
const listedOnly = listedOrRefused(enumAdvice);

/** Any value is allowed, because it is only displayed. */
const anyText: Rule = ({ raw }) => raw;

/** Accepts the placeholder for now. `work-checks.ts` checks it after compilation, or a sub-plan's rules do where it is used. */
const checkedLater: Rule = ({ raw }) => raw;

/** Allows an integer parameter with an upper bound, and analyses the plan with that maximum. */
const bounded: Rule = (part, findings) => {
  const name = wholeParameter(part.value);
  const max = name === undefined ? undefined : findings.domainOf(name).max;
  return max ?? listedOrRefused('give it bounds, such as Integer[1, 5]')(part, findings);
};

/** Like `bounded`, but analyses the plan with a low value, because the hazards of a limit arise only if some nodes must wait. */
const limit: Rule = (part, findings) => {
  const name = wholeParameter(part.value);
  const { max, choices = [1] } = name === undefined ? anyValue : findings.domainOf(name);
  if (max === undefined) return bounded(part, findings);
  return Math.min(max, ...choices.map(Number).filter((choice) => choice >= 1));
};

const eachItem =
  (rule: Rule): Rule =>
  (part, findings) =>
    isList(part.value) ? part.items().map((item) => applyRule(rule, item, findings)) : rule(part, findings);

/** The rules for a keyword that takes a map. The default is `listedOnly`. */
interface MapRules {
  readonly byKey?: Readonly<Record<string, Rule>>;
  readonly otherKeys?: Rule;
  /** Applies to the whole value if it is not written as a map, as in `env_vars: $variables`. */
  readonly notAMap?: Rule;
}

const mapRule =
  ({ byKey = {}, otherKeys = listedOnly, notAMap = listedOnly }: MapRules): Rule =>
  (part, findings) => {
    if (!isMap(part.value)) return notAMap(part, findings);
    const entries = part.fields().map(([key, field]) => {
      const ownRule = Object.hasOwn(byKey, key) ? byKey[key] : undefined;
      return [key, applyRule(ownRule ?? otherKeys, field, findings)] as const;
    });
    return Object.fromEntries(entries);
  };

/** For `parameters` and `env_vars`: the requester may supply the values, but not invent the names. */
const namedValues = mapRule({
  otherKeys: checkedLater,
  notAMap: listedOrRefused('name each key in the plan'),
});
/** For `apply`: a list of class names, or of maps from a class name to its parameters. */
const classes = eachItem(mapRule({ otherKeys: namedValues }));

/** A parameter that is the whole command must have listed values. */
const command: Rule = (part, findings) => {
  const isWholeCommand = wholeParameter(part.value) !== undefined;
  return isWholeCommand ? listedOnly(part, findings) : checkedLater(part, findings);
};

/** Matches a comparison with an earlier step's result up to its operator, as in `build.data.version ==`. */
const comparisonStart = /^\s*[\w-]+\.(?:output|data(?:\.[\w-]+)+) *[=!]=/;

/** The right side of a comparison may be any text, since it only decides whether a node has something to do. */
const condition: Rule = (part, findings) => {
  if (typeof part.value !== 'string') return listedOnly(part, findings);
  const [beforePlaceholder = ''] = part.value.split(placeholderStart);
  const isOnRightSide = comparisonStart.test(beforePlaceholder);
  return isOnRightSide ? part.raw : listedOnly(part, findings);
};

/** The requester may write any selector if the publication has its own limit for nodes. */
const targets: Rule = (part, findings) => {
  const hasUnlistedValues = parametersIn(part.raw).some((name) => !hasListedValues(name, findings));
  if (hasUnlistedValues && findings.limitsNodes) return part.raw;
  return listedOrRefused(`limit the publication with --nodes, or ${enumAdvice}`)(part, findings);
};

const rules: Readonly<Record<Exclude<Keyword, 'steps' | 'publish' | 'lockstep'>, Rule>> = {
  name: fixedOnly,
  description: anyText,
  require: listedOnly,
  when: eachItem(condition),
  catch_errors: listedOnly,
  plan: listedOnly,
  approve: mapRule({ byKey: { question: anyText }, otherKeys: fixedOnly, notAMap: anyText }),
  wait_for_reruns: mapRule({ byKey: { from: targets, consumers: targets } }),
  apply: classes,
  agent: listedOnly,
  restart: listedOnly,
  reboot: mapRule({ byKey: { message: anyText } }),
  command,
  script: listedOnly,
  task: listedOnly,
  upload: listedOnly,
  download: listedOnly,
  destination: listedOnly,
  replace: listedOnly,
  mode: listedOnly,
  owner: listedOnly,
  parallel: listedOnly,
  arguments: checkedLater,
  parameters: namedValues,
  env_vars: namedValues,
  run_as: listedOnly,
  check: mapRule({
    byKey: { apply: classes, parameters: namedValues, command, env_vars: namedValues, tries: bounded },
  }),
  targets,
  turn: mapRule({ byKey: { at_most: limit } }),
  for_each: mapRule({ otherKeys: targets }),
  always: listedOnly,
  wait_for_all: listedOnly,
  repeat_on_resume: listedOnly,
  concurrency: limit,
  max_failures: bounded,
  tries: bounded,
  try_sleep: listedOnly,
  timeout: listedOnly,
  begin_within: listedOnly,
  noop: listedOnly,
};

/** Applies the rules to a step. Returns the step for the compiler, and records violations in `findings`. */
export const reviewedStep = (step: YamlPart, findings: ProofFindings): YamlPart =>
  step.copyWith({ value: applyRule(mapRule({ byKey: rules }), step, findings) });
