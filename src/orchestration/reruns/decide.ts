/**
 * Decides the orchestrator's next write: the reruns to start, and the upkeep of states, drafts and questions. It looks only at the nodes
 * that are unsettled, so its cost follows the changes rather than the size of the site.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { limits, type Operation } from '../../protocol/index.ts';
import {
  rerunAnswerKey,
  rerunDraftKey,
  rerunFenceKey,
  rerunNodeKey,
  rerunQuestionKey,
} from '../../protocol/keys/index.ts';
import { autoRerunPlanName, runIdAt } from '../plans/model/index.ts';
import { planOfWork } from '../plans/engine/index.ts';
import { startRunWrite } from '../plans/records/index.ts';
import { unansweredInputs } from './blame.ts';
import { labelledId } from './causes.ts';
import { assertHoldsEndForReasons } from './hold-checks.ts';
import { nextChain, rerunsInARow } from './loops.ts';
import { completedState, draftOfLastRun, isStateBehind, nextState, type MayRead } from './next-state.ts';
import type { Rerun } from './node-state.ts';
import { awaitsDraft } from './node-status.ts';
import { busyUntilMs, isInactive, isRerunning } from './puppet-runs.ts';
import { recordWrite, type Question } from './records.ts';
import type { RerunSite, SiteNode, StoredDraft } from './site.ts';
import type { NeededRerun, RerunStatus } from './rerun-status.ts';
import type { StatusCount } from './status-counts.ts';
import { rerunStatuses } from './status.ts';

export interface RerunDecision {
  /** One write. Decide again once the site reflects it, since more may be left to do. */
  readonly operations: readonly Operation[];
  /** Decide again at this time even if nothing changes. It can be infinite. */
  readonly wakeAtMs: number;
  /** Omits the nodes that were already settled. */
  readonly statuses: ReadonlyMap<SiteNode, RerunStatus>;
  /** How many of all nodes have each code. */
  readonly counts: readonly StatusCount[];
  /** The time of the oldest change that some node lacks. */
  readonly oldestOutdatedSinceMs: number | undefined;
}

/** Yields groups of operations. Each group must be written atomically. */
type Writes = Generator<readonly Operation[], void>;

/** How long a node has to start its rerun. It is short, because a dead node counts towards `concurrency` for this long. */
const beginWithinMs = 2 * 60_000;
const causesKeptMax = 100;
/** How many unused drafts are kept, for Puppet runs whose records are still queued on the node. */
const draftsKeptMax = 2;
/** How long an inactive node's state is kept: as long as the node record of an offline node. */
const stateKeptMs = 7 * 24 * 3600 * 1000;
/** How often all nodes are looked at, because states expire without any change in the store. */
const sweepIntervalMs = 3600 * 1000;
const writeBytesMax = 256 * 1024;

const deletion = (key: string, revision: number): Operation => ({
  kind: 'delete',
  key,
  preconditions: { ifRevision: revision },
});

/** Records the rerun in the node's state, and starts a one-step plan that runs the Puppet agent there. */
const startRerun = (
  site: RerunSite,
  { name, state, stateRevision }: SiteNode,
  need: NeededRerun,
  nowMs: number,
): readonly Operation[] => {
  assert(state !== undefined, `${name} is due for a rerun, but has no recorded inputs`);
  const { reason, fingerprint } = need;
  const id = runIdAt(nowMs, createHash('sha256').update(`${name} ${stateRevision} ${nowMs}`).digest());
  const causes = need.causes
    .slice(0, causesKeptMax)
    .map(({ input, source }) => labelledId(site, input, source));
  // An equal fingerprint means that the last rerun was for the same changes.
  const attempt = state.rerun?.fingerprint === fingerprint ? state.rerun.attempt + 1 : 1;
  const chain = nextChain(site, name, state, need.causes);
  const inARow = rerunsInARow(state, need.sinceMs) + 1;
  const rerun: Rerun = { id, atMs: nowMs, reason, causes, fingerprint, attempt, chain, inARow };
  const plan = planOfWork(autoRerunPlanName, { kind: 'agent', tags: [] }, [name], { beginWithinMs });
  return [
    recordWrite(rerunNodeKey(name), { ...state, rerun }, stateRevision),
    startRunWrite({ plan: { ...plan, description: reason }, noop: false, skip: [] }, { id, atMs: nowMs }),
  ];
};

