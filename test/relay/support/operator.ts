/** A site with an orchestrator and the node web1, and an operator who uses the command and the operations there. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import type { CommandClient } from '../../../src/cli/index.ts';
import type { Client } from '../../../src/client/index.ts';
import { planDirectory } from '../../../src/orchestration/operations/index.ts';
import type { OperationContext } from '../../../src/orchestration/operations/index.ts';
import { startOrchestrator, superviseOrchestrator } from '../../../src/orchestration/orchestrator/index.ts';
import { nodeRecordKey } from '../../../src/protocol/keys/index.ts';
import { readNodeRecord } from '../../../src/orchestration/plans/records/index.ts';
import type { OrderSettings } from '../../../src/relay/index.ts';
import { nodeEnvironment as environment, silentLogger as logger } from '../../../src/store/server/index.ts';
import { runCommand } from '../../cli/support/command.ts';
import type { Outcome, RunOptions } from '../../cli/support/command.ts';
import { Node } from './orders.ts';
import { eventually, Site } from './site.ts';
import type { Access, RunningRelay } from './site.ts';

type Limits = NonNullable<Parameters<typeof startOrchestrator>[0]['limits']>;

const methods = [
  'get',
  'list',
  'await',
  'batch',
  'subscribe',
  'clock',
  'sealPackage',
  'openStream',
  'callerKey',
] as const;

export class Operator {
  readonly site: Site;
  readonly node: Node;
  readonly client: Client;
  readonly #orchestrator: ReturnType<typeof superviseOrchestrator>;
  #settings: Partial<OrderSettings> = {};

  private constructor(site: Site, limits: Limits) {
    this.site = site;
    this.node = new Node(site);
    this.client = site.connect();
    for (const side of ['local', 'node']) mkdirSync(join(site.directory, side));
    this.#orchestrator = superviseOrchestrator({
      attach: (listener) => site.server.attachGateway(listener),
      policies: site.policies,
      environment,
      logger,
      start: (options) => startOrchestrator({ ...options, environment, logger, limits }),
    });
  }

  static async start({
    access = {},
    limits = {},
  }: { readonly access?: Access; readonly limits?: Limits } = {}): Promise<Operator> {
    return new Operator(await Site.start({ access }), limits);
  }

  /** A path in the operator's working directory. */
  local(...names: readonly string[]): string {
    return join(this.site.directory, 'local', ...names);
  }

  /** A path that stands for one on the node. */
  remote(...names: readonly string[]): string {
    return join(this.site.directory, 'node', ...names);
  }

  get context(): OperationContext {
    const { client } = this;
    return {
      client,
      timeoutMs: 50_000,
      source: planDirectory(this.local()),
      now: Date.now,
      notify: () => undefined,
    };
  }

  /** Starts the relay, or replaces it. Without settings, it has those of the last one. */
  async relay(settings = this.#settings): Promise<RunningRelay> {
    const { site, node, client } = this;
    const startOf = async (): Promise<string | undefined> => {
      const read = readNodeRecord((await client.get(nodeRecordKey('web1')))?.value ?? new Uint8Array());
      return read.ok ? read.value.start : undefined;
    };
    const before = await startOf();
    this.#settings = settings;
    const relay = await site.replaceRelay(
      node.with({
        certificate: () => site.agent.cert,
        settings: { ...node.settings, take: ['command', 'script', 'file'], ...settings },
      }),
    );
    await eventually('the node record is new', async () => (await startOf()) !== before);
    await client.await('nodes/web1/relay/certificate');
    return relay;
  }

  /** `client`: replaces methods of the real one. */
  run(line: readonly string[], options: RunOptions = {}): Promise<Outcome> {
    const { client } = this;
    const bound = Object.fromEntries(methods.map((name) => [name, client[name].bind(client)]));
    return runCommand(line, {
      workingDirectory: this.local(),
      ...options,
      client: { ...(bound as Partial<CommandClient>), state: client.state, ...options.client },
    });
  }

  /** All values in the store, for what must not be there. */
  async stored(): Promise<string> {
    let text = '';
    for (const pattern of ['nodes/**', 'plans/**', 'shared/**'])
      for await (const { value } of this.client.listAll(pattern, { values: true }))
        text += Buffer.from(value ?? []).toString('latin1');
    return text;
  }

  async close(): Promise<void> {
    this.node.runners.endAll();
    await this.node.idle();
    this.#orchestrator.stop();
    await this.site.close();
  }
}

export const write = (path: string, content: string | Uint8Array, mode = 0o644): string => {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, { mode });
  return path;
};
