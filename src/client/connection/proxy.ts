/** Tunnels through an HTTP proxy, with CONNECT. TLS runs inside, so the proxy sees only the server's address. */
import { request, type RequestOptions } from 'node:http';
import { isIP } from 'node:net';
import type { Duplex } from 'node:stream';
import { connect } from 'node:tls';
import { trusting } from '../../lib/certificates/index.ts';
import { sharedLookup } from '../../lib/network/index.ts';

const example = 'use http://host:port or http://user:password@host:port';

/** What is wrong with a proxy's address, without quoting it: it can have a password. Undefined: nothing. */
export function proxyProblem(proxy: unknown): string | undefined {
  if (typeof proxy !== 'string' || !URL.canParse(proxy)) return `not a valid address: ${example}`;
  const url = new URL(proxy);
  if (url.protocol !== 'http:') return `only plain HTTP proxies are supported: ${example}`;
  if (url.pathname !== '/' || url.search !== '' || url.hash !== '')
    return 'the address must end after the port, and special characters in a password must be percent-encoded';
  try {
    credentialsOf(url);
  } catch {
    return 'a % in the user name or password must be written as %25';
  }
  return undefined;
}

/** The address without user name and password, for messages. */
export const shownProxy = (proxy: string): string => new URL(proxy).origin;

const credentialsOf = ({ username, password }: URL): string | undefined =>
  username === '' && password === ''
    ? undefined
    : `${decodeURIComponent(username)}:${decodeURIComponent(password)}`;

export const hostOf = (url: URL): string => url.hostname.replace(/^\[|\]$/g, '');

const adviceFor = (status: number | undefined, target: string): string => {
  if (status === 401 || status === 407) return 'check the user name and password in "proxy"';
  if (status === 403) return `it must allow CONNECT to ${target}; many proxies allow only port 443`;
  return `it may be unable to reach ${target}`;
};

/** Resolves with the connection to the endpoint. The proxy resolves the host name. `signal` gives up the attempt. */
export function openTunnel(proxy: string, endpoint: URL, signal: AbortSignal): Promise<Duplex> {
  const url = new URL(proxy);
  const target = `${endpoint.hostname}:${endpoint.port || '443'}`;
  const credentials = credentialsOf(url);
  return new Promise((resolve, reject) => {
    const fail = (why: string): void => reject(new Error(`the proxy ${url.origin} ${why}`));
    const connecting = request({
      host: hostOf(url),
      port: url.port || 80,
      lookup: sharedLookup,
      method: 'CONNECT',
      path: target,
      headers: {
        host: target,
        ...(credentials !== undefined && {
          'proxy-authorization': `Basic ${Buffer.from(credentials).toString('base64')}`,
        }),
      },
      agent: false,
    });
    const giveUp = (): void => {
      fail('did not respond');
      connecting.destroy();
    };
    signal.addEventListener('abort', giveUp);
    connecting.on('error', (error: NodeJS.ErrnoException) =>
      fail(`cannot be reached (${error.code ?? error.message})`),
    );
    connecting.once('connect', ({ statusCode = 0 }, socket) => {
      signal.removeEventListener('abort', giveUp);
      if (statusCode >= 200 && statusCode < 300) {
        resolve(socket);
        return;
      }
      socket.destroy();
      fail(`answered with HTTP status ${String(statusCode)}: ${adviceFor(statusCode, target)}`);
    });
    connecting.end();
  });
}

/** The options of one HTTP request on its own connection. Only HTTPS uses `proxy`. `ca` (PEM) replaces Node's default CAs. */
export async function requestRoute(
  url: URL,
  { ca, proxy }: { readonly ca?: string | undefined; readonly proxy?: string | undefined },
  signal: AbortSignal,
): Promise<RequestOptions> {
  signal.throwIfAborted();
  const trust = trusting(ca);
  if (proxy === undefined || url.protocol !== 'https:') return { agent: false, signal, ...trust };
  const socket = await openTunnel(proxy, url, signal);
  const host = hostOf(url);
  return {
    signal,
    defaultPort: 443,
    createConnection: () =>
      connect({ socket, host, ...(isIP(host) === 0 && { servername: host }), ...trust }),
  };
}
