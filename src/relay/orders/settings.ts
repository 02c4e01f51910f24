/** Which orders a relay accepts, and which programs it executes them with. From the `orders` section of its profile. */
import { readTextFile } from '../../lib/text/index.ts';
import { sectionOfProfile } from '../../client/index.ts';
import type { ProfileSection } from '../../client/index.ts';
import { errorMessage, isObject } from '../../lib/values/index.ts';
import {
  classSources,
  isNodePath,
  workKinds,
  type ClassSource,
  type WorkKind,
} from '../../orchestration/plans/model/index.ts';
import { checkOperatorKey } from '../../orchestration/work/index.ts';

export interface OrderSettings {
  /** The kinds of orders that the relay accepts. */
  readonly take: readonly WorkKind[];
  /** The services that may be restarted. */
  readonly services: readonly string[];
  /** The commands that may be run, matched exactly. Absent: all. */
  readonly commands?: readonly string[];
  /** With `commands`: the variables that an order may set for them. Absent: none. */
  readonly envVars?: readonly string[];
  /** The tasks that may be run, by name. Absent: all. */
  readonly tasks?: readonly string[];
  /** The directories within which files may be uploaded and downloaded. Absent: all. */
  readonly directories?: readonly string[];
  /** How many orders that are marked `parallel` may run at once. Absent: `defaultParallelMax`. */
  readonly parallelMax?: number;
  /** The kinds that need an operator's signature, of the order or of its plan. Catalogs and updates always do. */
  readonly signed?: readonly WorkKind[];
  /** The public keys of operators as PEM, by name. */
  readonly keys: Readonly<Record<string, string>>;
  /** Programs: a path, or a name that is found in PATH. */
  readonly puppet: string;
  readonly systemctl: string;
  /** Whether the node or the Puppet server has the Puppet classes and compiles them. Absent: the node. */
  readonly classes?: ClassSource;
  /** The module path for catalogs and for classes that the node compiles. Absent: that of Puppet's environment. */
  readonly modulepath?: string;
  /** Whether Puppet sends reports for partial runs: those that apply only some classes, a given catalog, or tags. Absent: no. */
  readonly sendPartialReports?: boolean;
  /** Whether programs and file transfers are accepted even in the sandbox of our systemd units. Absent: no. */
  readonly inSandbox?: boolean;
  /** This node's name. Absent: the names in its certificate. */
  readonly node?: string;
}

export const defaultParallelMax = 16;

const settingNames = [
  'take',
  'services',
  'commands',
  'env_vars',
  'tasks',
  'directories',
  'parallel_max',
  'signed',
  'keys',
  'puppet',
  'systemctl',
  'classes',
  'modulepath',
  'node',
  'send_partial_reports',
  'in_sandbox',
] as const;

type SettingName = (typeof settingNames)[number];

/** Reads the values of the `orders` section. An invalid value is reported and replaced with a default, so that all problems are found. */
class SectionReader {
  readonly section: ProfileSection;
  readonly values: ReadonlyMap<string, unknown>;
  readonly problems: string[] = [];

  constructor(section: ProfileSection) {
    this.section = section;
    this.values = membersOf(section.value) ?? new Map<string, unknown>();
  }

  has(name: SettingName): boolean {
    return this.values.has(name);
  }

  report(name: string, problem: string): void {
    this.problems.push(`${this.section.located(`orders.${name}`)} ${problem}`);
  }

  reportOnSection(problem: string): void {
    this.problems.push(`${this.section.located('orders')} ${problem}`);
  }

  /** Undefined if the setting is absent or invalid. */
  optional<Value>(
    name: SettingName,
    isValid: (value: unknown) => value is Value,
    problem: string,
  ): Value | undefined {
    const value = this.values.get(name);
    if (isValid(value)) return value;
    if (value !== undefined) this.report(name, problem);
    return undefined;
  }

  flag(name: SettingName): boolean {
    const value = this.values.get(name) ?? false;
    if (typeof value === 'boolean') return value;
    this.report(name, 'must be true or false');
    return false;
  }

  list(name: SettingName): readonly string[] {
    const value = this.values.get(name) ?? [];
    if (Array.isArray(value) && value.every(isString)) return value;
    this.report(name, 'must be a list of names');
    return [];
  }

  /** The default program has the same name as the setting. */
  program(name: 'puppet' | 'systemctl'): string {
    const value = this.values.get(name) ?? name;
    if (isNonEmptyString(value)) return value.includes('/') ? this.section.pathOf(value) : value;
    this.report(name, 'must be the name or path of a program');
    return name;
  }
}

const membersOf = (value: unknown): ReadonlyMap<string, unknown> | undefined =>
  isObject(value) ? new Map(Object.entries(value)) : undefined;

const isString = (value: unknown): value is string => typeof value === 'string';
const isNonEmptyString = (value: unknown): value is string => isString(value) && value !== '';
const isCount = (value: unknown): value is number =>
  typeof value === 'number' && Number.isSafeInteger(value) && value >= 0;

