/**
 * Watches the cluster, and keeps the data that the views need. A "fact" here is any piece of that data, not a Puppet fact. The viewer is
 * the user with whose permissions it is read.
 *
 * Keys are followed through subscriptions where possible. Waits, connections and server status are polled, because the servers do not push
 * them.
 *
 * Views cache by the identity of `waits`, `nodes`, `plans` and `history`. After changing a map inside one of them, the code therefore
 * replaces that object with a shallow copy.
 */
import { isDeepStrictEqual } from 'node:util';
import { pause } from '../../../lib/waiting/index.ts';
import { withAnySignal } from '../../../lib/signals/index.ts';
import type { ClusterStatus, Future } from '../../../client/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import {
  ifAllowed,
  listAll,
  type StoreClient,
  type StoreReader,
} from '../../../orchestration/operations/index.ts';
import { isLongOffline, TurnQueues } from '../../../orchestration/waits/index.ts';
import {
  connectionsPattern,
  nodeRecordKey,
  nodeOfKey,
  offlineTimeKey,
  parseNodeKey,
  ordersOfNodePattern,
  parsePlanOrOrderKey,
  parseTurnKey,
  runRecordsPattern,
  puppetRunsPattern,
  turnAtWorkKey,
  turnPatterns,
  waitingRecordsPattern,
  withNode,
} from '../../../protocol/keys/index.ts';
import { RunRecords } from '../../../orchestration/plans/engine/index.ts';
import type { SelectorData } from '../../../orchestration/plans/language/index.ts';
import type {
  NodeRecordFact,
  Facts,
  LeaderFact,
  NodeFacts,
  PlanFacts,
  PlanRunFact,
  WaitingRecordFact,
  PuppetRunFact,
  RerunFacts,
  WaitFacts,
} from './facts.ts';
import {
  clusterNameKey,
  clusterNameLengthMax,
  type HistoryFact,
  historyFactOf,
  parseHistoryKey,
  type IncidentRecord,
  incidentsPattern,
  type Note,
} from '../history/records.ts';
import type { HistoryFacts } from '../history/recorder.ts';
import { ConfirmedClock } from './confirmed-clock.ts';
import { nodeRecordOf, onlyRunFutures, puppetRunOf, waitingRecordOf } from './fact-readers.ts';
import { FollowedKeys, type SubscribeClient } from './followed-keys.ts';
import { FollowedPlans } from './followed-plans.ts';
import { FollowedPublications } from './followed-publications.ts';
import { FollowedSchedules } from './followed-schedules.ts';
import { FollowedSelectorFacts } from './selector-facts.ts';
import { PolledReruns } from './polled-reruns.ts';
import { PolledStatus } from './polled-status.ts';
import { PolledWaits } from './polled-waits.ts';
import { staleReader, type PollClient } from './polling.ts';
import { isDown } from '../incidents/server-health.ts';

/** The pause between polls. The last poll's duration times the factor is added, so that slow servers get less load. */
const pollPauseMs = 2000;
const pollPauseFactor = 5;
/** The pause and its factor while no page is open, when only the incident history needs the data. */
const idlePauseMs = 10_000;
const idlePauseFactor = 20;
/** Without a leader, requests run into their timeout. That must not make the pause grow too long. */
const pauseMaxMs = 30_000;
/** Server status has its own loop, because it must stay current when other requests hang. */
const statusPauseMs = 1500;
/** The shortest pause, which applies even when a poll is requested early. */
const pauseMinMs = 300;
const timeoutMs = 10_000;

const setOrDelete = <Fact>(facts: Map<string, Fact>, key: string, fact: Fact | undefined): void => {
  if (fact === undefined) facts.delete(key);
  else facts.set(key, fact);
};

type SubscriptionStatus = Pick<FollowedKeys<never>, 'pattern' | 'isComplete' | 'isLimited'>;

type ClusterClient = SubscribeClient & PollClient & StoreClient;

export interface ClusterFactsOptions {
  readonly client: ClusterClient;
  readonly clusterId: string;
  /** The viewer's name, without the realm. */
  readonly name: string;
  /** The keys that open views show in addition to the awaited ones. Undefined if no view is open. */
  readonly shownKeys: () => readonly string[] | undefined;
  /** Whether an open view shows the status or the inputs of reruns. */
  readonly showsReruns: () => boolean;
  readonly mayWrite: (key: string) => boolean;
  readonly changed: () => void;
  /** Called once, when the initial load is complete. */
  readonly ready: () => void;
  readonly signal: AbortSignal;
}

