/** Access control for the local server: only a browser that has opened a link is admitted. */
import { createHash, randomBytes } from 'node:crypto';

const hashOf = (secret: string): string => createHash('sha256').update(secret).digest('base64url');

export type Admitted =
  | { readonly ok: true; readonly session: string }
  | { readonly ok: false; readonly reason: string; readonly advice: string };

/**
 * A link works once. The browser that opens it gets a session, which lasts as long as this process. Other programs can read the
 * address of a page, such as from the history, so a link that was used must be worth nothing.
 *
 * Browsers send cookies to all ports of an address, so also to other users' servers on this machine. That is why a session is no cookie:
 * the browser keeps it in the storage of this origin, which includes the port.
 */
export class Admission {
  /** The secrets' hashes, so that comparing them tells nothing by the time it takes. */
  readonly #links = new Set<string>();
  readonly #usedLinks = new Set<string>();
  readonly #sessions = new Set<string>();
  readonly #advice: string;

  /** `advice`: how to get a new link, as a sentence. */
  constructor(advice: string) {
    this.#advice = advice;
  }

  newLink(): string {
    const secret = newSecret();
    this.#links.add(hashOf(secret));
    return secret;
  }

  useLink(secret: string): Admitted {
    const hash = hashOf(secret);
    if (!this.#links.delete(hash)) {
      const reason = this.#usedLinks.has(hash)
        ? 'This link has already been used. It works only once.'
        : 'This link is not valid. The dashboard may have been restarted.';
      return { ok: false, reason, advice: this.#advice };
    }
    this.#usedLinks.add(hash);
    const session = newSecret();
    this.#sessions.add(hashOf(session));
    return { ok: true, session };
  }

  resume(session: string): Admitted {
    if (this.#sessions.has(hashOf(session))) return { ok: true, session };
    const reason =
      session === ''
        ? 'This browser has no dashboard session.'
        : 'This browser’s session ended when the dashboard was restarted.';
    return { ok: false, reason, advice: this.#advice };
  }
}

const newSecret = (): string => randomBytes(32).toString('base64url');
