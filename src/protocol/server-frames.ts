/**
 * Converts between server frames and the messages of agent.proto. A received frame is refused as a whole, with
 * PROTOCOL_ERROR, if anything in it is wrong.
 *
 * A frame is one WebSocket message. It can have the `welcome` that starts a connection, answers to requests, pushes with the changes for
 * subscriptions, stream packets, and a `goaway`, which asks the client to reconnect (with `here`, possibly to the same server).
 */
import assert from 'node:assert/strict';
import { keyProblem } from './scopes/index.ts';
import { accessFromMessage, accessToMessage } from './access-messages.ts';
import { positionFromMessage, positionToMessage } from './client-frames.ts';
import {
  memberIdFromMessage,
  memberListFromMessage,
  memberListToMessage,
  snapshotPartFromMessage,
  snapshotPartToMessage,
  statusFromMessage,
  statusToMessage,
} from './cluster-messages.ts';
import {
  drainStatusFromMessage,
  drainStatusToMessage,
  rebalancedFromMessage,
  rebalancedToMessage,
} from './drain-messages.ts';
import type {
  Answer,
  AnswerBody,
  Goaway,
  ProtocolLimits,
  Push,
  ReceivedServerFrame,
  ServerFrame,
  Welcome,
} from './frames.ts';
import {
  changeFromMessage,
  failureFromMessage,
  failureToMessage,
  futureFromMessage,
  futureToMessage,
  isFieldSet,
  receivedNumber,
  receivedOptionalNumber,
  malformed,
  numberToSend,
  writeResultFromMessage,
  writeResultToMessage,
} from './future-messages.ts';
import type { FutureMessage } from './future-messages.ts';
import { limits } from './futures.ts';
import type { Change, Future } from './futures.ts';
import { streamPacketFromMessage } from './stream-messages.ts';
import type { messages } from './messages.ts';
import { isRequestId, quotedForError } from './request-checks.ts';
import { waitsPageFromMessage, waitsPageToMessage } from './wait-messages.ts';

export type ServerFrameMessage = messages.agent.ServerFrame.$Properties;
export type AnswerMessage = messages.agent.Answer.$Properties;
type PushMessage = messages.agent.Push.$Properties;
export type GoawayMessage = messages.agent.Goaway.$Properties;
type WelcomeMessage = messages.agent.Welcome.$Properties;
type LimitsMessage = messages.agent.Limits.$Properties;

// ---- to messages ----

export function assertNotEmpty(frame: ServerFrame): void {
  const { welcome, answers, pushes, goaway, revision, authExpiring } = frame;
  const hasContent =
    welcome !== undefined ||
    answers.length > 0 ||
    pushes.length > 0 ||
    goaway !== undefined ||
    revision !== undefined ||
    authExpiring !== undefined ||
    (frame.endpoints?.length ?? 0) > 0 ||
    (frame.streams?.length ?? 0) > 0;
  assert(hasContent, 'The server tried to send a frame that is empty');
}

export function requestIdToSend(id: number): number {
  if (!isRequestId(id))
    assert.fail(`A frame to be sent names the request ${id}: ids are whole numbers, 1..2^53-1`);
  return id;
}

export function goawayToMessage(goaway: NonNullable<ServerFrame['goaway']>): GoawayMessage {
  const { graceMs, reason, endpoints = [], here } = goaway;
  return {
    graceMs: numberToSend(graceMs),
    reason,
    ...(endpoints.length > 0 && { endpoints: [...endpoints] }),
    ...(here && { here }),
  };
}

export function welcomeToMessage(welcome: Welcome): WelcomeMessage {
  const { clusterId, epoch, revision, serverId, serverName, principal, endpoints, level, variables } =
    welcome;
  const serverLimits = welcome.limits;
  return {
    clusterId,
    epoch: numberToSend(epoch),
    revision: numberToSend(revision),
    serverId: numberToSend(serverId),
    serverName,
    principal,
    limits: {
      frameBytesMax: numberToSend(serverLimits.frameBytesMax),
      valueBytesMax: numberToSend(serverLimits.valueBytesMax),
      requestsInFlightMax: numberToSend(serverLimits.requestsInFlightMax),
      subscriptionsMax: numberToSend(serverLimits.subscriptionsMax),
      operationsPerWriteMax: numberToSend(serverLimits.operationsPerWriteMax),
    },
    endpoints: [...endpoints],
    ...(welcome.foundingId !== undefined && { foundingId: welcome.foundingId }),
    ...(level !== undefined && { level: numberToSend(level) }),
    ...(variables !== undefined && {
      variables: Object.entries(variables).map(([name, value]) => ({ name, value })),
    }),
  };
}

