/** Simulates customers who repeatedly request a shop's home page. */
import { sleep } from '../../test/support/process-cluster.ts';

export class Customers {
  readonly #over = new AbortController();
  readonly #reading: Promise<void>;
  readonly #failures: string[] = [];
  #pages = 0;

  constructor(url: string) {
    this.#reading = this.#read(url);
  }

  async #read(url: string): Promise<void> {
    while (!this.#over.signal.aborted) {
      try {
        const response = await fetch(url);
        const text = await response.text();
        if (response.ok && text.startsWith('The shop, version')) this.#pages += 1;
        else this.#failures.push(`${response.status}: ${text.trim()}`);
      } catch (error) {
        this.#failures.push(String(error));
      }
      await sleep(50);
    }
  }

  /** Gives how many pages they have read, and which requests have failed. */
  async leave(): Promise<{ readonly pages: number; readonly failures: readonly string[] }> {
    this.#over.abort();
    await this.#reading;
    return { pages: this.#pages, failures: this.#failures };
  }
}
