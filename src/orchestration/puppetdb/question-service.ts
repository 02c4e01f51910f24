/**
 * Keeps the answers to questions up to date, so that the orchestrator can tell which nodes must run Puppet again.
 *
 * A question is something that a catalog compilation asked PuppetDB: a collection of exported resources, or a free
 * query. Its stored answer has one digest per contributing node (`sources`).
 *
 * Two loops run: `#mirrorStore` copies the questions and answers from the store. `#answerQuestions` polls PuppetDB for activity, queues the
 * affected questions, and asks them again, one at a time within a rate limit. Writes are conditional, so two services can run side by side.
 */
import { resolveOperation, type Client } from '../../client/index.ts';
import { hasErrorCode, limits, type Change } from '../../protocol/index.ts';
import {
  rerunAnswerKey,
  parseRerunKey,
  rerunQuestionKey,
  rerunServiceKey,
} from '../../protocol/keys/index.ts';
import { recordContentType } from '../plans/index.ts';
import {
  nextAnswer,
  readAnswer,
  readQuestion,
  recordWrite,
  type Answer,
  type AnswerRow,
} from '../reruns/index.ts';
import { ActivityPoll, type Activity } from './activity.ts';
import { PuppetDbError } from './connection.ts';
import { answerRows, queryOfQuestion, type QuestionQuery, type SendQuery } from './question-queries.ts';
import type { QuestionSecret } from './question-secret.ts';
import { isHarmless } from './store-writes.ts';

export interface QuestionServiceOptions {
  readonly client: Pick<Client, 'subscribe' | 'batch' | 'clock'>;
  readonly send: SendQuery;
  /** Shared with the Puppet servers that compile. It decrypts the questions, and is the key for the rows' digests. */
  readonly secret: QuestionSecret;
  /** Includes the polls for activity. */
  readonly queriesPerMinute: number;
  /** Each question is repeated this often even without activity. */
  readonly recheckMs: number;
  readonly monotonicMs: () => number;
  readonly sleep: (delayMs: number, signal: AbortSignal) => Promise<void>;
  readonly logger: { warn(details: object, message: string): void };
}

/** A question, and when to ask it again. */
interface TrackedQuestion {
  readonly id: string;
  readonly label: string;
  /** Undefined if the question cannot be decrypted. */
  readonly query: QuestionQuery | undefined;
  /** The stored answer is too old unless it dates from this cluster time or later. */
  afterMs: number;
  /** When the periodic recheck is due, by the monotonic clock. */
  recheckAtMs: number;
  /** The rows of a collection's previous answer. */
  rows?: readonly AnswerRow[];
}

type QueryOutcome =
  | { readonly kind: 'rows'; readonly rows: readonly AnswerRow[] }
  | { readonly kind: 'failed'; readonly problem: string };

const pollMsMin = 1000;
/** A poll sends up to three queries. One poll for every six queries of the rate limit leaves at least half of them for questions. */
const queriesBetweenPolls = 6;
const idleMs = 100;
const outagePauseMs = 3000;
const failedRecheckMs = 30_000;
const healthIntervalMs = 30_000;
const healthTtlMs = 4 * healthIntervalMs;
const answerBytesMax = limits.valueBytesMax - 1024;
const wrongSecretProblem =
  "the PuppetDB service cannot decrypt it: its --reruns-secret must be the compiler's secret";

/** The error's message without PuppetDB's response, which could reveal the query. */
const messageWithoutResponse = ({ message }: PuppetDbError): string =>
  message.replace(/(\(HTTP status \d+\)).*/s, '$1');

/** The resource type that a collection asks for. Undefined for any other question. */
const collectedTypeOf = ({ query }: TrackedQuestion): string | undefined => query?.type;

/** Whether exports of the collected type have changed, or a node in the previous answer may have withdrawn its exports. */
const affectsCollection = (
  { types, nodes }: Activity,
  type: string,
  previousRows: readonly AnswerRow[],
): boolean => {
  if (types === 'all' || types.has(type)) return true;
  return nodes.size > 0 && previousRows.some(({ node }) => nodes.has(node));
};

/** The answer that follows the stored one. If nothing has changed or there is a problem, its `sources` is the stored array itself. */
const answerFrom = (
  outcome: QueryOutcome,
  question: TrackedQuestion,
  stored: Answer | undefined,
  asOfMs: number,
): Answer => {
  const isCollection = collectedTypeOf(question) !== undefined;
  const failure = (problem: string): Answer => ({
    asOfMs,
    isCollection,
    sources: stored?.sources ?? [],
    problem,
  });
  if (outcome.kind === 'failed') return failure(outcome.problem);
  const answer = nextAnswer(stored, { asOfMs, isCollection, rows: outcome.rows, earlierRows: question.rows });
  const hasChanged = answer.sources !== stored?.sources;
  if (hasChanged && Buffer.byteLength(JSON.stringify(answer)) > answerBytesMax)
    return failure('its answer comes from more nodes than can be stored');
  return answer;
};

