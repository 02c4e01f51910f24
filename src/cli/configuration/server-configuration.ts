/** Reads server.yaml: returns the checked configuration, or reports all problems at once. */
import { availableParallelism } from 'node:os';
import { dirname, resolve, sep } from 'node:path';
import { defaultGatewayThreads, gatewayLimits } from '../../store/index.ts';
import type { MemberSettings } from '../../store/index.ts';
import { cgroupCpuLimit } from './cgroup-limits.ts';
import type { ServerSettings } from './settings.ts';
import { defaultStoreBytes } from './store-size.ts';
import { serverSettings } from './settings.ts';
import type { SettingProblem } from './schema-walk.ts';
import { describeSettings } from './schema-walk.ts';
import { checkedFile, invalidFileError } from './settings-file.ts';

export interface BackupSettings {
  readonly publicKeys: readonly string[];
  readonly directory: string;
  readonly everyMs: number;
  readonly keep: number;
}

/** All settings of one server, as `server.yaml` has them. Paths are absolute, durations in milliseconds, sizes in bytes. */
export interface ServerConfiguration extends MemberSettings {
  readonly file: string;
  /** With an empty data directory, the server gets the data from the running cluster instead of founding a new one. */
  readonly join: boolean;
  readonly agents: MemberSettings['agents'] & { readonly cert: string; readonly key: string };
  readonly peers: MemberSettings['peers'] & {
    readonly ca: string;
    readonly cert: string;
    readonly key: string;
  };
  readonly policyFile: string;
  readonly logLevel: ServerSettings['log']['level'];
  readonly stopGraceMs: number;
  /** Absent: the server saves no snapshots. */
  readonly backup?: BackupSettings;
}

const duplicates = (values: readonly string[]): string[] => [
  ...new Set(values.filter((value, index) => values.indexOf(value) !== index)),
];

/** Each heartbeat wakes all servers, and more than five per election timeout add no safety. */
const heartbeatIntervalMsOf = ({
  heartbeat_interval: interval,
  election_timeout: timeout,
}: ServerSettings): number => (interval === 'auto' ? Math.min(200, timeout / 5) : interval);

const gatewayThreadsOf = ({ gateway: { workers } }: ServerSettings): number =>
  workers === 'auto' ? defaultGatewayThreads(Math.min(availableParallelism(), cgroupCpuLimit())) : workers;

/** Conflicts between settings that are each valid. */
const contradictions = (settings: ServerSettings): SettingProblem[] => {
  const { members } = settings.cluster;
  const problems: SettingProblem[] = [];
  const report = (place: string, problem: string): unknown => problems.push({ place, problem });
  if (!members.some(({ id }) => id === settings.member)) {
    const ids = members.map(({ id }) => id).join(', ');
    report('member', `${settings.member} is not one of cluster.members (${ids})`);
  }
  const repeated = {
    ids: duplicates(members.map(({ id }) => String(id))),
    names: duplicates(members.map(({ name }) => name)),
    'addresses for peers': duplicates(members.map(({ peers }) => `${peers.host}:${peers.port}`)),
    'addresses for agents': duplicates(members.map(({ agents }) => agents)),
  };
  for (const [what, values] of Object.entries(repeated)) {
    if (values.length > 0)
      report('cluster.members', `${what} must be unique, but these are repeated: ${values.join(', ')}`);
  }
  if (heartbeatIntervalMsOf(settings) * 3 > settings.election_timeout) {
    report(
      'heartbeat_interval',
      `${heartbeatIntervalMsOf(settings)}ms must be at most a third of election_timeout (${settings.election_timeout}ms), or a single lost heartbeat causes an election`,
    );
  }
  const { level, audit_writes: auditsWrites } = settings.log;
  if (auditsWrites && (level === 'warn' || level === 'error'))
    report('log.audit_writes', `logs nothing at log.level ${level}: set the level to info`);
  const listens = [settings.agents.listen, settings.peers.listen, settings.admin.listen];
  const taken = duplicates(
    listens.filter(({ port }) => port !== 0).map(({ host, port }) => `${host}:${port}`),
  );
  if (taken.length > 0)
    report(
      '',
      `agents, peers and admin must listen on different ports, but these are repeated: ${taken.join(', ')}`,
    );
  return problems;
};

const backupOf = ({ backup, data }: ServerSettings, file: string, dataRoot: string): BackupSettings => {
  const directory = resolve(dataRoot, backup.directory);
  if (`${directory}${sep}`.startsWith(`${resolve(dataRoot, data)}${sep}`))
    throw invalidFileError(file, [
      `backup.directory: ${directory} is in the data directory, and would be deleted with it: choose another one`,
    ]);
  return { publicKeys: [...new Set(backup.to_keys)], directory, everyMs: backup.every, keep: backup.keep };
};

