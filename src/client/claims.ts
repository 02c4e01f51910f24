/**
 * Elects one winner among several clients. A claim is an ordinary write of the claimant's name: the first value stays, and
 * repeating it only renews the TTL. So it is safe to claim again after a lost answer.
 *
 * An answer can arrive after the claim has expired and another client has taken over. So the TTL is counted from before the request, and
 * if nothing is left of it when the answer arrives, the claim is made again.
 *
 * A claim from a restored snapshot has a lower number than later holders had. It gets a new generation before it is reported as won.
 *
 * `claim-holders.ts` has the rules for clients that share a name.
 */
import { FuturestoreError, defaultContentType, hasErrorCode, markExpired } from '../protocol/index.ts';
import type { Future, Operation, OperationResult } from '../protocol/index.ts';
import type { ClientEnvironment } from './base/index.ts';
import { TimedOutError } from './base/index.ts';
import { holderOf, isLock, marked, markedAsLock, nextStep, unmarked } from './claim-holders.ts';
import type { ClaimSessions } from './claim-holders.ts';
import { resolveOperation } from './operations.ts';
import type { RequestOptions } from './requests.ts';
import type { Resolve } from './sealed/index.ts';
import { textOf } from './values.ts';

export interface ClaimOptions extends RequestOptions {
  /**
   * The name under which the key is claimed, and which the others read. Default: the name of this client's principal, without
   * its realm. With this option, every program that passes the same name counts as the same holder. Without it, each client is its own.
   */
  readonly as?: string;
  /** After this many milliseconds the claim ends, unless it is repeated. Absent: never, or when the claim that is repeated ends. */
  readonly ttlMs?: number;
}

export interface Claim {
  readonly won: boolean;
  /** The name under which the key is claimed. */
  readonly winner: string;
  /** Only for the winner: the fencing number. It grows with each new holder, and stays the same in a renewal, unless the claim was restored or taken over. */
  readonly generation?: number;
  /** Only for the winner of a claim with a TTL: the claim does not expire within this time after the call returns. */
  readonly validForMs?: number;
  /** The end of `validForMs` by this machine's wall clock, in milliseconds since 1970. */
  readonly validUntilMs?: number;
}

/** A `Claim` that `won` narrows. `Claim` itself stays an interface, which programs can extend. */
export type ClaimResult = Claim &
  ({ readonly won: true; readonly generation: number } | { readonly won: false });

/** A reading of this machine's clocks. */
interface LocalTime {
  readonly monotonicMs: number;
  readonly wallMs: number;
}

/** Access to the store, through a client or a relay. */
export interface ClaimPort {
  /** Must return the latest state, never a cached one. */
  get(): Promise<Future | undefined>;
  /** Resolves to the `OperationResult`, or to 'unconfirmed' if the write has expired or its outcome is unknown. */
  write(operation: Operation): Promise<unknown>;
  /** 'realm:name', after a `get` was answered. Undefined if the connection was lost since. */
  principal(): string | undefined;
  /** Default: the clocks of this process. */
  now?(): LocalTime;
  /** Reads cluster time. Default: the wall clock. */
  clusterMs?(): Promise<number>;
  /** Generations up to this number date from before a restore. Default: 0. */
  restoreFloor?(): Promise<number>;
  /** Absent: all claimants with one name are one holder. */
  readonly sessions?: ClaimSessions | undefined;
  /** 32 random hex digits, for a claimant whose claim outlasts its session. Nobody else can renew that claim or take it over. */
  readonly claimantId?: string;
}

/** How much faster than a local clock cluster time may run. It is adjusted by at most a thousandth, and quartz adds far less. */
const driftMax = 1 / 500;
/** Allows for the resolution of the clocks, which is 10 ms for a relay. */
const resolutionMs = 20;
/** One late answer can be due to an election or a reconnect. If this many are late, the TTL is too short. */
const lateAnswersMax = 3;

/** A claim that this client has held, and may still hold. */
interface Held {
  readonly generation: number | undefined;
  /** In cluster time, the claim lasts at least this long after `since`. Undefined: it has no TTL. */
  readonly lastsMs: number | undefined;
  readonly since: LocalTime;
}

