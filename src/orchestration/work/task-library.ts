/** The tasks in this machine's modules, on a node or on an operator's workstation. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { setFlagsFromString } from 'node:v8';
import { aliasesFor, knownTaskOf, nearestName, readTask, taskPlace, tasksAmong } from '../plans/index.ts';
import type { KnownTask, ListedTask, TaskDescription } from '../plans/index.ts';
import { checksumOf } from './checksums.ts';
import { isDirectory, namesIn } from './task-places.ts';
import type { TaskPlaces } from './task-places.ts';

export interface FoundTask extends KnownTask {
  readonly description: TaskDescription;
  /** By the path from the module on. */
  readonly files: ReadonlyMap<string, Uint8Array>;
  /** Their permission bits. */
  readonly modes: ReadonlyMap<string, number>;
}

/** Futurestore's own module. Its tasks are there wherever this program is, so that nodes need no module for them. */
const ownModule = fileURLToPath(new URL('../../../puppet', import.meta.url));
const ownName = 'futurestore';

/** Where a file of that module is, by its path from the module on. */
export const inOwnModule = (file: string): readonly string[] =>
  file.startsWith(`${ownName}/`) ? [join(ownModule, file.slice(ownName.length + 1))] : [];

/** As for Puppet, a directory or a link to nothing is no task. */
const taskFilesOf = (moduleDirectory: string): readonly string[] => {
  const tasks = join(moduleDirectory, 'tasks');
  return namesIn(tasks).filter((name) => existsSync(join(tasks, name)) && !isDirectory(join(tasks, name)));
};

export class TaskLibrary {
  readonly #directories: readonly string[];
  /** The directory of each module. The first one that has it counts. */
  readonly #modules: ReadonlyMap<string, string>;

  constructor(directories: readonly string[], project?: TaskPlaces['project']) {
    // Common patterns, such as that of Stdlib::Unixpath, take exponential time for a value that does not fit.
    setFlagsFromString('--enable-experimental-regexp-engine-on-excessive-backtracks');
    this.#directories = [...(project === undefined ? [] : [project.directory]), ...directories];
    this.#modules = new Map([
      [ownName, ownModule],
      ...directories.toReversed().flatMap((directory) =>
        namesIn(directory)
          .map((module) => [module, join(directory, module)] as const)
          // Older versions of our module have no tasks.
          .filter(([module, place]) => module !== ownName || existsSync(join(place, 'tasks'))),
      ),
      ...(project === undefined ? [] : [[project.name, project.directory] as const]),
    ]);
  }

  /** The names of all tasks. */
  get names(): readonly string[] {
    return [...this.#modules]
      .flatMap(([module, directory]) => tasksAmong(module, taskFilesOf(directory)))
      .toSorted();
  }

  /** Those that are not private, each with what it is for. */
  get list(): readonly ListedTask[] {
    return this.names.flatMap((name) => {
      const found = this.find(name);
      // A task that can't be run is listed, since somebody looks for it.
      if (typeof found === 'string') return [{ name, description: found }];
      return found.facts.isPrivate ? [] : [{ name, description: found.facts.description ?? '' }];
    });
  }

  /** Or what is wrong with it. */
  find(name: string): FoundTask | string {
    const { module, task } = taskPlace(name);
    const directory = this.#modules.get(module);
    const files = directory === undefined ? [] : taskFilesOf(directory);
    const wanted = task === 'init' ? module : name;
    if (directory === undefined || !tasksAmong(module, files).includes(wanted)) {
      const where = this.#directories.length === 0 ? 'no modules' : this.#directories.join(', ');
      return `there is no task ${name} in ${where}: ${nearestName(name, this.names)}`;
    }
    const described = join(directory, 'tasks', `${task}.json`);
    const metadata = existsSync(described) ? readFileSync(described, 'utf8') : undefined;
    const read = readTask(wanted, { files, metadata });
    if (!read.ok) return read.problem;
    const found = new Map<string, Uint8Array>();
    for (const program of read.value.programs) {
      const needed = program.files.flatMap((file) => this.#filesAt(file));
      const missing = program.files.find((file) => !existsSync(this.#pathOf(file)));
      if (missing !== undefined)
        return `the task ${name} needs ${missing}, and there is no such file in ${this.#directories.join(', ')}`;
      for (const file of [program.file, ...needed]) found.set(file, readFileSync(this.#pathOf(file)));
    }
    const sums = Object.fromEntries([...found].map(([file, content]) => [file, checksumOf(content)]));
    const modes = new Map([...found.keys()].map((file) => [file, statSync(this.#pathOf(file)).mode & 0o777]));
    const description = this.withAliases(wanted, {
      files,
      sums,
      ...(metadata !== undefined && { metadata }),
    });
    // A node compares the order with what it makes of this description, down to the order of the files.
    const known = knownTaskOf(wanted, description);
    return typeof known === 'string' ? known : { ...known, files: found, modes, description };
  }

  /** Adds the type aliases that the description lacks and these modules define. A Puppet server serves none. */
  withAliases(name: string, description: TaskDescription): TaskDescription {
    const known = knownTaskOf(name, description);
    const parameters = typeof known === 'string' ? [] : [...(known.facts.parameters?.values() ?? [])];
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
    const text = readFileSync(file, 'utf8').replace(/^(?:\s|#.*|\/\*[^]*?\*\/)+/, '');
    return /^type\s+[\w:]+\s*=([^]*)$/.exec(text)?.[1]?.trim();
  }

  #pathOf(file: string): string {
    const [module = '', ...rest] = file.split('/');
    return join(this.#modules.get(module) ?? '/nowhere', ...rest);
  }

  /** All files of a directory, or the file itself. */
  #filesAt(file: string): readonly string[] {
    const found = statSync(this.#pathOf(file), { throwIfNoEntry: false });
    if (found?.isDirectory() !== true) return found === undefined ? [] : [file];
    const directory = file.replace(/\/$/, '');
    return namesIn(this.#pathOf(directory)).flatMap((name) => this.#filesAt(`${directory}/${name}`));
  }
}
