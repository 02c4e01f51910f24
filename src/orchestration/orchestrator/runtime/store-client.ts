/**
 * A job's access to the store. Reads see this server's state, and are retried until they succeed. A write is sent only once, because
 * its decision may be outdated after a failure.
 */
import assert from 'node:assert/strict';
import { expectAnswer, limits } from '../../../protocol/index.ts';
import type { AnswerBody, AnswerOfKind, Future, Operation, Position } from '../../../protocol/index.ts';
import type { Credential, Policies, Principal } from '../../../protocol/scopes/index.ts';
import { orchestratorName } from '../../../protocol/events/index.ts';
import type { ServerEvent, ServerRequestBody } from '../server-port.ts';
import { Connection, type ConnectionOptions } from './connection.ts';
import { nextTick, retry, RetryAfter } from './coroutines.ts';
import type { Coroutine } from './driver.ts';
import { authorizeWrite, recordedCredentialOf, type Actor } from './rights.ts';
import { writeOutcomeOf, type WriteOutcome } from './write-outcome.ts';

const readRetryMs = 100;
/** The cursor for the first page of a listing. Each page but the last has the following cursor in `next`. */
const startOfListing = '';

const nobody: Principal = { realm: 'system', name: 'orchestrator' };

interface StoreClientOptions extends ConnectionOptions {
  readonly policies: () => Policies;
  /** `resubscribe` has failed, so the job must restart. */
  readonly onSubscriptionLost?: (problem: string) => void;
}

/** The identity that the store records as the writer, in place of the orchestrator. */
interface Attribution {
  /** 'realm:name'. */
  readonly producer: string;
  /** A run that the write creates has this author's rights. */
  readonly author: Actor | undefined;
}

/** A key's state, and the store's revision at which it was read. */
export type KeyRead = Pick<AnswerOfKind<'got'>, 'future' | 'revision'>;

/** The store's refusal names the session's principal, which is the orchestrator, although it is about the subject. */
const namingSubject = (answer: AnswerBody, { realm, name }: Principal): AnswerBody => {
  if (answer.kind !== 'failed' || answer.failure.code !== 'PERMISSION_DENIED') return answer;
  const message = answer.failure.message.replace(orchestratorName, `${realm}:${name}`);
  return { ...answer, failure: { ...answer.failure, message } };
};

export class StoreClient {
  readonly #options: StoreClientOptions;
  readonly #main: Connection;
  /** By id: the main connection, the subscriber, and one for each attributed write in flight. */
  readonly #connections = new Map<number, Connection>();
  #subscriber: Connection;
  /** Where the first replaceable subscription started. */
  #position: Position | undefined;

  constructor(options: StoreClientOptions) {
    this.#options = options;
    this.#main = this.#connect(orchestratorName);
    this.#subscriber = this.#main;
  }

  /** The connection on which the subscription's changes arrive. */
  get connection(): number {
    return this.#subscriber.id;
  }

  subscribe(patterns: readonly string[], start: 'present_state' | 'only_new'): Coroutine<AnswerBody> {
    return this.#main.request({ kind: 'subscribe', patterns, start: { kind: start } });
  }

