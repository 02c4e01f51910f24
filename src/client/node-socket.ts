/** Adapts a WebSocket of the `ws` package to the client's socket interface, and classifies why a connection failed. */
import type { IncomingMessage } from 'node:http';
import process from 'node:process';
import type { Duplex } from 'node:stream';
import { WebSocket } from 'ws';
import { missingCertificateTexts, retryAfterMsOfField } from '../protocol/index.ts';
import type { ClientSocket, SocketFailure, SocketHandlers } from './base/index.ts';

/** How long the server may take to answer a close frame. */
const closeTimeoutMs = 1_000;
/** When the socket has less than this to send, the client may send more. */
const drainedBelowBytes = 1024 * 1024;
/** A ping waits behind all data before it. With one after every so many bytes, the pongs show that a slow upload makes progress. */
const bytesBetweenPings = 32 * 1024;
/** Marks the pings within a large message, to distinguish their pongs from others. */
const uploadMark = Buffer.from('part');
/** More than pings and pongs take, and less than a full TLS record. */
const partBytesMin = 4 * 1024;
/** Limits for the body of a refusal, which a server sends together with its status. */
const refusalLengthMax = 1024;
const refusalTimeoutMs = 1_000;
/** The code that ws reports if there was no close frame. */
const abnormalClosure = 1006;

/** Updated by the code that opens the TLS connection, so that an error can be classified by when it happened. */
export interface HandshakeProgress {
  /** The TLS handshake is done on this side. With TLS 1.3 the server may still refuse the client's certificate. */
  secured: boolean;
}

export class NodeSocket implements ClientSocket {
  readonly #socket: WebSocket;
  readonly #handlers: SocketHandlers;
  #failure: SocketFailure | undefined;
  #isBufferFull = false;
  #bytesUntilPing = bytesBetweenPings;
  #stream: Duplex | undefined;
  #closeTimer: NodeJS.Timeout | undefined;
  readonly #onSent = (): void => {
    if (!this.#isBufferFull || this.#socket.bufferedAmount > drainedBelowBytes) return;
    this.#isBufferFull = false;
    this.#handlers.onDrain();
  };

  constructor(socket: WebSocket, handlers: SocketHandlers, progress: HandshakeProgress) {
    this.#socket = socket;
    this.#handlers = handlers;
    let opened = false;
    /** What ws has found in the current chunk, which it parses before the listener below runs. */
    let found: 'message' | 'uploaded part' | undefined;
    let hasPong = false;
    socket.on('upgrade', (response) => {
      this.#stream = response.socket;
    });
    socket.on('open', () => {
      opened = true;
      // Pings, pongs, and each part of a message that takes long to arrive.
      this.#stream?.on('data', ({ length }: Buffer) => {
        const isPart = found === undefined ? length >= partBytesMin : found === 'uploaded part';
        const pong = hasPong ? 'pong' : undefined;
        found = undefined;
        hasPong = false;
        handlers.onActivity(isPart ? 'part' : pong);
      });
      handlers.onOpen();
    });
    socket.on('pong', (data) => {
      hasPong = true;
      if (data.equals(uploadMark)) found ??= 'uploaded part';
    });
    socket.on('message', (data, binary) => {
      found = 'message';
      // Always true with the default binaryType.
      if (Buffer.isBuffer(data)) handlers.onMessage(data, binary);
    });
    socket.on('unexpected-response', (request, response) => {
      this.#failure = failureOfStatus(response.statusCode ?? 0, response.headers['retry-after']);
      const hangUp = (): void => {
        request.destroy();
        socket.terminate();
      };
      if (response.statusCode === 401) this.#readRefusal(response, hangUp);
      else hangUp();
    });
    socket.on('error', (error) => {
      const awaitingUpgrade = progress.secured && !opened;
      this.#failure ??= failureOf(error, awaitingUpgrade);
    });
    socket.on('close', (code, reason) => {
      clearTimeout(this.#closeTimer);
      // A close code from the server says more than an error that may have followed it.
      const failure = code === abnormalClosure ? this.#failure : undefined;
      handlers.onClose(code, reason.toString(), failure);
    });
  }

  /** Only the body tells whether the server refuses the certificate, or has received none. */
  #readRefusal(response: IncomingMessage, hangUp: () => void): void {
    const timer = setTimeout(hangUp, refusalTimeoutMs);
    let body = '';
    response.setEncoding('latin1').on('data', (text: string) => {
      body += text;
      if (this.#failure !== undefined && body.includes(missingCertificateTexts.atUpgrade))
        this.#failure = { ...this.#failure, kind: 'certificate_missing' };
      if (body.length > refusalLengthMax) hangUp();
    });
    response.on('close', () => {
      clearTimeout(timer);
      hangUp();
    });
  }

  get bufferedBytes(): number {
    return this.#socket.bufferedAmount;
  }

  send(bytes: Uint8Array): void {
    if (this.#socket.readyState !== WebSocket.OPEN) return;
    let rest = bytes;
    // All frames of this tick go out in one write. A second one would wait for the event loop, which the program may block.
    const stream = this.#stream;
    stream?.cork();
    process.nextTick(() => stream?.uncork());
    while (rest.length > this.#bytesUntilPing) {
      this.#socket.send(rest.subarray(0, this.#bytesUntilPing), { binary: true, fin: false });
      rest = rest.subarray(this.#bytesUntilPing);
      this.ping(bytes.length > bytesBetweenPings ? uploadMark : undefined);
    }
    this.#bytesUntilPing -= rest.length;
    this.#socket.send(rest, { binary: true }, this.#onSent);
    this.#isBufferFull ||= this.#socket.bufferedAmount > drainedBelowBytes;
  }

  ping(mark?: Buffer): void {
    this.#bytesUntilPing = bytesBetweenPings;
    if (this.#socket.readyState === WebSocket.OPEN) this.#socket.ping(mark);
  }

  close(code: number, reason: string): void {
    this.#socket.close(code, reason);
    this.#closeTimer ??= setTimeout(() => {
      this.#socket.terminate();
    }, closeTimeoutMs);
  }

  terminate(): void {
    this.#socket.terminate();
  }
}

