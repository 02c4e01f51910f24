/** Builds the status that a server reports to its gateways, and detects when it has changed. */
import type { Store } from '../../state/index.ts';
import type { ServerIdentity, LocalStatus } from '../port.ts';

export interface GatewayStatusOptions {
  readonly store: () => Store;
  readonly identity: () => ServerIdentity;
  readonly redirectReason: () => LocalStatus['redirectReason'];
  /** Returns undefined unless this server leads. Its `olderMember` describes a server that runs an older version, if there is one. */
  readonly leading: () => LocalStatus['leading'];
}

const isSameLeadership = (one: LocalStatus['leading'], other: LocalStatus['leading']): boolean => {
  if (one === undefined || other === undefined) return one === other;
  return one.olderMember === other.olderMember;
};

export class GatewayStatus {
  readonly #options: GatewayStatusOptions;
  /** The last status that was sent to the gateways. */
  #reported: LocalStatus | undefined;

  constructor(options: GatewayStatusOptions) {
    this.#options = options;
  }

  now(): LocalStatus {
    const { store, identity } = this.#options;
    const leading = this.#options.leading();
    const redirectReason = this.#options.redirectReason();
    return {
      identity: identity(),
      revision: store().revision,
      ...(leading !== undefined && { leading }),
      ...(redirectReason !== undefined && { redirectReason }),
    };
  }

  /** Returns undefined if nothing has changed since the last call. */
  takeChanged(): LocalStatus | undefined {
    const status = this.now();
    const { epoch, foundingId, endpoints } = status.identity;
    const reported = this.#reported;
    const isUnchanged =
      reported?.revision === status.revision &&
      reported.redirectReason === status.redirectReason &&
      isSameLeadership(reported.leading, status.leading) &&
      reported.identity.epoch === epoch &&
      reported.identity.foundingId === foundingId &&
      reported.identity.endpoints.length === endpoints.length &&
      reported.identity.endpoints.every((url, index) => url === endpoints[index]);
    if (isUnchanged) return undefined;
    this.#reported = status;
    return status;
  }
}
