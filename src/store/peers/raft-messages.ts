/** Converts Raft's messages (`Message`) to protobuf and back. Decoding throws a RangeError for anything that Raft could not have sent. */
import type { messages } from '../../protocol/index.ts';
import { asLogIndex, asMemberId, asTerm } from '../raft/index.ts';
import type { Entry, MemberId, EntryKind, Message, MessageBody } from '../raft/index.ts';
import { snapshotPointFromMessage, snapshotPointToMessage } from '../disk/index.ts';

type RaftProperties = messages.peer.RaftMessage.$Properties;
type DecodedProtobuf = messages.peer.RaftMessage;

/** Returns the value if it is a non-negative safe integer, and throws a RangeError otherwise. */
export const asWhole = (value: number): number => {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new RangeError(`${value} is not a whole number below 2^53`);
  return value;
};

const entryKindNumbers = { empty: 1, commands: 2, configuration: 3 } as const satisfies Record<
  EntryKind,
  number
>;
const entryKindsByNumber: readonly (EntryKind | undefined)[] = [
  undefined,
  'empty',
  'commands',
  'configuration',
];

const bodyToProtobuf = (message: Message): RaftProperties => {
  switch (message.kind) {
    case 'pre_vote_request': {
      const { campaignTerm, lastIndex, lastTerm } = message;
      return { preVoteRequest: { campaignTerm, lastIndex, lastTerm } };
    }
    case 'pre_vote_response':
      return { preVoteResponse: { campaignTerm: message.campaignTerm, granted: message.granted } };
    case 'vote_request': {
      const { lastIndex, lastTerm, transfer } = message;
      return { voteRequest: { lastIndex, lastTerm, transfer } };
    }
    case 'vote_response':
      return { voteResponse: { granted: message.granted } };
    case 'append_request': {
      const { previousIndex, previousTerm, commit } = message;
      const entries = message.entries.map(({ term, kind, payload }) => ({
        term,
        kind: entryKindNumbers[kind],
        payload,
      }));
      const appendRequest = { previousIndex, previousTerm, commit, entries };
      if (message.founders === undefined) return { appendRequest };
      return { appendRequest: { ...appendRequest, founders: { ids: [...message.founders] } } };
    }
    case 'append_response': {
      const { outcome } = message;
      if (outcome.accepted) return { appendResponse: { accepted: true, matchIndex: outcome.matchIndex } };
      const { rejectedIndex, hintIndex, hintTerm } = outcome;
      return { appendResponse: { accepted: false, rejectedIndex, hintIndex, hintTerm } };
    }
    case 'heartbeat_request':
      return {
        heartbeatRequest: {
          commit: message.commit,
          readRound: asWhole(message.readRound),
          settledTo: message.settledTo,
          ...(message.needsNoAnswer && { needsNoAnswer: true }),
        },
      };
    case 'heartbeat_response':
      return { heartbeatResponse: { readRound: asWhole(message.readRound) } };
    case 'install_snapshot':
      return { installSnapshot: { snapshot: snapshotPointToMessage(message.snapshot) } };
    case 'read_request':
      return { readRequest: { context: asWhole(message.context) } };
    case 'read_response': {
      const { context, index } = message;
      return { readResponse: { context: asWhole(context), index: index ?? 0, refused: index === undefined } };
    }
    case 'timeout_now':
      return { timeoutNow: {} };
    default: {
      const unknown: never = message;
      throw new TypeError(`unknown message ${JSON.stringify(unknown)}`);
    }
  }
};

export const raftToProtobuf = (message: Message): RaftProperties => {
  const properties = bodyToProtobuf(message);
  properties.from = message.from;
  properties.to = message.to;
  properties.term = message.term;
  return properties;
};

/** Far more than a cluster has. */
const memberIdsMax = 100;

export const memberIdsOf = ({ ids }: messages.peer.MemberIds.$Properties): readonly MemberId[] => {
  const members = (ids ?? []).map(asMemberId);
  if (members.length > memberIdsMax || members.some((id, at) => id <= (members[at - 1] ?? 0)))
    throw new RangeError(`a list must have at most ${memberIdsMax} member ids, in ascending order`);
  return members;
};

