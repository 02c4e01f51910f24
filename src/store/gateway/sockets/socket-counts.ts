/**
 * Counts the sockets of all gateways of a server, in memory that their threads share. The limits are for the whole
 * server, and a new socket must be judged at once. Each gateway writes only its own numbers, so a sum may be a moment
 * old.
 */

/** For each gateway: all of its sockets, those without an identity, and those that are queued for a handshake. */
const fieldsPerGateway = 3;
const openField = 0;
const unidentifiedField = 1;
const queuedField = 2;

export class SocketCounts {
  readonly #numbers: Int32Array;
  readonly #ownOffset: number;

  static memory(gateways: number): SharedArrayBuffer {
    return new SharedArrayBuffer(gateways * fieldsPerGateway * Int32Array.BYTES_PER_ELEMENT);
  }

  constructor(memory: SharedArrayBuffer = SocketCounts.memory(1), gatewayIndex = 0) {
    this.#numbers = new Int32Array(memory);
    this.#ownOffset = gatewayIndex * fieldsPerGateway;
  }

  get gateways(): number {
    return this.#numbers.length / fieldsPerGateway;
  }

  publish(open: number, unidentified: number, queued: number): void {
    Atomics.store(this.#numbers, this.#ownOffset + openField, open);
    Atomics.store(this.#numbers, this.#ownOffset + unidentifiedField, unidentified);
    Atomics.store(this.#numbers, this.#ownOffset + queuedField, queued);
  }

  get openElsewhere(): number {
    return this.#sumOfOthers(openField);
  }

  get unidentifiedElsewhere(): number {
    return this.#sumOfOthers(unidentifiedField);
  }

  get queuedElsewhere(): number {
    return this.#sumOfOthers(queuedField);
  }

  #sumOfOthers(field: number): number {
    let sum = 0;
    for (let at = field; at < this.#numbers.length; at += fieldsPerGateway)
      if (at !== this.#ownOffset + field) sum += Atomics.load(this.#numbers, at);
    return sum;
  }
}
