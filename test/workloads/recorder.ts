/** Sends requests through the library, and records them with their answers. */
import { FuturestoreError } from '../../src/client/index.ts';
import type { Client, Future, ListPage, Operation, OperationResult } from '../../src/client/index.ts';
import type { HistoryError, HistoryRecord, HistorySeen, HistoryWrite } from '../history/index.ts';
import { futuresOf, historyOf, seenOf, writtenOf, type Recorded } from './records.ts';

/** Where programs run: under virtual time, or in a real process. */
export interface Stage {
  readonly history: HistoryRecord[];
  readonly nowMs: () => number;
  /** Whether `nowMs` is the machine's wall clock. */
  readonly isWallClock?: true;
  readonly sleep: (ms: number) => Promise<void>;
  /** Uniform in [0, 1). */
  readonly random: () => number;
  /** Programs then start no new request, and slow readers stop being slow. */
  readonly isOver: () => boolean;
}

/** Longer than any fault lasts, so that few outcomes stay unknown. */
const patientMs = 120_000;

/** With these, the cluster has decided a write. */
const refusals: ReadonlySet<string> = new Set([
  'ALREADY_SETTLED',
  'PRECONDITION_FAILED',
  'NOT_FOUND',
  'NO_VALUE',
]);
/** After these, a write may or may not have happened. */
const unknownOutcomes: ReadonlySet<string> = new Set(['OUTCOME_UNKNOWN', 'CONNECTION_CLOSED', 'CANCELLED']);

/** `unsent`: certainly no server got the request. Throws an error that no fault explains. */
const outcomeOf = (error: unknown, expectedCode?: string): HistoryError | 'unknown' | 'unsent' => {
  if (!(error instanceof FuturestoreError)) throw error;
  if ('mayHaveHappened' in error) return error.mayHaveHappened === true ? 'unknown' : 'unsent';
  if (error.code === 'UNAVAILABLE') return 'unsent';
  if (unknownOutcomes.has(error.code)) return 'unknown';
  if (refusals.has(error.code) || error.code === expectedCode) return { error: error.code };
  throw error;
};

const unanswered = (error: unknown): undefined => void outcomeOf(error);

export class Recorder {
  readonly stage: Stage;
  readonly client: Client;
  /** The client's number in the history. */
  readonly id: number;
  /** What a narrow link adds to the time that a message is under way. */
  readonly linkMs: number;
  /** Identifies the connection of the last acknowledged write. A new one may defer writes until it has a session. */
  #provenConnection: object | undefined;

  constructor(stage: Stage, client: Client, id: number, linkMs = 0) {
    this.stage = stage;
    this.client = client;
    this.id = id;
    this.linkMs = linkMs;
  }

  /** One write, or a batch. Returns undefined unless it was acknowledged. `expectedCode`: an unusual refusal that it may get. */
  async write(
    operations: readonly Operation[],
    timeoutMs = patientMs,
    expectedCode?: string,
  ): Promise<readonly OperationResult[] | undefined> {
    const { history, nowMs } = this.stage;
    const inputs = operations.map(historyOf);
    const asked = { client: this.id, callMs: nowMs(), output: 'unknown' } as const;
    const [only] = inputs;
    const record: Recorded<HistoryWrite['kind'] | 'batch'> =
      only !== undefined && inputs.length === 1
        ? { ...asked, kind: only.kind, key: only.key, input: only }
        : { ...asked, kind: 'batch', input: inputs };
    history.push(record);
    const provenConnection = this.#provenConnection;
    try {
      const { results } = await this.client.batch(operations, { timeoutMs });
      record.returnMs = nowMs();
      const { state } = this.client;
      this.#provenConnection = state.kind === 'connected' ? state.server : undefined;
      record.mayBeDeferred = provenConnection === undefined || provenConnection !== this.#provenConnection;
      const written = results.map(writtenOf);
      if (record.kind === 'batch') record.output = written;
      else record.output = written[0] ?? 'unknown';
      return results;
    } catch (error) {
      const outcome = outcomeOf(error, expectedCode);
      if (outcome === 'unsent') history.splice(history.lastIndexOf(record), 1);
      else if (outcome !== 'unknown') Object.assign(record, { output: outcome, returnMs: nowMs() });
      return undefined;
    }
  }

