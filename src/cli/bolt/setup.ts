/** `futurestore bolt setup`: changes a Bolt project's inventory, and links our module into the project for its inventory plugin. */
import { isUtf8 } from 'node:buffer';
import { randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { boltProjectAt, boltProjectNear } from '../../orchestration/work/index.ts';
import { warningPrinter } from '../command/command-options.ts';
import type { CommandEnvironment } from '../command/environment.ts';
import { UsageError } from '../command/exit-codes.ts';
import { isOnPath, packageFile } from '../command/installation.ts';
import { escapeForTerminal } from '../command/output.ts';
import { changeInventory, hasTargets, usesPlugin } from './settings.ts';
import type { ChangedInventory } from './settings.ts';
import { YamlEditError } from './yaml-edits.ts';

export interface SetupOptions {
  readonly project?: string;
  readonly inventoryfile?: string;
  readonly profile?: string;
  readonly tokenFile?: string;
  readonly key?: string;
  readonly addNodes?: true;
  readonly noop?: true;
}

/** A program's bare name if it is on PATH, and otherwise its path. The name is better because an inventory is often shared between machines. */
const programName = (name: string, file: string, environment: CommandEnvironment): string =>
  isOnPath(name, environment) ? name : packageFile(`dist/cli/${file}`);

const findProject = (
  { project }: SetupOptions,
  { workingDirectory, variables }: CommandEnvironment,
): string => {
  // --project takes the place of Bolt's environment variable.
  const found = boltProjectNear(workingDirectory, { BOLT_PROJECT: project ?? variables['BOLT_PROJECT'] });
  if (found === undefined)
    throw new UsageError(
      `no Bolt project found in or above ${workingDirectory}: name one with --project, or create one with bolt project init`,
    );
  if (fs.statSync(found, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw new UsageError(`the Bolt project ${found} is not a directory`);
  if (project === undefined) return found;
  // --project may also name a directory that has the project embedded in its Boltdir.
  const embeddedProject = join(found, 'Boltdir');
  return fs.existsSync(embeddedProject) ? embeddedProject : found;
};

const readInventory = (file: string): string => {
  const bytes = fs.existsSync(file) ? fs.readFileSync(file) : Buffer.alloc(0);
  const text = bytes.toString();
  // Bolt reads only UTF-8.
  if (bytes.includes(0) || !isUtf8(bytes)) throw new YamlEditError('is not UTF-8 text: save it as UTF-8');
  // Ruby treats a lone CR as a line end, and our YAML library does not.
  if (/\r(?!\n)/.test(text))
    throw new YamlEditError('has lines that end with CR alone: save it with Unix line ends');
  return text;
};

/** Replaces the file atomically, keeping its mode and owner. A symbolic link is followed. */
const writeInventory = (path: string, text: string): void => {
  const old = fs.statSync(path, { throwIfNoEntry: false });
  if (old === undefined) return fs.writeFileSync(path, text);
  const file = fs.realpathSync(path);
  const temporary = `${file}.${randomBytes(4).toString('hex')}`;
  try {
    fs.writeFileSync(temporary, text, { flag: 'wx', mode: 0o600 });
    // Only root may change a file's owner.
    const isRoot = fs.statSync(temporary).uid === 0;
    if (isRoot) fs.chownSync(temporary, old.uid, old.gid);
    fs.chmodSync(temporary, old.mode);
    fs.renameSync(temporary, file);
  } finally {
    fs.rmSync(temporary, { force: true });
  }
};

/** Where the project needs a link to our module. Undefined if it has the module. */
const moduleLinkToCreate = (project: string, { variables }: CommandEnvironment): string | undefined => {
  const places = boltProjectAt(project, variables['HOME']).modulepath.map((one) => join(one, 'futurestore'));
  const installedModule = places.find((place) => fs.existsSync(place));
  if (installedModule === undefined) return places.find((place) => place.startsWith(`${project}/`));
  if (fs.existsSync(join(installedModule, 'bolt_plugin.json'))) return undefined;
  throw new UsageError(
    `the module ${installedModule} has no inventory plugin: update it, and run the command again`,
  );
};

/** The file options to pass on to `futurestore-ssh`, with absolute paths. Throws if a file does not exist. */
const sshOptionsOf = (
  { profile, tokenFile, key }: SetupOptions,
  workingDirectory: string,
): Record<string, string> => {
  const pathByFlag = { '--profile': profile, '--token-file': tokenFile, '--key': key };
  const sshOptions: Record<string, string> = {};
  for (const [flag, path] of Object.entries(pathByFlag)) {
    if (path === undefined) continue;
    const file = resolve(workingDirectory, path);
    if (!fs.existsSync(file)) throw new UsageError(`the file ${file} does not exist`);
    sshOptions[flag] = file;
  }
  return sshOptions;
};

const changedInventory = (
  file: string,
  options: SetupOptions,
  environment: CommandEnvironment,
): ChangedInventory => {
  const sshOptions = sshOptionsOf(options, environment.workingDirectory);
  const command = programName('futurestore', 'futurestore.js', environment);
  // The plugin runs `futurestore` by default.
  const pluginParameters = command === 'futurestore' ? {} : { command };
  try {
    const text = readInventory(file);
    // The plugin adds all nodes as targets. An inventory that has its own targets gets it only on request.
    const addsPlugin = options.addNodes === true || !hasTargets(text);
    return changeInventory(text, {
      program: programName('futurestore-ssh', 'futurestore-ssh', environment),
      options: sshOptions,
      plugin: addsPlugin ? pluginParameters : undefined,
    });
  } catch (error) {
    throw error instanceof YamlEditError ? new UsageError(`${file} ${error.message}`) : error;
  }
};

export const setUpProject = (environment: CommandEnvironment, options: SetupOptions): void => {
  const project = findProject(options, environment);
  const { inventoryfile, noop = false } = options;
  const file = resolve(environment.workingDirectory, inventoryfile ?? join(project, 'inventory.yaml'));
  if (inventoryfile !== undefined && !fs.existsSync(file))
    throw new UsageError(`the file ${file} does not exist`);
  const { text, changes, warnings } = changedInventory(file, options, environment);
  const hasPlugin = usesPlugin(text);
  const link = hasPlugin ? moduleLinkToCreate(project, environment) : undefined;

  if (!noop && link !== undefined) {
    fs.mkdirSync(dirname(link), { recursive: true });
    // Remove a dangling link, such as one that was made on another machine.
    fs.rmSync(link, { force: true });
    fs.symlinkSync(packageFile('puppet'), link);
  }
  if (!noop && changes.length > 0) writeInventory(file, text);

  const print = (line: string): void => {
    environment.stdout.write(`${escapeForTerminal(line)}\n`);
  };
  if (changes.length === 0) print(`${file} is up to date`);
  else print(`${noop ? 'Would change' : 'Changed'} ${file}:`);
  for (const change of changes) print(`  ${change}`);
  if (link !== undefined) print(`${noop ? 'Would link' : 'Linked'} ${link} to ${packageFile('puppet')}`);
  if (!hasPlugin)
    print("A target's host must be its node name. To add all nodes and groups, use --add-nodes.");
  print("Nodes must have script in their relay's orders.take, which allows any code as root.");
  warnings.forEach(warningPrinter(environment));
};
