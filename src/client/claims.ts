/**
 * Elects one winner among several clients. A claim is an ordinary write of the claimant's name: the first value stays, and
 * repeating it only renews the TTL. So it is safe to claim again after a lost answer.
 */
import { FuturestoreError } from '../protocol/index.ts';
import type { Future, Operation } from '../protocol/index.ts';
import { resolveOperation } from './operations.ts';
import type { RequestOptions } from './requests.ts';
import { textOf } from './values.ts';

export interface ClaimOptions extends RequestOptions {
  /**
   * The name under which the key is claimed, and which the others read. Default: the name of this client's principal, without
   * its realm. Programs that share a principal need different names.
   */
  readonly as?: string;
  /** After this many milliseconds the claim ends, unless it is repeated. Absent: never. */
  readonly ttlMs?: number;
}

export interface Claim {
  readonly won: boolean;
  /** The name under which the key is claimed. */
  readonly winner: string;
}

/** Access to the store, through a client or a relay. */
export interface ClaimPort {
  get(): Promise<Future | undefined>;
  write(operation: Operation): Promise<unknown>;
  /** 'realm:name', after a `get` was answered. Undefined if the connection was lost since. */
  principal(): string | undefined;
}

export async function claimKey(
  key: string,
  { as, ttlMs }: Pick<ClaimOptions, 'as' | 'ttlMs'>,
  port: ClaimPort,
): Promise<Claim> {
  if (as === '') throw new FuturestoreError('INVALID_ARGUMENT', 'the name for a claim must not be empty');
  // If another client claims the key between the read and the write, the write fails, and the next round reads the winner.
  for (;;) {
    // A read is cheaper than a write, and nearly all claimants lose.
    const future = await port.get();
    const name = as ?? nameOf(key, port.principal());
    const existingClaim = future?.state === 'resolved' ? future : undefined;
    if (existingClaim !== undefined) {
      const winner = textOf(existingClaim);
      if (winner !== name) return { won: false, winner };
    }
    // A renewal keeps the content type and sensitivity, because otherwise the store would treat it as a different value.
    const attributes = existingClaim && {
      contentType: existingClaim.contentType,
      sensitive: existingClaim.sensitive,
    };
    try {
      await port.write(resolveOperation(key, name, { ...attributes, ...(ttlMs !== undefined && { ttlMs }) }));
      return { won: true, winner: name };
    } catch (error) {
      if (!(error instanceof FuturestoreError) || error.code !== 'ALREADY_SETTLED') throw error;
      // The key holds our name, but encrypted. The store never finds the plain name equal to that, so every retry would fail.
      if (existingClaim?.sealed !== undefined) throw error;
    }
  }
}

function nameOf(key: string, principal: string | undefined): string {
  if (principal !== undefined) return principal.slice(principal.indexOf(':') + 1);
  const message = `the connection was lost while claiming ${key}: claim it again`;
  throw new FuturestoreError('UNAVAILABLE', message);
}
