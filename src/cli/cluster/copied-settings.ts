/**
 * Copies the settings of the cluster's other servers to a new server: a load balancer's address, limits and paths. Without
 * them, the server would advertise the wrong address, or refuse the load balancer's connections.
 */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { isAbsolute, join } from 'node:path';
import { isMap, isScalar, parseDocument } from 'yaml';
import type { Document, YAMLMap } from 'yaml';
import type { GenericSchema } from 'valibot';
import { readText } from '../daemons/server-files.ts';
import { readTextFile } from '../../lib/text/index.ts';
import { editableYaml } from '../command/editable-yaml.ts';
import { settingsOf } from '../configuration/schema-walk.ts';
import { isPerServerSetting, serverSettings } from '../configuration/settings.ts';
import { serverDirectoryOf } from './cluster-files.ts';

/** The server.yaml from which a new server's settings are copied. */
export interface SettingsSource {
  readonly memberId: number;
  readonly file: string;
  readonly document: Document;
  /** The names and addresses in its certificate, among them a load balancer's. */
  readonly names: readonly string[];
}

/** The settings of the first of `memberIds` that has a valid server.yaml, if any. */
export const findSettings = async (
  directory: string,
  memberIds: readonly number[],
): Promise<SettingsSource | undefined> => {
  for (const member of memberIds) {
    const serverDirectory = serverDirectoryOf(directory, member);
    const file = join(serverDirectory, 'server.yaml');
    if (!existsSync(file)) continue;
    const document = editableYaml(readText(file, 'the configuration'));
    if (document.errors.length === 0 && isMap(document.contents))
      return { memberId: member, file, document, names: namesIn(join(serverDirectory, 'server.pem')) };
  }
  return undefined;
};

const namesIn = (certificate: string): string[] => {
  try {
    const { subjectAltName = '' } = new X509Certificate(readTextFile(certificate, { isLenient: true }));
    return [...subjectAltName.matchAll(/(?:DNS|IP Address):([^",\s]+)/g)].map(([, name = '']) => name);
  } catch {
    return [];
  }
};

/** The hosts of `agents.advertise`: clients check that the certificate has them. */
export const advertisedHosts = ({ document }: SettingsSource): string[] => {
  const advertised: unknown = document.toJS().agents?.advertise;
  if (!Array.isArray(advertised)) return [];
  return advertised
    .filter((url): url is string => typeof url === 'string' && URL.canParse(url))
    .map((url) => new URL(url).hostname.replace(/^\[|\]$/g, ''));
};

export interface CopyOptions {
  readonly memberId: number;
  /** The id of the server whose addresses the new one takes over, if any. Only that server's listen addresses are copied whole. */
  readonly inPlaceOf: number | undefined;
}

/** Keeps the target's port, but copies a wildcard host: the source `0.0.0.0:7001` turns `web5:7005` into `0.0.0.0:7005`. */
const listenAddressFor = (source: string, target: string): string => {
  const wildcardHost = /^(0\.0\.0\.0|\[::\]):\d+$/.exec(source)?.[1];
  if (wildcardHost === undefined) return target;
  const colonAndPort = target.slice(target.lastIndexOf(':'));
  return wildcardHost + colonAndPort;
};

/** The setting `data`, if it names a place outside the server's own directory. */
export const outsideDataDirectory = ({ document }: SettingsSource): string | undefined => {
  const data: unknown = document.get('data');
  return typeof data === 'string' && (isAbsolute(data) || data.startsWith('..')) ? data : undefined;
};

/**
 * The new server's data directory, or undefined for the default. If the source uses `/srv/data-2`, member 5 gets `/srv/data-5`. A
 * server that replaces another in place gets `data-5`, because the default directory still holds the old data.
 */
const dataDirectoryFor = (
  source: SettingsSource,
  { memberId, inPlaceOf }: CopyOptions,
): string | undefined => {
  const outside = outsideDataDirectory(source);
  if (outside !== undefined) return `${outside.replace(/-\d+$/, '')}-${memberId}`;
  return inPlaceOf === undefined ? undefined : `data-${memberId}`;
};

/** How much of the source's listen addresses applies to the new server. */
export type ListenCopy = 'whole' | 'wildcard_host' | 'none';

/** Copies the settings of `source` into `target`, except those that the schema `table` marks as per-server. */
const copySettings = (table: GenericSchema, target: YAMLMap, source: YAMLMap, listen: ListenCopy): void => {
  for (const { key, value } of source.items) {
    const name = isScalar(key) ? String(key.value) : '';
    const schema = settingsOf(table)?.[name];
    const targetValue = target.get(name);
    if (schema === undefined) {
      // A setting that the schema does not list is copied as it is.
      target.set(name, value);
    } else if (isMap(value) && isMap(targetValue)) {
      copySettings(schema, targetValue, value, listen);
    } else if (!isPerServerSetting(schema)) {
      target.set(name, value);
    } else if (name === 'listen' && listen !== 'none') {
      // Although `listen` is per-server, all or part of the source's address can apply to the new server.
      target.set(name, listen === 'whole' ? value : listenAddressFor(String(value), String(targetValue)));
    }
  }
};

/** `text`, a new server.yaml, with the source's settings except `data`. */
export const mergedSettings = (text: string, source: SettingsSource, listen: ListenCopy): Document => {
  const document = parseDocument(text);
  copySettings(serverSettings, document.contents as YAMLMap, source.document.contents as YAMLMap, listen);
  return document;
};

/** Merges the source's settings into `text`, the server.yaml of a server that joins the source's cluster. */
export const withSettingsOf = (text: string, source: SettingsSource, options: CopyOptions): string => {
  const document = mergedSettings(
    text,
    source,
    options.inPlaceOf === source.memberId ? 'whole' : 'wildcard_host',
  );
  const data = dataDirectoryFor(source, options);
  if (data !== undefined) document.set('data', data);
  return document.toString({ lineWidth: 0 });
};
