/**
 * The page's state, updated by messages from the local server. It has no socket or clock of its own, so tests need no browser.
 *
 * Messages update the data immediately, but listeners are notified at most once per frame.
 */
import { withChanges } from '../../models/index.ts';
import type {
  ActionRequest,
  GameMove,
  Line,
  PageMessage,
  Patch,
  ServerMessage,
  Topic,
  View,
  ViewOf,
} from '../../models/index.ts';

/** How the page stands with its local server. */
export type Contact =
  | { readonly kind: 'opening' }
  | { readonly kind: 'open'; readonly principal: string; readonly clusterName: string }
  /** The local server has ended, or the page can't reach it. */
  | { readonly kind: 'away'; readonly sinceMs: number }
  /** The local server doesn't know this browser. */
  | { readonly kind: 'refused'; readonly reason: string; readonly advice: string; readonly login?: string };

export type Shown<SomeView extends View = View> =
  | { readonly kind: 'asked' }
  | { readonly kind: 'view'; readonly view: SomeView }
  | { readonly kind: 'not-shown'; readonly reason: string };

export type ActionResult =
  { readonly kind: 'done'; readonly text: string } | { readonly kind: 'failed'; readonly reason: string };

export interface Surroundings {
  /** In milliseconds since any moment. It never goes back. */
  readonly clock: () => number;
  /** Calls back before the page is drawn next. */
  readonly nextFrame: (callback: () => void) => void;
  /** Keeps what proves to the local server, after a reload, that this browser was let in. */
  readonly keepSession: (session: string) => void;
  /** Loads the whole page again, at the same address. */
  readonly reload: () => void;
}

interface Followed {
  topic: Topic;
  shown: Shown;
  readonly changed: () => void;
}

export class Live {
  readonly #surroundings: Surroundings;
  readonly #followed = new Map<number, Followed>();
  readonly #actions = new Map<number, (result: ActionResult) => void>();
  /** Who is told at the next frame. */
  readonly #changed = new Set<() => void>();
  readonly #watchers = new Set<() => void>();
  #send: ((message: PageMessage) => void) | undefined;
  #isFrameAsked = false;
  #lastId = 0;
  /** Cluster time is the clock's time and this. */
  #clusterAheadMs = 0;
  #contact: Contact = { kind: 'opening' };
  #line: Line = { kind: 'live' };
  #restart = 'futurestore dashboard';
  #version: string | undefined;

  constructor(surroundings: Surroundings) {
    this.#surroundings = surroundings;
  }

  get contact(): Contact {
    return this.#contact;
  }

  /** The connection of the local server with the cluster. */
  get line(): Line {
    return this.#line;
  }

  /** The command that starts the local server again, at the same address. Empty in a console. */
  get restart(): string {
    return this.#restart;
  }

  /** Cluster time. */
  nowMs(): number {
    return this.#surroundings.clock() + this.#clusterAheadMs;
  }

  /** Calls back whenever `contact` or `line` has changed. Returns how to end that. */
  watch(changed: () => void): () => void {
    this.#watchers.add(changed);
    return () => this.#watchers.delete(changed);
  }

  opened(send: (message: PageMessage) => void, hello: PageMessage): void {
    this.#send = send;
    send(hello);
  }

