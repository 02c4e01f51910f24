/**
 * Knows whether all members can read the newer commands of the log, also while one of them is down.
 *
 * Links tell the versions of the members that run. For the others, the replicated state keeps the lowest version that the members had when
 * they were last seen.
 */
import { peerProtocolVersion } from '../../peers/index.ts';
import type { Store } from '../../state/index.ts';
import type { Commands } from '../requests/commands.ts';
import type { Membership } from './membership.ts';

export interface ClusterVersionOptions {
  readonly self: number;
  readonly incarnation: number;
  readonly membership: Pick<Membership, 'versionOf' | 'otherMemberIds'>;
  readonly store: () => Store;
  readonly commands: Commands;
}

export class ClusterVersion {
  readonly #options: ClusterVersionOptions;
  /** The number of this server's last `cluster_version` command. */
  #commandNumber = 0;

  constructor(options: ClusterVersionOptions) {
    this.#options = options;
  }

  /** The lowest peer protocol version of all members. A command that 0.5 cannot read must wait for it. */
  get lowest(): number {
    const { membership } = this.#options;
    const store = this.#options.store();
    let lowest = peerProtocolVersion;
    for (const member of membership.otherMemberIds) {
      // A member that has never started will be installed from the current release.
      const hasStarted = store.announcedIncarnationOf(member) !== undefined;
      lowest = Math.min(lowest, membership.versionOf(member) ?? (hasStarted ? store.clusterVersion : lowest));
    }
    return lowest;
  }

  /** Corrects the record. Every server does so, because a stored state may lack the record although the leader's has it. */
  tick(): void {
    const { self, incarnation, commands } = this.#options;
    const store = this.#options.store();
    // Until this server has applied its own start, its state may lack that of other members.
    if (store.announcedIncarnationOf(self)?.incarnation !== incarnation) return;
    const { lowest } = this;
    if (lowest === store.clusterVersion || commands.isPending(this.#commandNumber)) return;
    this.#commandNumber = commands.submit({ kind: 'cluster_version', version: lowest }).number;
  }
}
