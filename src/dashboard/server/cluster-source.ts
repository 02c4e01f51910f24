/**
 * Provides the page's data from the cluster, through the operator's own client.
 *
 * `ClusterFacts` reads the raw data, and a snapshot is derived from it. A page follows (subscribes to) topics, and gets a view of the
 * snapshot for each.
 *
 * A console has one source for each person, and a shared source of its own. A person who may read everything uses the shared source's
 * facts, so that they are loaded only once.
 */
import { setMaxListeners } from 'node:events';
import { pause } from '../../lib/waiting/index.ts';
import type { Client, ClientState } from '../../client/index.ts';
import { errorMessage } from '../../lib/values/index.ts';
import { principalDisplayName } from '../../orchestration/waits/index.ts';
import { parseOrderKey } from '../../protocol/keys/index.ts';
import type { ActionOutcome, ActionRequest, ConnectionStatus, Topic } from '../models/index.ts';
import { performAction, type ActingViewer } from './actions/act.ts';
import { offersFor, type ActionOffers } from './actions/offers.ts';
import { whileLeaderAnswers } from './actions/outage.ts';
import { noRights, RightsReader, type Rights } from './actions/rights.ts';
import { ClusterFacts } from './facts/cluster-facts.ts';
import { confirmTimeoutMs } from './facts/confirmed-clock.ts';
import type { RunArchive } from './facts/followed-archive.ts';
import type { SubscribeClient } from './facts/followed-keys.ts';
import type { PollClient } from './facts/polling.ts';
import type { TopicSubscription, Source } from './source.ts';
import { observationOf } from './history/observation.ts';
import { recordIncidents, type ObservedIncidents } from './history/recorder.ts';
import type { Incident } from './incidents/incidents.ts';
import { keysUsedBy } from './views/nodes.ts';
import { nowView } from './views/now.ts';
import { LazySnapshot } from './views/lazy-snapshot.ts';
import { notificationInputsOf, type NotificationInputs } from './notification-inputs.ts';
import { followTopic } from './topic-views.ts';

const rightsPollMs = 5000;
/** A refused client closes permanently. A new one may succeed after its certificate is renewed or its access is restored. */
const reconnectDelayMs = 10_000;

/** The client methods that the dashboard uses. */
export type ClusterClient = ActingViewer['client'] &
  SubscribeClient &
  PollClient &
  Pick<Client, 'access' | 'await' | 'rights' | 'close'>;

export interface ClusterSourceOptions {
  /** Creates a client. Called again after a refusal, so that the profile is reread. */
  readonly connect: (onStateChange: (state: ClientState) => void) => ClusterClient;
  /** Options such as --profile, which are appended to the commands that the page shows. */
  readonly commandOptions: readonly string[];
  /** A source that may read everything. While this viewer may too, the views use its data instead of a second copy. */
  readonly shared?: ClusterSource | undefined;
  /** A console's history, with this viewer's permissions. */
  readonly archive?: RunArchive;
}

/** The state that belongs to one authenticated client. It is kept until another client has connected. */
interface ClusterData {
  readonly client: ClusterClient;
  /** Aborting it stops the subscriptions and polling. */
  readonly lifetime: AbortController;
  readonly rightsReader: RightsReader;
  readonly facts: ClusterFacts;
  readonly snapshot: LazySnapshot;
  readonly clusterId: string;
  /** The shared source's data, if `facts` come from it. */
  readonly sharedData: ClusterData | undefined;
}

const isAboutServers = ({ subject }: Incident): boolean =>
  subject === 'the cluster' || subject.startsWith('server ');

/** The other views show no reruns, or only the holds that have become incidents. */
const topicsWithReruns: ReadonlySet<Topic['kind']> = new Set(['reruns', 'flow', 'keys', 'future', 'node']);

/** These tell what is known of the servers even without a leader. The others would mistake data that has not loaded for none. */
const topicsWithoutLeader: ReadonlySet<Topic['kind']> = new Set(['viewer', 'now', 'cluster']);

