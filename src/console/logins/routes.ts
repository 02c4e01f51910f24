/**
 * The routes by which people log in and out, and by which the `futurestore` command gets its tokens.
 *
 * A person logs in through OIDC, with an LDAP password, or with a one-time link. Each way ends in `#startSession`, which sets a cookie. The
 * command gets a session of its own when a logged-in browser confirms it, and exchanges that for tokens at `/auth/token`.
 */
import type { Networks } from '../../lib/admission/index.ts';
import { consoleName } from '../../protocol/scopes/index.ts';
import { messageWithCauses } from '../http/outgoing.ts';
import { HttpError, httpErrorOf, sendJson } from '../http/problems.ts';
import { addressOf, bearerOf } from '../http/requests.ts';
import type { Call, Logger, Route } from '../part.ts';
import type { ConsoleKey } from '../people/console-key.ts';
import type { Person } from '../people/person.ts';
import { principalOf, rolesOf } from '../people/policies.ts';
import type { ConsoleSettings } from '../settings.ts';
import { LoginRateLimiter, networkOf } from './attempts.ts';
import type { Callers } from './callers.ts';
import { isRefusal, logFieldsOf, LoginError, providerUnusable } from './failures.ts';
import type { Ldap } from './ldap.ts';
import { useLoginLink } from './links.ts';
import { nameFor } from './names.ts';
import type { Flow, Oidc } from './oidc.ts';
import {
  commandPage,
  linkPage,
  loginPage,
  messagePage,
  otherAccountParameter,
  sendPage,
  sessionPage,
} from './pages.ts';
import type { LoginChoices } from './pages.ts';
import { withDirectoryEntry } from './same-people.ts';
import { confirmationCodeOf, hashedId, isSecret, newSecret } from './secrets.ts';
import type { Account, Login, ProviderKind, Sessions } from './sessions.ts';

export const callbackPath = '/login/callback';

const formBytesMax = 8 * 1024;
const oidcLoginTimeoutMs = 10 * 60_000;
const attemptsPerAddressMax = 60;
const failuresPerNameMax = 10;
const groupsShownMax = 30;

/** While a browser has this cookie, only a click starts a login. Otherwise any of its open tabs would undo a logout. */
const loggedOutCookie = 'logged-out';
/** The longest that browsers allow, because a tab can sleep for weeks. */
const loggedOutMs = 400 * 86_400_000;

export interface LoginsOptions {
  readonly settings: ConsoleSettings;
  /** Signs tokens, and encrypts (`seal`) and decrypts (`open`) cookies. */
  readonly key: ConsoleKey;
  /** The console's own connection to the servers. */
  readonly own: Person;
  readonly sessions: Sessions;
  /** Identifies who sent a request, and manages the cookies. */
  readonly callers: Callers;
  readonly oidc: Oidc | undefined;
  readonly ldap: Ldap | undefined;
  readonly proxies: Networks;
  readonly logger: Logger;
  readonly now: () => number;
}

/** What the browser keeps in an encrypted cookie, until the OIDC provider redirects it back. */
interface PendingOidcLogin {
  readonly flow: Flow;
  readonly next: string;
  readonly untilMs: number;
}

/** A page of the console: `/#` followed by printable ASCII. */
const consolePagePath = /^\/#[\x21-\x7e]{0,1000}$/;
const commandLoginPath = /^\/login\/command\?id=[\w-]{43}$/;

/** Where to go after a login. It is never another site. */
const returnPathOf = (fields: URLSearchParams): string => {
  const next = fields.get('next') ?? '';
  return consolePagePath.test(next) || commandLoginPath.test(next) ? next : '/';
};

const redirect = ({ response }: Call, location: string): void => {
  response.writeHead(303, { Location: location }).end();
};

const capitalize = (text: string): string => `${text.charAt(0).toUpperCase()}${text.slice(1)}`;

/** The name of the cookie for one OIDC login attempt. Each has its own, since several tabs can log in at the same time. */
const oidcCookieName = (state: string): string => `login-${hashedId(state).slice(0, 8)}`;

/** Ignores case, spaces and hyphens. */
const matchesConfirmationCode = (enteredCode: string, commandSessionId: string): boolean =>
  enteredCode.toUpperCase().replaceAll(/[\s-]/g, '') ===
  confirmationCodeOf(commandSessionId).replace('-', '');

export class Logins {
  readonly #options: LoginsOptions;
  readonly #attemptsByAddress: LoginRateLimiter;
  readonly #failuresByName: LoginRateLimiter;

  constructor(options: LoginsOptions) {
    this.#options = options;
    this.#attemptsByAddress = new LoginRateLimiter(attemptsPerAddressMax, 60_000, options.now);
    this.#failuresByName = new LoginRateLimiter(failuresPerNameMax, 5 * 60_000, options.now);
  }

