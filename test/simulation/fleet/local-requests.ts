/** Requests of a node's programs to its relay. They go through the relay's real routes, without a socket. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { FuturestoreError } from '../../../src/protocol/index.ts';
import { findRoute } from '../../../src/relay/index.ts';
import type { RelayProcess } from './node.ts';

export type LocalAnswer =
  | { readonly status: number; readonly body: Readonly<Record<string, unknown>> }
  /** The relay has refused the request, or could not tell its outcome. */
  | { readonly error: FuturestoreError };

/**
 * Resolves with the first line of the answer. Undefined: the relay does not listen, or has exited without an answer. `hangUp` closes the
 * connection. Without a body, the request is a GET.
 */
export const request = (
  relay: RelayProcess | undefined,
  target: string,
  body: object | undefined,
  hangUp: AbortSignal,
): Promise<LocalAnswer | undefined> =>
  new Promise((resolve, reject) => {
    const served = relay?.served;
    if (relay === undefined || served === undefined) return resolve(undefined);
    const connection = new AbortController();
    const close = (): void => connection.abort(hangUp.reason);
    if (hangUp.aborted) close();
    hangUp.addEventListener('abort', close);
    const breakOff = (): void => {
      hangUp.removeEventListener('abort', close);
      relay.requests.delete(breakOff);
      resolve(undefined);
    };
    relay.requests.add(breakOff);
    let status = 0;
    const write = (line?: string): void => {
      if (line !== undefined) resolve({ status, body: JSON.parse(line) as Record<string, unknown> });
    };
    const method = body === undefined ? 'GET' : 'POST';
    const incoming = {
      method,
      headers: { 'user-agent': 'simulation' },
      socket: {},
      iterator: () => [Buffer.from(JSON.stringify(body))],
    } as unknown as IncomingMessage;
    const response = { req: incoming, writeHead: (code: number) => (status = code), write, end: write };
    const [path = '', parameters] = target.split('?');
    const query = new URLSearchParams(parameters);
    const { route, rest } = findRoute(method, path, query);
    void served.uplink.check();
    route
      .serve(served, {
        request: incoming,
        response: response as unknown as ServerResponse,
        rest,
        query,
        signal: connection.signal,
      })
      .catch((error: unknown) => {
        if (hangUp.aborted || relay.served === undefined) resolve(undefined);
        else if (error instanceof FuturestoreError) resolve({ error });
        else reject(error);
      })
      .finally(breakOff);
  });
