/** Sends requests to a relay's HTTP API, and records them with their answers. */
import type { HistorySeen, HistoryWrite, HistoryWritten } from '../history/index.ts';
import type { Stage } from './recorder.ts';
import { recordedValue, writtenOf, type Recorded } from './records.ts';

/** The JSON of a response. */
export type RelayAnswer = Readonly<Record<string, unknown>>;

export interface RelayPort {
  readonly name: string;
  /** A POST if there is a body. Returns undefined if the relay does not listen, or exits without an answer. */
  readonly request: (path: string, body?: object) => Promise<RelayAnswer | undefined>;
}

interface FutureJson {
  readonly state: HistoryWritten['state'];
  readonly generation: number;
  readonly revision: number;
  readonly value?: string;
  readonly expiresAt?: string;
}

/** The fields that these programs read, of all responses. */
interface AnswerJson {
  readonly error?: { readonly code: string };
  readonly from?: 'cache';
  readonly future?: FutureJson;
  readonly futures?: readonly FutureJson[];
  readonly result?: HistoryWritten;
  readonly queued?: { readonly id: number };
  readonly state?: 'queued' | 'committed' | 'failed';
  readonly won?: boolean;
  readonly generation?: number;
  readonly valid_for_ms?: number;
  readonly valid_until?: string;
}

/** Long enough for a relay to give up on the servers, and to use its cache. */
const timeoutMs = 20_000;
const pollMs = 500;

const seenOfJson = ({ state, generation, revision, value, expiresAt }: FutureJson): HistorySeen => ({
  state,
  generation,
  revision,
  ...(value !== undefined && { value: recordedValue(Buffer.from(value)) }),
  ...(expiresAt !== undefined && { expiresAtMs: Date.parse(expiresAt) }),
});

export class RelayRecorder {
  readonly #stage: Stage;
  readonly #port: RelayPort;
  readonly #asker: { readonly client: number; readonly relay: string };

  constructor(stage: Stage, port: RelayPort, id: number) {
    this.#stage = stage;
    this.#port = port;
    this.#asker = { client: id, relay: port.name };
  }

  async get(key: string): Promise<void> {
    const { history, nowMs } = this.#stage;
    const callMs = nowMs();
    const { future, from, error } = await this.#ask(`/v1/futures/${key}?timeout_ms=${timeoutMs}`);
    if (future === undefined && error?.code !== 'NOT_FOUND') return;
    const seen: HistorySeen = future === undefined ? { state: 'absent' } : seenOfJson(future);
    const asked = { ...this.#asker, callMs, returnMs: nowMs() };
    if (from === 'cache')
      history.push({ ...asked, kind: 'read', how: 'cached get', output: [{ key, seen }] });
    else history.push({ ...asked, kind: 'get', key, output: seen });
  }

  /** As Puppet does: the relay follows the key, and answers from its cache. */
  async awaitFollowed(key: string): Promise<void> {
    const { history, nowMs } = this.#stage;
    await this.#ask('/v1/prefetch', { keys: [key] });
    const callMs = nowMs();
    const { futures = [], from } = await this.#ask('/v1/await', { keys: [key], timeout_ms: timeoutMs });
    const output = futures.map((future) => ({ key, seen: seenOfJson(future) }));
    if (output.length === 0) return;
    const asked = { ...this.#asker, callMs, returnMs: nowMs(), output };
    if (from === 'cache') history.push({ ...asked, kind: 'read', how: 'cached await' });
    else history.push({ ...asked, kind: 'await', keys: [key], atLeast: 1 });
  }

  /** Replaces the key's value. Resolves when the outcome is known, which for a queued write is only after the outage. */
  async publish(key: string, value: string, ttlMs: number): Promise<void> {
    const { history, nowMs, sleep } = this.#stage;
    const input = { kind: 'resolve', key, value, supersede: true, ttlMs } as const;
    const record: Recorded<HistoryWrite['kind']> = {
      ...this.#asker,
      kind: 'resolve',
      key,
      input,
      output: 'unknown',
      callMs: nowMs(),
    };
    history.push(record);
    let answer = await this.#ask('/v1/resolve', {
      key,
      value,
      supersede: true,
      ttl_ms: ttlMs,
      wait: 'queued',
    });
    const { queued } = answer;
    if (queued !== undefined) {
      record.queuedMs = nowMs();
      do {
        await sleep(pollMs);
        answer = await this.#ask(`/v1/queue/${queued.id}`);
      } while (answer.result === undefined && answer.error === undefined);
    }
    const { result, error, state } = answer;
    if (result !== undefined) record.output = writtenOf(result);
    else if (state === 'failed' && error !== undefined && error.code !== 'OUTCOME_UNKNOWN')
      record.output = { error: error.code };
    else return;
    record.returnMs = nowMs();
  }

  /** Returns the fencing number if the claim was won. */
  async claim(key: string, name: string, ttlMs: number): Promise<number | undefined> {
    const { history, nowMs } = this.#stage;
    const callMs = nowMs();
    const answer = await this.#ask('/v1/claim', { key, as: name, ttl_ms: ttlMs, timeout_ms: timeoutMs });
    if (answer.won !== true) return undefined;
    const { generation, valid_for_ms: validForMs, valid_until: until } = answer;
    const validUntilMs = this.#stage.isWallClock && until !== undefined ? Date.parse(until) : undefined;
    history.push({
      ...this.#asker,
      kind: 'claim',
      key,
      name,
      ttlMs,
      callMs,
      returnMs: nowMs(),
      generation,
      validForMs,
      validUntilMs,
    });
    return generation;
  }

  async #ask(path: string, body?: object): Promise<AnswerJson> {
    return (await this.#port.request(path, body)) ?? {};
  }
}