  /** Returns undefined if there was no answer. */
  async get(
    key: string,
    options: { readonly timeoutMs: number; readonly stale?: true },
  ): Promise<HistorySeen | undefined> {
    const { history, nowMs } = this.stage;
    const callMs = nowMs();
    const seen = await this.client.get(key, options).then(seenOf, unanswered);
    if (seen === undefined) return undefined;
    const asked = { client: this.id, callMs, returnMs: nowMs() };
    if (options.stale === true)
      history.push({ ...asked, kind: 'read', how: 'stale get', output: [{ key, seen }] });
    else history.push({ ...asked, kind: 'get', key, output: seen });
    return seen;
  }

  /** Also records each future that is listed in full as a read, so that it must be linearizable. An expiry may be one by the clock alone. */
  async list(pattern: string, limit = 100): Promise<void> {
    const { history, nowMs } = this.stage;
    for (let after: string | undefined = ''; after !== undefined;) {
      const callMs = nowMs();
      const { futures, next }: ListPage = await this.client.list(pattern, {
        after,
        limit,
        values: true,
        timeoutMs: patientMs,
      });
      const asked = { client: this.id, callMs, returnMs: nowMs() };
      history.push({ ...asked, kind: 'read', how: 'list', pattern, after, next, output: futuresOf(futures) });
      for (const future of futures.filter(({ sensitive, state }) => !sensitive && state !== 'expired'))
        history.push({ ...asked, kind: 'get', key: future.key, output: seenOf(future) });
      after = next;
    }
  }

  /** Waits without a time limit. Returns undefined if the await has failed. */
  async await(key: string, leastGeneration?: number): Promise<Future | undefined> {
    const { history, nowMs } = this.stage;
    const least = leastGeneration === undefined ? {} : { leastGeneration };
    const record: Recorded<'await'> = {
      kind: 'await',
      client: this.id,
      keys: [key],
      atLeast: 1,
      ...least,
      callMs: nowMs(),
      output: 'open',
    };
    history.push(record);
    try {
      const future = await this.client.await(key, least);
      Object.assign(record, { output: futuresOf([future]), returnMs: nowMs() });
      return future;
    } catch (error) {
      // Closing the client at the end of a run leaves the await open in the history.
      if (this.client.state.kind === 'closed') return undefined;
      throw error;
    }
  }

  /** Ends a claim, unless the key has another holder by now. */
  async release(key: string, name: string, ifGeneration: number): Promise<void> {
    const { history, nowMs } = this.stage;
    history.push({ kind: 'release', key, name, callMs: nowMs() });
    await this.client.delete(key, { ifGeneration, timeoutMs: patientMs }).catch(unanswered);
  }

  /** Returns the fencing number if the claim was won. A replica claims as its principal, so only the history knows its `name`. */
  async claim(
    key: string,
    name: string,
    ttlMs: number | undefined,
    isReplica = false,
  ): Promise<number | undefined> {
    const { history, nowMs } = this.stage;
    const callMs = nowMs();
    const claim = await this.client
      .claim(key, {
        ...(!isReplica && { as: name }),
        ...(ttlMs !== undefined && { ttlMs }),
        timeoutMs: patientMs,
      })
      .catch(unanswered);
    if (claim?.won !== true) return undefined;
    const { generation, validForMs, validUntilMs } = claim;
    history.push({
      kind: 'claim',
      client: this.id,
      key,
      name,
      ttlMs,
      callMs,
      returnMs: nowMs(),
      generation,
      validForMs,
      ...(this.stage.isWallClock && { validUntilMs }),
    });
    return generation;
  }
}
