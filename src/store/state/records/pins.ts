/**
 * Lets a slow reader finish reading the state as of one revision, while keys keep changing.
 *
 * The table of futures has only each key's latest version. A pin names a revision and some patterns. While it is open, the versions that
 * its reader has yet to read are kept here when they are replaced. Pins belong to one server: they are neither replicated nor stored.
 */
import { copyBytes, type Change, type Future } from '../../../protocol/index.ts';
import { SegmentTrie, type Pattern } from '../../../protocol/scopes/index.ts';
import { assert } from '../assert.ts';
import { RevisionList } from '../indexes/revision-list.ts';
import type { Pin } from '../types.ts';
import type { KeyRecord } from './key-record.ts';

/** A version of a key that is no longer its latest. */
export interface ReplacedVersion {
  readonly revision: number;
  readonly change: Change;
  /** The revision of the key's next change. */
  readonly replacedAt: number;
}

/** The objects of one version, apart from its key and content. */
const versionOverheadBytes = 512;
/** If more pins than this share a pattern, a version is kept without asking each of them, so that a write stays cheap. */
const pinsAskedMax = 8;

const bytesOf = (key: string, future: Future | undefined): number =>
  versionOverheadBytes + key.length + (future?.value?.length ?? 0) + (future?.rejection?.message.length ?? 0);

/** A value is a view of a slab of up to 1 MiB, which it would keep alive. */
const withOwnValue = (future: Future): Future =>
  future.value === undefined ? future : { ...future, value: copyBytes(future.value) };

/** The open pins that have one pattern. */
interface PatternPins {
  readonly pins: Set<Pin>;
}

const isNeededBy = ({ pins }: PatternPins, revision: number): boolean => {
  if (pins.size > pinsAskedMax) return true;
  for (const pin of pins) if (pin.readUpTo < revision && revision <= pin.revision) return true;
  return false;
};

/**
 * Versions are kept in two lists. When the young one has half of the bytes, it becomes the old one, and the old one is dropped. The pins
 * that needed it are then lost.
 */
export class Pins {
  readonly #listBytesMax: number;
  readonly #byPatternText = new Map<string, PatternPins>();
  readonly #byKey = new SegmentTrie<PatternPins>();
  /** The revision of the latest pin, or 0 if none is open. No later version is needed. */
  #newestRevision = 0;
  #young = new RevisionList<ReplacedVersion>();
  #old = new RevisionList<ReplacedVersion>();
  #youngBytes = 0;
  /** The highest `replacedAt` in the old list. */
  #oldReplacedUpTo = 0;
  /** Versions that were replaced up to this revision may have been dropped. */
  #droppedUpTo = 0;

  constructor(bytesMax: number) {
    this.#listBytesMax = bytesMax / 2;
  }

  /** The kept versions, each list in the order of revisions. */
  get lists(): readonly RevisionList<ReplacedVersion>[] {
    return [this.#old, this.#young];
  }

  /** `revision` must be the state's present revision. */
  open(patterns: readonly Pattern[], revision: number, readUpTo: number): Pin {
    assert(revision >= this.#newestRevision, `revision ${revision} is pinned after ${this.#newestRevision}`);
    this.#newestRevision = revision;
    const pin: Pin = {
      revision,
      readUpTo,
      isLost: () => revision < this.#droppedUpTo,
      release: () => this.#release(pin, patterns),
    };
    for (const pattern of patterns) this.#pinsOf(pattern).pins.add(pin);
    return pin;
  }

  /** Call it before the record gets its change of revision `replacedAt`. */
  keepIfNeeded({ key, revision, future }: KeyRecord, replacedAt: number): void {
    if (revision > this.#newestRevision) return;
    let isNeeded = false;
    this.#byKey.match(key, (pins) => {
      isNeeded ||= isNeededBy(pins, revision);
    });
    if (!isNeeded) return;
    const bytes = bytesOf(key, future);
    if (this.#youngBytes + bytes > this.#listBytesMax) this.#dropOldList(replacedAt);
    const change: Change =
      future === undefined
        ? { kind: 'deleted', revision, key }
        : { kind: 'future', revision, key, future: withOwnValue(future) };
    this.#young.add({ revision, change, replacedAt });
    this.#youngBytes += bytes;
  }

  #pinsOf(pattern: Pattern): PatternPins {
    const known = this.#byPatternText.get(pattern.text);
    if (known !== undefined) return known;
    const added = { pins: new Set<Pin>() };
    this.#byPatternText.set(pattern.text, added);
    this.#byKey.add(pattern, added);
    return added;
  }

  #release(pin: Pin, patterns: readonly Pattern[]): void {
    for (const pattern of patterns) {
      const shared = this.#byPatternText.get(pattern.text);
      shared?.pins.delete(pin);
      if (shared?.pins.size !== 0) continue;
      this.#byPatternText.delete(pattern.text);
      this.#byKey.remove(pattern, shared);
    }
    if (this.#byPatternText.size > 0) return;
    this.#newestRevision = 0;
    this.#old = new RevisionList();
    this.#young = new RevisionList();
    this.#youngBytes = 0;
  }

  #dropOldList(presentRevision: number): void {
    this.#droppedUpTo = this.#oldReplacedUpTo;
    this.#oldReplacedUpTo = presentRevision;
    this.#old = this.#young;
    this.#young = new RevisionList();
    this.#youngBytes = 0;
  }
}
