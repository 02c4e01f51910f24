/**
 * The peers whose release was too old for a link when they were last in contact.
 *
 * Such a peer never reports whether it has data. So an empty server remembers it on disk: the operator is told to stop all servers, and may
 * well start the empty ones first.
 */
import type { PeerWrite } from '../../disk/index.ts';
import { tooOldReason } from '../../peers/index.ts';
import type { MemberDescription } from './member-directory.ts';

/** The peer record with their ids, separated by commas. */
const recordKey = 'too-old';

export interface OldPeersOptions {
  readonly members: () => readonly MemberDescription[];
  readonly hasLog: () => boolean;
  readonly peerRecords: ReadonlyMap<string, Uint8Array>;
  readonly savePeerRecord: (write: PeerWrite) => void;
}

export class OldPeers {
  readonly #options: OldPeersOptions;
  readonly #ids: Set<number>;

  constructor(options: OldPeersOptions) {
    this.#options = options;
    const record = options.hasLog() ? undefined : options.peerRecords.get(recordKey);
    this.#ids = new Set(record && Buffer.from(record).toString().split(',').map(Number));
  }

  /** Call it for each answer of a peer. */
  answered(peer: number, isTooOld: boolean): void {
    if (this.#ids.has(peer) === isTooOld) return;
    if (isTooOld) this.#ids.add(peer);
    else this.#ids.delete(peer);
    if (this.#options.hasLog()) return;
    const value = this.#ids.size === 0 ? undefined : Buffer.from([...this.#ids].join());
    this.#options.savePeerRecord({ key: recordKey, value });
  }

  has(peer: number): boolean {
    return this.#ids.has(peer);
  }

  /** One sentence for each that is still a member. */
  get problems(): readonly string[] {
    return this.#options.members().flatMap(({ id, name }) => (this.has(id) ? tooOldReason(name) : []));
  }
}
