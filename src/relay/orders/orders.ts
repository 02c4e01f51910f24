/**
 * The relay's side of orders: tells the cluster about this node, follows its orders, and keeps all of that going. An order is
 * `nodes/NODE/orders/RUN/ORDER`, and whoever settles its result first decides how it has ended.
 */
import { setMaxListeners } from 'node:events';
import { settingNames, workKinds } from '../../orchestration/plans/index.ts';
import type { NodeCard } from '../../orchestration/plans/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { Bell, until } from '../bell.ts';
import type { Connected } from '../uplink.ts';
import { NodeCatalogs } from './encrypted-catalogs.ts';
import { keepCard, keepCertificate, keepConnection, nodeOf } from './node-card.ts';
import { NodeFacts } from './node-facts.ts';
import { modulePath, NodeTasks, TaskQuestions } from './node-tasks.ts';
import { OrderDirectories } from './order-directories.ts';
import { OrderIntake } from './order-intake.ts';
import type { OrderParts, OrdersOptions } from './order-parts.ts';
import { OrderRecords } from './order-records.ts';
import { Outputs } from './outputs.ts';
import { PuppetConfiguration } from './puppet-settings.ts';
import { Results } from './results.ts';
import { SeenOrders } from './seen-orders.ts';
import { Updates } from './updates.ts';

const outcomeKey = /^nodes\/[^/]+\/(?:run|orders\/.+\/result)$/;
const retryMs = 5_000;
const tidyUpMs = 3_600_000;

export class Orders {
  readonly #relay: OrderParts;
  readonly #stopping = new AbortController();
  readonly #questions: TaskQuestions;
  readonly #facts: NodeFacts;
  readonly #denied = new Set<string>();
  #running: Promise<unknown> = Promise.resolve();
  /** The running version has proved itself. Said once: an update that is being prepared must not be cleared away. */
  #proved: Promise<void> | undefined;

