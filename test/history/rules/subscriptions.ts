/**
 * A subscription delivers changes of its keys in the order of their revisions, each at most once. It skips a version only if that was
 * replaced. At `caught_up`, the reader has the state of that revision. However slow the reader is, it gets `caught_up` and
 * every busy key, and in the end it has the latest state. Whether each version is true is judged in numbers.ts.
 */
import { isDeletion, type Evidence } from '../evidence.ts';
import type { Findings } from '../findings.ts';
import { countLeading } from '../lists.ts';
import { matcherOf } from '../patterns.ts';
import { recordsOf, type HistoryEvent, type HistorySubscription } from '../records.ts';
import type { Selection, Timeline, Version } from '../timeline.ts';

type Change = Extract<HistoryEvent, { readonly key: string }>;

/**
 * How many events a reader may get while it waits for `caught_up` or for one key. Progress is measured in events, because time depends
 * on the reader. One round through all keys is needed, and a few more if TTLs end meanwhile. The rest allows for what is buffered.
 */
const patienceOf = ({ keys }: Selection): number => 4 * keys.length + 100;

/** It is above the change's own revision if the reader has got a later version in place of a value whose TTL had ended. */
const shownRevision = (change: Change | undefined): number =>
  change?.kind === 'future' && change.seen.state !== 'absent'
    ? change.seen.revision
    : (change?.revision ?? 0);

/** The events from the start of a subscription, or from a reset, up to the next reset. */
class Pass {
  readonly #evidence: Evidence;
  readonly #findings: Findings;
  readonly #subscription: HistorySubscription;
  readonly #name: string;
  readonly #matcher: RegExp;
  readonly #timeline: Timeline;
  readonly #selection: Selection;
  readonly era: number;
  /** The reader has everything up to this revision from an earlier subscription. */
  readonly #from: number;
  /** A revision that existed before this pass began. */
  readonly #existed: number;
  readonly #view = new Map<string, Change>();
  /** The first skipped version of each key, with the number of events at that time, oldest first. */
  readonly #owed = new Map<string, { readonly version: Version; readonly since: number }>();
  /** The beginnings and ends of faults that the reader has not reached yet, latest first. */
  readonly #faultsMs: number[];
  /** The number of events before the last of those. A reader that has to reconnect starts its rounds again. */
  #calmSince = 0;
  /** The index of the first version in the selection that the reader has not passed. */
  #nextVersion: number;
  #events = 0;
  #isCaughtUp = false;
  revision: number;

  constructor(
    evidence: Evidence,
    findings: Findings,
    subscription: HistorySubscription,
    start: { readonly era: number; readonly from: number; readonly existed: number },
  ) {
    this.#evidence = evidence;
    this.#findings = findings;
    this.#subscription = subscription;
    this.#name = `the subscription of client ${subscription.client} from ${Math.round(subscription.callMs)}`;
    this.#matcher = matcherOf(subscription.patterns);
    this.#faultsMs = evidence.faults.flatMap(({ beginMs, endMs }) => [beginMs, endMs]).sort((a, b) => b - a);
    this.era = start.era;
    this.#from = start.from;
    this.#existed = start.existed;
    this.revision = start.from;
    this.#timeline = evidence.timeline(start.era);
    this.#selection = this.#timeline.select(subscription.patterns);
    this.#nextVersion = countLeading(this.#selection.versions, ({ revision }) => revision <= start.from);
  }