export async function claimKey(
  key: string,
  { as, ttlMs }: Pick<ClaimOptions, 'as' | 'ttlMs'>,
  port: ClaimPort,
): Promise<Claim> {
  if (as === '') throw new FuturestoreError('INVALID_ARGUMENT', 'the name for a claim must not be empty');
  // If another client claims the key between the read and the write, the write fails, and the next round reads the winner.
  for (let lateAnswers = 0; ;) {
    // A read is cheaper than a write, and nearly all claimants lose.
    const future = await port.get();
    const name = as ?? nameOf(key, port.principal());
    const existingClaim = future?.state === 'resolved' ? future : undefined;
    if (existingClaim !== undefined) {
      const winner = textOf(existingClaim);
      const standing = winner === name ? await takeOverIfFree(existingClaim, port) : 'lost';
      if (standing === 'lost') return { won: false, winner };
      if (standing === 'read again') continue;
    }
    if (lateAnswers === lateAnswersMax) throw notConfirmedError(key, ttlMs);
    try {
      const operation = claimOperation(key, name, ttlMs, existingClaim, port);
      const held = await writeClaim(operation, existingClaim, port);
      // Asked after the write, which may have waited through the restore.
      const floor = (await port.restoreFloor?.()) ?? 0;
      const isRestored = (held?.generation ?? Infinity) <= floor;
      if (isRestored) await renumber(held?.generation, port);
      // If the session was replaced meanwhile, the mark would tell other replicas that this one is gone.
      const isOrphaned =
        held?.lastsMs === undefined &&
        port.sessions !== undefined &&
        holderOf(operation) !== port.sessions.current();
      const claim =
        held === undefined || isRestored || isOrphaned ? undefined : claimIfValid(name, held, nowOf(port));
      if (claim !== undefined) return claim;
      lateAnswers += 1;
    } catch (error) {
      if (!(error instanceof FuturestoreError) || error.code !== 'ALREADY_SETTLED') throw error;
      // The key holds our name, but encrypted. The store never finds the plain name equal to that, so every retry would fail.
      if (existingClaim?.sealed !== undefined) throw error;
    }
  }
}

/** For a claim with this client's name, which another client may hold. */
async function takeOverIfFree(claim: Future, port: ClaimPort): Promise<'own' | 'lost' | 'read again'> {
  const { sessions, claimantId } = port;
  if (claimantId !== undefined) return claim.contentType === newContentType(port) ? 'own' : 'lost';
  if (isLock(claim)) return 'lost';
  // A sealed value must not be replaced by plain text.
  if (sessions === undefined || claim.sealed !== undefined) return 'own';
  const step = await nextStep(claim, sessions);
  if (step === 'renew') return 'own';
  if (step === 'lose') return 'lost';
  if (step === 'wait') await sessions.pause();
  else await rewrite(claim, [marked(claim.contentType, sessions.current())], port);
  return 'read again';
}

/** Lets the next client with this name take the claim over, if this client still holds it. The name keeps the rest of any TTL. */
export async function leaveClaim(port: ClaimPort): Promise<void> {
  const claim = await port.get();
  if (claim?.state !== 'resolved') return;
  const holder = holderOf(claim);
  if (holder !== undefined && port.sessions?.isOwn(holder) === true)
    await rewrite(claim, [unmarked(claim.contentType)], port);
}

/**
 * Moves the claim to a new generation, and keeps its holder and expiry. Only a different value starts a generation, and a claimant may
 * lack the right to delete. So the content type is changed, and changed back.
 */
async function renumber(generation: number | undefined, port: ClaimPort): Promise<void> {
  const claim = await port.get();
  if (claim?.state !== 'resolved' || claim.generation !== generation) return;
  const holder = holderOf(claim);
  const interim = `text/plain; replaces=${String(generation)}`;
  await rewrite(claim, [holder === undefined ? interim : marked(interim, holder), claim.contentType], port);
}

