/** Access control for the local server: only a browser that has opened a link is admitted. */
import { createHash, randomBytes } from 'node:crypto';

const hashOf = (secret: string): string => createHash('sha256').update(secret).digest('base64url');

export type AdmissionResult =
  | { readonly ok: true; readonly session: string }
  | { readonly ok: false; readonly reason: string; readonly advice: string };

/**
 * Exchanges one-time links for sessions, which last as long as this process.
 *
 * A link works only once, because other programs can read it from the browser's history. A session is not a cookie, because browsers
 * send cookies to all ports of a host, including other users' servers. The page keeps it in its origin's storage instead.
 */
export class LinkSessions {
  /** Only hashes are stored, so the time of a lookup reveals nothing about a secret. */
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

  /** A browser that opens its link again gets in with the session that it has. */
  useLink(secret: string, earlierSession = ''): AdmissionResult {
    const hash = hashOf(secret);
    if (!this.#links.delete(hash)) {
      const resumed = this.resume(earlierSession);
      if (resumed.ok) return resumed;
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

  resume(session: string): AdmissionResult {
    if (this.#sessions.has(hashOf(session))) return { ok: true, session };
    const reason =
      session === ''
        ? 'This browser has no dashboard session.'
        : 'This browser’s session ended when the dashboard was restarted.';
    return { ok: false, reason, advice: this.#advice };
  }
}

const newSecret = (): string => randomBytes(32).toString('base64url');