export function answerToMessage({ id, body }: Answer): AnswerMessage {
  const message: AnswerMessage = { id: requestIdToSend(id) };
  switch (body.kind) {
    case 'failed':
      message.error = failureToMessage(body.failure);
      break;
    case 'session_opened':
      message.sessionOpened = {};
      break;
    case 'session_closed':
      message.sessionClosed = {};
      break;
    case 'cancelled':
      message.cancelled = {};
      break;
    case 'authenticated':
      message.authenticated = { expiresInMs: numberToSend(body.expiresInMs) };
      break;
    case 'written':
      message.write = writeResultToMessage(body.result);
      break;
    case 'got':
      message.get = { revision: numberToSend(body.revision) };
      if (body.future !== undefined) message.get.future = futureToMessage(body.future);
      break;
    case 'listed':
      message.list = {
        revision: numberToSend(body.revision),
        futures: body.futures.map(futureToMessage),
        next: body.next ?? '',
      };
      break;
    case 'awaited':
      message.await = {
        alternative: numberToSend(body.alternative),
        futures: body.futures.map(futureToMessage),
      };
      break;
    case 'waits':
      message.waits = waitsPageToMessage(body.page);
      break;
    case 'clock':
      message.clock = {
        clusterTimeMs: numberToSend(body.clusterTimeMs),
        ...(body.restoreFloor !== undefined && { restoreFloor: numberToSend(body.restoreFloor) }),
        ...(body.revision !== undefined && { revision: numberToSend(body.revision) }),
        ...(body.sessionConnected !== undefined && { sessionConnected: body.sessionConnected }),
      };
      break;
    case 'subscribed':
      message.subscribed = { position: positionToMessage(body.position), reset: body.reset };
      if (body.visibility !== undefined) message.subscribed.visibility = body.visibility;
      break;
    case 'status':
      message.status = statusToMessage(body.status);
      break;
    case 'members':
      message.memberList = memberListToMessage(body.list);
      break;
    case 'member_changed':
      message.memberChanged = { member: numberToSend(body.member) };
      break;
    case 'leader_transferred':
      message.leaderTransferred = { member: numberToSend(body.member) };
      break;
    case 'drained':
      message.drainServer = drainStatusToMessage(body.standing);
      break;
    case 'rebalanced':
      message.rebalance = rebalancedToMessage(body.rebalanced);
      break;
    case 'snapshot_part':
      message.snapshotPart = snapshotPartToMessage(body.part);
      break;
    case 'access_changed':
      message.aclChanged = { revision: numberToSend(body.revision), unchanged: body.unchanged };
      break;
    case 'access':
      message.aclState = accessToMessage(body.access);
      break;
    default:
      body satisfies never;
  }
  return message;
}

// ---- from messages ----

type Writable<T> = { -readonly [Key in keyof T]: T[Key] };

/** Throws PROTOCOL_ERROR for everything that a server of this version would not send. */
export function serverFrameFromMessage(message: ServerFrameMessage): ReceivedServerFrame {
  const answers = (message.answers ?? []).map(answerFromMessage);
  const pushes = (message.pushes ?? []).flatMap(pushesFromMessage);
  const revision = receivedOptionalNumber(message.revision, 'revision');
  const { welcome, goaway, authExpiring } = message;
  const streams = (message.streams ?? []).map(streamPacketFromMessage);
  const endpoints = message.endpoints ?? [];
  const hasContent =
    streams.length > 0 ||
    endpoints.length > 0 ||
    isFieldSet(welcome) ||
    answers.length > 0 ||
    pushes.length > 0 ||
    isFieldSet(goaway) ||
    isFieldSet(authExpiring) ||
    revision !== undefined;
  if (!hasContent) throw malformed('the frame', 'is empty');
  const frame: Writable<ReceivedServerFrame> = { answers: checkedDistinctAnswers(answers), pushes };
  if (streams.length > 0) frame.streams = streams;
  if (endpoints.length > 0) frame.endpoints = endpoints;
  if (isFieldSet(welcome)) frame.welcome = welcomeFromMessage(welcome);
  if (isFieldSet(goaway)) frame.goaway = goawayFromMessage(goaway);
  if (revision !== undefined) frame.revision = revision;
  if (isFieldSet(authExpiring)) {
    const remainingMs = receivedNumber(authExpiring.remainingMs, 'auth_expiring.remaining_ms');
    frame.authExpiring = { remainingMs };
  }
  return frame;
}

/** Throws PROTOCOL_ERROR if the frame answers one request twice. */
export function checkedDistinctAnswers(answers: readonly Answer[]): readonly Answer[] {
  if (answers.length > 1 && new Set(answers.map(({ id }) => id)).size < answers.length)
    throw malformed('the frame', 'answers one request twice');
  return answers;
}

