/**
 * The identity of the agent on one connection: how it was proved, when it expires, and how it is renewed.
 *
 * A realm is a trusted issuer of certificates or tokens. To judge an identity is to check it against the current realms and revocation
 * lists, whose `version` increases when they change. The verdict is an identity or a refusal.
 */
import { closeCodes, mayReconnect } from '../../../protocol/index.ts';
import type { Failure } from '../../../protocol/index.ts';
import type { Identify, IdentityJudge } from '../sockets/listener.ts';
import { principalText } from './identity.ts';
import type { Identity, RefusedIdentity, IdentityVerdict } from './identity.ts';
import type { GatewaySetup } from '../setup.ts';

/** An agent is warned in the last fifth of its token's lifetime, but at least `warningMsMin` before the token expires. */
const warningShareOfLifetime = 0.2;
const warningMsMin = 30_000;

/** Equals no version of the realms, so the next `recheck` judges the identity. */
const notJudged = 0;

/** What the authentication needs from its connection. */
export interface AuthenticationOwner {
  /** The agent has been identified, or the attributes that policies use have changed. The owner must call `setIdentity`, or close. */
  identified(identity: Identity): void;
  /** The token expires in this many milliseconds. */
  warnOfExpiry(remainingMs: number): void;
  /** Answers a renewal request whose token was accepted. */
  renewed(request: number, expiresInMs: number): void;
  refuseRenewal(request: number, failure: Failure): void;
  /**
   * Closes the connection because of the agent's identity. `principal`: 'realm:name', if the connection did not know
   * it before.
   */
  closeForIdentity(code: number, problem: string, principal?: string): void;
  /** Closes the connection because its credential is no longer valid, and discards all unsent data. */
  revoke(code: number, problem: string): void;
  /** Runs work that was waiting for a promise. Does nothing if the connection has ended. */
  runIfOpen(work: () => void): void;
}

export class Authentication {
  readonly #setup: GatewaySetup;
  readonly #judge: IdentityJudge;
  /** Undefined if no realm accepts tokens. */
  readonly #verifyToken: Identify | undefined;
  readonly #owner: AuthenticationOwner;
  #identity: Identity | undefined;
  /** The version of the realms by which the identity was last judged. */
  #judgedVersion = notJudged;
  /** From this time on (milliseconds since 1970) the agent is told at each heartbeat that its token expires. */
  #warnFromMs = Infinity;
  #lastVerificationAtMs = -Infinity;
  #verifying = false;
  /** The request whose token is being verified. */
  #renewalRequestId: number | undefined;

  constructor(
    setup: GatewaySetup,
    judge: IdentityJudge,
    identify: Identify | undefined,
    owner: AuthenticationOwner,
  ) {
    this.#setup = setup;
    this.#judge = judge;
    this.#verifyToken = identify;
    this.#owner = owner;
  }

  get identity(): Identity | undefined {
    return this.#identity;
  }

  get acceptsTokens(): boolean {
    return this.#judge.takesTokens === true;
  }

  /** 'realm:name', or 'nobody' before the agent is identified. */
  get principal(): string {
    return this.#identity === undefined ? 'nobody' : principalText(this.#identity);
  }

  /** Whether this request is a renewal without an answer. */
  isPendingRenewal(request: number): boolean {
    return this.#renewalRequestId === request;
  }

  /** Sets the connection's identity, and when to start warning that its token expires. */
  setIdentity(identity: Identity): void {
    this.#identity = identity;
    // Force a new check, because realms may have changed since this identity was verified.
    this.#judgedVersion = notJudged;
    this.#warnFromMs = Infinity;
    // Only clients with a token are warned of expiry, because older clients would not understand the message.
    if (identity.proof.token === undefined) return;
    const leftMs = identity.expiresAtMs - this.#setup.clock.wallMs();
    // Warnings are sent with heartbeats, so start one heartbeat earlier.
    const noticeMs = Math.max(warningShareOfLifetime * leftMs, warningMsMin) + this.#setup.limits.heartbeatMs;
    this.#warnFromMs = identity.expiresAtMs - noticeMs;
  }

