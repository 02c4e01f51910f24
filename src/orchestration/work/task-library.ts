/**
 * The tasks in this machine's modules, on a node or on an operator's workstation.
 *
 * A task's `description` is its raw definition: file names, checksums and metadata. Its `facts` are the parsed metadata, and its `programs`
 * are its implementations. The project is a Bolt project, which also counts as a module.
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  aliasesFor,
  knownTaskOf,
  readTask,
  splitTaskName,
  taskNamesInFiles,
  type KnownTask,
  type ListedTask,
} from '../plans/records/index.ts';
import { nearestName, type TaskDescription } from '../plans/model/index.ts';
import { checksumOf } from './checksums.ts';
import { isDirectory, namesIn } from './task-places.ts';
import type { TaskPlaces } from './task-places.ts';

export interface FoundTask extends KnownTask {
  readonly description: TaskDescription;
  /** File contents, by a path that starts with the module's name. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** Their permission bits. */
  readonly modes: ReadonlyMap<string, number>;
}

type ProgramFiles =
  | { readonly ok: true; readonly contents: ReadonlyMap<string, Uint8Array> }
  | { readonly ok: false; readonly missing: string };

/** The Puppet module that ships with Futurestore, so that its tasks are available on every node. */
const bundledModule = fileURLToPath(new URL('../../../puppet', import.meta.url));
const bundledName = 'futurestore';

/** Resolves a path such as `futurestore/tasks/patch.json` in the bundled module. Empty for other modules' files. */
export const pathsInBundledModule = (file: string): readonly string[] =>
  file.startsWith(`${bundledName}/`) ? [join(bundledModule, file.slice(bundledName.length + 1))] : [];

/** Like Puppet, ignores directories and dangling links. */
const taskFilesOf = (moduleDirectory: string): readonly string[] => {
  const tasks = join(moduleDirectory, 'tasks');
  return namesIn(tasks).filter((name) => existsSync(join(tasks, name)) && !isDirectory(join(tasks, name)));
};

/** Each module's directory. The project takes precedence, then the module path in order, then the bundled module. */
const findModules = (
  modulePath: readonly string[],
  project: TaskPlaces['project'],
): ReadonlyMap<string, string> => {
  // Filled from the lowest precedence to the highest, so that later entries overwrite earlier ones.
  const modules = new Map<string, string>([[bundledName, bundledModule]]);
  for (const directory of modulePath.toReversed())
    for (const module of namesIn(directory)) modules.set(module, join(directory, module));
  if (project !== undefined) modules.set(project.name, project.directory);
  return modules;
};

export class TaskLibrary {
  readonly #directories: readonly string[];
  /** Each module's directory, by the module's name. */
  readonly #modules: ReadonlyMap<string, string>;

  constructor(directories: readonly string[], project?: TaskPlaces['project']) {
    this.#directories = project === undefined ? [...directories] : [project.directory, ...directories];
    this.#modules = findModules(directories, project);
  }

