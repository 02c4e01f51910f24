/** Requests to other services. Unlike Node's `fetch`, these can trust a site's own CA and use a proxy. They follow no redirects. */
import { isIP } from 'node:net';
import { urlToHttpOptions } from 'node:url';
import { anySignal } from '../../lib/signals/index.ts';
import { requestRoute } from '../../client/index.ts';
import { boundedRequest, type WholeResponse } from '../../lib/http/index.ts';
import { errorMessage } from '../../lib/values/index.ts';

const responseBytesMax = 1024 * 1024;

interface Init {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: unknown;
  readonly signal?: AbortSignal | null | undefined;
}

interface FetchOptions {
  readonly ca?: string | undefined;
  readonly proxy?: string | undefined;
  readonly timeoutMs?: number;
}

export type Fetch = (url: string, init?: Init) => Promise<Response>;

/** Removes the brackets of an IPv6 address: `[::1]` becomes `::1`. */
export const bareHost = (host: string): string => host.replace(/^\[|\]$/g, '');

export const isLoopback = (host: string): boolean =>
  ['localhost', '::1'].includes(bareHost(host)) || (isIP(host) === 4 && host.startsWith('127.'));

const bodyText = (body: unknown): string | undefined => {
  if (body instanceof URLSearchParams) return body.toString();
  return typeof body === 'string' ? body : undefined;
};

const responseOf = ({ status, headers, body }: WholeResponse): Response =>
  new Response(body.length === 0 ? null : body, {
    status,
    headers: Object.entries(headers).map(([name, value]): [string, string] => [name, String(value)]),
  });

/** Returns a `fetch` that trusts `ca` (PEM) instead of Node's default CAs, and uses `proxy` for HTTPS requests. */
export const fetchWith =
  ({ ca, proxy, timeoutMs = 10_000 }: FetchOptions): Fetch =>
  async (address, { method = 'GET', headers = {}, body, signal: callerSignal } = {}) => {
    const url = new URL(address);
    const host = bareHost(url.hostname);
    const timeout = AbortSignal.timeout(timeoutMs);
    const signal = anySignal([callerSignal ?? undefined, timeout]);
    const isSecure = url.protocol === 'https:';
    if (!isSecure && !isLoopback(host)) throw new Error(`${url.origin} does not use HTTPS`);
    // Opens a tunnel if the request needs the proxy. The resulting request options include the CA and the signal.
    const route = await requestRoute(url, { ca, proxy }, signal).catch((error: unknown) => {
      if (callerSignal?.aborted === true) throw error;
      throw new Error(`${errorMessage(error)}. If ${url.host} needs no proxy, set use_proxy: false for it`);
    });
    try {
      const answer = await boundedRequest({
        ...urlToHttpOptions(url),
        ...route,
        method,
        // Common firewall rules refuse a request without a User-Agent.
        headers: { 'user-agent': 'futurestore-console', ...headers },
        body: bodyText(body),
        responseBytesMax,
      });
      return responseOf(answer);
    } catch (error) {
      throw timeout.aborted ? new Error(`${url.origin} did not respond within ${timeoutMs / 1000} s`) : error;
    }
  };

/** An error's message followed by those of its causes, which have the details of a failed connection. */
export const messageWithCauses = (error: unknown): string => {
  if (!(error instanceof Error)) return 'unknown error';
  return error.cause instanceof Error
    ? `${error.message}: ${messageWithCauses(error.cause)}`
    : errorMessage(error);
};
