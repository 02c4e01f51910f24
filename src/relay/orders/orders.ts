/**
 * The relay's side of orders: registers this node, subscribes to its orders, and retries both after failures. An order is
 * `nodes/NODE/orders/RUN/ORDER`, and the first write that settles its result determines the outcome.
 *
 * This file only connects the parts and runs their loops. The subscription fills `SeenOrders`, from which `OrderIntake` starts the work.
 */
import { setMaxListeners } from 'node:events';
import { attachStream, sandboxProblem } from '../../orchestration/plans/model/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { Operation } from '../../protocol/index.ts';
import { ordersOfNodePattern } from '../../protocol/keys/index.ts';
import { Notifier } from '../notifier.ts';
import { attachedStreams } from './attached/attached-streams.ts';
import { NodePackages } from './encrypted-catalogs.ts';
import { ForgottenOrders } from './forgotten-orders.ts';
import { missingRuleLog } from './missing-rules.ts';
import { nodeOf } from './node-record.ts';
import { NodeFacts } from './node-facts.ts';
import { NodeReporter } from './node-reporter.ts';
import { modulePath, NodeTasks, TaskQuestions } from './node-tasks.ts';
import { OrderDirectories } from './order-directories.ts';
import { OrderIntake } from './order-intake.ts';
import type { OrderServices, OrdersOptions } from './order-parts.ts';
import { OrderRecords } from './order-records.ts';
import { Outputs } from './outputs.ts';
import { PuppetConfiguration } from './puppet-settings.ts';
import { OrderResultWriter } from './results.ts';
import { RunningWork } from './running-work.ts';
import { sandboxedKinds } from './sandbox.ts';
import { SeenOrders } from './seen-orders.ts';
import { StreamEndpoint } from './stream-endpoint.ts';
import { Updates } from './updates.ts';
import { VersionTrial } from './version-trial.ts';

const retryMs = 5_000;
const tidyUpMs = 3_600_000;

export class Orders {
  readonly #services: OrderServices;
  readonly #stopping = new AbortController();
  /** Answers clients that ask for the description of a task on this node. */
  readonly #taskQuestions: TaskQuestions;
  readonly #reporter: NodeReporter;
  /** Logs that no policy lets this relay use the key. */
  readonly #logMissingRule: (key: string) => void;
  #loops: Promise<unknown> = Promise.resolve();

  constructor(options: OrdersOptions) {
    // Lift the limit on listeners: every wait adds one, and above ten Node.js would log a warning.
    setMaxListeners(0, this.#stopping.signal);
    this.#logMissingRule = missingRuleLog(options.logger);
    const { services, taskQuestions } = createParts(options, this.#stopping.signal, this.#logMissingRule);
    this.#services = services;
    this.#taskQuestions = taskQuestions;
    registerStreamHandlers(services);
    this.#reporter = new NodeReporter(services, new NodeFacts(options));
    const isConfiguredForOrders = options.settings !== undefined;
    if (isConfiguredForOrders && services.stateDirectoryProblem !== undefined)
      options.logger.error(
        { problem: services.stateDirectoryProblem },
        "this relay does not accept orders, because its state directory is insecure: make the relay's user its owner, " +
          'with mode 0700, and restart the relay',
      );
    const sandboxed = sandboxedKinds(services);
    if (sandboxed.length > 0) options.logger.error({}, sandboxProblem('this node', sandboxed));
  }

  async start(): Promise<void> {
    await this.#services.records.load();
    await this.#reporter.load();
    const intake = new OrderIntake(this.#services);
    const forgotten = new ForgottenOrders(this.#services);
    this.#services.streams.start(this.#services.uplink, this.#stopping.signal);
    const loops = [
      this.#keepRunning(() => this.#reporter.maintainNodeRecord()),
      this.#keepRunning(() => this.#reporter.maintainCertificate()),
      this.#keepRunning(() => this.#reporter.maintainConnectionStatus()),
      this.#keepRunning(() => this.#reporter.maintainRegistration()),
      this.#keepRunning(() => this.#subscribeToOrders()),
      this.#keepRunning(() => intake.processQueue()),
      this.#keepRunning(() => intake.processParallelOrders()),
      this.#keepRunning(() => forgotten.report()),
    ];
    const isStateDirectorySecure = this.#services.stateDirectoryProblem === undefined;
    if (isStateDirectorySecure) loops.push(this.#keepRunning(() => this.#tidyUp()));
    this.#loops = Promise.all(loops);
  }

  /** The orders that are running on this node. Those of an earlier relay process are included only after `start`. */
  get running(): RunningWork {
    return this.#services.running;
  }

  /** Called for each committed write of this relay. */
  onWriteCommitted(operation: Operation): void {
    this.#reporter.onWriteCommitted(operation);
  }

  /** Running orders continue without this process. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#loops;
  }

  /** Runs `loop` again whenever it returns or fails, until the relay stops. */
  async #keepRunning(loop: () => Promise<unknown>): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        await loop();
      } catch (error) {
        if (signal.aborted) return;
        if (error instanceof FuturestoreError && error.code === 'PERMISSION_DENIED')
          this.#logMissingRule(ordersOfNodePattern(this.#services.node()));
        else this.#services.logger.warn({ err: error }, 'failed to process orders; retrying');
      }
      await this.#services.host.sleep(retryMs, signal).catch(() => undefined);
    }
  }

  async #subscribeToOrders(): Promise<void> {
    const { signal } = this.#stopping;
    const { principal } = await this.#services.connected();
    this.#services.seen.clear();
    const orders = ordersOfNodePattern(nodeOf(principal));
    for await (const event of this.#services.uplink.client.subscribe(orders, { signal })) {
      // Requests for task descriptions match the same pattern as orders.
      const wasRequest = this.#taskQuestions.handleEvent(event);
      if (wasRequest) continue;
      this.#services.streams.handleEvent(event);
      this.#services.seen.handleEvent(event);
      this.#services.changed.notify();
    }
  }

  /** Removes old outputs and packages periodically, because a node may get no further order that would do so. */
  async #tidyUp(): Promise<void> {
    this.#services.outputs.removeOld();
    this.#services.packages.removeOld();
    await this.#services.host.sleep(tidyUpMs, this.#stopping.signal);
  }
}

