/** Tells whether a relay's cached answer is current. This file loads nothing else, because the fast path uses it. */
import type { JsonError } from './relay-json.ts';

/** A part of the response to GET /v1/status. */
export interface RelayConnection {
  readonly connected: boolean;
  /** When `connected` last changed. */
  readonly since: string;
  readonly last_error?: JsonError;
}

/** A connected relay answers awaits of the keys that it follows from its cache. Those are current if it was connected throughout the request. */
export const stayedConnected = (before: RelayConnection | undefined, after: RelayConnection): boolean =>
  after.connected && before?.connected === true && before.since === after.since;
