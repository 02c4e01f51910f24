/**
 * Keeps the answers to questions up to date, so that the orchestrator can tell which nodes must run Puppet again.
 *
 * A question is something that a catalog compilation asked PuppetDB: a collection of exported resources, or a free query. Its stored answer
 * has one digest per contributing node (`sources`). docs/internals/puppetdb-service.md explains the design.
 *
 * The main loop polls PuppetDB, queues the affected questions, and asks them. A changed answer is stored only after one more poll, which
 * shows from which Puppet runs its rows come. Writes are conditional, so two services can run side by side.
 *
 * - A lane is the queue for one reason to ask (question-queue.ts). Lanes take turns, so the questions in `doubtful`,
 *   for which a change merely cannot be ruled out, do not starve those that have probably changed.
 * - A trial is a Puppet run that was not meant for production, such as a no-op run (`trialOf`).
 * - A mark on a source says that its rows come from a trial, or from a run that is not known to have succeeded. A mark
 *   can hold reruns back. So when its node runs or reports again, the answer is stored again, even with the same rows.
 */
import type { Client } from '../../client/index.ts';
import { hasErrorCode } from '../../protocol/index.ts';
import {
  rerunAnswerKey,
  rerunEnvironmentsKey,
  rerunPuppetDbNodesKey,
  rerunServicesKey,
} from '../../protocol/keys/index.ts';
import { recordWrite, withProducerRun } from '../reruns/index.ts';
import { ActivityPoll, type Activity } from './activity.ts';
import { withCertname } from './added-certname.ts';
import { PuppetDbError } from './connection.ts';
import { trialOf, withheldEvidence, type NodeRuns } from './node-runs.ts';
import { pollIntervalMs, type PollCost } from './poll-interval.ts';
import { producerRunOf, type AnswerContext, type Producers } from './producer-runs.ts';
import { answerFrom, isSameAnswer, nodesRecord, type QueryOutcome } from './question-answers.ts';
import { QuestionFilter } from './question-filter.ts';
import { HealthReporter, type Health } from './question-health.ts';
import { QuestionMirror, type StoredAnswer, type TrackedQuestion } from './question-mirror.ts';
import { answerRows, typesInResponse, type SendRequest } from './question-queries.ts';
import { QuestionQueue, slowMs, type Lane } from './question-queue.ts';
import { analyse } from './question-scans.ts';
import type { QuestionSecret } from './question-secret.ts';
import { isHarmless } from './store-writes.ts';
import { UsualEnvironments } from './usual-environments.ts';

export interface QuestionServiceOptions {
  readonly client: Pick<Client, 'subscribe' | 'batch' | 'clock'>;
  readonly send: SendRequest;
  /** Shared with the Puppet servers that compile. It decrypts the questions, and is the key for the rows' digests. */
  readonly secret: QuestionSecret;
  /** Includes the polls for activity. */
  readonly queriesPerMinute: number;
  /** Each question is repeated this often even without activity, as far as a tenth of the rate allows. */
  readonly recheckMs: number;
  readonly monotonicMs: () => number;
  readonly sleep: (delayMs: number, signal: AbortSignal) => Promise<void>;
  readonly logger: { warn(details: object, message: string): void };
}

/** One repetition of a question, from its query until its answer is stored. */
interface Attempt {
  readonly question: TrackedQuestion;
  readonly lane: Lane;
  /** These are read before the query, so that the answer is at least this recent and never replaces a newer one. */
  readonly stored: StoredAnswer | undefined;
  readonly asOfMs: number;
  readonly causes: Set<string>;
  readonly earlier: Map<string, NodeRuns[]>;
  readonly wasSlow: boolean;
  sentAtMs?: number;
  /** Settles when there is an `outcome`. */
  answered: Promise<void>;
  outcome?: QueryOutcome;
  /** Present while it waits for a poll: the nodes whose rows have changed. */
  changedNodes?: readonly string[];
}

const runParts = ['facts', 'catalog', 'report'] as const;
const tickMs = 100;
const outagePauseMs = 3000;
const failedRecheckMs = 30_000;
/** After a quiet time, this much of the rate can be used at once. */
const burstMs = 1000;
const rechecksShare = 0.1;
const queriesAtOnceMax = 4;
const behindMsMin = 5000;
const behindOnlyMax = 100;
/** Allows for the difference between the servers' clock and PuppetDB's. */
const clockSlackMs = 60_000;
const wrongSecretProblem =
  "the PuppetDB service cannot decrypt it: its --reruns-secret must be the compiler's secret";

