import type { Change, Future } from '../../../../src/protocol/index.ts';
import { matches, type Pattern } from '../../../../src/protocol/scopes/index.ts';
import type { FeedSource } from '../../../../src/store/feed/index.ts';
import type { ChangesQuery, ListPage, ListQuery, Pin } from '../../../../src/store/state/index.ts';

export type Edit =
  | { readonly key: string; readonly kind: 'pending' }
  | { readonly key: string; readonly kind: 'delete' }
  | { readonly key: string; readonly kind: 'rejected'; readonly expiresAtMs?: number }
  | {
      readonly key: string;
      readonly kind: 'resolved';
      readonly value?: string | Uint8Array;
      readonly expiresAtMs?: number;
      readonly generation?: number;
    };

const future = (edit: Edit, revision: number, generation: number): Future => ({
  key: edit.key,
  generation,
  state: edit.kind === 'delete' ? 'pending' : edit.kind,
  revision,
  contentType: 'text/plain',
  sensitive: false,
  producer: 'puppet:producer',
  changedAtMs: 0,
  ...(edit.kind === 'resolved'
    ? { value: typeof edit.value === 'object' ? edit.value : Buffer.from(edit.value ?? `v${revision}`) }
    : {}),
  ...(edit.kind === 'rejected' ? { rejection: { code: 'REJECTED', message: 'no' } } : {}),
  ...('expiresAtMs' in edit ? { expiresAtMs: edit.expiresAtMs } : {}),
});

/** A simple replacement for the store: the latest change of each key, in the order of revisions. */
export class FakeSource implements FeedSource {
  readonly clusterId: string;
  readonly epoch: number;
  revision = 0;
  forgottenUpTo = 0;
  /**
   * What to do if a page is too small for all changes of a revision. True: return some of them, with `upTo` before this revision.
   * False: return all of them.
   */
  cutsRevisions = false;
  /** How many keys one page of `list` compares at most. */
  keysPerPage = Infinity;
  /** `reads` and the three fields below count the work that the feed has caused. */
  reads = 0;
  freshened = 0;
  visits = 0;
  longestPage = 0;
  /** The open pins, each with its copy of the state. Deleting one makes it lost. */
  readonly pins = new Map<Pin, readonly Change[]>();
  #latest = new Map<string, Change>();
  /** All changes that there ever were. */
  #log: Change[] = [];
  #ordered: Change[] | undefined;

  constructor({ clusterId = 'cluster', epoch = 1 }: { clusterId?: string; epoch?: number } = {}) {
    this.clusterId = clusterId;
    this.epoch = epoch;
  }

  copy(): FakeSource {
    const copy = new FakeSource({ clusterId: this.clusterId, epoch: this.epoch });
    copy.revision = this.revision;
    copy.forgottenUpTo = this.forgottenUpTo;
    copy.cutsRevisions = this.cutsRevisions;
    copy.keysPerPage = this.keysPerPage;
    copy.#latest = new Map(this.#latest);
    copy.#log = [...this.#log];
    return copy;
  }

  /** Applies all edits in one revision. Deletions of absent keys are ignored. If no edit remains, there is no new revision. */
  commit(...edits: readonly Edit[]): Change[] {
    const last = new Map(edits.map((edit) => [edit.key, edit]));
    const real = [...last.values()].filter(
      (edit) => edit.kind !== 'delete' || this.#latest.get(edit.key)?.kind === 'future',
    );
    if (real.length === 0) return [];
    this.revision += 1;
    this.#ordered = undefined;
    return real.map((edit) => {
      const { revision } = this;
      const before = this.#latest.get(edit.key);
      const generation =
        edit.kind === 'resolved' && edit.generation !== undefined
          ? edit.generation
          : before?.kind === 'future'
            ? before.future.generation
            : 1;
      const change: Change =
        edit.kind === 'delete'
          ? { kind: 'deleted', revision, key: edit.key }
          : { kind: 'future', revision, key: edit.key, future: future(edit, revision, generation) };
      this.#latest.delete(edit.key);
      this.#latest.set(edit.key, change);
      this.#log.push(change);
      return change;
    });
  }

  /** Expires all futures whose TTL has passed, in one revision. */
  sweep(nowMs: number): Change[] {
    const passed = this.all().filter((present) => this.fresh(present, nowMs) !== present);
    if (passed.length === 0) return [];
    this.revision += 1;
    this.#ordered = undefined;
    return passed.map((present) => {
      const expired = { ...this.fresh(present, nowMs), revision: this.revision };
      const change: Change = {
        kind: 'future',
        revision: this.revision,
        key: present.key,
        future: expired,
      };
      this.#latest.delete(present.key);
      this.#latest.set(present.key, change);
      this.#log.push(change);
      return change;
    });
  }