  /** The names of all tasks. */
  get names(): readonly string[] {
    return [...this.#modules]
      .flatMap(([module, directory]) => taskNamesInFiles(module, taskFilesOf(directory)))
      .toSorted();
  }

  /** The public tasks, each with the help text from its metadata. */
  get list(): readonly ListedTask[] {
    return this.names.flatMap((name) => {
      const taskOrProblem = this.find(name);
      // List an invalid task with its error, so that a user who looks for it sees why it cannot run.
      if (typeof taskOrProblem === 'string') return [{ name, description: taskOrProblem }];
      return taskOrProblem.facts.isPrivate
        ? []
        : [{ name, description: taskOrProblem.facts.description ?? '' }];
    });
  }

  /** Loads a task with all its files. Returns an error message if it is missing or invalid. */
  find(name: string): FoundTask | string {
    const { module, task } = splitTaskName(name);
    const directory = this.#modules.get(module);
    const files = directory === undefined ? [] : taskFilesOf(directory);
    // A module's default task, `MODULE::init`, is named after the module.
    const canonicalName = task === 'init' ? module : name;
    if (directory === undefined || !taskNamesInFiles(module, files).includes(canonicalName)) {
      const where = this.#directories.length === 0 ? 'no modules' : this.#directories.join(', ');
      return `there is no task ${name} in ${where}: ${nearestName(name, this.names)}`;
    }
    const metadataPath = join(directory, 'tasks', `${task}.json`);
    const metadata = existsSync(metadataPath) ? readFileSync(metadataPath, 'utf8') : undefined;
    const parsed = readTask(canonicalName, { files, metadata });
    if (!parsed.ok) return parsed.problem;
    const programFiles = this.#readProgramFiles(parsed.value.programs);
    if (!programFiles.ok)
      return `the task ${name} needs ${programFiles.missing}, and there is no such file in ${this.#directories.join(', ')}`;
    const { contents } = programFiles;
    const sums = Object.fromEntries([...contents].map(([file, content]) => [file, checksumOf(content)]));
    const modes = new Map(
      [...contents.keys()].map((file) => [file, statSync(this.#pathOf(file)).mode & 0o777]),
    );
    const description = this.withAliases(canonicalName, {
      files,
      sums,
      ...(metadata !== undefined && { metadata }),
    });
    // Parse again, now from the complete description. A node does the same, and requires an identical result, including the order of files.
    const taskOrProblem = knownTaskOf(canonicalName, description);
    if (typeof taskOrProblem === 'string') return taskOrProblem;
    return { ...taskOrProblem, files: contents, modes, description };
  }

  /** Reads each program and its supporting files. */
  #readProgramFiles(programs: KnownTask['facts']['programs']): ProgramFiles {
    const contents = new Map<string, Uint8Array>();
    for (const program of programs) {
      const supportingFiles = program.files.flatMap((file) => this.#filesAt(file));
      const missing = program.files.find((file) => !existsSync(this.#pathOf(file)));
      if (missing !== undefined) return { ok: false, missing };
      for (const file of [program.file, ...supportingFiles])
        contents.set(file, readFileSync(this.#pathOf(file)));
    }
    return { ok: true, contents };
  }

  /** Adds the type aliases that the description lacks and these modules define. Descriptions from a Puppet server have none. */
  withAliases(name: string, description: TaskDescription): TaskDescription {
    const taskOrProblem = knownTaskOf(name, description);
    if (typeof taskOrProblem === 'string') return description;
    const parameters = [...(taskOrProblem.facts.parameters?.values() ?? [])];
    const aliases = aliasesFor(
      parameters.map(({ typeName }) => typeName),
      (alias) => description.aliases?.[alias] ?? this.#definitionOf(alias),
    );
    return Object.keys(aliases).length === 0 ? description : { ...description, aliases };
  }

  /** `stdlib::ip::address` is in `stdlib/types/ip/address.pp`. */
  #definitionOf(alias: string): string | undefined {
    const [module = '', ...rest] = alias.split('::');
    const file = this.#pathOf(`${module}/types/${rest.join('/')}.pp`);
    if (!existsSync(file) || isDirectory(file)) return undefined;
    // Whitespace, `#` comments and block comments at the start of a Puppet file.
    const leadingComments = /^(?:\s|#.*|\/\*[^]*?\*\/)+/;
    // Captures `Integer[0, 65535]` in `type Stdlib::Port = Integer[0, 65535]`.
    const aliasDeclaration = /^type\s+[\w:]+\s*=([^]*)$/;
    const text = readFileSync(file, 'utf8').replace(leadingComments, '');
    return aliasDeclaration.exec(text)?.[1]?.trim();
  }

  #pathOf(file: string): string {
    const [module = '', ...rest] = file.split('/');
    // An unknown module gets a path that does not exist, so callers treat its files as missing.
    return join(this.#modules.get(module) ?? '/nowhere', ...rest);
  }

  /** All files of a directory, or the file itself. */
  #filesAt(file: string): readonly string[] {
    const stats = statSync(this.#pathOf(file), { throwIfNoEntry: false });
    if (stats === undefined) return [];
    if (!stats.isDirectory()) return [file];
    const directory = file.replace(/\/$/, '');
    return namesIn(this.#pathOf(directory)).flatMap((name) => this.#filesAt(`${directory}/${name}`));
  }
}