const appendRequestOf = (body: messages.peer.AppendRequest): MessageBody => {
  const previousIndex = asLogIndex(body.previousIndex);
  const received = body.entries;
  // Throws if the last entry's index is out of range.
  asLogIndex(previousIndex + received.length);
  const entries = received.map(({ term, kind: kindNumber, payload }, offset): Entry => {
    const kind = entryKindsByNumber[kindNumber];
    if (kind === undefined) throw new RangeError(`an entry has the unknown kind ${kindNumber}`);
    return {
      term: asTerm(term),
      index: asLogIndex(previousIndex + 1 + offset),
      kind,
      payload,
    };
  });
  return {
    kind: 'append_request',
    previousIndex,
    previousTerm: asTerm(body.previousTerm),
    commit: asLogIndex(body.commit),
    entries,
    ...(body.founders && { founders: memberIdsOf(body.founders) }),
  };
};

const appendResponseOf = (body: messages.peer.AppendResponse): MessageBody => {
  const matchIndex = asLogIndex(body.matchIndex);
  const rejectedIndex = asLogIndex(body.rejectedIndex);
  const hintIndex = asLogIndex(body.hintIndex);
  const hintTerm = asTerm(body.hintTerm);
  // The fields of the other outcome must be unset, which protobuf decodes as 0.
  if (body.accepted) {
    if (rejectedIndex !== 0 || hintIndex !== 0 || hintTerm !== 0)
      throw new RangeError('an append is both accepted and rejected');
    return { kind: 'append_response', outcome: { accepted: true, matchIndex } };
  }
  if (matchIndex !== 0) throw new RangeError('an append is both rejected and accepted');
  return { kind: 'append_response', outcome: { accepted: false, rejectedIndex, hintIndex, hintTerm } };
};

const voteBodyOf = (message: DecodedProtobuf): MessageBody | undefined => {
  const { preVoteRequest, preVoteResponse, voteRequest, voteResponse } = message;
  if (preVoteRequest) {
    return {
      kind: 'pre_vote_request',
      campaignTerm: asTerm(preVoteRequest.campaignTerm),
      lastIndex: asLogIndex(preVoteRequest.lastIndex),
      lastTerm: asTerm(preVoteRequest.lastTerm),
    };
  }
  if (preVoteResponse) {
    const { campaignTerm, granted } = preVoteResponse;
    return { kind: 'pre_vote_response', campaignTerm: asTerm(campaignTerm), granted };
  }
  if (voteRequest) {
    return {
      kind: 'vote_request',
      lastIndex: asLogIndex(voteRequest.lastIndex),
      lastTerm: asTerm(voteRequest.lastTerm),
      transfer: voteRequest.transfer,
    };
  }
  return voteResponse ? { kind: 'vote_response', granted: voteResponse.granted } : undefined;
};

const otherBodyOf = (message: DecodedProtobuf): MessageBody | undefined => {
  const { heartbeatRequest, heartbeatResponse, installSnapshot, readRequest, readResponse, timeoutNow } =
    message;
  if (heartbeatRequest) {
    const { commit, readRound, settledTo, needsNoAnswer } = heartbeatRequest;
    return {
      kind: 'heartbeat_request',
      commit: asLogIndex(commit),
      readRound: asWhole(readRound),
      settledTo: asLogIndex(settledTo),
      needsNoAnswer,
    };
  }
  if (heartbeatResponse) {
    return { kind: 'heartbeat_response', readRound: asWhole(heartbeatResponse.readRound) };
  }
  if (installSnapshot) {
    return { kind: 'install_snapshot', snapshot: snapshotPointFromMessage(installSnapshot.snapshot) };
  }
  if (readRequest) return { kind: 'read_request', context: asWhole(readRequest.context) };
  if (readResponse) {
    const index = asLogIndex(readResponse.index);
    const { refused } = readResponse;
    if (refused && index !== 0) throw new RangeError('a read is both refused and answered');
    return {
      kind: 'read_response',
      context: asWhole(readResponse.context),
      index: refused ? undefined : index,
    };
  }
  return timeoutNow ? { kind: 'timeout_now' } : undefined;
};

const bodyFromProtobuf = (message: DecodedProtobuf): MessageBody | undefined => {
  if (message.appendRequest) return appendRequestOf(message.appendRequest);
  if (message.appendResponse) return appendResponseOf(message.appendResponse);
  return voteBodyOf(message) ?? otherBodyOf(message);
};

export const raftFromProtobuf = (message: DecodedProtobuf): Message => {
  const body = bodyFromProtobuf(message);
  if (body === undefined) throw new RangeError('a message has no body');
  return {
    from: asMemberId(message.from),
    to: asMemberId(message.to),
    term: asTerm(message.term),
    ...body,
  };
};