export class QuestionService {
  readonly #options: QuestionServiceOptions;
  readonly #activity = new ActivityPoll((query, signal) => this.#send(query, signal));
  readonly #questions = new Map<string, TrackedQuestion>();
  readonly #answers = new Map<string, { readonly revision: number; readonly answer: Answer | undefined }>();
  /** The questions that are due. The queues are served in rotation, because on a busy site `affectedQueries` is never empty. */
  readonly #queues = {
    /** The stored answer is missing or too old, or the last attempt failed. */
    requested: new Set<TrackedQuestion>(),
    /** These two hold the questions that activity in PuppetDB may have affected. */
    affectedCollections: new Set<TrackedQuestion>(),
    affectedQueries: new Set<TrackedQuestion>(),
    periodic: new Set<TrackedQuestion>(),
  };
  /** The same queues, with the one that was served longest ago first. */
  #rotation = Object.values(this.#queues);
  #isCaughtUp = false;
  #nextSendAtMs = 0;
  #nextPollAtMs = 0;
  #health: { readonly problem: string | undefined; readonly renewAtMs: number } = {
    problem: undefined,
    renewAtMs: 0,
  };

  constructor(options: QuestionServiceOptions) {
    this.#options = options;
  }

  /** Runs until the signal aborts. Rejects if the servers refuse what it needs. */
  async run(signal: AbortSignal): Promise<void> {
    const failed = new AbortController();
    const stopSignal = AbortSignal.any([signal, failed.signal]);
    try {
      await Promise.all([this.#mirrorStore(stopSignal), this.#answerQuestions(stopSignal)]);
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      failed.abort();
    }
  }

  async #mirrorStore(signal: AbortSignal): Promise<void> {
    for await (const event of this.#options.client.subscribe([rerunQuestionKey('*'), rerunAnswerKey('*')], {
      signal,
    })) {
      if (event.kind === 'future' || event.kind === 'deleted') this.#applyChange(event);
      else if (event.kind === 'caught_up') this.#isCaughtUp = true;
      else if (event.kind === 'reset') {
        this.#isCaughtUp = false;
        this.#questions.clear();
        this.#answers.clear();
        for (const queue of this.#rotation) queue.clear();
      }
    }
  }

  #applyChange(change: Change): void {
    const parsedKey = parseRerunKey(change.key);
    if (parsedKey?.kind !== 'question' && parsedKey?.kind !== 'answer') return;
    const { id } = parsedKey;
    if (parsedKey.kind === 'answer') {
      this.#applyAnswerChange(id, change);
    } else {
      this.#applyQuestionChange(id, change);
    }
  }

  #applyAnswerChange(id: string, change: Change): void {
    if (change.kind === 'deleted') this.#answers.delete(id);
    else {
      const parsed = readAnswer(change.future.value);
      this.#answers.set(id, { revision: change.revision, answer: parsed.ok ? parsed.value : undefined });
    }
    this.#enqueueIfOutdated(id);
  }

  #applyQuestionChange(id: string, change: Change): void {
    if (change.kind === 'deleted') {
      this.#questions.delete(id);
      return;
    }
    const parsed = readQuestion(change.future.value);
    if (!parsed.ok) return;
    const { label, encrypted, afterMs } = parsed.value;
    const text = this.#options.secret.decrypt(id, encrypted);
    const query = text === undefined ? undefined : queryOfQuestion(text);
    const existing = this.#questions.get(id);
    if (existing === undefined) this.#questions.set(id, { id, label, query, afterMs, recheckAtMs: 0 });
    else existing.afterMs = afterMs;
    this.#enqueueIfOutdated(id);
  }

  /** Queues the question if its answer is missing or too old. */
  #enqueueIfOutdated(id: string): void {
    const question = this.#questions.get(id);
    const answeredAtMs = this.#answers.get(id)?.answer?.asOfMs ?? -1;
    if (question !== undefined && answeredAtMs < question.afterMs) this.#queues.requested.add(question);
  }

  async #answerQuestions(signal: AbortSignal): Promise<never> {
    const { sleep } = this.#options;
    for (;;) {
      try {
        // Undefined while PuppetDB works.
        const outageMessage = await this.#answerNextQuestion(signal).catch((error: unknown) => {
          if (error instanceof PuppetDbError) return error.message;
          throw error;
        });
        await this.#reportHealth(outageMessage, signal);
        if (outageMessage !== undefined) await sleep(outagePauseMs, signal);
      } catch (error) {
        // Continue after a transient error of the store, or a write that lost against another service.
        if (!isHarmless(error)) throw error;
        await sleep(hasErrorCode(error, 'PRECONDITION_FAILED') ? idleMs : outagePauseMs, signal);
      }
    }
  }

  /** Polls if that is due, and repeats one queued question, unless it has been deleted meanwhile. */
  async #answerNextQuestion(signal: AbortSignal): Promise<undefined> {
    const { monotonicMs, sleep } = this.#options;
    if (this.#isCaughtUp && this.#questions.size > 0 && monotonicMs() >= this.#nextPollAtMs)
      await this.#poll(signal);
    const question = this.#isCaughtUp ? this.#dequeue() : undefined;
    if (question === undefined) await sleep(idleMs, signal);
    else if (this.#questions.get(question.id) === question)
      await this.#askAgain(question, signal).catch((error: unknown) => {
        this.#queues.requested.add(question);
        throw error;
      });
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { monotonicMs, queriesPerMinute } = this.#options;
    const startMs = monotonicMs();
    this.#enqueueDueQuestions(await this.#activity.poll(signal));
    // A slow poll must leave time for the questions.
    const intervalMs = Math.max(
      pollMsMin,
      (queriesBetweenPolls * 60_000) / queriesPerMinute,
      2 * (monotonicMs() - startMs),
    );
    this.#nextPollAtMs = startMs + intervalMs;
  }

  /** Queues the questions that the activity may have affected, and those whose periodic recheck is due. */
  #enqueueDueQuestions(activity: Activity): void {
    const { affectedCollections, affectedQueries, periodic } = this.#queues;
    const nowMs = this.#options.monotonicMs();
    for (const question of this.#questions.values()) {
      if (question.recheckAtMs <= nowMs) periodic.add(question);
      if (!activity.hasActivity || question.query === undefined) continue;
      const type = collectedTypeOf(question);
      // Any activity can change the answer to a free query.
      if (type === undefined) affectedQueries.add(question);
      else if (affectsCollection(activity, type, question.rows ?? [])) affectedCollections.add(question);
    }
  }

  /** Takes a question from the next queue that has one, and removes it from the other queues too. */
  #dequeue(): TrackedQuestion | undefined {
    const queue = this.#rotation.find(({ size }) => size > 0);
    const [question] = queue ?? [];
    if (queue === undefined || question === undefined) return undefined;
    this.#rotation = [...this.#rotation.filter((other) => other !== queue), queue];
    for (const each of this.#rotation) each.delete(question);
    return question;
  }

  /** Sends the question's query, and stores the answer if it has changed or a newer one was requested. */
  async #askAgain(question: TrackedQuestion, signal: AbortSignal): Promise<void> {
    const { client, logger, monotonicMs, recheckMs } = this.#options;
    const { id, label, afterMs } = question;
    // Read the revision and the time before the query, so that the answer is at least this recent and never replaces a newer one.
    const { revision, answer: stored } = this.#answers.get(id) ?? {};
    const clusterMs = await client.clock({ signal });
    // The new answer must satisfy the request, and be dated later than the stored one.
    const asOfMs = Math.max(clusterMs, afterMs, (stored?.asOfMs ?? 0) + 1);
    const outcome = await this.#sendQuestion(question, signal);
    const answer = answerFrom(outcome, question, stored, asOfMs);
    const { sources, problem } = answer;
    if (problem !== undefined && problem !== stored?.problem)
      logger.warn({}, `${label} cannot be checked: ${problem}`);
    if (sources !== stored?.sources || problem !== stored.problem || stored.asOfMs < afterMs)
      await client.batch([recordWrite(rerunAnswerKey(id), answer, revision)], { signal });
    if (answer.isCollection && outcome.kind === 'rows') question.rows = outcome.rows;
    const delayMs = problem === undefined ? recheckMs : Math.min(recheckMs, failedRecheckMs);
    question.recheckAtMs = monotonicMs() + delayMs;
  }

  /** Returns `failed` if only this question fails, and rejects if PuppetDB is down. */
  async #sendQuestion({ id, query }: TrackedQuestion, signal: AbortSignal): Promise<QueryOutcome> {
    if (query === undefined) return { kind: 'failed', problem: wrongSecretProblem };
    try {
      const response = await this.#send(query.query, signal);
      const rows = answerRows(query, response, (row) => this.#options.secret.rowDigest(id, row));
      return { kind: 'rows', rows };
    } catch (error) {
      if (!(error instanceof PuppetDbError)) throw error;
      // This poll throws if PuppetDB as a whole is down.
      await this.#poll(signal);
      return { kind: 'failed', problem: messageWithoutResponse(error) };
    }
  }

  async #send(query: unknown, signal: AbortSignal): Promise<unknown> {
    const { monotonicMs, sleep, send, queriesPerMinute } = this.#options;
    const waitMs = this.#nextSendAtMs - monotonicMs();
    if (waitMs > 0) await sleep(Math.ceil(waitMs), signal);
    this.#nextSendAtMs = monotonicMs() + 60_000 / queriesPerMinute;
    return send(query, signal);
  }

  /** Publishes that this service is alive, with PuppetDB's problem if there is one. The value expires if the service stops. */
  async #reportHealth(problem: string | undefined, signal: AbortSignal): Promise<void> {
    const { client, logger, monotonicMs } = this.#options;
    const isNew = problem !== this.#health.problem;
    if (!isNew && monotonicMs() < this.#health.renewAtMs) return;
    if (isNew && problem !== undefined) logger.warn({}, problem);
    // The time makes each value differ, which renews the TTL.
    const value = JSON.stringify({ atMs: await client.clock({ signal }), problem });
    const options = { contentType: recordContentType, supersede: true, ttlMs: healthTtlMs };
    await client.batch([resolveOperation(rerunServiceKey, value, options)], { signal });
    this.#health = { problem, renewAtMs: monotonicMs() + healthIntervalMs };
  }
}
