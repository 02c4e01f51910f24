/**
 * Answers who waits for which keys at all servers. The server that is asked goes through the members in the order of their
 * ids, and asks each one for its own open awaits, until the page is full. Members that cannot answer are named instead.
 */
import { waitsSince, type WaitsAnswer, type WaitsQuestion } from '../../peers/index.ts';
import { limits } from '../../../protocol/index.ts';
import type { AnswerBody, OpenAwait, RequestOf, SilentServer } from '../../../protocol/index.ts';
import type { Membership } from '../members/membership.ts';
import type { Outgoing } from '../outgoing.ts';
import type { InFlight } from './in-flight.ts';
import { memberOf, startOf, type OwnAwaits, type OwnAwaitsPage } from './own-awaits.ts';

/** A member that has not answered by then is left out of the page. */
const answerMsMax = 3_000;

export interface WaitsRequestsOptions {
  readonly self: number;
  readonly own: OwnAwaits;
  readonly membership: Pick<Membership, 'versionOf' | 'isReachable' | 'directory'>;
  readonly outgoing: Pick<Outgoing, 'askForWaits' | 'tellWaits'>;
  readonly nowMs: () => number;
  readonly answer: (inFlight: InFlight, body: AnswerBody) => void;
}

/** The answer to a request, as far as it has come. */
interface Page {
  readonly inFlight: InFlight;
  readonly pattern: string;
  readonly limit: number;
  readonly awaits: OpenAwait[];
  readonly silent: SilentServer[];
}

/** A question to one member, which may be this server. */
interface Asked {
  readonly page: Page;
  readonly member: number;
  readonly untilMs: number;
}

const behind = 'it runs a version that cannot list waits: upgrade it';
const unreachable = 'it is unreachable from the server that received the request';
const late = `it did not answer within ${answerMsMax / 1000} s`;

export class WaitsRequests {
  readonly #options: WaitsRequestsOptions;
  readonly #asked = new Map<number, Asked>();
  #lastId = 0;

  constructor(options: WaitsRequestsOptions) {
    this.#options = options;
  }

  request(inFlight: InFlight, { pattern, after, limit }: RequestOf<'waits'>): void {
    this.#askFrom({ inFlight, pattern, limit, awaits: [], silent: [] }, memberOf(after), after);
  }

  get isIdle(): boolean {
    return this.#asked.size === 0;
  }

  tick(nowMs: number): void {
    this.#options.own.tick(nowMs);
    for (const [id, { page, member, untilMs }] of this.#asked) {
      if (nowMs < untilMs) continue;
      this.#asked.delete(id);
      this.#leftOut(page, member, late);
    }
  }

  /** A peer answers. */
  heard(from: number, answer: WaitsAnswer): void {
    if (this.#asked.get(answer.id)?.member === from) this.#took(answer.id, answer);
  }

  /** A peer asks. */
  askedBy(from: number, { id, ...question }: WaitsQuestion): void {
    const { own, outgoing } = this.#options;
    own.ask(question, (page) => outgoing.tellWaits(from, { id, ...page }));
  }

  /** Asks the first member whose id is at least `least`. `after` is a place among the awaits of the member `least`. */
  #askFrom(page: Page, least: number, after: string): void {
    if (page.inFlight.over) return;
    const { self, own, membership, outgoing, nowMs } = this.#options;
    const member = this.#memberFrom(least);
    if (member === undefined) {
      this.#answer(page, undefined);
      return;
    }
    this.#lastId += 1;
    const id = this.#lastId;
    const question = {
      pattern: page.pattern,
      after: member === least ? after : '',
      limit: page.limit - page.awaits.length,
    };
    if (member === self) own.ask(question, (found) => this.#took(id, found));
    else {
      const version = membership.versionOf(member);
      if (version !== undefined && version < waitsSince) return this.#leftOut(page, member, behind);
      if (!membership.isReachable(member) || !outgoing.askForWaits(member, { id, ...question }))
        return this.#leftOut(page, member, unreachable);
    }
    this.#asked.set(id, { page, member, untilMs: nowMs() + answerMsMax });
  }

  #took(id: number, { awaits, next }: OwnAwaitsPage): void {
    const asked = this.#asked.get(id);
    if (asked === undefined) return;
    this.#asked.delete(id);
    const { page, member } = asked;
    page.awaits.push(...awaits);
    const following = next ?? (this.#isFull(page) ? this.#startAfter(member) : undefined);
    if (following === undefined) this.#askFrom(page, member + 1, '');
    else this.#answer(page, following);
  }

  #leftOut(page: Page, member: number, reason: string): void {
    const name = this.#options.membership.directory.current.find(({ id }) => id === member)?.name ?? '';
    page.silent.push({ member, name, reason });
    this.#askFrom(page, member + 1, '');
  }

  #isFull({ awaits, limit }: Page): boolean {
    return awaits.length >= limit || bytesOf(awaits) >= limits.listPageBytesMax;
  }

  /** Undefined: the member is the last one. */
  #startAfter(member: number): string | undefined {
    const next = this.#memberFrom(member + 1);
    return next === undefined ? undefined : startOf(next);
  }

  #memberFrom(least: number): number | undefined {
    const ids = this.#options.membership.directory.current.map(({ id }) => id).filter((id) => id >= least);
    return ids.length === 0 ? undefined : Math.min(...ids);
  }

  #answer({ inFlight, awaits, silent }: Page, next: string | undefined): void {
    this.#options.answer(inFlight, { kind: 'waits', page: { awaits, next, silent } });
  }
}

const bytesOf = (awaits: readonly OpenAwait[]): number => {
  let bytes = 0;
  for (const { alternatives } of awaits)
    for (const { keys } of alternatives) for (const key of keys) bytes += key.length;
  return bytes;
};
