/**
 * How far cluster time is from the servers' wall clocks. Each server keeps that on its disk.
 *
 * After the machines were paused for an hour, cluster time is an hour behind. If all servers then restart, the wall clocks
 * must tell only how long they were down. Starting from the time of day would take that hour off every TTL.
 */
import type { PeerWrite } from '../../disk/index.ts';

/** These are among the records about peers, whose readers ignore unknown keys. */
const recordKey = 'clock';
const measuredAtKey = 'clock-measured-at';

/** Smaller changes are not saved, because network delays cause them too. */
const precisionMs = 250;

/** From this difference on, servers warn, and a restore sets cluster time right. */
const wrongFromMs = 60_000;

/** How far cluster time was behind the wall clocks when a server last ran. */
export interface SavedLag {
  /** 0 if cluster time was ahead: those wall clocks may have been corrected since, and a late start would shorten TTLs. */
  readonly behindMs: number;
  /** The cluster time at which it was saved, or 0 if unknown. Drift changes a lag, so that is minutes before the stop at most. */
  readonly atMs: number;
  /** The operator has asked for cluster time to catch up. */
  readonly mustCatchUp?: boolean;
}

export class ClockOffset {
  readonly savedLag: SavedLag;
  #aheadMs: number;

  constructor(peerRecords: ReadonlyMap<string, Uint8Array>, catchUpTime = false) {
    const saved = (key: string): number => Number(new TextDecoder().decode(peerRecords.get(key)));
    this.#aheadMs = saved(recordKey);
    this.savedLag = {
      behindMs: Math.max(0, -this.#aheadMs),
      atMs: saved(measuredAtKey),
      ...(catchUpTime && { mustCatchUp: true }),
    };
  }

  /** How far cluster time is ahead, or negative if it is behind. Undefined if it is about right. */
  get errorMs(): number | undefined {
    return Math.abs(this.#aheadMs) < wrongFromMs ? undefined : this.#aheadMs;
  }

  /** Takes the difference that a majority of the members' clocks shows at least. Returns what is to be saved. */
  measure(clusterMs: number, wallClocksMs: readonly number[], memberCount: number): readonly PeerWrite[] {
    const ascending = wallClocksMs.map((wallMs) => clusterMs - wallMs).sort((a, b) => a - b);
    const majority = Math.floor(memberCount / 2) + 1;
    const [atLeastMs, atMostMs] = [ascending.at(-majority), ascending.at(majority - 1)];
    if (atLeastMs === undefined || atMostMs === undefined) return [];
    const aheadMs = Math.round(Math.max(0, atLeastMs) + Math.min(0, atMostMs));
    if (Math.abs(aheadMs - this.#aheadMs) < precisionMs) return [];
    this.#aheadMs = aheadMs;
    return [
      { key: recordKey, value: Buffer.from(String(aheadMs)) },
      { key: measuredAtKey, value: Buffer.from(String(clusterMs)) },
    ];
  }
}
