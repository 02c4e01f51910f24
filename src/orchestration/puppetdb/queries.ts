/**
 * Answers the PuppetDB queries in node selectors with the matching node names. This runs in the PuppetDB bridge, so that other clients
 * need no certificate for PuppetDB.
 *
 * A client writes its query to the store, and awaits the corresponding answer key. The bridge receives queries and orders through one
 * subscription, and offers each event to `handleEvent`.
 */
import { resolveOperation } from '../../client/index.ts';
import type { Client, SubscriptionEvent } from '../../client/index.ts';
import { puppetDbAnswerKey } from '../../protocol/keys/index.ts';
import { recordContentType, writeChosenNodes, type ChosenNodes } from '../plans/records/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { PuppetDbError } from './connection.ts';
import type { PuppetDb } from './puppet-db.ts';
import { writeEach } from './store-writes.ts';

interface QueriesOptions {
  readonly client: Pick<Client, 'batch'>;
  readonly puppetDb: Pick<PuppetDb, 'named'>;
}

const concurrencyMax = 8;
/** The requester reads the answer immediately. */
const answerTtlMs = 60_000;

export class SelectorQueries {
  readonly #options: QueriesOptions;
  #inProgress = 0;

  constructor(options: QueriesOptions) {
    this.#options = options;
  }

  /** Starts answering if the event is a new query. Returns whether the event's key is that of a query, rather than an order. */
  handleEvent(event: SubscriptionEvent, signal: AbortSignal): boolean {
    if (event.kind !== 'future' && event.kind !== 'deleted') return false;
    const answerKey = puppetDbAnswerKey(event.key);
    if (answerKey === undefined) return false;
    if (event.kind === 'future' && event.future.state === 'resolved')
      // If this fails, the requester times out.
      this.#answer(answerKey, event.future.value ?? new Uint8Array(), signal).catch(() => undefined);
    return true;
  }

  async #answer(key: string, query: Uint8Array, signal: AbortSignal): Promise<void> {
    this.#inProgress += 1;
    try {
      const answer =
        this.#inProgress > concurrencyMax
          ? encodeAnswer({ problem: 'too many PuppetDB queries are in progress: try again' })
          : await this.#ask(new TextDecoder().decode(query), signal);
      const options = { contentType: recordContentType, ifAbsent: true, ttlMs: answerTtlMs };
      await writeEach(this.#options.client, [resolveOperation(key, answer, options)], signal);
    } finally {
      this.#inProgress -= 1;
    }
  }

  async #ask(query: string, signal: AbortSignal): Promise<Uint8Array> {
    try {
      return encodeAnswer({ nodes: await this.#options.puppetDb.named(query, signal) });
    } catch (error) {
      if (error instanceof PuppetDbError) return encodeAnswer({ problem: error.message });
      throw error;
    }
  }
}

const encodeAnswer = (answer: ChosenNodes): Uint8Array => {
  try {
    return writeChosenNodes(answer);
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    return writeChosenNodes({ problem: 'the query matches too many nodes for one response: narrow it' });
  }
};
