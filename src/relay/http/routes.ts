/** The routes of the relay's local API. A test checks that proto/relay.openapi.yaml describes the same routes. */
import { readFile } from 'node:fs/promises';
import type { ClusterStatus } from '../../protocol/index.ts';
import { FuturestoreError } from '../../protocol/index.ts';
import { answerJson, answerWith } from './answers.ts';
import { callOptions, timeoutOf } from './call.ts';
import type { Call, RelayServices } from './call.ts';
import { booleanParameter, checkQuery } from './incoming.ts';
import { openLease, publishWaitingRecord, releaseLease, withdrawWaitingRecord } from './lease-routes.ts';
import { encryptQuestions } from './questions-route.ts';
import { available, awaitKeys, get, list, lookup, mirror, prefetch, waits, watch } from './read-routes.ts';
import { serveTurn } from './turn-route.ts';
import { claim, compare, listQueuedWrites, showQueuedWrite, writeHandler } from './write-routes.ts';

export type { RelayServices } from './call.ts';

export interface Route {
  readonly method: 'GET' | 'POST';
  /** As in OpenAPI. A name in braces at the end stands for the rest of the path, slashes included. */
  readonly path: string;
  /** Also served on the read-only socket. */
  readonly isReadOnly: boolean;
  readonly parameters?: readonly string[];
  readonly serve: (relay: RelayServices, call: Call) => Promise<void>;
}

const openApiFile = new URL('../../../proto/relay.openapi.yaml', import.meta.url);

/** Encrypts a catalog's PuppetDB queries, so that they can be stored for automatic reruns. */
const questions = async (relay: RelayServices, call: Call): Promise<void> => {
  answerJson(call.response, 200, { questions: encryptQuestions(await relay.bodies.json(call.request)) });
};

const turn = async (relay: RelayServices, call: Call): Promise<void> => {
  const [statusCode, body] = await serveTurn(relay, await relay.bodies.json(call.request), call.signal);
  answerJson(call.response, statusCode, body);
};

const openStream = (relay: RelayServices, call: Call): Promise<void> =>
  relay.streams.serve(call.query, call.response, call.signal);

const writeStream = async (relay: RelayServices, call: Call): Promise<void> => {
  await relay.streams.write(
    call.rest,
    await relay.bodies.bytes(call.request),
    booleanParameter(call.query, 'end'),
  );
  answerJson(call.response, 200, {});
};

/** Returns the public key for which nodes encrypt the data that only the starter of a run may read. */
const callerKey = async (relay: RelayServices, call: Call): Promise<void> => {
  answerJson(call.response, 200, { key: await relay.uplink.client.callerKey() });
};

const status = async (relay: RelayServices, call: Call): Promise<void> => {
  answerJson(call.response, 200, await relay.status());
};

const clusterAsJson = ({ clusterId, epoch, revision, serverId, members }: ClusterStatus) => ({
  clusterId,
  epoch,
  revision,
  serverId,
  members: members.map((member) => ({ ...member, heardMsAgo: member.heardMsAgo ?? null })),
});

const cluster = async (relay: RelayServices, call: Call): Promise<void> => {
  const answer = await relay.uplink.client.status(callOptions(call, timeoutOf(call.query)));
  answerJson(call.response, 200, clusterAsJson(answer));
};

const metrics = async (relay: RelayServices, call: Call): Promise<void> => {
  const { contentType, text } = await relay.metrics.scrape();
  answerWith(call.response, 200, contentType, text);
};

const openApi = async (_relay: RelayServices, call: Call): Promise<void> => {
  answerWith(call.response, 200, 'application/yaml', await readFile(openApiFile, 'utf8'));
};

