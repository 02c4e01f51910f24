/**
 * Edits a Bolt inventory, so that its SSH targets are reached through relays. It makes Bolt run our `futurestore-ssh` in place of ssh and
 * scp. It can also add our inventory plugin, which lists the cluster's nodes and groups. For example:
 *
 *     config:
 *       ssh:
 *         native-ssh: true
 *         ssh-command: [futurestore-ssh, --profile, admin.yaml]
 *         copy-command: [futurestore-ssh, --copy, --profile, admin.yaml]
 *         user: root
 *     targets: [{ _plugin: futurestore, profile: admin.yaml }]
 *     groups: [{ _plugin: futurestore, list: groups, profile: admin.yaml }]
 */
import { isDeepStrictEqual } from 'node:util';
import { placeOfPath } from '../../lib/text/index.ts';
import { parseBoltYaml, toFlowYaml, valueAt, withValue, YamlEditError } from './yaml-edits.ts';
import type { YamlPath } from './yaml-edits.ts';

export interface WantedSettings {
  /** The name or path of `futurestore-ssh`. */
  readonly program: string;
  /** Options of `futurestore-ssh` to set, each with a file path. Other options that the inventory has are kept. */
  readonly options: Readonly<Record<string, string>>;
  /** If set, the plugin is added with these parameters. Its `profile` and `token_file` come from the options of `futurestore-ssh`. */
  readonly plugin?: Readonly<Record<string, string>> | undefined;
}

export interface ChangedInventory {
  readonly text: string;
  /** One line for each setting. */
  readonly changes: readonly string[];
  /** Settings that were left alone, and that keep some targets from using relays. */
  readonly warnings: readonly string[];
}

const isMap = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && Object.getPrototypeOf(value) === Object.prototype;

/** A YAML key without a value is null. */
const isUnset = (value: unknown): boolean => value === undefined || value === null;
const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
const isPlugin = (value: unknown): boolean => isMap(value) && '_plugin' in value;
const isOurPlugin = (value: unknown): boolean => valueAt(value, ['_plugin']) === 'futurestore';

/** A command setting is a program, or a list of a program and its arguments. */
const isFuturestoreSsh = (command: unknown): boolean => {
  const program: unknown = Array.isArray(command) ? command[0] : command;
  return /(?:^|\/)futurestore-ssh$/.test(String(program));
};

/** The arguments in a command setting, apart from `--copy`. Those of another program are dropped. */
const argumentsOf = (command: unknown): readonly unknown[] => {
  if (!isFuturestoreSsh(command)) return [];
  const [, ...args] = listOf(command);
  return args.filter((argument) => argument !== '--copy');
};

const optionValue = (args: readonly unknown[], option: string): unknown =>
  args.includes(option) ? args[args.lastIndexOf(option) + 1] : undefined;

const withOptions = (args: readonly unknown[], options: WantedSettings['options']): readonly unknown[] => {
  const all = [...args];
  for (const [option, file] of Object.entries(options))
    if (all.includes(option)) all[all.lastIndexOf(option) + 1] = file;
    else all.push(option, file);
  return all;
};

type PluginParameters = Readonly<Record<string, unknown>>;

/** The plugin's parameters that make it log in as `futurestore-ssh` does with these arguments. */
const loginOf = (args: readonly unknown[]): PluginParameters => {
  const login: Record<string, unknown> = {};
  const profile = optionValue(args, '--profile');
  if (profile !== undefined) login['profile'] = profile;
  const tokenFile = optionValue(args, '--token-file');
  if (tokenFile !== undefined) login['token_file'] = tokenFile;
  return login;
};

/** The inventory's root, a group, a target, or a plugin reference that supplies groups or targets. */
interface Entry {
  readonly path: YamlPath;
  readonly value: unknown;
}

/** This entry, followed by all that are nested in it. */
function* walkEntries(value: unknown, path: YamlPath): Generator<Entry> {
  yield { path, value };
  for (const key of ['targets', 'groups']) {
    const children = valueAt(value, [key]);
    // A plugin reference can stand in place of the whole list.
    if (isPlugin(children)) yield { path: [...path, key], value: children };
    for (const [index, child] of listOf(children).entries()) yield* walkEntries(child, [...path, key, index]);
  }
}

const entriesOf = (inventory: unknown): readonly Entry[] => [...walkEntries(inventory, [])];

/** Whether the inventory has any entry besides its root. If so, adding the plugin would change what Bolt's group `all` selects. */
export const hasTargets = (text: string): boolean => entriesOf(parseBoltYaml(text)).length > 1;
export const usesPlugin = (text: string): boolean =>
  entriesOf(parseBoltYaml(text)).some(({ value }) => isOurPlugin(value));

const checkShape = (data: unknown): void => {
  for (const path of [[], ['config'], ['config', 'ssh']]) {
    const value = valueAt(data, path) ?? {};
    const place = path.length === 0 ? 'content' : placeOfPath(path);
    if (!isMap(value)) throw new YamlEditError(`is not a Bolt inventory: its ${place} must be a map`);
    if (isPlugin(value))
      throw new YamlEditError(
        `gets its ${place} from a plugin: add the settings there, as docs/guides/bolt.md shows`,
      );
  }
};

