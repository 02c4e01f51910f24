/** Reads the parts of a request: credentials, the caller's address, and the body. */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import type { Networks } from '../../lib/admission/index.ts';
import { HttpError } from './problems.ts';

/** The bearer token. It is an empty string if the header has another scheme, so that the request does not fall back to its cookie. */
export const bearerOf = ({ headers: { authorization } }: IncomingMessage): string | undefined =>
  authorization === undefined ? undefined : (/^Bearer +(\S+) *$/i.exec(authorization)?.[1] ?? '');

export const cookieOf = ({ headers: { cookie = '' } }: IncomingMessage, name: string): string | undefined =>
  cookie
    .split(';')
    .map((pair) => pair.trim())
    .find((pair) => pair.startsWith(`${name}=`))
    ?.slice(name.length + 1);

/** Some balancers, such as Azure's Application Gateway, write 192.0.2.1:50001 or [2001:db8::1]:50001. */
const withoutPort = (entry: string): string => {
  const ipv6InBrackets = /^\[(.+)\](?::\d+)?$/.exec(entry)?.[1];
  const ipv4BeforePort = /^([\d.]+):\d+$/.exec(entry)?.[1];
  return ipv6InBrackets ?? ipv4BeforePort ?? entry;
};

/**
 * The client's IP address. X-Forwarded-For is read from the right, up to the first address that is not a trusted proxy. Earlier entries
 * could be forged.
 */
export const addressOf = ({ socket, headers }: IncomingMessage, proxies: Networks): string => {
  const forwarded = String(headers['x-forwarded-for'] ?? '').split(',');
  let address = socket.remoteAddress ?? '';
  while (proxies.has(address)) {
    const next = withoutPort(forwarded.pop()?.trim() ?? '');
    if (isIP(next) === 0) break;
    address = next;
  }
  return address;
};

export const readBody = (request: IncomingMessage, bytesMax: number): Promise<Buffer> =>
  new Promise((resolve, reject) => {
    const tooLarge = (): void =>
      reject(
        new HttpError(413, `the body is larger than ${bytesMax} bytes`, { headers: { Connection: 'close' } }),
      );
    const incomplete = (): void => reject(new HttpError(400, 'the body is incomplete'));
    if (Number(request.headers['content-length']) > bytesMax) return tooLarge();
    if (request.destroyed) return incomplete();
    const chunks: Buffer[] = [];
    let bytes = 0;
    request.on('data', (chunk: Buffer) => {
      bytes += chunk.length;
      if (bytes > bytesMax) tooLarge();
      else chunks.push(chunk);
    });
    request.once('end', () => resolve(Buffer.concat(chunks)));
    request.once('close', incomplete);
  });

export const parseJson = ({ headers }: IncomingMessage, body: Buffer): unknown => {
  if (!/^application\/json\s*(;|$)/i.test(headers['content-type'] ?? ''))
    throw new HttpError(415, 'the body must be JSON: set Content-Type to application/json');
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body));
  } catch {
    throw new HttpError(400, 'the body is not valid JSON in UTF-8');
  }
};
