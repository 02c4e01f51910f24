/** Reads subscriptions and mirrors, and records what they show. */
import type { Future, MirrorState, Operation, Position, SubscriptionEvent } from '../../src/client/index.ts';
import type { HistoryEvent, HistoryFuture, HistoryMirrorState, HistoryRecord } from '../history/index.ts';
import type { Recorder } from './recorder.ts';
import { seenOf, type Recorded } from './records.ts';

/** A program that keeps reading until the end of the run. */
export interface Follower {
  /** Whether it has been shown this key. */
  readonly has: (key: string) => boolean;
  /** Rejects if the subscription or mirror fails. */
  readonly done: Promise<void>;
}

const eventOf = (event: SubscriptionEvent, atMs: number): HistoryEvent =>
  event.kind === 'future'
    ? { kind: 'future', key: event.key, revision: event.revision, seen: seenOf(event.future), atMs }
    : { ...event, atMs };

/** The record of one subscription. */
export class SubscriptionLog {
  readonly #record: Recorded<'subscription'>;
  readonly #events: HistoryEvent[] = [];

  constructor(
    history: HistoryRecord[],
    start: Pick<Recorded<'subscription'>, 'client' | 'patterns' | 'callMs' | 'from' | 'linkMs'>,
  ) {
    this.#record = { kind: 'subscription', ...start, events: this.#events };
    history.push(this.#record);
  }

  /** `position` is the subscription's, after the event. */
  add(event: SubscriptionEvent, position: Position | undefined, atMs: number): void {
    if (position !== undefined) this.#record.clusterId ??= position.clusterId;
    this.#events.push(eventOf(event, atMs));
  }

  end(position: Position | undefined, atMs: number): void {
    this.#record.endPosition = position;
    this.#record.endMs = atMs;
  }
}

/** `pauseMs`: the reader's work for each event. `isBrief`: it leaves at `caught_up`. */
export const followSubscription = (
  { stage, client, id, linkMs }: Recorder,
  pattern: string,
  { pauseMs = 0, isBrief = false }: { readonly pauseMs?: number; readonly isBrief?: boolean } = {},
): Follower => {
  const log = new SubscriptionLog(stage.history, {
    client: id,
    linkMs,
    patterns: [pattern],
    callMs: stage.nowMs(),
  });
  const subscription = client.subscribe(pattern);
  const shown = new Set<string>();
  const read = async (): Promise<void> => {
    for await (const event of subscription) {
      log.add(event, subscription.position, stage.nowMs());
      if (event.kind === 'future') shown.add(event.key);
      if (isBrief && event.kind === 'caught_up') return log.end(subscription.position, stage.nowMs());
      if (pauseMs > 0 && !stage.isOver()) await stage.sleep(pauseMs);
    }
  };
  return { has: (key) => shown.has(key), done: read() };
};

/** Subscribes to the changes of a key that nobody else writes, and writes it at once. Throws if the subscription misses that write. */
export const listenThenAsk = async (recorder: Recorder, question: Operation): Promise<void> => {
  const subscription = recorder.client.subscribe(question.key, { from: 'new' });
  const [written] = (await recorder.write([question])) ?? [];
  if (written === undefined) return void (await subscription.return());
  for await (const event of subscription) {
    if (event.kind === 'reset' || (event.kind === 'future' && event.revision >= written.revision)) return;
    if (event.kind === 'caught_up' && event.position.revision >= written.revision)
      throw new Error(`a new subscription has missed its own client's write at revision ${written.revision}`);
  }
};

const isSameVersion = (one: Future | undefined, other: Future): boolean =>
  one?.revision === other.revision &&
  one.generation === other.generation &&
  one.changedAtMs === other.changedAtMs;

const differences = (
  before: ReadonlyMap<string, Future>,
  after: ReadonlyMap<string, Future>,
): HistoryFuture[] => {
  const changes: HistoryFuture[] = [];
  for (const [key, future] of after)
    if (!isSameVersion(before.get(key), future)) changes.push({ key, seen: seenOf(future) });
  for (const key of before.keys()) if (!after.has(key)) changes.push({ key, seen: seenOf(undefined) });
  return changes;
};

/**
 * `pauseMs`: the consumer's work for each state. `pollMs`: the consumer does not iterate, but looks at `mirror.state` this often, and so
 * also sees what the mirror keeps during an outage.
 */
export const followMirror = (
  { stage, client, id, linkMs }: Recorder,
  patterns: readonly string[],
  { pauseMs = 0, pollMs }: { readonly pauseMs?: number; readonly pollMs?: number } = {},
): Follower => {
  const states: HistoryMirrorState[] = [];
  stage.history.push({ kind: 'mirror', client: id, linkMs, patterns, callMs: stage.nowMs(), states });
  const mirror = client.mirror(patterns);
  let held: ReadonlyMap<string, Future> = new Map();
  const record = ({ values, position }: MirrorState): void => {
    states.push({ atMs: stage.nowMs(), position, changes: differences(held, values) });
    // A copy, because a mirror that changed an earlier state in place must not hide the difference.
    held = new Map(values);
  };
  const iterate = async (): Promise<void> => {
    for await (const state of mirror) {
      // A slow consumer must still have the state that it was given.
      if (pauseMs > 0 && !stage.isOver()) await stage.sleep(pauseMs);
      record(state);
    }
  };
  const poll = async (everyMs: number): Promise<void> => {
    while (client.state.kind !== 'closed') {
      if (mirror.state !== undefined) record(mirror.state);
      await stage.sleep(everyMs);
    }
  };
  return { has: (key) => held.has(key), done: pollMs === undefined ? iterate() : poll(pollMs) };
};