/** Whether the node's state is no longer worth keeping. */
const isAbandoned = ({ state, runs, relay }: SiteNode, nowMs: number): boolean => {
  // Forgetting a node deletes the records of its Puppet runs.
  const isForgotten = runs.length === 0;
  if (state === undefined || isForgotten) return true;
  const cannotBeRerun = relay === undefined || state.hold !== undefined;
  const lastCompiledAtMs = state.draft.atMs;
  return cannotBeRerun && lastCompiledAtMs + stateKeptMs < nowMs;
};

const areQuestionsStored = (site: RerunSite, { content }: StoredDraft): boolean =>
  (content?.inputs ?? [])
    .filter(({ kind }) => kind === 'question')
    .every(({ name }) => site.questions.has(name));

/** Deletes the drafts that are no longer needed. `node.drafts` has the newest first. */
function* draftDeletions(site: RerunSite, node: SiteNode): Writes {
  const lastRunDraft = draftOfLastRun(node);
  const stateDraftRevision = node.state?.draft.revision ?? 0;
  const isPuppetRunning = node.runs.some((run) => run.isRunning);
  const canDelete = (draft: StoredDraft, position: number): boolean => {
    if (draft.revision < stateDraftRevision) return true;
    // The draft that the state was built from stays until all its questions have records of their own.
    if (draft.revision === stateDraftRevision) return areQuestionsStored(site, draft);
    const isInvalidOrExpired = draft.content === undefined;
    if (isInvalidOrExpired) return true;
    // A newer draft stays while it may still become the node's state.
    if (isPuppetRunning || draft === lastRunDraft) return false;
    if (node.earlierRuns?.some(({ catalog }) => catalog.uuid === draft.catalog) === true) return false;
    return position >= draftsKeptMax;
  };
  for (const [position, draft] of node.drafts.entries())
    if (canDelete(draft, position)) yield [deletion(rerunDraftKey(node.name, draft.catalog), draft.revision)];
}

/** The questions in the drafts of all nodes that have a Puppet run, by id. A question's id is its name as an input. */
const questionsInDrafts = (site: RerunSite): ReadonlyMap<string, Question> => {
  const questions = new Map<string, Question>();
  for (const { drafts, runs } of site.unsettled) {
    if (runs.length === 0) continue;
    for (const { content } of drafts)
      for (const { name: id, question } of content?.inputs ?? [])
        if (question !== undefined) questions.set(id, { ...question, afterMs: 0 });
  }
  return questions;
};

/** The answers that are needed to find out what has broken a node. */
const blameRequests = (site: RerunSite): NonNullable<RerunStatus['requests']> =>
  [...site.broken].flatMap(({ name: node, state }) =>
    [state?.broken ?? [], state?.vanished ?? []].flat().flatMap((breakage) =>
      unansweredInputs(site, node, breakage).map(({ name }) => ({
        id: name,
        afterMs: breakage.blameAfterMs ?? 0,
      })),
    ),
  );

/** Stores new questions, and requests newer answers to existing ones. */
function* questionWrites(
  site: RerunSite,
  draftQuestions: ReadonlyMap<string, Question>,
  statuses: RerunDecision['statuses'],
): Writes {
  const questionsToWrite = new Map<string, Question>();
  // A question is stored as soon as a draft has it, so that the first answer is there before the Puppet run ends.
  for (const [id, question] of draftQuestions) {
    const stored = site.questions.get(id)?.content;
    if (stored === undefined) questionsToWrite.set(id, question);
    // Only a longer label wins, so that callers with different labels cause no endless writes.
    else if (question.label.length > (stored.fullLabel ?? stored.label).length)
      questionsToWrite.set(id, { ...stored, fullLabel: question.label });
  }
  // Raising `afterMs` makes the service ask PuppetDB again.
  for (const { requests = [] } of [...statuses.values(), { requests: blameRequests(site) }])
    for (const { id, afterMs } of requests) {
      const question = questionsToWrite.get(id) ?? site.questions.get(id)?.content;
      if (question !== undefined && question.afterMs < afterMs)
        questionsToWrite.set(id, { ...question, afterMs });
    }
  for (const [id, question] of questionsToWrite)
    yield [recordWrite(rerunQuestionKey(id), question, site.questions.get(id)?.revision)];
}

/** Deletes the questions that no draft or node uses, and the answers without a question. */
function* questionDeletions(site: RerunSite, draftQuestions: ReadonlyMap<string, Question>): Writes {
  for (const [id, { revision }] of site.questions) {
    const isUsed = draftQuestions.has(id) || site.inputs.get({ kind: 'question', name: id }) !== undefined;
    if (!isUsed) yield [deletion(rerunQuestionKey(id), revision)];
  }
  for (const [id, { revision }] of site.answers)
    if (!site.questions.has(id)) yield [deletion(rerunAnswerKey(id), revision)];
}

