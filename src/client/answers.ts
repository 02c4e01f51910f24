/** Extracts the result from each kind of answer, and throws if the kind is unexpected. For awaits, see awaits.ts. */
import type {
  AnswerBody,
  AccessState,
  ClusterStatus,
  DrainStanding,
  Future,
  MemberList,
  OperationResult,
  Rebalanced,
  WaitsPage,
  WriteResult,
} from '../protocol/index.ts';
import type { ListPage, AccessChange } from './options.ts';
import { unexpectedAnswer } from './requests.ts';

export function toFuture(body: AnswerBody): Future | undefined {
  if (body.kind !== 'got') throw unexpectedAnswer(body, 'got');
  return body.future;
}

export function toListPage(body: AnswerBody): ListPage {
  if (body.kind !== 'listed') throw unexpectedAnswer(body, 'listed');
  return { futures: body.futures, next: body.next, revision: body.revision };
}

export function toWriteResult(body: AnswerBody): WriteResult {
  if (body.kind !== 'written') throw unexpectedAnswer(body, 'written');
  return body.result;
}

export function toOperationResult(body: AnswerBody): OperationResult {
  const [result] = toWriteResult(body).results;
  if (result === undefined) throw unexpectedAnswer(body, 'one result');
  return result;
}

export function toRestoreFloor(body: AnswerBody): number {
  if (body.kind !== 'clock') throw unexpectedAnswer(body, 'clock');
  return body.restoreFloor ?? 0;
}

export function toSessionConnected(body: AnswerBody): boolean | undefined {
  if (body.kind !== 'clock') throw unexpectedAnswer(body, 'clock');
  return body.sessionConnected;
}

export function toClusterTime(body: AnswerBody): number {
  if (body.kind !== 'clock') throw unexpectedAnswer(body, 'clock');
  return body.clusterTimeMs;
}

export function toStatus(body: AnswerBody): ClusterStatus {
  if (body.kind !== 'status') throw unexpectedAnswer(body, 'status');
  return body.status;
}

export function toMemberList(body: AnswerBody): MemberList {
  if (body.kind !== 'members') throw unexpectedAnswer(body, 'members');
  return body.list;
}

/** The policies and revocations. */
export function toAccessState(body: AnswerBody): AccessState {
  if (body.kind !== 'access') throw unexpectedAnswer(body, 'access');
  return body.access;
}

export function toAccessChange(body: AnswerBody): AccessChange {
  if (body.kind !== 'access_changed') throw unexpectedAnswer(body, 'access_changed');
  return { revision: body.revision, unchanged: body.unchanged };
}

/** The id of the server that was added, promoted or removed. */
export function toChangedMember(body: AnswerBody): number {
  if (body.kind !== 'member_changed') throw unexpectedAnswer(body, 'member_changed');
  return body.member;
}

/** Whether the server is draining (sending its agents to other servers), and how many agents it has. */
export function toDrainStatus(body: AnswerBody): DrainStanding {
  if (body.kind !== 'drained') throw unexpectedAnswer(body, 'drained');
  return body.standing;
}

/** How many agents each server asks to move to another one. */
export function toRebalanced(body: AnswerBody): Rebalanced {
  if (body.kind !== 'rebalanced') throw unexpectedAnswer(body, 'rebalanced');
  return body.rebalanced;
}

export function toNewLeader(body: AnswerBody): number {
  if (body.kind !== 'leader_transferred') throw unexpectedAnswer(body, 'leader_transferred');
  return body.member;
}

/** One page of the cluster's unanswered awaits. */
export function toWaitsPage(body: AnswerBody): WaitsPage {
  if (body.kind !== 'waits') throw unexpectedAnswer(body, 'waits');
  return body.page;
}
