/** Listens on a Unix socket, whose mode and group control who can connect. Requests have size and time limits. */
import { chmodSync, chownSync, lstatSync, unlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { connect } from 'node:net';
import process from 'node:process';
import { findGroupId } from '../../lib/groups/index.ts';
import { codeOf, errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import type { RelayLogger } from '../uplink.ts';
import { answerError, answerWith } from './answers.ts';
import { targetOf } from './incoming.ts';
import { WrongMethodError, findRoute } from './routes.ts';
import type { RelayServices } from './routes.ts';

export interface SocketOptions {
  readonly path: string;
  /** Serves only requests that change nothing. */
  readonly readOnly: boolean;
  /** The name or number of the group that may connect. Default: the group of this process. */
  readonly group?: string;
}

/** For a request's header, and for the whole request. Local programs are faster unless they are broken. */
const headersMs = 5_000;
const requestMs = 15_000;
const keepAliveMs = 30_000;
/** Owner and group may connect. */
const socketMode = 0o660;
/** The Linux limit for socket paths. Node.js silently truncates a longer one. */
const pathBytesMax = 108;
const unchangedOwner = -1;
/** Only for metrics: nginx's status for a client that disconnected before the response. */
const clientClosedStatus = 499;

export class LocalServer {
  readonly #relay: RelayServices;
  readonly #options: SocketOptions;
  readonly #logger: RelayLogger;
  readonly #server: Server;
  #listening = false;

  constructor(
    relay: RelayServices,
    options: SocketOptions,
    bounds: { readonly headerBytesMax: number; readonly connectionsMax: number },
    logger: RelayLogger,
  ) {
    this.#relay = relay;
    this.#options = options;
    this.#logger = logger;
    this.#server = createServer(
      {
        maxHeaderSize: bounds.headerBytesMax,
        headersTimeout: headersMs,
        requestTimeout: requestMs,
        keepAliveTimeout: keepAliveMs,
        connectionsCheckingInterval: 1_000,
      },
      (request, response) => void this.#serve(request, response),
    );
    this.#server.maxConnections = bounds.connectionsMax;
  }

  /** Throws CONFIGURATION_INVALID if the socket cannot be created, or DATA_IN_USE if another process listens on it. */
  async listen(): Promise<void> {
    const { path, group } = this.#options;
    refuseLongPath(path);
    const groupId = group === undefined ? undefined : groupIdOf(group);
    await removeStaleSocket(path);
    // The socket must not be open to others even for a moment, so it is made with its final mode.
    const previousUmask = process.umask(0o777 & ~socketMode);
    try {
      await new Promise<void>((resolve, reject) => {
        // This listener stays attached, so that later errors, which concern single connections, do not crash the process.
        this.#server.on('error', (error) => reject(notListening(path, error)));
        this.#server.listen(path, resolve);
        // `listen` creates the socket synchronously. Restore the process-wide umask before other code can create a file.
        process.umask(previousUmask);
      });
    } finally {
      // In case `listen` has thrown.
      process.umask(previousUmask);
    }
    this.#listening = true;
    try {
      if (groupId !== undefined) chownSync(path, unchangedOwner, groupId);
      chmodSync(path, socketMode);
    } catch (error) {
      await this.close();
      throw notListening(path, error);
    }
  }

  async close(): Promise<void> {
    if (!this.#listening) return;
    this.#listening = false;
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
    });
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const disconnected = new AbortController();
    response.once('close', () => {
      if (!response.writableFinished)
        disconnected.abort(new FuturestoreError('CANCELLED', 'the program closed the connection'));
    });
    let routeLabel = 'none';
    try {
      const { path, query } = targetOf(request);
      const { route, rest } = findRoute(request.method ?? '', path, query);
      routeLabel = route.path;
      if (this.#options.readOnly && !route.isReadOnly) {
        const text = `this socket is read-only: send ${route.path} to the relay's main socket`;
        throw new FuturestoreError('PERMISSION_DENIED', text);
      }
      // Probe the servers in the background. If they have stopped answering, the route can switch to working offline within seconds.
      void this.#relay.uplink.check();
      await route.serve(this.#relay, { request, response, rest, query, signal: disconnected.signal });
    } catch (error) {
      if (!disconnected.signal.aborted) this.#respondWithError(response, error);
    }
    this.#relay.metrics.requested(
      routeLabel,
      disconnected.signal.aborted ? clientClosedStatus : response.statusCode,
    );
    this.#finish(request, response);
  }

  #respondWithError(response: ServerResponse, error: unknown): void {
    if (error instanceof WrongMethodError) {
      answerError(response, error, { allow: error.allowed.join(', ') }, 405);
    } else if (error instanceof FuturestoreError) answerError(response, error);
    else {
      this.#logger.error({ err: error }, 'internal error while serving a local request');
      answerError(response, new FuturestoreError('INTERNAL', 'internal error in the relay: see its log'));
    }
  }

  /** Cleans up after a route that has sent no response, or has not read the whole request. */
  #finish(request: IncomingMessage, response: ServerResponse): void {
    const isUnanswered = !response.headersSent && !response.destroyed;
    if (isUnanswered) answerWith(response, 500, 'application/json', '{}\n');
    if (request.complete || request.destroyed) return;
    // The rest of the body would be mistaken for the next request, so discard it, and close the connection after the response.
    request.resume();
    response.once('finish', () => request.destroy());
  }
}

const notListening = (path: string, error: unknown): FuturestoreError => {
  const why = errorMessage(error);
  const text = `the relay cannot listen on ${path} (${why}): check that its directory exists and can be written to`;
  return new FuturestoreError('CONFIGURATION_INVALID', text, { cause: error });
};

const refuseLongPath = (path: string): void => {
  const bytes = Buffer.byteLength(path);
  if (bytes <= pathBytesMax) return;
  const text = `the path ${path} has ${bytes} bytes, but a socket path can have at most ${pathBytesMax}: choose a shorter one`;
  throw new FuturestoreError('CONFIGURATION_INVALID', text);
};

/** Removes the socket that a killed process has left. DATA_IN_USE if a process still answers on it. */
const removeStaleSocket = async (path: string): Promise<void> => {
  const existing = lstatSync(path, { throwIfNoEntry: false });
  if (existing === undefined) return;
  if (!existing.isSocket()) throw notListening(path, new Error('the path exists, and is not a socket'));
  const isInUse = await new Promise<boolean>((resolve, reject) => {
    const probe = connect(path);
    probe.once('connect', () => {
      probe.destroy();
      resolve(true);
    });
    probe.once('error', (error) => {
      const code = codeOf(error);
      if (code === 'ENOENT' || code === 'ECONNREFUSED') resolve(false);
      else reject(notListening(path, error));
    });
  });
  if (isInUse) {
    const text = `another process is listening on ${path}: stop it, or choose another socket`;
    throw new FuturestoreError('DATA_IN_USE', text);
  }
  try {
    unlinkSync(path);
  } catch (error) {
    if (codeOf(error) !== 'ENOENT') throw notListening(path, error);
  }
};

const groupIdOf = (group: string): number => {
  const id = findGroupId(group);
  if (id !== undefined) return id;
  const text = `there is no group ${JSON.stringify(group)} in /etc/group: specify its numeric ID`;
  throw new FuturestoreError('CONFIGURATION_INVALID', text);
};
