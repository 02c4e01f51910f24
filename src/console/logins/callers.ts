/** Identifies the sender of a request, by a session cookie, the secret of `futurestore login`, or a CI token. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { HttpError } from '../http/problems.ts';
import { bearerOf, cookieOf } from '../http/requests.ts';
import { identityText, type People } from '../people/people.ts';
import type { Person } from '../people/person.ts';
import type { CiTokens } from './ci.ts';
import { hashedId, isSecret } from './secrets.ts';
import type { Session, Sessions } from './sessions.ts';

export interface CallersOptions {
  readonly url: string;
  readonly sessions: Sessions;
  readonly ci: CiTokens;
  /** Keeps a connection to the servers for each caller. `hold` keeps it open until the call ends. */
  readonly people: People;
  readonly now: () => number;
  /** How often the session of an open tab or stream is looked up again. */
  readonly watchEveryMs: number;
}

/** Only the plan and run endpoints count a job's actor. WebSockets, tokens from /auth/ and page actions can act without them. */
const bypassesActorRule = ({ url = '', headers }: IncomingMessage): boolean =>
  headers.upgrade !== undefined || url.startsWith('/auth/') || url.startsWith('/api/v1/actions');

export class Callers {
  readonly #options: CallersOptions;
  /** The prefix of cookie names. With `__Host-`, browsers accept a cookie only from this host and over TLS. */
  readonly #prefix: string;
  /** The open tabs and requests, each with the id of its session. */
  readonly #calls = new Map<AbortController, string | undefined>();

  constructor(options: CallersOptions) {
    this.#options = options;
    this.#prefix = options.url.startsWith('https:') ? '__Host-futurestore-' : 'futurestore-';
  }

  cookie(request: IncomingMessage, name: string): string | undefined {
    return cookieOf(request, `${this.#prefix}${name}`);
  }

  /** A lifetime of 0 removes the cookie. */
  setCookie(response: ServerResponse, name: string, value: string, lifetimeMs: number): void {
    const secure = this.#prefix.startsWith('__Host-') ? '; Secure' : '';
    const attributes = `Max-Age=${Math.floor(lifetimeMs / 1000)}; Path=/; HttpOnly; SameSite=Lax${secure}`;
    response.appendHeader('Set-Cookie', `${this.#prefix}${name}=${value}; ${attributes}`);
  }

  /** CSRF protection. Browsers send `Origin` with every request that changes something, and with every WebSocket. */
  checkOrigin({ headers: { origin } }: IncomingMessage): void {
    const { url } = this.#options;
    if (origin !== url)
      throw new HttpError(403, `this request did not come from a page of ${url}: open that URL`);
  }

  /** The id of the session that the request claims. */
  sessionId(request: IncomingMessage): string | undefined {
    const bearer = bearerOf(request);
    const secret = bearer ?? this.cookie(request, 'session');
    if (secret === undefined || !isSecret(secret)) return undefined;
    // Only a cookie needs CSRF protection, because browsers attach it automatically.
    if (bearer === undefined && request.method !== 'GET') this.checkOrigin(request);
    return hashedId(secret);
  }

  /** Undefined if the request has no valid session. */
  async find(request: IncomingMessage): Promise<Session | undefined> {
    const bearer = bearerOf(request);
    // Only a CI token, which is a JWT, contains dots.
    if (bearer?.includes('.') === true) return this.#findCiJob(request, bearer);
    const id = this.sessionId(request);
    return id === undefined ? undefined : this.#options.sessions.find(id);
  }

  async #findCiJob(request: IncomingMessage, token: string): Promise<Session> {
    const job = await this.#options.ci.verify(token);
    // The person who triggered a CI job (its actor) must not approve the job's runs.
    const isTriggeredByPerson = job.actor?.person !== undefined;
    if (isTriggeredByPerson && bypassesActorRule(request))
      throw new HttpError(
        403,
        `the CI rule ${job.name} has actors, so its jobs cannot use this path: use /api/v1/plans and /api/v1/runs`,
      );
    return job;
  }

  async require(request: IncomingMessage): Promise<Session> {
    const session = await this.find(request);
    if (session !== undefined) return session;
    throw new HttpError(
      401,
      `you are not logged in, or your session has ended: log in at ${this.#options.url}`,
    );
  }

  /** Returns the caller with a connection to the servers. Aborts `call` later if the session ends or its roles change. */
  async authenticate(request: IncomingMessage, call: AbortController): Promise<Person> {
    const { people, now, watchEveryMs } = this.#options;
    let session = await this.require(request);
    const person = people.hold(session, call);
    const recheck = async (): Promise<void> => {
      // If the lookup fails, the previous result applies until it expires.
      const found = await this.find(request).catch(() => session);
      if (found === undefined || identityText(found) !== identityText(session) || found.validUntilMs <= now())
        return call.abort();
      session = found;
      if (!call.signal.aborted) timer.refresh();
    };
    const timer = setTimeout(() => void recheck(), watchEveryMs);
    this.#calls.set(call, this.sessionId(request));
    call.signal.addEventListener('abort', () => {
      clearTimeout(timer);
      this.#calls.delete(call);
    });
    // Throws if the servers have revoked the person. Routes that read nothing from the servers would not notice.
    await person.scope();
    return person;
  }

  /** Rejects unless the request's session is still that of `person`, with the same roles. Another console may have ended it. */
  async confirm(request: IncomingMessage, person: Person): Promise<void> {
    if (!this.#options.people.isConnectedAs(await this.require(request), person))
      throw new HttpError(401, 'your roles have changed: reload the page');
  }

  /** Ends the request's session, if it has one, and this console's tabs and requests that use it. */
  async endSession(request: IncomingMessage): Promise<void> {
    const id = this.sessionId(request);
    if (id === undefined) return;
    await this.#options.sessions.end(id);
    for (const [call, sessionId] of this.#calls) if (sessionId === id) call.abort();
  }

  /** Differs between sessions, but gives no access. */
  loginLabel(request: IncomingMessage): string {
    return hashedId(this.sessionId(request) ?? '');
  }
}