  constructor(options: OrdersOptions) {
    const { host, state, queue, uplink } = options;
    const stopping = this.#stopping.signal;
    // Each waiting part listens to it. Above ten, Node.js would print a warning into the log.
    setMaxListeners(0, stopping);
    const write = (operation: Operation): Promise<unknown> => queue.reply(operation, stopping);
    const strangers = options.strangers();
    this.#relay = {
      ...options,
      strangers,
      settings: strangers === undefined ? options.settings : undefined,
      start: host.randomId(),
      stopping,
      seen: new SeenOrders(),
      changed: new Bell(),
      records: new OrderRecords(state),
      directories: new OrderDirectories(state.directory, host),
      results: new Results({
        queue,
        uplink,
        stopping,
        timers: host,
        onDenied: (key) => this.#wasDenied(key),
      }),
      outputs: new Outputs(state.directory, write, host),
      updates: new Updates(options),
      catalogs: new NodeCatalogs(options),
      puppet: options.puppet ?? new PuppetConfiguration(options.settings?.puppet ?? ''),
      node: () => nodeOf(uplink.identity?.principal ?? ''),
      connected: () => this.#connected(),
    };
    this.#questions = new TaskQuestions({ write, tasks: () => this.#tasks(), signal: stopping });
    this.#facts = new NodeFacts(options);
    if (strangers !== undefined && options.settings !== undefined)
      options.logger.error(
        { problem: strangers },
        "this relay takes no orders, because its state directory is not its own: give it to the relay's user alone (mode 0700), and start the relay again",
      );
  }

  async start(): Promise<void> {
    const { host, uplink } = this.#relay;
    const { signal } = this.#stopping;
    await this.#relay.records.load();
    await this.#facts.load(signal);
    const intake = new OrderIntake(this.#relay);
    this.#running = Promise.all([
      this.#again(() => this.#tellCard()),
      this.#again(() => this.#tellCertificate()),
      this.#again(() =>
        keepConnection(uplink, (declare) => this.#relay.results.write(declare), signal, { timers: host }),
      ),
      this.#again(() => this.#follow()),
      this.#again(() => intake.work()),
      this.#relay.strangers === undefined && this.#again(() => this.#tidyUp()),
    ]);
  }

  /** Called for each committed write of this relay. The outcome of a Puppet run or of an order means that facts may have changed. */
  written({ kind, key }: Operation): void {
    if (kind === 'resolve' && outcomeKey.test(key)) this.#facts.refresh(this.#stopping.signal);
  }

  /** Also a node that gets no more orders forgets what the last ones have printed. */
  async #tidyUp(): Promise<void> {
    this.#relay.outputs.removeOld();
    await this.#relay.host.sleep(tidyUpMs, this.#stopping.signal);
  }

  async #tellCard(): Promise<void> {
    const { uplink, version } = this.#relay;
    const { signal } = this.#stopping;
    await this.#server();
    const { take = [], signed, classes } = this.#relay.settings ?? {};
    const getsPackages = ['apply', 'script', 'task'].some((kind) => take.some((one) => one === kind));
    const catalogKey = getsPackages ? await this.#relay.catalogs.publicKey(signal) : undefined;
    const about = {
      version,
      takes: take,
      knows: [...workKinds, ...settingNames],
      ...(take.includes('task') && { runsOwnPatch: true as const }),
      ...(signed !== undefined && { signed }),
      ...(take.includes('apply') && classes === 'server' && { classes }),
      start: this.#relay.start,
      sessionGraceMs: this.#relay.sessionGraceMs,
      ...(catalogKey !== undefined && { catalogKey }),
    };
    const facts = this.#facts;
    const card = (): Omit<NodeCard, 'variables'> => ({ ...about, ...facts.onCard });
    const write = (operation: Operation): ReturnType<Results['write']> =>
      this.#relay.results.write(operation);
    await keepCard(uplink, write, card, signal, { news: [facts.changed], timers: this.#relay.host });
  }

  async #tellCertificate(): Promise<void> {
    const { uplink, certificate } = this.#relay;
    await keepCertificate(
      uplink,
      (operation) => this.#relay.results.write(operation),
      certificate,
      this.#stopping.signal,
      this.#relay.host,
    );
  }

  /** What is being carried out goes on without this process. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#relay.outputs.stop();
    await this.#running;
  }

  /** Repeats a part whenever it has failed, until the relay stops. */
  async #again(part: () => Promise<unknown>): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await part();
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED')
          this.#wasDenied(`nodes/${this.#relay.node()}/orders/**`);
        else this.#relay.logger.warn({ err: error }, 'orders: something has failed, and is tried again');
      }
      await this.#relay.host.sleep(retryMs, signal).catch(() => undefined);
    }
  }

  /** Each rule that is missing in the policies is named once. */
  #wasDenied(key: string): void {
    const rule = key.replace(/\/orders\/.*\/result$/, '/orders/*/*/result').replace(/\/runs\/.*$/, '/runs/*');
    if (this.#denied.has(rule)) return;
    this.#denied.add(rule);
    this.#relay.logger.warn(
      { key: rule },
      'the policies do not let this relay use a key that it needs: `futurestore acl upgrade` adds the rule',
    );
  }

  /** Done when this version is there to stay. Whoever waits for this can't be replaced by the version before it. */
  async #connected(): Promise<Connected> {
    await (this.#proved ??= this.#prove());
    return this.#server();
  }

  #server(): Promise<Connected> {
    const { uplink } = this.#relay;
    return until([uplink.changed], () => uplink.connected, this.#stopping.signal);
  }

  /** One connection proves little: a new version can still die of what it hears first. */
  async #prove(): Promise<void> {
    const { versions } = this.#relay;
    await this.#server();
    await this.#relay.host.sleep(versions.trialMs, this.#stopping.signal);
    await this.#server();
    versions.keep();
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stopping;
    const { principal } = await this.#connected();
    this.#relay.seen.clear();
    const orders = `nodes/${nodeOf(principal)}/orders/**`;
    for await (const event of this.#relay.uplink.client.subscribe(orders, { signal })) {
      if (this.#relay.outputs.take(event) || this.#questions.take(event)) continue;
      this.#relay.seen.take(event);
      this.#relay.changed.ring();
    }
  }

  async #tasks(): Promise<NodeTasks | undefined> {
    const settings = this.#relay.settings;
    if (settings?.take.includes('task') !== true) return undefined;
    const site = await this.#relay.puppet.settings(this.#stopping.signal);
    return new NodeTasks({ modulepath: modulePath(settings, site) }, site);
  }
}
