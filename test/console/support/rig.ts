/** One real server, its orchestrator and a console, all in this process and on loopback. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pino } from 'pino';
import { parse, stringify } from 'yaml';
import {
  initCluster,
  issueAgentCertificate,
  readAuthority,
} from '../../../src/cli/cluster/cluster-directory.ts';
import { readConsoleSettings } from '../../../src/cli/configuration/console/read.ts';
import { addConsoleToFile } from '../../../src/cli/console/policy-file.ts';
import { readServerConfiguration, readServerFiles } from '../../../src/cli/daemons/server-files.ts';
import { connectWithProfile, type Client } from '../../../src/client/index.ts';
import type { ConsoleOptions } from '../../../src/console/console.ts';
import { createLoginLink, newConsoleKey, startConsole } from '../../../src/console/index.ts';
import { siteKey } from '../../../src/console/logins/links.ts';
import { issueLeaf } from '../../../src/lib/issuing/index.ts';
import {
  planTexts,
  publishPlans,
  type OperationContext,
} from '../../../src/orchestration/operations/index.ts';
import { startOrchestrator, superviseOrchestrator } from '../../../src/orchestration/orchestrator/index.ts';
import { nodeEnvironment, startMember, type GatewayEvent } from '../../../src/store/index.ts';
import { playNode, type PlayedNode } from '../../support/played-node.ts';
import { freeBasePort } from '../../support/process-cluster.ts';
import { Visitor } from './visitor.ts';

export interface RigOptions extends Pick<ConsoleOptions, 'parts' | 'files' | 'watchEveryMs'> {
  /** Merged into console.yaml. */
  readonly settings?: object | ((rig: Rig) => object | Promise<object>);
  /** Serves HTTPS, with a certificate of `rig.ca`. Visitors trust it, but the global `fetch` does not. */
  readonly tls?: boolean;
}

export const rigRoles = {
  staff: { groups: ['users'], view: true },
  developers: { groups: ['earthlings'], start: ['deploy'] },
  'release-managers': { groups: ['timelords'], approve: ['deploy'] },
};

export class Rig {
  readonly directory = mkdtempSync(join(tmpdir(), 'futurestore-console-'));
  readonly settingsFile = join(this.directory, 'console.yaml');
  readonly key = newConsoleKey();
  /** What the consoles have logged, as JSON. */
  readonly log: string[] = [];
  /** How far the clock of sessions and login limits is ahead. */
  aheadMs = 0;
  /** If set, that clock stands at this time, and only `aheadMs` moves it. */
  stoppedAtMs: number | undefined;
  url = '';
  admin!: Client;
  readonly #options: RigOptions;
  readonly #ends: (() => unknown)[] = [() => rmSync(this.directory, { recursive: true, force: true })];
  #console: { close(): Promise<void> } | undefined;
  #consoles = 0;

  private constructor(options: RigOptions) {
    this.#options = options;
  }

  static async start(options: RigOptions = {}): Promise<Rig> {
    const rig = new Rig(options);
    try {
      await rig.#start();
    } catch (error) {
      await rig.close();
      throw error;
    }
    return rig;
  }

  path(...parts: string[]): string {
    return join(this.directory, ...parts);
  }

  /** The CA of the servers' and the console's certificates, as PEM. */
  get ca(): string {
    return readFileSync(this.path('ca', 'servers.pem'), 'utf8');
  }

  /** For a server on 127.0.0.1. */
  async certificate(): Promise<{ cert: string; key: string }> {
    const leaf = { commonName: 'console', hosts: ['127.0.0.1'], server: true, client: false };
    const issued = await issueLeaf(await readAuthority(this.directory, 'servers'), leaf, Date.now());
    return { cert: issued.certificate, key: issued.privateKey };
  }

  /** Runs at `close`, the latest first. */
  atEnd(end: () => unknown): void {
    this.#ends.push(end);
  }