  forget(upTo: number): void {
    this.forgottenUpTo = Math.max(this.forgottenUpTo, Math.min(upTo, this.revision));
    for (const [key, change] of this.#latest) {
      if (change.kind === 'deleted' && change.revision <= this.forgottenUpTo) this.#latest.delete(key);
    }
    this.#ordered = undefined;
  }

  all(): Future[] {
    return [...this.#latest.values()].flatMap((change) => (change.kind === 'future' ? [change.future] : []));
  }

  latest(): readonly Change[] {
    this.#ordered ??= [...this.#latest.values()];
    return this.#ordered;
  }

  /** Each key's last change up to the revision. */
  asOf(revision: number): Change[] {
    const earlier = this.#log.filter((change) => change.revision <= revision);
    return [...new Map(earlier.map((change) => [change.key, change])).values()];
  }

  pin(_patterns: readonly Pattern[], readUpTo: number): Pin {
    const pin: Pin = {
      revision: this.revision,
      readUpTo,
      isLost: () => !this.pins.has(pin),
      release: () => void this.pins.delete(pin),
    };
    this.pins.set(pin, this.latest());
    return pin;
  }

  peek(key: string): Future | undefined {
    const change = this.#latest.get(key);
    return change?.kind === 'future' ? change.future : undefined;
  }

  get(key: string): Future | undefined {
    this.reads += 1;
    return this.peek(key);
  }

  fresh(present: Future, nowMs: number): Future {
    this.freshened += 1;
    if (present.state === 'expired' || present.state === 'pending') return present;
    if (present.expiresAtMs === undefined || present.expiresAtMs > nowMs) return present;
    const { value: _value, rejection: _rejection, ...rest } = present;
    return { ...rest, state: 'expired' };
  }

  list({ pattern, after, limit, visitMax, nowMs }: ListQuery): ListPage {
    const left = this.all()
      .filter(({ key }) => key > after)
      .sort((a, b) => (a.key < b.key ? -1 : 1));
    const futures: Future[] = [];
    const most = Math.min(visitMax ?? Infinity, this.keysPerPage);
    let looked = 0;
    while (looked < left.length && looked < most && futures.length < limit) {
      const present = left[looked];
      looked += 1;
      if (present !== undefined && matches(pattern, present.key)) futures.push(this.fresh(present, nowMs));
    }
    this.visits += looked;
    const next = looked === left.length ? undefined : futures.at(-1)?.key;
    const resumeAfter = looked === left.length || next !== undefined ? undefined : left[looked - 1]?.key;
    return { futures, next, resumeAfter, looked };
  }

  changesAfter(query: ChangesQuery): { changes: Change[]; upTo: number; looked: number; manyKeys: boolean } {
    const ordered = query.pin === undefined ? this.latest() : this.pins.get(query.pin);
    if (ordered === undefined) throw new Error('a lost pin is read');
    const changes: Change[] = [];
    let upTo = query.revision;
    let bytes = 0;
    let visits = 0;
    let at = firstAfter(ordered, query.revision);
    for (; at < ordered.length; at += 1) {
      const change = ordered[at];
      if (change === undefined) break;
      const full = changes.length >= query.limit || bytes >= query.bytesMax || visits >= query.visitMax;
      const whole = ordered[at - 1]?.revision !== change.revision;
      if (full && (whole || this.cutsRevisions)) break;
      visits += 1;
      if (!query.patterns.some((pattern) => matches(pattern, change.key))) continue;
      changes.push(change);
      bytes += change.kind === 'future' ? (change.future.value?.length ?? 0) : 0;
    }
    const next = ordered[at];
    if (next === undefined) upTo = query.pin?.revision ?? this.revision;
    else if (visits > 0) upTo = Math.max(query.revision, next.revision - 1);
    this.visits += visits;
    this.longestPage = Math.max(this.longestPage, changes.length);
    return { changes, upTo, looked: visits * query.patterns.length, manyKeys: false };
  }
}

const firstAfter = (ordered: readonly Change[], revision: number): number => {
  let low = 0;
  let high = ordered.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((ordered[middle]?.revision ?? 0) <= revision) low = middle + 1;
    else high = middle;
  }
  return low;
};
