/** Sends a newer token on the present connection before the old one expires. */
import { reportBackgroundError } from '../base/index.ts';
import type { ClientLogger } from '../base/index.ts';
import type { Link } from './link.ts';
import { currentToken, tokenError } from './tokens.ts';
import type { TokenSource } from './tokens.ts';

export interface TokenRenewalOptions {
  readonly token: TokenSource | undefined;
  readonly logger: ClientLogger | undefined;
}

export interface TokenRenewalOwner {
  /** The socket that currently carries requests, if any. */
  link(): Link | undefined;
  authenticate(token: string): void;
}

/** If the renewal fails, the server closes the connection in the end, and the next connection gets a new token. */
export class TokenRenewal {
  readonly #options: TokenRenewalOptions;
  readonly #owner: TokenRenewalOwner;
  /** The link for which a token is being fetched. A new link does not wait for that token, which may never come. */
  #renewingFor: Link | undefined;

  constructor(options: TokenRenewalOptions, owner: TokenRenewalOwner) {
    this.#options = options;
    this.#owner = owner;
  }

  /**
   * Called when the server warns that the token expires in `remainingMs`. It repeats the warning, so a renewal may already be under way.
   */
  begin(remainingMs: number): void {
    const link = this.#owner.link();
    if (link === undefined || this.#renewingFor === link) return;
    const { token, logger } = this.#options;
    if (typeof token !== 'function') {
      logger?.warn({ remainingMs }, 'the token expires soon, and this client has no function to renew it');
      return;
    }
    this.#renewingFor = link;
    const finish = (): void => {
      if (this.#renewingFor === link) this.#renewingFor = undefined;
    };
    currentToken(token).then(
      (text) => {
        finish();
        // A newer link has already sent its own token in its first frame.
        if (this.#owner.link() === link) this.#owner.authenticate(text);
      },
      (error: unknown) => {
        finish();
        reportBackgroundError(
          logger,
          { problem: tokenError(error).message, remainingMs },
          'the token was not renewed',
        );
      },
    );
  }

  refused(problem: string): void {
    reportBackgroundError(this.#options.logger, { problem }, 'the token was not renewed');
  }
}
