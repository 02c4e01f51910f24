/**
 * Answers the requests for published plans, one at a time, and deletes old answers.
 *
 * A user writes a request to `plans/PLAN/requests/REALM/NAME/ID`; `part` is that key, parsed. The request is open until this job overwrites
 * it with the answer. A requester who has more than `requestsMax` such keys for one plan is over the limit, and is refused.
 *
 * The ID can come from the requester's idempotency key. If such a request is accepted, its answer is kept for a day, so that repeating the
 * request starts no second run.
 */
import { noBytes } from '../../../lib/values/index.ts';
import type { Change } from '../../../protocol/index.ts';
import { acceptedContentType, parseRequestKey, requestsPattern } from '../../../protocol/keys/index.ts';
import { deleteIfUnchanged } from '../../../protocol/waiting/index.ts';
import { isOpenRequest, idempotentRequestPrefix, requestValidMs } from '../../plans/model/index.ts';
import { readPlanRequest } from '../../plans/records/index.ts';
import { refused } from '../../schedules/index.ts';
import { inBatches } from '../runtime/batches.ts';
import { Signal, sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { Job, JobContext } from '../runtime/job.ts';
import { actorOf } from '../runtime/rights.ts';
import { decideRequest, type RequestDecision } from './request-decision.ts';
import { writeAnswer, writeRequestKeys, type StoredRequest } from './request-writes.ts';

const idempotencyKeyKeptMs = 24 * 3600 * 1000;
/** How long refusals, and answers without an idempotency key, are kept. */
const answerKeptMs = 10 * 60_000;
/** How long those answers are kept while the requester is over the limit: just long enough to be read. */
const keptOverLimitMs = 10_000;
const cleanEachMs = 60_000;
/** The cleanup interval while a requester is over the limit. */
const cleanSoonMs = 1000;
/** After a conflict or a transient failure. */
const retryMs = 200;
/** Each decision is followed by a pause this many times as long, to leave the thread to the plan runs. */
const pauseFactor = 4;

interface Entry extends StoredRequest {
  /** The job is done with the request: it is answered, or neither its requester nor the publisher has permission to write the answer. */
  isHandled: boolean;
}

/** The requests of one requester for one plan, by key. */
type Inbox = Map<string, Entry>;

const oldestFirst = (entries: Iterable<Entry>): readonly Entry[] =>
  [...entries].sort((one, other) => one.future.revision - other.future.revision);

const isAcceptedWithIdempotencyKey = ({ future, part }: Entry): boolean =>
  future.contentType === acceptedContentType && part.id.startsWith(idempotentRequestPrefix);

export class RequestsJob implements Job {
  readonly patterns = [requestsPattern];
  readonly #context: JobContext;
  readonly #inboxes = new Map<string, Inbox>();
  /** The inboxes with open requests. They are served round-robin, so that no requester can starve another. */
  readonly #inboxesToServe = new Set<Inbox>();
  readonly #limitExceeded = new Signal();
  #isCaughtUp = false;

  constructor(context: JobContext) {
    this.#context = context;
  }

  changed(changes: readonly Change[], caughtUp: boolean): void {
    const { driver } = this.#context;
    for (const change of changes) this.#apply(change);
    this.#isCaughtUp ||= caughtUp;
    if (this.#isCaughtUp) driver.spawnUnlessRunning('answer', this.#answerAll());
    driver.spawnUnlessRunning('clean', this.#cleanPeriodically());
    if (this.#isAnyInboxOverLimit()) this.#limitExceeded.notify();
  }

  #apply(change: Change): void {
    const part = parseRequestKey(change.key);
    if (part === undefined) return;
    const name = `${part.plan}/${part.realm}/${part.name}`;
    const inbox = this.#inboxes.get(name) ?? new Map<string, Entry>();
    this.#inboxes.set(name, inbox);
    if (change.kind === 'deleted') inbox.delete(change.key);
    else if (isOpenRequest(change.future)) {
      inbox.set(change.key, { future: change.future, part, isHandled: false });
      this.#inboxesToServe.add(inbox);
    } else {
      // The value is the answer, which need not stay in memory.
      const { value: _, ...withoutValue } = change.future;
      inbox.set(change.key, { future: withoutValue, part, isHandled: true });
    }
    if (inbox.size === 0) this.#inboxes.delete(name);
  }

  *#answerAll(): Coroutine {
    // The set serves as a queue, because the loop also visits inboxes that are added while it runs.
    for (const inbox of this.#inboxesToServe) {
      this.#inboxesToServe.delete(inbox);
      const [entry] = oldestFirst([...inbox.values()].filter(({ isHandled }) => !isHandled));
      if (entry === undefined) continue;
      // The inbox may have more open requests, so it returns to the back of the queue.
      this.#inboxesToServe.add(inbox);
      yield* this.#answer(entry, inbox);
    }
  }

  *#answer(entry: Entry, inbox: Inbox): Coroutine {
    const { store, monotonicMs } = this.#context;
    const nowMs = yield* store.clusterTimeMs();
    const startMs = monotonicMs();
    const decision = yield* this.#decide(entry, inbox, nowMs);
    const pauseMs = pauseFactor * (monotonicMs() - startMs);
    const outcome = yield* writeAnswer(this.#context, entry, decision);
    entry.isHandled = outcome === 'handled';
    yield* sleep(entry.isHandled ? pauseMs : Math.max(pauseMs, retryMs));
  }

  *#decide({ future, part }: Entry, inbox: Inbox, nowMs: number): Coroutine<RequestDecision> {
    const read = readPlanRequest(future.value ?? noBytes);
    if (!read.ok) return refused('invalid_request', read.problem);
    const request = read.value;
    // A request can state when it was made. That time applies only if it is earlier than the write.
    const statedAtMs = request.kind === 'cancel' ? undefined : request.atMs;
    const atMs = Math.min(future.changedAtMs, statedAtMs ?? Infinity);
    if (nowMs - atMs > requestValidMs)
      return refused('unanswered', 'no server answered the request in time, so nothing was done: try again');
    const { requestsMax } = this.#context.limits;
    // A requester at the limit must still be able to stop runs.
    if (inbox.size > requestsMax && request.kind !== 'cancel')
      return refused(
        'too_many_requests',
        `the servers hold ${inbox.size} of your requests for ${part.plan}, and the limit is ${requestsMax}: try again later`,
      );
    return yield* decideRequest(this.#context, { parsedKey: part, actor: actorOf(future), request, atMs });
  }

  #isAnyInboxOverLimit(): boolean {
    return [...this.#inboxes.values()].some(({ size }) => size > this.#context.limits.requestsMax);
  }

  /** What one round fails to delete, the next round tries again. */
  *#cleanPeriodically(): Coroutine {
    while (this.#inboxes.size > 0) {
      yield* this.#waitForNextCleanup();
      const nowMs = yield* this.#context.store.clusterTimeMs();
      for (const inbox of this.#inboxes.values()) yield* this.#delete(this.#obsoleteIn(inbox, nowMs));
    }
  }

  *#waitForNextCleanup(): Coroutine {
    if (!this.#isAnyInboxOverLimit()) yield* this.#limitExceeded.wait(cleanEachMs);
    // Check again, because the wait above ends early when a requester exceeds the limit.
    if (this.#isAnyInboxOverLimit()) yield* sleep(cleanSoonMs);
  }

  /** The entries to delete, oldest first. */
  #obsoleteIn(inbox: Inbox, nowMs: number): readonly Entry[] {
    const { requestsMax } = this.#context.limits;
    const ordinaryKeptMs = inbox.size > requestsMax ? keptOverLimitMs : answerKeptMs;
    const hasExpired = (entry: Entry): boolean => {
      const keptMs = isAcceptedWithIdempotencyKey(entry) ? idempotencyKeyKeptMs : ordinaryKeptMs;
      return entry.isHandled && nowMs - entry.future.changedAtMs >= keptMs;
    };
    const entries = oldestFirst(inbox.values());
    const capacity = 2 * requestsMax;
    const expired = entries.slice(0, capacity).filter(hasExpired);
    // The overflow is deleted at once, even if unanswered. Requests over the limit start no run, so repeating them is harmless.
    const overflow = entries.slice(capacity);
    return [...expired, ...overflow];
  }

  /** `entries` are from one inbox, oldest first. */
  *#delete(entries: readonly Entry[]): Coroutine {
    const newest = entries.at(-1);
    if (newest === undefined) return;
    const batches = inBatches(entries.map(({ future }) => deleteIfUnchanged(future)));
    // Start with the newest entries, which may still be open and then need no answer.
    for (const deletions of batches.toReversed()) {
      // `newest` only determines whose permissions the write uses. All entries have the same requester and plan.
      yield* writeRequestKeys(this.#context, newest, deletions);
    }
  }
}
