/** A small in-process client of the server. It talks to the server as a gateway does, without a connection. */
import {
  limits,
  type AnswerBody,
  type Future,
  type Operation,
  type RequestBody,
} from '../../protocol/index.ts';
import type { Principal } from '../../protocol/scopes/index.ts';
import type { ServerPort, ServerRequest } from './server-port.ts';

const sessionGraceMs = 60_000;

export interface StoreClientOptions {
  readonly port: Pick<ServerPort, 'submit' | 'notify'>;
  readonly connection: number;
  /** Who is named as the producer of what it writes. */
  readonly name: string;
  /** Runs the callback after the present call from the server has returned. */
  readonly defer: (callback: () => void) => void;
  readonly makeSessionId: () => string;
}

export type GotFuture = { readonly revision: number; readonly future: Future | undefined };

export type Page = Pick<Extract<AnswerBody, { readonly kind: 'listed' }>, 'futures' | 'next'>;

/** Without the numbers that the client adds. */
type Asked = ServerRequest extends infer Request
  ? Request extends ServerRequest
    ? Omit<Request, 'connection' | 'request'>
    : never
  : never;

export class StoreClient {
  readonly #options: StoreClientOptions;
  readonly #waiting = new Map<number, (answer: AnswerBody) => void>();
  #outbox: ServerRequest[] = [];
  #lastRequest = 0;
  #session: string | undefined;
  #sequence = 0;
  #closed = false;

  constructor(options: StoreClientOptions) {
    this.#options = options;
  }

  /** The answer to the subscription's request comes to `done`. */
  subscribe(
    patterns: readonly string[],
    start: 'present_state' | 'only_new',
    done: (answer: AnswerBody) => void,
  ): void {
    const body: RequestBody = { kind: 'subscribe', patterns, start: { kind: start } };
    this.#ask(body, done);
  }

  /** Reads the present state of this server. Futures that are asked for together are usually read at one revision. */
  get(key: string, done: (got: GotFuture) => void): void {
    this.#ask({ kind: 'get', key, stale: true }, (answer) => {
      if (answer.kind === 'got') done(answer);
    });
  }

  /** Who has written the future that is there now. */
  producerOf(key: string, done: (producer: string | undefined) => void): void {
    this.#ask({ kind: 'get', key, stale: true }, (answer) =>
      done(answer.kind === 'got' ? answer.future?.producer : undefined),
    );
  }

  /** All futures that match, with their values, as this server has them. Undefined if they can't be read now. */
  listAll(pattern: string, done: (futures: readonly Future[] | undefined) => void): void {
    const { listPageFuturesMax: limit } = limits;
    const all: Future[] = [];
    const next = (after: string): void =>
      this.#ask({ kind: 'list', pattern, after, limit, values: true, stale: true }, (answer) => {
        if (answer.kind !== 'listed') return done(undefined);
        for (const future of answer.futures) all.push(future);
        if (answer.next === undefined) done(all);
        else next(answer.next);
      });
    next('');
  }

  /** The futures after a key, as this server has them. Undefined if they can't be read now. */
  listPage(
    query: { readonly pattern: string; readonly after: string; readonly values: boolean },
    done: (page: Page | undefined) => void,
  ): void {
    this.#ask({ kind: 'list', ...query, limit: limits.listPageFuturesMax, stale: true }, (answer) => {
      if (answer.kind !== 'listed') return done(undefined);
      // A list omits sensitive values.
      const isWhole = ({ sensitive, state }: Future): boolean =>
        !query.values || !sensitive || state !== 'resolved';
      const futures: (Future | undefined)[] = [...answer.futures];
      const complete = (from: number): void => {
        const place = answer.futures.findIndex((future, at) => at >= from && !isWhole(future));
        const key = answer.futures[place]?.key;
        if (key === undefined) return done({ ...answer, futures: futures.flatMap((one) => one ?? []) });
        this.#ask({ kind: 'get', key, stale: true }, (got) => {
          if (got.kind !== 'got') return done(undefined);
          futures[place] = got.future;
          complete(place + 1);
        });
      };
      complete(0);
    });
  }

  /** The first futures that match, without values, as this server has them. Undefined if they can't be read now. */
  list(pattern: string, done: (futures: readonly Future[] | undefined) => void): void {
    const { listPageFuturesDefault: limit } = limits;
    this.#ask({ kind: 'list', pattern, after: '', limit, values: false, stale: true }, (answer) => {
      done(answer.kind === 'listed' ? answer.futures : undefined);
    });
  }

  /** The present cluster time. Undefined if it is not known now. */
  clock(done: (clusterTimeMs: number | undefined) => void): void {
    this.#ask({ kind: 'clock' }, (answer) => {
      done(answer.kind === 'clock' ? answer.clusterTimeMs : undefined);
    });
  }

  /**
   * Writes with the rights of `subject`, so that the orchestrator can do nothing that this principal may not do itself. A revocation of
   * the principal refuses the write, too. That of a single certificate or token does not: they are not known here.
   */
  write(
    subject: Principal,
    operations: readonly Operation[],
    done: (answer: AnswerBody) => void,
    author?: string,
  ): void {
    const session = (this.#session ??= this.#options.makeSessionId());
    const resume = this.#sequence > 0;
    this.#sequence += 1;
    const sequence = this.#sequence;
    const opening: Asked = {
      kind: 'session_open',
      session,
      principal: this.#options.name,
      graceMs: sessionGraceMs,
      resume,
      subject: { principal: subject, credential: subject },
    };
    this.#ask(opening, (answer) => {
      if (answer.kind === 'failed') this.#forget(session);
    });
    const write = {
      kind: 'write',
      session,
      principal: this.#options.name,
      sequence,
      answeredBelow: sequence,
      operations,
      ...(author !== undefined && { author }),
    } as const;
    this.#ask(write, (answer) => {
      if (answer.kind === 'failed' && answer.failure.code === 'SESSION_EXPIRED') this.#forget(session);
      done(answer);
    });
  }

  /** An answer of the server. It must not be asked anything before its call has returned, so requests are sent later. */
  answered(request: number, body: AnswerBody): void {
    const done = this.#waiting.get(request);
    this.#waiting.delete(request);
    done?.(body);
  }

  close(): void {
    this.#closed = true;
    this.#waiting.clear();
    const { port, connection } = this.#options;
    port.notify([{ kind: 'closed', connection, session: this.#session }]);
  }

  #forget(session: string): void {
    if (this.#session !== session) return;
    this.#session = undefined;
    this.#sequence = 0;
  }

  #ask(request: Asked, done: (answer: AnswerBody) => void): void {
    this.#lastRequest += 1;
    this.#waiting.set(this.#lastRequest, done);
    if (this.#outbox.length === 0) this.#options.defer(() => this.#send());
    this.#outbox.push({ ...request, connection: this.#options.connection, request: this.#lastRequest });
  }

  #send(): void {
    const requests = this.#outbox;
    this.#outbox = [];
    if (!this.#closed) this.#options.port.submit(requests);
  }
}
