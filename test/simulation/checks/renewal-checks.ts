/** Checks that no server calls a key expired whose renewal it has applied, or should have waited for. */
import type { Change } from '../../../src/protocol/index.ts';
import { violated } from './violation.ts';

export interface ShownExpiry {
  /** Who has shown it, and in what. */
  readonly what: string;
  /** That server's revision and estimate of cluster time. */
  readonly revision: number;
  readonly nowMs: number;
  /** Whether the server need not wait for a renewal that it has not applied yet. */
  readonly mayTrustClock: boolean;
}

type Claim = ShownExpiry & { readonly endMs: number };

const judge = ({ what, nowMs, endMs }: Claim, next: Change): void => {
  if (next.kind === 'deleted') return;
  const { key, state, changedAtMs, expiresAtMs = Infinity } = next.future;
  if (state === 'resolved' && changedAtMs < endMs && expiresAtMs > nowMs)
    violated(
      'no early expiry',
      `${what} had ${key} expired at ${nowMs}, but it was renewed at ${changedAtMs}, before its TTL ended at ${endMs}`,
    );
};

export class RenewalChecks {
  /** For each key: the claims that its next change decides. */
  readonly #open = new Map<string, Claim[]>();

  /** `changes`: all that any server has applied to the key, in order. */
  shown(key: string, shown: ShownExpiry, changes: readonly Change[]): void {
    const at = changes.findLastIndex(({ revision }) => revision <= shown.revision);
    const [had, next] = [changes[at], changes[at + 1]];
    if (had?.kind !== 'future' || had.future.state !== 'resolved') return;
    const endMs = had.future.expiresAtMs ?? Infinity;
    if (endMs > shown.nowMs)
      violated(
        'no early expiry',
        `${shown.what} had ${key} expired at ${shown.nowMs}, although that server had a value`,
      );
    if (shown.mayTrustClock) return;
    if (next === undefined) this.#open.set(key, [...(this.#open.get(key) ?? []), { ...shown, endMs }]);
    else judge({ ...shown, endMs }, next);
  }

  changed(change: Change): void {
    const claims = this.#open.get(change.key) ?? [];
    this.#open.delete(change.key);
    for (const claim of claims) judge(claim, change);
  }
}
