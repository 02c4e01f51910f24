/** A session at a console, as `futurestore login` stores it in a profile. The console gives short-lived tokens for it. */
import { urlToHttpOptions } from 'node:url';
import { boundedRequest } from '../lib/http/index.ts';
import { errorMessage } from '../lib/values/index.ts';
import { FuturestoreError } from '../protocol/index.ts';
import { requestRoute } from './connection/index.ts';

export interface ConsoleLogin {
  /** The console's origin. */
  readonly url: string;
  readonly secret: string;
  /** The CA of the console's certificate, as PEM. Default: the CAs that Node.js trusts. */
  readonly ca?: string;
  /** The HTTP proxy through which the console is reached. */
  readonly proxy?: string;
}

export interface ConsoleToken {
  readonly token: string;
  readonly principal: string;
  readonly roles: readonly string[];
  /** How to reach the servers. */
  readonly endpoints: readonly string[];
  readonly ca: string;
}

const timeoutMs = 30_000;
const responseBytesMax = 1024 * 1024;

const loopbackHttpOrigin = /^http:\/\/(127\.0\.0\.1|localhost|\[::1\])(:\d+)?$/;

/** Whether this is an https origin, or an http origin on loopback. The secret must not leave this machine without TLS. */
export const isConsoleUrl = (url: string): boolean =>
  URL.canParse(url) &&
  new URL(url).origin === url &&
  (url.startsWith('https:') || loopbackHttpOrigin.test(url));

/** A suffix for the message about a failed connection. */
const connectionAdvice = (problem: string, url: string, proxy: string | undefined): string => {
  if (/certificate/i.test(problem))
    return '. If your site has its own CA, pass it to futurestore login with --ca';
  if (proxy === undefined && url.startsWith('https:'))
    return '. If you need a proxy, pass it to futurestore login with --proxy';
  return '';
};

const post = async (
  { url, secret, ...route }: ConsoleLogin,
  path: string,
): Promise<{ status: number; text: string }> => {
  try {
    const { status, body } = await boundedRequest({
      ...urlToHttpOptions(new URL(url + path)),
      ...(await requestRoute(new URL(url), route, AbortSignal.timeout(timeoutMs))),
      method: 'POST',
      headers: { authorization: `Bearer ${secret}`, 'user-agent': 'futurestore' },
      responseBytesMax,
    });
    return { status, text: body.toString() };
  } catch (cause) {
    const why = errorMessage(cause);
    const advice = connectionAdvice(why, url, route.proxy);
    throw new FuturestoreError('UNAVAILABLE', `cannot reach the console at ${url}: ${why}${advice}`, {
      cause,
    });
  }
};

/** Parses a response. A console's errors always have a `detail`, so an error without one comes from some other server. */
const fieldsIn = (text: string): Partial<ConsoleToken & { readonly detail: string }> => {
  try {
    return (JSON.parse(text) as object | null) ?? {};
  } catch {
    return {};
  }
};

const failure = ({ url }: ConsoleLogin, status: number, text: string): FuturestoreError =>
  new FuturestoreError(
    'UNAVAILABLE',
    `${url} responded with status ${status}: ${fieldsIn(text).detail ?? 'is it a console?'}`,
  );

/** Rejects with UNAUTHENTICATED if the session has ended, or has not been confirmed yet. */
export const consoleToken = async (login: ConsoleLogin): Promise<ConsoleToken> => {
  const { status, text } = await post(login, '/auth/token');
  const { token, principal, roles, endpoints, ca, detail } = fieldsIn(text);
  if (status === 401 && detail !== undefined)
    throw new FuturestoreError(
      'UNAUTHENTICATED',
      `your session has ended: run futurestore login ${login.url}`,
    );
  if (status !== 200 || !token || !principal || !roles || !endpoints || !ca)
    throw failure(login, status, text);
  return { token, principal, roles, endpoints, ca };
};

export const endConsoleLogin = async (login: ConsoleLogin): Promise<void> => {
  const { status, text } = await post(login, '/auth/logout');
  if (status !== 204) throw failure(login, status, text);
};
