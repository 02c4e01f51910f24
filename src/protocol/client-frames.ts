/**
 * Converts the frames that clients send to the generated messages of agent.proto, and back. A frame is one WebSocket message, with
 * requests, stream packets, and on a new connection the client's `hello`. Only the shape is checked here; limits are in request-checks.ts.
 */
import {
  aclApplyFromMessage,
  aclRevokeFromMessage,
  revocationFromMessage,
  revocationToMessage,
} from './access-messages.ts';
import {
  memberAddFromMessage,
  memberAddToMessage,
  snapshotReadFromMessage,
  snapshotReadToMessage,
  transferLeaderFromMessage,
} from './cluster-messages.ts';
import {
  drainServerFromMessage,
  drainServerToMessage,
  rebalanceFromMessage,
  rebalanceToMessage,
} from './drain-messages.ts';
import type { Failure } from './errors.ts';
import { FuturestoreError } from './errors.ts';
import type {
  ClientFrame,
  Hello,
  RefusedRequest,
  Request,
  RequestBody,
  SubscriptionStart,
} from './frames.ts';
import {
  isFieldSet,
  receivedNumber,
  receivedOptionalNumber,
  malformed,
  operationFromMessage,
  operationToMessage,
  numberToSend,
} from './future-messages.ts';
import { limits } from './futures.ts';
import type { Operation, Position } from './futures.ts';
import type { messages } from './messages.ts';
import { helloProblem, isRequestId, requestProblem } from './request-checks.ts';
import { streamPacketToMessage } from './stream-messages.ts';
import { waitsFromMessage, waitsToMessage } from './wait-messages.ts';

export type RequestMessage = messages.agent.Request.$Properties;
export type HelloMessage = messages.agent.Hello.$Properties;
export type ClientFrameMessage = messages.agent.ClientFrame.$Properties;
type PositionMessage = messages.agent.Position.$Properties;

/** As many requests as may be in flight. So the cost of decoding a frame is bounded, too. */
export const requestsPerFrameMax = limits.requestsInFlightPerConnectionMax;

// ---- to messages ----

/** Throws the error with which a server would refuse the frame or one of its requests. */
export function clientFrameToMessage({ hello, requests, streams = [] }: ClientFrame): ClientFrameMessage {
  if (hello === undefined && requests.length + streams.length === 0)
    throw malformed('a frame', 'needs a hello or a request');
  const message: ClientFrameMessage = { requests: checkedForSending(requests).map(requestToMessage) };
  if (streams.length > 0) message.streams = streams.map(streamPacketToMessage);
  if (hello !== undefined) {
    throwFailure(helloProblem(hello));
    message.hello = { clientName: hello.clientName, clientVersion: hello.clientVersion };
    if (hello.token !== undefined) message.hello.token = hello.token;
  }
  return message;
}

/** The requests of one frame, checked as a server checks them. Throws as `clientFrameToMessage` does. */
export function checkedForSending(requests: readonly Request[]): readonly Request[] {
  if (requests.length > requestsPerFrameMax) {
    throw malformed('a frame', `has ${requests.length} requests: at most ${requestsPerFrameMax} are allowed`);
  }
  const ids = new RequestIds();
  for (const request of requests) {
    ids.add(request.id);
    throwFailure(requestProblem(request));
  }
  return requests;
}

function throwFailure(problem: Failure | undefined): void {
  if (problem !== undefined) throw new FuturestoreError(problem.code, problem.message);
}

/** The request must have been checked. */
export function requestToMessage(request: Request): RequestMessage {
  const message: RequestMessage = { id: request.id };
  if (request.timeoutMs !== undefined) message.timeoutMs = request.timeoutMs;
  addBody(message, request.body);
  return message;
}

