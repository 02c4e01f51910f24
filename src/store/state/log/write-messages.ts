/** Translates `write` commands to and from the generated messages. Plain writes take the fast path in write-codec.ts instead. */
import {
  failureFromMessage,
  failureToMessage,
  numberToSend,
  operationFromMessage,
  operationToMessage,
  receivedNumber,
  type messages,
} from '../../../protocol/index.ts';
import { isGiven } from '../assert.ts';
import { sessionFromBytes, sessionToBytes } from '../bytes.ts';
import type { CommandOf, Quotas, WriteLimits } from '../types.ts';

type Write = CommandOf<'write'>;
type WriteMessage = messages.log.SessionWrite.$Properties;
type GuardedMessage = messages.log.GuardedWrite.$Properties;
type QuotasMessage = messages.log.Quotas.$Properties;

const quotaNames = ['pending', 'keys', 'storedBytes'] as const;

export const writeToMessage = (
  command: Write,
): { write: WriteMessage } | { guardedWrite: GuardedMessage } | { revisedWrite: GuardedMessage } => {
  const { authorship, events, limits, refusal, isRevised, byServer } = command;
  const write = {
    sessionId: sessionToBytes(command.session),
    principal: command.principal,
    sequence: numberToSend(command.sequence),
    answeredBelow: numberToSend(command.answeredBelow),
    operations: command.operations.map(operationToMessage),
    ...(authorship && { authorship: { ...authorship, keys: [...authorship.keys] } }),
    ...(events && { events: { lastNumber: numberToSend(events.lastNumber), notes: [...events.notes] } }),
  };
  if ((limits ?? refusal ?? isRevised) === undefined) return { write };
  const guarded = {
    write,
    ...(limits?.storeBytes !== undefined && { storeBytes: numberToSend(limits.storeBytes) }),
    ...(limits?.quotas && { quotas: quotasToMessage(limits.quotas) }),
    ...(refusal && { refusal: failureToMessage(refusal) }),
  };
  return isRevised
    ? { revisedWrite: { ...guarded, ...(byServer && { byServer }) } }
    : { guardedWrite: guarded };
};

const quotasToMessage = (quotas: Quotas): QuotasMessage => {
  const message: QuotasMessage = {};
  for (const name of quotaNames) if (quotas[name] < Infinity) message[name] = numberToSend(quotas[name]);
  return message;
};

export const writeFromMessage = (write: WriteMessage): Write => ({
  kind: 'write',
  session: sessionFromBytes(write.sessionId, 'write.session_id'),
  principal: write.principal ?? '',
  sequence: receivedNumber(write.sequence, 'write.sequence'),
  answeredBelow: receivedNumber(write.answeredBelow, 'write.answered_below'),
  operations: (write.operations ?? []).map(operationFromMessage),
  ...(isGiven(write.authorship) && {
    authorship: { author: write.authorship.author ?? '', keys: write.authorship.keys ?? [] },
  }),
  ...(isGiven(write.events) && {
    events: {
      lastNumber: receivedNumber(write.events.lastNumber, 'write.events.last_number'),
      notes: (write.events.notes ?? []).map(({ operation, fields }) => ({
        operation: operation ?? 0,
        fields: fields ?? '',
      })),
    },
  }),
});

export const guardedWriteFromMessage = ({ write, storeBytes, quotas, refusal }: GuardedMessage): Write => {
  const limits: WriteLimits = {
    ...(isGiven(storeBytes) && { storeBytes: receivedNumber(storeBytes, 'guarded_write.store_bytes') }),
    ...(isGiven(quotas) && { quotas: quotasFromMessage(quotas) }),
  };
  return {
    ...writeFromMessage(write ?? {}),
    ...((isGiven(storeBytes) || isGiven(quotas)) && { limits }),
    ...(isGiven(refusal) && { refusal: failureFromMessage(refusal) }),
  };
};

export const revisedWriteFromMessage = (message: GuardedMessage): Write => ({
  ...guardedWriteFromMessage(message),
  isRevised: true,
  ...(message.byServer === true && { byServer: true }),
});

const quotasFromMessage = (message: QuotasMessage): Quotas => {
  const quotas = { pending: Infinity, keys: Infinity, storedBytes: Infinity };
  for (const name of quotaNames)
    if (isGiven(message[name])) quotas[name] = receivedNumber(message[name], `guarded_write.quotas.${name}`);
  return quotas;
};
