/** Judges a relay's answer to a claim when it reaches the command, because the claim may have expired on the way. */
import type { Claim } from '../../client/index.ts';
import { FuturestoreError, markExpired } from '../../protocol/index.ts';

/** The response to POST /v1/claim. */
export interface JsonClaim {
  readonly won: boolean;
  readonly winner: string;
  readonly generation?: number;
  readonly valid_for_ms?: number;
  readonly valid_until?: string;
}

/** What is left of a claim with a TTL. The relay shares this machine's wall clock. */
const leftMsOf = (json: JsonClaim, nowMs: number): number | undefined =>
  json.valid_for_ms === undefined || json.valid_until === undefined
    ? undefined
    : Math.min(json.valid_for_ms, Date.parse(json.valid_until) - nowMs);

/** Calls `ask` a second time if the first answer is too late, as after a wait for the servers. */
export const claimThroughRelay = async (
  key: string,
  ask: (spentMs: number) => Promise<JsonClaim>,
): Promise<Claim> => {
  let spentMs = 0;
  for (let attempt = 0; attempt < 2; attempt += 1) {
    const askedAtMs = performance.now();
    const json = await ask(spentMs);
    spentMs += Math.ceil(performance.now() - askedAtMs);
    const { won, winner, generation } = json;
    const claim = { won, winner, ...(generation !== undefined && { generation }) };
    const nowMs = Date.now();
    const validForMs = won ? leftMsOf(json, nowMs) : undefined;
    if (validForMs === undefined) return claim;
    if (validForMs > 0) return { ...claim, validForMs, validUntilMs: nowMs + validForMs };
  }
  const text = `the claim of ${key} had expired twice when the relay's answer arrived, after ${spentMs} ms in all: claim it with a longer TTL`;
  throw markExpired(new FuturestoreError('TIMED_OUT', text));
};