function addBody(message: RequestMessage, body: RequestBody): void {
  switch (body.kind) {
    case 'open_session': {
      const { session, graceMs, resume } = body;
      message.openSession = { sessionId: Buffer.from(session, 'hex'), graceMs, resume };
      break;
    }
    case 'close_session':
      message.closeSession = {};
      break;
    case 'write': {
      const { sequence, answeredBelow, operations } = body;
      message.write = { sequence, answeredBelow, operations: operations.map(operationToMessage) };
      break;
    }
    case 'get':
      message.get = { key: body.key, stale: body.stale };
      break;
    case 'list': {
      const { pattern, after, limit, values, stale } = body;
      message.list = { pattern, after, limit, values, stale };
      break;
    }
    case 'await':
      message.await = { alternatives: body.alternatives.map((keys) => ({ keys: [...keys] })) };
      if (body.leastGeneration !== undefined) message.await.leastGeneration = body.leastGeneration;
      if (body.atLeast !== undefined) message.await.atLeast = body.atLeast;
      if (body.pattern !== undefined) message.await.pattern = body.pattern;
      break;
    case 'waits':
      message.waits = waitsToMessage(body);
      break;
    case 'subscribe':
      message.subscribe = { patterns: [...body.patterns] };
      if (body.start.kind === 'after') message.subscribe.position = positionToMessage(body.start.position);
      if (body.start.kind === 'only_new') message.subscribe.onlyNew = true;
      break;
    case 'cancel':
      message.cancel = { requestId: body.request };
      break;
    case 'authenticate':
      message.authenticate = { token: body.token };
      break;
    case 'clock':
      message.clock = body.session === undefined ? {} : { sessionId: Buffer.from(body.session, 'hex') };
      break;
    case 'status':
      message.status = {};
      break;
    case 'member_list':
      message.memberList = {};
      break;
    case 'member_add':
      message.memberAdd = memberAddToMessage(body);
      break;
    case 'member_promote':
      message.memberPromote = { member: body.member };
      break;
    case 'member_remove':
      message.memberRemove = { member: body.member };
      break;
    case 'transfer_leader':
      message.transferLeader = { member: body.member ?? 0 };
      break;
    case 'drain_server':
      message.drainServer = drainServerToMessage(body);
      break;
    case 'rebalance':
      message.rebalance = rebalanceToMessage(body);
      break;
    case 'snapshot_read':
      message.snapshotRead = snapshotReadToMessage(body);
      break;
    case 'acl_apply': {
      const { document, ifRevision, force } = body;
      message.aclApply = { document, force, ...(ifRevision !== undefined && { ifRevision }) };
      break;
    }
    case 'acl_get':
      message.aclGet = {};
      break;
    case 'rights':
      message.rights = {};
      break;
    case 'rights_of':
      message.rightsOf = {
        name: body.name,
        extensions: Object.entries(body.extensions).map(([name, value]) => ({ name, value })),
      };
      break;
    case 'acl_revoke':
      message.aclRevoke = {
        revocation: revocationToMessage(body.revocation),
        untilMs: body.untilMs ?? 0,
      };
      break;
    case 'acl_restore':
      message.aclRestore = { revocation: revocationToMessage(body.revocation) };
      break;
    default:
      body satisfies never;
  }
}

export function positionToMessage({ clusterId, epoch, revision }: Position): PositionMessage {
  return { clusterId, epoch: numberToSend(epoch), revision: numberToSend(revision) };
}

// ---- from messages ----

/** Checks the ids of the requests in one frame. */
export class RequestIds {
  #greatest = 0;
  /** Made when an id is not greater than all before it. While ids ascend, none can repeat. */
  #seenIds: Set<number> | undefined;
  readonly #ascendingIds: number[] = [];

