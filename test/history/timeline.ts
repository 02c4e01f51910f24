/**
 * The versions that one cluster is known to have had, because some program was told of them. There may be others, which nobody saw:
 * those of unanswered writes, of deadlines and of expiries.
 */
import { append, countLeading, HighWater } from './lists.ts';
import { matcherOf } from './patterns.ts';
import type { KeyWrite, Sighting } from './sightings.ts';

export interface Version {
  readonly key: string;
  readonly revision: number;
  readonly generation: number | undefined;
  state: Sighting['state'];
  /** The store may end it without a write: it has a TTL, or is pending. */
  mayLapse: boolean;
  firstSeenMs: number;
  /** The acknowledged write that made it. */
  write: KeyWrite | undefined;
}

/** The keys of some patterns, and their versions in the order of revisions. */
export interface Selection {
  readonly keys: readonly string[];
  readonly versions: readonly Version[];
}

/** Collects the versions of one era. */
export class Versions {
  readonly #byKey = new Map<string, Map<number, Version>>();

  add({ key, revision, generation, state, atMs, seen, write }: Sighting): void {
    let versions = this.#byKey.get(key);
    if (versions === undefined) this.#byKey.set(key, (versions = new Map()));
    const hasTtl = (seen?.expiresAtMs ?? write?.input.ttlMs) !== undefined;
    const mayLapse = hasTtl || state === 'pending' || state === 'expired';
    const known = versions.get(revision);
    if (known === undefined) {
      versions.set(revision, { key, revision, generation, state, mayLapse, firstSeenMs: atMs, write });
      return;
    }
    // A value is shown as expired before the expiry gets a revision of its own.
    if (known.state === 'expired') known.state = state;
    known.mayLapse ||= mayLapse;
    known.firstSeenMs = Math.min(known.firstSeenMs, atMs);
    known.write ??= write;
  }

  /** Adds the versions of the previous era that its snapshot had. */
  inherit(previous: Versions, snapshotRevision: number): void {
    for (const version of previous.all()) {
      if (version.revision > snapshotRevision) continue;
      const versions = this.#byKey.get(version.key) ?? new Map<number, Version>();
      this.#byKey.set(version.key, versions.set(version.revision, version));
    }
  }

  all(): Version[] {
    return [...this.#byKey.values()].flatMap((versions) => [...versions.values()]);
  }
}

export class Timeline {
  readonly #all: readonly Version[];
  readonly #byKey = new Map<string, Version[]>();
  readonly #selections = new Map<string, Selection>();
  readonly #seen: HighWater;
  /** With both time and revision negated, so that it gives the lowest revision of the writes that were called after a time. */
  readonly #called: HighWater;

  constructor(versions: Versions) {
    this.#all = versions.all().sort((a, b) => a.revision - b.revision);
    for (const version of this.#all) append(this.#byKey, version.key, version);
    this.#seen = new HighWater(this.#all.map((one) => ({ atMs: one.firstSeenMs, value: one.revision })));
    this.#called = new HighWater(
      this.#all.flatMap(({ write, revision }) =>
        write === undefined ? [] : { atMs: -write.source.callMs, value: -revision },
      ),
    );
  }

  of(key: string): readonly Version[] {
    return this.#byKey.get(key) ?? [];
  }

  /** The key's last known version at that revision or before. */
  upTo(key: string, revision: number): Version | undefined {
    const versions = this.of(key);
    return versions[countLeading(versions, (one) => one.revision <= revision) - 1];
  }

  /** The key's first known version after that revision. */
  after(key: string, revision: number): Version | undefined {
    const versions = this.of(key);
    return versions[countLeading(versions, (one) => one.revision <= revision)];
  }

  /** The key's latest version that any program knew of before that time. */
  knownBefore(key: string, atMs: number): Version | undefined {
    const versions = this.of(key);
    const reached = this.reachedBefore(atMs);
    let at = countLeading(versions, (one) => one.revision <= reached) - 1;
    while ((versions[at]?.firstSeenMs ?? -Infinity) >= atMs) at -= 1;
    return versions[at];
  }

  /** A revision that the cluster had certainly reached before that time. */
  reachedBefore(atMs: number): number {
    return Math.max(0, this.#seen.before(atMs));
  }

  /** A revision that the cluster had certainly not reached at that time, because a write that was called later got it. */
  notReachedAt(atMs: number): number {
    return -this.#called.before(-atMs);
  }

  select(patterns: readonly string[]): Selection {
    const name = patterns.join(' ');
    let selection = this.#selections.get(name);
    if (selection === undefined) {
      const matcher = matcherOf(patterns);
      const keys = new Set([...this.#byKey.keys()].filter((key) => matcher.test(key)));
      selection = { keys: [...keys], versions: this.#all.filter(({ key }) => keys.has(key)) };
      this.#selections.set(name, selection);
    }
    return selection;
  }
}
