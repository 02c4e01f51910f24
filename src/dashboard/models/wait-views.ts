/** The views of missing keys and their waiters. */
import type { Action, NameSample, Rows } from './parts.ts';

export interface MissingKey {
  readonly id: string;
  /** The awaited key or turn, or the awaited pattern and how many of its keys are needed. */
  readonly what: string;
  /** The key whose page explains the wait. Absent for a pattern. */
  readonly key?: string;
  /** A sentence that explains why there is no value. */
  readonly story: string;
  /** Nothing is working on the value. */
  readonly isStalled: boolean;
  readonly sinceMs: number;
  readonly waiters: NameSample;
}

export interface WaitsView {
  readonly kind: 'waits';
  readonly missing: Rows<MissingKey>;
  /** How many of the keys are stalled. */
  readonly stalled: number;
  /** Warnings about data that could not be read. */
  readonly unseen: readonly string[];
}

export interface Waiter {
  readonly id: string;
  readonly who: string;
  readonly node: string;
  /** Where in its manifest it waits: `File[/etc/a] (site.pp:12)`. */
  readonly place?: string;
  readonly run?: string;
  /** The server that it is connected to. */
  readonly server?: string;
  readonly sinceMs: number;
  readonly isStalled: boolean;
}

/** One link in the chain from a missing key to its cause: `who` publishes `key`, but waits for the next link's key first. */
export interface ChainLink {
  readonly id: string;
  readonly key: string;
  /** Absent if the key is undeclared, or hidden from the viewer. */
  readonly who?: string;
  /** Where in its manifest `who` publishes the key. */
  readonly publishedBy?: string;
  /** Where in its manifest `who` is blocked, waiting for the next link's key. */
  readonly waitsAt?: string;
  /** The key is resolved when its node gets this turn. */
  readonly turn?: string;
}

export interface WaitView {
  readonly kind: 'wait';
  readonly key: string;
  /** The turn that the key grants. `waiters` are then those of all nodes that are queued for it. */
  readonly turn?: string;
  /** Why the key has no value. Absent: it has one. */
  readonly story?: string;
  readonly advice?: string;
  readonly isStalled: boolean;
  readonly chain: readonly ChainLink[];
  /** Set for a deadlock: the last link waits for this earlier key of the chain, which closes the cycle. */
  readonly closes?: string;
  readonly waiters: Rows<Waiter>;
  readonly actions: readonly Action[];
}