  /** Throws PROTOCOL_ERROR if the id is missing, out of range or repeated: no answer could name the request. */
  add(id: number): void {
    if (!isRequestId(id))
      throw malformed('a request', `has the id ${id}: it must be a whole number, 1..2^53-1`);
    if (this.#seenIds === undefined && id > this.#greatest) {
      this.#greatest = id;
      this.#ascendingIds.push(id);
      return;
    }
    this.#seenIds ??= new Set(this.#ascendingIds);
    if (this.#seenIds.has(id)) throw malformed('a frame', `has two requests with the id ${id}`);
    this.#seenIds.add(id);
  }
}

/** Throws PROTOCOL_ERROR if anything is wrong, because without a hello no request can be answered. */
export function helloFromMessage(message: HelloMessage): Hello {
  const hello: Hello = {
    clientName: message.clientName ?? '',
    clientVersion: message.clientVersion ?? '',
    ...(isFieldSet(message.token) && { token: message.token }),
  };
  const problem = helloProblem(hello);
  if (problem !== undefined) throw new FuturestoreError('PROTOCOL_ERROR', problem.message);
  return hello;
}

/** The request, or why it is refused. The id must have been checked. */
export function receiveRequest(id: number, message: RequestMessage): Request | RefusedRequest {
  try {
    const timeoutMs = receivedOptionalNumber(message.timeoutMs, 'timeout_ms');
    const body = bodyFromMessage(message);
    return checkedRequest(timeoutMs === undefined ? { id, body } : { id, timeoutMs, body });
  } catch (error) {
    if (!(error instanceof FuturestoreError)) throw error;
    return { id, refused: { code: 'INVALID_ARGUMENT', message: error.message } };
  }
}

/** The request, or a refusal if it exceeds a limit. */
export function checkedRequest(request: Request): Request | RefusedRequest {
  const refused = requestProblem(request);
  return refused === undefined ? request : { id: request.id, refused };
}

type BodyField = NonNullable<RequestMessage['body']>;
type BodyReaders = {
  readonly [Field in BodyField]: (message: NonNullable<RequestMessage[Field]>) => RequestBody;
};

/** By the field that holds the body. The frequent ones come first, because fields are looked for in this order. */
const bodyReaders: BodyReaders = {
  write: ({ sequence, answeredBelow, operations }) => ({
    kind: 'write',
    sequence: receivedNumber(sequence, 'write.sequence'),
    answeredBelow: receivedNumber(answeredBelow, 'write.answered_below'),
    operations: operationsFromMessages(operations ?? []),
  }),
  await: awaitFromMessage,
  get: ({ key, stale }) => ({ kind: 'get', key: key ?? '', stale: stale ?? false }),
  list: listFromMessage,
  subscribe: (message) => ({
    kind: 'subscribe',
    patterns: message.patterns ?? [],
    start: startFromMessage(message),
  }),
  cancel: ({ requestId }) => ({ kind: 'cancel', request: receivedNumber(requestId, 'cancel.request_id') }),
  authenticate: ({ token }) => ({ kind: 'authenticate', token: token ?? '' }),
  openSession: openSessionFromMessage,
  closeSession: () => ({ kind: 'close_session' }),
  waits: waitsFromMessage,
  clock: ({ sessionId }) => ({
    kind: 'clock',
    ...(isFieldSet(sessionId) && { session: sessionOf(sessionId) }),
  }),
  status: () => ({ kind: 'status' }),
  memberList: () => ({ kind: 'member_list' }),
  memberAdd: memberAddFromMessage,
  memberPromote: ({ member }) => ({
    kind: 'member_promote',
    member: receivedNumber(member, 'member_promote.member'),
  }),
  memberRemove: ({ member }) => ({
    kind: 'member_remove',
    member: receivedNumber(member, 'member_remove.member'),
  }),
  transferLeader: transferLeaderFromMessage,
  drainServer: drainServerFromMessage,
  rebalance: rebalanceFromMessage,
  snapshotRead: snapshotReadFromMessage,
  aclApply: aclApplyFromMessage,
  aclGet: () => ({ kind: 'acl_get' }),
  rights: () => ({ kind: 'rights' }),
  rightsOf: ({ name, extensions }) => ({
    kind: 'rights_of',
    name: name ?? '',
    extensions: Object.fromEntries((extensions ?? []).map((one) => [one.name ?? '', one.value ?? ''])),
  }),
  aclRevoke: aclRevokeFromMessage,
  aclRestore: ({ revocation }) => ({
    kind: 'acl_restore',
    revocation: revocationFromMessage(revocation, 'acl_restore.revocation'),
  }),
};
const bodyFields = Object.keys(bodyReaders) as readonly BodyField[];

function bodyFromMessage(message: RequestMessage): RequestBody {
  for (const field of bodyFields) {
    const body = readBody(field, message[field]);
    if (body !== undefined) return body;
  }
  throw malformed(
    'body',
    'is missing: the request must be one of open_session, write, get, list, await, subscribe, …',
  );
}

function readBody<Field extends BodyField>(
  field: Field,
  body: RequestMessage[Field],
): RequestBody | undefined {
  return isFieldSet(body) ? bodyReaders[field](body) : undefined;
}

function awaitFromMessage(message: messages.agent.Await.$Properties): RequestBody {
  const alternatives = (message.alternatives ?? []).map(({ keys }) => keys ?? []);
  const leastGeneration = receivedOptionalNumber(message.leastGeneration, 'await.least_generation');
  const atLeast = receivedOptionalNumber(message.atLeast, 'await.at_least');
  const { pattern } = message;
  return {
    kind: 'await',
    alternatives,
    ...(leastGeneration !== undefined && { leastGeneration }),
    ...(atLeast !== undefined && { atLeast }),
    ...(isFieldSet(pattern) && pattern !== '' && { pattern }),
  };
}

function operationsFromMessages(
  received: readonly messages.agent.Operation.$Properties[],
): readonly Operation[] {
  const operations: Operation[] = [];
  // One operation too many is enough for the later check to refuse the write.
  const count = Math.min(received.length, limits.operationsPerWriteMax + 1);
  for (let index = 0; index < count; index += 1) {
    try {
      operations.push(operationFromMessage(received[index] ?? {}));
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      throw new FuturestoreError('PROTOCOL_ERROR', `write.operations[${index}].${error.message}`, {
        cause: error,
      });
    }
  }
  return operations;
}

function listFromMessage(message: messages.agent.List.$Properties): RequestBody {
  const limit = receivedNumber(message.limit, 'list.limit');
  return {
    kind: 'list',
    pattern: message.pattern ?? '',
    after: message.after ?? '',
    limit: limit === 0 ? limits.listPageFuturesDefault : limit,
    values: message.values ?? false,
    stale: message.stale ?? false,
  };
}

/** `requestProblem` refuses the empty id later. */
const sessionOf = (bytes: Uint8Array | null | undefined): string =>
  bytes?.length === limits.sessionIdBytes ? Buffer.from(bytes).toString('hex') : '';

function openSessionFromMessage(message: messages.agent.OpenSession.$Properties): RequestBody {
  return {
    kind: 'open_session',
    session: sessionOf(message.sessionId),
    graceMs: receivedNumber(message.graceMs, 'open_session.grace_ms'),
    resume: message.resume ?? false,
  };
}

function startFromMessage(message: messages.agent.Subscribe.$Properties): SubscriptionStart {
  if (isFieldSet(message.position)) {
    return { kind: 'after', position: positionFromMessage(message.position, 'subscribe.position') };
  }
  if (message.onlyNew === true) return { kind: 'only_new' };
  if (message.onlyNew === false)
    throw malformed('subscribe.only_new', 'is false: omit it to get the current state first');
  return { kind: 'present_state' };
}

export function positionFromMessage(message: PositionMessage, field: string): Position {
  return {
    clusterId: message.clusterId ?? '',
    epoch: receivedNumber(message.epoch, `${field}.epoch`),
    revision: receivedNumber(message.revision, `${field}.revision`),
  };
}
