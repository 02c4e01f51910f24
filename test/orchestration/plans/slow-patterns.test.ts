/** A `Pattern` that backtracks gives its exact result, or a refusal that names the cause. */
import { execFileSync } from 'node:child_process';
import { Script } from 'node:vm';
import { fc, test } from '@fast-check/vitest';
import { expect, onTestFinished, vi } from 'vitest';
import { boundedMatching, untrustedRegExp } from '../../../src/lib/interrupts/index.ts';
import { javaScriptSource, rubyMatcher } from '../../../src/orchestration/plans/model/types/ruby-regexp.ts';
import { parseType, typeInScope } from '../../../src/orchestration/plans/model/types/types.ts';

const typeOf = (text: string) => {
  const parsed = parseType(text);
  return parsed.ok ? parsed.type : expect.fail(parsed.problem);
};
const wrong = `${'a'.repeat(40)}!`;

test.each([String.raw`^([a-z0-9]+[._-]?)+$`, String.raw`\A([a-z0-9]+[._-]?)+\z`, String.raw`\A(\w+\.?)+\Z`])(
  '/%s/ gives its exact result',
  (source) => {
    const type = typeOf(`Pattern[/${source}/]`);
    expect([type.take(wrong), type.take('a.b')]).toEqual([undefined, 'a.b']);
    expect(type.refusalOf(wrong)).toBe(`must be a string matching /${source}/`);
    expect(typeOf(`Pattern[/${source}|!/]`).take(wrong)).toBe(wrong);
  },
);

test('the first pattern of a process gives its exact result too', () => {
  const types = new URL('../../../src/orchestration/plans/model/types/types.ts', import.meta.url);
  const script = `import { parseType } from '${types.href}';
    console.log(parseType('Pattern[/^(a+)+$|!/]').type.take('${wrong}'));`;
  expect(execFileSync(process.execPath, ['--input-type=module', '-e', script]).toString()).toBe(`${wrong}\n`);
});

test('a value that cannot be decided is refused with the cause, also through an alias and an array', () => {
  const aliases = { host: 'Pattern[/^([[:alnum:]]{1,63}[.]?)+$/]' };
  const type = typeInScope('Array[Host]', { aliases, onUnchecked: (problem) => expect.fail(problem) });
  const value = Array.from({ length: 1000 }, () => wrong);
  expect(type.take(value)).toBeUndefined();
  expect(type.refusalOf(value)).toContain('checking that took more than 1000 ms');
  // The interrupted check must not decide the next one.
  const next = [wrong];
  expect([type.take(next), type.refusalOf(next)]).toEqual([undefined, type.refusalOf(value)]);
  expect(type.take(['a.b'])).toEqual(['a.b']);
});

test('text that cannot be decided does not become a number that fits', () => {
  const type = typeOf('Variant[Pattern[/^(?=1)([0-9]+)+$/], Float]');
  const text = `${'1'.repeat(60)}.5`;
  expect(type.ofText(text)).toBe(text);
  expect(type.take(text)).toBeUndefined();
});

test('work that had no processor during its time is started again', () => {
  const rest = vi.fn(() => 'done');
  rest.mockImplementationOnce(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0));
  const needsLimit = untrustedRegExp('(?=a)');
  expect(boundedMatching(() => needsLimit.test('a') && rest())).toEqual({ result: 'done' });
  expect(rest).toHaveBeenCalledTimes(2);
});

test("the parameters of a loop's nodes do not each start a time limit", () => {
  const run = vi.spyOn(Script.prototype, 'runInContext');
  onTestFinished(() => run.mockRestore());
  const commit = 'a1'.repeat(20);
  for (let index = 0; index < 100; index += 1) {
    expect(typeOf(String.raw`Pattern[/^web\d+$/]`).fits(`web${index}`)).toBe(true);
    expect(typeOf(String.raw`Pattern[/\A\h{40}\z/]`).fits(commit)).toBe(true);
  }
  expect(run).toHaveBeenCalledTimes(1);
  expect(typeOf('Pattern[/^(a+)+$/]').fits('a'.repeat(100_000))).toBe(true);
  expect(run).toHaveBeenCalledTimes(2);
});

const joined = (...parts: readonly string[]) =>
  fc.array(fc.constantFrom(...parts), { maxLength: 6 }).map((chosen) => chosen.join(''));

test.prop([
  joined('^', '$', '\\Z', '\\z', 'a', '[$^]', '\\s', '|', '*', '(?:a$)'),
  joined('a', '$', '\n', '\r'),
])('neither the anchors for a single line nor the engine change a result', (ruby, text) => {
  const matches = rubyMatcher(ruby);
  if (typeof matches === 'string') return;
  const result = new RegExp(javaScriptSource(ruby)).test(text);
  expect([boundedMatching(() => matches(text)), matches(text)]).toEqual([{ result }, result]);
});