/** Undefined if the relay accepts no orders. Throws CONFIGURATION_INVALID with all problems at once. */
export const readOrderSettings = (profile: string): OrderSettings | undefined => {
  const section = sectionOfProfile(profile, 'orders');
  if (section === undefined) return undefined;
  const reader = new SectionReader(section);
  checkSettingNames(reader);
  const acceptedKinds = readAcceptedKinds(reader);
  const signedKinds = readSignedKinds(reader);
  if (reader.has('env_vars') && !reader.has('commands'))
    reader.report('env_vars', 'has no effect without commands, because any command can set variables itself');
  const directories = readDirectories(reader, acceptedKinds);
  const parallelMax = reader.optional('parallel_max', isCount, 'must be a whole number, such as 16');
  const modulepath = reader.optional('modulepath', isString, 'must be a string, as in puppet.conf');
  const classes = readClassSource(reader, signedKinds);
  const node = reader.optional('node', isNonEmptyString, 'must be the name of this node');
  const sendPartialReports = reader.flag('send_partial_reports');
  const inSandbox = reader.flag('in_sandbox');

  const settings: OrderSettings = {
    take: acceptedKinds,
    services: reader.list('services'),
    ...(reader.has('commands') && { commands: reader.list('commands') }),
    ...(reader.has('env_vars') && { envVars: reader.list('env_vars') }),
    ...(reader.has('tasks') && { tasks: reader.list('tasks') }),
    ...(reader.has('directories') && { directories }),
    ...(parallelMax !== undefined && { parallelMax }),
    ...(signedKinds.length > 0 && { signed: signedKinds }),
    keys: readOperatorKeys(reader),
    puppet: reader.program('puppet'),
    systemctl: reader.program('systemctl'),
    ...(classes === 'server' && { classes }),
    ...(modulepath !== undefined && { modulepath }),
    ...(node !== undefined && { node }),
    ...(sendPartialReports && { sendPartialReports }),
    ...(inSandbox && { inSandbox }),
  };
  if (reader.problems.length > 0) throw section.invalid(reader.problems);
  return settings;
};

const checkSettingNames = (reader: SectionReader): void => {
  const validNames = settingNames.join(', ');
  if (reader.values.size === 0) {
    reader.reportOnSection(`must have settings: ${validNames}`);
    return;
  }
  for (const name of reader.values.keys()) {
    if (settingNames.some((validName) => validName === name)) continue;
    const problem = `is unknown: valid settings are ${validNames}`;
    if (name === '') reader.reportOnSection(problem);
    else reader.report(name, problem);
  }
  if (!reader.has('take'))
    reader.reportOnSection('must specify which orders to accept, such as take: [apply]');
};

const readAcceptedKinds = (reader: SectionReader): readonly WorkKind[] => {
  if (!reader.has('take')) return [];
  const names = reader.list('take');
  const areAllKinds = names.every((name) => workKinds.some((kind) => kind === name));
  if (names.length === 0 || !areAllKinds)
    reader.report('take', `must be a list of order kinds: ${workKinds.join(', ')}`);
  if (names.includes('update') && !reader.has('keys'))
    reader.report('keys', 'must list the operators who may sign updates, each with a public key file');
  return workKinds.filter((kind) => names.includes(kind));
};

const readSignedKinds = (reader: SectionReader): readonly WorkKind[] => {
  const names = reader.list('signed');
  const kinds = workKinds.filter((kind) => names.includes(kind));
  const hasUnknownOrRepeatedName = kinds.length < names.length;
  if (hasUnknownOrRepeatedName)
    reader.report('signed', `must be a list of order kinds: ${workKinds.join(', ')}`);
  if (kinds.length > 0 && !reader.has('keys'))
    reader.report(
      'keys',
      'must list the operators whose signatures are accepted, each with a public key file',
    );
  return kinds;
};

const readDirectories = (reader: SectionReader, acceptedKinds: readonly WorkKind[]): readonly string[] => {
  const directories = reader.list('directories');
  const isLeftBlank = reader.values.get('directories') === null;
  if (isLeftBlank || !directories.every(isNodePath))
    reader.report('directories', 'must be a list of absolute paths without . or ..');
  if (reader.has('directories') && !acceptedKinds.includes('file'))
    reader.report('directories', 'has no effect without file in take');
  return directories;
};

const readClassSource = (
  reader: SectionReader,
  signedKinds: readonly WorkKind[],
): ClassSource | undefined => {
  const value = reader.values.get('classes') ?? 'node';
  const source = classSources.find((one) => one === value);
  if (source === undefined) reader.report('classes', `must be ${classSources.join(' or ')}`);
  if (source === 'server' && signedKinds.includes('apply'))
    reader.report(
      'signed',
      'cannot contain apply together with classes: server, because the Puppet server reads the class from the store',
    );
  return source;
};

/** Reads the key files now, so that an unusable one is reported at startup, and not when a signed order arrives. */
const readOperatorKeys = (reader: SectionReader): Readonly<Record<string, string>> => {
  const value = reader.values.get('keys');
  if (value === undefined) return {};
  const files = membersOf(value);
  if (files === undefined) {
    reader.report('keys', 'must map each operator to a public key file, such as { ops: ops.pub }');
    return {};
  }
  const keys: [string, string][] = [];
  for (const [name, file] of files) {
    try {
      const key = readTextFile(reader.section.pathOf(String(file)), { isLenient: true });
      checkOperatorKey(key);
      keys.push([name, key]);
    } catch (error) {
      reader.report(`keys.${name}`, `cannot be used: ${errorMessage(error)}`);
    }
  }
  return Object.fromEntries(keys);
};
