/**
 * Everything in the store that reruns depend on, parsed once and indexed by node. It also notes which nodes a change in the store can
 * affect, so that the orchestrator decides only for those.
 */
import type { Change, Future } from '../../protocol/index.ts';
import {
  connectionsPattern,
  parseNodeKey,
  nodeRecordKey,
  orderKey,
  orderResultKey,
  planResultKey,
  planRunKey,
  rerunKeysPattern,
  parseRerunKey,
  parsePlanOrOrderKey,
  puppetRunsPattern,
  parseTurnKey,
  turnPlanKey,
  type ParsedNodeKey,
  type ParsedRerunKey,
} from '../../protocol/keys/index.ts';
import type { RecordReadResult } from '../../protocol/schemas/index.ts';
import { hasOldRelay, autoRerunPlanName } from '../plans/model/index.ts';
import { readNodeRecord } from '../plans/records/index.ts';
import { readNodeState, type NodeState } from './node-state.ts';
import { PlanRuns } from './plan-runs.ts';
import { presentAnswer, PresentInputs, type PresentAnswer, type PresentInput } from './present-inputs.ts';
import { readQueueReport, readQueueRequest, type QueueReport } from './queue-check.ts';
import {
  hasNewCatalog,
  readAnswer,
  readDraft,
  readPuppetDbNodes,
  readQuestion,
  readRunReport,
  readServiceHealth,
} from './records.ts';
import type { Draft, Question, RunReport } from './records.ts';
import type { CodedStatus } from './codes.ts';
import { defaultSettings, readRerunSettings, type RerunSettings } from './settings.ts';
import { StatusCounts } from './status-counts.ts';

/** A rerun's plan has one step, named like the plan. This is the order of its first attempt. */
const orderName = `${autoRerunPlanName}.1`;

export const rerunOrderResultKey = (node: string, run: string): string =>
  orderResultKey(orderKey(node, run, orderName));

/**
 * To load a `RerunSite`, pass the futures that match these patterns to `apply`. The nodes' inputs can be any other keys, so the site
 * collects those in `inputs.awaitingListing`, for the caller to read next.
 */
export const rerunSitePatterns: readonly string[] = [
  rerunKeysPattern,
  puppetRunsPattern,
  nodeRecordKey('*'),
  connectionsPattern,
  turnPlanKey('*', '*'),
  planRunKey(autoRerunPlanName, '*'),
  planResultKey(autoRerunPlanName, '*'),
  rerunOrderResultKey('*', '*'),
];

interface Stored {
  readonly revision: number;
  readonly atMs: number;
}

export interface StoredDraft extends Stored {
  readonly catalog: string;
  /** Undefined if it is invalid or has expired. */
  readonly content: Draft | undefined;
}

export type StoredRun = Stored & RunReport & Pick<Future, 'producer' | 'author'>;

export interface SiteNode {
  readonly name: string;
  /** The orchestrator's record for the node: the inputs of its last run, and any `hold` that excludes it from reruns. */
  state?: NodeState | undefined;
  stateRevision?: number | undefined;
  /** Newest first. */
  drafts: readonly StoredDraft[];
  /** All its Puppet runs, including partial ones. */
  runs: readonly (Stored & {
    readonly id: string;
    readonly isRunning: boolean;
    readonly hasResult: boolean;
  })[];
  /** Its last full agent run. */
  lastRun?: StoredRun | undefined;
  /** The runs with a new catalog that `lastRun` has followed before the state could record them, oldest first. */
  earlierRuns?: readonly StoredRun[] | undefined;
  /** Whether its relay accepts orders to run the Puppet agent, which one that is too old does not. Undefined without a relay. */
  relay?:
    | {
        readonly acceptsAgent: boolean;
        readonly isTooOld: boolean;
        readonly sessionGraceMs: number;
        /** When it last wrote its node record. */
        readonly heardAtMs: number;
      }
    | undefined;
  isOffline?: boolean;
  pausedBy?: string | undefined;
  /** The names of the turns (permits for a limited number of nodes) that a plan holds or awaits for it. */
  planTurns: readonly string[];
  /** When an input was first found changed. Remembered so that further changes do not postpone the rerun. */
  outdatedSinceMs?: number | undefined;
  /** Somebody waits for this node by name, so it is rerun even for a change that exceeds `consumers_max`. */
  isAwaited?: boolean;
  /** Counts the changes in the store that can affect the comparison of its inputs. */
  version: number;
  /** Its status in the orchestrator's last decision about it. */
  decided?: CodedStatus | undefined;
}

