/**
 * Changes single values in a YAML file that belongs to Bolt. All other bytes stay as they are, with the user's comments and layout.
 *
 * The parser only locates a value; the edit is made in the source text. YAML has two styles of collections: flow style is inline, as in
 * `{a: [1]}`, and block style has one indented entry per line.
 */
import { isDeepStrictEqual } from 'node:util';
import { isMap, isNode, isScalar, isSeq, parseDocument, stringify } from 'yaml';
import type { Document, ParsedNode, YAMLMap, YAMLSeq } from 'yaml';
import { errorMessage } from '../../lib/values/index.ts';

/** The map keys and list indexes that lead to a value. */
export type YamlPath = readonly (string | number)[];

/** The caller puts the file's name before the message, as in "inventory.yaml is not valid YAML". */
export class YamlEditError extends Error {}

/** Parses as Bolt's Ruby parser does: YAML 1.1, with duplicate keys allowed. */
const parseLikeRuby = (source: string): Document.Parsed =>
  parseDocument(source, { version: '1.1', uniqueKeys: false, logLevel: 'error' });

export const parseBoltYaml = (source: string): unknown => {
  const document = parseLikeRuby(source);
  try {
    const [error] = document.errors;
    if (error !== undefined) throw error;
    return document.toJS({ maxAliasCount: 10_000 }) ?? {};
  } catch (error) {
    // Keep only the first line: the rest quotes the source.
    const reason = errorMessage(error).replace(/:?\n[^]*/, '');
    throw new YamlEditError(`is not valid YAML: ${reason}`);
  }
};

export const valueAt = (data: unknown, path: YamlPath): unknown =>
  path.reduce<unknown>(
    (inner, key) => (typeof inner === 'object' && inner !== null ? Reflect.get(inner, key) : undefined),
    data,
  );

/** Serializes a value in flow style. */
export const toFlowYaml = (value: unknown): string =>
  stringify(value, {
    version: '1.1',
    collectionStyle: 'flow',
    flowCollectionPadding: false,
    lineWidth: 0,
  }).trim();

/** Wraps a value in maps: the keys `a` and `b` give `{a: {b: value}}`. */
const nested = (keys: YamlPath, value: unknown): unknown =>
  keys.reduceRight((inner, key) => ({ [key]: inner }), value);

/** The same nesting as lines in block style, with the first key at `column`. */
const blockLines = (keys: YamlPath, value: unknown, column: number): readonly string[] =>
  keys.map((key, depth) => {
    const keyText = `${' '.repeat(column + 2 * depth)}${key}:`;
    const isInnermost = depth === keys.length - 1;
    return isInnermost ? `${keyText} ${toFlowYaml(value)}` : keyText;
  });

const byteOrderMark = /^\uFEFF/;
const lineStart = (source: string, offset: number): number => source.slice(0, offset).lastIndexOf('\n') + 1;
const columnOf = (source: string, offset: number): number =>
  source.slice(lineStart(source, offset), offset).replace(byteOrderMark, '').length;

/** Replaces a range of the source. The inserted text gets the file's line endings. */
const replaceRange = (source: string, start: number, end: number, inserted: string): string =>
  source.slice(0, start) +
  inserted.replaceAll('\n', source.includes('\r\n') ? '\r\n' : '\n') +
  source.slice(end);

const insertAt = (source: string, offset: number, inserted: string): string =>
  replaceRange(source, offset, offset, inserted);

/** The offset just after the last non-blank character before `offset`. */
const contentEndBefore = (source: string, offset: number): number => source.slice(0, offset).trimEnd().length;

/** Inserts lines below the last non-blank line before `offset`. If there is no such line, they go at the end of the file. */
const insertLines = (source: string, offset: number, lines: readonly string[]): string => {
  const text = `${lines.join('\n')}\n`;
  const contentEnd = contentEndBefore(source, offset);
  const nextNewline = source.indexOf('\n', contentEnd);
  if (contentEnd > 0 && nextNewline >= 0) return insertAt(source, nextNewline + 1, text);
  const lacksFinalNewline = source !== '' && !source.endsWith('\n');
  return insertAt(source, source.length, lacksFinalNewline ? `\n${text}` : text);
};

/** True for `null`, `~`, and a value that is omitted, as in `key:`. */
const isNullScalar = (node: unknown): node is ParsedNode => isScalar(node) && node.value === null;

