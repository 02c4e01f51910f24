/**
 * Copies the settings of the cluster's other servers to a new server: a load balancer's address, limits and paths. Without
 * them, the server would advertise the wrong address, or refuse the load balancer's connections.
 */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { isMap, isScalar, parseDocument } from 'yaml';
import type { Document, YAMLMap } from 'yaml';
import type { GenericSchema } from 'valibot';
import { settingsOf } from '../configuration/schema-walk.ts';
import { isOwnSetting, serverSettings } from '../configuration/settings.ts';
import { serverDirectoryOf } from './cluster-files.ts';

/** A server.yaml in the cluster's directory, whose settings a new server takes over. */
export interface SettingsSource {
  readonly file: string;
  readonly document: Document;
  /** The names and addresses in its certificate, among them a load balancer's. */
  readonly names: readonly string[];
}

/** Undefined if there is no file that can be used. `members`: by preference. */
export const findSettings = async (
  directory: string,
  members: readonly number[],
): Promise<SettingsSource | undefined> => {
  for (const member of members) {
    const place = serverDirectoryOf(directory, member);
    const file = join(place, 'server.yaml');
    if (!existsSync(file)) continue;
    const document = parseDocument(await readFile(file, 'utf8'));
    if (document.errors.length === 0 && isMap(document.contents))
      return { file, document, names: await namesIn(join(place, 'server.pem')) };
  }
  return undefined;
};

const namesIn = async (certificate: string): Promise<string[]> => {
  try {
    const { subjectAltName = '' } = new X509Certificate(await readFile(certificate));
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

export interface TakingOver {
  readonly member: number;
  /** The new server has the addresses of the one whose settings it takes, so it listens where that one did. */
  readonly samePlace: boolean;
}

/** The new server's own port, on all addresses if the other server listens on all. */
const listenAs = (other: string, own: string): string => {
  const [, everywhere] = /^(0\.0\.0\.0|\[::\]):\d+$/.exec(other) ?? [];
  return everywhere === undefined ? own : `${everywhere}${own.slice(own.lastIndexOf(':'))}`;
};

/**
 * The directory for the new server's data, if it is not the default, `data` beside its server.yaml. A server whose data are somewhere
 * else has a neighbour there: beside `/srv/data-2` it is `/srv/data-5` for member 5. A server that takes the place of another one finds
 * that one's data in the default directory, and so gets `data-5`.
 */
const dataOf = (other: unknown, { member, samePlace }: TakingOver): string | undefined => {
  const isElsewhere = typeof other === 'string' && (isAbsolute(other) || other.startsWith('..'));
  if (isElsewhere) return `${other.replace(/-\d+$/, '')}-${member}`;
  return samePlace ? `data-${member}` : undefined;
};

/** Takes over all settings but those that the table has as a server's own. */
const takeOver = (table: GenericSchema, own: YAMLMap, other: YAMLMap, samePlace: boolean): void => {
  for (const { key, value } of other.items) {
    const name = isScalar(key) ? String(key.value) : '';
    const schema = settingsOf(table)?.[name];
    const present = own.get(name);
    if (schema !== undefined && isMap(value) && isMap(present)) takeOver(schema, present, value, samePlace);
    else if (schema === undefined || !isOwnSetting(schema) || (samePlace && name === 'listen'))
      own.set(name, value);
    else if (name === 'listen') own.set(name, listenAs(String(value), String(present)));
  }
};

/** `text`: the server.yaml of a new server. Returns it with the settings of the other one. */
export const withSettingsOf = (
  text: string,
  { document: other }: SettingsSource,
  how: TakingOver,
): string => {
  const document = parseDocument(text);
  takeOver(serverSettings, document.contents as YAMLMap, other.contents as YAMLMap, how.samePlace);
  const data = dataOf(other.get('data'), how);
  if (data !== undefined) document.set('data', data);
  return document.toString({ lineWidth: 0 });
};
