/** Gives the servers of a restored cluster the settings of the old one, such as its backups and its load balancer. */
import { existsSync } from 'node:fs';
import { cp } from 'node:fs/promises';
import { dirname, isAbsolute, join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Document } from 'yaml';
import { editableYaml } from '../command/editable-yaml.ts';
import { readClusterFile, serverDirectoryOf, serverIdsIn, writePublic } from './cluster-files.ts';
import {
  findSettings,
  mergedSettings,
  outsideDataDirectory,
  type SettingsSource,
} from './copied-settings.ts';
import { pathsInPolicy } from './host-files.ts';

export interface KeptSettings {
  /** The old files whose settings were copied. Empty: the new servers have the defaults. */
  readonly settingsFrom: readonly string[];
  /** The old servers' own choices of `data`. They are not copied, because the restored data is in the default place. */
  readonly unusedDataDirectories: readonly string[];
}

/** The servers that have a valid server.yaml, by id. */
export const oldServersIn = async (directory: string): Promise<SettingsSource[]> => {
  const ids = (await serverIdsIn(directory).catch(() => [])).toReversed();
  const servers = await Promise.all(ids.map((id) => findSettings(directory, [id])));
  return servers.filter((server) => server !== undefined);
};

/** The addresses of the file's own server in cluster.members. */
const placeOf = (document: Document): unknown => {
  const { cluster, member } = document.toJS();
  const members: unknown = cluster?.members;
  if (!Array.isArray(members)) return undefined;
  const { peers, agents } = members.find((one: { id?: unknown } | null) => one?.id === member) ?? {};
  return [peers, agents];
};

/** Copies the policy file that the settings name, and the files that it names, as far as they are in the old cluster's directory. */
const copyPolicyFile = async ({ document, file }: SettingsSource, serverDirectory: string): Promise<void> => {
  const copy = async (path: string): Promise<boolean> => {
    const source = join(dirname(file), path);
    const isCopied = !relative(dirname(dirname(file)), source).startsWith('..') && existsSync(source);
    if (isCopied) await cp(source, join(serverDirectory, path), { dereference: true });
    return isCopied;
  };
  const policy: unknown = document.get('policy');
  if (typeof policy !== 'string' || isAbsolute(policy) || !(await copy(policy))) return;
  for (const path of pathsInPolicy(join(dirname(file), policy))) await copy(join(dirname(policy), path));
};

/**
 * Each new server gets the settings of the latest old one at its addresses, or else those of the first.
 *
 * @param isLocal The new cluster is only for this machine, so it must not listen on all addresses as the old one did.
 */
export const keepSettings = async (
  oldServers: readonly SettingsSource[],
  directory: string,
  ids: readonly number[],
  isLocal: boolean,
): Promise<KeptSettings> => {
  const sources = new Set<SettingsSource>();
  for (const id of ids) {
    const file = join(serverDirectoryOf(directory, id), 'server.yaml');
    const text = await readClusterFile(file);
    const place = placeOf(editableYaml(text));
    const predecessor = oldServers.findLast(({ document }) => isDeepStrictEqual(placeOf(document), place));
    const source = predecessor ?? oldServers[0];
    if (source === undefined) break;
    const elsewhere = isLocal ? 'none' : 'wildcard_host';
    const merged = mergedSettings(text, source, predecessor === undefined ? elsewhere : 'whole');
    // A trial beside the running cluster must not put its older data among that cluster's backups, or send clients to its load balancer.
    if (isLocal && predecessor === undefined)
      for (const path of [
        ['backup', 'directory'],
        ['agents', 'advertise'],
      ])
        if (merged.hasIn(path)) merged.deleteIn(path);
    await writePublic(file, merged.toString({ lineWidth: 0 }));
    await copyPolicyFile(source, dirname(file));
    sources.add(source);
  }
  return {
    settingsFrom: [...sources].map(({ file }) => file),
    unusedDataDirectories: [...new Set([...sources].flatMap((source) => outsideDataDirectory(source) ?? []))],
  };
};
