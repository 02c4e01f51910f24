import { describe, expect, test } from 'vitest';
import {
  byKind,
  checked,
  dictionary,
  flag,
  list,
  object,
  oneOf,
  optional,
  optionalOrNull,
  readRecord,
  strictObject,
  text,
  wholeNumber,
} from '../../src/protocol/schemas/index.ts';
import type { Schema } from '../../src/protocol/schemas/index.ts';

/** The record as JSON, which shows the order of its fields, or the problem. */
const read = (schema: Schema<unknown>, json: string): string => {
  const result = readRecord(json, { what: 'the record', bytesMax: 1000, depthMax: 8 }, schema);
  return result.ok ? JSON.stringify(result.value) : result.problem;
};

const fields = { name: text, size: optional(wholeNumber(1)), isNew: flag };

describe('a schema', () => {
  test('returns the fields in its own order, without null, false flags and unknown fields', () => {
    expect(read(object(fields), '{"isNew":true,"size":2,"name":"a"}')).toBe(
      '{"name":"a","size":2,"isNew":true}',
    );
    expect(read(object(fields), '{"isNew":false,"size":null,"name":"a","later":1}')).toBe('{"name":"a"}');
  });

  test('keeps null where it is a value', () => {
    const schema = object({ default: optionalOrNull(list(text)) });
    expect(read(schema, '{}')).toBe('{}');
    expect(read(schema, '{"default":null}')).toBe('default must be a list');
  });

  test.each(['later', 'constructor', '__proto__', 'toString'])(
    'that is strict refuses the field %s, even as null',
    (name) => {
      expect(read(strictObject(fields), `{"name":"a","${name}":null}`)).toBe(
        `the record has an unknown field "${name}"; valid fields are name, size, isNew`,
      );
    },
  );

  test('keeps every name in a dictionary', () => {
    const json = '{"constructor":"a","__proto__":"b","prototype":"c"}';
    expect(read(dictionary(text), json)).toBe(json);
  });

  test('does not take a list for an object', () => {
    for (const schema of [object({}), strictObject({}), dictionary(text)])
      expect(read(schema, '[]')).toBe('the record must be an object');
  });

  const nested = object({
    items: list(
      byKind({ one: object({ kind: oneOf(['one']), sizes: dictionary(wholeNumber(0)), isNew: flag }) }),
    ),
  });

  test.each([
    ['{}', 'items must be a list'],
    ['{"items":["secret"]}', 'items[0] must be an object'],
    ['{"items":[{"kind":"secret"}]}', 'items[0].kind must be one of one'],
    ['{"items":[{"kind":"constructor"}]}', 'items[0].kind must be one of one'],
    ['{"items":[{"kind":"one","sizes":{},"isNew":"secret"}]}', 'items[0].isNew must be true or false'],
    [
      '{"items":[{"kind":"one","sizes":{"é":"secret"}}]}',
      'items[0].sizes."?" must be a whole number of at least 0',
    ],
  ])('names the field of %s, and not its value', (json, problem) => {
    expect(read(nested, json)).toBe(problem);
  });

  test('names the part that a rule refuses', () => {
    const schema = object({ items: checked(list(text), () => [[1, 'name'], 'is wrong']) });
    expect(read(schema, '{"items":[]}')).toBe('items[1].name is wrong');
  });
});
