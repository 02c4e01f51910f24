/**
 * How far cluster time is from the servers' wall clocks. Each server keeps that on its disk.
 *
 * After the machines were paused for an hour, cluster time is an hour behind. If all servers then restart, the wall clocks
 * must tell only how long they were down. Starting from the time of day would take that hour off every TTL.
 */
import type { PeerWrite } from '../../disk/index.ts';

/** It is among the records about peers, where older versions ignore it. */
const recordKey = 'clock';

/** Smaller changes are not saved, because network delays cause them too. */
const precisionMs = 250;

/** From this difference on, servers warn, and a restore sets cluster time right. */
const wrongFromMs = 60_000;

export class ClockOffset {
  #aheadMs: number;

  constructor(peerRecords: ReadonlyMap<string, Uint8Array>) {
    this.#aheadMs = Number(new TextDecoder().decode(peerRecords.get(recordKey)));
  }

  /** 0 if cluster time is ahead: those wall clocks may have been corrected since, and a late start would shorten TTLs. */
  get behindMs(): number {
    return Math.max(0, -this.#aheadMs);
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
    return [{ key: recordKey, value: Buffer.from(String(aheadMs)) }];
  }
}