  async #start(): Promise<void> {
    const { directory } = this;
    const { settings, tls = false } = this.#options;
    const basePort = await freeBasePort();
    await initCluster({ directory, servers: 1, hosts: [], basePort, nowMs: Date.now() });
    this.url = `${tls ? 'https' : 'http'}://127.0.0.1:${basePort + 1}`;
    const written = {
      url: this.url,
      listen: `127.0.0.1:${basePort + 1}`,
      ...(tls && { tls: await this.certificate() }),
      servers: { endpoints: [`wss://127.0.0.1:${basePort}`], ca: 'ca/servers.pem' },
      key: this.key,
      roles: rigRoles,
      ...(typeof settings === 'function' ? ((await settings(this)) as object) : settings),
    };
    writeFileSync(this.settingsFile, stringify(written, { aliasDuplicateObjects: false }));
    addConsoleToFile(this.path('policy.yaml'), readConsoleSettings(this.settingsFile));
    await this.#startServer();
    this.admin = await this.connect();
    await this.admin.clock();
    await this.restart();
    await this.admin.await(siteKey);
  }

  async #startServer(): Promise<void> {
    const settings = readServerConfiguration(this.path('server-1', 'server.yaml'));
    const files = readServerFiles(settings, Date.now());
    const logger = pino({ level: 'error' });
    const member = await startMember({
      settings: { ...settings, gatewayThreads: 0 },
      files,
      version: '0.0.0',
      logger,
      credentials: () => [],
      startGatewayThread: () => {
        throw new Error('the rig has no gateway threads');
      },
      onFatal: (error) => {
        throw error;
      },
    });
    this.atEnd(() => member.stop(0));
    const environment = { ...nodeEnvironment, randomBytes };
    const orchestrator = superviseOrchestrator<GatewayEvent>({
      attach: (listener) => member.attachGateway(listener),
      policies: files.policies.document,
      environment,
      logger,
      start: (options) => startOrchestrator({ ...options, environment, logger }),
    });
    this.atEnd(() => orchestrator.stop());
  }

  /** A client of the administrator, or of another profile. */
  async connect({ profile = this.path('admin.yaml') }: { readonly profile?: string } = {}): Promise<Client> {
    const client = connectWithProfile(profile);
    this.atEnd(() => client.close());
    return client;
  }

  /** A further console with the same settings, as behind a load balancer. `url` is where it listens. */
  async startConsole(): Promise<{ readonly url: string; close(): Promise<void> }> {
    this.#consoles += 1;
    const settings = readConsoleSettings(this.settingsFile, this.path(`console-${this.#consoles}`));
    return this.#run({ ...settings, listen: { host: '127.0.0.1', port: 0 } });
  }

  async #run(
    settings: ConsoleOptions['settings'],
  ): Promise<{ readonly url: string; close(): Promise<void> }> {
    const logger = pino({ base: null }, { write: (line) => void this.log.push(line) });
    const now = (): number => (this.stoppedAtMs ?? Date.now()) + this.aheadMs;
    const running = await startConsole({ watchEveryMs: 100, ...this.#options, settings, logger, now });
    let closed: Promise<void> | undefined;
    const close = (): Promise<void> => (closed ??= running.close());
    this.atEnd(close);
    return { url: this.url.replace(/\d+$/, String(running.port)), close };
  }

  async stopConsole(): Promise<void> {
    await this.#console?.close();
  }

  /** `changes` are merged into console.yaml. The servers' policies stay as they are. */
  async restart(changes: object = {}): Promise<void> {
    const before = parse(readFileSync(this.settingsFile, 'utf8')) as object;
    writeFileSync(this.settingsFile, stringify({ ...before, ...changes }, { aliasDuplicateObjects: false }));
    await this.stopConsole();
    this.#console = await this.#run(readConsoleSettings(this.settingsFile));
  }

  /** A browser without a session. */
  visitor(): Visitor {
    const visitor = new Visitor(this.url, this.ca);
    this.atEnd(() => visitor.close());
    return visitor;
  }

  link(name: string, roles: readonly string[]): Promise<string> {
    return createLoginLink(this.admin, { name, roles }, { validMs: 600_000, timeoutMs: 30_000 });
  }

  /** A console accepts 60 logins a minute from one address: raise `aheadMs` for more. */
  async login(name: string, roles: readonly string[]): Promise<Visitor> {
    const visitor = this.visitor();
    const secret = new URL(await this.link(name, roles)).searchParams.get('secret') ?? '';
    const answer = await visitor.submit('/login/link', { secret });
    if (answer.status !== 303) throw new Error(`${name} cannot log in: ${await answer.text()}`);
    return visitor;
  }

  adminContext(source = planTexts({})): OperationContext {
    return { client: this.admin, timeoutMs: 30_000, source, now: Date.now, notify: () => undefined };
  }

  async publish(plan: string, text: string): Promise<void> {
    await publishPlans(this.adminContext(planTexts({ [plan]: text })), { plan });
  }

  /** It takes `apply` and `agent`. */
  async node(name: string): Promise<PlayedNode> {
    await issueAgentCertificate({ directory: this.directory, name, reissue: false, nowMs: Date.now() });
    return playNode(this, name);
  }

  async close(): Promise<void> {
    for (const end of this.#ends.splice(0).toReversed()) await end();
  }
}
