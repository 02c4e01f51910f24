/** Reads the conditions of a step. */
import { forMessage, type Comparison, type Condition } from '../model/index.ts';
import { resultPath, twoResultsAdvice } from './parameters.ts';
import { Interpolated, type YamlPart } from './parts.ts';

const conditionWords: readonly Condition['is'][] = ['ok', 'changed', 'unchanged', 'failed', 'skipped'];

/** A condition on another step's outcome. */
export interface OutcomeTest {
  readonly step: string;
  readonly is: Condition['is'];
}

/** The names of the steps, as written: first those of the outermost plan, and last those of the step's own. */
type StepNames = readonly ReadonlySet<unknown>[];

/** Reads `when`: conditions on other steps' outcomes, and comparisons of their results. */
export const readWhen = (
  when: YamlPart | undefined,
  stepNames: StepNames,
): { readonly outcomeTests: readonly OutcomeTest[]; readonly comparisons: readonly Comparison[] } => {
  const outcomeTests: OutcomeTest[] = [];
  const comparisons: Comparison[] = [];
  for (const item of when?.items() ?? []) {
    const isSwitch = typeof item.value === 'boolean' || typeof item.value === 'number';
    const written = isSwitch ? String(item.value) : item.text()?.trim();
    if (written === undefined) continue;
    const comparison = readComparison(item, written, stepNames);
    const outcomeTest = parseOutcomeTest(written);
    if (comparison !== undefined) comparisons.push(comparison);
    else if (outcomeTest !== undefined) outcomeTests.push(outcomeTest);
    else item.reportProblem(invalidConditionText(written));
  }
  return { outcomeTests, comparisons };
};

/** Parses a condition such as `smoke.failed`. Undefined if it has another form. */
const parseOutcomeTest = (written: string): OutcomeTest | undefined => {
  const [step = '', word, ...extraWords] = written.split('.');
  const outcome = conditionWords.find((each) => each === word);
  if (outcome === undefined || extraWords.length > 0) return undefined;
  return { step, is: outcome };
};

/** Such as `role.output == primary` or `status.data.version != '2.4'`. */
const comparisonPattern =
  /^(?<step>[\w-]+)\.(?<path>output|data(?:\.[\w-]+)+) *(?<operator>==|!=) *(?<operand>\S.*)$/s;

/** Such as `role.output`, `status.data.version`, or `db.role.output` for a step of a sub-plan. Captures the first name. */
const resultName = /^([\w-]+)(?:\.[\w-]+)*\.(?:output|data(?:\.[\w-]+)*)$/;

/** Undefined if the condition is not a comparison. */
const readComparison = (item: YamlPart, written: string, stepNames: StepNames): Comparison | undefined => {
  const groups = comparisonPattern.exec(written)?.groups;
  if (groups === undefined) return undefined;
  const { step = '', path = '', operator, operand = '' } = groups;
  if (isLikelyMistake(operand))
    item.reportProblem(
      `${forMessage(operand)} would be compared as one string: write several conditions as a list, each with == or !=, or put the string in quotes`,
    );
  // A parameter's value is text, unless an outer plan passes the name of its own step's result.
  const isFromParameter =
    item.raw instanceof Interpolated &&
    !(item.raw.values.at(-1)?.after ?? item.raw.start).trimEnd().endsWith(operand);
  const namedStep = resultName.exec(operand)?.[1];
  if (
    namedStep !== undefined &&
    (isFromParameter ? stepNames.slice(0, -1) : stepNames).some((names) => names.has(namedStep))
  )
    item.reportProblem(
      `${forMessage(operand)} would be compared as text, because ${twoResultsAdvice}; if you mean the text, put it in quotes`,
    );
  const withoutQuotes = operand.replace(/^(['"])(.*)\1$/s, '$2');
  return { step, path: resultPath(path), isEqual: operator === '==', text: withoutQuotes };
};

const logicalOperator = String.raw`(?:\s(?:and|or)\s|&&|\|\|)`;
/** The start of `smoke.ok`, `not smoke.ok` or `!(smoke.ok)`. */
const conditionStart = String.raw`(?:not |[!(])*[\w-]+\.[a-z]`;
/** A logical operator before a quote or another condition, as in `'a' or 'b'` and `primary and smoke.ok`. */
const secondCondition = new RegExp(String.raw`${logicalOperator}\s*(?:['"]|${conditionStart})`, 'i');

/** Whether the right-hand side of a comparison was probably not meant as one string. */
const isLikelyMistake = (operand: string): boolean => {
  const isOneQuotedString = /^(?:'[^']*'|"[^"]*")$/.test(operand);
  if (isOneQuotedString) return false;
  // If the user wrote `===`, the operand starts with the third `=`.
  return operand.startsWith('=') || secondCondition.test(operand);
};

const invalidConditionText = (written: string): string => {
  // Such as `true`, `yes` or `not false`, which is what `when: $pause` leads to.
  if (
    !/[a-z][\w-]*\.[a-z]/i.test(written) &&
    /^(?:not |!)?\W*(?:true|false|yes|no|on|off|\d+)\b/i.test(written)
  )
    return `${forMessage(written)} is not a condition such as smoke.failed, and a parameter cannot switch a step off: leave it out with plan run --skip STEP, or make its whole command an Optional parameter`;
  return /[<=>]/.test(written)
    ? `${forMessage(written)} must compare a step's result with a string, such as status.data.version != 2.4, or role.output == primary`
    : `${forMessage(written)} must be a step name followed by one of ${conditionWords.join(', ')}, such as smoke.failed`;
};
