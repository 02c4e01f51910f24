/** Responses in JSON, and errors as problem details (RFC 9457). */
import { STATUS_CODES, type ServerResponse } from 'node:http';
import { FuturestoreError, type ErrorCode } from '../../protocol/index.ts';

interface HttpErrorOptions extends ErrorOptions {
  readonly code?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Its message is shown to the caller. */
export class HttpError extends Error {
  readonly status: number;
  readonly code: string;
  readonly headers: Readonly<Record<string, string>>;

  constructor(status: number, detail: string, { code, headers = {}, ...options }: HttpErrorOptions = {}) {
    super(detail, options);
    this.name = 'HttpError';
    this.status = status;
    this.code = code ?? codes[status] ?? 'INVALID_ARGUMENT';
    this.headers = headers;
  }
}

const codes: Readonly<Record<number, ErrorCode>> = {
  401: 'UNAUTHENTICATED',
  403: 'PERMISSION_DENIED',
  404: 'NOT_FOUND',
  413: 'LIMIT_EXCEEDED',
  429: 'RATE_LIMITED',
  500: 'INTERNAL',
  503: 'UNAVAILABLE',
};

const statuses: Partial<Record<ErrorCode, number>> = {
  INVALID_ARGUMENT: 400,
  INVALID_KEY: 400,
  LIMIT_EXCEEDED: 400,
  UNAUTHENTICATED: 403,
  PERMISSION_DENIED: 403,
  NOT_FOUND: 404,
  NO_VALUE: 409,
  ALREADY_SETTLED: 409,
  PRECONDITION_FAILED: 409,
  VALUE_TOO_LARGE: 413,
  QUOTA_EXCEEDED: 429,
  RATE_LIMITED: 429,
  TOO_MANY_REQUESTS: 429,
};

/** Undefined: the error is a bug, and its message is not for the caller. */
export const httpErrorOf = (error: unknown): HttpError | undefined => {
  if (error instanceof HttpError) return error;
  if (!(error instanceof FuturestoreError) || error.code === 'INTERNAL') return undefined;
  return new HttpError(statuses[error.code] ?? 503, error.message, { code: error.code });
};

export const sendJson = (
  response: ServerResponse,
  status: number,
  value: unknown,
  type = 'application/json',
): void => {
  const body = Buffer.from(`${JSON.stringify(value)}\n`);
  response.writeHead(status, { 'Content-Type': type, 'Content-Length': String(body.length) });
  response.end(body);
};

export const sendProblem = (
  response: ServerResponse,
  { status, message, code, headers }: HttpError,
): void => {
  if (status === 401) response.setHeader('WWW-Authenticate', 'Bearer');
  for (const [name, value] of Object.entries(headers)) response.setHeader(name, value);
  const problem = { type: 'about:blank', title: STATUS_CODES[status], status, detail: message, code };
  sendJson(response, status, problem, 'application/problem+json');
};
