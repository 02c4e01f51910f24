/** Reads tasks from the node's Puppet server, as its agent would: with the agent's certificate. */
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { taskPlace } from '../../orchestration/plans/index.ts';
import type { ListedTask, TaskDescription } from '../../orchestration/plans/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { PuppetSettings } from './puppet-settings.ts';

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

const answerWithinMs = 30_000;
const answerBytesMax = 16 * 1024 * 1024;

export class PuppetServer {
  readonly #site: PuppetSettings;

  constructor(site: PuppetSettings) {
    this.#site = site;
  }

  async tasks(signal: AbortSignal): Promise<readonly ListedTask[]> {
    const answer = await this.#get(`/puppet/v3/tasks?${this.#environment}`, signal);
    const tasks = JSON.parse(answer?.toString() ?? '[]') as readonly (Partial<ListedTask> & {
      readonly name: string;
      readonly private?: boolean;
    })[];
    return tasks
      .filter((task) => task.private !== true)
      .map(({ name, description = '' }) => ({ name: name.replace(/::init$/, ''), description }));
  }

  /** Undefined: it has no such task. */
  async task(name: string, signal: AbortSignal): Promise<TaskDescription | undefined> {
    const served = await this.#task(name, signal);
    if (served === undefined) return undefined;
    const { module } = taskPlace(name);
    return {
      files: served.files.map(({ filename }) => filename).filter((file) => !file.includes('/')),
      metadata: JSON.stringify(served.metadata),
      sums: Object.fromEntries(served.files.map((file) => [pathOf(module, file), file.sha256])),
    };
  }

  /** Of a task, by their paths from the module on. */
  async files(
    name: string,
    wanted: ReadonlySet<string>,
    signal: AbortSignal,
  ): Promise<ReadonlyMap<string, ModuleFile>> {
    const served = await this.#task(name, signal);
    const found = new Map<string, ModuleFile>();
    for (const file of served?.files ?? []) {
      const path = pathOf(taskPlace(name).module, file);
      if (!wanted.has(path)) continue;
      const query = new URLSearchParams(file.uri.params).toString();
      const content = await this.#get(`${file.uri.path}?${query}`, signal);
      if (content !== undefined) found.set(path, { content, mode: await this.#modeOf(path, signal) });
    }
    return found;
  }

  /** Undefined if the server does not tell, since a site can restrict its mount points. */
  async #modeOf(file: string, signal: AbortSignal): Promise<number | undefined> {
    const [module, mount = '', ...rest] = file.split('/').map(encodeURIComponent);
    const start = mount === 'lib' ? 'plugins' : `${mount === 'files' ? 'modules' : mount}/${module}`;
    const query = `${this.#environment}&links=follow&source_permissions=use`;
    const answer = await this.#get(
      `/puppet/v3/file_metadata/${start}/${rest.join('/')}?${query}`,
      signal,
    ).catch(() => undefined);
    const { mode } = JSON.parse(answer?.toString() ?? '{}') as { readonly mode?: unknown };
    return typeof mode === 'number' ? mode : undefined;
  }

  get #environment(): string {
    return new URLSearchParams({ environment: this.#site.environment || 'production' }).toString();
  }

  async #task(name: string, signal: AbortSignal): Promise<ServedTask | undefined> {
    const { module, task } = taskPlace(name);
    const answer = await this.#get(`/puppet/v3/tasks/${module}/${task}?${this.#environment}`, signal);
    return answer === undefined ? undefined : (JSON.parse(answer.toString()) as ServedTask);
  }

  /** Undefined: not found. */
  #get(path: string, signal: AbortSignal): Promise<Buffer | undefined> {
    const { server, serverport, server_list: list, hostcert, hostprivkey, localcacert } = this.#site;
    // With a list, the agent does not look at the other two. The first one that is up would do, and mostly all are.
    const [host = server, port = serverport] =
      list === '' ? [] : (list.split(',')[0] ?? '').trim().split(':');
    const where = `the Puppet server ${host}:${port}`;
    return new Promise((resolve, reject) => {
      const fail = (why: string): void =>
        reject(new FuturestoreError('UNAVAILABLE', `${where} cannot be asked for tasks: ${why}`));
      const asked = request(
        {
          host,
          port,
          path,
          // Without it, the server gives no files.
          headers: { accept: 'application/json, application/octet-stream, */*' },
          cert: readFileSync(hostcert),
          key: readFileSync(hostprivkey),
          ca: readFileSync(localcacert),
          timeout: answerWithinMs,
          signal,
          agent: false,
        },
        (response) => {
          const chunks: Buffer[] = [];
          let bytes = 0;
          response.on('data', (chunk: Buffer) => {
            bytes += chunk.length;
            chunks.push(chunk);
            if (bytes > answerBytesMax) asked.destroy(new Error('its answer is too large'));
          });
          // The only sign of a connection that ends within the answer.
          response.once('error', (error) => fail(`its answer has broken off (${error.message})`));
          response.once('end', () => {
            const { statusCode = 0 } = response;
            if (statusCode === 404) resolve(undefined);
            else if (statusCode === 200) resolve(Buffer.concat(chunks));
            else fail(`it answers with status ${statusCode}`);
          });
        },
      );
      asked.once('timeout', () => asked.destroy(new Error(`no answer within ${answerWithinMs / 1000} s`)));
      asked.once('error', (error) => fail(error.message));
      asked.end();
    });
  }
}

/** Those of the directory `tasks` are served by their bare names. */
const pathOf = (module: string, { filename }: ServedFile): string =>
  filename.includes('/') ? filename : `${module}/tasks/${filename}`;
