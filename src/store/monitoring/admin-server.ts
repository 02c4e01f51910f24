/** The HTTP server for operators: without TLS, and meant for loopback. Apart from `actions`, it is read-only. */
import { createServer } from 'node:http';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Registry } from 'prom-client';
import { skipProxyHeaders } from './proxy-headers.ts';

interface AdminServerOptions {
  /** Port 0 means any free port. The host should be a loopback address, because nobody has to log in. */
  readonly listen: { readonly host: string; readonly port: number };
  /** Whether agents can be served now, and if not, the reasons, one line each. */
  readonly readiness: () => { readonly ready: boolean; readonly reasons: readonly string[] };
  /** Whether the process works at all. If not, it should be restarted. */
  readonly liveness: () => { readonly live: boolean; readonly reasons: readonly string[] };
  readonly registry: Registry;
  readonly actions?: AdminActions | undefined;
  readonly logger?: { error(fields: object, message: string): void };
}

/** What a POST to each path does. An action must check the Authorization header itself. Its `body` is sent as JSON. */
export type AdminActions = ReadonlyMap<
  string,
  (authorization: string) => Promise<{ readonly status: number; readonly body: object }>
>;

export interface AdminServer {
  listen(): Promise<{ readonly port: number }>;
  close(): Promise<void>;
}

export const createAdminServer = (options: AdminServerOptions): AdminServer => new HttpAdminServer(options);

const indexText = `Futurestore, for operators:
/livez            the process is healthy (200) or should be restarted (503)
/readyz           the server can serve agents (200) or not (503, with reasons); /readyz?verbose adds details
/metrics          Prometheus metrics
`;

const plainText = 'text/plain; charset=utf-8';
const requestMs = 5_000;
const headerBytesMax = 8 * 1024;
/** Enough for a few probes and scrapers. */
const connectionsMax = 100;

interface Reply {
  readonly status: number;
  readonly type: string;
  readonly text: string;
}

const plain = (status: number, text: string): Reply => ({ status, type: plainText, text });

class HttpAdminServer implements AdminServer {
  readonly #options: AdminServerOptions;
  readonly #server: Server;
  readonly #closeSilentConnections: () => void;

  constructor(options: AdminServerOptions) {
    this.#options = options;
    this.#server = createServer(
      {
        maxHeaderSize: headerBytesMax,
        headersTimeout: requestMs,
        requestTimeout: requestMs,
        connectionsCheckingInterval: requestMs / 2,
        keepAliveTimeout: requestMs,
      },
      (request, response) => void this.#serve(request, response),
    );
    this.#server.maxConnections = connectionsMax;
    this.#closeSilentConnections = skipProxyHeaders(this.#server, requestMs);
  }

  async listen(): Promise<{ readonly port: number }> {
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      this.#server.listen(this.#options.listen, () => {
        this.#server.off('error', reject);
        resolve();
      });
    });
    // Later errors concern single connections, and must not end the process.
    this.#server.on('error', (error) =>
      this.#options.logger?.error({ err: error }, 'error on the admin port'),
    );
    return { port: (this.#server.address() as AddressInfo).port };
  }

  async close(): Promise<void> {
    if (!this.#server.listening) return;
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
      this.#closeSilentConnections();
    });
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // The body of the request is ignored, but must be read before the next request.
    request.resume();
    const reply = await this.#reply(request);
    response.writeHead(reply.status, {
      'content-type': reply.type,
      'content-length': Buffer.byteLength(reply.text),
      'cache-control': 'no-store',
      'x-content-type-options': 'nosniff',
      ...(reply.status === 405 && { allow: 'GET, HEAD' }),
    });
    response.end(request.method === 'HEAD' ? '' : reply.text);
  }

  async #reply(request: IncomingMessage): Promise<Reply> {
    const [path = '', query] = (request.url ?? '/').split('?', 2);
    try {
      const action = request.method === 'POST' ? this.#options.actions?.get(path) : undefined;
      if (action !== undefined) {
        const { status, body } = await action(request.headers.authorization ?? '');
        return { status, type: 'application/json', text: JSON.stringify(body) };
      }
      if (request.method !== 'GET' && request.method !== 'HEAD')
        return plain(405, 'only GET and HEAD are allowed\n');
      switch (path) {
        case '/':
          return plain(200, indexText);
        case '/livez':
          return this.#livez();
        case '/readyz':
          return this.#readyz(query !== undefined && /(^|&)verbose(=|&|$)/.test(query));
        case '/metrics': {
          const { registry } = this.#options;
          return { status: 200, type: registry.contentType, text: await registry.metrics() };
        }
        default:
          return plain(404, 'no such page: see /\n');
      }
    } catch (error) {
      this.#options.logger?.error({ err: error, path }, 'internal error while serving an admin page');
      return plain(500, "internal error: see the server's log\n");
    }
  }

  #livez(): Reply {
    const { live, reasons } = this.#options.liveness();
    return live ? plain(200, 'ok\n') : plain(503, lines(reasons, 'not live'));
  }

  #readyz(verbose: boolean): Reply {
    const { ready, reasons } = this.#options.readiness();
    if (!verbose) return ready ? plain(200, 'ok\n') : plain(503, lines(reasons, 'not ready'));
    const { live, reasons: liveReasons } = this.#options.liveness();
    const report = [
      `ready: ${yesNo(ready)}`,
      ...reasons.map(indent),
      `live: ${yesNo(live)}`,
      ...liveReasons.map(indent),
    ];
    return plain(ready ? 200 : 503, lines(report, ''));
  }
}

const lines = (texts: readonly string[], fallback: string): string =>
  (texts.length > 0 ? texts : [fallback]).map((text) => `${text.replaceAll(/[\r\n]+/g, ' ')}\n`).join('');

const indent = (text: string): string => `  ${text}`;

const yesNo = (yes: boolean): string => (yes ? 'yes' : 'no');
