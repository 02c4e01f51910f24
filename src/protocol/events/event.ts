/** The format of audit events, which record who did what with a plan or a run, and the keys under which they are stored. */

export type EventKind =
  | 'published'
  /** A published plan was removed. */
  | 'withdrawn'
  /** A request to run a published plan was refused. */
  | 'denied'
  | 'started'
  /** A step has asked for approval. */
  | 'asked'
  /** A person has answered an approval whose rule says who may approve. `approved` or `refused` follows if the answer is valid. */
  | 'answered'
  | 'approved'
  | 'refused'
  | 'cancelled'
  | 'ended'
  /** A person has changed a record of the run in any other way, for example by deleting it. */
  | 'altered';

/** The fields that are derived from the write that causes the event. The state machine adds those of `RunEvent`. */
export interface EventFields {
  /** Newer servers may record other kinds. */
  readonly kind: EventKind;
  /** The principal that acted, as 'realm:name'. */
  readonly by: string;
  /** Absent for the cancellation of a single order, whose key does not name the plan. */
  readonly plan?: string;
  readonly run?: string;
  readonly step?: string;
  /** For the cancellation of a single order. */
  readonly node?: string;
  /** For `ended`: ok, failed or timed_out. */
  readonly outcome?: string;
}

export interface RunEvent extends EventFields {
  /** 'EPOCH-REVISION-NUMBER'. It is never used again, not even after a restore. */
  readonly id: string;
  /** 1, 2, 3, … */
  readonly number: number;
  /** Cluster time. */
  readonly atMs: number;
}

/**
 * Events are stored in a ring of this many keys. The number must be the same on all servers.
 *
 * Old events are overwritten, never deleted. Deleting a key affects the generations that new keys get, and the log of a cluster
 * must give the same generations with and without its events.
 */
export const eventsKept = 50_000;

/** Its value is the number of the last event. */
export const lastEventKey = 'futurestore/events';

export const eventsPattern = `${lastEventKey}/*`;

export const eventKey = (number: number): string =>
  `${lastEventKey}/${String(number % eventsKept).padStart(5, '0')}`;

export const eventsProducer = 'system:events';