/** The error's message without PuppetDB's response, which could reveal the query. */
const messageWithoutResponse = ({ message }: PuppetDbError): string =>
  message.replace(/(\(HTTP status \d+\)).*/s, '$1');

const laneOf = ({ query, analysis }: TrackedQuestion): Lane => {
  if (query?.type !== undefined) return 'collection';
  return analysis?.isOpaque === false ? 'query' : 'doubtful';
};

export class QuestionService {
  readonly #options: QuestionServiceOptions;
  readonly #mirror: QuestionMirror;
  readonly #queue: QuestionQueue<TrackedQuestion>;
  readonly #filter = new QuestionFilter<TrackedQuestion>((question, node) =>
    this.#mayHaveRows(question, node),
  );
  readonly #activity: ActivityPoll<TrackedQuestion>;
  readonly #environments = new UsualEnvironments();
  readonly #producers: Producers;
  readonly #health: HealthReporter;
  readonly #attempts = new Map<TrackedQuestion, Attempt>();
  /** The queries in PQL that PuppetDB has yet to parse. */
  readonly #unparsed = new Set<TrackedQuestion>();
  /** The value of `rerunPuppetDbNodesKey` as this service sees it, and the last revision of the stored one that it has checked. */
  #nodesRecord: { text?: string; revision?: number | undefined } = {};
  /** Why the last poll failed. */
  #problem: string | undefined;
  /** When the poll after the last successful one was due. Undefined before the first. */
  #pollDueAtMs: number | undefined;
  #nextPollAtMs = 0;
  #pollCost: PollCost = { queries: 0, puppetDbMs: 0 };
  #nextSendAtMs: number;
  #tick: Promise<void> | undefined;

  constructor(options: QuestionServiceOptions) {
    const { secret, monotonicMs, queriesPerMinute } = options;
    this.#options = options;
    this.#nextSendAtMs = monotonicMs();
    this.#queue = new QuestionQueue(monotonicMs, 60_000 / queriesPerMinute / rechecksShare);
    this.#activity = new ActivityPoll(this.#sendForPoll, this.#filter, monotonicMs);
    const { nodes, departures } = this.#activity;
    this.#producers = { nodes, departures, isUsual: (node, name) => this.#environments.isUsual(node, name) };
    this.#health = new HealthReporter(options);
    this.#mirror = new QuestionMirror(secret, {
      changed: (question, isNew) => this.#enqueueIfNeeded(question, isNew),
      removed: (question) => {
        this.#queue.remove(question);
        this.#filter.remove(question);
        this.#unparsed.delete(question);
      },
      recordChanged: (key) => {
        const record = key === rerunServicesKey ? this.#mirror.records.get(key) : undefined;
        if (record !== undefined) this.#health.hear(record.value);
      },
    });
  }

  /** Runs until the signal aborts. Rejects if the servers refuse what it needs. */
  async run(signal: AbortSignal): Promise<void> {
    const failed = new AbortController();
    const stop = AbortSignal.any([signal, failed.signal]);
    try {
      await Promise.all([
        this.#mirror.follow(this.#options.client, stop),
        this.#repeat(() => this.#work(stop), stop),
        this.#repeat(() => this.#parseNext(stop), stop),
        this.#repeat(() => this.#reportHealth(stop), stop),
      ]);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      failed.abort();
    }
  }

  async #repeat(step: () => Promise<void>, signal: AbortSignal): Promise<never> {
    for (;;) {
      signal.throwIfAborted();
      try {
        await step();
      } catch (error) {
        // Continue after a transient error of the store, or a write that lost against another service.
        if (!isHarmless(error)) throw error;
        await this.#options.sleep(
          hasErrorCode(error, 'PRECONDITION_FAILED') ? tickMs : outagePauseMs,
          signal,
        );
      }
    }
  }

  /** One timer serves all waits, so that those which end early leave none behind. */
  #nextTick(signal: AbortSignal): Promise<void> {
    this.#tick ??= this.#options.sleep(tickMs, signal).finally(() => (this.#tick = undefined));
    return this.#tick;
  }

  #enqueueIfNeeded(question: TrackedQuestion, isNew: boolean): void {
    const answer = this.#mirror.answers.get(question.id)?.answer;
    const query = question.query?.query;
    if (isNew && typeof query === 'string') this.#unparsed.add(question);
    else if (isNew && query !== undefined) this.#register(question, query);
    if (isNew || (answer === undefined && !this.#attempts.has(question)))
      this.#queue.add(question, 'first', { isOutdated: answer !== undefined });
    const answeredAtMs = Math.max(answer?.asOfMs ?? 0, this.#attempts.get(question)?.asOfMs ?? 0);
    if (answeredAtMs < question.afterMs) this.#queue.add(question, 'requested', { isOutdated: false });
  }

  /** `parsed`: the query as an array, or in PQL if PuppetDB has failed to parse it. */
  #register(question: TrackedQuestion, parsed: unknown): void {
    const extended = withCertname(question.query?.query, parsed);
    if (extended !== undefined)
      question.query = { ...question.query, query: extended.query, hasAddedNames: true };
    const analysis = analyse(extended?.parsed ?? parsed);
    question.analysis = analysis;
    if (this.#mirror.questions.get(question.id) === question) this.#filter.add(question, analysis);
  }

  #mayHaveRows(question: TrackedQuestion, node: string): boolean {
    if (this.#attempts.has(question)) return true;
    const sources = this.#mirror.answers.get(question.id)?.answer?.sources ?? [];
    return (
      question.rows?.some((row) => row.node === node) ??
      sources.some(({ name }) => name === node || name === '')
    );
  }

  /** Parses ahead of the queue, so that after a restart a changed question can overtake those that only await their first check. */
  async #parseNext(signal: AbortSignal): Promise<void> {
    const [question] = this.#unparsed;
    if (question === undefined || this.#problem !== undefined) return this.#nextTick(signal);
    this.#unparsed.delete(question);
    if (!this.#attempts.has(question)) await this.#parse(question, signal);
  }

  /** A query that PuppetDB fails to parse is opaque, until it is parsed at its next repetition. */
  async #parse(question: TrackedQuestion, signal: AbortSignal): Promise<void> {
    const query = question.query?.query;
    const isParsed = (): boolean => question.isParsed === true;
    if (typeof query !== 'string' || isParsed()) return;
    try {
      const parsed = await this.#options.send({ kind: 'parse', query }, signal);
      if (!isParsed()) this.#register(question, parsed);
      question.isParsed = true;
    } catch (error) {
      if (!(error instanceof PuppetDbError)) throw error;
      if (question.analysis === undefined) this.#register(question, query);
    }
  }

  async #work(signal: AbortSignal): Promise<void> {
    const { monotonicMs } = this.#options;
    if (!this.#mirror.isCaughtUp) return this.#nextTick(signal);
    await this.#finishUnchanged(signal);
    const attempts = [...this.#attempts.values()];
    const open = attempts.filter(({ outcome }) => outcome === undefined);
    const isSlow = ({ wasSlow, sentAtMs = Infinity }: Attempt): boolean =>
      wasSlow || monotonicMs() > sentAtMs + slowMs;
    const isFree = open.every(isSlow);
    const mayAsk = this.#problem === undefined && this.#pollDueAtMs !== undefined;
    const next =
      mayAsk && isFree && open.length < queriesAtOnceMax ? this.#queue.peek(open.length === 0) : undefined;
    // With nothing else to do, an answer need not wait for the regular poll.
    const isPollEarly =
      mayAsk && isFree && next === undefined && attempts.some(({ changedNodes }) => changedNodes);
    if (monotonicMs() >= this.#nextPollAtMs || isPollEarly) await this.#poll(signal);
    else if (next !== undefined) await this.#start(next, signal);
    else if (open.length > 0 || attempts.every(({ changedNodes }) => changedNodes))
      await Promise.race([this.#nextTick(signal), ...open.map(({ answered }) => answered)]);
  }

  async #start(
    next: NonNullable<ReturnType<QuestionQueue<TrackedQuestion>['peek']>>,
    signal: AbortSignal,
  ): Promise<void> {
    const { question, lane, isSlow } = next;
    const stored = this.#mirror.answers.get(question.id);
    const clusterMs = await this.#options.client.clock({ signal });
    // The new answer must satisfy the request, and be dated later than the stored one.
    const asOfMs = Math.max(clusterMs, question.afterMs, (stored?.answer?.asOfMs ?? 0) + 1);
    const { causes } = question;
    const attempt: Attempt = {
      question,
      lane,
      stored,
      asOfMs,
      causes,
      earlier: new Map(),
      wasSlow: isSlow,
      answered: Promise.resolve(),
    };
    question.causes = new Set();
    this.#queue.take(question, lane);
    this.#attempts.set(question, attempt);
    attempt.answered = this.#ask(attempt, signal).then((outcome) => void (attempt.outcome = outcome));
    // The main loop gets the error when it next waits for this attempt.
    attempt.answered.catch(() => undefined);
  }

  async #ask(attempt: Attempt, signal: AbortSignal): Promise<QueryOutcome> {
    const { send, secret, monotonicMs } = this.#options;
    const { question } = attempt;
    await this.#parse(question, signal);
    const { id, query } = question;
    if (query === undefined) return { kind: 'failed', problem: wrongSecretProblem };
    await this.#awaitRate(signal);
    const sentAtMs = monotonicMs();
    attempt.sentAtMs = sentAtMs;
    try {
      const response = await send({ kind: 'question', query: query.query }, signal).finally(() =>
        this.#queue.noteCost(question, monotonicMs() - sentAtMs),
      );
      const rows = answerRows(query, response, (row) => secret.rowDigest(id, row));
      return {
        kind: 'rows',
        query,
        rows,
        types: [...(question.analysis?.types ?? []), ...typesInResponse(response)],
      };
    } catch (error) {
      if (!(error instanceof PuppetDbError)) throw error;
      return { kind: 'failed', problem: messageWithoutResponse(error) };
    }
  }

  /** Finishes the attempts that need no poll. A failed one does, because only a poll shows whether PuppetDB as a whole is down. */
  async #finishUnchanged(signal: AbortSignal): Promise<void> {
    for (const attempt of this.#attempts.values()) {
      const { question, outcome, stored, asOfMs } = attempt;
      if (outcome === undefined || attempt.changedNodes !== undefined) continue;
      const { sources } = answerFrom(outcome, question, stored?.answer, { asOfMs });
      const hasFailed = outcome.kind === 'failed' && question.query !== undefined;
      const hasChanged = sources !== stored?.answer?.sources && sources.length > 0;
      if (hasFailed || hasChanged || this.#hasOutdatedMarks(question, stored, asOfMs))
        attempt.changedNodes = sources.filter(({ atMs }) => atMs === asOfMs).map(({ name }) => name);
      else await this.#finish(attempt, { isAfterPoll: false }, signal);
    }
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { monotonicMs, queriesPerMinute, logger } = this.#options;
    const startMs = monotonicMs();
    this.#pollCost = { queries: 0, puppetDbMs: 0 };
    const waiting = [...this.#attempts.values()].filter(({ changedNodes }) => changedNodes !== undefined);
    try {
      const nowMs = await this.#followNodes(waiting, signal);
      this.#problem = undefined;
      this.#nextPollAtMs =
        startMs + pollIntervalMs(monotonicMs() - startMs, this.#pollCost, queriesPerMinute);
      this.#pollDueAtMs = this.#nextPollAtMs;
      await Promise.all(waiting.map((attempt) => this.#finish(attempt, { isAfterPoll: true }, signal)));
      this.#queue.addDueRechecks();
      this.#enqueueOutdatedMarks(nowMs);
      await this.#activity.sweep(signal);
    } catch (error) {
      if (!(error instanceof PuppetDbError)) throw error;
      if (error.message !== this.#problem) logger.warn({}, error.message);
      this.#problem = error.message;
      this.#nextPollAtMs = monotonicMs() + outagePauseMs;
      for (const attempt of this.#attempts.values())
        if (attempt.outcome?.kind === 'failed') this.#putBack(attempt);
    }
  }

  /** Polls, and stores what must be known before any answer that reflects it. Returns the cluster time. */
  async #followNodes(waiting: readonly Attempt[], signal: AbortSignal): Promise<number> {
    const { client } = this.#options;
    const { records } = this.#mirror;
    const [storedNodes, storedEnvironments] = [
      records.get(rerunPuppetDbNodesKey),
      records.get(rerunEnvironmentsKey),
    ];
    const storedText = storedNodes && Buffer.from(storedNodes.value).toString();
    // A second service has stored a record of the nodes that differs from ours. Only a full listing shows which is right.
    const isDisputed =
      storedNodes?.revision !== this.#nodesRecord.revision && storedText !== this.#nodesRecord.text;
    const thoroughness = isDisputed ? 'all' : waiting.length > 0 ? 'count' : 'usual';
    const nodes = [...new Set(waiting.flatMap(({ changedNodes = [] }) => changedNodes))];
    const [isFirst, nowMs] = [this.#activity.inactive === undefined, await client.clock({ signal })];
    const activity = await this.#activity.poll({ thoroughness, nodes }, nowMs, signal);
    this.#enqueueAffected(activity);

    this.#nodesRecord.revision = storedNodes?.revision;
    this.#environments.load(storedEnvironments);
    if (isFirst) this.#environments.noteAll(this.#activity.nodes.keys());
    if (activity.isCounted) {
      const record = nodesRecord(this.#activity.nodes.size, this.#activity.inactive ?? []);
      this.#nodesRecord.text = JSON.stringify(record);
      if (this.#nodesRecord.text !== storedText)
        await client.batch([recordWrite(rerunPuppetDbNodesKey, record, storedNodes?.revision)], { signal });
    }
    const save = (record: object): Promise<unknown> =>
      client.batch([recordWrite(rerunEnvironmentsKey, record, storedEnvironments?.revision)], { signal });
    await this.#environments.update(this.#activity.nodes, { send: this.#sendForPoll, save }, signal);
    return nowMs;
  }

  #enqueueAffected({ changes, hasInactiveChanged }: Activity<TrackedQuestion>): void {
    for (const { node, before, affected } of changes) {
      this.#environments.noteChange(node);
      const wasUsual = (environment: string): boolean => this.#environments.isUsual(node, environment);
      for (const { earlier, question } of this.#attempts.values()) {
        // This is judged before the change can move the node to another environment.
        const wasTrial = before && trialOf(before, question.analysis?.parts ?? runParts, wasUsual);
        earlier.set(node, [...(earlier.get(node) ?? []), ...(wasTrial ? [before] : [])]);
      }
      for (const [question, likelihood] of affected) {
        question.causes.add(node);
        this.#attempts.get(question)?.causes.add(node);
        this.#queue.add(question, likelihood === 'likely' ? laneOf(question) : 'doubtful', {
          isOutdated: true,
        });
      }
    }
    if (hasInactiveChanged)
      for (const question of this.#filter.seeingInactiveNodes())
        this.#queue.add(question, 'doubtful', { isOutdated: true });
  }

  #enqueueOutdatedMarks(nowMs: number): void {
    const { withMarks, questions, answers } = this.#mirror;
    for (const id of withMarks) {
      const question = questions.get(id);
      if (question === undefined || this.#attempts.has(question)) continue;
      if (this.#hasOutdatedMarks(question, answers.get(id), nowMs))
        this.#queue.add(question, laneOf(question), { isOutdated: false });
    }
  }

  /** Whether a producer has moved on since a `trial` or `run` was stored. */
  #hasOutdatedMarks({ analysis }: TrackedQuestion, stored: StoredAnswer | undefined, nowMs: number): boolean {
    if (analysis === undefined || stored === undefined || stored.marked.length === 0) return false;
    const context = {
      analysis,
      nowMs,
      causes: new Set<string>(),
      earlier: new Map(),
      knownUntilMs: 0,
      isFirstAnswer: false,
    };
    return (
      stored.answer?.problem === undefined &&
      stored.marked.some((source) => {
        const run = producerRunOf(this.#producers, context, {
          name: source.name,
          stored: source,
          hasChanged: false,
        });
        return withProducerRun(source, run) !== source;
      })
    );
  }

  /** Stores the answer if it has changed or a newer one was requested. */
  async #finish(
    attempt: Attempt,
    { isAfterPoll }: { readonly isAfterPoll: boolean },
    signal: AbortSignal,
  ): Promise<void> {
    const { client, logger, recheckMs } = this.#options;
    const { question, outcome, asOfMs, causes, earlier, changedNodes = [] } = attempt;
    const { id, label, analysis } = question;
    const stored = attempt.stored?.answer;
    if (outcome === undefined || this.#mirror.questions.get(id) !== question)
      return void this.#attempts.delete(question);
    const knownUntilMs = (stored?.asOfMs ?? question.storedAtMs) - clockSlackMs;
    // A question that has only ever failed has a stored answer, but no types.
    const isFirstAnswer =
      stored === undefined ||
      (stored.problem !== undefined && (stored.types ?? stored.sources[0]) === undefined);
    const context: AnswerContext | undefined =
      analysis && isAfterPoll
        ? { analysis, nowMs: asOfMs, causes, earlier, knownUntilMs, isFirstAnswer }
        : undefined;
    const answer = answerFrom(outcome, question, stored, {
      asOfMs,
      ...(context && {
        runOf: (name, old, hasChanged) =>
          producerRunOf(this.#producers, context, { name, stored: old, hasChanged }),
      }),
    });
    const { problem } = answer;
    if (problem !== undefined && problem !== stored?.problem)
      logger.warn({}, `${label} cannot be checked: ${problem}`);
    const hasChanged = stored === undefined || !isSameAnswer(answer, stored);
    const mayBeReplaced = question.replaced !== undefined && question.replaced.stored === attempt.stored;
    question.replaced = undefined;
    if (hasChanged || mayBeReplaced || stored.asOfMs < question.afterMs) {
      question.replaced = { stored: attempt.stored };
      try {
        await client.batch([recordWrite(rerunAnswerKey(id), answer, attempt.stored?.revision)], { signal });
      } catch (error) {
        this.#putBack(attempt);
        if (isHarmless(error)) return this.#nextTick(signal);
        throw error;
      }
    }
    if (outcome.kind === 'rows') question.rows = outcome.rows;
    else for (const node of causes) question.causes.add(node);
    this.#attempts.delete(question);
    this.#queue.finish(question, {
      hasChanged,
      recheckMs: problem === undefined ? recheckMs : Math.min(recheckMs, failedRecheckMs),
    });
    // The rows may show a state that no poll has seen, and that the node has left again.
    if (changedNodes.some((node) => earlier.has(node)))
      this.#queue.add(question, laneOf(question), { isOutdated: true });
  }

  #putBack({ question, lane, causes }: Attempt): void {
    this.#attempts.delete(question);
    for (const node of causes) question.causes.add(node);
    this.#queue.putBack(question, lane);
  }

  readonly #sendForPoll: SendRequest = async (request, signal) => {
    const { send, monotonicMs } = this.#options;
    if (request.kind === 'time') return send(request, signal);
    await this.#awaitRate(signal);
    const sentAtMs = monotonicMs();
    const response = await send(request, signal);
    this.#pollCost.queries += 1;
    this.#pollCost.puppetDbMs += monotonicMs() - sentAtMs;
    return response;
  };

  async #awaitRate(signal: AbortSignal): Promise<void> {
    const { monotonicMs, sleep, queriesPerMinute } = this.#options;
    const sendAtMs = Math.max(this.#nextSendAtMs, monotonicMs() - burstMs);
    this.#nextSendAtMs = sendAtMs + 60_000 / queriesPerMinute;
    if (sendAtMs > monotonicMs()) await sleep(Math.ceil(sendAtMs - monotonicMs()), signal);
  }

  async #reportHealth(signal: AbortSignal): Promise<void> {
    const health = this.#presentHealth();
    const lacks = withheldEvidence(this.#activity.nodes);
    if (health !== undefined)
      await this.#health.report({ ...health, ...(lacks.length > 0 && { lacks }) }, signal);
    await this.#options.sleep(5 * tickMs, signal);
  }

  /** Undefined until the first poll has ended. */
  #presentHealth(): Health | undefined {
    if (this.#problem !== undefined) return { problem: this.#problem };
    if (this.#pollDueAtMs === undefined) return undefined;
    const pollDelayMs = this.#options.monotonicMs() - this.#pollDueAtMs;
    const overdue = this.#queue.overdue(behindMsMin);
    const behindMs = Math.round(
      [...overdue.values()].reduce((one, other) => Math.max(one, other), pollDelayMs),
    );
    if (behindMs <= behindMsMin) return {};
    if (pollDelayMs > behindMsMin || overdue.size > behindOnlyMax) return { behindMs };
    return { behindMs, behindOnly: [...overdue.keys()].map(({ id }) => id) };
  }
}
