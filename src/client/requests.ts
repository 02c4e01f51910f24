/** A request from the call of the user until its answer: its content, its deadline, and whether it was sent. */
import { FuturestoreError, limits, requestKinds, requestProblem } from '../protocol/index.ts';
import type {
  AnswerBody,
  Failure,
  OfFixedSize,
  Operation,
  RequestBody,
  RequestWith,
} from '../protocol/index.ts';
import { errorOf } from './base/index.ts';
import { listenForAbort, stopListening } from './signals.ts';
import type { Timed } from './base/index.ts';

/** A request as the caller made it. */
export type RequestContent =
  // Requests with these effects: a read, a change of membership or access, or an order to a server (not to a node).
  | RequestWith<'read' | 'change' | 'order'>
  /** Gets its sequence number when it is first sent. */
  | { readonly kind: 'write'; readonly operations: readonly Operation[] };

export interface RequestOptions {
  /** How long the answer may take, in milliseconds, including all retries. Absent: the client's default, or no limit. */
  readonly timeoutMs?: number;
  /** Aborting it ends the request with CANCELLED. A write that was already sent may still happen. */
  readonly signal?: AbortSignal;
}

/** Identifies a write in the cluster, across processes. See `ClientOptions.session`. */
export interface WriteName {
  /** The session's id, from `LastingSession.opened`. */
  readonly session: string;
  /** The write's number in the session: 1 or more, and greater than all before it. */
  readonly sequence: number;
}

export interface WriteOptions extends RequestOptions {
  /**
   * Makes the write idempotent: it is applied once, however often this or a later process sends it under this name. It can fail with:
   * - SESSION_EXPIRED: the client has another session by now, and did not send the write.
   * - STALE_REQUEST: another write had this name or a later one. The client then opens a new session.
   */
  readonly name?: WriteName;
}

export interface SendOptions extends WriteOptions {
  /** For the writes that win or renew a lock or registration. They overtake the program's writes that are not sent yet. */
  readonly isUrgent?: boolean;
}

export type Phase =
  /** It waits for a connection, for the session, or for room in a frame. */
  | 'queued'
  /** It was sent over the present connection, and has no answer yet. */
  | 'in_flight'
  /** The server could not serve it. It is sent again at `retryAtMs`. */
  | 'backing_off'
  | 'done';

/** Is notified when a request's timer fires (for its deadline or a retry), or its signal aborts. */
export interface PendingOwner {
  due(pending: Pending, nowMs: number): void;
  aborted(pending: Pending): void;
}

/** An unanswered request. The result type is left to `PendingRequest`, so that the client can keep all requests in the same queues. */
export abstract class Pending implements Timed {
  readonly content: RequestContent;
  /** An upper bound of its encoded size. */
  readonly bytes: number;
  readonly timeoutMs: number | undefined;
  /** `Infinity` means no deadline. */
  readonly deadlineAtMs: number;
  /** If it is set, the write may be sent only under this name. */
  readonly name: WriteName | undefined;
  readonly isUrgent: boolean;
  readonly #owner: PendingOwner;
  readonly #signal: AbortSignal | undefined;
  phase: Phase = 'queued';
  /** Its id on the present connection, while it is in flight. */
  id = 0;
  /** The write's sequence number in the present session. 0: it was not sent in this session. */
  sequence = 0;
  /** `WriteBarriers.count` when the request was made. */
  barriersBefore = 0;
  /** It was sent at least once. */
  sent = false;
  /** After it was sent, the connection was lost or the server gave up. So it may have happened. */
  answerLost = false;
  retries = 0;
  retryAtMs = 0;
  /** The last retryable failure. */
  lastFailure: Failure | undefined;
  /** `Timers` maintains these two fields. */
  dueAtMs = 0;
  heapIndex = -1;

