/** Reads tasks and their files from the node's Puppet server. */
import { splitTaskName, type ListedTask } from '../../orchestration/plans/records/index.ts';
import type { TaskDescription } from '../../orchestration/plans/model/index.ts';
import type { PuppetConnection } from './puppet-connection.ts';

interface ServedFile {
  readonly filename: string;
  readonly sha256: string;
  readonly uri: { readonly path: string; readonly params: Readonly<Record<string, string>> };
}

export interface ModuleFile {
  readonly content: Uint8Array;
  /** Its permission bits. Undefined if they are not known. */
  readonly mode: number | undefined;
}

interface ServedTask {
  readonly metadata: object;
  readonly files: readonly ServedFile[];
}

/** The server lists the files in a module's `tasks` directory by their bare names, and all others by their paths. */
const isInTasksDirectory = ({ filename }: ServedFile): boolean => !filename.includes('/');

/** A file's path, starting with its module. */
const pathOf = (module: string, file: ServedFile): string =>
  isInTasksDirectory(file) ? `${module}/tasks/${file.filename}` : file.filename;

/** Where Puppet's file server has a module's file, starting with the mount point: `app/files/a.sh` is at `modules/app/a.sh`. */
const fileServerPathOf = (file: string): string => {
  const [module, directory = '', ...rest] = file.split('/').map(encodeURIComponent);
  const inDirectory = rest.join('/');
  if (directory === 'lib') return `plugins/${inDirectory}`;
  if (directory === 'files') return `modules/${module}/${inDirectory}`;
  return `${directory}/${module}/${inDirectory}`;
};

export class PuppetServer {
  readonly #connection: PuppetConnection;

  constructor(connection: PuppetConnection) {
    this.#connection = connection;
  }

  /** The public tasks. A module's default task, `MODULE::init`, is listed as `MODULE`. */
  async tasks(signal: AbortSignal): Promise<readonly ListedTask[]> {
    const answer = await this.#getInEnvironment('/puppet/v3/tasks', signal);
    const tasks = JSON.parse(answer?.toString() ?? '[]') as readonly (Partial<ListedTask> & {
      readonly name: string;
      readonly private?: boolean;
    })[];
    return tasks
      .filter((task) => task.private !== true)
      .map(({ name, description = '' }) => ({ name: name.replace(/::init$/, ''), description }));
  }

  /** Undefined if the server has no such task. */
  async task(name: string, signal: AbortSignal): Promise<TaskDescription | undefined> {
    const served = await this.#fetchTask(name, signal);
    if (served === undefined) return undefined;
    const { module } = splitTaskName(name);
    return {
      files: served.files.filter(isInTasksDirectory).map(({ filename }) => filename),
      metadata: JSON.stringify(served.metadata),
      sums: Object.fromEntries(served.files.map((file) => [pathOf(module, file), file.sha256])),
    };
  }

  /** Downloads the `wanted` files of a task. Paths start with the module's name. */
  async files(
    name: string,
    wanted: ReadonlySet<string>,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, ModuleFile>> {
    const served = await this.#fetchTask(name, signal);
    const found = new Map<string, ModuleFile>();
    for (const file of served?.files ?? []) {
      const path = pathOf(splitTaskName(name).module, file);
      if (!wanted.has(path)) continue;
      const query = new URLSearchParams(file.uri.params).toString();
      const content = await this.#connection.get(`${file.uri.path}?${query}`, signal);
      if (content !== undefined) found.set(path, { content, mode: await this.#fetchMode(path, signal) });
    }
    return found;
  }

  /** A file's permission bits. Undefined if the server does not return them, since a site can restrict its mount points. */
  async #fetchMode(file: string, signal: AbortSignal): Promise<number | undefined> {
    const path = `/puppet/v3/file_metadata/${fileServerPathOf(file)}`;
    const parameters = { links: 'follow', source_permissions: 'use' };
    try {
      const answer = await this.#getInEnvironment(path, signal, parameters);
      const { mode } = JSON.parse(answer?.toString() ?? '{}') as { readonly mode?: unknown };
      return typeof mode === 'number' ? mode : undefined;
    } catch {
      return undefined;
    }
  }

  async #getInEnvironment(
    path: string,
    signal: AbortSignal,
    more: Readonly<Record<string, string>> = {},
  ): Promise<Buffer | undefined> {
    const query = new URLSearchParams({ environment: await this.#connection.environment(signal), ...more });
    return this.#connection.get(`${path}?${query.toString()}`, signal);
  }

  async #fetchTask(name: string, signal: AbortSignal): Promise<ServedTask | undefined> {
    const { module, task } = splitTaskName(name);
    const answer = await this.#getInEnvironment(`/puppet/v3/tasks/${module}/${task}`, signal);
    return answer === undefined ? undefined : (JSON.parse(answer.toString()) as ServedTask);
  }
}