function receivedRequestId(value: number | null | undefined, field: string): number {
  const id = value ?? 0;
  if (!isRequestId(id)) throw malformed(field, `is ${id}: it must be the id of a request, 1..2^53-1`);
  return id;
}

function welcomeFromMessage(message: WelcomeMessage): Welcome {
  if (!isFieldSet(message.clusterId) || message.clusterId === '')
    throw malformed('welcome.cluster_id', 'is missing');
  if (!isFieldSet(message.limits)) throw malformed('welcome.limits', 'is missing');
  const level = receivedNumber(message.level, 'welcome.level');
  const variables = (message.variables ?? []).map(({ name, value }) => [name ?? '', value ?? ''] as const);
  return {
    clusterId: message.clusterId,
    epoch: receivedNumber(message.epoch, 'welcome.epoch'),
    revision: receivedNumber(message.revision, 'welcome.revision'),
    serverId: receivedNumber(message.serverId, 'welcome.server_id'),
    serverName: message.serverName ?? '',
    principal: message.principal ?? '',
    limits: limitsFromMessage(message.limits),
    endpoints: message.endpoints ?? [],
    ...(isFieldSet(message.foundingId) && message.foundingId !== '' && { foundingId: message.foundingId }),
    ...(level !== 0 && { level }),
    ...(variables.length > 0 && { variables: Object.fromEntries(variables) }),
  };
}

function goawayFromMessage({ graceMs, reason, endpoints, here }: GoawayMessage): Goaway {
  return {
    graceMs: receivedNumber(graceMs, 'goaway.grace_ms'),
    reason: reason ?? '',
    ...(isFieldSet(endpoints) && endpoints.length > 0 && { endpoints }),
    ...(here === true && { here }),
  };
}

function limitsFromMessage(message: LimitsMessage): ProtocolLimits {
  return {
    frameBytesMax: receivedNumber(message.frameBytesMax, 'welcome.limits.frame_bytes_max'),
    valueBytesMax: receivedNumber(message.valueBytesMax, 'welcome.limits.value_bytes_max'),
    requestsInFlightMax: receivedNumber(message.requestsInFlightMax, 'welcome.limits.requests_in_flight_max'),
    subscriptionsMax: receivedNumber(message.subscriptionsMax, 'welcome.limits.subscriptions_max'),
    operationsPerWriteMax: receivedNumber(
      message.operationsPerWriteMax,
      'welcome.limits.operations_per_write_max',
    ),
  };
}

function answerFromMessage(message: AnswerMessage): Answer {
  return { id: receivedRequestId(message.id, 'answer.id'), body: answerBodyFromMessage(message) };
}

/** The names of the fields in the protobuf oneof `Answer.body`. */
type BodyField = NonNullable<AnswerMessage['body']>;
type BodyReaders = {
  readonly [Field in BodyField]: (message: NonNullable<AnswerMessage[Field]>) => AnswerBody;
};

