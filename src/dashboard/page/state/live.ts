/**
 * The page's state, updated by messages from the local server. It has no socket or clock of its own, so tests need no browser.
 *
 * Messages update the data immediately, but listeners are notified at most once per frame.
 *
 * Components subscribe to topics. For each topic the server sends a view (the data to render), and then patches to that view.
 */
import { withPatch } from '../../models/index.ts';
import type {
  ActionOutcome,
  ActionRequest,
  GameMove,
  ConnectionStatus,
  PageMessage,
  Patch,
  ServerMessage,
  Topic,
  View,
  ViewOf,
} from '../../models/index.ts';

/** The state of the page's connection to its server. */
export type ServerConnection =
  | { readonly kind: 'opening' }
  | { readonly kind: 'open'; readonly principal: string; readonly clusterName: string }
  /** The local server has ended, or the page can't reach it. */
  | { readonly kind: 'away'; readonly reason?: string }
  /** The browser has no valid session. */
  | { readonly kind: 'refused'; readonly reason: string; readonly advice: string; readonly login?: string };

/** Why the page is out of date. Without a `problem` from the page's server, that server itself does not respond. */
export type Outage = ConnectionStatus;

/** A server that works sends a confirmation or a problem within eight seconds. */
const silenceMsMax = 9000;

/** The state of a subscription: still loading (`asked`), loaded, or unavailable. */
export type TopicState<SomeView extends View = View> =
  | { readonly kind: 'asked' }
  | { readonly kind: 'view'; readonly view: SomeView }
  | { readonly kind: 'not-shown'; readonly reason: string };

export type ActionResult =
  ({ readonly kind: 'done' } & ActionOutcome) | { readonly kind: 'failed'; readonly reason: string };

export interface BrowserEnvironment {
  /** A monotonic clock, in milliseconds. */
  readonly clock: () => number;
  /** Calls back before the page is drawn next. */
  readonly nextFrame: (callback: () => void) => void;
  /** Calls back after a time. Returns a function that cancels this. */
  readonly after: (ms: number, callback: () => void) => () => void;
  /** Stores the session, so that it survives a reload. */
  readonly keepSession: (session: string, login?: string) => void;
  /** Loads the whole page again, at the same address. */
  readonly reload: () => void;
}

interface Subscription {
  topic: Topic;
  shown: TopicState;
  readonly changed: () => void;
}

export class LiveClient {
  readonly #environment: BrowserEnvironment;
  readonly #subscriptions = new Map<number, Subscription>();
  readonly #pendingActions = new Map<number, (result: ActionResult) => void>();
  /** The listeners to notify at the next frame. */
  readonly #pendingListeners = new Set<() => void>();
  readonly #connectionListeners = new Set<() => void>();
  #send: ((message: PageMessage) => void) | undefined;
  #isFrameRequested = false;
  #lastId = 0;
  /** Cluster time minus the local clock. */
  #clusterAheadMs = 0;
  #serverConnection: ServerConnection = { kind: 'opening' };
  #status: ConnectionStatus = {};
  #isServerSilent = false;
  #cancelSilence: (() => void) | undefined;
  #restartCommand: string | undefined;
  #welcome: Extract<ServerMessage, { kind: 'welcome' }> | undefined;

  constructor(environment: BrowserEnvironment) {
    this.#environment = environment;
    this.#expectStatus(true);
  }

  get serverConnection(): ServerConnection {
    return this.#serverConnection;
  }