  get routes(): readonly Route[] {
    return [
      this.#pageRoute('GET', '/login', (call, fields) => this.#showLogin(call, fields)),
      this.#pageRoute('GET', '/login/link', ({ response }, fields) =>
        sendPage(response, 200, linkPage(fields.get('secret') ?? '')),
      ),
      this.#pageRoute('POST', '/login/link', (call, fields) =>
        this.#logInWithLink(call, fields.get('secret') ?? ''),
      ),
      this.#pageRoute('GET', '/login/command', (call, fields) => this.#authorizeCommand(call, fields)),
      this.#pageRoute('POST', '/login/command', (call, fields) => this.#authorizeCommand(call, fields)),
      this.#pageRoute('POST', '/logout', (call) => this.#logOutWithPage(call)),
      ...this.#oidcRoutes(),
      ...this.#ldapRoutes(),
      { method: 'POST', path: '/auth/token', isPublic: true, handle: (call) => this.#issueToken(call) },
      { method: 'POST', path: '/auth/logout', isPublic: true, handle: (call) => this.#endSession(call) },
    ];
  }

  #oidcRoutes(): readonly Route[] {
    const { oidc } = this.#options;
    if (oidc === undefined) return [];
    return [
      this.#pageRoute('GET', '/login/oidc', (call, fields) => this.#redirectToProvider(call, oidc, fields)),
      this.#pageRoute('GET', callbackPath, (call) => this.#handleCallback(call, oidc)),
    ];
  }

  #ldapRoutes(): readonly Route[] {
    const { ldap } = this.#options;
    if (ldap === undefined) return [];
    return [
      this.#pageRoute('POST', '/login/ldap', (call, fields) => this.#logInWithPassword(call, ldap, fields)),
    ];
  }

  /** Defines a route for browsers, which reports errors as HTML pages. */
  #pageRoute(
    method: 'GET' | 'POST',
    path: string,
    handle: (call: Call, fields: URLSearchParams) => Promise<void> | void,
  ): Route {
    const { settings, callers } = this.#options;
    const withErrors = async (call: Call): Promise<void> => {
      try {
        if (method === 'GET') return await handle(call, call.url.searchParams);
        callers.checkOrigin(call.request);
        return await handle(call, new URLSearchParams((await call.body()).toString()));
      } catch (error) {
        const { status, message, headers } = httpErrorOf(error) ?? new HttpError(503, providerUnusable);
        const isRateLimited = status === 429;
        if (!isRateLimited) this.#logRefusal(call, error);
        for (const [name, value] of Object.entries(headers)) call.response.setHeader(name, value);
        // The provider would send the refused account back at once.
        const query = path === callbackPath && status === 403 ? `?${otherAccountParameter}` : '';
        const page = messagePage(
          'Cannot log in',
          capitalize(message),
          `${settings.url}/login${query}`,
          'Try again',
        );
        return sendPage(call.response, status, page);
      }
    };
    return { method, path, isPublic: true, bodyBytesMax: formBytesMax, handle: withErrors };
  }

  #address({ request }: Call): string {
    return addressOf(request, this.#options.proxies);
  }

  #logRefusal(call: Call, error: unknown): void {
    this.#options.logger.warn({ from: this.#address(call), ...logFieldsOf(error) }, 'refused a login');
  }

  /** Throws if the caller's network has made too many attempts. */
  #countAttempt(call: Call): void {
    this.#attemptsByAddress.count(networkOf(this.#address(call)));
  }

  #deleteCookie(response: Call['response'], name: string): void {
    this.#options.callers.setCookie(response, name, '', 0);
  }

  #choices(next: string): LoginChoices {
    return { hasOidc: this.#options.oidc !== undefined, hasLdap: this.#options.ldap !== undefined, next };
  }

  async #showLogin(call: Call, fields: URLSearchParams): Promise<void> {
    const { callers, oidc, ldap } = this.#options;
    const next = returnPathOf(fields);
    const session = await callers.find(call.request);
    if (session !== undefined) {
      // The visitor is already logged in. Show the session, and whether the servers accept it.
      const problem = await callers.authenticate(call.request, linkedController(call)).then(
        () => undefined,
        (error: unknown) => `The servers do not accept your session: ${messageWithCauses(error)}`,
      );
      return sendPage(call.response, 200, sessionPage(session, next, problem));
    }
    const wantsOtherAccount = fields.has(otherAccountParameter);
    const hasLoggedOut = !wantsOtherAccount && callers.cookie(call.request, loggedOutCookie) !== undefined;
    if (oidc !== undefined && ldap === undefined && !hasLoggedOut)
      return this.#redirectToProvider(call, oidc, fields);
    return sendPage(
      call.response,
      200,
      loginPage({ ...this.#choices(next), hasLoggedOut, wantsOtherAccount }),
    );
  }

  async #redirectToProvider(call: Call, oidc: Oidc, fields: URLSearchParams): Promise<void> {
    const { key, callers, now } = this.#options;
    this.#countAttempt(call);
    const { flow, url } = await oidc.begin({ wantsOtherAccount: fields.has(otherAccountParameter) });
    const next = returnPathOf(fields);
    const pendingLogin: PendingOidcLogin = { flow, next, untilMs: now() + oidcLoginTimeoutMs };
    const sealed = key.seal(`login ${flow.state}`, pendingLogin);
    callers.setCookie(
      call.response,
      oidcCookieName(flow.state),
      sealed.toString('base64url'),
      oidcLoginTimeoutMs,
    );
    redirect(call, url);
  }

  async #handleCallback(call: Call, oidc: Oidc): Promise<void> {
    const { settings, ldap, key, callers, now } = this.#options;
    this.#countAttempt(call);
    const state = call.url.searchParams.get('state') ?? '';
    const sealed = Buffer.from(callers.cookie(call.request, oidcCookieName(state)) ?? '', 'base64url');
    const pendingLogin = key.open(`login ${state}`, sealed) as PendingOidcLogin | undefined;
    if (pendingLogin === undefined || pendingLogin.untilMs <= now())
      throw new LoginError('OIDC callback', 'this login has expired, or was not started in this browser', {
        status: 400,
      });
    this.#deleteCookie(call.response, oidcCookieName(state));
    const account = await oidc.finish(call.url.search, pendingLogin.flow);
    // With `same_people`, the LDAP directory decides the name of an OIDC account.
    const namedAccount = settings.same_people && ldap ? await withDirectoryEntry(account, ldap) : account;
    await this.#admit(call, 'oidc', namedAccount, pendingLogin.next);
  }

  async #logInWithPassword(call: Call, ldap: Ldap, fields: URLSearchParams): Promise<void> {
    this.#countAttempt(call);
    const userName = (fields.get('name') ?? '').trim();
    // The attempt counts as a failure until it has succeeded. `ldap.login` reports the user's canonical name before it tries the password.
    let canonicalName = '';
    const countAsFailure = (name: string): void => {
      canonicalName = name;
      this.#failuresByName.count(name);
    };
    let account: Account;
    try {
      account = await ldap.login(userName, fields.get('password') ?? '', countAsFailure);
    } catch (error) {
      if (!isRefusal(error)) throw error;
      this.#logRefusal(call, error);
      return sendPage(
        call.response,
        403,
        loginPage({ ...this.#choices(returnPathOf(fields)), problem: error.message }),
      );
    }
    this.#failuresByName.forget(canonicalName);
    return this.#admit(call, 'ldap', account, returnPathOf(fields));
  }

  async #logInWithLink(call: Call, secret: string): Promise<void> {
    this.#countAttempt(call);
    const link = await useLoginLink(this.#options.own, secret);
    if (link === undefined) {
      const session = await this.#options.callers.find(call.request);
      if (session === undefined)
        throw new HttpError(403, 'this link has been used, or has expired: ask for a new one');
      const text = `The link has been used, or has expired. You are still logged in as ${session.name}.`;
      return sendPage(call.response, 403, messagePage('Already logged in', text, '/', 'Open the console'));
    }
    const { name, roles, by } = link;
    if (this.#reservedNames.includes(name)) throw new HttpError(403, `the name ${name} is reserved`);
    const logFields = { name, roles, by, with: 'link' };
    await this.#startSession(call, { kind: 'link', name, roles }, logFields, '/');
  }

  get #reservedNames(): readonly string[] {
    return [consoleName, ...this.#options.settings.ci.map(({ name }) => name)];
  }

  /** Registers the name of an authenticated account, and starts its session. Refuses an account that has no role. */
  async #admit(call: Call, kind: ProviderKind, account: Account, next: string): Promise<void> {
    const { settings, own, sessions, now } = this.#options;
    const { groups, credentials } = account;
    const requireRole = (candidateName: string): void => {
      if (rolesOf(settings, candidateName, groups).length > 0) return;
      const shownGroups = groups.slice(0, groupsShownMax).join(', ') || 'none';
      throw new LoginError(
        kind === 'oidc' ? 'OIDC groups' : 'LDAP groups',
        `you have no role: ask an administrator. Your name is ${candidateName}. Your groups: ${shownGroups}`,
      );
    };
    const name = await nameFor(own, account, {
      reserved: this.#reservedNames,
      samePeople: settings.same_people,
      check: requireRole,
    });
    const providerLogin = { kind, name, groups, credentials, checkedAtMs: now() };
    // With this setting, all of a person's sessions use one refresh token.
    const isShared = kind === 'oidc' && settings.oidc?.share_refresh_token === true;
    const login = isShared ? await sessions.share(account.subject, providerLogin) : providerLogin;
    const logFields = { name, roles: rolesOf(settings, name, groups), with: kind };
    await this.#startSession(call, login, logFields, next);
  }

  async #startSession(call: Call, login: Login, logFields: object, next: string): Promise<void> {
    const { settings, sessions, callers, logger } = this.#options;
    // A logout could no longer reach the session that the browser has had until now.
    await callers.endSession(call.request);
    const secret = newSecret();
    await sessions.add(hashedId(secret), login);
    logger.info({ ...logFields, from: this.#address(call) }, 'logged in');
    callers.setCookie(call.response, 'session', secret, settings.session.lifetime);
    if (callers.cookie(call.request, loggedOutCookie) !== undefined)
      this.#deleteCookie(call.response, loggedOutCookie);
    redirect(call, next);
  }

  /** Lets a user who is logged in to the browser authorize a `futurestore login`, by entering the code from the terminal. */
  async #authorizeCommand(call: Call, fields: URLSearchParams): Promise<void> {
    const { callers, sessions, logger } = this.#options;
    const { request, response } = call;
    // The command has chosen the id of its session, and printed a link with it.
    const id = fields.get('id') ?? '';
    if (!isSecret(id)) throw new HttpError(400, 'this link is incomplete: copy all of it from the terminal');

    // The browser's session will be the parent of the command's. With `isParent`, `find` refuses another command's session.
    const parentId = callers.sessionId(request);
    const session = parentId === undefined ? undefined : await sessions.find(parentId, /* isParent */ true);
    if (parentId === undefined || session === undefined) {
      const returnPath = `/login/command?id=${id}`;
      return redirect(call, `/login?next=${encodeURIComponent(returnPath)}`);
    }

    // GET shows the form for the code, and POST submits it.
    if (request.method === 'GET') return sendPage(response, 200, commandPage(session, id));
    this.#countAttempt(call);
    if (!matchesConfirmationCode(fields.get('code') ?? '', id))
      return sendPage(response, 403, commandPage(session, id, 'That is not the code of this login.'));
    const wasAdded = await sessions.add(id, { kind: 'command', parent: parentId });
    if (!wasAdded) throw new HttpError(409, 'this link has been used: run futurestore login again');
    logger.info({ name: session.name, with: 'command', from: this.#address(call) }, 'logged in');
    const text = 'You can return to the terminal. Logging out in this browser also logs the command out.';
    return sendPage(response, 200, messagePage('The command is logged in', text, '/', 'Open the console'));
  }

  async #logOut({ request, response }: Call): Promise<void> {
    const { callers } = this.#options;
    const id = callers.sessionId(request);
    const isBrowser = bearerOf(request) === undefined;
    // This is set first, because the session may end although the request to the servers fails.
    if (isBrowser) callers.setCookie(response, loggedOutCookie, 'yes', loggedOutMs);
    if (id === undefined) return;
    await callers.endSession(request);
    if (isBrowser) this.#deleteCookie(response, 'session');
  }

  async #logOutWithPage(call: Call): Promise<void> {
    await this.#logOut(call);
    const page = loginPage({ ...this.#choices('/'), hasLoggedOut: true });
    sendPage(call.response, 200, { ...page, title: 'Logged out' });
  }

  /** Issues a token for the servers. A cookie is not accepted, so that a script in the page cannot obtain a token and leak it. */
  async #issueToken({ request, response }: Call): Promise<void> {
    const { callers, key, settings } = this.#options;
    if (bearerOf(request) === undefined) throw new HttpError(401, 'this path needs an Authorization header');
    const { name, roles, actor } = await callers.require(request);
    const token = await key.token(name, roles, actor);
    sendJson(response, 200, { token, principal: principalOf(name), roles, ...settings.servers });
  }

  /** The logout for the command and for scripts in the page, which need no HTML in reply. */
  async #endSession(call: Call): Promise<void> {
    await this.#logOut(call);
    call.response.writeHead(204).end();
  }
}

/** Returns a controller that is aborted when the call's signal is. */
const linkedController = ({ signal }: Call): AbortController => {
  const controller = new AbortController();
  if (signal.aborted) controller.abort();
  signal.addEventListener('abort', () => controller.abort());
  return controller;
};