export class ClusterFacts implements Facts {
  readonly #client: ClusterClient;
  readonly #reader: StoreReader;
  readonly #changed: () => void;
  readonly #ready: () => void;
  readonly #signal: AbortSignal;
  readonly #polledWaits: PolledWaits;
  readonly #polledStatus: PolledStatus;
  readonly #polledReruns: PolledReruns;
  readonly #puppetRuns = new Map<string, Map<string, PuppetRunFact>>();
  readonly #nodeRecords = new Map<string, NodeRecordFact>();
  readonly #planRuns = new Map<string, PlanRunFact>();
  /** The main subscriptions, keyed by the name used in warnings. */
  readonly #subscriptions: ReadonlyMap<string, SubscriptionStatus>;
  readonly #followedPlans: FollowedPlans;
  readonly #shownKeys: () => readonly string[] | undefined;
  #nodes: NodeFacts = { runs: this.#puppetRuns, nodeRecords: this.#nodeRecords, connections: new Map() };
  #plans: PlanFacts = { runs: this.#planRuns, turns: { queues: new TurnQueues(), changeCount: 0 } };
  /** The pending futures that show that a program uses or awaits a turn. */
  readonly #turnsAtWork = new Map<string, Future>();
  readonly #incidentRecords = new Map<string, IncidentRecord>();
  readonly #notes = new Map<string, ReadonlyMap<string, Note>>();
  #history: HistoryFacts = { records: this.#incidentRecords, notes: this.#notes, isLoaded: false };
  readonly #followedIncidents: SubscriptionStatus;
  /** Groups and classes, for selectors. */
  readonly selectorFacts: SelectorData;
  readonly schedules: FollowedSchedules;
  readonly publications: FollowedPublications;
  readonly clusterId: string;
  clusterName = '';
  readonly clock: ConfirmedClock;
  /** Aborting it ends the current pause of both polling loops. */
  #wakeUp = new AbortController();
  #pollErrors: readonly string[] = [];
  /** True once a whole poll has run after all subscriptions caught up. Until then, waits can be missing. */
  #isReady = false;