/** The record in a future's value. Undefined if there is no value, or if it is invalid. */
const recordIn = <T>(
  future: Future | undefined,
  read: (value: Uint8Array) => RecordReadResult<T>,
): T | undefined => {
  const result = future?.value === undefined ? undefined : read(future.value);
  return result?.ok === true ? result.value : undefined;
};

const storedAt = ({ revision, changedAtMs }: Future): Stored => ({ revision, atMs: changedAtMs });

/** A pause key is resolved while the pause lasts. Returns who wrote it, or undefined if there is no pause. */
const whoPaused = (pause: Future | undefined): string | undefined =>
  pause?.state === 'resolved' ? pause.producer : undefined;

const relayOf = (nodeRecord: Future | undefined): SiteNode['relay'] => {
  const record = recordIn(nodeRecord, readNodeRecord);
  // The PuppetDB service writes node records with `ownSchedule` for nodes that have no relay.
  if (record === undefined || record.ownSchedule !== undefined) return undefined;
  return {
    acceptsAgent: record.takes.includes('agent') && !hasOldRelay(record),
    sessionGraceMs: record.sessionGraceMs ?? 0,
    heardAtMs: nodeRecord?.changedAtMs ?? 0,
    isTooOld: hasOldRelay(record),
  };
};

/** A failed compilation may have stopped before it read all inputs of the node's catalog. */
const followedInputs = (state: NodeState | undefined): NodeState['inputs'] =>
  state?.catalog === undefined ? (state?.inputs ?? []) : [...state.inputs, ...state.catalog.inputs];

/** Those of `runs` that belong in `SiteNode.earlierRuns`. */
const unrecordedRuns = (node: SiteNode, runs: readonly StoredRun[] = []): SiteNode['earlierRuns'] => {
  const unrecorded = runs.filter(
    (run) =>
      hasNewCatalog(run) &&
      run.revision > (node.state?.run.revision ?? 0) &&
      node.runs.some(({ revision }) => revision === run.revision),
  );
  return unrecorded.length === 0 ? undefined : unrecorded;
};

const noServiceProblem = 'the PuppetDB service is not running with --reruns-secret';

export class RerunSite {
  settings: RerunSettings = defaultSettings;
  pausedBy: string | undefined;
  /** The revision of the key that every decision updates conditionally, so that two leaders cannot both write. */
  fenceRevision: number | undefined;
  /** Why the answers to questions may be outdated. */
  puppetDbProblem: string | undefined = noServiceProblem;
  /** How far the PuppetDB service is behind, if that is more than a few seconds. */
  puppetDbBehindMs: number | undefined;
  /** The questions to which that applies. Undefined for all. */
  behindOnly: readonly string[] | undefined;
  /** Undefined until a PuppetDB service has reported it. */
  activeNodeCount: number | undefined;
  /** The nodes that are deactivated or expired in PuppetDB. */
  inactiveNodes: ReadonlySet<string> = new Set();
  inactiveListedAtMs = 0;
  readonly nodes = new Map<string, SiteNode>();
  /** The current state of every input that some node has. */
  readonly inputs = new PresentInputs((present) => this.#revisitConsumers(present));
  /** The nodes that need a decision. The orchestrator removes those for which nothing is left to do. */
  readonly unsettled = new Set<SiteNode>();
  /** How many nodes have each code in `decided`. */
  readonly statusCounts = new StatusCounts();
  /** When the orchestrator last looked at all nodes. */
  sweptAtMs = 0;
  /** The nodes whose last Puppet run applied a change, by the ids in `NodeState.applied`. */
  readonly appliedBy = new Map<number, Set<SiteNode>>();
  /** The nodes with `NodeState.broken` or `NodeState.vanished`. */
  readonly broken = new Set<SiteNode>();
  readonly questions = new Map<
    string,
    { readonly revision: number; readonly content: Question | undefined }
  >();
  readonly answers = new Map<string, PresentAnswer>();
  /** A rerun is carried out as a plan run. This has those runs, their results and their orders' results, by key. */
  readonly planRecords = new Map<string, Future>();
  /** The other plan runs. `planRunPatterns` says how to load them. */
  readonly planRuns = new PlanRuns((name) => this.#applyPlanRuns(name));
  /** The last request to check PuppetDB's queue, and the last report. */
  queueRequest: { readonly revision: number; readonly afterMs: number } | undefined;
  queueReport: (QueueReport & Stored) | undefined;

  /** Returns whether the change can affect a decision. `nowMs` stands in for the time of a deletion. */
  apply(change: Change, nowMs: number): boolean {
    const future = change.kind === 'future' ? change.future : undefined;
    const isInput = this.inputs.applyChange(change, future, future?.changedAtMs ?? nowMs);
    const isRecord = this.#applyRecord(change.key, future);
    const isPlanRun = this.planRuns.apply(change.key, future);
    return isInput || isRecord || isPlanRun;
  }

  /** Notes that the node's status may have changed. */
  revisit(name: string): void {
    const node = this.nodes.get(name);
    if (node === undefined) return;
    node.version += 1;
    this.unsettled.add(node);
  }

  revisitAll(): void {
    for (const name of this.nodes.keys()) this.revisit(name);
  }

  #revisitConsumers(present: PresentInput | undefined): void {
    for (const name of present?.consumers ?? []) this.revisit(name);
  }

  /** Returns whether the key is of a known kind. Here and below, `future` is undefined if the key was deleted. */
  #applyRecord(key: string, future: Future | undefined): boolean {
    const rerunKey = parseRerunKey(key);
    if (rerunKey !== undefined) this.#applyRerunKey(rerunKey, future);
    const nodeKey = parseNodeKey(key);
    if (nodeKey !== undefined) this.#applyNodeKey(nodeKey, future);
    const turnKey = parseTurnKey(key);
    if (turnKey?.kind === 'plan') this.#applyPlanTurn(this.#ensureNode(turnKey.node), turnKey.turn, future);
    // `includes` is a cheap test that skips the parsing of most keys.
    const planKey = key.includes(autoRerunPlanName) ? parsePlanOrOrderKey(key) : undefined;
    if (planKey !== undefined && planKey.kind !== 'order') this.#applyPlanRecord(key, future);
    return rerunKey !== undefined || nodeKey !== undefined || turnKey !== undefined || planKey !== undefined;
  }