/** OpenSSL's codes for the alerts with which a server refuses a client's certificate. */
const identityRefusedCodes: ReadonlySet<string> = new Set([
  'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED',
  'ERR_SSL_TLSV1_ALERT_UNKNOWN_CA',
  'ERR_SSL_SSLV3_ALERT_BAD_CERTIFICATE',
  'ERR_SSL_SSL/TLS_ALERT_BAD_CERTIFICATE',
  'ERR_SSL_SSLV3_ALERT_CERTIFICATE_UNKNOWN',
  'ERR_SSL_SSL/TLS_ALERT_CERTIFICATE_UNKNOWN',
  'ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED',
  'ERR_SSL_SSL/TLS_ALERT_CERTIFICATE_EXPIRED',
  'ERR_SSL_SSLV3_ALERT_CERTIFICATE_REVOKED',
  'ERR_SSL_SSL/TLS_ALERT_CERTIFICATE_REVOKED',
  'ERR_SSL_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE',
  'ERR_SSL_SSL/TLS_ALERT_UNSUPPORTED_CERTIFICATE',
  'ERR_SSL_TLSV1_ALERT_ACCESS_DENIED',
]);

/** Node's codes for an invalid certificate of a server. */
const serverUntrustedCodes: ReadonlySet<string> = new Set([
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'CERT_SIGNATURE_FAILURE',
  'CERT_NOT_YET_VALID',
  'CERT_HAS_EXPIRED',
  'CERT_REVOKED',
  'CERT_UNTRUSTED',
  'CERT_REJECTED',
  'CERT_CHAIN_TOO_LONG',
  'INVALID_CA',
  'INVALID_PURPOSE',
  'PATH_LENGTH_EXCEEDED',
  'HOSTNAME_MISMATCH',
  'ERR_TLS_CERT_ALTNAME_INVALID',
]);

function dateAdvice(code: string): string | undefined {
  const clock = `this machine's clock (${new Date().toISOString()})`;
  if (code === 'CERT_NOT_YET_VALID')
    return `the server's certificate is not valid yet according to ${clock}; check the clocks of both machines`;
  if (code === 'CERT_HAS_EXPIRED')
    return `the server's certificate, or its CA, has expired according to ${clock}; check the clock, and renew the certificate (futurestore cert renew)`;
  return undefined;
}

/** Classifies a socket error. `awaitingUpgrade`: the TLS handshake was done, but the WebSocket was not open yet. */
function failureOf(error: Error, awaitingUpgrade: boolean): SocketFailure {
  const code = 'code' in error ? String(error.code) : '';
  const text = error.message === '' ? code : error.message;
  // If a write was pending, the code is EPROTO and only the text names the alert.
  if (text.includes('alert internal error')) return { kind: 'busy', text: 'TLS alert internal_error' };
  if (identityRefusedCodes.has(code)) return { kind: 'identity_refused', text: code };
  if (serverUntrustedCodes.has(code)) {
    const advice = dateAdvice(code);
    return { kind: 'server_untrusted', text, ...(advice !== undefined && { advice }) };
  }
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'HPE_INVALID_CONSTANT') {
    return { kind: 'not_futurestore', text: code };
  }
  if (awaitingUpgrade && (code === 'ECONNRESET' || code === 'EPIPE')) return { kind: 'dropped', text };
  return { kind: 'unreachable', text };
}

function failureOfStatus(status: number, retryAfter: string | undefined): SocketFailure {
  const text = `the server answered with HTTP status ${String(status)}`;
  if (status === 401 || status === 403) return { kind: 'identity_refused', text };
  if (status === 426) return { kind: 'upgrade_missing', text };
  // Overload and server errors can be temporary. Any other status means that this is not a server of ours.
  if (status >= 500 || status === 429)
    return { kind: 'unreachable', text, retryAfterMs: retryAfterMsOfField(retryAfter) };
  return { kind: 'not_futurestore', text };
}
