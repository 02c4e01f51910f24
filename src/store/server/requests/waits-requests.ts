/**
 * Lists the open awaits of the whole cluster. The server queries the members in the order of their ids until the page is full, and
 * reports those that do not answer.
 */
import type { WaitsAnswer, WaitsQuestion } from '../../peers/index.ts';
import { limits } from '../../../protocol/index.ts';
import type { AnswerBody, OpenAwait, RequestOf, SilentServer } from '../../../protocol/index.ts';
import type { Membership } from '../members/membership.ts';
import type { Outgoing } from '../outgoing.ts';
import type { InFlight } from './in-flight.ts';
import { memberOfCursor, firstCursorOf, type OwnAwaits, type OwnAwaitsPage } from './own-awaits.ts';

/** A member that has not answered by then is left out of the page. */
const answerMsMax = 3_000;

export interface WaitsRequestsOptions {
  readonly self: number;
  /** Lists this server's awaits. */
  readonly own: OwnAwaits;
  readonly membership: Pick<Membership, 'isReachable' | 'directory'>;
  readonly outgoing: Pick<Outgoing, 'askForWaits' | 'tellWaits'>;
  readonly nowMs: () => number;
  readonly answer: (inFlight: InFlight, body: AnswerBody) => void;
}

/** A response that is being collected. */
interface Page {
  readonly inFlight: InFlight;
  readonly pattern: string;
  readonly limit: number;
  readonly awaits: OpenAwait[];
  /** The members that were skipped, each with the reason. */
  readonly silent: SilentServer[];
}

/** A question to one member, which may be this server. */
interface PendingQuery {
  readonly page: Page;
  readonly member: number;
  readonly untilMs: number;
}

/** The cursor that asks a member for its awaits from the first one on. */
const fromStart = '';

const unreachableReason = 'it is unreachable from the server that received the request';
const timedOutReason = `it did not answer within ${answerMsMax / 1000} s`;

export class WaitsRequests {
  readonly #options: WaitsRequestsOptions;
  readonly #pending = new Map<number, PendingQuery>();
  #lastId = 0;

  constructor(options: WaitsRequestsOptions) {
    this.#options = options;
  }

  /** Handles a client's request. Its cursor `after` names a member, and a position among that member's awaits. */
  request(inFlight: InFlight, { pattern, after, limit }: RequestOf<'waits'>): void {
    const page: Page = { inFlight, pattern, limit, awaits: [], silent: [] };
    this.#collectFrom(page, memberOfCursor(after), after);
  }

  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  tick(nowMs: number): void {
    this.#options.own.tick(nowMs);
    for (const [id, { page, member, untilMs }] of this.#pending) {
      if (nowMs < untilMs) continue;
      this.#pending.delete(id);
      this.#skipMember(page, member, timedOutReason);
    }
  }

  receiveAnswer(from: number, answer: WaitsAnswer): void {
    if (this.#pending.get(answer.id)?.member === from) this.#addAnswer(answer.id, answer);
  }

  /** Another server is collecting a page, and asks for this server's awaits. */
  receiveQuestion(from: number, { id, ...question }: WaitsQuestion): void {
    const { own, outgoing } = this.#options;
    own.ask(question, (page) => outgoing.tellWaits(from, { id, ...page }));
  }

  /** Continues the page at member `firstId`, after the cursor. If no member has that id, continues at the start of the next one. */
  #collectFrom(page: Page, firstId: number, after: string): void {
    if (page.inFlight.isFinished) return;
    const member = this.#firstMemberFrom(firstId);
    if (member === undefined) this.#answerClient(page, undefined);
    else this.#askMember(page, member, member === firstId ? after : fromStart);
  }

  #askMember(page: Page, member: number, after: string): void {
    const { self, own, membership, outgoing, nowMs } = this.#options;
    this.#lastId += 1;
    const id = this.#lastId;
    const question = { pattern: page.pattern, after, limit: page.limit - page.awaits.length };
    if (member === self) {
      // The callback runs in a later iteration, after the query has been registered below.
      own.ask(question, (found) => this.#addAnswer(id, found));
    } else {
      const wasSent = membership.isReachable(member) && outgoing.askForWaits(member, { id, ...question });
      if (!wasSent) return this.#skipMember(page, member, unreachableReason);
    }
    this.#pending.set(id, { page, member, untilMs: nowMs() + answerMsMax });
  }

  #addAnswer(id: number, { awaits, next }: OwnAwaitsPage): void {
    const query = this.#pending.get(id);
    if (query === undefined) return;
    this.#pending.delete(id);
    const { page, member } = query;
    page.awaits.push(...awaits);
    const memberHasMore = next !== undefined;
    if (memberHasMore) return this.#answerClient(page, next);
    if (this.#isFull(page)) {
      const nextMember = this.#firstMemberFrom(member + 1);
      if (nextMember !== undefined) return this.#answerClient(page, firstCursorOf(nextMember));
    }
    this.#collectFrom(page, member + 1, fromStart);
  }

  #skipMember(page: Page, member: number, reason: string): void {
    const name = this.#options.membership.directory.current.find(({ id }) => id === member)?.name ?? '';
    page.silent.push({ member, name, reason });
    this.#collectFrom(page, member + 1, fromStart);
  }

  #isFull({ awaits, limit }: Page): boolean {
    return awaits.length >= limit || bytesOf(awaits) >= limits.listPageBytesMax;
  }

  #firstMemberFrom(firstId: number): number | undefined {
    const ids = this.#options.membership.directory.current.map(({ id }) => id).filter((id) => id >= firstId);
    return ids.length === 0 ? undefined : Math.min(...ids);
  }

  /** `next` is the cursor of the following page, or undefined if this page is the last. */
  #answerClient({ inFlight, awaits, silent }: Page, next: string | undefined): void {
    this.#options.answer(inFlight, { kind: 'waits', page: { awaits, next, silent } });
  }
}

const bytesOf = (awaits: readonly OpenAwait[]): number => {
  let bytes = 0;
  for (const { alternatives } of awaits)
    for (const { keys } of alternatives) for (const key of keys) bytes += key.length;
  return bytes;
};