  #applyPlanTurn(node: SiteNode, turn: string, future: Future | undefined): void {
    const others = node.planTurns.filter((name) => name !== turn);
    node.planTurns = future?.state === 'resolved' ? [...others, turn] : others;
  }

  /** A node stays unsettled while its rerun is in progress, so none has to be revisited. */
  #applyPlanRuns(name: string): void {
    this.#ensureNode(name).isAwaited = this.planRuns.isAwaited(name);
  }

  #applyPlanRecord(key: string, future: Future | undefined): void {
    if (future === undefined || future.state === 'pending') this.planRecords.delete(key);
    else this.planRecords.set(key, future);
  }

  /** Returns the node, which the caller is about to change. */
  #ensureNode(name: string): SiteNode {
    const node = this.nodes.get(name) ?? { name, drafts: [], runs: [], planTurns: [], version: 0 };
    this.nodes.set(name, node);
    this.revisit(name);
    return node;
  }

  #applyRerunKey(parsedKey: ParsedRerunKey, future: Future | undefined): void {
    switch (parsedKey.kind) {
      case 'settings':
        this.settings = recordIn(future, readRerunSettings) ?? defaultSettings;
        return this.revisitAll();
      case 'fence':
        this.fenceRevision = future?.revision;
        return;
      case 'puppetdb':
        return this.#applyServiceHealth(future);
      case 'puppetdb_nodes': {
        const nodes = recordIn(future, readPuppetDbNodes);
        if (this.activeNodeCount === undefined) this.revisitAll();
        this.activeNodeCount = nodes?.activeCount;
        const before = this.inactiveNodes;
        this.inactiveNodes = new Set(nodes?.inactive);
        this.inactiveListedAtMs = future?.changedAtMs ?? 0;
        for (const name of this.inactiveNodes) if (!before.has(name)) this.revisit(name);
        return;
      }
      case 'queue_request':
        this.queueRequest = future && {
          revision: future.revision,
          afterMs: recordIn(future, readQueueRequest)?.afterMs ?? 0,
        };
        return;
      case 'queue_report': {
        const report = recordIn(future, readQueueReport);
        this.queueReport = future && report && { ...report, ...storedAt(future) };
        return;
      }
      case 'site_pause':
        this.pausedBy = whoPaused(future);
        return;
      case 'pause':
        this.#ensureNode(parsedKey.node).pausedBy = whoPaused(future);
        return;
      case 'question':
        if (future === undefined) this.questions.delete(parsedKey.id);
        else
          this.questions.set(parsedKey.id, {
            revision: future.revision,
            content: recordIn(future, readQuestion),
          });
        return this.#revisitConsumers(this.inputs.get({ kind: 'question', name: parsedKey.id }));
      case 'answer': {
        const answer = recordIn(future, readAnswer);
        if (future === undefined || answer === undefined) this.answers.delete(parsedKey.id);
        else this.answers.set(parsedKey.id, presentAnswer(answer, future.revision));
        return this.#revisitConsumers(this.inputs.get({ kind: 'question', name: parsedKey.id }));
      }
      case 'draft':
        return this.#applyDraft(this.#ensureNode(parsedKey.node), parsedKey.catalog, future);
      case 'node':
        return this.#applyState(this.#ensureNode(parsedKey.node), future);
      default:
        return parsedKey satisfies never;
    }
  }

  #applyServiceHealth(future: Future | undefined): void {
    const health = recordIn(future, readServiceHealth);
    const { problem, behindMs } = health ?? { problem: noServiceProblem };
    const wasBehind = this.puppetDbBehindMs !== undefined;
    const isSameDelay =
      wasBehind === (behindMs !== undefined) && health?.behindOnly?.join() === this.behindOnly?.join();
    if (problem !== this.puppetDbProblem || !isSameDelay) this.revisitAll();
    this.behindOnly = health?.behindOnly;
    this.puppetDbProblem = problem;
    this.puppetDbBehindMs = behindMs;
  }

  #applyDraft(node: SiteNode, catalog: string, future: Future | undefined): void {
    const drafts = node.drafts.filter((draft) => draft.catalog !== catalog);
    if (future !== undefined)
      drafts.push({ catalog, ...storedAt(future), content: recordIn(future, readDraft) });
    node.drafts = drafts.sort((one, other) => other.revision - one.revision);
  }

  #applyState(node: SiteNode, future: Future | undefined): void {
    const oldState = node.state;
    const newState = recordIn(future, readNodeState);
    const inputs = this.inputs.replace(node.name, followedInputs(oldState), followedInputs(newState));
    node.state = newState && { ...newState, inputs: inputs.slice(0, newState.inputs.length) };
    node.earlierRuns &&= unrecordedRuns(node, node.earlierRuns);
    node.lastRun &&= this.#withSharedInputs(node.lastRun);
    for (const id of oldState?.applied ?? []) {
      const nodes = this.appliedBy.get(id);
      if (nodes?.delete(node) === true && nodes.size === 0) this.appliedBy.delete(id);
    }
    for (const id of newState?.applied ?? [])
      this.appliedBy.set(id, (this.appliedBy.get(id) ?? new Set()).add(node));
    if ((newState?.broken ?? newState?.vanished) === undefined) this.broken.delete(node);
    else this.broken.add(node);
    node.stateRevision = future?.revision;
    const isAboutAnotherRun = newState?.run.revision !== oldState?.run.revision;
    if (isAboutAnotherRun) node.outdatedSinceMs = undefined;
  }

  #applyNodeKey(parsedKey: ParsedNodeKey, future: Future | undefined): void {
    const node = this.#ensureNode(parsedKey.node);
    // A relay keeps its connection future pending for as long as it is connected.
    if (parsedKey.kind === 'connection') node.isOffline = future !== undefined && future.state !== 'pending';
    else if (parsedKey.kind === 'nodeRecord') node.relay = relayOf(future);
    else if (parsedKey.kind === 'run') this.#applyRun(node, parsedKey.run, future);
  }

  #applyRun(node: SiteNode, id: string, future: Future | undefined): void {
    node.runs = node.runs.filter((run) => run.id !== id);
    if (future === undefined) {
      if (node.runs.length === 0) node.lastRun = node.earlierRuns = undefined;
      return;
    }
    const { state, revision, producer, author } = future;
    node.runs = node.runs.concat({
      id,
      ...storedAt(future),
      isRunning: state === 'pending',
      hasResult: state === 'resolved',
    });
    const known = [...(node.earlierRuns ?? []), ...(node.lastRun === undefined ? [] : [node.lastRun])];
    const isHistory = revision <= Math.min(node.lastRun?.revision ?? 0, node.state?.run.revision ?? 0);
    if (isHistory || known.some((run) => run.revision === revision)) return;
    // `readRunReport` accepts only full agent runs.
    const report = recordIn(future, readRunReport);
    if (report === undefined) return;
    const run = { ...report, ...storedAt(future), producer };
    known.push(this.#withSharedInputs(author === undefined ? run : { ...run, author }));
    node.lastRun = known.sort((one, other) => one.revision - other.revision).pop();
    node.earlierRuns = unrecordedRuns(node, known);
  }

  #withSharedInputs(run: StoredRun): StoredRun {
    return { ...run, inputs: run.inputs?.map((input) => this.inputs.shared(input)) };
  }
}