/** By the field that holds the body. The frequent ones come first, because fields are looked for in this order. */
const bodyReaders: BodyReaders = {
  write: (message) => ({ kind: 'written', result: writeResultFromMessage(message) }),
  await: (message) => {
    const futures = (message.futures ?? []).map(receivedFuture);
    if (futures.length === 0) throw malformed('answer.await.futures', 'is empty');
    return {
      kind: 'awaited',
      alternative: receivedNumber(message.alternative, 'answer.await.alternative'),
      futures,
    };
  },
  get: ({ revision, future }) => ({
    kind: 'got',
    revision: receivedNumber(revision, 'answer.get.revision'),
    future: isFieldSet(future) ? receivedFuture(future) : undefined,
  }),
  list: ({ revision, futures, next }) => ({
    kind: 'listed',
    revision: receivedNumber(revision, 'answer.list.revision'),
    futures: (futures ?? []).map(receivedFuture),
    next: !isFieldSet(next) || next === '' ? undefined : receivedKey('answer.list.next', next),
  }),
  error: (message) => ({ kind: 'failed', failure: failureFromMessage(message) }),
  subscribed: ({ position, reset, visibility }) => {
    if (!isFieldSet(position)) throw malformed('answer.subscribed.position', 'is missing');
    return {
      kind: 'subscribed',
      position: positionFromMessage(position, 'answer.subscribed.position'),
      reset: reset ?? false,
      ...(isFieldSet(visibility) && visibility !== '' && { visibility }),
    };
  },
  clock: ({ clusterTimeMs, revision, restoreFloor, sessionConnected }) => ({
    kind: 'clock',
    clusterTimeMs: receivedNumber(clusterTimeMs, 'answer.clock.cluster_time_ms'),
    ...(isFieldSet(revision) && { revision: receivedNumber(revision, 'answer.clock.revision') }),
    ...(isFieldSet(restoreFloor) && {
      restoreFloor: receivedNumber(restoreFloor, 'answer.clock.restore_floor'),
    }),
    ...(isFieldSet(sessionConnected) && { sessionConnected }),
  }),
  waits: (message) => ({ kind: 'waits', page: waitsPageFromMessage(message) }),
  status: (message) => ({ kind: 'status', status: statusFromMessage(message) }),
  sessionOpened: () => ({ kind: 'session_opened' }),
  sessionClosed: () => ({ kind: 'session_closed' }),
  cancelled: () => ({ kind: 'cancelled' }),
  authenticated: ({ expiresInMs }) => ({
    kind: 'authenticated',
    expiresInMs: receivedNumber(expiresInMs, 'answer.authenticated.expires_in_ms'),
  }),
  memberList: (message) => ({ kind: 'members', list: memberListFromMessage(message) }),
  memberChanged: ({ member }) => ({
    kind: 'member_changed',
    member: memberIdFromMessage(member, 'answer.member_changed.member'),
  }),
  leaderTransferred: ({ member }) => ({
    kind: 'leader_transferred',
    member: memberIdFromMessage(member, 'answer.leader_transferred.member'),
  }),
  drainServer: (message) => ({ kind: 'drained', standing: drainStatusFromMessage(message) }),
  rebalance: (message) => ({ kind: 'rebalanced', rebalanced: rebalancedFromMessage(message) }),
  snapshotPart: (message) => ({ kind: 'snapshot_part', part: snapshotPartFromMessage(message) }),
  aclChanged: ({ revision, unchanged }) => ({
    kind: 'access_changed',
    revision: receivedNumber(revision, 'answer.acl_changed.revision'),
    unchanged: unchanged ?? false,
  }),
  aclState: (message) => ({ kind: 'access', access: accessFromMessage(message) }),
};
const bodyFields = Object.keys(bodyReaders) as readonly BodyField[];

function answerBodyFromMessage(message: AnswerMessage): AnswerBody {
  for (const field of bodyFields) {
    const body = readBody(field, message[field]);
    if (body !== undefined) return body;
  }
  throw malformed('answer', 'has no body that this version knows');
}

function readBody<Field extends BodyField>(field: Field, body: AnswerMessage[Field]): AnswerBody | undefined {
  return isFieldSet(body) ? bodyReaders[field](body) : undefined;
}

function receivedKey(field: string, key: string): string {
  const problem = keyProblem(key);
  if (problem !== undefined) throw malformed(`${field} ${quotedForError(key)}`, problem);
  return key;
}

function receivedFuture(message: FutureMessage): Future {
  return checkedFuture(futureFromMessage(message));
}

/** Throws PROTOCOL_ERROR if the future's fields contradict its state. */
export function checkedFuture(future: Future): Future {
  receivedKey('a future with the key', future.key);
  const { key, state, value, rejection, generation } = future;
  if (generation === 0) throw malformed(`the future ${key}`, 'has no generation');
  if (value !== undefined && state !== 'resolved')
    throw malformed(`the future ${key}`, `is ${state} but has a value`);
  if (value !== undefined && value.length > limits.valueBytesMax) {
    throw malformed(
      `the future ${key}`,
      `has a value of ${value.length} bytes: at most ${limits.valueBytesMax} are allowed`,
    );
  }
  if (state === 'rejected' && rejection === undefined)
    throw malformed(`the future ${key}`, 'is rejected without a rejection');
  if (state !== 'rejected' && rejection !== undefined)
    throw malformed(`the future ${key}`, `is ${state} with a rejection`);
  return future;
}

/** Returns a push for the message's `subscription`, and a copy for each further subscription that it lists in `also`. */
function pushesFromMessage(message: PushMessage): Push[] {
  const catchingUpTo = receivedNumber(message.catchingUpTo, 'push.catching_up_to');
  const push: Push = {
    subscription: receivedRequestId(message.subscription, 'push.subscription'),
    changes: (message.changes ?? []).map(receivedChange),
    revision: receivedNumber(message.revision, 'push.revision'),
    caughtUp: message.caughtUp ?? false,
    ...(catchingUpTo > 0 && { catchingUpTo }),
  };
  const first = isFieldSet(message.ended) ? { ...push, ended: failureFromMessage(message.ended) } : push;
  const others = (message.also ?? []).map((id) => ({
    ...first,
    subscription: receivedRequestId(id, 'push.also'),
  }));
  return [first, ...others];
}

function receivedChange(message: messages.agent.Change.$Properties): Change {
  const change = changeFromMessage(message);
  if (change.kind === 'future') checkedFuture(change.future);
  else receivedKey('a deletion of', change.key);
  return change;
}