  /** Undefined while the page is current. Every part of the page relies on this alone. */
  get outage(): Outage | undefined {
    const { confirmedAtMs, problem } = this.#status;
    if (this.#serverConnection.kind === 'away')
      return { confirmedAtMs, problem: this.#serverConnection.reason };
    return problem !== undefined || this.#isServerSilent ? this.#status : undefined;
  }

  /** The command that starts the local server again, at the same address. Empty in a console, and undefined until that is known. */
  get restartCommand(): string | undefined {
    return this.#restartCommand;
  }

  /** Cluster time. */
  nowMs(): number {
    return this.#environment.clock() + this.#clusterAheadMs;
  }

  /** Calls back whenever either connection has changed. Returns a function that unsubscribes. */
  watch(changed: () => void): () => void {
    this.#connectionListeners.add(changed);
    return () => this.#connectionListeners.delete(changed);
  }

  /** Call this when the socket has opened. */
  onSocketOpen(send: (message: PageMessage) => void, hello: PageMessage): void {
    this.#send = send;
    send(hello);
  }

  /** Call this when the socket has closed. It fails the pending actions. */
  onSocketClose(): void {
    this.#send = undefined;
    for (const answer of this.#pendingActions.values())
      answer({
        kind: 'failed',
        reason:
          'The connection was lost before the result arrived. Check whether the action took effect before you retry.',
      });
    this.#pendingActions.clear();
    if (this.#serverConnection.kind === 'away' || this.#serverConnection.kind === 'refused') return;
    this.#setServerConnection({ kind: 'away' });
  }

  /** Subscribes to a topic, and returns the subscription's id. `changed` is called at most once a frame. */
  follow(topic: Topic, changed: () => void): number {
    const id = ++this.#lastId;
    this.#subscriptions.set(id, { topic, shown: { kind: 'asked' }, changed });
    this.#sendIfOpen({ kind: 'follow', id, topic });
    return id;
  }

  /** Changes a subscription's topic, as when a list is scrolled. The old view stays until the new one arrives. */
  replace(id: number, topic: Topic): void {
    const subscription = this.#subscriptions.get(id);
    if (subscription === undefined) return;
    subscription.topic = topic;
    this.#sendIfOpen({ kind: 'follow', id, topic });
  }

  leave(id: number): void {
    const subscription = this.#subscriptions.get(id);
    if (subscription === undefined) return;
    this.#subscriptions.delete(id);
    this.#pendingListeners.delete(subscription.changed);
    this.#sendIfOpen({ kind: 'leave', id });
  }

  topicStateOf<Kind extends View['kind']>(id: number, kind: Kind): TopicState<ViewOf<Kind>> {
    const shown = this.#subscriptions.get(id)?.shown ?? { kind: 'asked' };
    if (shown.kind !== 'view') return shown;
    return isOfKind(shown.view, kind) ? { kind: 'view', view: shown.view } : { kind: 'asked' };
  }

  act(request: ActionRequest, seenWarnings: readonly string[] = []): Promise<ActionResult> {
    if (this.#send === undefined || this.#serverConnection.kind !== 'open')
      return Promise.resolve({
        kind: 'failed',
        reason: 'Nothing was done, because the dashboard is not connected.',
      });
    const id = ++this.#lastId;
    this.#send({ kind: 'act', id, request, ...(seenWarnings.length > 0 && { seenWarnings }) });
    return new Promise((resolve) => this.#pendingActions.set(id, resolve));
  }

  /** Sends a move of a token game. */
  play(move: GameMove): void {
    this.#sendIfOpen({ kind: 'play', move });
  }

  receive(message: ServerMessage): void {
    if ('nowMs' in message) this.#clusterAheadMs = message.nowMs - this.#environment.clock();
    switch (message.kind) {
      case 'welcome':
        this.#environment.keepSession(message.session, message.login);
        this.#restartCommand = message.restart;
        // The page must be of its server's version, and must keep nothing of an earlier login.
        this.#welcome ??= message;
        if (this.#welcome.version !== message.version || this.#welcome.login !== message.login)
          this.#environment.reload();
        this.#setServerConnection({
          kind: 'open',
          principal: message.principal,
          clusterName: message.clusterName,
        });
        // Renew all subscriptions, in reverse order: the navigation subscribed first, but the page's content matters most.
        for (const [id, { topic }] of [...this.#subscriptions].toReversed())
          this.#sendIfOpen({ kind: 'follow', id, topic });
        return;
      case 'refused':
        this.#setServerConnection(message);
        return;
      case 'unavailable':
        this.#setServerConnection({ kind: 'away', reason: message.reason });
        return;
      case 'line':
        this.#status = message.line;
        this.#expectStatus(message.line.confirmedAtMs !== undefined);
        this.#notifyWatchers();
        return;
      case 'view':
        this.#setTopicState(message.id, { kind: 'view', view: message.view });
        return;
      case 'changes':
        this.#applyPatch(message.id, message.patch);
        return;
      case 'not-shown':
        this.#setTopicState(message.id, { kind: 'not-shown', reason: message.reason });
        return;
      case 'done':
      case 'failed':
        this.#pendingActions.get(message.id)?.(message);
        this.#pendingActions.delete(message.id);
        return;
      default:
        message satisfies never;
    }
  }

  /** A server that hangs, or a network that drops everything, does not close the socket. */
  #expectStatus(isExpected: boolean): void {
    this.#cancelSilence?.();
    this.#isServerSilent = false;
    if (!isExpected) return;
    this.#cancelSilence = this.#environment.after(silenceMsMax, () => {
      this.#isServerSilent = true;
      this.#notifyWatchers();
    });
  }

  #applyPatch(id: number, patch: Patch): void {
    const subscription = this.#subscriptions.get(id);
    if (subscription?.shown.kind !== 'view') return;
    try {
      this.#setTopicState(id, { kind: 'view', view: withPatch(subscription.shown.view, patch) });
    } catch {
      // The patch does not fit, so request the whole view again. Without `leave`, the server would send another patch.
      this.#sendIfOpen({ kind: 'leave', id });
      this.#sendIfOpen({ kind: 'follow', id, topic: subscription.topic });
    }
  }

  #setTopicState(id: number, shown: TopicState): void {
    const subscription = this.#subscriptions.get(id);
    // The subscription has ended meanwhile.
    if (subscription === undefined) return;
    subscription.shown = shown;
    this.#notifyAtNextFrame(subscription.changed);
  }

  #setServerConnection(contact: ServerConnection): void {
    this.#serverConnection = contact;
    this.#notifyWatchers();
  }

  #notifyWatchers(): void {
    for (const watcher of this.#connectionListeners) this.#notifyAtNextFrame(watcher);
  }

  #notifyAtNextFrame(changed: () => void): void {
    this.#pendingListeners.add(changed);
    if (this.#isFrameRequested) return;
    this.#isFrameRequested = true;
    this.#environment.nextFrame(() => {
      this.#isFrameRequested = false;
      const listeners = [...this.#pendingListeners];
      this.#pendingListeners.clear();
      for (const changed of listeners) changed();
    });
  }

  #sendIfOpen(message: PageMessage): void {
    if (this.#serverConnection.kind === 'open') this.#send?.(message);
  }
}

const isOfKind = <Kind extends View['kind']>(view: View, kind: Kind): view is ViewOf<Kind> =>
  view.kind === kind;