/** Gives the claim each content type in turn, and keeps its name and expiry. Stops if somebody else has changed the key. */
async function rewrite(claim: Future, contentTypes: readonly string[], port: ClaimPort): Promise<void> {
  const { key, sensitive, expiresAtMs } = claim;
  const clusterMs = (await port.clusterMs?.()) ?? nowOf(port).wallMs;
  const ttl = expiresAtMs !== undefined && { ttlMs: Math.max(1, Math.ceil(expiresAtMs - clusterMs)) };
  let ifRevision = claim.revision;
  try {
    for (const contentType of contentTypes) {
      const options = { ...ttl, contentType, sensitive, supersede: true, ifRevision };
      const answer = await port.write(resolveOperation(key, textOf(claim), options));
      if (answer === 'unconfirmed') return;
      ifRevision = (answer as OperationResult).revision;
    }
  } catch (error) {
    if (!hasErrorCode(error, 'PRECONDITION_FAILED')) throw error;
  }
}

function newContentType({ sessions, claimantId }: ClaimPort): string {
  if (claimantId !== undefined) return markedAsLock(defaultContentType, claimantId);
  return sessions === undefined ? defaultContentType : marked(defaultContentType, sessions.current());
}

function claimOperation(
  key: string,
  name: string,
  ttlMs: number | undefined,
  existingClaim: Future | undefined,
  port: ClaimPort,
): Resolve {
  // A renewal keeps the content type and sensitivity, because otherwise the store would treat it as a different value.
  const attributes =
    existingClaim === undefined
      ? { contentType: newContentType(port) }
      : { contentType: existingClaim.contentType, sensitive: existingClaim.sensitive };
  return resolveOperation(key, name, { ...attributes, ...(ttlMs !== undefined && { ttlMs }) });
}

/** Undefined if the answer does not show how long the claim lasts. */
async function writeClaim(
  operation: Operation,
  existingClaim: Future | undefined,
  port: ClaimPort,
): Promise<Held | undefined> {
  const ttlMs = 'ttlMs' in operation ? operation.ttlMs : undefined;
  const beforeWrite = nowOf(port);
  const answer = await port.write(operation);
  if (answer === 'unconfirmed') return undefined;
  const { generation, revision, unchanged } = (answer ?? {}) as Partial<OperationResult>;
  if (unchanged !== true) return { generation, lastsMs: ttlMs, since: beforeWrite };

  // The write has set no TTL, so the claim keeps its old one. That is known only if the key is still as it was read.
  if (existingClaim === undefined || existingClaim.revision !== revision) return undefined;
  const { expiresAtMs } = existingClaim;
  const since = nowOf(port);
  if (expiresAtMs === undefined)
    return ttlMs === undefined ? { generation, lastsMs: undefined, since } : undefined;
  const clusterMs = (await port.clusterMs?.()) ?? since.wallMs;
  return { generation, lastsMs: expiresAtMs - clusterMs, since };
}

/** Undefined if the claim may have expired by `now`. */
function claimIfValid(
  winner: string,
  { generation, lastsMs, since }: Held,
  now: LocalTime,
): Claim | undefined {
  const claim = { won: true, winner, ...(generation !== undefined && { generation }) };
  if (lastsMs === undefined) return claim;
  // The monotonic clock can stand still while the machine is suspended.
  const elapsedMs = Math.max(now.monotonicMs - since.monotonicMs, now.wallMs - since.wallMs);
  const validForMs = Math.floor(lastsMs / (1 + driftMax) - elapsedMs - resolutionMs);
  if (validForMs <= 0) return undefined;
  return { ...claim, validForMs, validUntilMs: Math.floor(now.wallMs) + validForMs };
}

export const localTimeOf = (environment: ClientEnvironment): LocalTime => ({
  monotonicMs: environment.now(),
  wallMs: environment.wallMs?.() ?? environment.now(),
});

const nowOf = (port: ClaimPort): LocalTime =>
  port.now?.() ?? { monotonicMs: performance.now(), wallMs: Date.now() };

function notConfirmedError(key: string, ttlMs: number | undefined): FuturestoreError {
  const ttl = ttlMs === undefined ? 'its remaining TTL' : `its TTL of ${String(ttlMs)} ms`;
  const message = `the claim of ${key} could not be confirmed within ${ttl}, in ${String(lateAnswersMax)} attempts: claim it with a longer TTL`;
  return markExpired(new TimedOutError(message, /* mayHaveHappened */ true));
}

function nameOf(key: string, principal: string | undefined): string {
  if (principal !== undefined) return principal.slice(principal.indexOf(':') + 1);
  const message = `the connection was lost while claiming ${key}: claim it again`;
  throw new FuturestoreError('UNAVAILABLE', message);
}
