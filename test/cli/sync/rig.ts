/** Runs `futurestore sync` in this process, on a site of its own, with real files and commands. */
import { existsSync, readdirSync, readFileSync, realpathSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import type { TestContext } from 'vitest';
import { RelayClient } from '../../../src/cli/command/relay-client.ts';
import { run } from '../../../src/cli/index.ts';
import type { Client, ConnectOptions } from '../../../src/client/index.ts';
import { eventually, Site } from '../../relay/support/site.ts';

export const ways = ['profile', 'relay'] as const;
type Way = (typeof ways)[number];

export interface RunningSync {
  stdout: string;
  stderr: string;
  code?: number;
  readonly exited: Promise<number>;
  stop(): Promise<number>;
  said(text: string): Promise<void>;
}

/** The files of one version, read as a careful reader does. */
export const filesIn = (path: string): Record<string, string> => {
  const version = realpathSync(path);
  const names = readdirSync(version, { recursive: true, encoding: 'utf8' });
  const files = names.filter((name) => statSync(join(version, name)).isFile());
  return Object.fromEntries(files.map((name) => [name, readFileSync(join(version, name), 'latin1')]));
};

/** A command that appends what it sees in live/a to the file `runs`, and then runs `more`. */
export const recording = (more = 'true'): string[] => [
  '--',
  'sh',
  '-c',
  `echo "$(cat live/a)" >>runs; ${more}`,
];

export const toDirectory = ['shared/**', '--directory', 'live'];
export const toFile = ['shared/**', '--file', 'live.json'];

const rules = [
  { allow: ['get', 'list', 'subscribe', 'declare', 'resolve', 'reject', 'touch', 'delete'], on: '**' },
  { allow: ['snapshot.save', 'acl.get', 'acl.change'] },
] as const;

export class Rig {
  readonly site: Site;
  readonly writer: Client;
  /** For the commands and relays that start later. */
  credentials: Partial<ConnectOptions> = {};
  readonly #way: Way;
  readonly #running: RunningSync[] = [];

  private constructor(site: Site, way: Way) {
    this.site = site;
    this.#way = way;
    this.writer = this.#connect();
  }

  static async start(
    { onTestFinished }: Pick<TestContext, 'onTestFinished'>,
    way: Way = 'profile',
  ): Promise<Rig> {
    const rig = new Rig(await Site.start({ access: { policies: { agent: rules } } }), way);
    onTestFinished(async () => {
      await Promise.all(rig.#running.map((sync) => sync.stop()));
      await rig.site.close();
    });
    writeFileSync(rig.path('profile.yaml'), '{}');
    if (way === 'relay') await rig.startRelay();
    return rig;
  }

  #connect(): Client {
    return this.site.connect({ reconnectPauseMs: 100, ...this.credentials });
  }

  async startRelay(): Promise<void> {
    await this.site.relay({
      makeClient: (options) => this.site.connect({ ...options, reconnectPauseMs: 100, ...this.credentials }),
    });
  }

  path(...names: string[]): string {
    return join(this.site.directory, ...names);
  }

  files(): Record<string, string> | undefined {
    return existsSync(this.path('live')) ? filesIn(this.path('live')) : undefined;
  }

  runs(): string[] {
    return existsSync(this.path('runs'))
      ? readFileSync(this.path('runs'), 'utf8').split('\n').slice(0, -1)
      : [];
  }

  /** One batch, below shared/. */
  async set(values: Readonly<Record<string, string | Uint8Array>>): Promise<void> {
    await this.writer.batch((batch) => {
      for (const [name, value] of Object.entries(values))
        batch.resolve(`shared/${name}`, value, { supersede: true });
      return batch;
    });
  }

  sync(...args: string[]): RunningSync {
    return this.command('sync', ...args);
  }

  command(...args: string[]): RunningSync {
    const interruption = new AbortController();
    const sync: RunningSync = {
      stdout: '',
      stderr: '',
      exited: run(args, {
        stdout: { write: (data) => (sync.stdout += String(data)) },
        stderr: { write: (data) => (sync.stderr += String(data)) },
        stdin: Readable.from([]),
        variables: {
          PATH: process.env['PATH'],
          FUTURESTORE_PROFILE: this.path('profile.yaml'),
          ...(this.#way === 'relay' && { FUTURESTORE_SOCKET: 'read-only.sock' }),
        },
        workingDirectory: this.site.directory,
        now: () => Date.now(),
        pause: () => Promise.resolve(),
        connect: () => Promise.resolve(this.#connect()),
        onHangup: () => undefined,
        relayOf: () => Promise.resolve(undefined),
        connectToRelay: (socket) => Promise.resolve(new RelayClient(socket)),
        interruption: () => interruption.signal,
      }).then((code) => (sync.code = code)),
      stop: () => {
        interruption.abort();
        return sync.exited;
      },
      said: (text) => eventually(`sync prints "${text}"`, () => sync.stderr.includes(text)),
    };
    this.#running.push(sync);
    return sync;
  }

  async once(...args: string[]): Promise<{ readonly code: number; readonly stderr: string }> {
    const sync = this.sync('--once', ...args);
    return { code: await sync.exited, stderr: sync.stderr };
  }
}
