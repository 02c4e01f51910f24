/**
 * Explains why a socket to a server closed, with an error for the user and a verdict for reconnecting:
 *
 * - `retry`: the problem is temporary.
 * - `refused`: this endpoint refuses the client, but others may accept it.
 * - `suspected`: the endpoint either refuses the client or is overloaded.
 * - `fatal`: the client must not connect again.
 */
import {
  FuturestoreError,
  closeCodes,
  mayReconnect,
  missingCertificateTexts,
  retryAfterMsOfReason,
} from '../../protocol/index.ts';
import type { ErrorCode } from '../../protocol/index.ts';
import { revokedNameText } from '../../protocol/scopes/index.ts';
import type { LinkProblem } from './connection-state.ts';
import type { Mismatch } from './known-servers.ts';
import type { SocketFailure } from '../base/index.ts';
import { IdentityRefusedError, IdentityUnavailableError } from '../base/index.ts';
import type { TokenSource } from './tokens.ts';

const fatalCodes: ReadonlyMap<number, ErrorCode> = new Map<number, ErrorCode>([
  [closeCodes.protocolError, 'PROTOCOL_ERROR'],
  [closeCodes.unauthenticated, 'UNAUTHENTICATED'],
  [closeCodes.revoked, 'UNAUTHENTICATED'],
  [closeCodes.replaced, 'CONNECTION_CLOSED'],
  [closeCodes.frameTooLarge, 'LIMIT_EXCEEDED'],
  [closeCodes.versionNotSupported, 'VERSION_NOT_SUPPORTED'],
]);

const fatalAdvice: ReadonlyMap<number, string> = new Map<number, string>([
  [
    closeCodes.protocolError,
    'the server rejected a frame: check that the client and the server run the same version',
  ],
  [
    closeCodes.unauthenticated,
    "the server does not accept this client's identity: check the certificate's name and issuer",
  ],
  [
    closeCodes.revoked,
    'get a new certificate or token; if that is refused too, see futurestore acl revocations',
  ],
  [closeCodes.replaced, 'another process took over as this principal: run only one'],
  [closeCodes.frameTooLarge, "a frame exceeded the server's size limit: send smaller writes"],
  [
    closeCodes.versionNotSupported,
    "the server does not support this client's protocol version: upgrade the client or the server",
  ],
]);

const revokedNameAdvice =
  'a new certificate or token does not help: an administrator must run futurestore acl restore REALM:NAME';

const passThroughAdvice =
  'let the proxy pass TCP through (nginx: "stream" instead of "http"), as the load balancer guide shows';

/** `hasAdvice` keeps the command from adding its usual advice about certificates or versions. */
const withOwnAdvice = <Refusal extends FuturestoreError>(error: Refusal): Refusal =>
  Object.assign(error, { hasAdvice: true });

/** The server's welcome has shown that this client must not use it. */
export function problemOfMismatch({ kind, message }: Mismatch): LinkProblem {
  if (kind === 'too_old')
    return {
      verdict: 'refused',
      error: withOwnAdvice(new FuturestoreError('VERSION_NOT_SUPPORTED', message)),
    };
  const error = new FuturestoreError('UNAVAILABLE', message);
  return { verdict: kind === 'other_cluster' ? 'refused' : 'retry', error };
}

/** A client without a token always has a certificate. */
function missingCertificate(detail: string, token: TokenSource | undefined): LinkProblem {
  const dropped = `a proxy that terminates TLS has dropped it; ${passThroughAdvice}`;
  const advice =
    token === undefined
      ? `this client's certificate did not reach the server, so ${dropped}`
      : `the server accepts no tokens, and has received no certificate: set "cert" and "key". If they are set, ${dropped}`;
  return { verdict: 'refused', error: withOwnAdvice(new IdentityRefusedError(`${detail}: ${advice}`)) };
}

