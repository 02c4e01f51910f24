import { describe, expect, test } from 'vitest';
import { parseYaml, YamlError } from '../../src/lib/text/index.ts';

const problemOf = (text: string): string => {
  try {
    parseYaml(text);
  } catch (error) {
    expect(error).toBeInstanceOf(YamlError);
    return (error as YamlError).message;
  }
  throw new Error('it was accepted');
};

describe('YAML that people write', () => {
  test.each([
    ['plain', 'a:\n  b: [1, x]\n'],
    ['in a Markdown fence', '```yaml\na:\n  b: [1, x]\n```\n'],
    ['with non-breaking spaces', 'a:\n\u00a0\u00a0b:\u00a0[1, x]\n'],
    ['with wide spaces', 'a:\n\u3000\u3000b:\u2003[1, x]\n'],
    ['with a marker of its beginning', '---\na:\n  b: [1, x]\n'],
    ['with an invisible character in a comment', 'a: # 👨\u200d🔧\n  b: [1, x]\n'],
  ])('is read %s', (_what, text) => {
    expect(parseYaml(text).data).toEqual({ a: { b: [1, 'x'] } });
  });

  test.each([
    ['a name twice', 'a: 1\na: 2', /unique at line 2/],
    ['an unclosed bracket', 'a: [1\nb: 2', /line 2/],
    ['a second document', 'a: 1\n---\na: 2', /multiple documents/],
    ['a tab for indentation', 'a:\n\tb: 1', /^line 2 is indented with a tab: use spaces$/],
    ['a tab behind spaces', 'a:\n  b: 1\n \tc: 1', /^line 3 is indented with a tab: use spaces$/],
    ['a tag', 'a: !!js/function x', /tag/],
    ['a command that begins with !', 'a: 1\ncommand: ! pgrep apt', /line 2 has a value that starts with !/],
    ['an alias', 'a: &x 1\nb: *x', /line 2 has the alias \*x/],
    ['a setting named __proto__', 'a: 1\n__proto__: {}', /line 2 has a setting named __proto__/],
    ['typographic quotation marks', 'a: 1\nb: “data”', /line 2 has a typographic quotation mark \(“\)/],
    ['an invisible character in a name', 'a: 1\nb\u200b: 2', /line 2 has an invisible character \(U\+200B\)/],
    ['an invisible character in quotes', 'a: "x\u00ady"', /line 1 .*U\+00AD/],
    ['more than a million characters', `a: ${'x'.repeat(1024 * 1024)}`, /at most 1048576/],
  ])('with %s is refused, with the line', (_what, text, problem) => {
    expect(problemOf(text)).toMatch(problem);
  });

  test('a ! before quotation marks, as old versions of Ruby write it, is no part of the text', () => {
    expect(parseYaml("a: ! '*'").data).toEqual({ a: '*' });
  });

  test('emoji and scripts that need joiners are allowed in texts', () => {
    const text = '👩🏽\u200d💻 می\u200cخواهم क्\u200dष';
    expect(parseYaml(`a: ${text}`).data).toEqual({ a: text });
    expect(problemOf('a: web\u200d1')).toMatch(/line 1 has an invisible character \(U\+200D\)/);
  });

  test('quotation marks of any kind are allowed inside of a quoted text', () => {
    expect(parseYaml('a: "“x”"').data).toEqual({ a: '“x”' });
  });

  test('tells the line of a setting, or of the group that lacks it', () => {
    const { located } = parseYaml('a: 1\nlist:\n  - x: 1\n    y.z: 2\n  - { x: 3 }\n');
    expect(located('list[0].x')).toBe('line 3, list[0].x');
    expect(located('list[0].y.z')).toBe('line 4, list[0].y.z');
    expect(located('list[1].none.deeper[7]')).toBe('line 5, list[1].none.deeper[7]');
    expect(located('none')).toBe('none');
    expect(located('')).toBe('');
  });

  test('an empty file has no data', () => {
    expect(parseYaml('# nothing\n').data).toBeUndefined();
  });
});
