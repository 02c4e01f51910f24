/** A client that writes one key after another, for tests that must lose no write. */
import { expect } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { sleep } from './process-cluster.ts';

export class SteadyWriter {
  readonly #done: Promise<void>;
  #isStopped = false;
  #written = 0;

  constructor(client: Client) {
    this.#done = this.#write(client);
    // The failure is reported by `stop`.
    this.#done.catch(() => undefined);
  }

  async #write(client: Client): Promise<void> {
    while (!this.#isStopped) {
      await client.resolve(`steady/${this.#written}`, 'kept', { timeoutMs: 200_000 });
      this.#written += 1;
      await sleep(100);
    }
  }

  /** Resolves after one more write. */
  async progress(): Promise<void> {
    const before = this.#written;
    while (this.#written === before) await Promise.race([this.#done, sleep(25)]);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }

  async expectAllIn(client: Client): Promise<void> {
    const keys = Array.from({ length: this.#written }, (_, at) => `steady/${at}`);
    const futures = await Promise.all(keys.map((key) => client.get(key)));
    expect(futures.map((future) => future?.state)).toEqual(keys.map(() => 'resolved'));
  }
}