/** The end of the last value. A block collection's own range can include comments that belong to what follows. */
const endOf = (node: unknown): number => {
  if (isMap(node) && node.flow !== true) return endOf(node.items.at(-1)?.value ?? node.items.at(-1)?.key);
  if (isSeq(node) && node.flow !== true) return endOf(node.items.at(-1));
  if (!isNode(node)) return 0;
  const [, end] = node.range ?? [0, 0];
  return end;
};

/** Adds an entry at the end of a block map, or at the start of a flow map. */
const insertEntry = (source: string, map: YAMLMap, keys: YamlPath, value: unknown): string => {
  const start = map.range?.[0] ?? 0;
  if (map.flow !== true)
    return insertLines(source, endOf(map), blockLines(keys, value, columnOf(source, start)));
  const entryWithoutBraces = toFlowYaml(nested(keys, value)).slice(1, -1);
  const afterOpeningBrace = start + 1;
  const separator = map.items.length === 0 ? '' : ', ';
  return insertAt(source, afterOpeningBrace, entryWithoutBraces + separator);
};

const appendItem = (source: string, list: YAMLSeq, value: unknown): string => {
  const [start, end] = list.range ?? [0, 0];
  const item = toFlowYaml(value);
  if (list.flow !== true) {
    const indentation = ' '.repeat(columnOf(source, start));
    return insertLines(source, endOf(list), [`${indentation}- ${item}`]);
  }
  if (list.items.length > 0) return insertAt(source, endOf(list.items.at(-1)), `, ${item}`);
  const closingBracket = end - 1;
  return insertAt(source, closingBracket, item);
};

/** Replaces a node with a value in flow style. `keyEnd` is the offset at which the node's key ends. */
const replaceNode = (source: string, node: ParsedNode, keyEnd: number, value: unknown): string => {
  const isBlock = (isMap(node) || isSeq(node)) && node.flow !== true;
  const [start] = node.range;
  const end = contentEndBefore(source, endOf(node));
  const afterColon = source.indexOf(':', keyEnd) + 1;
  const text = toFlowYaml(value);
  // A block collection starts below its key, but the new value goes on the key's line.
  if (isBlock) return replaceRange(source, afterColon, end, ` ${text}`);
  const isOmitted = end <= start;
  if (isOmitted) return insertAt(source, afterColon, ` ${text}`);
  return replaceRange(source, start, end, text);
};

/** Follows `path` as far as it exists, and edits the source there. Undefined if the path leads through an alias or a scalar. */
const editSource = (source: string, path: YamlPath, value: unknown): string | undefined => {
  let node: unknown = parseLikeRuby(source).contents;
  if (node === null || isNullScalar(node))
    return insertLines(source, source.length, blockLines(path, value, 0));
  let keyEnd = 0;
  for (const [depth, key] of path.entries()) {
    const rest = path.slice(depth);
    if (isNullScalar(node)) return replaceNode(source, node, keyEnd, nested(rest, value));
    if (isSeq(node) && typeof key === 'number') {
      if (key >= node.items.length) return appendItem(source, node, value);
      node = node.items[key];
      continue;
    }
    if (!isMap(node)) return undefined;
    // Of duplicate keys, the last one applies.
    const pair = node.items.findLast((item) => isScalar(item.key) && item.key.value === key);
    if (pair === undefined) return insertEntry(source, node, rest, value);
    keyEnd = endOf(pair.key);
    node = pair.value;
  }
  return isNode(node) ? replaceNode(source, node as ParsedNode, keyEnd, value) : undefined;
};

/** Sets a value in parsed data, and creates missing maps. It mutates `data`, so that YAML aliases change too, as in the file. */
const assign = (data: unknown, [key = '', ...rest]: YamlPath, value: unknown): void => {
  const inner: unknown = valueAt(data, [key]);
  if (rest.length > 0 && typeof inner === 'object' && inner !== null) assign(inner, rest, value);
  else Reflect.set(data as object, key, nested(rest, value));
};

/**
 * Returns the source with a value set, or appended if the path ends with a list's length. As a safeguard, it makes the same change in the
 * parsed data, and throws unless the edited source parses to exactly that.
 */
export const withValue = (source: string, path: YamlPath, value: unknown): string => {
  const expected = parseBoltYaml(source);
  assign(expected, path, value);
  const result = editSource(source, path, value);
  if (
    result !== undefined &&
    parseLikeRuby(result).errors.length === 0 &&
    isDeepStrictEqual(parseBoltYaml(result), expected)
  )
    return result;
  throw new YamlEditError(
    `cannot be changed safely, perhaps because of an alias: set ${path.join('.')} to ${toFlowYaml(value)} yourself, and run the command again`,
  );
};
