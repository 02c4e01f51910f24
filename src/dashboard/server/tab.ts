/** Serves one browser tab. The tab subscribes to topics, and gets each topic's view (its data) once, followed by patches. */
import { errorMessage } from '../../lib/values/index.ts';
import { patchBetween } from '../models/index.ts';
import type {
  ActionOutcome,
  ConnectionStatus,
  PageMessage,
  ServerMessage,
  Topic,
  View,
} from '../models/index.ts';
import { Pacer } from './pacer.ts';
import { problemOfTopic } from './page-messages.ts';
import type { TopicSubscription, Source } from './source.ts';

const topicsMax = 32;

interface OpenTopic {
  readonly subscription: TopicSubscription;
  /** The last view that was sent. Later changes are sent as patches to it. */
  sentView?: View;
  /** The last reason that was sent for not showing the topic. */
  sentReason?: string;
}

export interface TabSocket {
  send(message: ServerMessage): void;
  /** Sends the viewer's identity and the cluster's name. */
  welcome(): void;
  /** Rejects unless the viewer is still logged in. A local dashboard's sessions do not end. */
  readonly checkSession?: (() => Promise<void>) | undefined;
  /** Bytes that are queued for the browser. */
  readonly bufferedBytes: number;
}

/** A browser that is this far behind gets nothing until it has caught up. Then it gets the latest state. */
const bufferedBytesMax = 1024 * 1024;

export class Tab {
  readonly #source: Source;
  readonly #socket: TabSocket;
  /** Limits how often updates are sent. */
  readonly #pacer: Pacer;
  readonly #topics = new Map<number, OpenTopic>();
  readonly #unwatch: () => void;
  #sentNames: string | undefined;
  #sentStatus: ConnectionStatus | undefined;

  constructor(source: Source, socket: TabSocket, pacer = new Pacer()) {
    this.#pacer = pacer;
    this.#source = source;
    this.#socket = socket;
    this.#unwatch = source.watch(() => pacer.schedule(this.#update));
    this.#sendChanges();
  }

  receive(message: Exclude<PageMessage, { kind: 'hello' }>): void {
    switch (message.kind) {
      case 'follow':
        this.#follow(message.id, message.topic);
        return;
      case 'leave':
        this.#topics.get(message.id)?.subscription.close();
        this.#topics.delete(message.id);
        return;
      case 'act':
        void this.#act(message).then(
          (outcome) => this.#socket.send({ kind: 'done', id: message.id, ...outcome }),
          (error: unknown) => {
            const reason = errorMessage(error);
            this.#socket.send({ kind: 'failed', id: message.id, reason });
          },
        );
        return;
      case 'play':
        this.#source.play?.(message.move);
        return;
      default:
        message satisfies never;
    }
  }

  close(): void {
    this.#pacer.cancel(this.#update);
    this.#unwatch();
    for (const { subscription } of this.#topics.values()) subscription.close();
    this.#topics.clear();
  }

  async #act({ request, seenWarnings = [] }: Extract<PageMessage, { kind: 'act' }>): Promise<ActionOutcome> {
    await this.#socket.checkSession?.().catch((cause: unknown) => {
      throw new Error(`Nothing was done, because ${errorMessage(cause)}`, { cause });
    });
    return this.#source.act(request, seenWarnings);
  }

  /** Subscribes to a topic. The page reuses an id to replace its topic, for example with other rows of a list after scrolling. */
  #follow(id: number, topic: Topic): void {
    const replaced = this.#topics.get(id);
    replaced?.subscription.close();
    const problem = problemOfTopic(topic);
    if (problem !== undefined) {
      this.#topics.delete(id);
      this.#socket.send({ kind: 'not-shown', id, reason: problem });
      return;
    }
    if (replaced === undefined && this.#topics.size >= topicsMax) {
      this.#socket.send({ kind: 'not-shown', id, reason: `a page can show at most ${topicsMax} topics` });
      return;
    }
    const openTopic: OpenTopic = { subscription: this.#source.follow(topic) };
    // After scrolling, most rows are the same, so a patch is enough.
    if (replaced?.sentView?.kind === topic.kind) openTopic.sentView = replaced.sentView;
    this.#topics.set(id, openTopic);
    this.#sendTopic(id, openTopic, /* mustReply */ true);
  }

  readonly #update = (): void => {
    if (this.#socket.bufferedBytes > bufferedBytesMax) this.#pacer.schedule(this.#update);
    else this.#sendChanges();
  };

  #sendChanges(): void {
    const { connectionStatus, principal, clusterName } = this.#source;
    const names = `${principal} ${clusterName}`;
    // Repeat the welcome when the names change: they are unknown until a server is reached, and the cluster can be renamed.
    if (names !== this.#sentNames) this.#socket.welcome();
    this.#sentNames = names;
    const hasStatusChanged = patchBetween(this.#sentStatus, connectionStatus) !== undefined;
    if (hasStatusChanged) {
      this.#sentStatus = connectionStatus;
      this.#socket.send({ kind: 'line', nowMs: this.#source.nowMs(), line: connectionStatus });
    }
    for (const [id, openTopic] of this.#topics) this.#sendTopic(id, openTopic, /* mustReply */ false);
  }

  /** `mustReply`: the page expects a response, even if nothing has changed. */
  #sendTopic(id: number, openTopic: OpenTopic, mustReply: boolean): void {
    const view = openTopic.subscription.view();
    if (view === undefined) return;
    if (view.kind === 'not-shown') {
      if (openTopic.sentReason !== view.reason)
        this.#socket.send({ kind: 'not-shown', id, reason: view.reason });
      openTopic.sentReason = view.reason;
      delete openTopic.sentView;
      return;
    }
    const nowMs = this.#source.nowMs();
    if (openTopic.sentView === undefined) {
      this.#socket.send({ kind: 'view', id, nowMs, view });
    } else {
      const patch = patchBetween(openTopic.sentView, view);
      const emptyPatch = { fields: {} };
      if (patch !== undefined || mustReply)
        this.#socket.send({ kind: 'changes', id, nowMs, patch: patch ?? emptyPatch });
    }
    openTopic.sentView = view;
    delete openTopic.sentReason;
  }
}