export const routes: readonly Route[] = [
  { method: 'GET', path: '/v1/status', isReadOnly: true, serve: status },
  { method: 'GET', path: '/v1/cluster', isReadOnly: true, parameters: ['timeout_ms'], serve: cluster },
  {
    method: 'GET',
    path: '/v1/futures',
    isReadOnly: true,
    parameters: ['pattern', 'after', 'limit', 'values', 'timeout_ms'],
    serve: list,
  },
  {
    method: 'GET',
    path: '/v1/futures/{key}',
    isReadOnly: true,
    parameters: ['stale', 'timeout_ms'],
    serve: get,
  },
  {
    method: 'GET',
    path: '/v1/waits',
    isReadOnly: true,
    parameters: ['pattern', 'after', 'limit', 'timeout_ms'],
    serve: waits,
  },
  { method: 'POST', path: '/v1/lookup', isReadOnly: false, serve: lookup },
  { method: 'POST', path: '/v1/questions', isReadOnly: false, serve: questions },
  { method: 'POST', path: '/v1/await', isReadOnly: true, serve: awaitKeys },
  { method: 'POST', path: '/v1/available', isReadOnly: true, serve: available },
  { method: 'POST', path: '/v1/prefetch', isReadOnly: true, serve: prefetch },
  { method: 'GET', path: '/v1/watch', isReadOnly: true, parameters: ['pattern', 'from'], serve: watch },
  { method: 'GET', path: '/v1/mirror', isReadOnly: true, parameters: ['pattern'], serve: mirror },
  { method: 'POST', path: '/v1/resolve', isReadOnly: false, serve: writeHandler('resolve') },
  { method: 'POST', path: '/v1/compare', isReadOnly: false, serve: compare },
  { method: 'POST', path: '/v1/reject', isReadOnly: false, serve: writeHandler('reject') },
  { method: 'POST', path: '/v1/declare', isReadOnly: false, serve: writeHandler('declare') },
  { method: 'POST', path: '/v1/touch', isReadOnly: false, serve: writeHandler('touch') },
  { method: 'POST', path: '/v1/delete', isReadOnly: false, serve: writeHandler('delete') },
  { method: 'POST', path: '/v1/lifeline', isReadOnly: false, serve: openLease },
  { method: 'POST', path: '/v1/release', isReadOnly: false, serve: releaseLease },
  { method: 'POST', path: '/v1/waiting', isReadOnly: false, serve: publishWaitingRecord },
  { method: 'POST', path: '/v1/withdraw', isReadOnly: false, serve: withdrawWaitingRecord },
  { method: 'POST', path: '/v1/claim', isReadOnly: false, serve: claim },
  { method: 'POST', path: '/v1/turn', isReadOnly: false, serve: turn },
  {
    method: 'GET',
    path: '/v1/stream',
    isReadOnly: false,
    parameters: ['order', 'kind', 'private', 'offset', 'parameters', 'timeout_ms'],
    serve: openStream,
  },
  { method: 'POST', path: '/v1/stream/{id}', isReadOnly: false, parameters: ['end'], serve: writeStream },
  { method: 'GET', path: '/v1/caller-key', isReadOnly: false, serve: callerKey },
  { method: 'GET', path: '/v1/queue', isReadOnly: false, serve: listQueuedWrites },
  { method: 'GET', path: '/v1/queue/{id}', isReadOnly: false, serve: showQueuedWrite },
  { method: 'GET', path: '/metrics', isReadOnly: true, serve: metrics },
  { method: 'GET', path: '/v1/openapi.yaml', isReadOnly: true, serve: openApi },
];

/** Returns the path parameter ('' if the route has none), or undefined if the path does not match. */
const matchPath = (route: Route, path: string): string | undefined => {
  const brace = route.path.indexOf('{');
  if (brace < 0) return route.path === path ? '' : undefined;
  const before = route.path.slice(0, brace);
  return path.startsWith(before) && path.length > before.length ? path.slice(before.length) : undefined;
};

/** Throws WrongMethodError if the path has only other methods, else NOT_FOUND. */
export const findRoute = (
  method: string,
  path: string,
  query: URLSearchParams,
): { readonly route: Route; readonly rest: string } => {
  const routeMethod = method === 'HEAD' ? 'GET' : method;
  const allowedMethods: string[] = [];
  for (const route of routes) {
    const rest = matchPath(route, path);
    if (rest === undefined) continue;
    if (route.method === routeMethod) {
      checkQuery(query, route.parameters ?? []);
      return { route, rest };
    }
    allowedMethods.push(route.method);
  }
  if (allowedMethods.length > 0) throw new WrongMethodError(path, allowedMethods);
  const text = `unknown route ${path.slice(0, 100)}: see /v1/openapi.yaml`;
  throw new FuturestoreError('NOT_FOUND', text);
};

export class WrongMethodError extends FuturestoreError {
  readonly allowed: readonly string[];

  constructor(path: string, allowed: readonly string[]) {
    super('INVALID_ARGUMENT', `${path.slice(0, 100)} accepts only ${allowed.join(', ')}`);
    this.name = 'WrongMethodError';
    this.allowed = allowed;
  }
}