  constructor(options: ClusterFactsOptions) {
    const { client, clusterId, name, shownKeys, showsReruns, mayWrite, changed, ready, signal } = options;
    this.#client = client;
    this.#reader = staleReader(client);
    this.clusterId = clusterId;
    this.#shownKeys = shownKeys;
    this.#changed = changed;
    this.#ready = ready;
    this.#signal = signal;
    this.clock = new ConfirmedClock({ client, reload: () => this.#reload(), changed, signal });
    this.#polledWaits = new PolledWaits(this.#reader, timeoutMs);
    this.#polledStatus = new PolledStatus(client, () => this.nowMs, signal);
    // If the viewer may not subscribe to all runs, this subscribes to those of each permitted plan.
    this.#followedPlans = new FollowedPlans({
      client,
      runs: this.#planRuns,
      isRestricted: (subscription) => this.#subscriptions.get(subscription)?.isLimited === true,
      read: onlyRunFutures,
      put: (key, future) => this.#putPlanRunFuture(key, future),
      changed,
      signal,
    });
    this.#subscriptions = this.#startMainSubscriptions(name);
    this.#followedIncidents = new FollowedKeys({
      client,
      patterns: [incidentsPattern],
      read: historyFactOf,
      put: (key, fact) => this.#putHistory(key, fact),
      changed,
      signal,
    });
    this.#followTurns();
    this.#followClusterName();
    this.selectorFacts = new FollowedSelectorFacts({ client, changed, signal });
    this.schedules = new FollowedSchedules({ client, changed, signal });
    this.publications = new FollowedPublications({ client, changed, signal });
    this.#polledReruns = new PolledReruns({
      client,
      nowMs: () => this.nowMs,
      lastRunAtMs: (node) => this.#lastRunAtMs(node),
      isWatched: showsReruns,
      mayWrite,
      changed,
      signal,
    });
    void this.#pollLoop();
    void this.#statusLoop();
  }

  #startMainSubscriptions(viewerName: string): ReadonlyMap<string, SubscriptionStatus> {
    const changed = (): void => {
      // A new run or a denied subscription can change what must be followed plan by plan.
      this.#followedPlans.reconcile();
      this.#changed();
    };
    /** Subscribes to the pattern or, if that is denied, to the part of it that belongs to the viewer's own node. */
    const follow = <Fact>(
      pattern: string,
      read: (future: Future) => Fact | undefined,
      put: (key: string, fact: Fact | undefined) => void,
    ): FollowedKeys<Fact> => {
      const ownNodePattern = withNode(pattern, viewerName);
      const patterns = ownNodePattern === pattern ? [pattern] : [pattern, ownNodePattern];
      return new FollowedKeys({ client: this.#client, patterns, read, put, changed, signal: this.#signal });
    };
    return new Map<string, SubscriptionStatus>([
      ['Puppet runs', follow(puppetRunsPattern, puppetRunOf, this.#putPuppetRun.bind(this))],
      ['waits', follow(waitingRecordsPattern, waitingRecordOf, this.#putWaitingRecord.bind(this))],
      ['plan runs', follow(runRecordsPattern, onlyRunFutures, this.#putPlanRunFuture.bind(this))],
      ['orders', follow(ordersOfNodePattern('*'), onlyRunFutures, this.#putPlanRunFuture.bind(this))],
      ['relays', follow(nodeRecordKey('*'), nodeRecordOf, this.#putNodeRecord.bind(this))],
    ]);
  }

  /** Turns (permits that only a few nodes can hold at once) only add detail, so there is no warning if they cannot be read. */
  #followTurns(): void {
    for (const pattern of turnPatterns())
      void new FollowedKeys({
        client: this.#client,
        patterns: [pattern],
        read: (future) => future,
        put: (key, future) => this.#putTurn(key, future),
        changed: this.#changed,
        signal: this.#signal,
      });
  }

  #followClusterName(): void {
    void new FollowedKeys({
      client: this.#client,
      patterns: [clusterNameKey],
      read: ({ value }) => (value === undefined ? undefined : new TextDecoder().decode(value)),
      put: (_, name = '') => (this.clusterName = name.slice(0, clusterNameLengthMax)),
      changed: this.#changed,
      signal: this.#signal,
    });
  }

  get nowMs(): number {
    return this.clock.nowMs;
  }

  get waits(): WaitFacts {
    return this.#polledWaits.facts;
  }

  get nodes(): NodeFacts {
    return this.#nodes;
  }

  get plans(): PlanFacts {
    return this.#plans;
  }

  get reruns(): RerunFacts {
    return this.#polledReruns.facts;
  }

  #lastRunAtMs(node: string): number {
    const runs = [...(this.#puppetRuns.get(node)?.values() ?? [])];
    return Math.max(0, ...runs.map(({ run }) => (run.isRunning ? 0 : run.changedAtMs)));
  }

  get status(): ClusterStatus | undefined {
    return this.#polledStatus.status;
  }

  get leaders(): readonly LeaderFact[] {
    return this.#polledStatus.leaders;
  }

  get history(): HistoryFacts {
    const { isComplete, pattern } = this.#followedIncidents;
    const isPermitted = pattern !== undefined;
    const isKnown = isComplete && isPermitted;
    if (isKnown !== this.#history.isLoaded) this.#history = { ...this.#history, isLoaded: isKnown };
    return this.#history;
  }

  /** Notes the time of the first call. */
  noteRecording(): void {
    if (this.#history.recordedSinceMs === undefined)
      this.#history = { ...this.#history, recordedSinceMs: this.nowMs };
  }

  get troubleSince(): ReadonlyMap<string, number> {
    return this.#polledStatus.troubleSince;
  }

  /** Warnings about all data that could not be read. A silent server is one that did not list its waits. */
  get missingDataWarnings(): readonly string[] {
    const silent = this.waits.silent.map(({ name, reason }) => `Cannot list the waits on ${name}: ${reason}`);
    return [...this.#readWarnings, ...silent];
  }

  /** Whether no data is missing. A server that is down has no agents, so its waits are not missing. */
  get isComplete(): boolean {
    const down = new Set(this.status?.members.filter(isDown).map(({ id }) => id));
    return (
      this.#polledReruns.knowsHolds &&
      this.#readWarnings.length === 0 &&
      this.waits.silent.every(({ member }) => down.has(member))
    );
  }

  /** False while a subscription has failed or is still loading. */
  get isCaughtUp(): boolean {
    return [...this.#subscriptions.values()].every(({ isComplete }) => isComplete);
  }

  get #readWarnings(): readonly string[] {
    const warnings: string[] = [];
    if (!this.#isReady || !this.isCaughtUp || this.clock.confirmedAtMs === undefined)
      warnings.push('The dashboard is still loading data from the store.');
    if (this.clock.problem !== undefined) warnings.push(this.clock.problem);
    warnings.push(...this.#permissionWarnings);
    if (this.#polledStatus.warning !== undefined) warnings.push(this.#polledStatus.warning);
    return [...warnings, ...this.#pollErrors];
  }

  /** The policies hide something from the viewer. */
  get isLimited(): boolean {
    return this.#permissionWarnings.length > 0;
  }

  get #permissionWarnings(): readonly string[] {
    const { plans } = this.#followedPlans;
    if (plans.length > 0 && [...this.#subscriptions.values()].every(({ isLimited }) => isLimited))
      return [`You have permission to see only the runs of ${plans.join(', ')}.`];
    const warnings: string[] = [];
    for (const [name, { isLimited }] of this.#subscriptions)
      if (isLimited) warnings.push(`You lack permission to see the ${name} of all nodes.`);
    if (this.#polledStatus.isDenied) warnings.push('You lack permission to see the status of the servers.');
    return warnings;
  }

  /** The plans that the viewer's policies name. They are followed one by one if the viewer may not follow all runs. */
  allowPlans(plans: readonly string[]): void {
    this.#followedPlans.allow(plans);
  }

  /** Cuts the pause before the next poll short. */
  pollSoon(): void {
    this.#wakeUp.abort();
    this.#polledReruns.pollSoon();
  }

  #putPuppetRun(key: string, fact: PuppetRunFact | undefined): void {
    const parsedKey = parseNodeKey(key);
    if (parsedKey?.kind !== 'run') return;
    const { node, run: id } = parsedKey;
    // Views cache by the identity of this map, so copying it invalidates only this node.
    const runs = new Map(this.#puppetRuns.get(node));
    setOrDelete(runs, id, fact);
    setOrDelete(this.#puppetRuns, node, runs.size === 0 ? undefined : runs);
    this.#nodes = { ...this.#nodes };
  }

  #putNodeRecord(key: string, nodeRecord: NodeRecordFact | undefined): void {
    setOrDelete(this.#nodeRecords, nodeOfKey(key) ?? '', nodeRecord);
    this.#nodes = { ...this.#nodes };
  }

  #putPlanRunFuture(key: string, future: Future | undefined): void {
    const parsedKey = parsePlanOrOrderKey(key);
    // Requests to a node for its output or tasks use order keys too, with '~' in the run id. Ignore them.
    if (parsedKey === undefined || parsedKey.run.includes('~')) return;
    const { records, changes } = this.#planRuns.get(parsedKey.run) ?? {
      records: new RunRecords(),
      changes: 0,
    };
    records.set(parsedKey, future);
    const isGone = records.run === undefined && records.orders.size === 0;
    setOrDelete(this.#planRuns, parsedKey.run, isGone ? undefined : { records, changes: changes + 1 });
    this.#plans = { ...this.#plans };
  }

  #putTurn(key: string, future: Future | undefined): void {
    const { queues, changeCount } = this.#plans.turns;
    queues.set(key, future);
    const isAtWork = future?.state === 'pending' && parseTurnKey(key)?.kind === 'at_work';
    setOrDelete(this.#turnsAtWork, key, isAtWork ? future : undefined);
    this.#plans = { ...this.#plans, turns: { queues, changeCount: changeCount + 1 } };
  }

  #putHistory(key: string, fact: HistoryFact | undefined): void {
    const parsedKey = parseHistoryKey(key);
    if (parsedKey === undefined) return;
    // The key is that of an incident's record, or of one person's note about the incident.
    const { id, name: noteAuthor } = parsedKey;
    if (noteAuthor === undefined)
      setOrDelete(this.#incidentRecords, id, fact?.kind === 'record' ? fact.record : undefined);
    else {
      const notes = new Map(this.#notes.get(id));
      setOrDelete(notes, noteAuthor, fact?.kind === 'note' ? fact.note : undefined);
      setOrDelete(this.#notes, id, notes.size === 0 ? undefined : notes);
    }
    this.#history = { ...this.#history };
  }

  #putWaitingRecord(key: string, record: WaitingRecordFact | undefined): void {
    this.#polledWaits.putRecord(key, record);
    // Read the keys that the client now awaits.
    this.#wakeUp.abort();
  }

  async #pollLoop(): Promise<void> {
    while (!this.#signal.aborted) {
      this.#wakeUp = new AbortController();
      const startMs = performance.now();
      const wasCaughtUp = this.isCaughtUp;
      const shownKeys = this.#shownKeys();
      await this.#poll(shownKeys ?? []);
      if (wasCaughtUp && !this.#isReady) {
        this.#isReady = true;
        this.#ready();
      }
      this.#changed();
      if (!this.#isReady) {
        await pause(pauseMinMs, this.#signal);
        continue;
      }
      const elapsedMs = performance.now() - startMs;
      const isIdle = shownKeys === undefined;
      const pauseMs = isIdle
        ? idlePauseMs + idlePauseFactor * elapsedMs
        : pollPauseMs + pollPauseFactor * elapsedMs;
      await pause(pauseMinMs, this.#signal);
      await this.#pauseUnlessWoken(Math.min(pauseMaxMs, pauseMs));
    }
  }

  async #statusLoop(): Promise<void> {
    while (!this.#signal.aborted) {
      await this.#polledStatus.poll();
      this.#changed();
      await pause(pauseMinMs, this.#signal);
      const isIdle = this.#shownKeys() === undefined;
      await this.#pauseUnlessWoken(isIdle ? idlePauseMs : statusPauseMs);
    }
  }

  async #reload(): Promise<void> {
    this.pollSoon();
    await Promise.all([this.#poll(this.#shownKeys() ?? []), this.#polledStatus.poll()]);
  }

  #pauseUnlessWoken(pauseMs: number): Promise<void> {
    return withAnySignal([this.#signal, this.#wakeUp.signal], (signal) => pause(pauseMs, signal));
  }

  async #poll(shownKeys: readonly string[]): Promise<void> {
    const problems: string[] = [];
    /** One failed request must not prevent the others. */
    const attempt = async (what: string, request: () => Promise<void>): Promise<void> => {
      try {
        await request();
      } catch (error) {
        if (!this.#signal.aborted) problems.push(`${what}: ${errorMessage(error)}`);
      }
    };
    await Promise.all([
      attempt('Cannot list the waits', () => this.#polledWaits.poll(shownKeys, problems)),
      attempt('Cannot list the connected nodes', () => this.#pollConnections()),
      attempt('Cannot list the holders of turns', () => this.#pollTurnHolders()),
    ]);
    this.#pollErrors = problems;
  }

  /** Subscriptions do not report lost connections, so these keys are polled. */
  async #pollConnections(): Promise<void> {
    const futures = await listAll(this.#reader, connectionsPattern, { timeoutMs });
    const { nowMs } = this;
    if (futures.some((future) => isLongOffline(future, nowMs))) await this.#pollOfflineTimes();
    const before = this.#nodes.connections;
    const isSame =
      futures.length === before.size &&
      futures.every(({ key, revision, producerGoneSinceMs }) => {
        const previous = before.get(nodeOfKey(key) ?? '');
        return previous?.revision === revision && previous.producerGoneSinceMs === producerGoneSinceMs;
      });
    if (isSame) return;
    const connections = new Map(futures.map((future) => [nodeOfKey(future.key) ?? '', future]));
    this.#nodes = { ...this.#nodes, connections };
  }

  /** Likewise for whether a turn's holder is offline. */
  async #pollTurnHolders(): Promise<void> {
    if (this.#turnsAtWork.size === 0) return;
    const futures = await ifAllowed(listAll(this.#reader, turnAtWorkKey('*', '*'), { timeoutMs }));
    for (const future of futures ?? []) {
      const followed = this.#turnsAtWork.get(future.key);
      // The listing can be older or newer than the subscription.
      const isSameRevision = followed?.revision === future.revision;
      if (isSameRevision && followed.producerGoneSinceMs !== future.producerGoneSinceMs)
        this.#putTurn(future.key, future);
    }
  }

  async #pollOfflineTimes(): Promise<void> {
    const futures = await listAll(this.#reader, offlineTimeKey('*'), { timeoutMs });
    const countedAtMs = new Map(futures.map(({ key, changedAtMs }) => [nodeOfKey(key) ?? '', changedAtMs]));
    if (!isDeepStrictEqual(countedAtMs, this.#nodes.countedAtMs))
      this.#nodes = { ...this.#nodes, countedAtMs };
  }
}
