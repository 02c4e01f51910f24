/** The format of events, and where they are stored. */

export type EventKind =
  | 'published'
  | 'withdrawn'
  | 'denied'
  | 'started'
  | 'asked'
  /** A person has answered an approval with a rule. `approved` or `refused` follows if the answer counts. */
  | 'answered'
  | 'approved'
  | 'refused'
  | 'cancelled'
  | 'ended'
  /** A person has changed a record of the run in any other way, for example by deleting it. */
  | 'altered';

/** What follows from the write alone. */
export interface EventFields {
  /** Newer servers may record other kinds. */
  readonly kind: EventKind;
  /** 'realm:name'. */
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
 * The events are a ring of this many keys, which are overwritten and never deleted. A deletion would change the generations of other
 * keys, so an older server, which skips events, would diverge. All servers must have the same number.
 */
export const eventsKept = 50_000;

/** Its value is the number of the last event. */
export const lastEventKey = 'futurestore/events';

export const eventsPattern = `${lastEventKey}/*`;

export const eventKey = (number: number): string =>
  `${lastEventKey}/${String(number % eventsKept).padStart(5, '0')}`;

export const eventsProducer = 'system:events';
