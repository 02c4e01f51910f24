/**
 * Accepts agents: TLS 1.3, usually with a client certificate, then a WebSocket upgrade on '/'. All time limits and
 * size limits that apply before the upgrade are here.
 *
 * 1. `#onConnection` counts a new socket, and queues it for its TLS handshake.
 * 2. `#upgrade` checks the HTTP request and the certificate. `Realms` holds the trusted issuers of certificates and tokens: its `prove`
 *    verifies the signature, and its `judge` checks dates and revocation.
 * 3. The WebSocket is passed to the gateway. A client without a certificate must send a token in its first message, the hello.
 *
 * Each gateway thread has a listener, but the limits on sockets apply to the whole server. The threads share their counts through
 * `setup.sockets`.
 */
import { createHash } from 'node:crypto';
import type { X509Certificate } from 'node:crypto';
import { createServer } from 'node:https';
import type { Server } from 'node:https';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import type { SecureContextOptions } from 'node:tls';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import type { Server as WebSocketServerOf } from 'ws';
import { answerPings } from '../../../lib/network/index.ts';
import { errorMessage } from '../../../lib/values/index.ts';
import {
  codecFor,
  FuturestoreError,
  offeredProtocolLevel,
  retryAfterSeconds,
} from '../../../protocol/index.ts';
import { closeReason } from '../connection/close-reason.ts';
import type { RealmDocument } from '../../../protocol/scopes/index.ts';
import type {
  AcceptedSocket,
  CertificateAndKey,
  AgentListener,
  Identify,
  IdentityJudge,
  Listening,
  SharedSocket,
} from './listener.ts';
import { principalText, Realms } from '../identity/identity.ts';
import type { Identity, IdentityVerdict, Proof, Proved, ProvenCertificate } from '../identity/identity.ts';
import { AgentWebSocket } from './agent-web-socket.ts';
import {
  certificateProblem,
  codecAmong,
  endWithStatus,
  offeredSubprotocols,
  respondUpgradeRequired,
  upgradeProblem,
} from './http-upgrade.ts';
import { descriptorOf, resizeBacklog } from './listening-handle.ts';
import { PendingHandshakes } from './pending-handshakes.ts';
import type { GatewayOptions, RefusalStage } from '../settings.ts';
import { fileReader, filePollMs } from '../watched-files.ts';
import type { GatewaySetup } from '../setup.ts';

/** The limit on the HTTP headers of an upgrade request. */
const headerBytesMax = 8 * 1024;

/** Limits on the number of pieces in which a message may arrive. The largest message needs 1,400 TLS records of 1 KiB. */
const bufferedChunksMax = 8 * 1024;
const fragmentsMax = 4 * 1024;

/**
 * How long a TLS session can be resumed. After a restart, or behind a load balancer, agents return to the same address all at once,
 * from connections that may be hours old. The identity is judged anew each time.
 */
const ticketLifetimeSeconds = 24 * 3600;

const tooManyConnections = 'too many connections are open';

export class TlsListener implements AgentListener {
  readonly #setup: GatewaySetup;
  /** `listen` replaces port 0 with the port that the system chose, so that listening again uses the same one. */
  #listenAt: { readonly host: string; readonly port: number };
  readonly #realms: Realms;
  #certificate: CertificateAndKey;
  #ticketKeys: Buffer | undefined;
  #stopPolling: (() => void) | undefined;
  readonly #origins: ReadonlySet<string>;
  readonly #server: Server;
  readonly #webSockets: WebSocketServerOf<typeof AgentWebSocket>;
  readonly #onAccepted: (socket: AcceptedSocket) => void;
  /** Every open socket, from its TCP accept on. */
  readonly #sockets = new Set<Socket>();
  readonly #pendingHandshakes: PendingHandshakes;
  #accepting = false;
  /**
   * Resolves when the server is closed and has no sockets left. Created when it stops accepting, because Node.js emits the event only
   * once, sometimes before the last socket's own close event.
   */
  #closed: Promise<void> = Promise.resolve();
  /** `stopAccepting` has left the server open, so `close` must not wait for it. */
  #keptDescriptor = false;