/** Backup settings without a key would look as if there were backups. `data`: the file's content, without defaults. */
const missingBackupKey = (data: unknown, { backup }: ServerSettings): SettingProblem[] => {
  const { backup: given = {} } = data as { readonly backup?: object };
  if (backup.to_keys.length > 0 || Object.keys(given).every((name) => name === 'to_keys')) return [];
  const problem =
    'needs to_keys, because snapshots are encrypted: make a key with futurestore snapshot new-key';
  return [{ place: 'backup', problem }];
};

const toConfiguration = (settings: ServerSettings, file: string, dataRoot: string): ServerConfiguration => {
  const relativeToFile = (path: string): string => resolve(dirname(file), path);
  const members = settings.cluster.members.toSorted((a, b) => a.id - b.id);
  const self = members.find(({ id }) => id === settings.member);
  if (self === undefined) throw new RangeError(`member ${settings.member} must have been checked to exist`);
  return {
    file,
    clusterId: settings.cluster.id,
    members,
    self,
    dataDirectory: resolve(dataRoot, settings.data),
    join: settings.join,
    foundWith: settings.found_with,
    agents: {
      listen: settings.agents.listen,
      cert: relativeToFile(settings.agents.cert),
      key: relativeToFile(settings.agents.key),
      advertise: settings.agents.advertise,
      proxies: settings.agents.proxy_protocol.trusted,
      connectionMaxAgeMs: settings.agents.connection_max_age,
      origins: settings.agents.origins,
    },
    peers: {
      listen: settings.peers.listen,
      ca: relativeToFile(settings.peers.ca),
      cert: relativeToFile(settings.peers.cert),
      key: relativeToFile(settings.peers.key),
    },
    adminListen: settings.admin.listen,
    policyFile: relativeToFile(settings.policy),
    electionTimeoutMs: settings.election_timeout,
    heartbeatIntervalMs: heartbeatIntervalMsOf(settings),
    logLevel: settings.log.level,
    auditsWrites: settings.log.audit_writes,
    logRetainBytes: settings.log_retain,
    stopGraceMs: settings.stop_grace,
    ...(settings.backup.to_keys.length > 0 && { backup: backupOf(settings, file, dataRoot) }),
    storeBytesMax: settings.limits.store_size === 'auto' ? defaultStoreBytes() : settings.limits.store_size,
    connectionsMax: settings.limits.connections,
    unauthenticatedConnectionsMax: settings.limits.unauthenticated_connections,
    bytesPerPrincipalMax:
      settings.limits.memory_per_principal === 'auto'
        ? gatewayLimits.bytesPerPrincipalMax
        : settings.limits.memory_per_principal,
    gatewayThreads: gatewayThreadsOf(settings),
  };
};

/**
 * Paths are relative to `file`, except that data and backups are relative to `dataRoot` if it is given. Throws CONFIGURATION_INVALID
 * with all problems.
 */
export const parseServerConfiguration = (
  text: string,
  file: string,
  dataRoot?: string,
): ServerConfiguration =>
  toConfiguration(checkedSettings(text, file), resolve(file), dataRoot ?? dirname(resolve(file)));

/** The settings as written in the file, with defaults. Throws CONFIGURATION_INVALID with all problems. */
const checkedSettings = (text: string, file: string): ServerSettings =>
  checkedFile(serverSettings, text, {
    file,
    ifEmpty: 'it is empty: futurestore init creates a server.yaml',
    contradictions: (settings, data) => [...contradictions(settings), ...missingBackupKey(data, settings)],
  });

/** The output of `server --print-settings`. */
export const settingsAsText = (): string => {
  const settings = describeSettings(serverSettings);
  return settings
    .map(({ place, description, defaultValue }) => {
      const need = defaultValue === undefined ? 'required' : `default ${defaultValue}`;
      return `${place}  (${need})\n    ${description}\n`;
    })
    .join('');
};

interface SettingAsData {
  readonly setting: string;
  readonly required: boolean;
  readonly default: string | null;
  readonly meaning: string;
}

/** The output of `server --print-settings --json`. */
export const settingsAsData = (): readonly SettingAsData[] =>
  describeSettings(serverSettings).map(({ place, description, defaultValue }) => ({
    setting: place,
    required: defaultValue === undefined,
    default: defaultValue ?? null,
    meaning: description,
  }));