const createParts = (
  options: OrdersOptions,
  stopping: AbortSignal,
  logMissingRule: (key: string) => void,
): { readonly services: OrderServices; readonly taskQuestions: TaskQuestions } => {
  const { host, state, queue, uplink } = options;
  // Replies to a client's request for a task description. Unlike other queued writes, a reply does not survive a restart.
  const writeReply = (operation: Operation): Promise<unknown> => queue.reply(operation, stopping);
  const securityProblem = options.stateDirectoryProblem();
  const versionTrial = new VersionTrial(options, stopping);

  // Only the client that sent an order may read its private output. That client's public key, the caller key, is copied from the store
  // into the order's record on disk. Later checks use the saved copy, which a server cannot replace.
  const records: OrderRecords = new OrderRecords(state, (order) => streams.callerKeyInStore(order));
  const savedCallerKey: OrderRecords['callerKey'] = (order) => records.callerKey(order);
  const streams = new StreamEndpoint(savedCallerKey);

  const baseServices: Omit<OrderServices, 'running'> = {
    ...options,
    stateDirectoryProblem: securityProblem,
    // Without settings, every order is refused.
    settings: securityProblem === undefined ? options.settings : undefined,
    // Distinguishes this process from earlier ones, in the records on disk.
    incarnation: host.randomId(),
    stopping,
    seen: new SeenOrders(),
    // Notifies when `seen` has changed.
    changed: new Notifier(),
    records,
    streams,
    directories: new OrderDirectories(state.directory, host),
    results: new OrderResultWriter({
      queue,
      uplink,
      stopping,
      timers: host,
      onDenied: logMissingRule,
    }),
    outputs: new Outputs(state.directory, host, savedCallerKey),
    updates: new Updates(options),
    packages: new NodePackages(options),
    puppet: options.puppet ?? new PuppetConfiguration(options.settings?.puppet ?? ''),
    node: () => nodeOf(uplink.identity?.principal ?? ''),
    // Waits for a connection. After an update of the relay, it also waits until the new version has proved to work.
    connected: () => versionTrial.connected(),
  };
  const services: OrderServices = { ...baseServices, running: new RunningWork(baseServices) };
  const taskQuestions = new TaskQuestions({
    write: writeReply,
    tasks: () => loadNodeTasks(services),
    signal: stopping,
  });
  return { services, taskQuestions };
};

/** Lets clients fetch what an order has produced, and exchange input and files with one that is running. */
const registerStreamHandlers = (services: OrderServices): void => {
  const { streams, outputs } = services;
  for (const kind of ['output', 'result', 'sensitive'] as const)
    streams.register(kind, outputs.handlerOf(kind));
  streams.register(attachStream, attachedStreams(services));
};

/** Undefined if this node does not accept tasks. */
const loadNodeTasks = async ({
  settings,
  puppet,
  stopping,
}: OrderServices): Promise<NodeTasks | undefined> => {
  if (settings === undefined || !settings.take.includes('task')) return undefined;
  const puppetSettings = await puppet.settings(stopping);
  return new NodeTasks({ modulepath: modulePath(settings, puppetSettings) }, puppetSettings);
};
