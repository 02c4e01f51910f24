/** Tokens (JWT) that identify a client instead of a certificate, or together with one. */
import { errorMessage } from '../../lib/values/index.ts';
import { FuturestoreError, helloProblem } from '../../protocol/index.ts';

/**
 * A token, or a function that gets one. The function is called for each connection, and again before the token expires.
 * The text of an error that it throws is logged, so it must not contain a secret.
 */
export type TokenSource = string | (() => string | Promise<string>);

/** Rejects with the source's own error, or with INVALID_ARGUMENT if its result is not a token. */
export async function currentToken(source: TokenSource): Promise<string> {
  const token = typeof source === 'string' ? source : await source();
  const problem = tokenProblem(token);
  if (problem !== undefined) throw new FuturestoreError('INVALID_ARGUMENT', problem);
  return token;
}

/** What is wrong with the token, without showing it. Undefined: it has the form of a token. */
export function tokenProblem(token: unknown): string | undefined {
  if (typeof token !== 'string') return 'a token must be a string';
  // Reuse the protocol's check of the `hello` message, which carries the token. Its other fields are left empty.
  return helloProblem({ clientName: '', clientVersion: '', token })?.message.replace(
    'hello.token',
    'the token',
  );
}

export function tokenError(error: unknown): FuturestoreError {
  const why = errorMessage(error);
  return new FuturestoreError('UNAVAILABLE', `the token source failed: ${why}`, { cause: error });
}
