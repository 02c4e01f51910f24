/**
 * The level is the protocol's minor version: it says which additions a client or server knows.
 *
 * Clients refuse unknown fields, so a server may send an addition only
 * to clients that know it. A client offers its level as one more WebSocket subprotocol, which no server ever chooses.
 * Older servers ignore it there, and browsers can offer it, too.
 *
 * Level 2: Goaway.endpoints, and `draining` of a member and of its status.
 * Level 3: Goaway.here.
 * Level 4: Push.also.
 * Level 5: Welcome.level, by which a client knows what it may ask; since when a future's producer is gone; and `warnings`
 * of a member's status.
 * Level 6: Welcome.variables.
 * Level 7: the request `rights`.
 * Level 8: `backupAtMs` of a member's status.
 * Level 9: streams.
 * Level 10: the request `rights_of`.
 * Level 11: `fileDocument` of the access state.
 * Level 12: Welcome.foundingId.
 * Level 13: Push.catchingUpTo and ClockResult.revision.
 * Level 14: ClockResult.restoreFloor, Subscribed.visibility, and `timeAheadMs` of a snapshot.
 * Level 15: ServerFrame.endpoints.
 * Level 16: `stale` of a snapshot read. Without it, a server that has no leader refuses the read.
 */
export const protocolLevel = 16;

export const staleSnapshotLevel = 16;

export const restoreFloorLevel = 14;

export const catchingUpLevel = 13;

export const clockRevisionLevel = 13;

export const foundingIdLevel = 12;

/** The level of 0.5. A client refuses a server with a lower one. */
export const serverLevelLeast = 15;

const prefix = 'futurestore.v1.level.';

/** A client offers this after its subprotocols. */
export const levelSubprotocol = `${prefix}${protocolLevel}`;

/** The level of a client that offers these subprotocols. */
export const offeredProtocolLevel = (offered: Iterable<string>): number => {
  for (const name of offered) {
    const digits = name.startsWith(prefix) ? name.slice(prefix.length) : '';
    if (/^[1-9][0-9]{0,3}$/.test(digits)) return Number(digits);
  }
  return 1;
};
