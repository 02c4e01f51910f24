/** What a class gets for what somebody has written into a plan: the same, or the plan is refused. */
import { describe, expect, test } from 'vitest';
import { compilePlan, nodesWithoutCluster } from '../../../../src/orchestration/plans/language/index.ts';
import { jsonText, planProblemText } from '../../../../src/orchestration/plans/model/index.ts';
import { readPlanRun, writePlanRun } from '../../../../src/orchestration/plans/records/index.ts';
import { manifestOf } from '../../../../src/orchestration/work/index.ts';

type Files = Readonly<Record<string, string>>;

/** The parameter `x` of the class as it stands in the manifest, after it was in the store. Or what is wrong. */
const given = (files: Files, parameters: Readonly<Record<string, string>> = {}): string => {
  const read = (name: string) =>
    files[name] === undefined ? undefined : { file: `${name}.yaml`, content: Buffer.from(files[name]) };
  const compiled = compilePlan({ read }, 'plan', { parameters, nodes: nodesWithoutCluster });
  if (!compiled.ok) return compiled.problems.map(planProblemText).join('\n');
  const stored = readPlanRun(writePlanRun({ plan: compiled.plan, noop: false, skip: [] }));
  const work = stored.ok ? stored.value.plan.steps[0]?.work : undefined;
  const section = work?.kind === 'apply' ? work.sections[0] : undefined;
  if (section?.kind !== 'class') throw new Error(stored.ok ? 'no class' : stored.problem);
  return / x => (.*),\n/.exec(manifestOf(section))?.[1] ?? '';
};
const step = (value: string): string =>
  `steps:\n  - name: one\n    apply: a\n    targets: web1\n    parameters:\n      x: ${value}\n`;

describe('in a plan', () => {
  test.each([
    ['2.4', '2.4'],
    ['4.0', '4.0'],
    ['-3.0', '-3.0'],
    ['[4.0, 4]', '[4.0, 4]'],
    ['10', '10'],
    ['1e-7', '1e-7'],
    ['9007199254740991', '9007199254740991'],
    ['true', 'true'],
    ['~', 'undef'],
    ["'2.10'", "'2.10'"],
    ["'yes'", "'yes'"],
    ['!!str no', "'no'"],
    ['2.4.1', "'2.4.1'"],
    ['2026-12-20', "'2026-12-20'"],
    ['12:30', "'12:30'"],
    ['1_000', "'1_000'"],
    ['{ 2.10: a, yes: b }', "{'2.10' => 'a', 'yes' => 'b'}"],
    ["'pa${$}${$}word'", "'pa$$word'"],
    ['pa$$word', "'pa$word'"],
    ['$5', "'$5'"],
  ])('%s is %s for Puppet', (written, literal) => {
    expect(given({ plan: step(written) })).toBe(literal);
  });

  const withPort = `parameters: { port: { type: Integer }, env: { type: String, default: test } }\n`;
  test.each([
    ['$port', '5432'],
    ['$port-1', "'5432-1'"],
    ['${port} + 1', "'5432 + 1'"],
    ['$env - $port', "'test - 5432'"],
    [
      '$port + 1',
      'expressions are not evaluated, so this would be the string "5432 + 1": compute it in the class, or write "${port} + 1" if you mean the string',
    ],
    ['$env == production', 'this would be the string "test == production"'],
    ['2*$port', 'this would be the string 2*5432'],
  ])('%s is a text with the parameter in it, unless it looks computed', (written, result) => {
    expect(given({ plan: withPort + step(written) }, { port: '5432' })).toContain(result);
  });
});

describe('a parameter of a plan', () => {
  const plan = (declared: string): Files => ({ plan: `parameters:\n  p: ${declared}\n${step('$p')}` });

  test.each([
    ['{ type: Float }', '4', '4.0'],
    ['{ type: "Array[Float]" }', '[4, 1.5]', '[4.0, 1.5]'],
    ['{ type: Numeric }', '4', '4'],
    ['{ type: Numeric }', '4.0', '4.0'],
    ['{ type: Integer }', '4.0', '4'],
    ['{ type: String }', '2.10', "'2.10'"],
    ['{ type: String }', 'false', "'false'"],
    ['{ type: Boolean }', 'false', 'false'],
    ['', '2.10', "'2.10'"],
    [
      '',
      'false',
      'plan.yaml:2: parameter p: false would be a string, which Puppet treats as true: declare the type as Boolean or String',
    ],
  ])('%s makes of the typed text %s: %s', (declared, text, result) => {
    expect(given(plan(declared), { p: text })).toBe(result);
  });

  test.each([
    ['{ type: String, default: no }', "'no'"],
    ["{ type: \"Enum['yes', 'no']\", default: no }", "'no'"],
    ['{ type: Float, default: 4 }', '4.0'],
    ['{ type: Boolean, default: no }', 'plan.yaml:2: parameter p, default: must be true or false'],
    [
      '{ default: no }',
      "plan.yaml:2: parameter p, default: no could be a string or false: write 'no' or false",
    ],
    [
      '{ type: String, default: 2.10 }',
      "plan.yaml:2: parameter p, default: 2.10 would become the number 2.1: write '2.10' for a string, or 2.1 for the number",
    ],
  ])('%s has its default as it is written', (declared, result) => {
    expect(given(plan(declared))).toBe(result);
  });

  test('of a sub-plan says what a word means', () => {
    const outer = 'steps:\n  - name: sub\n    plan: inner\n    parameters: { p: no }\n';
    const inner = (declared: string): string => plan(declared)['plan'] ?? '';
    expect(given({ plan: outer, inner: inner('{ type: String }') })).toBe("'no'");
    expect(given({ plan: outer, inner: inner('') })).toBe(
      "plan.yaml:4: step sub, parameters, p: no could be a string or false: write 'no' or false",
    );
  });
});

test('4.0 is stored so that older versions read 4', () => {
  const compiled = compilePlan(
    { read: () => ({ file: 'plan.yaml', content: Buffer.from(step('4.0')) }) },
    'plan',
    { parameters: {}, nodes: nodesWithoutCluster },
  );
  const text = jsonText(compiled);
  expect(text).toContain('"parameters":{"x":4.0}');
  expect(JSON.stringify(JSON.parse(text))).toContain('"parameters":{"x":4}');
});
