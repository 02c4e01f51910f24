/** A server's effective settings: those in server.yaml, and the defaults for the rest. */
import type { GenericSchema } from 'valibot';
import { placeOfPath } from '../../lib/text/index.ts';
import { isObject } from '../../lib/values/index.ts';
import { describeSettings, itemOf, settingsOf } from './schema-walk.ts';
import { serverSettings } from './settings.ts';

export interface EffectiveSetting {
  /** Such as `log.level` or `cluster.members[0].id`. */
  readonly setting: string;
  /** As written in the file. */
  readonly value: string;
  /** The file does not set it. */
  readonly isDefault: boolean;
}

const formatValue = (value: unknown): string =>
  Array.isArray(value) ? value.map(String).join(', ') : String(value);

/** The settings at and below `path`, with their default values. */
const defaultsAt = (schema: GenericSchema, path: string): EffectiveSetting[] =>
  describeSettings(schema, path).map(({ place, defaultValue = 'none' }) => ({
    // A list of plain values is one setting: `hosts`, not `hosts[]`.
    setting: place.replace(/\[\]$/, ''),
    value: defaultValue,
    isDefault: true,
  }));

/** The settings at and below `path`, where the file has `fileValue`. */
const walk = (schema: GenericSchema, fileValue: unknown, path: string): EffectiveSetting[] => {
  if (fileValue === undefined) return defaultsAt(schema, path);
  // An empty list has no values to show. It is shown like an omitted one, but as set by the file.
  if (Array.isArray(fileValue) && fileValue.length === 0)
    return defaultsAt(schema, path).map((setting) => ({ ...setting, isDefault: false }));
  const settings = settingsOf(schema);
  if (settings !== undefined && isObject(fileValue)) {
    return Object.entries(settings).flatMap(([name, inner]) =>
      walk(inner, fileValue[name], path === '' ? name : placeOfPath([path, name])),
    );
  }
  const item = itemOf(schema);
  const isListOfGroups = item !== undefined && settingsOf(item) !== undefined;
  if (isListOfGroups && Array.isArray(fileValue))
    return fileValue.flatMap((one: unknown, index) => walk(item, one, placeOfPath([path, index])));
  return [{ setting: path, value: formatValue(fileValue), isDefault: false }];
};

/** `data`: the parsed content of a valid server.yaml. */
export const effectiveSettings = (data: unknown): EffectiveSetting[] => walk(serverSettings, data, '');
