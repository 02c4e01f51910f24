/**
 * Decides the orchestrator's next write for reruns: Puppet runs that it starts because an input of a node's last run has changed. It also
 * maintains these records, which `site` mirrors from the store:
 *
 * - A draft lists the inputs that one catalog compilation read.
 * - A node's state has the inputs of its last Puppet run, taken from that run's draft, and its last rerun.
 * - A question is an input that the PuppetDB service must keep answering: a collection of exported resources, or a query.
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
import { autoRerunPlanName, planOfWork, runIdAt, startRunWrite } from '../plans/index.ts';
import { draftOfLastRun, isStateBehind, nextState, type MayRead } from './next-state.ts';
import { recordWrite, type Question, type Rerun } from './records.ts';
import type { RerunSite, SiteNode, StoredDraft } from './site.ts';
import { rerunStatuses, type NeededRerun, type RerunStatus } from './status.ts';

export interface RerunDecision {
  /** One write. Decide again once the site reflects it, since more may be left to do. */
  readonly operations: readonly Operation[];
  /** Decide again at this time even if nothing changes. It can be infinite. */
  readonly wakeAtMs: number;
  readonly statuses: ReadonlyMap<SiteNode, RerunStatus>;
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
const writeBytesMax = 256 * 1024;

const deletion = (key: string, revision: number): Operation => ({
  kind: 'delete',
  key,
  preconditions: { ifRevision: revision },
});

/** Records the rerun in the node's state, and starts a one-step plan that runs the Puppet agent there. */
const startRerun = (
  { name, state, stateRevision }: SiteNode,
  need: NeededRerun,
  nowMs: number,
): readonly Operation[] => {
  assert(state !== undefined, `${name} is due for a rerun, but has no recorded inputs`);
  const { reason, fingerprint } = need;
  const id = runIdAt(nowMs, createHash('sha256').update(`${name} ${stateRevision} ${nowMs}`).digest());
  const causes = need.causes.slice(0, causesKeptMax).map((cause) => cause.id);
  // An equal fingerprint means that the last rerun was for the same changes.
  const attempt = state.rerun?.fingerprint === fingerprint ? state.rerun.attempt + 1 : 1;
  const rerun: Rerun = { id, atMs: nowMs, reason, causes, fingerprint, attempt };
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
    return position >= draftsKeptMax;
  };
  for (const [position, draft] of node.drafts.entries())
    if (canDelete(draft, position)) yield [deletion(rerunDraftKey(node.name, draft.catalog), draft.revision)];
}

/** The questions in the drafts of all nodes that have a Puppet run, by id. A question's id is its name as an input. */
const questionsInDrafts = (site: RerunSite): ReadonlyMap<string, Question> => {
  const questions = new Map<string, Question>();
  for (const { drafts, runs } of site.nodes.values()) {
    if (runs.length === 0) continue;
    for (const { content } of drafts)
      for (const { name: id, question } of content?.inputs ?? [])
        if (question !== undefined) questions.set(id, { ...question, afterMs: 0 });
  }
  return questions;
};

/** Stores new questions, and requests newer answers to existing ones. */
function* questionWrites(
  site: RerunSite,
  draftQuestions: ReadonlyMap<string, Question>,
  statuses: RerunDecision['statuses'],
): Writes {
  const questionsToWrite = new Map<string, Question>();
  // A question is stored as soon as a draft has it, so that the first answer is there before the Puppet run ends.
  for (const [id, question] of draftQuestions)
    if (site.questions.get(id)?.content === undefined) questionsToWrite.set(id, question);
  // A question is `unconfirmed` if its stored answer differs from what the node saw, but is older than the node's compilation. Raising
  // `afterMs` past that compilation makes the service ask PuppetDB again.
  for (const [node, { unconfirmed = [] }] of statuses) {
    const afterMs = (node.state?.draft.atMs ?? 0) + 1;
    for (const { name: id } of unconfirmed) {
      const question = questionsToWrite.get(id) ?? site.questions.get(id)?.content;
      if (question !== undefined && question.afterMs < afterMs)
        questionsToWrite.set(id, { ...question, afterMs });
    }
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

/** Everything that is due, most urgent first: reruns, questions, and then each node's state and drafts. */
function* allWrites(
  site: RerunSite,
  statuses: RerunDecision['statuses'],
  mayRead: MayRead,
  nowMs: number,
): Writes {
  for (const [node, { code, need }] of statuses)
    if (code === 'due' && need !== undefined && !isAbandoned(node, nowMs))
      yield startRerun(node, need, nowMs);
  const draftQuestions = questionsInDrafts(site);
  yield* questionWrites(site, draftQuestions, statuses);
  yield* questionDeletions(site, draftQuestions);
  for (const node of site.nodes.values()) {
    const { name, stateRevision } = node;
    const newState = isStateBehind(site, node) ? nextState(site, node, mayRead, nowMs) : undefined;
    if (newState !== undefined) yield [recordWrite(rerunNodeKey(name), newState, stateRevision)];
    else if (
      stateRevision !== undefined &&
      isAbandoned(node, nowMs) &&
      statuses.get(node)?.code !== 'running'
    )
      yield [deletion(rerunNodeKey(name), stateRevision)];
    if (node.drafts.length > 0) yield* draftDeletions(site, node);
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

/** Decides the next write. As a side effect, it records in `site` since when each node has been out of date. */
export const decideReruns = (site: RerunSite, mayRead: MayRead, nowMs: number): RerunDecision => {
  const statuses = rerunStatuses(site, nowMs);
  let wakeAtMs = Infinity;
  for (const [node, { status, need, untilMs = Infinity }] of statuses) {
    node.outdatedSinceMs = status === 'waiting' ? need?.sinceMs : undefined;
    wakeAtMs = Math.min(wakeAtMs, untilMs);
  }
  const operations = fillOneWrite(allWrites(site, statuses, mayRead, nowMs));
  // The fence is a key that every write changes conditionally, so only one of two decisions from the same state can succeed.
  const { fenceRevision } = site;
  if (operations.length > 0)
    operations.push(recordWrite(rerunFenceKey, { after: fenceRevision ?? 0 }, fenceRevision));
  return { operations, wakeAtMs, statuses };
};
