/**
 * Converts the messages of agent.proto to and from protobuf's JSON mapping
 * (https://protobuf.dev/programming-guides/json/): names in lowerCamelCase, 64-bit numbers as strings, enums by name,
 * and bytes as base64. When reading, it also accepts the names as in the .proto file, and plain numbers. It is stricter
 * than the mapping demands: it refuses unknown fields, a field that appears twice, and two members of one oneof.
 */
import { malformed } from './future-messages.ts';
import { jsonFields } from './generated/json-fields.js';
import type { JsonField, MessageName } from './generated/json-fields.js';
import type { JsonObject, JsonValue } from './json-text.ts';
import { agent } from './agent-messages.ts';
import { loneSurrogate, quotedForError } from './request-checks.ts';

interface NamedField extends JsonField {
  readonly name: string;
}

const inSnakeCase = (name: string): string =>
  name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);

/** Lists each field under both of its names, such as `contentType` and `content_type`. */
const indexByBothNames = (fields: Readonly<Record<string, JsonField>>): ReadonlyMap<string, NamedField> => {
  const byName = new Map<string, NamedField>();
  for (const [name, field] of Object.entries(fields)) {
    const namedField = { ...field, name };
    byName.set(name, namedField);
    byName.set(inSnakeCase(name), namedField);
  }
  return byName;
};

const fieldsByMessage: ReadonlyMap<string, ReadonlyMap<string, NamedField>> = new Map(
  Object.entries(jsonFields).map(([message, fields]) => [message, indexByBothNames(fields)]),
);

const base64Pattern = /^[A-Za-z0-9+/_-]*={0,2}$/;
const uint32Max = 0xffff_ffff;
const states: ReadonlyMap<string, number> = new Map(
  Object.entries(agent.FutureState).flatMap(([name, state]) =>
    typeof state === 'number' ? [[name, state]] : [],
  ),
);
const stateNames: ReadonlyMap<number, string> = new Map([...states].map(([name, state]) => [state, name]));

// ---- from JSON ----

/**
 * The same fields that the generated code would decode from protobuf; absent fields are left out. `path` names the
 * message in errors. Throws PROTOCOL_ERROR.
 */
export function messageFromJson(name: MessageName, value: JsonValue, path: string): object {
  if (!(value instanceof Map)) throw malformed(path, 'is not a JSON object');
  const members: JsonObject = value;
  const fields = fieldsByMessage.get(name);
  const message: Record<string, unknown> = {};
  let oneofField: string | undefined;
  for (const [memberName, member] of members) {
    const field = fields?.get(memberName);
    if (field === undefined)
      throw malformed(path, `has a field that this version does not know: ${quotedForError(memberName)}`);
    if (Object.hasOwn(message, field.name))
      throw malformed(path, `has the field ${field.name} under both of its names`);
    if (member === null) continue;
    if (field.oneof) {
      if (oneofField !== undefined)
        throw malformed(path, `has both ${oneofField} and ${field.name}: only one of them is allowed`);
      oneofField = field.name;
    }
    message[field.name] = fieldFromJson(field, member, `${path}.${inSnakeCase(field.name)}`);
  }
  return message;
}

function fieldFromJson(field: NamedField, value: JsonValue, path: string): unknown {
  if (field.presence !== 'repeated') return valueFromJson(field.type, value, path);
  if (!Array.isArray(value)) throw malformed(path, 'is not a JSON array');
  const values: readonly JsonValue[] = value;
  return values.map((element, index) => valueFromJson(field.type, element, `${path}[${index}]`));
}

function valueFromJson(type: JsonField['type'], value: JsonValue, path: string): unknown {
  switch (type) {
    case 'uint64':
      return numberFromJson(value, Number.MAX_SAFE_INTEGER, path);
    case 'uint32':
      return numberFromJson(value, uint32Max, path);
    case 'bool':
      if (typeof value !== 'boolean') throw malformed(path, 'is neither true nor false');
      return value;
    case 'string':
      if (typeof value !== 'string') throw malformed(path, 'is not a string');
      if (loneSurrogate.test(value))
        throw malformed(path, 'is not valid Unicode: it contains an unpaired surrogate');
      return value;
    case 'bytes':
      return bytesFromJson(value, path);
    case 'FutureState': {
      const state = typeof value === 'string' ? states.get(value) : undefined;
      if (state === undefined) throw malformed(path, 'is not a known state: pass its name');
      return state;
    }
    default:
      return messageFromJson(type, value, path);
  }
}

/** A number that is too large becomes Infinity. Validation refuses it later, with the same message for JSON as for protobuf. */
function numberFromJson(value: JsonValue, max: number, path: string): number {
  const number = typeof value === 'string' && /^-?[0-9]{1,40}$/.test(value) ? Number(value) : value;
  if (typeof number !== 'number') throw malformed(path, 'is not a number');
  return number > max ? Number.POSITIVE_INFINITY : number;
}

function bytesFromJson(value: JsonValue, path: string): Uint8Array {
  if (typeof value !== 'string' || !base64Pattern.test(value))
    throw malformed(path, 'is not a base64 string');
  const digitCount = value.replace(/=+$/, '').length;
  // Base64 has groups of four digits. The last group needs at least two, and padding, which is optional, must fill it exactly.
  const endsWithLoneDigit = digitCount % 4 === 1;
  const isBadlyPadded = value.endsWith('=') && value.length % 4 !== 0;
  if (endsWithLoneDigit || isBadlyPadded) {
    throw malformed(path, 'is not a complete base64 string');
  }
  return Buffer.from(value, 'base64');
}

// ---- to JSON ----

/** Turns a message into a value for JSON.stringify. */
export function messageToJson(name: MessageName, message: object): object {
  const json: Record<string, unknown> = {};
  const values = new Map(Object.entries(message));
  for (const [fieldName, field] of Object.entries(jsonFields[name])) {
    const value: unknown = values.get(fieldName);
    if (value === undefined || value === null) continue;
    if (Array.isArray(value)) {
      const elements: readonly unknown[] = value;
      if (elements.length > 0) json[fieldName] = elements.map((element) => valueToJson(field.type, element));
    } else if (field.presence === 'explicit' || !isDefault(value))
      json[fieldName] = valueToJson(field.type, value);
  }
  return json;
}

function isDefault(value: unknown): boolean {
  return (
    value === 0 || value === false || value === '' || (value instanceof Uint8Array && value.length === 0)
  );
}

function valueToJson(type: JsonField['type'], value: unknown): unknown {
  switch (type) {
    case 'uint64':
      return String(value);
    case 'bytes':
      return value instanceof Uint8Array
        ? Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64')
        : value;
    case 'FutureState':
      return typeof value === 'number' ? stateNames.get(value) : value;
    case 'uint32':
    case 'bool':
    case 'string':
      return value;
    default:
      return typeof value === 'object' && value !== null ? messageToJson(type, value) : value;
  }
}
