import { expect, test } from 'vitest';
import { entryErrorsOf, errorsOf, requirementOf } from '../../../src/dashboard/page/state/form-texts.ts';
import { inputsOf, overriddenDefaults, parametersOf } from '../../../src/dashboard/page/state/plan-form.ts';
import { parameterInput } from '../../../src/orchestration/plans/analysis/index.ts';

const field = (name: string, type: string) => ({ name, input: parameterInput(type) });

test.each([
  [String.raw`Pattern[/\A[0-9a-f]{7,40}\z/]`, 'Use only digits and a–f (7 to 40 characters).'],
  [
    String.raw`Pattern[/\A[a-z][\w-]*\z/]`,
    'Start with lowercase letters, and then use only letters, digits, underscores and hyphens.',
  ],
  ['Integer', 'Enter a whole number.'],
  [String.raw`Pattern[/\A[^a-z]+\z/]`, undefined],
  [String.raw`Pattern[/\A[\s]+\z/]`, undefined],
  [String.raw`Pattern[/\Av\d+(-rc)?\z/]`, undefined],
  ['Pattern[/[a-z]+/]', undefined],
])('%s is put into words only if they are true', (type, words) => {
  expect(requirementOf(parameterInput(type).what)).toBe(words);
});

test('a problem that belongs to no field is still shown', () => {
  const problems = ['deploy.yaml:3: parameter count: must be an integer', 'deploy.yaml:9: no node matches'];
  expect(errorsOf([field('count', 'Integer')], problems)).toEqual({
    fields: new Map([['count', 'Enter a whole number.']]),
    others: ['no node matches'],
  });
});

const list = field('x', 'Array[String]');
const untyped = { ...field('x', 'Any'), default: ['root'] };

test.each([
  [list, '["alice","bob"]', ['alice', 'bob']],
  [list, '[\n  "alice",\n  "bob"\n]\n', ['alice', 'bob']],
  [list, '[::1]\n[::1]:80\ncn=a,dc=b', ['[::1]', '[::1]:80', 'cn=a,dc=b']],
  [untyped, '["alice"]', ['alice']],
  [field('x', 'String'), '["alice"]', '["alice"]'],
])('a list arrives as it was meant: case %#', (parameter, text, sent) => {
  const texts = new Map([['x', text]]);
  expect(entryErrorsOf([parameter], texts).fields.size).toBe(0);
  expect(parametersOf([parameter], texts)).toEqual({ x: sent });
});

test.each(["['a', 'b']", '[a, b]', '["a", "b"', '"a", "b"', '[1, 2]', 'a\n["b"]', '[\n"a",\n]'])(
  '%j is refused as a list',
  (text) => {
    expect(entryErrorsOf([list], new Map([['x', text]])).fields.get('x')).toContain('one item per line');
  },
);

test('running again sends the same values, and names those that the form would change', () => {
  const same = [
    ['Boolean', 'false', false],
    ['Array[String]', '["a","b"]', ['a', 'b']],
    ['String', 'a\nb\n', 'a\nb\n'],
    ['Array[String]', '[]', []],
    ['Array[String]', '[" a"]', [' a']],
    ['Array[String]', '["[]"]', ['[]']],
    ['Integer', '9007199254740993', '9007199254740993'],
  ] as const;
  for (const [type, text, sent] of same) {
    const fields = [field('x', type)];
    expect(parametersOf(fields, inputsOf(fields, [{ name: 'x', text }]).inputs)).toEqual({ x: sent });
  }
  const changed = [
    ['Enum[blue]', 'green'],
    ['String', ''],
    ['String', 'a\\u{202e}'],
  ] as const;
  for (const [type, text] of changed)
    expect(inputsOf([field('x', type)], [{ name: 'x', text }])).toEqual({
      inputs: new Map(),
      dropped: ['x'],
    });
});

test('a run of an earlier version keeps its values, except fixed ones, and those unlike the defaults are named', () => {
  const fields = [
    field('version', 'String'),
    { ...field('channel', 'String'), default: 'lts' },
    { ...field('colour', 'String'), default: 'blue' },
  ];
  const values = { version: '1.0', channel: 'stable', colour: 'blue', stage: 'production' };
  const recorded = Object.entries(values).map(([name, text]) => ({ name, text }));
  const { inputs, dropped } = inputsOf(fields, recorded, { stage: 'test' });
  expect([Object.fromEntries(inputs), dropped]).toEqual([{ version: '1.0', channel: 'stable' }, []]);
  expect(overriddenDefaults(fields, recorded)).toEqual(['channel']);
});
