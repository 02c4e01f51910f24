import { fc, test } from '@fast-check/vitest';
import { describe, expect } from 'vitest';
import { printableJson } from '../../src/lib/text/index.ts';

describe('printable JSON', () => {
  test.prop([fc.json(), fc.string({ unit: 'binary' })])('is the same data', (json, text) => {
    const data = { data: JSON.parse(json) as unknown, [text]: text };
    expect(JSON.parse(printableJson(data))).toEqual(JSON.parse(JSON.stringify(data)));
  });

  test('has no character that a terminal acts on, or that cannot be seen', () => {
    const text = 'a\u0000\u001b[31m\u007f\u0085\u009b2J\u00ad\u202e\u2028\ufeff\u{e0041}é漢😀';
    expect(printableJson(text)).toBe(
      String.raw`"a\u0000\u001b[31m\u007f\u0085\u009b2J\u00ad\u202e\u2028\ufeff\udb40\udc41é漢😀"`,
    );
  });
});
