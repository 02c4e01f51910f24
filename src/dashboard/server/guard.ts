/** Checks the origin of requests, and defines the security headers. */
import type { IncomingMessage } from 'node:http';

/** Only this address: other names for this machine could also be names of somebody else's page. */
export const loopback = '127.0.0.1';

export const originOf = (port: number): string => `http://${loopback}:${port}`;

/**
 * Any page in the same browser can send requests to this address, also under a name of its own that it makes point here. Returns what
 * is wrong, or undefined.
 */
export const problemOfRequest = ({ headers }: IncomingMessage, port: number): string | undefined => {
  if (headers.host !== `${loopback}:${port}`)
    return `the dashboard is served only at ${originOf(port)}: open that URL`;
  return isFromOtherSite({ headers }) ? 'the dashboard refuses cross-origin requests' : undefined;
};

/** Another site may link to a page, but neither embed nor fetch anything. */
export const isFromOtherSite = ({ headers }: Pick<IncomingMessage, 'headers'>): boolean => {
  const isNavigation = headers['sec-fetch-mode'] === 'navigate' && headers['sec-fetch-dest'] === 'document';
  const site = headers['sec-fetch-site'];
  return !isNavigation && site !== undefined && site !== 'same-origin' && site !== 'none';
};

/** A browser always names the origin of a WebSocket. */
export const problemOfUpgrade = (request: IncomingMessage, port: number): string | undefined =>
  problemOfRequest(request, port) ??
  (request.headers.origin === originOf(port) ? undefined : 'the dashboard refuses cross-origin requests');

export const headersOf = (origin: string): Readonly<Record<string, string>> => ({
  'Content-Security-Policy': [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    `connect-src 'self' ${origin.replace(/^http/, 'ws')}`,
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; '),
  'X-Content-Type-Options': 'nosniff',
  'X-Frame-Options': 'DENY',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  // After an update, the page and its server must be of the same version.
  'Cache-Control': 'no-store',
});
