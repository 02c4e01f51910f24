/** HTTP requests to PuppetDB. Each returns JSON, or throws an error that says what to do. */
import { Agent as PlainAgent } from 'node:http';
import type { RequestOptions } from 'node:http';
import { Agent as TlsAgent } from 'node:https';
import { urlToHttpOptions } from 'node:url';
import { trusting } from '../../lib/certificates/index.ts';
import { boundedRequest, OversizedResponseError, type WholeResponse } from '../../lib/http/index.ts';
import { withAnySignal } from '../../lib/signals/index.ts';
import type { TlsTexts } from './settings.ts';

/** PuppetDB is unreachable, or refused the request. */
export class PuppetDbError extends Error {
  override readonly name = 'PuppetDbError';
}

/** PuppetDB has rejected the request itself (HTTP status 400), so another instance would too. */
export class BadRequestError extends PuppetDbError {}

/** It is down or cut off, as opposed to refusing this client. */
export class UnreachableError extends PuppetDbError {}

export class ResponseTimeoutError extends PuppetDbError {}

/** Repeating the request would not help. */
export class ResponseTooLargeError extends PuppetDbError {}

export interface PuppetDbOptions {
  readonly url: URL;
  /** Called for each request, so that a renewed certificate is used at once. */
  readonly tls: () => TlsTexts;
  readonly timeoutMs?: number;
  readonly answerBytesMax?: number;
}

export interface Answer {
  readonly json: unknown;
  /** The number of results on all pages, if the query requested it. */
  readonly total: number | undefined;
}

export const defaultTimeoutMs = 30_000;
const defaultAnswerBytesMax = 16 * 1024 * 1024;
const excerptLengthMax = 300;
const certificateAdvice = 'pass a certificate from the Puppet CA with --certificate and --key';

export class Connection {
  readonly #options: PuppetDbOptions;
  readonly #agent: PlainAgent;
  readonly #isTls: boolean;

  constructor(options: PuppetDbOptions) {
    this.#options = options;
    this.#isTls = options.url.protocol === 'https:';
    this.#agent = this.#isTls ? new TlsAgent({ keepAlive: true }) : new PlainAgent({ keepAlive: true });
  }

  get host(): string {
    return this.#options.url.host;
  }

  close(): void {
    this.#agent.destroy();
  }

  /** Sends a POST if there is a body, because queries can be too long for a URL. */
  async ask(path: string, signal: AbortSignal, body?: unknown): Promise<Answer> {
    const { timeoutMs = defaultTimeoutMs } = this.#options;
    const timeout = AbortSignal.timeout(timeoutMs);
    try {
      const response = await withAnySignal([signal, timeout], (either) => this.#send(path, body, either));
      const text = response.body.toString();
      const { status, headers } = response;
      if (status !== 200) throw this.#statusError(status, text);
      const total = Number(headers['x-records'] ?? Number.NaN);
      return { json: this.#parseJson(text), total: Number.isSafeInteger(total) ? total : undefined };
    } catch (error) {
      signal.throwIfAborted();
      if (timeout.aborted)
        throw new ResponseTimeoutError(
          `PuppetDB at ${this.host} did not respond within ${timeoutMs / 1000} s`,
        );
      if (error instanceof Error && 'code' in error && !(error instanceof PuppetDbError))
        throw this.#networkError(String(error.code), error.message);
      throw error;
    }
  }

  #send(path: string, body: unknown, signal: AbortSignal): Promise<WholeResponse> {
    const { url, tls, answerBytesMax = defaultAnswerBytesMax } = this.#options;
    const text = body === undefined ? undefined : JSON.stringify(body);
    const texts = this.#isTls ? tls() : {};
    const options: RequestOptions = {
      method: text === undefined ? 'GET' : 'POST',
      agent: this.#agent,
      signal,
      headers: {
        accept: 'application/json',
        ...(text !== undefined && {
          'content-type': 'application/json',
          'content-length': Buffer.byteLength(text),
        }),
      },
      ...texts,
      ...trusting(texts.ca),
    };
    const target = new URL(`${url.pathname.replace(/\/$/, '')}${path}`, url);
    return boundedRequest({
      ...urlToHttpOptions(target),
      ...options,
      body: text,
      responseBytesMax: answerBytesMax,
    }).catch((error: unknown) => {
      if (!(error instanceof OversizedResponseError)) throw error;
      throw new ResponseTooLargeError(
        `PuppetDB at ${this.host} sent a response larger than ${answerBytesMax} bytes`,
      );
    });
  }

  #parseJson(text: string): unknown {
    try {
      return JSON.parse(text);
    } catch {
      // PuppetDB streams its rows, and has sent the status by the time that a query fails.
      if (text.startsWith('['))
        throw new ResponseTimeoutError(
          `PuppetDB at ${this.host} broke off its response: the query probably timed out`,
        );
      throw this.#failure('did not respond with JSON: check that the URL points to PuppetDB');
    }
  }

  #failure(what: string): PuppetDbError {
    return new PuppetDbError(`PuppetDB at ${this.host} ${what}`);
  }

  #statusError(status: number, text: string): PuppetDbError {
    const excerpt = text.replaceAll(/\s+/g, ' ').trim().slice(0, excerptLengthMax);
    if (status === 401 || status === 403) {
      const detail = excerpt === '' ? "add its name to PuppetDB's certificate-allowlist" : excerpt;
      return this.#failure(`denied access to this certificate (HTTP status ${status}): ${detail}`);
    }
    if (status === 404)
      return this.#failure('has no query endpoint (404): check that the URL points to PuppetDB');
    const quoted = excerpt === '' ? '' : `: ${excerpt}`;
    const message = `PuppetDB at ${this.host} refused the request (HTTP status ${status})${quoted}`;
    return status === 400 ? new BadRequestError(message) : new PuppetDbError(message);
  }

  #networkError(code: string, message: string): PuppetDbError {
    if (code === 'ECONNREFUSED')
      return new UnreachableError(`PuppetDB at ${this.host} is not listening: connection refused`);
    if (['EHOSTUNREACH', 'ENETUNREACH', 'ETIMEDOUT'].includes(code))
      return new UnreachableError(
        `PuppetDB at ${this.host} cannot be queried: ${message === '' ? code : message}`,
      );
    if (code === 'ENOTFOUND' || code === 'EAI_AGAIN')
      return new UnreachableError(`PuppetDB at ${this.host} cannot be found: the host name does not resolve`);
    if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
      return this.#failure(
        'has a certificate for another host name: use the name from its certificate in the URL',
      );
    if (/SELF_SIGNED|UNABLE_TO_|ISSUER/.test(code))
      return this.#failure(`has a certificate from an unknown CA (${code}): specify the CA with --ca`);
    if (code.startsWith('HPE_'))
      return this.#failure('did not respond with HTTP: check whether the URL needs https');
    if (/CERTIFICATE_REQUIRED|HANDSHAKE_FAILURE|BAD_CERTIFICATE|UNKNOWN_CA/.test(code))
      return this.#failure(`does not accept this client's certificate (${code}): ${certificateAdvice}`);
    // Some servers reject a certificate by closing the connection.
    if (this.#isTls && code === 'ECONNRESET')
      return this.#failure(
        `closed the connection: if it requires a client certificate, ${certificateAdvice}`,
      );
    return this.#failure(`cannot be queried: ${message === '' ? code : message}`);
  }
}
