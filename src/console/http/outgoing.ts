/** Requests to other services. Unlike Node's `fetch`, these can trust a site's own CA and use a proxy. They follow no redirects. */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { isIP } from 'node:net';
import { requestRoute } from '../../client/index.ts';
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

const responseOf = async (answer: IncomingMessage): Promise<Response> => {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of answer as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > responseBytesMax) throw new Error(`the response is larger than ${responseBytesMax} bytes`);
    chunks.push(chunk);
  }
  const headers = Object.entries(answer.headers).map(([name, value]): [string, string] => [
    name,
    String(value),
  ]);
  return new Response(bytes === 0 ? null : Buffer.concat(chunks), {
    status: answer.statusCode ?? 500,
    headers,
  });
};

/** Returns a `fetch` that trusts `ca` (PEM) instead of Node's default CAs, and uses `proxy` for HTTPS requests. */
export const fetchWith =
  ({ ca, proxy, timeoutMs = 10_000 }: FetchOptions): Fetch =>
  async (address, { method = 'GET', headers = {}, body, signal: callerSignal } = {}) => {
    const url = new URL(address);
    const host = bareHost(url.hostname);
    const timeout = AbortSignal.timeout(timeoutMs);
    const signal = callerSignal ? AbortSignal.any([callerSignal, timeout]) : timeout;
    const isSecure = url.protocol === 'https:';
    if (!isSecure && !isLoopback(host)) throw new Error(`${url.origin} does not use HTTPS`);
    // Opens a tunnel if the request needs the proxy. The resulting request options include the CA and the signal.
    const route = await requestRoute(url, { ca, proxy }, signal).catch((error: unknown) => {
      if (callerSignal?.aborted === true) throw error;
      throw new Error(`${errorMessage(error)}. If ${url.host} needs no proxy, set use_proxy: false for it`);
    });
    const text = bodyText(body);
    const request = isSecure ? httpsRequest : httpRequest;
    try {
      const answer = await new Promise<IncomingMessage>((resolve, reject) => {
        // Common firewall rules refuse a request without a User-Agent.
        const options = { ...route, method, headers: { 'user-agent': 'futurestore-console', ...headers } };
        request(url, options, resolve).on('error', reject).end(text);
      });
      return await responseOf(answer);
    } catch (error) {
      throw timeout.aborted ? new Error(`${url.origin} did not respond within ${timeoutMs / 1000} s`) : error;
    }
  };

/** An error's message followed by those of its causes, which have the details of a failed connection. */
export const messageWithCauses = (error: unknown): string => {
  if (!(error instanceof Error)) return 'unknown error';
  return error.cause instanceof Error ? `${error.message}: ${messageWithCauses(error.cause)}` : error.message;
};
