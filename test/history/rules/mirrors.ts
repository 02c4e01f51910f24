/**
 * Each state of a mirror has exactly the values that the store had at its position, except those whose TTL has ended. A mirror never
 * goes back, drops expired values even without a connection, and in the end has the latest state.
 */
import { mayRemoveValue, type Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { Lifetimes } from '../lifetimes.ts';
import { countLeading } from '../lists.ts';
import { matcherOf } from '../patterns.ts';
import { recordsOf, type HistoryMirror, type HistoryMirrorState, type HistorySeen } from '../records.ts';
import type { Version } from '../timeline.ts';

type Shown = Exclude<HistorySeen, { readonly state: 'absent' }>;

class MirrorCheck {
  readonly #evidence: Evidence;
  readonly #findings: Findings;
  readonly #lifetimes: Lifetimes;
  readonly #mirror: HistoryMirror;
  readonly #name: string;
  readonly #matcher: RegExp;
  readonly #deliveryMs: number;
  readonly #values = new Map<string, Shown>();
  /** For each value with a TTL: when to look at it again. */
  readonly #dueMs = new Map<string, number>();
  #previous: { readonly era: number; readonly revision: number } | undefined;

  constructor(evidence: Evidence, findings: Findings, lifetimes: Lifetimes, mirror: HistoryMirror) {
    this.#evidence = evidence;
    this.#findings = findings;
    this.#lifetimes = lifetimes;
    this.#mirror = mirror;
    this.#deliveryMs = evidence.tolerances.deliveryMs + (mirror.linkMs ?? 0);
    this.#name = `the mirror of client ${mirror.client} from ${Math.round(mirror.callMs)}`;
    this.#matcher = matcherOf(mirror.patterns);
  }

  showed(state: HistoryMirrorState): void {
    const { revision, clusterId } = state.position;
    const era = this.#evidence.eras.ofCluster(clusterId);
    const previous = this.#previous ?? { era, revision };
    const isBack = era < previous.era || (era === previous.era && revision < previous.revision);
    this.#findings.judged(
      'mirrors never go back',
      isBack ? `${this.#name} went back from revision ${previous.revision} to ${revision}` : undefined,
    );
    for (const { key, seen } of state.changes) {
      this.#dueMs.delete(key);
      if (seen.state === 'absent') this.#values.delete(key);
      else this.#values.set(key, seen);
      if (seen.state !== 'absent' && seen.expiresAtMs !== undefined) this.#dueMs.set(key, -Infinity);
    }
    for (const key of this.#keysToCheck(state, era)) this.#checkKey(key, state, era);
    this.#checkExpiry(state.atMs);
    this.#previous = { era, revision };
  }

  /** The mirror has had the time to receive everything that was known at `sinceMs`. */
  rested(sinceMs: number): void {
    const { last } = this.#evidence.eras;
    const timeline = this.#evidence.timeline(last);
    const position = this.#previous;
    if (position?.era !== last)
      return this.#findings.judged('mirrors converge', `${this.#name} never showed the last cluster's state`);
    // A change that leaves the values as they are need not lead to a new state.
    const missed = timeline
      .select(this.#mirror.patterns)
      .keys.flatMap((key) => timeline.knownBefore(key, sinceMs) ?? [])
      .filter(({ revision }) => revision > position.revision)
      .find(
        (latest) =>
          this.#values.has(latest.key) ||
          (latest.state === 'resolved' && !this.#mayHaveExpired(latest, sinceMs)),
      );
    this.#findings.judged(
      'mirrors converge',
      missed &&
        `${this.#name} stayed at revision ${position.revision}, and missed ${missed.key} at ${missed.revision}`,
    );
  }

  /** The keys that have changed since the previous state, in the mirror or in the store. */
  #keysToCheck({ changes, position }: HistoryMirrorState, era: number): Set<string> {
    const { keys, versions } = this.#evidence.timeline(era).select(this.#mirror.patterns);
    const previous = this.#previous;
    if (previous?.era !== era) return new Set([...keys, ...this.#values.keys()]);
    const indexAfter = (revision: number): number =>
      countLeading(versions, (one) => one.revision <= revision);
    const between = versions.slice(indexAfter(previous.revision), indexAfter(position.revision));
    return new Set([...changes, ...between].map(({ key }) => key));
  }

  #checkKey(key: string, { position, atMs }: HistoryMirrorState, era: number): void {
    const rule = 'mirror states';
    const shown = this.#values.get(key);
    const actual = this.#evidence.timeline(era).upTo(key, position.revision);
    const wrong = (): void =>
      this.#findings.judged(
        rule,
        `at ${Math.round(atMs)}, ${this.#name} showed the state of revision ${position.revision} ` +
          `with ${key} ${shown === undefined ? 'absent' : `${shown.state} at ${shown.revision}`}, ` +
          `but the store had it ${actual === undefined ? 'absent' : `${actual.state} at ${actual.revision}`}`,
      );
    if (shown !== undefined) {
      const isRight =
        shown.state === 'resolved' && shown.revision === actual?.revision && this.#matcher.test(key);
      return isRight ? this.#findings.judged(rule) : wrong();
    }
    if (actual?.state !== 'resolved' || this.#mayHaveExpired(actual, atMs))
      return this.#findings.judged(rule);
    if (this.#evidence.mayHaveUnseen(key, atMs, mayRemoveValue)) return this.#findings.undecided(rule);
    wrong();
  }

  /** A client knows cluster time only as well as its link allows. */
  #mayHaveExpired({ mayLapse, write }: Version, atMs: number): boolean {
    const { earlySlackMs } = this.#evidence.tolerances;
    if (write?.input.ttlMs === undefined) return mayLapse;
    return write.source.callMs + write.input.ttlMs - earlySlackMs - this.#deliveryMs <= atMs;
  }

  #checkExpiry(atMs: number): void {
    const rule = 'mirrors drop expired values';
    const { lateSlackMs } = this.#evidence.tolerances;
    for (const [key, dueMs] of this.#dueMs) {
      if (atMs <= dueMs) continue;
      const endMs = this.#lifetimes.endOf(key, this.#values.get(key)?.generation ?? 0, atMs) ?? Infinity;
      const lastMs = endMs + lateSlackMs + this.#deliveryMs;
      this.#dueMs.set(key, lastMs);
      if (lastMs === Infinity) this.#findings.undecided(rule);
      else if (atMs <= lastMs) this.#findings.judged(rule);
      else
        this.#findings.judged(
          rule,
          `${this.#name} showed ${key} ${Math.round(atMs - endMs)} ms after its TTL had ended`,
        );
    }
  }
}

export const checkMirrors = (evidence: Evidence, findings: Findings): void => {
  const { history, rest } = evidence;
  const lifetimes = new Lifetimes(evidence);
  for (const mirror of recordsOf(history, 'mirror')) {
    const check = new MirrorCheck(evidence, findings, lifetimes, mirror);
    for (const state of mirror.states) check.showed(state);
    if (rest !== undefined && mirror.endMs === undefined && mirror.callMs <= rest.sinceMs)
      check.rested(rest.sinceMs);
  }
};
