/**
 * Collects from a cluster's directory what one host needs, in the layout that all installations use:
 *
 *   /etc/futurestore/server.yaml, with its keys, policy.yaml and ca/     a server
 *   /etc/futurestore/relay.yaml, with agents/NAME.*                      a node
 *
 * Files are collected on request, so they include every edit and renewal since `init`.
 */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { dirname, isAbsolute, join, relative, resolve } from 'node:path';
import { editableYaml } from '../command/editable-yaml.ts';
import { loadProfile } from '../../client/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { markerName } from '../daemons/data-marks.ts';
import {
  isInlineJson,
  isInlinePem,
  readBytes,
  readRawPolicyDocument,
  readServerConfiguration,
  readText,
} from '../daemons/server-files.ts';
import { serverDirectoryOf, serverIdsIn } from './cluster-files.ts';
import { findSettings } from './copied-settings.ts';
import type { PackagedFile } from './tar.ts';

const settingsDirectory = 'etc/futurestore';
/** The unit's `--data-in`. */
const stateDirectory = 'var/lib/futurestore-server';
/** The user and group of the services. */
const account = 'futurestore';

export type HostFile = PackagedFile & { readonly modifiedSeconds: number };

export interface Host {
  readonly kind: 'server' | 'node';
  /** Its server.yaml or profile in the cluster's directory. */
  readonly file: string;
}

const invalid = (message: string): FuturestoreError => new FuturestoreError('CONFIGURATION_INVALID', message);

/**
 * Each server's server.yaml, by the server's name. Directories are named by id, so after a replacement `server-4` may belong to the server
 * named server-3. Of several with one name, the newest has replaced the others.
 */
const serversByName = async (directory: string): Promise<ReadonlyMap<string, string>> => {
  const servers = new Map<string, string>();
  for (const id of (await serverIdsIn(directory)).toReversed()) {
    const file = join(serverDirectoryOf(directory, id), 'server.yaml');
    if (!existsSync(file)) continue;
    const members: unknown = (await findSettings(directory, [id]))?.document.toJS().cluster?.members;
    const self = Array.isArray(members) && members.find((one: { id?: unknown } | null) => one?.id === id);
    // Skipping a damaged file could select the server that it has replaced. Reading it in full reports the damage.
    servers.set(typeof self?.name === 'string' ? self.name : readServerConfiguration(file).self.name, file);
  }
  return servers;
};

/** `name`: a server's or an agent's. `agents/NAME` and `servers/NAME` choose one of the two. Throws CONFIGURATION_INVALID. */
export const findHost = async (directory: string, name: string): Promise<Host> => {
  if (!existsSync(join(directory, 'ca')))
    throw invalid(`${directory} has no cluster: use --dir to specify the directory that init created`);
  const [, only, bareName = name] = /^(agents|servers)\/(.+)$/.exec(name) ?? [];
  const servers = await serversByName(directory);
  const server = only === 'agents' ? undefined : servers.get(bareName);
  const profile = join(directory, 'agents', `${bareName}.yaml`);
  const isAgent = only !== 'servers' && !bareName.includes('/') && existsSync(profile);
  if (server !== undefined && isAgent)
    throw invalid(`${name} is both a server and an agent: specify servers/${name} or agents/${name}`);
  if (server !== undefined) return { kind: 'server', file: server };
  if (isAgent) return { kind: 'node', file: profile };
  throw invalid(
    `${directory} has no server or agent named ${JSON.stringify(name)}. Its servers are ${[...servers.keys()].join(', ')}: ` +
      'add another with futurestore member add, or an agent with futurestore cert',
  );
};

const isOutside = (relativePath: string): boolean => relativePath.split('/')[0] === '..';

const modifiedSecondsOf = (path: string): number => Math.floor(statSync(path).mtimeMs / 1000);

/** The files below /etc/futurestore. Root owns them all, so a service cannot change its own settings. */
class SettingsFiles {
  readonly #clusterDirectory: string;
  /** By their path below /etc/futurestore. */
  readonly #files = new Map<string, HostFile & { readonly source: string }>();

  constructor(clusterDirectory: string) {
    this.#clusterDirectory = clusterDirectory;
  }

