/**
 * Estimates the encoded size of an answer, so that frames can be filled without encoding anything twice. The estimate
 * is never too small for protobuf. JSON may be a third larger, because of base64.
 */
import type {
  AnswerBody,
  Future,
  OfFixedSize,
  OpenAwait,
  RevocationRecord,
} from '../../../protocol/index.ts';

/** Tags, lengths and numbers: ten bytes for each of a message's few fields. */
const messageBytes = 96;

/** A UTF-16 unit takes at most this many bytes in UTF-8. */
const bytesPerCharacter = 3;

// Upper bounds for one element of an answer.
const writeResultBytes = 40;
const listCursorBytes = 512;
const unresponsiveServerBytes = 512;
const memberBytes = 1024;
const rebalancedServerBytes = 256;
const alternativeOverheadBytes = 16;
const keyOverheadBytes = 8;

export const answerBytes = (body: AnswerBody): number => {
  switch (body.kind) {
    case 'failed':
      return messageBytes + body.failure.message.length * bytesPerCharacter;
    case 'written':
      return messageBytes + body.result.results.length * writeResultBytes;
    case 'got':
      return messageBytes + (body.future === undefined ? 0 : futureBytes(body.future));
    case 'listed':
      return messageBytes + listCursorBytes + futuresBytes(body.futures);
    case 'awaited':
      return messageBytes + futuresBytes(body.futures);
    case 'waits':
      return (
        messageBytes + body.page.silent.length * unresponsiveServerBytes + openAwaitsBytes(body.page.awaits)
      );
    case 'subscribed':
      return messageBytes + body.position.clusterId.length + (body.visibility?.length ?? 0);
    case 'status':
      return messageBytes + body.status.members.length * memberBytes;
    case 'members':
      return messageBytes + body.list.members.length * memberBytes;
    case 'drained':
      return messageBytes;
    case 'rebalanced':
      return messageBytes + body.rebalanced.servers.length * rebalancedServerBytes;
    case 'snapshot_part':
      return 2 * messageBytes + body.part.clusterId.length + body.part.records.length;
    case 'access':
      return (
        messageBytes +
        body.access.document.length +
        (body.access.fileDocument?.length ?? 0) +
        revocationsBytes(body.access.revocations)
      );
    default:
      body satisfies OfFixedSize<AnswerBody>;
      return messageBytes;
  }
};

const revocationsBytes = (revocations: readonly RevocationRecord[]): number =>
  revocations.reduce((sum, { revocation }) => sum + messageBytes + JSON.stringify(revocation).length, 0);

const openAwaitsBytes = (awaits: readonly OpenAwait[]): number => {
  let sum = 0;
  for (const { server, principal, clientName, pattern = '', alternatives } of awaits) {
    sum += messageBytes + server.length + principal.length + clientName.length + pattern.length;
    for (const { keys } of alternatives) {
      sum += alternativeOverheadBytes;
      for (const key of keys) sum += keyOverheadBytes + key.length;
    }
  }
  return sum;
};

const futuresBytes = (futures: readonly Future[]): number => {
  let sum = 0;
  for (const future of futures) sum += futureBytes(future);
  return sum;
};

const futureBytes = (future: Future): number => {
  const { value, rejection } = future;
  const text = future.key.length + future.contentType.length + future.producer.length;
  // Only the message may hold more than ASCII.
  const rejectionBytes =
    rejection === undefined ? 0 : rejection.code.length + rejection.message.length * bytesPerCharacter;
  return messageBytes + text + (value?.length ?? 0) + rejectionBytes;
};
