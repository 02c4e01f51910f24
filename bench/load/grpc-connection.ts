/**
 * The part of HTTP/2 (RFC 9113) that gRPC calls to etcd need. Node.js's own client takes several times the CPU time of the other
 * stores' clients, which would slow etcd down on a shared machine.
 *
 * Response headers are not decoded. A call has succeeded if it has received a message, and etcd's reason for a refusal is not available.
 */
import { connect as connectTcp, type Socket } from 'node:net';
import { connect as connectTls, type SecureContextOptions } from 'node:tls';
import { TransientMap } from '../../src/lib/collections/index.ts';
import { Gathered } from './key-value-client.ts';

export interface CallEvents {
  message(bytes: Buffer): void;
  /** `error` is set if the connection was lost. */
  ended(error?: Error): void;
}

interface Call {
  readonly id: number;
  readonly events: CallEvents;
  /** Whether the request ends with `unsent`. */
  readonly isUnary: boolean;
  unsent: Buffer;
  unread: Buffer;
  sendWindow: number;
}

const frameTypes = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, windowUpdate: 8 } as const;
const flags = { endStream: 1, ack: 1, endHeaders: 4 } as const;
const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const frameHeaderBytes = 9;
const messageHeaderBytes = 5;
const payloadBytesMax = 16_384;
const initialWindow = 65_535;
/** Granted once. No workload receives that much on one connection. */
const receiveWindow = 2 ** 31 - 1;
const initialWindowSetting = Buffer.of(0, 4);
const cancelCode = 8;
const empty = Buffer.alloc(0);

const uint32 = (number: number): Buffer => {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(number);
  return bytes;
};

const joined = (first: Buffer, second: Buffer): Buffer =>
  first.length === 0 ? second : Buffer.concat([first, second]);

/** HPACK (RFC 7541): a header that the server adds to its table. Name and value are ASCII, and shorter than 127 bytes. */
const newHeader = ([name, value]: readonly [string, string]): Buffer =>
  Buffer.of(0x40, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value));

/** The six newest entries of that table, oldest first. The newest has the index 62. */
const sameHeaders = Buffer.from([67, 66, 65, 64, 63, 62].map((index) => 0x80 | index));

export class GrpcConnection {
  readonly #url: URL;
  readonly #socket: Socket;
  readonly #output: Gathered<Buffer>;
  readonly #calls = new TransientMap<number, Call>();
  /** Calls that wait for a send window. */
  readonly #blocked = new Set<Call>();
  #unread: Buffer = empty;
  #sendWindow = initialWindow;
  #newCallWindow = initialWindow;
  #nextId = 1;
  #lastMethod = '';
  #lost: Error | undefined;