  /** Closes the connection if its credential has expired, or warns that it soon will. Call it at each heartbeat, after `recheck`. */
  checkExpiry(wallMs: number): void {
    const identity = this.#identity;
    if (identity === undefined) return;
    if (wallMs >= identity.expiresAtMs) this.#closeAsExpired(identity);
    else if (wallMs >= this.#warnFromMs)
      this.#owner.warnOfExpiry(Math.max(0, Math.ceil(identity.expiresAtMs - wallMs)));
  }

  #closeAsExpired({ proof }: Identity): void {
    const what = proof.token === undefined ? 'certificate' : 'token or certificate';
    this.#owner.closeForIdentity(
      closeCodes.authenticationExpired,
      `the client's ${what} has expired: renew it`,
    );
  }

  /**
   * Judges the identity again if realms or revocation lists have changed. To be called before anything is sent or
   * received.
   */
  recheck(): void {
    if (this.#identity !== undefined && this.#judgedVersion !== this.#judge.version)
      this.#judgeAgain(this.#identity, this.#setup.clock.wallMs());
  }

  /** Like `recheck`, but without side effects, for a connection that has already ended. Undefined if the identity has lost its rights. */
  get identityNow(): Identity | undefined {
    const identity = this.#identity;
    if (identity === undefined || this.#judgedVersion === this.#judge.version) return identity;
    const verdict = this.#judge.judgeAgain(identity, this.#setup.clock.wallMs());
    if (verdict.ok) return verdict.identity;
    // A refusal that allows a reconnect, such as an expired token, takes no rights away.
    return mayReconnect(verdict.closeCode) ? identity : undefined;
  }

  #judgeAgain(identity: Identity, wallMs: number): void {
    if (wallMs >= identity.expiresAtMs) {
      this.#closeAsExpired(identity);
      return;
    }
    const verdict = this.#judge.judgeAgain(identity, wallMs);
    if (verdict.ok) {
      // The judge returns the same object unless the identity's attributes have changed.
      if (verdict.identity === identity) this.#judgedVersion = this.#judge.version;
      else this.#owner.identified(verdict.identity);
      return;
    }
    // If the agent may reconnect, it keeps its rights, so unsent data need not be discarded.
    if (mayReconnect(verdict.closeCode)) this.#owner.closeForIdentity(verdict.closeCode, verdict.problem);
    else this.#owner.revoke(verdict.closeCode, verdict.problem);
  }

  /**
   * Verifies the token in the client's first message. If it is valid, reports the identity and calls `done`; otherwise closes the
   * connection.
   */
  verifyHelloToken(token: string, done: () => void): void {
    this.#verify(token, (verdict) => {
      if (verdict.ok) {
        this.#owner.identified(verdict.identity);
        done();
      } else {
        this.#owner.closeForIdentity(verdict.closeCode, verdict.problem, verdict.principal);
      }
    });
  }

  /** Verifies a newer token. Ends in `renewed` or `refuseRenewal`. If it is refused, the old one stays valid. */
  renew(request: number, token: string): void {
    const { authenticateEveryMs } = this.#setup.limits;
    if (this.#verifying || this.#setup.clock.nowMs() - this.#lastVerificationAtMs < authenticateEveryMs) {
      const message = `a token is being verified, or was verified less than ${authenticateEveryMs} ms ago: try again later`;
      this.#owner.refuseRenewal(request, { code: 'TOO_MANY_REQUESTS', message });
      return;
    }
    this.#renewalRequestId = request;
    this.#verify(token, (verdict) => {
      this.#renewalRequestId = undefined;
      if (verdict.ok) {
        this.#owner.identified(verdict.identity);
        const leftMs = verdict.identity.expiresAtMs - this.#setup.clock.wallMs();
        this.#owner.renewed(request, Math.max(0, Math.floor(leftMs)));
      } else {
        this.#owner.refuseRenewal(request, { code: 'UNAUTHENTICATED', message: verdict.problem });
      }
    });
  }

  #verify(token: string, done: (verdict: IdentityVerdict) => void): void {
    this.#lastVerificationAtMs = this.#setup.clock.nowMs();
    this.#verifying = true;
    const finish = (verdict: IdentityVerdict): void => {
      this.#verifying = false;
      this.#owner.runIfOpen(() => done(this.#refuseIfOtherPrincipal(verdict)));
    };
    if (this.#verifyToken === undefined) finish(refused('no realm accepts tokens'));
    else this.#verifyToken(token).then(finish, () => finish(refused('the token could not be verified')));
  }

  /** A connection keeps its principal for life. */
  #refuseIfOtherPrincipal(verdict: IdentityVerdict): IdentityVerdict {
    const before = this.#identity;
    if (!verdict.ok || before === undefined || principalText(before) === principalText(verdict.identity))
      return verdict;
    return refused(
      `the token is for ${principalText(verdict.identity)}, but the connection belongs to ${principalText(before)}: reconnect to change the principal`,
    );
  }
}

const refused = (problem: string): RefusedIdentity => ({
  ok: false,
  problem,
  closeCode: closeCodes.unauthenticated,
});
