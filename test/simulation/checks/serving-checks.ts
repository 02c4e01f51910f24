/** Compares the answers of one server to its gateway with the state of the cluster when the request came. */
import type { AnswerBody, Future } from '../../../src/protocol/index.ts';
import type { GatewayEvent, GatewayNotice, GatewayRequest } from '../../../src/store/server/index.ts';
import type { StateChecks } from './state-checks.ts';
import { violated } from './violation.ts';

interface Asked {
  readonly request: GatewayRequest;
  /** The latest revision that any server had applied when the request came. */
  readonly revision: number;
  /** This server's estimate of cluster time then. */
  readonly atMs: number;
}

/** Errors with which a write was decided. The cluster remembers such answers. */
const decided = new Set(['ALREADY_SETTLED', 'PRECONDITION_FAILED', 'NOT_FOUND', 'NO_VALUE']);

const outcomeOf = (body: AnswerBody): string | undefined => {
  if (body.kind === 'failed') return decided.has(body.failure.code) ? body.failure.code : undefined;
  if (body.kind !== 'written') return undefined;
  const each = body.result.results.map(
    ({ generation, state, revision, unchanged }) => `${generation} ${state} @${revision} ${unchanged}`,
  );
  return `@${body.result.revision}: ${each.join(', ')}`;
};

export interface ServingChecksOptions {
  /** For example 'server 3' for member 3. */
  readonly name: string;
  readonly state: StateChecks;
  /** The answer to each write of a session, from all servers. */
  readonly answers: Map<string, string>;
  /** The server's present estimate of cluster time. */
  readonly clusterMs: () => number;
  /** The revision that the server has applied. */
  readonly revision: () => number;
  /** The time of the last entry that it has applied. */
  readonly loggedMs: () => number;
}

/** The checks of one process of a server. */
export class ServingChecks {
  readonly #name: string;
  readonly #state: StateChecks;
  readonly #answers: Map<string, string>;
  readonly #clusterMs: () => number;
  readonly #revision: () => number;
  readonly #loggedMs: () => number;
  readonly #member: number;
  readonly #open = new Map<number, Map<number, Asked>>();
  /** The open session of each connection. */
  readonly #sessions = new Map<number, string>();
  /** Each connection's latest request to open a session. */
  readonly #openings = new Map<number, Extract<GatewayRequest, { kind: 'session_open' }>>();
  /** The server's estimate of cluster time before its present turn. Values that had expired by then must not be shown. */
  #thenMs = 0;

  constructor({ name, state, answers, clusterMs, revision, loggedMs }: ServingChecksOptions) {
    this.#name = name;
    this.#member = Number(name.slice('server '.length));
    this.#state = state;
    this.#answers = answers;
    this.#clusterMs = clusterMs;
    this.#revision = revision;
    this.#loggedMs = loggedMs;
  }