  constructor(endpoint: string, tls: SecureContextOptions | undefined) {
    this.#url = new URL(endpoint);
    const address = { host: this.#url.hostname, port: Number(this.#url.port) };
    this.#socket = tls ? connectTls({ ...address, ...tls, ALPNProtocols: ['h2'] }) : connectTcp(address);
    this.#socket.setNoDelay(true);
    this.#socket.on('data', (chunk: Buffer) => this.#read(chunk));
    this.#socket.on('error', (error) => this.#lose(error));
    this.#socket.on('close', () => this.#lose(new Error(`the connection to ${endpoint} was closed`)));
    this.#output = new Gathered((parts) => this.#socket.write(Buffer.concat(parts)));
    this.#output.add(preface);
    this.#send(frameTypes.settings, 0, 0, joined(initialWindowSetting, uint32(receiveWindow)));
    this.#send(frameTypes.windowUpdate, 0, 0, uint32(receiveWindow - initialWindow));
  }

  /** `messages` are framed for gRPC. Returns a function that cancels the call. Throws if the connection is lost. */
  call(method: string, kind: 'unary' | 'stream', messages: Buffer, events: CallEvents): () => void {
    if (this.#lost !== undefined) throw this.#lost;
    const id = this.#nextId;
    this.#nextId += 2;
    const isUnary = kind === 'unary';
    const call: Call = {
      id,
      events,
      isUnary,
      unsent: messages,
      unread: empty,
      sendWindow: this.#newCallWindow,
    };
    this.#calls.set(id, call);
    this.#send(frameTypes.headers, flags.endHeaders, id, this.#headers(method));
    this.#sendData(call);
    return () => {
      this.#send(frameTypes.reset, 0, id, uint32(cancelCode));
      this.#end(call);
    };
  }

  close(): void {
    this.#socket.destroy();
  }

  #headers(method: string): Buffer {
    if (method === this.#lastMethod) return sameHeaders;
    this.#lastMethod = method;
    const headers = {
      ':method': 'POST',
      ':scheme': this.#url.protocol.slice(0, -1),
      ':path': `/${method}`,
      ':authority': this.#url.host,
      'content-type': 'application/grpc',
      te: 'trailers',
    };
    return Buffer.concat(Object.entries(headers).map(newHeader));
  }

  #send(type: number, flagBits: number, id: number, payload: Buffer): void {
    const header = Buffer.allocUnsafe(frameHeaderBytes);
    header.writeUIntBE(payload.length, 0, 3);
    header.writeUInt8(type, 3);
    header.writeUInt8(flagBits, 4);
    header.writeUInt32BE(id, 5);
    this.#output.add(header);
    this.#output.add(payload);
  }

  #sendData(call: Call): void {
    while (call.unsent.length > 0) {
      const bytes = Math.min(call.unsent.length, payloadBytesMax, call.sendWindow, this.#sendWindow);
      if (bytes <= 0) {
        this.#blocked.add(call);
        return;
      }
      const isLast = call.isUnary && bytes === call.unsent.length;
      this.#send(frameTypes.data, isLast ? flags.endStream : 0, call.id, call.unsent.subarray(0, bytes));
      call.unsent = call.unsent.subarray(bytes);
      call.sendWindow -= bytes;
      this.#sendWindow -= bytes;
    }
    this.#blocked.delete(call);
  }

  #read(chunk: Buffer): void {
    const bytes = joined(this.#unread, chunk);
    let at = 0;
    while (at + frameHeaderBytes <= bytes.length) {
      const end = at + frameHeaderBytes + bytes.readUIntBE(at, 3);
      if (end > bytes.length) break;
      const payload = bytes.subarray(at + frameHeaderBytes, end);
      const [type, flagBits] = [bytes.readUInt8(at + 3), bytes.readUInt8(at + 4)];
      const id = bytes.readUInt32BE(at + 5);
      const call = this.#calls.get(id);
      if (id === 0) this.#onConnectionFrame(type, flagBits, payload);
      else if (call !== undefined) this.#onCallFrame(call, type, flagBits, payload);
      at = end;
    }
    this.#unread = bytes.subarray(at);
  }

  #onConnectionFrame(type: number, flagBits: number, payload: Buffer): void {
    if (flagBits === flags.ack) return;
    if (type === frameTypes.ping) this.#send(type, flags.ack, 0, payload);
    if (type === frameTypes.settings) this.#onSettings(payload);
    if (type === frameTypes.windowUpdate) this.#sendWindow += payload.readUInt32BE();
    for (const call of this.#blocked) this.#sendData(call);
  }

  #onSettings(payload: Buffer): void {
    for (let at = 0; at < payload.length; at += 6) {
      if (!payload.subarray(at, at + 2).equals(initialWindowSetting)) continue;
      const window = payload.readUInt32BE(at + 2);
      for (const call of this.#calls.values()) call.sendWindow += window - this.#newCallWindow;
      this.#newCallWindow = window;
    }
    this.#send(frameTypes.settings, flags.ack, 0, empty);
  }

  #onCallFrame(call: Call, type: number, flagBits: number, payload: Buffer): void {
    if (type === frameTypes.windowUpdate) {
      call.sendWindow += payload.readUInt32BE();
      this.#sendData(call);
    }
    if (type === frameTypes.data) {
      call.unread = joined(call.unread, payload);
      while (call.unread.length >= messageHeaderBytes) {
        const end = messageHeaderBytes + call.unread.readUInt32BE(1);
        if (end > call.unread.length) break;
        call.events.message(call.unread.subarray(messageHeaderBytes, end));
        call.unread = call.unread.subarray(end);
      }
    }
    if (type === frameTypes.reset || (flagBits & flags.endStream) !== 0) this.#end(call);
  }

  #end(call: Call): void {
    this.#calls.delete(call.id);
    this.#blocked.delete(call);
    call.events.ended();
  }

  #lose(error: Error): void {
    this.#lost ??= error;
    for (const { events } of this.#calls.values()) events.ended(error);
    this.#calls.clear();
  }
}
