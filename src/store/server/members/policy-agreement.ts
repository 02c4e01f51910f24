/**
 * Finds the members that enforce other policies than this server. Applied policies are replicated, so only policy files can differ. Each
 * server reports the digest of its own in its status.
 */
import { createHash } from 'node:crypto';
import {
  meaningOfPolicies,
  policiesDifferStart,
  type PolicyDocument,
} from '../../../protocol/scopes/index.ts';
import type { Store } from '../../state/index.ts';
import type { ServerOptions } from '../options.ts';
import type { Membership } from './membership.ts';
import type { PeerStatuses } from './peer-statuses.ts';

interface PolicyAgreementOptions extends Pick<ServerOptions, 'filePolicies' | 'logger'> {
  readonly store: () => Store;
  readonly membership: Membership;
  readonly statuses: PeerStatuses;
}

export class PolicyAgreement {
  readonly #options: PolicyAgreementOptions;
  #hashed: { readonly document: PolicyDocument; readonly digest: string } | undefined;
  #loggedWarning: string | undefined;

  constructor(options: PolicyAgreementOptions) {
    this.#options = options;
  }

  /** Of this server's policy file, while that is in force. */
  get digest(): string | undefined {
    const { filePolicies, store } = this.#options;
    if (filePolicies === undefined || store().access?.policies !== undefined) return undefined;
    const document = filePolicies();
    if (this.#hashed?.document !== document) {
      const digest = createHash('sha256').update(meaningOfPolicies(document)).digest('base64url');
      this.#hashed = { document, digest };
    }
    return this.#hashed.digest;
  }

  /** The names of the reachable members with another digest. A member that is down reads its file again when it starts. */
  get differing(): readonly string[] {
    const { membership, statuses } = this.#options;
    const own = this.digest;
    if (own === undefined) return [];
    return membership.directory.current
      .filter(({ id }) => membership.isReachable(id) && (statuses.policyDigestOf(id) ?? own) !== own)
      .map(({ name }) => name);
  }

  /** For operators. */
  get warnings(): readonly string[] {
    const { differing } = this;
    if (differing.length === 0) return [];
    return [
      `${policiesDifferStart} ${differing.join(', ')}, so one server may grant what another refuses: ` +
        'run futurestore acl apply with the right policy file (with the module, run Puppet on every server instead)',
    ];
  }

  /** Call it periodically. */
  logChange(): void {
    const [warning] = this.warnings;
    if (warning === this.#loggedWarning) return;
    this.#loggedWarning = warning;
    const { logger } = this.#options;
    if (warning === undefined) logger.info({}, 'no reachable server reports other policies any more');
    else logger.warn({}, warning);
  }
}