  constructor(
    options: GatewayOptions,
    setup: GatewaySetup,
    accepted: (socket: AcceptedSocket) => void,
    identitiesChanged: () => void,
  ) {
    this.#setup = setup;
    this.#listenAt = options.listen;
    this.#realms = new Realms(
      options.policies.document.realms,
      options.files ?? fileReader,
      setup.logger,
      identitiesChanged,
    );
    this.#certificate = { cert: options.cert, key: options.key };
    this.#origins = new Set(options.origins);
    this.#onAccepted = accepted;
    this.#server = this.#createHttpsServer();
    this.#webSockets = this.#createWebSocketServer();
    // Take over Node's own connection listeners, which start the TLS handshake, so that handshakes can be queued.
    const tlsStarters = this.#server.listeners('connection');
    this.#server.removeAllListeners('connection');
    this.#pendingHandshakes = new PendingHandshakes({
      limits: setup.limits,
      proxies: options.proxies ?? [],
      nowMs: () => setup.clock.nowMs(),
      nextIteration: setImmediate,
      unidentifiedElsewhere: () => setup.sockets.unidentifiedElsewhere,
      beginTls: (socket) => {
        for (const listener of tlsStarters) listener.call(this.#server, socket);
        this.#publishSocketCounts();
      },
      resizeBacklog: (length) => {
        if (this.#accepting) resizeBacklog(this.#server, length);
      },
      overloaded: () => setup.port.notify([{ kind: 'overloaded' }]),
      connectionRefused: (stage, problem, remote) => this.#logRefusal(stage, problem, remote),
    });
    this.#addServerListeners();
  }

  #createHttpsServer(): Server {
    const { limits } = this.#setup;
    const server = createServer({
      ...this.#secureOptions(),
      requestCert: true,
      // The built-in check is too strict, since it requires a complete chain up to a root. It is also too lax, since it accepts a resumed
      // session that has no certificate. So `#upgrade` checks the certificate instead.
      rejectUnauthorized: false,
      // Node.js would copy `ALPNProtocols` into a pooled buffer for each socket, which keeps the pool's whole block in memory.
      ALPNCallback: ({ protocols }) => protocols.find((protocol) => protocol === 'http/1.1'),
      handshakeTimeout: limits.tlsHandshakeMs,
      headersTimeout: limits.httpRequestMs,
      requestTimeout: limits.httpRequestMs,
      connectionsCheckingInterval: limits.httpRequestMs / 2,
      keepAliveTimeout: 1000,
      maxHeaderSize: headerBytesMax,
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: limits.heartbeatMs,
    });
    // `refusalsMax` extra connections are let through, only to be told when to retry. Node.js drops any beyond that.
    server.maxConnections = limits.connectionsMax + limits.refusalsMax;
    return server;
  }

  #createWebSocketServer(): WebSocketServerOf<typeof AgentWebSocket> {
    const { limits } = this.#setup;
    const webSocketOptions = {
      noServer: true,
      WebSocket: AgentWebSocket,
      perMessageDeflate: false,
      clientTracking: false,
      autoPong: false,
      maxPayload: limits.frameBytesMax,
      maxFragments: fragmentsMax,
      maxBufferedChunks: bufferedChunksMax,
      closeTimeout: limits.closeMs,
      handleProtocols: (offered: Set<string>) => codecAmong(offered)?.subprotocol ?? false,
    };
    return new WebSocketServer(webSocketOptions);
  }

  get judge(): IdentityJudge {
    return this.#realms;
  }

  async replaceRealms(realms: Readonly<Record<string, RealmDocument>>): Promise<void> {
    await this.#realms.replace(realms, this.#setup.clock.wallMs());
    this.#renewTlsContext();
  }

  replaceCertificate(certificate: CertificateAndKey): void {
    const before = this.#certificate;
    this.#certificate = certificate;
    try {
      this.#renewTlsContext();
    } catch (error) {
      this.#certificate = before;
      const why = errorMessage(error);
      const text = `the certificate for agents cannot be used: ${why}; provide a certificate and its key`;
      throw new FuturestoreError('CONFIGURATION_INVALID', text, { cause: error });
    }
  }

  replaceTicketKeys(keys: Uint8Array): void {
    this.#ticketKeys = Buffer.from(keys);
    this.#server.setTicketKeys(this.#ticketKeys);
  }

  reloadRevocationLists(): Promise<void> {
    return this.#realms.reloadRevocationLists(this.#setup.clock.wallMs());
  }

  /** TLS settings that change with a certificate, an authority or a key. Open connections keep the old ones. */
  #secureOptions(): SecureContextOptions & { readonly ticketKeys?: Buffer } {
    return {
      ...this.#certificate,
      ca: this.#realms.authorities,
      minVersion: 'TLSv1.3',
      sessionTimeout: ticketLifetimeSeconds,
      // By default Node.js derives it from the process's arguments, and other servers could not resume the session.
      sessionIdContext: sessionContextOf(this.#setup.port.status.identity.clusterId),
      ...(this.#ticketKeys && { ticketKeys: this.#ticketKeys }),
    };
  }

  #renewTlsContext(): void {
    // If it throws, the server keeps its old context.
    this.#server.setSecureContext(this.#secureOptions());
  }

  /** Opens the listening socket, or accepts on the `shared` one that another thread has opened. */
  async listen(shared?: SharedSocket): Promise<Listening> {
    // First, because a realm whose revocation list has not been read lets nobody in.
    await this.reloadRevocationLists();
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', reject);
      const at = shared === undefined ? this.#listenAt : { fd: shared.descriptor };
      this.#server.listen(at, this.#setup.limits.acceptBacklog, () => {
        this.#server.off('error', reject);
        resolve();
      });
    });
    this.#accepting = true;
    this.#stopPolling = this.#setup.clock.every(filePollMs, () => void this.reloadRevocationLists());
    const { port } = this.#server.address() as AddressInfo;
    if (shared === undefined) this.#listenAt = { ...this.#listenAt, port };
    const descriptor = descriptorOf(this.#server);
    return { port, ...(descriptor !== undefined && { descriptor }) };
  }

  /**
   * All threads share the listening socket's file descriptor. Pass `keepDescriptor` if another thread has already closed it and the system
   * has reused its number: closing the server would then close an unrelated file.
   */
  stopAccepting(keepDescriptor = false): void {
    if (!this.#accepting) return;
    this.#accepting = false;
    this.#stopPolling?.();
    this.#keptDescriptor = keepDescriptor;
    if (keepDescriptor) {
      this.#server.unref();
      return;
    }
    this.#closed = new Promise((resolve) => {
      this.#server.close(() => resolve());
    });
  }

  async close(): Promise<void> {
    this.stopAccepting();
    for (const socket of this.#sockets) socket.destroy();
    if (!this.#keptDescriptor) await this.#closed;
  }

  #addServerListeners(): void {
    this.#server.on('connection', (socket: Socket) => this.#onConnection(socket));
    this.#server.on('error', (error) => {
      // Errors of `listen` itself are reported to its caller.
      if (this.#accepting) this.#setup.logger.error({ err: error }, 'failed to accept agent connections');
    });
    this.#server.on('drop', (data) => this.#dropped(data?.remoteAddress));
    this.#server.on('tlsClientError', (error: Error & { code?: string }, socket) => {
      this.#logRefusal('tls', error.code ?? error.message, this.#pendingHandshakes.remoteOf(socket));
      socket.destroy();
    });
    this.#server.on('clientError', (error: Error & { code?: string }, socket) => {
      this.#logRefusal('http', error.code ?? error.message, this.#remoteOf(socket));
      socket.destroy();
    });
    this.#server.on('request', (request, response) => this.#refusePlainHttp(request, response));
    this.#server.on('upgrade', (request, socket, head) => {
      try {
        this.#upgrade(request, socket, head);
      } catch (error) {
        this.#setup.logger.error({ err: error }, 'internal error during a WebSocket upgrade');
        socket.destroy();
      }
    });
  }

  #onConnection(socket: Socket): void {
    this.#sockets.add(socket);
    const { connectionsMax, refusalsMax } = this.#setup.limits;
    if (this.#socketsInAllThreads() > connectionsMax + refusalsMax) {
      socket.once('close', () => this.#sockets.delete(socket));
      socket.on('error', ignoreBrokenSocket);
      socket.destroy();
      this.#dropped(socket.remoteAddress);
      return;
    }
    this.#pendingHandshakes.enter(socket);
    // `enter` adds its own close listener, which must update the count of unidentified sockets before this one publishes it.
    socket.once('close', () => {
      this.#sockets.delete(socket);
      this.#publishSocketCounts();
    });
    this.#publishSocketCounts();
  }

  #dropped(remote: string | undefined): void {
    this.#pendingHandshakes.dropped();
    this.#logRefusal('capacity', tooManyConnections, remote);
  }

  #socketsInAllThreads(): number {
    return this.#sockets.size + this.#setup.sockets.openElsewhere;
  }

  /** Stops counting the socket towards the limit on unauthenticated connections. */
  #markIdentified(socket: Socket, identity: Identity): void {
    this.#pendingHandshakes.markIdentified(socket, principalText(identity));
    this.#publishSocketCounts();
  }

  #publishSocketCounts(): void {
    const { unidentified, queued } = this.#pendingHandshakes;
    this.#setup.sockets.publish(this.#sockets.size, unidentified, queued);
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', ignoreBrokenSocket);
    if (!(socket instanceof TLSSocket)) throw new Error('an upgrade came without TLS');
    const leaf = socket.getPeerX509Certificate();
    // Undefined without a certificate, or if no realm's CA has signed it.
    const signatureCheck = leaf && this.#realms.prove(leaf);
    const mayUseTokenInstead = leaf === undefined && this.#realms.takesTokens;
    if (signatureCheck === undefined && !mayUseTokenInstead) {
      this.#refuseUnauthenticated(socket, leaf);
      return;
    }
    const problem = upgradeProblem(request, this.#origins);
    if (problem !== undefined) {
      this.#refuseUpgrade(socket, problem.status, problem.text);
      return;
    }
    // Sockets that still wait for a handshake must not take the place of one that has had it.
    const queued = this.#pendingHandshakes.queued + this.#setup.sockets.queuedElsewhere;
    if (this.#socketsInAllThreads() - queued > this.#setup.limits.connectionsMax) {
      this.#refuseAtCapacity(socket);
      return;
    }
    this.#openWebSocket(request, socket, head, signatureCheck);
  }

  /**
   * Completes the upgrade, even for an expired or revoked certificate: that is refused with a WebSocket close code, which says whether to
   * retry. `signatureCheck` is undefined for a client that will send a token instead of a certificate.
   */
  #openWebSocket(
    request: IncomingMessage,
    socket: TLSSocket,
    head: Buffer,
    signatureCheck: Proved<ProvenCertificate> | undefined,
  ): void {
    const verdict = signatureCheck && this.#judgeCertificate(signatureCheck);
    const certificate = signatureCheck?.ok === true ? signatureCheck.proved : undefined;
    this.#webSockets.handleUpgrade(request, socket, head, (ws) => {
      socket.off('error', ignoreBrokenSocket);
      const codec = codecFor(ws.protocol);
      const remote = this.#pendingHandshakes.remoteOf(socket);
      if (codec === undefined) throw new Error('an upgrade without a subprotocol passed');
      if (verdict?.ok === false) {
        const { problem, closeCode: code, principal } = verdict;
        this.#setup.refusalLog.identityRefused({ stage: 'identity', principal, problem, remote, code });
        ws.on('error', ignoreBrokenSocket);
        ws.close(code, closeReason(problem));
        return;
      }
      answerPings(ws);
      ws.trackProgress(socket);
      const identity = verdict?.identity;
      if (identity !== undefined) this.#markIdentified(socket, identity);
      const identify = this.#tokenVerifierFor(socket, certificate);
      const level = offeredProtocolLevel(offeredSubprotocols(request));
      this.#onAccepted({ ws, socket, codec, remote, level, identity, identify });
    });
  }

  #judgeCertificate(signatureCheck: Proved<ProvenCertificate>): IdentityVerdict {
    if (!signatureCheck.ok) return signatureCheck;
    return this.#judge({ certificate: signatureCheck.proved });
  }

  /** Checks a new credential. 'fresh' refuses a certificate whose CA's revocation list has expired. */
  #judge(proof: Proof): IdentityVerdict {
    return this.#realms.judge(proof, this.#setup.clock.wallMs(), 'fresh');
  }

  /** Returns the function with which the connection checks a token, in the hello or at a renewal. The connection logs any refusal. */
  #tokenVerifierFor(socket: TLSSocket, certificate: ProvenCertificate | undefined): Identify {
    return async (jwt) => {
      const token = await this.#realms.proveToken(jwt, this.#setup.clock.wallMs());
      if (!token.ok) return token;
      const verdict = this.#judge({ ...(certificate && { certificate }), token: token.proved });
      if (verdict.ok) this.#markIdentified(socket, verdict.identity);
      return verdict;
    };
  }

  #refusePlainHttp(request: IncomingMessage, response: ServerResponse): void {
    this.#logRefusal(
      'http',
      `${request.method ?? ''} without upgrade`,
      this.#pendingHandshakes.remoteOf(request.socket),
    );
    respondUpgradeRequired(request, response);
  }

  #refuseUnauthenticated(socket: TLSSocket, leaf: X509Certificate | undefined): void {
    const problem = `UNAUTHENTICATED: ${certificateProblem(leaf)}`;
    const remote = this.#remoteOf(socket);
    this.#setup.refusalLog.identityRefused({
      stage: 'http',
      principal: undefined,
      problem,
      remote,
      code: 401,
    });
    endWithStatus(socket, '401 Unauthorized', problem);
  }

  #refuseUpgrade(socket: Duplex, status: string, text: string): void {
    this.#logRefusal('http', text, this.#remoteOf(socket));
    endWithStatus(socket, status, text);
  }

  /** Answers 503, with the time after which the client may retry. */
  #refuseAtCapacity(socket: TLSSocket): void {
    const { connectionsMax, retryAfterMs } = this.#setup.limits;
    this.#logRefusal('capacity', tooManyConnections, this.#pendingHandshakes.remoteOf(socket));
    const seconds = retryAfterSeconds(retryAfterMs);
    const text = `UNAVAILABLE: ${connectionsMax} connections are open, which is the maximum: try another server, or retry in ${seconds} s`;
    endWithStatus(socket, '503 Service Unavailable', text, `Retry-After: ${seconds}\r\n`);
  }

  #remoteOf(socket: Duplex): string | undefined {
    return socket instanceof TLSSocket ? this.#pendingHandshakes.remoteOf(socket) : undefined;
  }

  #logRefusal(stage: RefusalStage, problem: string, remote: string | undefined): void {
    this.#setup.refusalLog.socketRefused(stage, problem, remote);
  }
}

const ignoreBrokenSocket = (): void => {
  // Its 'close' event follows.
};

/** OpenSSL takes at most 32 bytes. */
const sessionContextOf = (clusterId: string): string =>
  createHash('sha256').update(`futurestore agents ${clusterId}`).digest('hex').slice(0, 32);
