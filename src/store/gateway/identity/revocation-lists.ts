/** The certificate revocation lists of one realm. A list that is missing or expired never counts as "not revoked". */
import { chainOf } from './authorities.ts';
import type { Authority } from './authorities.ts';

/** The list of one authority. */
export interface RevocationList {
  readonly serials: ReadonlySet<string>;
  /** Milliseconds since 1970. */
  readonly fromMs: number;
  readonly untilMs: number;
}

interface ListProblem {
  /** If false, it is not known whether the certificate is revoked. */
  readonly revoked: boolean;
  readonly text: string;
}

export class RevocationLists {
  /** By the fingerprint of the authority. */
  readonly #lists: ReadonlyMap<string, RevocationList>;

  constructor(lists: ReadonlyMap<string, RevocationList>) {
    this.#lists = lists;
  }

  /** Why the certificate with this serial, signed by this authority, is refused; undefined if it is accepted. */
  problem(
    authority: Authority,
    serial: string,
    wallMs: number,
    freshness: 'fresh' | 'any_age',
  ): ListProblem | undefined {
    let outdated: string | undefined;
    // The last authority of the chain is pinned, so it needs no list above it.
    let below = serial;
    for (const signer of chainOf(authority)) {
      const list = this.#lists.get(signer.fingerprint);
      const of = JSON.stringify(signer.certificate.subject);
      if (list?.serials.has(below) === true)
        return { revoked: true, text: `the certificate with serial ${below} was revoked by ${of}` };
      if (list === undefined) outdated = `there is no list of ${of}`;
      else if (list.untilMs <= wallMs && freshness === 'fresh')
        outdated = `the list of ${of} expired at ${new Date(list.untilMs).toISOString()}`;
      below = signer.serial;
    }
    if (outdated === undefined) return undefined;
    const text = `it is not known whether the certificate is revoked (${outdated}): update the server's revocation list`;
    return { revoked: false, text };
  }

  /** Takes the newer list of each authority: an old file that was put back must not make revoked certificates valid. */
  withNewerOf(before: RevocationLists): RevocationLists {
    const lists = new Map(this.#lists);
    for (const [fingerprint, old] of before.#lists) {
      const now = lists.get(fingerprint);
      if (now === undefined || now.fromMs < old.fromMs) lists.set(fingerprint, old);
    }
    return new RevocationLists(lists);
  }
}