  add(source: string, place: string, options: { isSecret?: boolean; text?: string } = {}): void {
    const inCluster = relative(this.#clusterDirectory, source);
    if (isOutside(inCluster) || isOutside(place))
      throw invalid(
        `${source} is outside ${this.#clusterDirectory}: move it there, or name it by its absolute path on the host`,
      );
    if (/^ca\/[^/]+\.key$/.test(inCluster))
      throw invalid(
        `${source} is the key of a CA, which no host may have: correct the setting that names it`,
      );
    const other = this.#files.get(place)?.source ?? source;
    if (other !== source)
      throw invalid(`${source} and ${other} would both be /${settingsDirectory}/${place}: rename one`);
    const content = options.text === undefined ? readBytes(source, 'the file') : Buffer.from(options.text);
    const isPrivate = options.isSecret === true || (statSync(source).mode & 0o004) === 0;
    this.#files.set(place, {
      source,
      path: `${settingsDirectory}/${place}`,
      content,
      modifiedSeconds: modifiedSecondsOf(source),
      ...(isPrivate ? { mode: 0o640, group: account } : { mode: 0o644 }),
    });
  }

  /** Adds a YAML file, and the files that `settings` name by relative paths. `placeOf` gives their new paths. */
  addWithReferences(
    source: string,
    place: string,
    settings: readonly string[],
    placeOf: (file: string) => string,
  ): void {
    const document = editableYaml(readText(source, 'the file'));
    let hasInlineKey = false;
    for (const setting of settings.map((name) => name.split('.'))) {
      const value = document.getIn(setting);
      const isSecret = ['key', 'token_file'].includes(setting.at(-1) ?? '');
      if (typeof value !== 'string' || isAbsolute(value)) continue;
      if (isInlinePem(value)) {
        hasInlineKey ||= isSecret;
        continue;
      }
      const file = resolve(dirname(source), value);
      this.add(file, placeOf(file), { isSecret });
      document.setIn(setting, placeOf(file));
    }
    this.add(source, place, { text: document.toString({ lineWidth: 0 }), isSecret: hasInlineKey });
  }

  has(source: string): boolean {
    return [...this.#files.values()].some((file) => file.source === source);
  }

  /** Each directory comes before its contents. */
  list(): readonly HostFile[] {
    const all = new Map<string, HostFile>();
    for (const file of this.#files.values()) {
      all.set(file.path, file);
      for (let path = dirname(file.path); path !== dirname(settingsDirectory); path = dirname(path))
        all.set(path, { path, mode: 0o755, modifiedSeconds: file.modifiedSeconds });
    }
    return [...all.values()].sort((one, other) => (one.path < other.path ? -1 : 1));
  }
}

/** The relative paths of the issuers, revocation lists and key sets in a policy file. */
export const pathsInPolicy = (policyFile: string): readonly string[] =>
  Object.values(readRawPolicyDocument(policyFile).realms)
    .flatMap(({ tls, jwt }) => [tls?.issuer, tls?.crl, jwt?.keys])
    .filter((path) => path !== undefined)
    .filter((path) => !isAbsolute(path) && !isInlinePem(path) && !isInlineJson(path));

const serverSettings = ['agents.cert', 'agents.key', 'peers.ca', 'peers.cert', 'peers.key', 'policy'];

const addServer = (files: SettingsFiles, directory: string, file: string): void => {
  const { policyFile, clusterId, self } = readServerConfiguration(file);
  const placeOf = (path: string): string => {
    const inOwnDirectory = relative(dirname(file), path);
    return isOutside(inOwnDirectory) ? relative(directory, path) : inOwnDirectory;
  };
  // Applied policies may name any of these, not only the policy file.
  for (const name of readdirSync(join(directory, 'ca')).filter((one) => one.endsWith('.pem')))
    files.add(join(directory, 'ca', name), `ca/${name}`);
  files.addWithReferences(file, 'server.yaml', serverSettings, placeOf);
  if (files.has(policyFile))
    for (const path of pathsInPolicy(policyFile))
      files.add(resolve(dirname(policyFile), path), join(dirname(placeOf(policyFile)), path));
  // It keeps a restored server from starting empty, if its data is left behind.
  const marker = markerName(clusterId, self.id);
  if (existsSync(join(dirname(file), marker))) files.add(join(dirname(file), marker), marker);
};

const profileSettings = ['ca', 'cert', 'key', 'readers_ca', 'token_file'];

/** The settings, certificates and keys of a host. Throws CONFIGURATION_INVALID. */
export const settingsFilesOf = (directory: string, { kind, file }: Host): readonly HostFile[] => {
  const files = new SettingsFiles(directory);
  if (kind === 'server') addServer(files, directory, file);
  else {
    loadProfile(file);
    files.addWithReferences(file, 'relay.yaml', profileSettings, (path) => relative(directory, path));
  }
  return files.list();
};

/** The data that a restore has put beside a server.yaml. Undefined if there is none. */
export const restoredDataOf = ({ kind, file }: Host): string | undefined => {
  const data = join(dirname(file), 'data');
  const isInUse = kind === 'server' && readServerConfiguration(file).dataDirectory === data;
  return isInUse && existsSync(data) ? data : undefined;
};

/** Reads one file at a time, because a store can be large. */
export function* dataFilesOf(data: string): Generator<HostFile> {
  const owner = { user: account, group: account };
  yield { path: stateDirectory, mode: 0o700, modifiedSeconds: modifiedSecondsOf(data), ...owner };
  for (const name of ['', ...readdirSync(data, { recursive: true, encoding: 'utf8' }).sort()]) {
    const source = join(data, name);
    yield {
      path: join(stateDirectory, 'data', name),
      modifiedSeconds: modifiedSecondsOf(source),
      ...owner,
      ...(statSync(source).isDirectory()
        ? { mode: 0o700 }
        : { mode: 0o600, content: readBytes(source, 'the data file') }),
    };
  }
}