  asked(requests: readonly GatewayRequest[]): void {
    this.#thenMs = this.#clusterMs();
    const { revision } = this.#state;
    for (const request of requests) {
      let open = this.#open.get(request.connection);
      if (open === undefined) this.#open.set(request.connection, (open = new Map()));
      open.set(request.request, { request, revision, atMs: this.#thenMs });
      if (request.kind === 'session_open') this.#openings.set(request.connection, request);
      if (request.kind === 'write') this.#checkOpened(request, open);
    }
  }

  /** Servers accept a write behind an unanswered opening, but a client that sends one risks applying it twice (client/session.ts). */
  #checkOpened(
    { connection, session, sequence }: Extract<GatewayRequest, { kind: 'write' }>,
    unanswered: ReadonlyMap<number, Asked>,
  ): void {
    const opening = this.#openings.get(connection);
    if (opening?.session === session && unanswered.get(opening.request)?.request === opening)
      violated(
        'writes wait for their session',
        `${this.#name} got write ${sequence} of session ${session} before it had answered the session's opening`,
      );
  }

  noticed(notices: readonly GatewayNotice[]): void {
    for (const notice of notices) {
      if (notice.kind === 'cancel') this.#open.get(notice.connection)?.delete(notice.request);
      else if (notice.kind === 'closed') {
        this.#open.delete(notice.connection);
        this.#openings.delete(notice.connection);
        const session = notice.session ?? this.#sessions.get(notice.connection);
        this.#sessions.delete(notice.connection);
        if (session !== undefined) this.#state.sessions.left(this.#member, session);
      }
    }
  }

  told(events: readonly GatewayEvent[]): void {
    for (const event of events) {
      if (event.kind === 'push') {
        for (const { change } of event.changes) {
          if (change.kind !== 'future') continue;
          this.#checkFresh('a push', change.future);
          // A push waits for no commit.
          this.#checkExpired('a push', change.future, /* mayTrustClock */ true);
        }
        if ((event.catchingUpTo ?? 0) > this.#revision())
          violated(
            'no reader held back',
            `a push of ${this.#name} waits for revision ${event.catchingUpTo}, which it does not have`,
          );
      }
      if (event.kind === 'progress' && event.revision > this.#state.revision)
        violated(
          'feed progress',
          `${this.#name} reports revision ${event.revision}, which does not exist yet`,
        );
      if (event.kind !== 'answer') continue;
      const open = this.#open.get(event.connection);
      const asked = open?.get(event.request);
      if (asked === undefined) continue;
      open?.delete(event.request);
      const { request } = asked;
      if (request.kind === 'session_open' && event.body.kind === 'session_opened')
        this.#sessions.set(event.connection, request.session);
      if (event.body.kind === 'session_closed') this.#sessions.delete(event.connection);
      this.#judge(asked, event.body);
    }
    this.#thenMs = this.#clusterMs();
  }

  #judge({ request, revision, atMs }: Asked, body: AnswerBody): void {
    const what = `${this.#name} answered the ${request.kind} of connection ${request.connection}`;
    if (body.kind === 'got' || body.kind === 'listed') {
      const mayBeStale = (request.kind === 'get' || request.kind === 'list') && request.stale;
      if (!mayBeStale && body.revision < revision) {
        violated(
          'fresh reads',
          `${what} as of revision ${body.revision}, but revision ${revision} existed when the request came`,
        );
      }
      // A read waits only once, for the first entry that was made after its arrival.
      const hasWaited = this.#loggedMs() >= atMs;
      for (const future of body.kind === 'listed' ? body.futures : [body.future]) {
        if (future === undefined) continue;
        this.#checkFresh(`a ${request.kind}`, future);
        this.#checkExpired(`a ${request.kind}`, future, /* mayTrustClock */ mayBeStale || hasWaited);
      }
    }
    if (body.kind === 'awaited') for (const future of body.futures) this.#checkFresh('an await', future);
    if (request.kind !== 'write') return;
    const outcome = outcomeOf(body);
    if (outcome !== undefined) this.#checkSame(`${request.session}/${request.sequence}`, outcome);
  }

  /** A client gets only one of the answers to a repeated write, so only the servers' side can compare them. */
  #checkSame(write: string, answer: string): void {
    const before = this.#answers.get(write) ?? answer;
    if (before !== answer)
      violated('same answer', `write ${write} was answered "${before}", and then "${answer}"`);
    this.#answers.set(write, answer);
  }

  #checkExpired(what: string, future: Future, mayTrustClock: boolean): void {
    if (future.state !== 'expired') return;
    this.#state.shownExpired(future, {
      what: `${what} of ${this.#name}`,
      revision: this.#revision(),
      nowMs: this.#clusterMs(),
      mayTrustClock,
    });
  }

  /** A value that has expired by the server's own estimate must not be shown, even if it has not been swept yet. */
  #checkFresh(what: string, { key, generation, state, expiresAtMs }: Future): void {
    if ((state !== 'resolved' && state !== 'rejected') || expiresAtMs === undefined) return;
    // The estimate may have been set back since.
    if (expiresAtMs > Math.min(this.#thenMs, this.#clusterMs())) return;
    violated(
      'nothing stale',
      `${this.#name} showed ${key} in generation ${generation} as ${state} in ${what}: it was fresh until ${expiresAtMs}, and cluster time was already ${this.#thenMs}`,
    );
  }
}