/** `failure` is set if the socket failed. Otherwise `code` and `reason` are those of the WebSocket close. */
export function problemOfClose(
  endpoint: string,
  code: number,
  reason: string,
  failure: SocketFailure | undefined,
  token: TokenSource | undefined,
): LinkProblem {
  if (failure !== undefined) return problemOfFailure(endpoint, failure, token);
  // The text comes from the server, so it is made printable.
  const printableReason = reason.replace(/[^\x20-\x7e]/g, '?');
  const detail = printableReason === '' ? String(code) : `${String(code)}, ${printableReason}`;
  const hasFixedToken = typeof token === 'string';
  if (code === closeCodes.authenticationExpired && hasFixedToken) {
    const text = `${endpoint} closed the connection (${detail}): this client has no other token; pass a newer token, or a function that returns one`;
    return { verdict: 'fatal', error: withOwnAdvice(new FuturestoreError('UNAUTHENTICATED', text)) };
  }
  if (mayReconnect(code)) {
    const text = `${endpoint} closed the connection (${detail})`;
    const error =
      code === closeCodes.identityUnavailable
        ? new IdentityUnavailableError(text)
        : new FuturestoreError('UNAVAILABLE', text);
    return { verdict: 'retry', error, retryAfterMs: retryAfterMsOfReason(reason) };
  }
  if (code === closeCodes.unauthenticated && reason.includes(missingCertificateTexts.atHello))
    return missingCertificate(`${endpoint} closed the connection (${String(code)})`, token);
  // The server's reason says what is wrong with the token, or with a certificate beside it. Other servers may accept the token.
  if (code === closeCodes.unauthenticated && token !== undefined) {
    const text = `${endpoint} does not accept this client's identity (${detail})`;
    return { verdict: 'refused', error: withOwnAdvice(new IdentityRefusedError(text)) };
  }
  const isNameRevoked = code === closeCodes.revoked && reason === revokedNameText;
  const advice = isNameRevoked
    ? revokedNameAdvice
    : (fatalAdvice.get(code) ?? 'the server asked this client not to reconnect');
  const errorCode = fatalCodes.get(code) ?? 'CONNECTION_CLOSED';
  const text = `${endpoint} closed the connection (${detail}): ${advice}`;
  const error =
    errorCode === 'UNAUTHENTICATED' ? new IdentityRefusedError(text) : new FuturestoreError(errorCode, text);
  if (code === closeCodes.revoked) Object.assign(error, { hasAdvice: true });
  // A single server may refuse an identity by mistake, because of its clock or its policy file. So the others are still tried.
  return { verdict: code === closeCodes.unauthenticated ? 'refused' : 'fatal', error };
}

function problemOfFailure(
  endpoint: string,
  failure: SocketFailure,
  token: TokenSource | undefined,
): LinkProblem {
  const detail = `${endpoint}: ${failure.text}`;
  switch (failure.kind) {
    case 'unreachable':
      return {
        verdict: 'retry',
        error: new FuturestoreError('UNAVAILABLE', detail),
        retryAfterMs: failure.retryAfterMs,
      };
    case 'busy': {
      const text = `${detail}: most likely the server is too busy for more connections; try again later`;
      return { verdict: 'retry', error: new FuturestoreError('UNAVAILABLE', text), isBusy: true };
    }
    case 'identity_refused': {
      const advice = `the server does not accept this client's certificate; check that "cert" and "key" were issued by the CA that the servers trust for agents, and have not expired`;
      return { verdict: 'refused', error: new IdentityRefusedError(`${detail}: ${advice}`) };
    }
    case 'certificate_missing':
      return missingCertificate(detail, token);
    case 'upgrade_missing': {
      const advice = `a proxy has dropped the headers "Upgrade" and "Connection", which ask for a WebSocket; ${passThroughAdvice}`;
      return { verdict: 'refused', error: new FuturestoreError('PROTOCOL_ERROR', `${detail}: ${advice}`) };
    }
    case 'dropped': {
      const advice =
        'the server closed the connection right after the TLS handshake; most likely it does not accept this client\'s certificate: check that "cert" and "key" were issued by the CA that the servers trust for agents, and have not expired';
      return { verdict: 'suspected', error: new FuturestoreError('UNAUTHENTICATED', `${detail}: ${advice}`) };
    }
    case 'server_untrusted': {
      const advice =
        failure.advice ??
        `the server's certificate is not accepted; check that "ca" is the CA of the servers and that the endpoint's host name is in the certificate`;
      return { verdict: 'refused', error: new FuturestoreError('UNAUTHENTICATED', `${detail}: ${advice}`) };
    }
    case 'not_futurestore': {
      const advice =
        'the endpoint does not speak the Futurestore protocol; check the address and the versions';
      return {
        verdict: 'refused',
        error: new FuturestoreError('VERSION_NOT_SUPPORTED', `${detail}: ${advice}`),
      };
    }
    default:
      return failure.kind satisfies never;
  }
}
