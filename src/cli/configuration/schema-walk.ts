/** Walks a table of settings, which is a nested valibot schema, to find unknown names in a file and to list all settings. */
import * as v from 'valibot';
import { nearestName, placeOfPath } from '../../lib/text/index.ts';
import { isObject } from '../../lib/values/index.ts';

type Schema = v.GenericSchema;

const isGroupSchema = (
  schema: Schema,
): schema is Schema & { readonly entries: Readonly<Record<string, Schema>> } => 'entries' in schema;
const isListSchema = (schema: Schema): schema is Schema & { readonly item: Schema } => 'item' in schema;
const isRecordSchema = (schema: Schema): schema is Schema & { readonly value: Schema } =>
  schema.type === 'record';
const isWrapperSchema = (schema: Schema): schema is Schema & { readonly wrapped: Schema } =>
  'wrapped' in schema;

/** Removes wrappers such as `v.optional`. */
const unwrapped = (schema: Schema): Schema => (isWrapperSchema(schema) ? unwrapped(schema.wrapped) : schema);

/** The settings of a group; undefined if the schema is of something else. */
export const settingsOf = (table: Schema): Readonly<Record<string, Schema>> | undefined => {
  const schema = unwrapped(table);
  return isGroupSchema(schema) ? schema.entries : undefined;
};

/** The schema of a list's items; undefined if the schema is of something else. */
export const itemOf = (table: Schema): Schema | undefined => {
  const schema = unwrapped(table);
  return isListSchema(schema) ? schema.item : undefined;
};

const childPlace = (place: string, name: string): string => (place === '' ? name : `${place}.${name}`);

/** A name from a file can be any text, so it is quoted and shortened. */
const shownName = (name: string): string => {
  const text = JSON.stringify(name);
  return text.length > 60 ? `${text.slice(0, 57)}...` : text;
};

export interface SettingProblem {
  /** Such as `cluster.members[1].name`; empty for the whole file. */
  readonly place: string;
  readonly problem: string;
  /** The unknown name, if that is the problem. */
  readonly name?: string;
}

/**
 * A problem for each name in `value` that is not in the table, with the name that was probably meant. Also one for each
 * list in the place of a group, because valibot would accept it as an empty group.
 */
export const unknownSettings = (table: Schema, value: unknown, place = ''): SettingProblem[] => {
  const schema = unwrapped(table);
  if ((isGroupSchema(schema) || isRecordSchema(schema)) && Array.isArray(value)) {
    return [{ place, problem: 'must be a group of settings, got a list' }];
  }
  if (isGroupSchema(schema) && isObject(value)) {
    const known = Object.keys(schema.entries);
    return Object.entries(value).flatMap(([name, inner]) => {
      const entry = Object.hasOwn(schema.entries, name) ? schema.entries[name] : undefined;
      if (entry !== undefined) return unknownSettings(entry, inner, childPlace(place, name));
      const suggestion = nearestName(name, known);
      const advice =
        suggestion === undefined ? `valid settings: ${known.join(', ')}` : `did you mean ${suggestion}?`;
      return [{ place, name, problem: `unknown setting ${shownName(name)} (${advice})` }];
    });
  }
  if (isRecordSchema(schema) && isObject(value))
    return Object.entries(value).flatMap(([name, inner]) =>
      unknownSettings(schema.value, inner, childPlace(place, name)),
    );
  if (isListSchema(schema) && Array.isArray(value)) {
    const items: readonly unknown[] = value;
    return items.flatMap((item, index) => unknownSettings(schema.item, item, `${place}[${index}]`));
  }
  return [];
};

export interface DescribedSetting {
  /** Such as `log.level` or `cluster.members[].id`. */
  readonly place: string;
  readonly description: string;
  /** As written in the file; undefined if the setting is required. */
  readonly defaultValue: string | undefined;
}

/** Pass the schema with its wrapper, which holds the default. */
const defaultOf = (schema: Schema): unknown => ('default' in schema ? schema.default : undefined);

const defaultTextOf = (schema: Schema): string | undefined => {
  const value = defaultOf(schema);
  if (typeof value === 'string') return value;
  if (typeof value === 'number' || typeof value === 'boolean' || Array.isArray(value))
    return JSON.stringify(value);
  return undefined;
};

/** All settings, in the order of the table. */
export const describeSettings = (table: Schema, place = ''): DescribedSetting[] => {
  const schema = unwrapped(table);
  if (isGroupSchema(schema)) {
    return Object.entries(schema.entries).flatMap(([name, entry]) =>
      describeSettings(entry, childPlace(place, name)),
    );
  }
  if (isListSchema(schema)) {
    const items = describeSettings(schema.item, `${place}[]`);
    const isOptionalList = Array.isArray(defaultOf(table));
    if (!isOptionalList) return items;
    // The whole list can be omitted, so none of its settings is shown as required.
    return items.map((item) => ({ ...item, defaultValue: item.defaultValue ?? 'none' }));
  }
  return [{ place, description: v.getDescription(table) ?? '', defaultValue: defaultTextOf(table) }];
};

/** The place of a problem, such as `cluster.members[1].name`. */
export const placeOf = (issue: v.BaseIssue<unknown>): string =>
  placeOfPath((issue.path ?? []).map(({ key }) => (typeof key === 'number' ? key : String(key))));