export class ClusterSource implements Source {
  readonly #connect: ClusterSourceOptions['connect'];
  /** The most recently created client. */
  #client: ClusterClient;
  #reconnectTimer: NodeJS.Timeout | undefined;
  readonly #commandOptions: readonly string[];
  #isClosed = false;
  readonly #watchers = new Set<() => void>();
  readonly #followedTopics = new Set<Topic>();
  readonly #shared: ClusterSource | undefined;
  readonly #archive: RunArchive | undefined;
  /** The sources that use this one's data. */
  readonly #dependents = new Set<ClusterSource>();
  /** The client whose first connection has been handled. */
  #initializedClient: ClusterClient | undefined;
  /** That client's count of how often the store has gone back. */
  #rewinds: number | undefined;
  /** True if the servers did not answer the last request for the viewer's rights. */
  #hasRightsRequestFailed = false;
  #data: ClusterData | undefined;
  #rights: Rights = noRights;
  /** The actions that `#rights` allow the viewer to take. */
  #offers: ActionOffers;
  /** Why the client is not connected, in sentences. Undefined while it is, and for the first seconds. */
  #disconnection: string | undefined;
  readonly #firstConnectionTimer = setTimeout(() => {
    this.#disconnection ??= 'No server has answered yet.';
    this.#notifyWatchers();
  }, confirmTimeoutMs);
  principal = '';

  constructor({ connect, commandOptions, shared, archive }: ClusterSourceOptions) {
    this.#archive = archive;
    this.#shared = shared;
    this.#commandOptions = commandOptions;
    this.#offers = offersFor(noRights, commandOptions);
    this.#connect = connect;
    this.#client = connect((state) => this.#onClientState(state));
  }

  /** Empty if the cluster has no name. A console shows it even to those who may read only their plans. */
  get clusterName(): string {
    return this.#shared?.clusterName ?? this.#data?.facts.clusterName ?? '';
  }

  get connectionStatus(): ConnectionStatus {
    const confirmedAtMs = this.#data?.facts.clock.confirmedAtMs;
    const problem = this.#mustHideSharedData() ? 'Your permissions cannot be confirmed.' : undefined;
    return { confirmedAtMs, problem: this.#outage ?? problem };
  }

  /** With shared data, both this source's client and the shared source's must be connected. */
  get #outage(): string | undefined {
    const shared = this.#sharedSourceInUse;
    return this.#disconnection ?? (shared === undefined ? this.#data?.facts.clock.problem : shared.#outage);
  }

  get #sharedSourceInUse(): ClusterSource | undefined {
    return this.#data?.sharedData === undefined ? undefined : this.#shared;
  }

  /** `noRights` is only a placeholder: a successful read always returns another object. */
  get #hasLoadedRights(): boolean {
    return this.#rights !== noRights;
  }

  nowMs(): number {
    return this.#data?.facts.nowMs ?? Date.now();
  }

  /** Undefined while the data is loading or out of date. */
  notificationInputs(): NotificationInputs | undefined {
    const data = this.#data;
    if (data === undefined || this.#disconnection !== undefined || !data.facts.isCaughtUp) return undefined;
    return notificationInputsOf(data.snapshot, data.facts.isComplete);
  }

  #onClientState(state: ClientState): void {
    if (this.#isClosed) return;
    if (state.kind === 'connected') {
      clearTimeout(this.#firstConnectionTimer);
      this.#disconnection = undefined;
      if (this.#initializedClient === this.#client && this.#rewinds === state.rewinds) {
        // Retry the requests that failed while disconnected.
        this.#data?.facts.pollSoon();
      } else {
        // After a restore, everything is loaded again, as for a new client.
        this.#initializedClient = this.#client;
        this.#rewinds = state.rewinds;
        void this.#onFirstConnection(state.server.principal, state.server.clusterId);
      }
    } else if (state.kind === 'waiting') this.#markDisconnected(`Cause: ${state.lastError.message}`);
    else if (state.kind === 'closed') {
      const { code, message } = state.error;
      // Another client may have taken the principal's only connection. Reconnecting would make them displace each other forever.
      if (code === 'CONNECTION_CLOSED')
        this.#markDisconnected(
          `The dashboard will not reconnect. Fix the problem and restart it. Cause: ${message}`,
        );
      else this.#scheduleReconnect(message);
    }
    this.#notifyWatchers();
  }

  #markDisconnected(reason: string): void {
    this.#disconnection = `The connection to the cluster is lost. ${reason}`;
  }

  #scheduleReconnect(cause: string): void {
    this.#markDisconnected(
      `The dashboard retries every ${reconnectDelayMs / 1000} s until the problem is fixed. Cause: ${cause}`,
    );
    clearTimeout(this.#reconnectTimer);
    this.#reconnectTimer = setTimeout(() => {
      try {
        this.#client = this.#connect((state) => this.#onClientState(state));
      } catch (error) {
        // The profile's files may be only partly replaced.
        this.#scheduleReconnect(errorMessage(error));
        this.#notifyWatchers();
      }
    }, reconnectDelayMs);
  }

  watch(changed: () => void): () => void {
    this.#watchers.add(changed);
    return () => this.#watchers.delete(changed);
  }

  async act(request: ActionRequest, seenWarnings?: readonly string[]): Promise<ActionOutcome> {
    const data = this.#data;
    if (data === undefined) throw new Error('Nothing was done: no server has been reached yet.');
    const { client, snapshot } = data;
    const actor = { client, snapshot, principal: this.principal, nowMs: () => this.nowMs() };
    try {
      return await whileLeaderAnswers(data.client, () =>
        performAction(actor, data.snapshot.plans, request, seenWarnings),
      );
    } finally {
      void this.#refreshRights(data);
      data.facts.pollSoon();
    }
  }

  follow(topic: Topic): TopicSubscription {
    let client = this.#data?.client ?? this.#client;
    let subscription = this.#followWith(client, topic);
    return {
      view: () => {
        // If the client has been replaced, its subscriptions have ended, so follow the topic again with the new one.
        if (this.#data !== undefined && this.#data.client !== client) {
          subscription.close();
          client = this.#data.client;
          subscription = this.#followWith(client, topic);
        }
        return this.#mustHideSharedData() ? undefined : subscription.view();
      },
      close: () => subscription.close(),
    };
  }

  /**
   * Shared data arrives through another client, so it keeps arriving even if this viewer's access is revoked. It is therefore hidden while
   * the shared source is connected but the viewer's rights cannot be read.
   */
  #mustHideSharedData(): boolean {
    const shared = this.#sharedSourceInUse;
    return this.#hasRightsRequestFailed && shared !== undefined && shared.#outage === undefined;
  }

  #followWith(client: ClusterClient, topic: Topic): TopicSubscription {
    const lifetime = new AbortController();
    const viewOf = followTopic(topic, {
      client,
      archive: this.#archive,
      // Undefined until the first request for rights has succeeded or failed.
      viewer: () =>
        this.#hasLoadedRights || this.#hasRightsRequestFailed
          ? { principal: this.principal, rights: this.#rights }
          : undefined,
      isRunning: (order) => this.#isOrderRunning(order),
      changed: () => this.#notifyWatchers(),
      signal: lifetime.signal,
    });
    // Poll early only if needed: scrolling a list also follows a new topic, but requires no new data.
    const isFirstTopic = this.#followedTopics.size === 0;
    if (isFirstTopic || this.#keysToPollFor(topic).length > 0) this.#data?.facts.pollSoon();
    this.#followedTopics.add(topic);
    return {
      view: () => {
        if (this.#data === undefined) return undefined;
        const { facts, snapshot } = this.#data;
        const isKnown = facts.clock.confirmedAtMs !== undefined || topicsWithoutLeader.has(topic.kind);
        return isKnown ? viewOf(snapshot) : undefined;
      },
      close: () => {
        lifetime.abort();
        this.#followedTopics.delete(topic);
      },
    };
  }

  #isOrderRunning(orderKey: string): boolean {
    const runId = parseOrderKey(orderKey)?.run ?? '';
    const order = this.#data?.snapshot.plans.byRunId.get(runId)?.facts.orders.get(orderKey);
    return order !== undefined && order.result === undefined;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearTimeout(this.#reconnectTimer);
    clearTimeout(this.#firstConnectionTimer);
    this.#data?.lifetime.abort();
    this.#watchers.clear();
    await this.#client.close();
  }

  /** Includes those of the sources that use this one's data. */
  #openTopics(): readonly Topic[] {
    return [this, ...this.#dependents].flatMap((source) => [...source.#followedTopics]);
  }

  /** The keys that must be polled for open views, besides those that clients await. Undefined if no view is open. */
  #shownKeys(): readonly string[] | undefined {
    const topics = this.#openTopics();
    return topics.length === 0 ? undefined : topics.flatMap((topic) => this.#keysToPollFor(topic));
  }

  #keysToPollFor(topic: Topic): readonly string[] {
    if (topic.kind === 'wait' || topic.kind === 'future') return [topic.key];
    return topic.kind === 'node' ? keysUsedBy(this.#data?.snapshot.nodes.byName.get(topic.node)) : [];
  }

  /** With a shared source, reads the viewer's rights first, because they decide whether anything has to be loaded. */
  async #onFirstConnection(principal: string, clusterId: string): Promise<void> {
    const client = this.#client;
    if (this.#shared === undefined) return this.#resetData(principal, clusterId);
    this.principal = principal;
    const rights = await new RightsReader(client).read(principal).catch(() => noRights);
    if (this.#isClosed || client !== this.#client) return;
    this.#resetData(principal, clusterId, rights);
    this.#notifyWatchers();
  }

  /** The shared source's data, if this viewer may use it: both may read everything, in the same cluster. */
  #sharedDataFor(rights: Rights, clusterId: string): ClusterData | undefined {
    if (this.#shared === undefined || rights.mayReadEverything !== true) return undefined;
    const data = this.#shared.#data;
    return data?.clusterId === clusterId && !data.facts.isLimited ? data : undefined;
  }

  /** Replaces `#data`, and starts its background work. Only a source with facts of its own records incidents. */
  #resetData(principal: string, clusterId: string, rights = noRights): void {
    // The profile may name another principal or another cluster by now, so nothing is kept.
    this.#data?.lifetime.abort();
    this.principal = principal;
    this.#rights = rights;
    this.#offers = offersFor(rights, this.#commandOptions);
    const data = this.#createData(clusterId, this.#sharedDataFor(rights, clusterId));
    this.#data = data;
    void this.#pollRights(data);
    const shared = this.#sharedSourceInUse;
    if (shared === undefined) this.#startRecordingIncidents(data);
    else {
      shared.#dependents.add(this);
      data.lifetime.signal.addEventListener('abort', () => shared.#dependents.delete(this));
      data.facts.pollSoon();
    }
  }

  /** Borrows the facts of `sharedData`, or else starts loading them with the current client. */
  #createData(clusterId: string, sharedData: ClusterData | undefined): ClusterData {
    const client = this.#client;
    const lifetime = new AbortController();
    // Every subscription listens to this signal.
    setMaxListeners(0, lifetime.signal);
    const facts =
      sharedData?.facts ??
      new ClusterFacts({
        client,
        clusterId,
        name: principalDisplayName(this.principal),
        shownKeys: () => this.#shownKeys(),
        showsReruns: () => this.#openTopics().some(({ kind }) => topicsWithReruns.has(kind)),
        mayWrite: (key) => this.#rights.may('resolve', key),
        changed: () => this.#notifyWatchers(),
        // After the initial load, compute the main view once and discard it, to warm the caches of the snapshot below.
        ready: () => nowView(snapshot, { from: 0, count: 1 }),
        signal: lifetime.signal,
      });
    const snapshot = new LazySnapshot(facts, () => this.#offers, sharedData?.snapshot);
    return {
      client,
      lifetime,
      rightsReader: new RightsReader(client),
      facts,
      snapshot,
      clusterId,
      sharedData,
    };
  }

  #startRecordingIncidents(data: ClusterData): void {
    const { client, facts, lifetime } = data;
    void recordIncidents({
      client,
      history: () => facts.history,
      observe: () => this.#observeIncidents(data),
      nowMs: () => facts.nowMs,
      signal: lifetime.signal,
    });
  }

  /** The incidents to record. Undefined for a restricted viewer, who would mistake hidden incidents for resolved ones. */
  #observeIncidents({ facts, snapshot }: ClusterData): ObservedIncidents | undefined {
    if (facts.isLimited || !facts.history.isLoaded || !this.#offers.mayRecordIncidents) return undefined;
    facts.noteRecording();
    // While subscriptions are down, their data may be stale. Only server incidents stay current, because the status is polled.
    const isCurrent = this.#disconnection === undefined && facts.isCaughtUp;
    const incidents = isCurrent ? snapshot.incidents : snapshot.incidents.filter(isAboutServers);
    return observationOf(snapshot, incidents, isCurrent && facts.isComplete);
  }

  /** Rereads the viewer's rights, and switches between own and shared facts if the new rights require it. */
  async #refreshRights({ rightsReader, facts, lifetime, clusterId, sharedData }: ClusterData): Promise<void> {
    try {
      const rights = await rightsReader.read(this.principal);
      if (lifetime.signal.aborted) return;
      this.#hasRightsRequestFailed = false;
      if (this.#sharedDataFor(rights, clusterId) !== sharedData) {
        this.#resetData(this.principal, clusterId, rights);
        return this.#notifyWatchers();
      }
      // The reader returns the same object while the rights are unchanged.
      if (rights === this.#rights) return;
      this.#rights = rights;
      if (sharedData === undefined) facts.allowPlans(rights.plans ?? []);
      this.#offers = offersFor(rights, this.#commandOptions);
      this.#notifyWatchers();
    } catch {
      // The views already report problems with the servers.
      this.#hasRightsRequestFailed = true;
    }
  }

  /** Rereads the rights periodically, because policies and revocations can change at any time. */
  async #pollRights(data: ClusterData): Promise<void> {
    const { signal } = data.lifetime;
    await this.#refreshRights(data);
    while (!signal.aborted) {
      await pause(rightsPollMs, signal);
      // Even without an open page, rights must be read once to record incidents, and kept current while shared data is in use.
      const isNeeded =
        this.#followedTopics.size > 0 || !this.#hasLoadedRights || data.sharedData !== undefined;
      if (isNeeded) await this.#refreshRights(data);
    }
  }

  #notifyWatchers(): void {
    for (const changed of this.#watchers) changed();
    for (const dependent of this.#dependents) dependent.#notifyWatchers();
  }
}