const stateWriteOf = (
  site: RerunSite,
  node: SiteNode,
  mayRead: MayRead,
  nowMs: number,
): Operation | undefined => {
  const { name, stateRevision } = node;
  const isBehind = isStateBehind(site, node);
  if (!isBehind && stateRevision !== undefined && isAbandoned(node, nowMs) && !isRerunning(node))
    return deletion(rerunNodeKey(name), stateRevision);
  const state = isBehind ? nextState(site, node, mayRead, nowMs) : completedState(site, node, nowMs);
  if (state !== undefined && node.state !== undefined)
    assertHoldsEndForReasons(site, name, node.state, state);
  return state && recordWrite(rerunNodeKey(name), state, stateRevision);
};

/** Whether the status can change only with the node's own keys and inputs. */
const isAtRest = (status: RerunStatus | undefined): boolean =>
  status === undefined ||
  ((status.status === 'current' || status.status === 'held') &&
    !awaitsDraft(status) &&
    status.need === undefined &&
    status.outdatedSinceMs === undefined &&
    status.requests === undefined);

/** Everything that is due, most urgent first: reruns, questions, and then each node's state and drafts. */
function* allWrites(
  site: RerunSite,
  statuses: RerunDecision['statuses'],
  mayRead: MayRead,
  nowMs: number,
): Writes {
  for (const [node, { code, need }] of statuses)
    if (code === 'due' && need !== undefined && !isAbandoned(node, nowMs))
      yield startRerun(site, node, need, nowMs);
  const draftQuestions = questionsInDrafts(site);
  yield* questionWrites(site, draftQuestions, statuses);
  yield* questionDeletions(site, draftQuestions);
  for (const node of site.unsettled) {
    const status = statuses.get(node);
    // Starting its rerun has already written the state.
    const stateWrite =
      status?.code === 'due' && !isAbandoned(node, nowMs)
        ? undefined
        : stateWriteOf(site, node, mayRead, nowMs);
    if (stateWrite !== undefined) yield [stateWrite];
    if (node.drafts.length > 0) yield* draftDeletions(site, node);
    else if (stateWrite === undefined && isAtRest(status) && busyUntilMs(node) <= nowMs)
      site.unsettled.delete(node);
  }
}

/** Takes as many groups as fit into one write, but at least one. Leaves room for one more operation. */
const fillOneWrite = (groups: Writes): Operation[] => {
  const operations: Operation[] = [];
  let bytes = 0;
  for (const group of groups) {
    for (const operation of group) bytes += operation.kind === 'resolve' ? operation.value.length : 0;
    const isFull = bytes > writeBytesMax || operations.length + group.length >= limits.operationsPerWriteMax;
    if (isFull && operations.length > 0) break;
    operations.push(...group);
  }
  return operations;
};

/** Decides the next write. As a side effect, it records in `site` which nodes are settled, and since when the others have been waiting. */
export const decideReruns = (site: RerunSite, mayRead: MayRead, nowMs: number): RerunDecision => {
  if (nowMs >= site.sweptAtMs + sweepIntervalMs) {
    site.sweptAtMs = nowMs;
    site.revisitAll();
  }
  // This can unsettle nodes.
  site.planRuns.refresh();
  const statuses = rerunStatuses(site, nowMs, [...site.unsettled]);
  let wakeAtMs = Infinity;
  let oldestOutdatedSinceMs: number | undefined;
  for (const node of site.unsettled) {
    const { status, need, untilMs = Infinity, outdatedSinceMs } = statuses.get(node) ?? {};
    site.statusCounts.replace(node.decided, statuses.get(node));
    node.decided = statuses.get(node);
    node.outdatedSinceMs = status === 'waiting' ? need?.sinceMs : undefined;
    wakeAtMs = Math.min(wakeAtMs, untilMs);
    // A retired node never catches up.
    if (outdatedSinceMs !== undefined && !isInactive(site, node))
      oldestOutdatedSinceMs = Math.min(oldestOutdatedSinceMs ?? Infinity, outdatedSinceMs);
  }
  const operations = fillOneWrite(allWrites(site, statuses, mayRead, nowMs));
  // The fence is a key that every write changes conditionally, so only one of two decisions from the same state can succeed.
  const { fenceRevision } = site;
  if (operations.length > 0)
    operations.push(recordWrite(rerunFenceKey, { after: fenceRevision ?? 0 }, fenceRevision));
  return { operations, wakeAtMs, statuses, counts: site.statusCounts.all, oldestOutdatedSinceMs };
};