const warningsOf = ({ path, value }: Entry): readonly string[] => {
  const setting = (...keys: YamlPath): unknown => valueAt(value, ['config', ...keys]);
  const place = (...keys: YamlPath): string => placeOfPath([...path, 'config', ...keys]);
  const warnings: string[] = [];
  const transport = setting('transport');
  if (typeof transport === 'string' && transport !== 'ssh')
    warnings.push(`${place('transport')} is ${transport}, so these targets do not use relays`);
  for (const key of ['ssh-command', 'copy-command']) {
    const command = setting('ssh', key);
    if (command !== undefined && !isFuturestoreSsh(command))
      warnings.push(`${place('ssh', key)} overrides the new setting, so these targets do not use relays`);
  }
  if (setting('ssh', 'native-ssh') === false)
    warnings.push(`${place('ssh', 'native-ssh')} is false, so these targets do not use relays`);
  if (setting('ssh', 'private-key', 'key-data') !== undefined)
    warnings.push(
      `Bolt refuses ${place('ssh', 'private-key', 'key-data')} with native-ssh: remove it, as relays need no key`,
    );
  return warnings;
};

/** Edits an inventory's text, and records each change. */
class InventoryEditor {
  /** The parsed inventory before any edit. */
  readonly original: unknown;
  readonly changes: string[] = [];
  text: string;

  constructor(text: string) {
    this.original = parseBoltYaml(text);
    this.text = text;
  }

  set(path: YamlPath, value: unknown): void {
    const old = valueAt(parseBoltYaml(this.text), path);
    if (isDeepStrictEqual(old, value)) return;
    this.text = withValue(this.text, path, value);
    // The old value is not printed, because a command can contain a password.
    this.changes.push(`${isUnset(old) ? 'add' : 'replace'} ${placeOfPath(path)}: ${toFlowYaml(value)}`);
  }
}

const sshSettingPath = (key: string): YamlPath => ['config', 'ssh', key];

/** Makes Bolt run our program for commands and copies. */
const setSshCommands = (editor: InventoryEditor, { program, options }: WantedSettings): void => {
  const setCommand = (key: string, command: readonly string[]): void => {
    const oldCommand = valueAt(editor.original, sshSettingPath(key));
    const isUpToDate = isFuturestoreSsh(oldCommand) && Object.keys(options).length === 0;
    if (isUpToDate) return;
    editor.set(sshSettingPath(key), [...command, ...withOptions(argumentsOf(oldCommand), options)]);
  };
  editor.set(sshSettingPath('native-ssh'), true);
  setCommand('ssh-command', [program]);
  setCommand('copy-command', [program, '--copy']);
};

/**
 * Gives the new login to the plugin references that used the old one. Otherwise Bolt would get its targets from one cluster, and send their
 * work to another.
 */
const replacePluginLogins = (
  editor: InventoryEditor,
  oldLogin: PluginParameters,
  newLogin: PluginParameters,
): void => {
  for (const { path, value } of entriesOf(editor.original)) {
    if (!isOurPlugin(value)) continue;
    const usesOldLogin = ['profile', 'token_file'].every((key) => valueAt(value, [key]) === oldLogin[key]);
    if (!usesOldLogin) continue;
    for (const [key, file] of Object.entries(newLogin)) editor.set([...path, key], file);
  }
};

/** Bolt's default user has the name of the operator's own account, which nodes need not have. */
const setDefaultUser = (editor: InventoryEditor): void => {
  const path = sshSettingPath('user');
  if (isUnset(valueAt(editor.original, path))) editor.set(path, 'root');
};

/** Bolt refuses `load-config: false` with native-ssh. The setting concerns ~/.ssh/config, which relays do not use. */
const enableLoadConfig = (editor: InventoryEditor): void => {
  for (const entry of entriesOf(editor.original)) {
    const path = [...entry.path, ...sshSettingPath('load-config')];
    if (valueAt(editor.original, path) === false) editor.set(path, true);
  }
};

const appendToList = (editor: InventoryEditor, key: 'targets' | 'groups', item: unknown): void => {
  const existing = valueAt(editor.original, [key]);
  if (Array.isArray(existing)) editor.set([key, existing.length], item);
  else if (isUnset(existing)) editor.set([key], [item]);
  else throw new YamlEditError(`has no list in ${key}: make it one, and run the command again`);
};

const addPlugin = (editor: InventoryEditor, parameters: PluginParameters): void => {
  appendToList(editor, 'targets', { _plugin: 'futurestore', ...parameters });
  // If the inventory has groups, prefix ours, because Bolt refuses duplicate group names.
  const hasGroups = listOf(valueAt(editor.original, ['groups'])).length > 0;
  const naming = hasGroups ? { prefix: 'futurestore_' } : {};
  appendToList(editor, 'groups', { _plugin: 'futurestore', list: 'groups', ...naming, ...parameters });
};

export const changeInventory = (before: string, wanted: WantedSettings): ChangedInventory => {
  const { options, plugin } = wanted;
  const editor = new InventoryEditor(before);
  checkShape(editor.original);
  const oldArguments = argumentsOf(valueAt(editor.original, sshSettingPath('ssh-command')));
  const oldLogin = loginOf(oldArguments);
  const newLogin = loginOf(withOptions(oldArguments, options));

  setSshCommands(editor, wanted);
  replacePluginLogins(editor, oldLogin, newLogin);
  setDefaultUser(editor);
  enableLoadConfig(editor);
  if (plugin !== undefined && !usesPlugin(before)) addPlugin(editor, { ...newLogin, ...plugin });

  const { text, changes } = editor;
  return { text, changes, warnings: entriesOf(parseBoltYaml(text)).flatMap(warningsOf) };
};
