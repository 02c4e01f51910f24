/**
 * Carries out the orders of this node, one at a time. An order is `nodes/NODE/orders/RUN/ORDER`, and whoever settles its result first
 * decides how it has ended.
 *
 * An order is carried out once. Its record is on disk before its result is declared, and again before its process begins. So a relay
 * that was killed finds the process again, or what that has left in its directory.
 */
import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { isProgram, jsonText, readOrder, workKinds } from '../../orchestration/plans/index.ts';
import type { NodeCard, Order, OrderResult, PackageFacts } from '../../orchestration/plans/index.ts';
import { formatDuration, FuturestoreError } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { Bell, until } from '../bell.ts';
import type { StateDirectory } from '../state-directory.ts';
import { after } from '../timeouts.ts';
import type { Connected, RelayLogger, Uplink } from '../uplink.ts';
import type { WriteQueue } from '../write-queue.ts';
import { isLocked } from './catalog-lock.ts';
import { NodeCatalogs } from './encrypted-catalogs.ts';
import { keepCard, keepCertificate, keepConnection, nodeOf } from './node-card.ts';
import { NodeFacts } from './node-facts.ts';
import { checkOrder, notOwn } from './order-check.ts';
import type { Allowed, Packed } from './order-check.ts';
import { OrderDirectories } from './order-directories.ts';
import { filesOf, hasFiles, noFiles } from './order-files.ts';
import { OrderRecords } from './order-records.ts';
import type { OrderRecord } from './order-records.ts';
import { taskFor } from './order-tasks.ts';
import { anotherRun } from './puppet-outcome.ts';
import { PuppetConfiguration } from './puppet-settings.ts';
import type { PuppetSettings } from './puppet-settings.ts';
import { NodeTasks, TaskQuestions } from './node-tasks.ts';
import { Outputs } from './outputs.ts';
import { cancelled, prepare } from './packages.ts';
import { Results } from './results.ts';
import type { Runners } from './runner-processes.ts';
import { SeenOrders } from './seen-orders.ts';
import type { SeenOrder } from './seen-orders.ts';
import type { OrderSettings } from './settings.ts';
import { withShortCause } from './task.ts';
import { Updates } from './updates.ts';
import type { Versions } from './updates.ts';

export interface NodeOptions {
  /** Undefined: the node takes no orders, and says so. */
  readonly settings: OrderSettings | undefined;
  /** Those that the relay tells, as Facter calls them. */
  readonly facts: readonly string[];
  /** What the node's own profile calls it. */
  readonly ownNames: readonly string[];
  /** The node's own certificate as PEM. Undefined for a relay that has only a token. */
  readonly certificate: () => string | undefined;
  readonly runners: Runners;
  /** Ends this process, so that another one takes its place. */
  readonly restart: () => void;
  readonly versions: Versions;
  /**
   * Why somebody else could change what this relay keeps on disk, and so what it carries out. Then it takes no orders. Asked once, when
   * the directory is there.
   */
  readonly strangers: () => string | undefined;
}

interface OrdersOptions extends NodeOptions {
  readonly uplink: Uplink;
  readonly queue: WriteQueue;
  readonly state: StateDirectory;
  readonly logger: RelayLogger;
  readonly version: string;
  /** How long the servers keep the relay's session without a connection. */
  readonly sessionGraceMs: number;
  /** The relay's socket, for the programs that carry out an order. */
  readonly socket: string;
  readonly bootId: string;
}

/** What is known on disk of a process that carries out an order. `bootId`: of the machine at that time. */
type Begun = Omit<Extract<OrderRecord, { readonly phase: 'begun' }>, 'phase' | 'revision'>;

/** The orders that are carried out together, since they are equal, with the revisions of their pending results. */
type Group = Map<string, number>;

const lookAgainMs = 100;
const retryMs = 5_000;
const answerWithinMs = 5_000;
/** Puppet needs a second to tell its settings. */
const settingsWithinMs = 60_000;
const tidyUpMs = 3_600_000;

