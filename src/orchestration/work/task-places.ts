/** Where the command looks for tasks on the operator's machine: where Bolt does, and in the modules of Puppet. */
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { parse } from 'yaml';
import { decodeTextFile } from '../../lib/text/index.ts';
import { errorMessage, isObject } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { puppetPath } from './puppet-program.ts';

export interface TaskPlaces {
  /** Directories with modules. The first one that has a module applies. */
  readonly modulepath: readonly string[];
  /** A Bolt project with a name is a module itself, ahead of all others. */
  readonly project?: { readonly name: string; readonly directory: string };
}

export const isDirectory = (path: string): boolean => existsSync(path) && statSync(path).isDirectory();

export const namesIn = (directory: string): readonly string[] =>
  isDirectory(directory) ? readdirSync(directory) : [];

const projectFile = 'bolt-project.yaml';

/** Where Bolt installs a project's modules. */
const installedModulesFolder = '.modules';

const isWorldWritable = (path: string): boolean => (statSync(path).mode & 0o002) !== 0;

/** A Bolt project is a subdirectory named Boltdir, or else the directory itself if it has the project file. */
const projectIn = (directory: string): string | undefined => {
  const boltdir = join(directory, 'Boltdir');
  if (isDirectory(boltdir)) return boltdir;
  return existsSync(join(directory, projectFile)) ? directory : undefined;
};

/** Finds the nearest Bolt project at or above the directory. Like Bolt, ignores a world-writable one, where any user could add tasks. */
const projectAbove = (directory: string): string | undefined => {
  const project = projectIn(directory);
  if (project !== undefined)
    return isWorldWritable(directory) || isWorldWritable(project) ? undefined : project;
  return dirname(directory) === directory ? undefined : projectAbove(dirname(directory));
};

interface ProjectSettings {
  readonly name?: string;
  readonly modulepath: readonly string[];
}

const settingsOf = (project: string): ProjectSettings => {
  const file = join(project, projectFile);
  const invalid = (problem: string): Error =>
    new FuturestoreError('CONFIGURATION_INVALID', `${file} cannot be used: ${problem}`);
  let data: unknown;
  try {
    const text = existsSync(file) ? decodeTextFile(readFileSync(file)) : '';
    if (text === undefined) throw new Error('it is not a text file');
    // Accept what Bolt's Ruby parser accepts: YAML 1.1, with duplicate keys.
    data = parse(text, { version: '1.1', uniqueKeys: false, logLevel: 'error' }) ?? {};
  } catch (error) {
    const firstLine = errorMessage(error).replace(/:?\n.*/s, '');
    throw invalid(firstLine);
  }
  if (!isObject(data)) throw invalid('it must be a map');
  const settings = new Map<string, unknown>(Object.entries(data));
  const name = settings.get('name') ?? undefined;
  if (name !== undefined && (typeof name !== 'string' || !/^[a-z][a-z0-9_]*$/.test(name)))
    throw invalid('name must start with a lowercase letter and have only a-z, 0-9 and _');
  const configuredPath = settings.get('modulepath') ?? 'modules';
  const modulepath: unknown = typeof configuredPath === 'string' ? configuredPath.split(':') : configuredPath;
  if (!Array.isArray(modulepath) || !modulepath.every((entry) => typeof entry === 'string'))
    throw invalid('modulepath must be a list of directories');
  return { ...(name !== undefined && { name }), modulepath };
};

/** The project that Bolt would use in this directory. Undefined if Bolt would fall back to the user's default project. */
export const boltProjectNear = (
  workingDirectory: string,
  { BOLT_PROJECT: projectPath = '' }: Readonly<Record<string, string | undefined>>,
): string | undefined =>
  projectPath === '' ? projectAbove(resolve(workingDirectory)) : resolve(workingDirectory, projectPath);

/** Reads a project's settings. The returned module path is absolute, and ends with the project's installed modules. */
export const boltProjectAt = (directory: string, home = '/'): ProjectSettings => {
  const { modulepath, ...rest } = settingsOf(directory);
  const expanded = modulepath.map((entry) => entry.replace(/^~(?=\/|$)/, () => home));
  return {
    ...rest,
    modulepath: [...expanded, installedModulesFolder].map((entry) => resolve(directory, entry)),
  };
};

const puppetModules = (): readonly string[] => {
  const { stdout, error } = spawnSync('puppet', ['config', 'print', 'modulepath'], {
    env: { ...process.env, PATH: puppetPath() },
    encoding: 'utf8',
  });
  // Puppet is probably not installed, so it has no modules.
  if (error !== undefined) return [];
  return stdout
    .trim()
    .split(':')
    .filter((directory) => directory !== '');
};

/** `package`, `service`, `facts`, the task helpers and others, where the packages of Bolt and OpenBolt install them. */
const bundledModules = (bolt: string): readonly string[] => {
  const rubies = join(bolt, 'lib/ruby/gems');
  return namesIn(rubies).flatMap((ruby) =>
    namesIn(join(rubies, ruby, 'gems'))
      .filter((gem) => /^(?:open)?bolt-\d/.test(gem))
      .map((gem) => join(rubies, ruby, 'gems', gem, 'modules')),
  );
};

const localOrPuppetModules = (workingDirectory: string): readonly string[] => {
  const localModules = resolve(workingDirectory, 'modules');
  return existsSync(localModules) ? [localModules] : puppetModules();
};

/** `modulepathOption` is the value of --modulepath; `bolt` is Bolt's installation directory. */
export const taskPlacesOf = (
  modulepathOption: string | undefined,
  workingDirectory: string,
  variables: Readonly<Record<string, string | undefined>> = process.env,
  bolt = '/opt/puppetlabs/bolt',
): TaskPlaces => {
  const { HOME: home = '/' } = variables;
  const nearestProject = boltProjectNear(workingDirectory, variables);
  const directory = nearestProject ?? join(home, '.puppetlabs/bolt');
  const { name, modulepath } = boltProjectAt(directory, home);
  let searchPath: readonly string[];
  if (modulepathOption !== undefined) {
    // --modulepath replaces the project's module path, except for its installed modules.
    const optionModules = modulepathOption.split(':').map((entry) => resolve(workingDirectory, entry));
    const installedModules = resolve(directory, installedModulesFolder);
    searchPath = isDirectory(installedModules) ? [...optionModules, installedModules] : optionModules;
  } else {
    const projectModules = modulepath.filter(isDirectory);
    const otherModules = localOrPuppetModules(workingDirectory);
    // A project that the user works in is searched first, but the default project last.
    const isDefaultProject = nearestProject === undefined;
    searchPath = isDefaultProject
      ? [...otherModules, ...projectModules]
      : [...projectModules, ...otherModules];
  }
  return {
    modulepath: [...new Set([...searchPath, ...bundledModules(bolt)])],
    ...(name !== undefined && { project: { name, directory } }),
  };
};