  /** Starts a subscription to new changes, for `resubscribe`. It has its own connection, because closing that ends it. */
  *subscribeReplaceably(patterns: readonly string[]): Coroutine<AnswerBody> {
    this.#subscriber = this.#connect(orchestratorName);
    const answer = yield* this.#subscriber.request({
      kind: 'subscribe',
      patterns,
      start: { kind: 'only_new' },
    });
    if (answer.kind === 'subscribed') this.#position = answer.position;
    return answer;
  }

  /**
   * Replaces that subscription by one that continues after `revision`, so that changes still arrive once and in order.
   */
  *resubscribe(patterns: readonly string[], revision: number): Coroutine {
    assert(this.#position !== undefined, 'only a replaceable subscription can be replaced');
    this.#connections.delete(this.#subscriber.id);
    this.#subscriber.close();
    this.#subscriber = this.#connect(orchestratorName);
    const start = { kind: 'after', position: { ...this.#position, revision } } as const;
    const answer = yield* this.#subscriber.request({ kind: 'subscribe', patterns, start });
    if (answer.kind === 'failed') this.#options.onSubscriptionLost?.(answer.failure.message);
    else if (expectAnswer(answer, 'subscribed').reset)
      this.#options.onSubscriptionLost?.(`the deletions after revision ${revision} have been compacted`);
  }

  /** Waits until a majority has confirmed the leader. */
  *clusterTimeMs(): Coroutine<number> {
    return (yield* this.#read({ kind: 'clock' }, 'clock')).clusterTimeMs;
  }

  *get(key: string): Coroutine<Future | undefined> {
    return (yield* this.getWithRevision(key)).future;
  }

  /** Keys that are requested in the same tick are usually read at one revision. */
  getWithRevision(key: string): Coroutine<KeyRead> {
    return this.#read({ kind: 'get', key, stale: true }, 'got');
  }

  /** All matching futures with their values, except sensitive values. */
  *list(pattern: string): Coroutine<readonly Future[]> {
    const futures: Future[] = [];
    for (let after: string | undefined = startOfListing; after !== undefined;) {
      const page: AnswerOfKind<'listed'> = yield* this.#page(pattern, after, { values: true });
      futures.push(...page.futures);
      after = page.next;
    }
    return futures;
  }

  /** The first matching futures, without values. */
  *firstPage(pattern: string): Coroutine<readonly Future[]> {
    return (yield* this.#page(pattern, startOfListing, { values: false }, limits.listPageFuturesDefault))
      .futures;
  }

  /** Visits the futures of each pattern in key order, with one page in memory at a time. `values` includes sensitive ones. */
  *scan(
    patterns: readonly string[],
    { values }: { readonly values: boolean },
    visit: (future: Future) => void,
  ): Coroutine {
    for (const pattern of patterns)
      for (let after: string | undefined = startOfListing; after !== undefined;) {
        const page: AnswerOfKind<'listed'> = yield* this.#page(pattern, after, { values });
        for (const listed of page.futures) {
          // A listing omits sensitive values, so those are read one by one.
          const lacksValue = values && listed.sensitive && listed.state === 'resolved';
          const future = lacksValue ? yield* this.get(listed.key) : listed;
          if (future !== undefined) visit(future);
        }
        after = page.next;
      }
  }

  /** What `scan` visits, by key. */
  *collect(
    patterns: readonly string[],
    options: { readonly values: boolean },
  ): Coroutine<ReadonlyMap<string, Future>> {
    const futures = new Map<string, Future>();
    yield* this.scan(patterns, options, (future) => futures.set(future.key, future));
    return futures;
  }

  /** Writes atomically, with the current permissions of `actor`, a user's or node's identity. The orchestrator has none of its own. */
  write(actor: Actor, operations: readonly Operation[], attribution?: Attribution): Coroutine<WriteOutcome> {
    return this.#write(actor, operations, attribution, /* credential */ undefined);
  }

  /**
   * Like `write`, but also refused if the actor's certificate or token is revoked. Writes that end work do not use it, so a run that a
   * revocation has stopped still gets its result, releases its turns and is deleted later.
   */
  startWork(
    actor: Actor,
    operations: readonly Operation[],
    attribution?: Attribution,
  ): Coroutine<WriteOutcome> {
    return this.#write(actor, operations, attribution, recordedCredentialOf(actor));
  }

  *#write(
    actor: Actor,
    operations: readonly Operation[],
    attribution: Attribution | undefined,
    credential: Credential | undefined,
  ): Coroutine<WriteOutcome> {
    const authorized = authorizeWrite(this.#options.policies(), actor, operations);
    if ('failure' in authorized) {
      // Yield even though nothing was sent, so that a loop of refused writes cannot block the thread.
      yield* nextTick();
      return { kind: 'refused', failure: authorized.failure };
    }
    if (attribution === undefined) {
      const answer = yield* this.#main.write(authorized.subject, operations, {}, credential);
      return writeOutcomeOf(namingSubject(answer, authorized.subject));
    }
    // A connection writes under one producer's name, so an attributed write needs its own.
    const connection = this.#connect(attribution.producer);
    const { author } = attribution;
    const answer = yield* connection.write(
      authorized.subject,
      operations,
      author === undefined ? {} : { author },
      credential,
    );
    this.#connections.delete(connection.id);
    connection.close();
    return writeOutcomeOf(answer);
  }

  /**
   * Writes as this principal, without the permission check in `write`. The store still enforces the policies in its replicated state, but
   * not those in a server's policy file.
   */
  *writeAsSubject(subject: Principal, operations: readonly Operation[]): Coroutine<WriteOutcome> {
    return writeOutcomeOf(yield* this.#main.write(subject, operations));
  }

  /** Writes without any permission, so neither keys nor values may come from a user's request. */
  *writeAsServer(operations: readonly Operation[]): Coroutine<WriteOutcome> {
    return writeOutcomeOf(yield* this.#main.write(nobody, operations, { byServer: true }));
  }

  receive(answer: Extract<ServerEvent, { kind: 'answer' }>): void {
    this.#connections.get(answer.connection)?.receive(answer);
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close();
    this.#connections.clear();
  }

  #connect(producer: string): Connection {
    const connection = new Connection(this.#options, producer);
    this.#connections.set(connection.id, connection);
    return connection;
  }

  #page(
    pattern: string,
    after: string,
    { values }: { readonly values: boolean },
    limit: number = limits.listPageFuturesMax,
  ): Coroutine<AnswerOfKind<'listed'>> {
    return this.#read({ kind: 'list', pattern, after, limit, values, stale: true }, 'listed');
  }

  #read<Kind extends AnswerBody['kind']>(
    request: ServerRequestBody,
    kind: Kind,
  ): Coroutine<AnswerOfKind<Kind>> {
    const connection = this.#main;
    return retry<AnswerOfKind<Kind>>(function* () {
      const answer = yield* connection.request(request);
      return answer.kind === 'failed' ? new RetryAfter(readRetryMs) : expectAnswer(answer, kind);
    });
  }
}
