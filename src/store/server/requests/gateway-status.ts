/** Builds the status that a server reports to its gateways, and detects when it has changed. */
import type { Store } from '../../state/index.ts';
import type { ServerIdentity, LocalStatus } from '../port.ts';

export interface GatewayStatusOptions {
  readonly store: () => Store;
  readonly identity: () => ServerIdentity;
  readonly redirectReason: () => LocalStatus['redirectReason'];
  readonly leading: () => LocalStatus['leading'];
}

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
      reported.leading === status.leading &&
      reported.identity.epoch === epoch &&
      reported.identity.foundingId === foundingId &&
      reported.identity.endpoints.length === endpoints.length &&
      reported.identity.endpoints.every((url, index) => url === endpoints[index]);
    if (isUnchanged) return undefined;
    this.#reported = status;
    return status;
  }
}
