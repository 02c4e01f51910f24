/**
 * The start of a connection: the client's first frame has a hello, which the gateway answers with a welcome.
 *
 * Until then, a small size limit applies. Two asynchronous checks can delay the welcome: the verification of the hello's token, and
 * admission, which decides whether the principal may have one more connection. During either, the socket is paused and frames are held
 * back. Each check ends with a call of `releaseHeldFrames`.
 */
import { closeCodes, limits as protocolLimits, missingCertificateTexts } from '../../../protocol/index.ts';
import type { Hello, ReceivedClientFrame } from '../../../protocol/index.ts';
import type { ConnectionId, LocalStatus } from '../../server/index.ts';
import type { Authentication } from '../identity/authentication.ts';
import type { AgentStream, AgentWebSocket } from '../sockets/listener.ts';
import type { Outbox } from './outbox.ts';
import { welcomeOf } from './welcome.ts';
import type { ConnectionLimits } from './welcome.ts';
import type { GatewaySetup } from '../setup.ts';

/** What the greeting needs from its connection. */
export interface GreetingOwner {
  readonly id: ConnectionId;
  /** The client's protocol version. */
  readonly level: number;
  readonly ended: boolean;
  /** What the server last reported about itself. */
  readonly localStatus: LocalStatus;
  /** The limits that policies set for the agent. */
  readonly limits: ConnectionLimits;
  /** Whether the current policies and revocations still allow the connection. */
  recheckAccess(): boolean;
  /** The hello was accepted, and the welcome is sent next. */
  saidHello(): void;
  /** Takes the requests of a frame that has waited. */
  handle(frame: ReceivedClientFrame): void;
  violated(problem: string): void;
  closeForIdentity(code: number, problem: string): void;
  close(code: number, reason: string): void;
}

export interface GreetingParts {
  readonly setup: GatewaySetup;
  readonly ws: AgentWebSocket;
  readonly socket: AgentStream;
  readonly remote: string | undefined;
  readonly authentication: Authentication;
  readonly outbox: Outbox;
  readonly owner: GreetingOwner;
}

/** What became of a frame: its requests may be handled now, it is held back, or it caused the connection to be closed. */
type FrameOutcome = 'accepted' | 'held' | 'closed';

/** Allows for the WebSocket headers around a hello, even if it is sent in small fragments. */
const framingSlackBytes = 1024;

export class Greeting {
  readonly #parts: GreetingParts;
  #isDone = false;
  /** The token of the hello has been verified, or is being verified. */
  #hasSeenToken = false;
  /** Whether arriving frames go to `#heldFrames`, because a check is in progress. */
  #isHolding = false;
  readonly #heldFrames: ReceivedClientFrame[] = [];
  #awaitsAdmission = false;
  #rawBytes = 0;
  #clientName = '';

  constructor(parts: GreetingParts) {
    this.#parts = parts;
  }

  /** Whether the welcome has been sent. */
  get isDone(): boolean {
    return this.#isDone;
  }

  /** From the hello; '' before it. */
  get clientName(): string {
    return this.#clientName;
  }

  /**
   * Starts counting raw bytes. Call it after ws has added its own data listener, so that a complete hello is handled before it is counted.
   */
  listen(): void {
    this.#parts.socket.on('data', this.#countRawBytes);
  }

  /** Holds back frames until `markAdmitted` and `releaseHeldFrames`. */
  awaitAdmission(): void {
    this.#awaitsAdmission = true;
    this.#startHolding();
  }

  /** Returns whether admission was pending, in which case the caller must call `releaseHeldFrames`. */
  markAdmitted(): boolean {
    const wasPending = this.#awaitsAdmission;
    this.#awaitsAdmission = false;
    return wasPending;
  }

