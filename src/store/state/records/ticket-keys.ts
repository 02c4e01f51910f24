/**
 * The keys with which all servers encrypt TLS session tickets of agents, so that an agent can resume its TLS session at
 * any server. They are secret: whoever has them can read the tickets and take over the sessions.
 *
 * A cluster's first keys also give it its founding id. The first leader draws them at random, so the id needs no command of its own.
 */
import { createHash } from 'node:crypto';
import { encodeMessage, receivedNumber, messages, numberToSend } from '../../../protocol/index.ts';
import { SingleRecord } from './single-record.ts';
import { checkRecord } from './state-table.ts';

export interface TicketKeys {
  /** 1, 2, 3, … */
  readonly number: number;
  /** 48 random bytes. */
  readonly keys: Uint8Array;
  /** Cluster time when the keys were set. */
  readonly madeAtMs: number;
  /** Undefined if later keys were stored without it. */
  readonly foundingId: string | undefined;
}

const foundingIdOf = (firstKeys: Uint8Array): string =>
  createHash('sha256').update('futurestore founding').update(firstKeys).digest('hex').slice(0, 16);

export const ticketKeyBytes = 48;

export class TicketKeyTable extends SingleRecord<TicketKeys> {
  constructor() {
    super({
      recordKey: 'ticket_keys',
      encode: ({ number, keys, madeAtMs, foundingId }) =>
        encodeMessage(messages.log.TicketKeysRecord, {
          number: numberToSend(number),
          keys,
          madeAtMs: numberToSend(madeAtMs),
          ...(number > 1 && foundingId !== undefined && { foundingId }),
        }),
      decode: (value, recordKey) => {
        const message = messages.log.TicketKeysRecord.decode(value);
        const keys = new Uint8Array(message.keys);
        const number = receivedNumber(message.number, 'number');
        checkRecord(recordKey, number > 0 && keys.length === ticketKeyBytes, 'has no usable keys');
        const foundingId = number === 1 ? foundingIdOf(keys) : message.foundingId || undefined;
        return { number, keys, madeAtMs: receivedNumber(message.madeAtMs, 'made_at_ms'), foundingId };
      },
    });
  }

  /** Ignored unless `number` follows the present one: two leaders may both have proposed new keys. */
  replace(number: number, keys: Uint8Array, nowMs: number): void {
    if (number !== (this.current?.number ?? 0) + 1 || keys.length !== ticketKeyBytes) return;
    const foundingId = number === 1 ? foundingIdOf(keys) : this.current?.foundingId;
    this.set({ number, keys, madeAtMs: nowMs, foundingId });
  }
}