  closed(): void {
    this.#send = undefined;
    for (const answer of this.#actions.values())
      answer({
        kind: 'failed',
        reason:
          'The connection was lost before the result arrived. Check whether the action took effect before you retry.',
      });
    this.#actions.clear();
    if (this.#contact.kind === 'away' || this.#contact.kind === 'refused') return;
    this.#setContact({ kind: 'away', sinceMs: this.nowMs() });
  }

  /** Shows a topic from now on. `changed` is called at most once a frame. */
  follow(topic: Topic, changed: () => void): number {
    const id = ++this.#lastId;
    this.#followed.set(id, { topic, shown: { kind: 'asked' }, changed });
    this.#sendIfOpen({ kind: 'follow', id, topic });
    return id;
  }

  /** For example when a list is scrolled. What was shown stays until the answer is there. */
  replace(id: number, topic: Topic): void {
    const followed = this.#followed.get(id);
    if (followed === undefined) return;
    followed.topic = topic;
    this.#sendIfOpen({ kind: 'follow', id, topic });
  }

  leave(id: number): void {
    const followed = this.#followed.get(id);
    if (followed === undefined) return;
    this.#followed.delete(id);
    this.#changed.delete(followed.changed);
    this.#sendIfOpen({ kind: 'leave', id });
  }

  shownOf<Kind extends View['kind']>(id: number, kind: Kind): Shown<ViewOf<Kind>> {
    const shown = this.#followed.get(id)?.shown ?? { kind: 'asked' };
    if (shown.kind !== 'view') return shown;
    return isOfKind(shown.view, kind) ? { kind: 'view', view: shown.view } : { kind: 'asked' };
  }

  act(request: ActionRequest): Promise<ActionResult> {
    if (this.#send === undefined || this.#contact.kind !== 'open')
      return Promise.resolve({
        kind: 'failed',
        reason: 'Nothing was done, because the dashboard is not connected.',
      });
    const id = ++this.#lastId;
    this.#send({ kind: 'act', id, request });
    return new Promise((resolve) => this.#actions.set(id, resolve));
  }

  /** In a token game. */
  play(move: GameMove): void {
    this.#sendIfOpen({ kind: 'play', move });
  }

  take(message: ServerMessage): void {
    if ('nowMs' in message) this.#clusterAheadMs = message.nowMs - this.#surroundings.clock();
    switch (message.kind) {
      case 'welcome':
        this.#surroundings.keepSession(message.session);
        this.#restart = message.restart;
        // The page must be of the same version as its server, which may have been updated since.
        if (this.#version !== undefined && this.#version !== message.version) this.#surroundings.reload();
        this.#version = message.version;
        this.#setContact({
          kind: 'open',
          principal: message.principal,
          clusterName: message.clusterName,
        });
        // What is around a page is there before the page itself, which is awaited most.
        for (const [id, { topic }] of [...this.#followed].toReversed())
          this.#sendIfOpen({ kind: 'follow', id, topic });
        return;
      case 'refused':
        this.#setContact(message);
        return;
      case 'line':
        this.#line = message.line;
        this.#tellWatchers();
        return;
      case 'view':
        this.#show(message.id, { kind: 'view', view: message.view });
        return;
      case 'changes':
        this.#change(message.id, message.patch);
        return;
      case 'not-shown':
        this.#show(message.id, { kind: 'not-shown', reason: message.reason });
        return;
      case 'done':
      case 'failed':
        this.#actions.get(message.id)?.(message);
        this.#actions.delete(message.id);
        return;
      default:
        message satisfies never;
    }
  }

  #change(id: number, patch: Patch): void {
    const followed = this.#followed.get(id);
    if (followed?.shown.kind !== 'view') return;
    try {
      this.#show(id, { kind: 'view', view: withChanges(followed.shown.view, patch) });
    } catch {
      // A change that doesn't fit: the whole view is asked for again.
      this.#sendIfOpen({ kind: 'follow', id, topic: followed.topic });
    }
  }

  #show(id: number, shown: Shown): void {
    const followed = this.#followed.get(id);
    // The answer to a topic that was left in the meantime.
    if (followed === undefined) return;
    followed.shown = shown;
    this.#tellAtNextFrame(followed.changed);
  }

  #setContact(contact: Contact): void {
    this.#contact = contact;
    this.#tellWatchers();
  }

  #tellWatchers(): void {
    for (const watcher of this.#watchers) this.#tellAtNextFrame(watcher);
  }

  #tellAtNextFrame(changed: () => void): void {
    this.#changed.add(changed);
    if (this.#isFrameAsked) return;
    this.#isFrameAsked = true;
    this.#surroundings.nextFrame(() => {
      this.#isFrameAsked = false;
      const all = [...this.#changed];
      this.#changed.clear();
      for (const changed of all) changed();
    });
  }

  #sendIfOpen(message: PageMessage): void {
    if (this.#contact.kind === 'open') this.#send?.(message);
  }
}

const isOfKind = <Kind extends View['kind']>(view: View, kind: Kind): view is ViewOf<Kind> =>
  view.kind === kind;
