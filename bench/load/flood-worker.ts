/** A process in which one node loads a server as hard as it can. */
import { connect, loadProfile, type Client } from '../../src/client/index.ts';
import { serveObject } from '../../test/support/process-object.ts';

export interface FloodOptions {
  readonly profile: string;
  readonly endpoint: string;
  /** The node's own keys start with this. */
  readonly prefix: string;
}

export type FloodKind = 'large writes' | 'small writes' | 'listings' | 'subscriptions';

const connections = 16;
const inFlight: Readonly<Record<FloodKind, number>> = {
  'large writes': 16,
  'small writes': 1000,
  listings: 4,
  subscriptions: 4,
};
const smallKeys = 20_000;

export class Flood {
  readonly #prefix: string;
  readonly #clients: readonly Client[];
  #started = 0;
  #finished = 0;

  constructor({ profile, endpoint, prefix }: FloodOptions) {
    this.#prefix = prefix;
    const options = { ...loadProfile(profile), endpoints: [endpoint], timeoutMs: 600_000 };
    this.#clients = Array.from({ length: connections }, () => connect(options));
  }

  /** Connects, and writes the keys for listings and subscriptions. */
  async prepare(): Promise<void> {
    for (const client of this.#clients)
      await Promise.all(
        Array.from({ length: smallKeys / connections }, () => this.#request(client, 'small writes')),
      );
  }

  /** Returns the requests per second, once the last one has finished. */
  async run(kind: FloodKind, seconds: number): Promise<number> {
    const startedMs = performance.now();
    this.#finished = 0;
    const repeat = async (client: Client): Promise<void> => {
      while (performance.now() < startedMs + 1000 * seconds) await this.#request(client, kind);
    };
    await Promise.all(
      this.#clients.flatMap((client) => Array.from({ length: inFlight[kind] }, () => repeat(client))),
    );
    return (1000 * this.#finished) / (performance.now() - startedMs);
  }

  async #request(client: Client, kind: FloodKind): Promise<void> {
    const number = (this.#started += 1);
    const small = `${this.#prefix}/small`;
    if (kind === 'large writes') {
      await client.resolve(`${this.#prefix}/large/${number % 8}`, Buffer.alloc(250_000, number), {
        supersede: true,
      });
    } else if (kind === 'small writes') {
      await client.resolve(`${small}/${number % smallKeys}`, Buffer.alloc(256, number), { supersede: true });
    } else if (kind === 'listings') {
      await client.list(`${small}/**`, { limit: 1000, values: true });
    } else {
      for await (const event of client.subscribe(`${small}/**`)) if (event.kind === 'caught_up') break;
    }
    this.#finished += 1;
  }
}

serveObject((options: FloodOptions) => new Flood(options));
