/**
 * The waiting record: what a program waits for when it can do nothing else, and which futures depend on that.
 *
 * The record is true for as long as it is in the store. It is written before the program blocks, and its deletion is
 * committed before the program settles anything. So all records at one revision describe one moment.
 */
import { limits } from '../index.ts';

/** A location in the user's manifests or scripts. The strings are untrusted. */
export interface WaitLocation {
  /** What waits or publishes, in its user's words: `File[/etc/a]`, `deploy.sh`. */
  readonly what?: string;
  readonly file?: string;
  readonly line?: number;
}

/** A wait for sets of keys. It is satisfied when enough sets have all their keys resolved. */
export interface SetsWait extends WaitLocation {
  readonly kind: 'sets';
  readonly sets: readonly (readonly string[])[];
  /** How many sets are needed. If absent, one set is, and the first rejected key ends the wait. */
  readonly atLeast?: number;
  /** Earlier generations of the keys are ignored. */
  readonly leastGeneration?: number;
  /** The waiter continues with a default if this wait fails, so it is the first choice for ending a deadlock. */
  readonly hasDefault?: boolean;
}

/** A wait for a number of resolved keys that match a pattern. */
export interface PatternWait extends WaitLocation {
  readonly kind: 'pattern';
  readonly pattern: string;
  /** How many keys are needed. If absent, one is. */
  readonly atLeast?: number;
  readonly leastGeneration?: number;
}

export type Wait = SetsWait | PatternWait;

/** A future that the waiter has declared and will settle later. */
export interface OwedKey extends WaitLocation {
  readonly key: string;
  /**
   * The indexes of the record's waits that must end, met or not, before this key can be settled. If absent, all of them must.
   */
  readonly after?: readonly number[];
}

export interface WaitingRecord {
  /** The id of the waiting Puppet run, if any. */
  readonly run?: string;
  readonly waits: readonly Wait[];
  readonly owes: readonly OwedKey[];
}

/** The keys whose states matter for the record. */
export const namedKeys = ({ waits, owes }: WaitingRecord): ReadonlySet<string> =>
  new Set([
    ...waits.flatMap((wait) => (wait.kind === 'sets' ? wait.sets.flat() : [])),
    ...owes.map(({ key }) => key),
  ]);

/** Any agent can write a record, and parsing it blocks a server's event loop. */
export const recordLimits = {
  /** Enough for about a thousand waits with their locations. */
  bytesMax: 256 * 1024,
  waitsMax: 1024,
  owesMax: 4096,
  /** For one wait, as in an await. */
  setsMax: limits.awaitKeysMax,
  keysMax: limits.awaitKeysMax,
  /** Longer texts are shortened, because the title of a resource can be a whole script. */
  textLengthMax: 256,
} as const;

/** The error code for a wait that can never finish. */
export const circularWait = 'CIRCULAR_WAIT';
