/**
 * Requests from `acl recover` to its server. They use the admin port, because the policies may have locked everyone out. Any
 * local user can reach that port, so each request is signed with the server's peer key. Anyone who can read that key can
 * already act as a server.
 */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { request } from 'node:http';
import { text as readAll } from 'node:stream/consumers';
import { formatHostAndPort, FuturestoreError, type Failure } from '../../protocol/index.ts';
import type { StartMemberOptions } from '../../store/index.ts';
import type { ServerConfiguration } from '../configuration/server-configuration.ts';
import { readBytes } from '../daemons/server-files.ts';
import type { PolicyFileKeeper, Recovery } from '../daemons/policy-file-keeper.ts';

/** 'force' is 'recover' with `--force`. */
const actions = ['compare', 'recover', 'force'] as const;
export type RecoveryAction = (typeof actions)[number];

const signatureValidMs = 60_000;
/** Longer than the server takes to give up. */
const answerMsMax = 40_000;

const pathOf = (action: RecoveryAction): string => `/policy/${action}`;

/** The Authorization header: `Futurestore TIME SIGNATURE`. */
const authorizationOf = ({ peers }: ServerConfiguration, path: string, atMs: number): string => {
  const key = readBytes(peers.key, "the server's private key");
  return `Futurestore ${atMs} ${createHmac('sha256', key).update(`${path} ${atMs}`).digest('hex')}`;
};

const isSigned = (configuration: ServerConfiguration, path: string, authorization: string): boolean => {
  const atMs = Number(authorization.split(' ')[1]);
  const isRecent = Math.abs(Date.now() - atMs) <= signatureValidMs;
  if (!isRecent) return false;
  const actual = Buffer.from(authorization);
  const expected = Buffer.from(authorizationOf(configuration, path, atMs));
  return actual.length === expected.length && timingSafeEqual(actual, expected);
};

/** The server's side. */
export const recoveryActions = (
  configuration: ServerConfiguration,
  keeper: Pick<PolicyFileKeeper, 'compare' | 'recover'>,
): NonNullable<StartMemberOptions['adminActions']> =>
  new Map(
    actions.map((action) => [
      pathOf(action),
      async (authorization) => {
        if (!isSigned(configuration, pathOf(action), authorization)) {
          const message =
            "the request is not signed with this server's key: use the server.yaml of the server that listens on this address";
          return { status: 403, body: { failure: { code: 'ACCESS_REFUSED', message } } };
        }
        try {
          const body =
            action === 'compare' ? keeper.compare() : await keeper.recover({ force: action === 'force' });
          return { status: 200, body };
        } catch (error) {
          if (!(error instanceof FuturestoreError)) throw error;
          return { status: 409, body: { failure: { code: error.code, message: error.message } } };
        }
      },
    ]),
  );

/** Sends the signed request to the admin port, and returns the response's JSON text. */
const postSigned = (configuration: ServerConfiguration, action: RecoveryAction): Promise<string> => {
  const { adminListen } = configuration;
  const path = pathOf(action);
  const headers = { authorization: authorizationOf(configuration, path, Date.now()) };
  const unavailable = (why: string): FuturestoreError =>
    new FuturestoreError(
      'UNAVAILABLE',
      `the server at ${formatHostAndPort(adminListen)} (admin.listen) ${why}`,
    );
  return new Promise<string>((resolve, reject) => {
    const signal = AbortSignal.timeout(answerMsMax);
    const options = { ...adminListen, path, method: 'POST', headers, signal, agent: false };
    const outgoing = request(options, (response) => {
      // The actions above report failures as JSON too, so the status is ignored.
      if (response.headers['content-type'] === 'application/json') return resolve(readAll(response));
      response.resume();
      const why = `returned HTTP ${String(response.statusCode)}: see its log`;
      reject(unavailable(why));
    });
    outgoing.on('error', (error) => {
      const why = `does not respond (${error.message}): run this command on the server's machine, while the server is running`;
      reject(unavailable(why));
    });
    outgoing.end();
  });
};

/** The command's side. */
export const askServer = async (
  configuration: ServerConfiguration,
  action: RecoveryAction,
): Promise<Recovery> => {
  const answer = await postSigned(configuration, action);
  const body = JSON.parse(answer) as Recovery | { readonly failure: Failure };
  if ('failure' in body) throw new FuturestoreError(body.failure.code, body.failure.message);
  return body;
};