export class Orders {
  readonly #options: OrdersOptions;
  readonly #stopping = new AbortController();
  readonly #records: OrderRecords;
  readonly #directories: OrderDirectories;
  readonly #results: Results;
  readonly #outputs: Outputs;
  readonly #questions: TaskQuestions;
  readonly #updates: Updates;
  readonly #facts: NodeFacts;
  readonly #catalogs: NodeCatalogs;
  readonly #seen = new SeenOrders();
  readonly #changed = new Bell();
  readonly #denied = new Set<string>();
  readonly #start = randomBytes(8).toString('hex');
  readonly #puppet: PuppetConfiguration;
  #running: Promise<unknown> = Promise.resolve();
  /** The running version has proved itself. Said once: an update that is being prepared must not be cleared away. */
  #proved: Promise<void> | undefined;
  readonly #strangers: string | undefined;
  readonly #settings: OrderSettings | undefined;

  constructor(options: OrdersOptions) {
    this.#options = options;
    const { state, queue, uplink } = options;
    const { signal } = this.#stopping;
    this.#records = new OrderRecords(state);
    this.#directories = new OrderDirectories(state.directory);
    this.#results = new Results({
      queue,
      uplink,
      stopping: signal,
      onDenied: (key) => this.#wasDenied(key),
    });
    const write = (operation: Operation): Promise<unknown> => uplink.client.batch([operation]);
    this.#outputs = new Outputs(state.directory, write);
    this.#questions = new TaskQuestions({ write, tasks: () => this.#tasks(), signal });
    this.#updates = new Updates(options);
    this.#facts = new NodeFacts(options);
    this.#catalogs = new NodeCatalogs(options);
    this.#strangers = options.strangers();
    this.#settings = this.#strangers === undefined ? options.settings : undefined;
    if (this.#strangers !== undefined && options.settings !== undefined)
      options.logger.error(
        { problem: this.#strangers },
        "this relay takes no orders, because its state directory is not its own: give it to the relay's user alone (mode 0700), and start the relay again",
      );
    this.#puppet = new PuppetConfiguration(options.settings?.puppet ?? '');
  }

  async start(): Promise<void> {
    const { uplink } = this.#options;
    const { signal } = this.#stopping;
    await this.#records.load();
    await this.#facts.load(signal);
    this.#running = Promise.all([
      this.#again(() => this.#tellCard()),
      this.#again(() => this.#tellCertificate()),
      this.#again(() => keepConnection(uplink, (declare) => this.#results.write(declare), signal)),
      this.#again(() => this.#follow()),
      this.#again(() => this.#work()),
      this.#strangers === undefined && this.#again(() => this.#tidyUp()),
    ]);
  }

  /** Also a node that gets no more orders forgets what the last ones have printed. */
  async #tidyUp(): Promise<void> {
    this.#outputs.removeOld();
    await sleep(tidyUpMs, undefined, { signal: this.#stopping.signal });
  }

  async #tellCard(): Promise<void> {
    const { uplink, version } = this.#options;
    const { signal } = this.#stopping;
    await this.#server();
    const { take = [], signed, classes } = this.#settings ?? {};
    const getsPackages = ['apply', 'script', 'task'].some((kind) => take.some((one) => one === kind));
    const catalogKey = getsPackages ? await this.#catalogs.publicKey(signal) : undefined;
    const about = {
      version,
      takes: take,
      knows: workKinds,
      ...(signed !== undefined && { signed }),
      ...(take.includes('apply') && classes === 'server' && { classes }),
      start: this.#start,
      sessionGraceMs: this.#options.sessionGraceMs,
      ...(catalogKey !== undefined && { catalogKey }),
    };
    const facts = this.#facts;
    const card = (): Omit<NodeCard, 'variables'> => ({ ...about, facts: facts.values });
    const write = (operation: Operation): ReturnType<Results['write']> => this.#results.write(operation);
    await keepCard(uplink, write, card, signal, { news: [facts.changed] });
  }

  async #tellCertificate(): Promise<void> {
    const { uplink, certificate } = this.#options;
    await keepCertificate(
      uplink,
      (operation) => this.#results.write(operation),
      certificate,
      this.#stopping.signal,
    );
  }

  /** What is being carried out goes on without this process. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#outputs.stop();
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
          this.#wasDenied(`nodes/${this.#node}/orders/**`);
        else this.#options.logger.warn({ err: error }, 'orders: something has failed, and is tried again');
      }
      await sleep(retryMs, undefined, { signal }).catch(() => undefined);
    }
  }

  get #node(): string {
    return nodeOf(this.#options.uplink.identity?.principal ?? '');
  }

  /** Each rule that is missing in the policies is named once. */
  #wasDenied(key: string): void {
    const rule = key.replace(/\/orders\/.*\/result$/, '/orders/*/*/result').replace(/\/runs\/.*$/, '/runs/*');
    if (this.#denied.has(rule)) return;
    this.#denied.add(rule);
    this.#options.logger.warn(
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
    const { uplink } = this.#options;
    return until([uplink.changed], () => uplink.connected, this.#stopping.signal);
  }

  /** One connection proves little: a new version can still die of what it hears first. */
  async #prove(): Promise<void> {
    const { versions } = this.#options;
    await this.#server();
    await sleep(versions.trialMs, undefined, { signal: this.#stopping.signal });
    await this.#server();
    versions.keep();
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stopping;
    const { principal } = await this.#connected();
    this.#seen.clear();
    const orders = `nodes/${nodeOf(principal)}/orders/**`;
    for await (const event of this.#options.uplink.client.subscribe(orders, { signal })) {
      if (this.#outputs.take(event) || this.#questions.take(event)) continue;
      this.#seen.take(event);
      this.#changed.ring();
    }
  }

  async #work(): Promise<void> {
    await this.#resume();
    for (;;) {
      const next = await until([this.#changed], () => this.#open()[0], this.#stopping.signal);
      await this.#take(next);
    }
  }

  /** Those that nobody has begun, the oldest first. */
  #open(): readonly SeenOrder[] {
    return this.#seen.open.filter(({ key }) => this.#records.get(key) === undefined);
  }

  /** Goes on with what an earlier process has begun. */
  async #resume(): Promise<void> {
    const told = Promise.all(
      this.#records.open.map(async ([key, record]) => {
        if (record.phase === 'ended') await this.#tell(new Map([[key, record.revision]]), record.result);
      }),
    );
    // Awaited below. An error in between must not leave it to nobody.
    told.catch(() => undefined);
    const groups = new Map<string, { readonly group: Group; readonly begun: Begun }>();
    for (const [key, record] of this.#records.open)
      if (record.phase === 'begun') {
        const { directory, revision } = record;
        const { group } = groups.get(directory) ?? { group: new Map<string, number>() };
        groups.set(directory, { group: group.set(key, revision), begun: record });
      }
    const strangers = this.#strangers;
    if (strangers === undefined) this.#directories.removeOthers(new Set(groups.keys()));
    for (const { group, begun } of groups.values())
      // What is said there, of processes and directories, could be anybody's word.
      if (strangers === undefined) await this.#goOn(group, begun);
      else await this.#ended(group, { outcome: 'lost', cause: notOwn(strangers), runs: [] });
    await this.#connected();
    for (const [key, record] of this.#records.open) {
      if (record.phase === 'restarting' && record.start !== this.#start)
        await this.#ended(
          new Map([[key, record.revision]]),
          record.update === undefined
            ? { outcome: 'changed', runs: [] }
            : this.#updates.resultOf(record.update),
        );
      if (record.phase === 'claimed') await this.#takeAgain(key);
    }
    await told;
  }

  /** The earlier process may have ended just before it started the work. Then the order may have been cancelled or missed since. */
  async #goOn(group: Group, begun: Begun): Promise<void> {
    const { directory, bootId } = begun;
    if (bootId === this.#options.bootId && !this.#directories.isBegun(directory)) {
      const ended = await this.#whyNotBegin(group);
      if (ended !== undefined && this.#directories.prevent(directory)) {
        await this.#ended(group, ended);
        this.#directories.remove(directory);
        return;
      }
    }
    await this.#carryOut(group, begun);
  }

  async #whyNotBegin(group: Group): Promise<OrderResult | undefined> {
    const { signal } = this.#stopping;
    await until([this.#changed], () => this.#seen.isCurrent || undefined, signal);
    const clusterMs = await this.#options.uplink.client.clock({ signal });
    if (!this.#isWanted(group)) return cancelled;
    if ([...group.keys()].some((key) => this.#records.beginByMs(key) >= clusterMs)) return undefined;
    return {
      outcome: 'timed_out',
      cause: `the relay of ${this.#node} was away until it was too late to begin`,
      runs: [],
    };
  }

  /** Its result may have been declared already, so it doesn't look open. */
  async #takeAgain(key: string): Promise<void> {
    const future = await this.#options.uplink.client.get(key, { signal: this.#stopping.signal });
    const read = future?.value === undefined ? undefined : readOrder(future.value);
    if (read?.ok === true) await this.#take({ key, order: read.value });
    else this.#records.forget(key);
  }

  async #take({ key, order }: SeenOrder): Promise<void> {
    const { signal } = this.#stopping;
    const clusterMs = await this.#options.uplink.client.clock({ signal });
    this.#records.prune(Math.min(clusterMs, Date.now()), (old) => this.#seen.has(old));
    if (typeof order === 'string') {
      await this.#refuse(key, 'failed', `${this.#node} cannot read the order: ${order}`);
      return;
    }
    if (order.beginByMs < clusterMs) {
      const cause = `${this.#node} was to begin by ${new Date(order.beginByMs).toISOString()}, and has learned of it later`;
      await this.#refuse(key, 'timed_out', cause);
      return;
    }
    const allowed = checkOrder(order, {
      settings: this.#settings,
      strangers: this.#strangers,
      ownNames: this.#options.ownNames,
      node: this.#node,
      nowMs: Math.max(clusterMs, Date.now()),
      isUsed: (signature) => this.#records.isUsed(signature),
    });
    if (typeof allowed === 'string') {
      await this.#refuse(key, 'failed', allowed);
      return;
    }
    if (order.work.kind === 'reboot' && !order.noop && !(await this.#isQuiet(key, order, clusterMs))) return;
    const group = await this.#claim(key, order, clusterMs);
    if (group.size > 0) await this.#begin(group, order, allowed);
  }

  /**
   * Waits for the end of a run of Puppet before the machine is restarted. Not after the beginning of the order: from then on, the machine
   * has only the time to come back. False: the order has been answered.
   */
  async #isQuiet(key: string, { beginByMs }: Order, clusterMs: number): Promise<boolean> {
    const { signal } = this.#stopping;
    // Soon enough for the answer to arrive before others say that the node has not begun.
    const endMs = performance.now() + beginByMs - clusterMs - answerWithinMs;
    const late = new AbortController();
    const inTime = after(settingsWithinMs, () => late.abort());
    const site = await this.#puppet.settings(AbortSignal.any([signal, late.signal])).finally(inTime);
    if (site === undefined) return true;
    while (isLocked(site.agent_catalog_run_lockfile)) {
      if (!this.#seen.isWanted(key)) return true;
      if (performance.now() > endMs) {
        await this.#refuse(key, 'timed_out', `${this.#node} was not restarted: ${anotherRun}`);
        return false;
      }
      await sleep(lookAgainMs, undefined, { signal });
    }
    return true;
  }

  async #refuse(key: string, outcome: OrderResult['outcome'], why: string): Promise<void> {
    const { cause } = withShortCause({ cause: why });
    this.#options.logger.warn({ order: key, cause }, 'an order is not carried out');
    await this.#results.refuse(key, outcome, cause);
    this.#records.set(key, { phase: 'done' });
  }

  /**
   * Declares the results of the order and of the equal ones that directly follow it. Leaves out those that were cancelled meanwhile.
   * An equal one behind another order has to wait for that one, which may undo what this one does. Only Puppet and services are the same
   * after one run as after two.
   */
  async #claim(first: string, order: Order, clusterMs: number): Promise<Group> {
    const keys = new Set([first]);
    for (const { key, order: next } of this.#open()) {
      if (typeof next === 'string' || isProgram(order) || !isSame(order, next) || next.beginByMs < clusterMs)
        break;
      keys.add(key);
    }
    const claimedBefore = new Set([...keys].filter((key) => this.#records.get(key) !== undefined));
    for (const key of keys) this.#records.set(key, { phase: 'claimed' }, order.beginByMs);
    await this.#records.synced();
    const group: Group = new Map();
    for (const key of keys) {
      const revision = await this.#results.declare(key, {
        isAgain: claimedBefore.has(key),
        // A machine may be away for longer than the session of its relay lasts.
        tied: order.work.kind !== 'reboot',
      });
      if (revision === undefined) this.#records.set(key, { phase: 'done' });
      else group.set(key, revision);
    }
    return group;
  }

  async #begin(group: Group, order: Order, allowed: Allowed): Promise<void> {
    const { socket, bootId, logger } = this.#options;
    const settings = this.#settings;
    const { work, update, contents, signatures, takesFiles = false } = allowed;
    const usesPuppet = work !== undefined && ['apply', 'agent', 'task', 'reboot'].includes(work.kind);
    const limits = {
      stopping: this.#stopping.signal,
      timeoutMs: order.timeoutMs,
      isWanted: () => this.#isWanted(group),
    };
    let site: PuppetSettings | undefined;
    const notBegun = await prepare(limits, async (signal) => {
      if (usesPuppet) site = await this.#puppet.settings(signal);
      signal.throwIfAborted();
      return limits.isWanted();
    });
    if (notBegun !== undefined) {
      await this.#ended(group, notBegun);
      return;
    }
    logger.info({ orders: [...group.keys()], purpose: order.purpose }, 'an order begins');
    const texts = new Map<Packed, string>();
    let files = noFiles;
    let ended =
      work === undefined
        ? await this.#updates.prepare(update, order.noop, limits)
        : await this.#catalogs.read(contents, texts, limits);
    if (ended === undefined && hasFiles(work))
      ended = await prepare(limits, async (signal) => {
        const modulepath = modulePath(settings, site);
        const sources = {
          text: texts.get(work),
          takesFiles,
          modulepath,
          tasks: new NodeTasks(modulepath, site),
        };
        files = await filesOf(work, sources, signal);
        return limits.isWanted();
      });
    // Not before: the next process begins again if this one is killed while it prepares the order.
    for (const [id, untilMs] of signatures) this.#records.use(id, untilMs);
    if (ended !== undefined) {
      await this.#ended(group, ended);
      return;
    }
    if (work === undefined || settings === undefined) {
      await this.#restart(group, update);
      return;
    }
    const contentOf = (part: Packed): string => texts.get(part) ?? '';
    let directory: string;
    try {
      directory = this.#directories.make((path) =>
        taskFor(work, order, {
          settings,
          directory: path,
          socket,
          site,
          contentOf,
          files,
          keys: [...group.keys()],
        }),
      );
    } catch (error) {
      const cause = error instanceof Error ? error.message : String(error);
      await this.#ended(group, { outcome: 'failed', cause, runs: [] });
      return;
    }
    const begun = {
      directory,
      bootId,
      ...(work.kind === 'reboot' && {
        rebootsSinceMs: await this.#options.uplink.client.clock({ signal: this.#stopping.signal }),
      }),
    };
    this.#note(group, (revision) => ({ phase: 'begun', revision, ...begun }));
    await this.#records.synced();
    await this.#carryOut(group, begun);
  }

  async #tasks(): Promise<NodeTasks | undefined> {
    const settings = this.#settings;
    if (settings?.take.includes('task') !== true) return undefined;
    const site = await this.#puppet.settings(this.#stopping.signal);
    return new NodeTasks(modulePath(settings, site), site);
  }

  /** Into another version, if there is an update. */
  async #restart(group: Group, update: PackageFacts | undefined): Promise<void> {
    const { restart } = this.#options;
    this.#note(group, (revision) => ({
      phase: 'restarting',
      revision,
      start: this.#start,
      ...(update !== undefined && { update }),
    }));
    await this.#records.synced();
    restart();
    await until([], () => undefined, this.#stopping.signal);
  }

  /** Equal orders are carried out as long as one of them is wanted. */
  #isWanted(group: Group): boolean {
    return [...group.keys()].some((key) => this.#seen.isWanted(key));
  }

  #note(group: Group, recordOf: (revision: number) => OrderRecord): void {
    for (const [key, revision] of group) this.#records.set(key, recordOf(revision));
  }

  /** Also for what an earlier process has begun. */
  async #carryOut(group: Group, { directory, bootId, rebootsSinceMs }: Begun): Promise<void> {
    const { runners } = this.#options;
    const isSameBoot = bootId === this.#options.bootId;
    this.#outputs.begin(group.keys(), directory);
    if (isSameBoot && this.#directories.result(directory) === undefined) runners.start(directory);
    let result: OrderResult | undefined;
    for (;;) {
      // Asked first: a result can appear between the two questions, but not after the process has ended.
      const isRunning = isSameBoot && runners.isRunning(directory);
      result = this.#directories.result(directory);
      if (result !== undefined || !isRunning) break;
      if (!this.#isWanted(group)) runners.end(directory);
      await sleep(lookAgainMs, undefined, { signal: this.#stopping.signal });
    }
    if (result === undefined && isSameBoot) runners.cleanUp(directory);
    // The end of the machine has ended the process, too, which may have taken that for a cancellation.
    if (rebootsSinceMs !== undefined && !isSameBoot && (result ?? cancelled).outcome === 'cancelled')
      result = await this.#isBack(rebootsSinceMs);
    result ??= { outcome: 'lost', cause: lossOf(isSameBoot, this.#directories.log(directory)), runs: [] };
    this.#outputs.end(group.keys(), directory);
    await this.#ended(group, result);
    this.#directories.remove(directory);
  }

  /** Only the servers' clock goes on while the machine is restarted. */
  async #isBack(sinceMs: number): Promise<OrderResult> {
    await this.#connected();
    const nowMs = await this.#options.uplink.client.clock({ signal: this.#stopping.signal });
    const away = formatDuration(Math.max(1, Math.round((nowMs - sinceMs) / 1000)) * 1000);
    return { outcome: 'changed', cause: `restarted, and back after ${away}`, runs: [] };
  }

  async #ended(group: Group, whole: OrderResult): Promise<void> {
    const result = withShortCause(whole);
    const { outcome, cause } = result;
    this.#options.logger.info({ orders: [...group.keys()], outcome, cause }, 'an order has ended');
    this.#note(group, (revision) => ({ phase: 'ended', revision, result }));
    await this.#records.synced();
    await this.#tell(group, result);
  }

  /**
   * Somebody else may have settled the result. Then that is how the order has ended. While no server can be reached, the relay's queue
   * has the results already, so the servers hear them as soon as they are back.
   */
  async #tell(group: Group, { runs, ...result }: OrderResult): Promise<void> {
    const { queue } = this.#options;
    // Only Puppet's module publishes runs, and not those in noop.
    const published = runs.filter((run) => queue.hasWritten(`nodes/${this.#node}/runs/${run}`));
    const tell = async ([key, revision]: readonly [string, number]): Promise<void> => {
      if (this.#seen.isWanted(key)) await this.#results.settle(key, revision, { ...result, runs: published });
      this.#records.set(key, { phase: 'done' });
    };
    await Promise.all([...group].map(tell));
  }
}

const modulePath = (
  settings: OrderSettings | undefined,
  site: PuppetSettings | undefined,
): readonly string[] =>
  (settings?.modulepath ?? site?.modulepath ?? '').split(':').filter((directory) => directory !== '');

const isSame = (one: Order, other: Order): boolean =>
  jsonText([one.work, one.noop, one.timeoutMs]) === jsonText([other.work, other.noop, other.timeoutMs]);

const lossOf = (isSameBoot: boolean, log: string): string => {
  if (!isSameBoot) return 'the machine was restarted while the order was being carried out';
  const said = log === '' ? '' : `: ${log.slice(-500)}`;
  return `the process that carried out the order has died${said}`;
};
