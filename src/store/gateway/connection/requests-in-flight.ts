/**
 * The requests of one connection that are in flight, from their admission until their answer has been sent.
 *
 * Each request is started with a `begin` method, gets its answer with `markAnswered`, and ends with `finish`. Meanwhile its memory is
 * charged to the connection. A server holds very many requests, so each is stored in the smallest possible form: see `StoredRequest`.
 */
import { TransientMap } from '../../../lib/collections/index.ts';
import { type RequestBody } from '../../../protocol/index.ts';
import { keyRequestBytes, requestBytes, requestOverheadBytes } from '../quotas/held-memory.ts';
import type { HeldMemory } from '../quotas/held-memory.ts';

/**
 * Tags that say what a request in flight is doing: subscribing, opening a session, waiting for its answer to be sent (`answered`), or
 * anything else (`plain`). A request that belongs to a session has that session's tag instead.
 */
export const requestTags = { plain: 0, subscribing: 1, opening: 2, answered: 3 } as const;

/** The tags of a connection's sessions count up from here, so that they differ from all `requestTags`. */
export const firstSessionTag = 4;

/** One of `requestTags`, or the tag of the request's session. */
type Tag = number;

/** The body of a read. An await of a single key, the usual case, is stored as just that key, which saves 160 bytes. */
type CompactRead = string | RequestBody;

/** A read whose answer waits to be sent. If policies change, the answer may still have to be withdrawn. */
interface AnsweredRead {
  readonly read: CompactRead;
}

/** A read keeps its body, which is checked again when policies change. Any other request keeps only its tag. */
type StoredRequest = Tag | CompactRead | AnsweredRead;

const isTag = (entry: StoredRequest): entry is Tag => typeof entry === 'number';

const isAnswered = (entry: StoredRequest): entry is AnsweredRead =>
  typeof entry === 'object' && 'read' in entry;

const isSubscribe = (read: CompactRead): boolean => typeof read === 'object' && read.kind === 'subscribe';

const compactRead = (body: RequestBody): CompactRead => {
  if (body.kind !== 'await' || body.leastGeneration !== undefined) return body;
  // An await lists alternative sets of keys, so a single key is `[[key]]`.
  const keys = body.alternatives[0];
  if (body.alternatives.length !== 1 || keys?.length !== 1) return body;
  return keys[0] ?? body;
};

const expandRead = (read: CompactRead): RequestBody =>
  typeof read === 'string' ? { kind: 'await', alternatives: [[read]] } : read;

/** The same as `requestBytes`, without making an object for an await of one key. */
const bytesOfRead = (read: CompactRead): number =>
  typeof read === 'string' ? keyRequestBytes(read) : requestBytes(read);

/** The memory that `finish` releases. `markAnswered` has already released the content of a write, and the patterns of a subscription. */
const bytesHeldUntilSent = (entry: StoredRequest): number => {
  if (isTag(entry)) return requestOverheadBytes;
  const read = isAnswered(entry) ? entry.read : entry;
  return isSubscribe(read) ? requestOverheadBytes : bytesOfRead(read);
};

export class RequestsInFlight {
  /** By request id. */
  readonly #requests = new TransientMap<number, StoredRequest>();
  /**
   * The memory for writes without an answer, by request. Made with the first write, because thousands of agents only
   * wait.
   */
  #writeBytes: TransientMap<number, number> | undefined;
  #writeBytesSum = 0;
  #subscribingCount = 0;
  #openingCount = 0;
  readonly #memory: HeldMemory;
  /** The ids of requests for a part of a snapshot. The gateway limits their number, because the answers are large. */
  #snapshotReads: Set<number> | undefined;
  /** The ids of `list` requests. Each is answered with one page. */
  #lists: Set<number> | undefined;
  /** Pages that were sent, and may still be in the socket. */
  #pagesSent = 0;

  constructor(memory: HeldMemory) {
    this.#memory = memory;
  }

  get size(): number {
    return this.#requests.size;
  }

  /** Subscriptions without an answer. */
  get subscribing(): number {
    return this.#subscribingCount;
  }

  /** Whether a session is being opened. */
  get isOpening(): boolean {
    return this.#openingCount > 0;
  }

  /** Parts of snapshots that were requested and not sent yet. */
  get snapshotReads(): number {
    return this.#snapshotReads?.size ?? 0;
  }

