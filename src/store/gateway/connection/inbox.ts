/** Turns the WebSocket messages of one agent into frames. */
import type { RawData } from 'ws';
import { FuturestoreError } from '../../../protocol/index.ts';
import type { FrameCodec, ReceivedClientFrame } from '../../../protocol/index.ts';
import type { FlowControl } from './flow-control.ts';
import type { Greeting } from './greeting.ts';

interface InboxParts {
  readonly codec: FrameCodec;
  readonly greeting: Greeting;
  readonly flow: FlowControl;
  readonly owner: { violated(problem: string): void };
}

export class Inbox {
  readonly #codec: FrameCodec;
  readonly #greeting: Greeting;
  readonly #flow: FlowControl;
  readonly #owner: InboxParts['owner'];

  constructor({ codec, greeting, flow, owner }: InboxParts) {
    this.#codec = codec;
    this.#greeting = greeting;
    this.#flow = flow;
    this.#owner = owner;
  }

  /** Returns the frame to handle. Undefined if the message has ended the connection, or the greeting has taken it. */
  read(data: RawData, isBinary: boolean): ReceivedClientFrame | undefined {
    const bytes = asBuffer(data);
    this.#flow.received(bytes.length);
    if (isBinary !== this.#codec.binary) {
      const expectedType = this.#codec.binary ? 'binary' : 'text';
      this.#owner.violated(`${this.#codec.subprotocol} allows only ${expectedType} messages`);
      return undefined;
    }
    if (!this.#greeting.checkSize(bytes.length)) return undefined;
    const frame = this.#decode(bytes);
    return frame !== undefined && this.#greeting.acceptFrame(frame) ? frame : undefined;
  }

  #decode(bytes: Buffer): ReceivedClientFrame | undefined {
    try {
      return this.#codec.decodeClientFrame(bytes);
    } catch (error) {
      if (!(error instanceof FuturestoreError)) throw error;
      this.#owner.violated(error.message);
      return undefined;
    }
  }
}

const asBuffer = (data: RawData): Buffer => {
  if (Buffer.isBuffer(data)) return data;
  return Array.isArray(data) ? Buffer.concat(data) : Buffer.from(data);
};