  constructor(
    content: RequestContent,
    bytes: number,
    options: SendOptions,
    nowMs: number,
    owner: PendingOwner,
  ) {
    this.content = content;
    this.bytes = bytes;
    this.timeoutMs = options.timeoutMs;
    this.name = options.name;
    this.isUrgent = options.isUrgent === true;
    this.deadlineAtMs = options.timeoutMs === undefined ? Infinity : nowMs + options.timeoutMs;
    this.#owner = owner;
    this.#signal = options.signal;
    listenForAbort(this.#signal, this);
  }

  get abortReason(): unknown {
    return this.#signal?.reason;
  }

  /** Whether the request was sent and is not a read. Without an answer, nobody knows whether such a request took effect. */
  get mayHaveHappened(): boolean {
    return this.sent && requestKinds[this.content.kind].effect !== 'read';
  }

  /** Called by the abort signal. */
  handleEvent(): void {
    this.#owner.aborted(this);
  }

  due(nowMs: number): void {
    this.#owner.due(this, nowMs);
  }

  /** Called once, before its promise settles. */
  finish(): void {
    this.phase = 'done';
    stopListening(this.#signal, this);
  }

  abstract succeed(body: AnswerBody): void;
  abstract fail(error: FuturestoreError): void;
}

/** Stands in for `resolve` and `reject` until the promise exists. */
const ignore = (): void => undefined;

export class PendingRequest<R> extends Pending {
  readonly promise: Promise<R>;
  readonly #convert: (body: AnswerBody) => R | Promise<R>;
  #resolve: (result: R | Promise<R>) => void = ignore;
  #reject: (error: unknown) => void = ignore;

  constructor(
    content: RequestContent,
    bytes: number,
    options: SendOptions,
    nowMs: number,
    owner: PendingOwner,
    convert: (body: AnswerBody) => R | Promise<R>,
  ) {
    super(content, bytes, options, nowMs, owner);
    this.#convert = convert;
    this.promise = new Promise<R>((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  succeed(body: AnswerBody): void {
    try {
      this.#resolve(this.#convert(body));
    } catch (error) {
      this.#reject(error);
    }
  }

  fail(error: FuturestoreError): void {
    this.#reject(error);
  }
}

/** What error texts call the request. The value of a future is never part of it. */
export function describeRequest(content: RequestContent): string {
  const { label } = requestKinds[content.kind];
  switch (content.kind) {
    case 'get':
      return `${label} ${content.key}`;
    case 'list':
    case 'waits':
      return `${label} ${content.pattern}`;
    case 'await':
      return `${label} ${content.pattern ?? summariseKeys(content.alternatives.flat())}`;
    case 'write': {
      const [first] = content.operations;
      if (content.operations.length === 1 && first !== undefined) return `${first.kind} ${first.key}`;
      return `batch of ${summariseKeys(content.operations.map((operation) => operation.key))}`;
    }
    case 'member_add':
      return `${label} (${content.name})`;
    default:
      return 'member' in content ? `${label} (server ${content.member})` : label;
  }
}

function summariseKeys(keys: readonly string[]): string {
  const shown = keys.slice(0, 3).join(', ');
  return keys.length > 3 ? `${shown} and ${String(keys.length - 3)} more` : shown;
}

/** An upper bound for the field numbers, lengths and numbers in a request or operation. */
const overheadBytes = 96;
const perStringBytes = 8;
/** A UTF-16 code unit needs at most three bytes of UTF-8. Keys and patterns are ASCII, and need one. */
const utf8BytesPerUnitMax = 3;

/** An upper bound of the request's encoded size. */
export function contentBytes(content: RequestContent): number {
  switch (content.kind) {
    case 'get':
      return overheadBytes + content.key.length;
    case 'list':
    case 'waits':
      return overheadBytes + content.pattern.length + content.after.length;
    case 'await':
      return (
        overheadBytes +
        requestBytesWith([content.pattern ?? '', ...content.alternatives.flat()]) +
        content.alternatives.length * perStringBytes
      );
    case 'acl_apply':
      return overheadBytes + content.document.length;
    case 'acl_revoke':
    case 'acl_restore':
      return overheadBytes + JSON.stringify(content.revocation).length;
    case 'rights_of':
      return (
        utf8BytesPerUnitMax * requestBytesWith([content.name, ...Object.entries(content.extensions).flat()])
      );
    case 'clock':
      return requestBytesWith([content.session ?? '']);
    case 'member_add':
      return requestBytesWith([content.name, content.peersAddress, content.agentsUrl]);
    case 'write':
      return content.operations.reduce((sum, operation) => sum + operationBytes(operation), overheadBytes);
    default:
      // Fails to compile if a request with strings, bytes or lists has no case above.
      content satisfies OfFixedSize<RequestContent>;
      return overheadBytes;
  }
}

/** An upper bound of the encoded size of a request with these strings, which must be ASCII. */
export const requestBytesWith = (strings: readonly string[]): number =>
  strings.reduce((sum, text) => sum + text.length + perStringBytes, overheadBytes);

function operationBytes(operation: Operation): number {
  const base = overheadBytes + operation.key.length;
  if (operation.kind === 'resolve') return base + operation.value.length + operation.contentType.length;
  if (operation.kind === 'reject')
    return base + operation.rejection.code.length + utf8BytesPerUnitMax * operation.rejection.message.length;
  return base;
}

export const unexpectedAnswer = (body: AnswerBody, expected: string): FuturestoreError =>
  new FuturestoreError('PROTOCOL_ERROR', `the server answered ${body.kind} where ${expected} was expected`);

/**
 * Checks the request before it is sent, because one invalid request would make the whole frame fail. Its id and sequence numbers are not
 * assigned yet, so 1 stands in for them.
 */
export function checkRequest(content: RequestContent, { timeoutMs, name }: WriteOptions): void {
  const body: RequestBody =
    content.kind === 'write'
      ? { kind: 'write', operations: content.operations, sequence: name?.sequence ?? 1, answeredBelow: 1 }
      : content;
  const problem = requestProblem(timeoutMs === undefined ? { id: 1, body } : { id: 1, timeoutMs, body });
  if (problem !== undefined) throw errorOf(problem);
}

/** How many unanswered requests a client may have: a caller that never waits must not fill the memory. */
const pendingMax = 100_000;

/** Throws LIMIT_EXCEEDED if the client has too many unanswered requests, or no frame could carry this one. */
export function checkRoom(content: RequestContent, bytes: number, pendingCount: number): void {
  if (pendingCount >= pendingMax) {
    const message = `this client has ${String(pendingMax)} unanswered requests: wait for some to finish before sending more`;
    throw new FuturestoreError('LIMIT_EXCEEDED', message);
  }
  if (bytes > limits.frameBytesMax) throw tooLarge(content, bytes, limits.frameBytesMax);
}

export const tooLarge = (content: RequestContent, bytes: number, bytesMax: number): FuturestoreError =>
  new FuturestoreError(
    'LIMIT_EXCEEDED',
    `${describeRequest(content)} needs up to ${String(bytes)} bytes, but a frame is limited to ${String(bytesMax)}: split the request`,
  );

export const writeSessionLostError = (content: RequestContent): FuturestoreError =>
  new FuturestoreError(
    'SESSION_EXPIRED',
    `${describeRequest(content)} was not sent: it belongs to a session that was lost`,
  );

/**
 * Whether a retry can fail like this although an earlier attempt, whose answer was lost, has succeeded. A successful `acl_apply` changes the
 * policies and their revision, so its own retry may be denied, or fail the `ifRevision` condition. A write gets its remembered answer instead.
 */
export const concernsOnlyThisAttempt = ({ kind }: RequestContent, { code }: Failure): boolean =>
  kind === 'acl_apply' && (code === 'PERMISSION_DENIED' || code === 'PRECONDITION_FAILED');