  changed(change: Change): void {
    const { key, revision, atMs } = change;
    this.#findings.judged('subscription order', this.#orderProblem(change));
    // Other changes of the same revision may follow.
    this.passed(revision - 1, atMs);
    this.revision = Math.max(this.revision, revision);
    this.#view.set(key, change);
    if (this.#owed.delete(key)) this.#findings.judged('busy keys arrive');
    for (; (this.#faultsMs.at(-1) ?? Infinity) <= atMs; this.#faultsMs.pop()) this.#calmSince = this.#events;
    this.#events += 1;
    this.#checkProgress(atMs);
  }

  caughtUp(revision: number, atMs: number): void {
    this.#isCaughtUp = true;
    this.#findings.judged('caught_up arrives');
    this.passed(revision, atMs);
    for (const key of this.#selection.keys) this.#checkExact(key, revision, atMs);
    if (this.#from > 0) return;
    for (const key of this.#selection.keys) this.#checkPresent(key, atMs);
  }

  /** The reader has had the time to receive everything that was known at `sinceMs`. */
  rested(sinceMs: number): void {
    const rule = 'subscriptions converge';
    if (!this.#isCaughtUp) this.#findings.judged('caught_up arrives', `${this.#name} never got caught_up`);
    if (this.era !== this.#evidence.eras.last)
      return this.#findings.judged(rule, `${this.#name} still shows the cluster that was lost`);
    for (const key of this.#selection.keys) {
      const latest = this.#timeline.knownBefore(key, sinceMs);
      if (latest === undefined || latest.revision <= this.#from) continue;
      if (this.#has(latest) || (this.#lacks(key) && this.#isDeletedSince(latest)))
        this.#findings.judged(rule);
      else if (this.#lacks(key) && this.#evidence.mayHaveUnseen(key, Infinity, isDeletion))
        this.#findings.undecided(rule);
      else this.#findings.judged(rule, `in the end, ${this.#describeLack(latest)}`);
    }
  }

  #orderProblem(change: Change): string | undefined {
    const { key, revision } = change;
    const what = (): string => `${this.#name} got ${key} at revision ${revision}`;
    if (!this.#matcher.test(key)) return `${what()}, which none of its patterns matches`;
    if (revision < this.revision) return `${what()} after revision ${this.revision}`;
    const [shown, had] = [shownRevision(change), shownRevision(this.#view.get(key))];
    if (shown < had) return `${what()}, after its version of revision ${had}`;
    if (shown < revision || (shown > revision && !this.#mayHaveLapsed(change, change.atMs)))
      return `${what()}, but with its version of revision ${shown}`;
    const before = this.#view.get(key)?.revision ?? this.#from;
    return revision <= before ? `${what()}, and already had it up to revision ${before}` : undefined;
  }

  #mayHaveLapsed({ key, revision }: Change | Version, atMs: number): boolean {
    const version = this.#timeline.upTo(key, revision);
    if (version?.revision !== revision || version.write === undefined)
      return version?.mayLapse === true || this.#evidence.mayHaveUnseen(key, atMs);
    const { source, input } = version.write;
    return source.callMs + (input.ttlMs ?? Infinity) <= atMs + this.#evidence.tolerances.earlySlackMs;
  }

  #has({ key, revision }: Version): boolean {
    return shownRevision(this.#view.get(key)) >= revision;
  }

  /** A reader that does not have a key need not be told of its deletion. */
  #lacks(key: string): boolean {
    return this.#view.get(key)?.kind !== 'future';
  }

  /** Whether this version or a later one is a deletion, before the given revision. */
  #isDeletedSince(version: Version, before = Infinity): boolean {
    let next: Version | undefined = version;
    while (next !== undefined && next.revision < before) {
      if (next.state === 'deleted') return true;
      next = this.#timeline.after(next.key, next.revision);
    }
    return false;
  }

  #describeLack({ key, revision }: Version): string {
    const has = this.#view.get(key)?.revision;
    return `${this.#name} had ${key} at ${has === undefined ? 'no revision' : `revision ${has}`}, but not at ${revision}`;
  }

  /** The reader has got beyond all versions up to this revision. */
  passed(revision: number, atMs: number): void {
    const rule = 'subscription without gaps';
    const { versions } = this.#selection;
    const notReached = this.#timeline.notReachedAt(atMs);
    for (
      let next = versions[this.#nextVersion];
      next !== undefined && next.revision <= revision;
      next = versions[this.#nextVersion]
    ) {
      this.#nextVersion += 1;
      const { key } = next;
      if (this.#has(next)) this.#findings.judged(rule);
      else if (next.state === 'deleted' && this.#lacks(key)) this.#owed.delete(key);
      else {
        if (!this.#owed.has(key)) this.#owed.set(key, { version: next, since: this.#events });
        if ((this.#timeline.after(key, next.revision)?.revision ?? Infinity) < notReached) continue;
        if (next.mayLapse || this.#evidence.mayHaveUnseen(key, atMs)) this.#findings.undecided(rule);
        else
          this.#findings.judged(
            rule,
            `at revision ${revision}, ${this.#describeLack(next)}, which was its latest`,
          );
      }
    }
  }

  #checkProgress(atMs: number): void {
    const patience = patienceOf(this.#selection);
    const waited = (what: string): string =>
      `${this.#name} got ${patience} changes of its ${this.#selection.keys.length} keys, but not ${what}`;
    if (!this.#isCaughtUp && this.#events - this.#calmSince === patience)
      this.#findings.judged('caught_up arrives', waited('caught_up'));
    for (const [key, { version, since }] of this.#owed) {
      if (this.#events - since < patience) return;
      if (this.#events - this.#calmSince < patience && this.#mayHaveLapsed(version, atMs)) continue;
      this.#owed.delete(key);
      if (this.#lacks(key) && this.#evidence.writes(key).some(({ input }) => isDeletion(input)))
        this.#findings.undecided('busy keys arrive');
      else this.#findings.judged('busy keys arrive', waited(`${key}, which had changed before them`));
    }
  }

  #checkExact(key: string, revision: number, atMs: number): void {
    const rule = 'one revision at caught_up';
    const actual = this.#timeline.upTo(key, revision);
    const shown = this.#view.get(key);
    if (shown === undefined && (actual?.revision ?? 0) <= this.#from) return;
    const hasActual = actual === undefined || this.#has(actual);
    if (
      (hasActual && (shown?.revision ?? 0) <= revision) ||
      (this.#lacks(key) && actual?.state === 'deleted')
    )
      return this.#findings.judged(rule);
    if (this.#lacks(key) && this.#evidence.mayHaveUnseen(key, atMs, isDeletion))
      return this.#findings.undecided(rule);
    this.#findings.judged(
      rule,
      `${this.#name} caught up to revision ${revision} with ${key} at ${shown?.revision ?? 'none'}, ` +
        `but the store had it at ${actual?.revision ?? 'none'}`,
    );
  }

  #checkPresent(key: string, atMs: number): void {
    const rule = 'complete at caught_up';
    const known = this.#timeline.knownBefore(key, this.#subscription.callMs);
    const passed = this.#timeline.upTo(key, this.#existed);
    const initial = (known?.revision ?? 0) > (passed?.revision ?? 0) ? known : passed;
    if (initial === undefined || initial.state === 'deleted') return;
    if (this.#has(initial)) return this.#findings.judged(rule);
    if (this.#isDeletedSince(initial, this.#timeline.notReachedAt(atMs))) return;
    if (this.#evidence.mayHaveUnseen(key, atMs, isDeletion)) return this.#findings.undecided(rule);
    this.#findings.judged(
      rule,
      `at caught_up, ${this.#describeLack(initial)}, although the key existed throughout`,
    );
  }
}

const checkSubscription = (
  evidence: Evidence,
  findings: Findings,
  subscription: HistorySubscription,
): void => {
  const { eras, rest } = evidence;
  const { from, clusterId, events, callMs, endMs, endPosition } = subscription;
  const start = { era: eras.ofCluster(from?.clusterId ?? clusterId), from: from?.revision ?? 0, existed: 0 };
  let pass = new Pass(evidence, findings, subscription, start);
  for (const event of events) {
    if (event.kind === 'future' || event.kind === 'deleted') pass.changed(event);
    else if (event.kind === 'caught_up') pass.caughtUp(event.position.revision, event.atMs);
    else {
      const era = eras.ofCluster(event.position.clusterId);
      const existed = era === pass.era ? pass.revision : (eras.restores[era - 1]?.revision ?? 0);
      pass = new Pass(evidence, findings, subscription, { era, from: 0, existed });
    }
  }
  // Whatever the position skips, a program that resumes from it never gets.
  if (endMs !== undefined && endPosition !== undefined) pass.passed(endPosition.revision, endMs);
  if (rest !== undefined && endMs === undefined && callMs <= rest.sinceMs) pass.rested(rest.sinceMs);
};

export const checkSubscriptions = (evidence: Evidence, findings: Findings): void => {
  for (const subscription of recordsOf(evidence.history, 'subscription'))
    checkSubscription(evidence, findings, subscription);
};