  /** Handles the held frames and resumes the socket. Does nothing while admission is pending. */
  releaseHeldFrames(): void {
    const { owner, ws } = this.#parts;
    if (this.#awaitsAdmission || !owner.recheckAccess()) return;
    const frames = this.#heldFrames.splice(0);
    this.#isHolding = false;
    for (const frame of frames) {
      // The frame before it may have ended the connection.
      if (owner.ended) return;
      // A hello that waited for admission may have a token. Then it and the later frames are held again, until that is verified.
      const outcome = this.#receive(frame);
      if (outcome === 'closed') return;
      if (outcome === 'accepted') owner.handle(frame);
    }
    if (!this.#isHolding) ws.resume();
  }

  /** Returns whether a message of this size is allowed. Closes the connection if not. */
  checkSize(bytes: number): boolean {
    if (this.#isDone || bytes <= this.#bytesBeforeHelloMax) return true;
    this.#closeAsTooLarge();
    return false;
  }

  /** Returns whether the frame's requests may be handled now. If not, they wait, or the connection is over. */
  acceptFrame(frame: ReceivedClientFrame): boolean {
    return this.#receive(frame) === 'accepted';
  }

  /** Closes the connection if its hello is late. */
  checkTimeout(nowMs: number, acceptedAtMs: number): void {
    const { owner, setup } = this.#parts;
    const { helloMs } = setup.limits;
    if (nowMs - acceptedAtMs < helloMs) return;
    owner.close(
      closeCodes.helloTimeout,
      `no hello received within ${helloMs} ms: send it immediately after connecting`,
    );
  }

  /** Drops the held frames when the connection ends. */
  clear(): void {
    this.#isHolding = false;
    this.#heldFrames.length = 0;
  }

  /** Enforces the smaller size limit before the hello. ws cannot, because it has one limit for all messages of a connection. */
  readonly #countRawBytes = (chunk: Uint8Array): void => {
    if (this.#isDone) return;
    this.#rawBytes += chunk.length;
    if (this.#rawBytes > this.#bytesBeforeHelloMax + framingSlackBytes) this.#closeAsTooLarge();
  };

  get #bytesBeforeHelloMax(): number {
    const { setup, authentication } = this.#parts;
    return (
      setup.limits.frameBytesBeforeHelloMax +
      (authentication.acceptsTokens ? protocolLimits.tokenBytesMax : 0)
    );
  }

  #closeAsTooLarge(): void {
    this.#parts.owner.close(
      closeCodes.frameTooLarge,
      `the first frame may have at most ${this.#bytesBeforeHelloMax} bytes: send the hello alone, then the rest`,
    );
  }

  #startHolding(): void {
    this.#isHolding = true;
    this.#parts.ws.pause();
  }

  #receive(frame: ReceivedClientFrame): FrameOutcome {
    if (this.#isHolding) {
      this.#heldFrames.push(frame);
      return 'held';
    }
    if (!this.#isDone) return this.#receiveFirstFrame(frame);
    if (frame.hello === undefined) return 'accepted';
    this.#parts.owner.violated('received a second hello: only the first frame may have one');
    return 'closed';
  }

  /** Answers the hello. A frame with a token comes here twice: to start the verification, and when it is released afterwards. */
  #receiveFirstFrame(frame: ReceivedClientFrame): FrameOutcome {
    const { owner, authentication, socket } = this.#parts;
    const { hello } = frame;
    if (hello === undefined) {
      owner.violated('the first frame has no hello: send it before, or with, the first requests');
      return 'closed';
    }
    if (hello.token !== undefined && !this.#hasSeenToken) {
      this.#hasSeenToken = true;
      this.#heldFrames.push(frame);
      this.#startHolding();
      authentication.verifyHelloToken(hello.token, () => this.releaseHeldFrames());
      return 'held';
    }
    if (authentication.identity === undefined) {
      const problem = `${missingCertificateTexts.atHello}: connect with one of them`;
      owner.closeForIdentity(closeCodes.unauthenticated, problem);
      return 'closed';
    }
    this.#isDone = true;
    socket.off('data', this.#countRawBytes);
    owner.saidHello();
    this.#sendWelcome(hello);
    return 'accepted';
  }

  #sendWelcome({ clientName, clientVersion }: Hello): void {
    this.#clientName = clientName;
    const { setup, owner, authentication, outbox, remote } = this.#parts;
    const { id, level, limits, localStatus } = owner;
    const { principal } = authentication;
    const welcome = welcomeOf(setup, localStatus, authentication, level, limits);
    outbox.sendNow({ welcome, answers: [], pushes: [] });
    setup.principalLog.connectionEvent(
      { connection: id, principal, client: clientName, version: clientVersion, remote },
      'an agent connected',
    );
  }
}