  /** Pages of lists that were requested, or may still be in the socket. */
  get pages(): number {
    return (this.#lists?.size ?? 0) + this.#pagesSent;
  }

  /** Returns how many pages were sent since the last call, and stops counting them. Call it when the socket's buffer has drained. */
  takePagesSent(): number {
    const pages = this.#pagesSent;
    this.#pagesSent = 0;
    return pages;
  }

  /** The memory for writes without an answer. */
  get writeBytes(): number {
    return this.#writeBytesSum;
  }

  has(request: number): boolean {
    return this.#requests.has(request);
  }

  /** Undefined if the request is not in flight. */
  tagOf(request: number): Tag | undefined {
    const entry = this.#requests.get(request);
    if (entry === undefined || isTag(entry)) return entry;
    if (isAnswered(entry)) return requestTags.answered;
    return isSubscribe(entry) ? requestTags.subscribing : requestTags.plain;
  }

  /** What the request reads, until its answer has been sent; undefined if it is no read, or not in flight. */
  readBodyOf(request: number): RequestBody | undefined {
    const entry = this.#requests.get(request);
    if (entry === undefined || isTag(entry)) return undefined;
    return expandRead(isAnswered(entry) ? entry.read : entry);
  }

  /** All reads by request id. Requests may end during the iteration. */
  *reads(): Generator<readonly [request: number, body: RequestBody]> {
    for (const request of this.#requests.keys()) {
      const body = this.readBodyOf(request);
      if (body !== undefined) yield [request, body];
    }
  }

  /** Adds a request that is not a read. */
  begin(request: number, tag: Tag): void {
    this.#requests.set(request, tag);
    this.#memory.add(requestOverheadBytes);
    if (tag === requestTags.opening) this.#openingCount += 1;
  }

  beginRead(request: number, body: RequestBody): void {
    const read = compactRead(body);
    this.#requests.set(request, read);
    this.#memory.add(bytesOfRead(read));
    if (body.kind === 'subscribe') this.#subscribingCount += 1;
  }

  beginSnapshotRead(request: number, body: RequestBody): void {
    this.beginRead(request, body);
    (this.#snapshotReads ??= new Set()).add(request);
  }

  beginList(request: number, body: RequestBody): void {
    this.beginRead(request, body);
    (this.#lists ??= new Set()).add(request);
  }

  /** Adds a request whose content the server keeps until it is answered. */
  beginWrite(request: number, tag: Tag, body: RequestBody): void {
    this.begin(request, tag);
    const bytes = requestBytes(body) - requestOverheadBytes;
    this.#memory.add(bytes);
    (this.#writeBytes ??= new TransientMap()).set(request, bytes);
    this.#writeBytesSum += bytes;
  }

  /** Records that the request has an answer to send. Returns its tag, or undefined if it is not in flight or was already answered. */
  markAnswered(request: number): Tag | undefined {
    const tag = this.tagOf(request);
    if (tag === undefined || tag === requestTags.answered) return undefined;
    const read = this.readBodyOf(request);
    const answered: Tag | AnsweredRead = read === undefined ? requestTags.answered : { read };
    this.#requests.set(request, answered);
    if (tag === requestTags.subscribing) {
      this.#subscribingCount -= 1;
      if (read !== undefined) this.#releasePatterns(read);
    }
    if (tag === requestTags.opening) this.#openingCount -= 1;
    this.#releaseWriteContent(request);
    return tag;
  }

  /** Once a subscription is established, its patterns are charged to the subscription instead of the request. */
  #releasePatterns(subscribe: RequestBody): void {
    const patternBytes = requestBytes(subscribe) - requestOverheadBytes;
    this.#memory.add(-patternBytes);
  }

  /** Does nothing unless the request was added with `beginWrite`. */
  #releaseWriteContent(request: number): void {
    const bytes = this.#writeBytes?.get(request);
    if (bytes === undefined) return;
    this.#writeBytes?.delete(request);
    this.#writeBytesSum -= bytes;
    this.#memory.add(-bytes);
  }

  /** Removes a request whose answer has been sent, and releases its memory and its id. */
  finish(request: number): void {
    const entry = this.#requests.get(request);
    if (entry === undefined) return;
    this.#requests.delete(request);
    this.#memory.add(-bytesHeldUntilSent(entry));
    this.#snapshotReads?.delete(request);
    const wasList = this.#lists?.delete(request) === true;
    if (wasList) this.#pagesSent += 1;
  }

  clear(): void {
    this.#requests.clear();
    this.#lists = undefined;
    this.#pagesSent = 0;
    this.#writeBytes = undefined;
    this.#writeBytesSum = 0;
    this.#subscribingCount = 0;
    this.#openingCount = 0;
    this.#snapshotReads = undefined;
  }
}
