/**
 * Asks the PuppetDB service whether PuppetDB has stored all that it was sent. PuppetDB queues catalogs and deactivations, so even a new
 * answer to a question can lack them.
 *
 * The orchestrator writes one `QueueRequest` for all waits, and the service replies to each version with a `QueueReport`.
 */
import { flag, list, object, optional, text, wholeNumber } from '../../protocol/schemas/index.ts';
import { recordReader } from './records.ts';

export interface QueueRequest {
  /** The report must date from this time or later. */
  readonly afterMs: number;
  readonly nodes: readonly string[];
  /** The orchestrator knows which catalog each of them must have. */
  readonly checksCatalogs?: true | undefined;
}

export interface StoredNode {
  readonly name: string;
  /** PuppetDB has no such node, not even an inactive one. */
  readonly isUnknown?: true;
  /** It is deactivated or expired. */
  readonly isInactive?: true;
  /** The UUID of its catalog in PuppetDB. */
  readonly catalog?: string;
}

export interface QueueReport {
  /** Unless there is a `problem`, PuppetDB's queue was empty at this time or later. */
  readonly asOfMs: number;
  readonly problem?: string;
  /** The requested nodes, read after the queue was found empty. */
  readonly nodes: readonly StoredNode[];
}

const whole = wholeNumber(0);

export const readQueueRequest = recordReader<QueueRequest>(
  'the request',
  object({ afterMs: whole, nodes: list(text), checksCatalogs: flag }),
);

export const readQueueReport = recordReader<QueueReport>(
  'the report',
  object({
    asOfMs: whole,
    problem: optional(text),
    nodes: list(object({ name: text, isUnknown: flag, isInactive: flag, catalog: optional(text) })),
  }),
);
