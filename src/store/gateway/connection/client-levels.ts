/**
 * Adapts messages to older clients: a client closes the connection if it gets a field that it does not know.
 *
 * A level is the version of the protocol that a client understands (see protocol/levels.ts). A goaway asks a client to reconnect.
 */
import {
  catchingUpLevel,
  clockRevisionLevel,
  restoreFloorLevel,
  type AnswerBody,
  type Future,
  type Goaway,
  type SharedPush,
} from '../../../protocol/index.ts';

/** The first level whose clients know `draining` of members, and `endpoints` in goaway. */
export const firstLevelWithDraining = 2;

/** The first level whose clients know `here` in goaway: they may come back to the same server. */
const firstLevelWithReconnectHere = 3;

/** The first level whose clients accept one push for several subscriptions. */
export const firstLevelWithSharedPushes = 4;

/** The first level that receives the server's own level, the time at which a producer disconnected, and warnings. */
export const firstLevelWithServerLevel = 5;

/** The first level that receives the variables of its identity. */
export const firstLevelWithVariables = 6;

/** The first level that receives the times of the servers' backups. */
const firstLevelWithBackups = 8;

/** The first level that receives a server's policy file. */
const firstLevelWithPolicyFile = 11;

/** The first level whose snapshots record a wrong cluster time. */
const firstLevelWithTimeAhead = 14;

/** The first level whose clients reload a subscription when its visibility changes. */
export const firstLevelWithVisibility = 14;

/** The first level that receives the servers' addresses again when the members change. */
export const firstLevelWithEndpointUpdates = 15;

/** The push without fields that a client of this level does not know. */
export const pushForLevel = (push: SharedPush, level: number): SharedPush => {
  if (push.catchingUpTo === undefined || level >= catchingUpLevel) return push;
  const { catchingUpTo: _target, ...rest } = push;
  return rest;
};

/** The answer without fields that a client of this level does not know. */
export const answerForLevel = (body: AnswerBody, level: number): AnswerBody => {
  let answer = body;
  if (level < restoreFloorLevel) answer = withoutRestoreFloor(answer);
  if (level < firstLevelWithTimeAhead) answer = withoutTimeAhead(answer);
  if (level < clockRevisionLevel && answer.kind === 'clock')
    answer = { kind: 'clock', clusterTimeMs: answer.clusterTimeMs };
  if (level < firstLevelWithPolicyFile) answer = withoutPolicyFile(answer);
  if (level < firstLevelWithBackups) answer = withoutBackups(answer);
  if (level < firstLevelWithServerLevel) answer = withoutWarnings(withoutProducerTimes(answer));
  if (level < firstLevelWithDraining) answer = withoutDraining(answer);
  return answer;
};

const withoutRestoreFloor = (body: AnswerBody): AnswerBody => {
  if (body.kind !== 'clock') return body;
  const { restoreFloor: _floor, ...rest } = body;
  return rest;
};

const withoutTimeAhead = (body: AnswerBody): AnswerBody => {
  if (body.kind !== 'snapshot_part') return body;
  const { timeAheadMs: _ahead, ...part } = body.part;
  return { ...body, part };
};

const withoutPolicyFile = (body: AnswerBody): AnswerBody => {
  if (body.kind !== 'access') return body;
  const { fileDocument: _file, ...access } = body.access;
  return { ...body, access };
};

const withoutBackups = (body: AnswerBody): AnswerBody => {
  if (body.kind !== 'status') return body;
  const members = body.status.members.map(({ backupAtMs: _backup, ...member }) => member);
  return { ...body, status: { ...body.status, members } };
};

const withoutWarnings = (body: AnswerBody): AnswerBody => {
  if (body.kind !== 'status') return body;
  const members = body.status.members.map(({ warnings: _warnings, ...member }) => member);
  return { ...body, status: { ...body.status, members } };
};

const withoutProducerTimes = (body: AnswerBody): AnswerBody => {
  if (body.kind === 'listed') return { ...body, futures: body.futures.map(futureWithoutProducerTimes) };
  if (body.kind !== 'got' || body.future?.producerLostAtMs === undefined) return body;
  return { ...body, future: futureWithoutProducerTimes(body.future) };
};

const futureWithoutProducerTimes = (future: Future): Future => {
  if (future.producerLostAtMs === undefined) return future;
  const { producerGoneSinceMs: _since, producerLostAtMs: _lost, ...rest } = future;
  return rest;
};

const withoutDraining = (body: AnswerBody): AnswerBody => {
  switch (body.kind) {
    case 'status': {
      const { status } = body;
      return { ...body, status: { ...status, members: status.members.map(memberWithoutDraining) } };
    }
    case 'members':
      return { ...body, list: { ...body.list, members: body.list.members.map(memberWithoutDraining) } };
    default:
      return body;
  }
};

const memberWithoutDraining = <T extends { readonly draining?: true }>({ draining: _draining, ...rest }: T) =>
  rest;

/** Adds the hints about where to reconnect that a client of this level understands. */
export const goawayForLevel = (
  plain: Goaway,
  { endpoints = [], here }: Pick<Goaway, 'endpoints' | 'here'>,
  level: number,
): Goaway => {
  let goaway = plain;
  if (endpoints.length > 0 && level >= firstLevelWithDraining) goaway = { ...goaway, endpoints };
  if (here && level >= firstLevelWithReconnectHere) goaway = { ...goaway, here };
  return goaway;
};
