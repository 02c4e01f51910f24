/** Sends each request to the first PuppetDB that works, as a Puppet server does with its `server_urls`. */
import {
  BadRequestError,
  Connection,
  PuppetDbError,
  ResponseTimeoutError,
  ResponseTooLargeError,
  UnreachableError,
  type Answer,
  type PuppetDbOptions,
} from './connection.ts';

export interface FailoverOptions extends PuppetDbOptions {
  /** Tried in this order when `url` fails. */
  readonly otherUrls?: readonly URL[];
}

/** How long a failed instance is tried last. After that it is preferred again, since the compilers use it and a replica can lag. */
const avoidedMs = 5 * 60_000;

export class Failover {
  readonly #instances: readonly { readonly connection: Connection; avoidedUntilMs: number }[];

  constructor(options: FailoverOptions) {
    this.#instances = [options.url, ...(options.otherUrls ?? [])].map((url) => ({
      connection: new Connection({ ...options, url }),
      avoidedUntilMs: 0,
    }));
  }

  get host(): string {
    return this.#instances.map(({ connection }) => connection.host).join(', ');
  }

  close(): void {
    for (const { connection } of this.#instances) connection.close();
  }

  /** For what each instance has of its own. Those that are down are omitted, unless all are. */
  async askAll<Result>(ask: (connection: Connection) => Promise<Result>): Promise<readonly Result[]> {
    const outcomes = await Promise.allSettled(this.#instances.map(({ connection }) => ask(connection)));
    const isAnyUp = outcomes.some(({ status }) => status === 'fulfilled');
    return outcomes.flatMap((outcome) => {
      if (outcome.status === 'fulfilled') return [outcome.value];
      const isDown =
        outcome.reason instanceof UnreachableError || outcome.reason instanceof ResponseTimeoutError;
      if (isDown && isAnyUp) return [];
      throw outcome.reason;
    });
  }

  /** `mayBeSlow`: a timeout is blamed on the request, which would otherwise load every instance in turn. */
  async ask(path: string, signal: AbortSignal, body?: unknown, { mayBeSlow = false } = {}): Promise<Answer> {
    const startMs = performance.now();
    const instances = this.#instances.toSorted(
      (one, other) => Number(one.avoidedUntilMs > startMs) - Number(other.avoidedUntilMs > startMs),
    );
    const failures = new Map<(typeof instances)[number], PuppetDbError>();
    for (const instance of instances) {
      try {
        const answer = await instance.connection.ask(path, signal, body);
        // Only now is it clear that the request was not at fault.
        for (const failed of failures.keys()) failed.avoidedUntilMs = performance.now() + avoidedMs;
        instance.avoidedUntilMs = 0;
        return answer;
      } catch (error) {
        const isRequestAtFault =
          error instanceof BadRequestError ||
          error instanceof ResponseTooLargeError ||
          (mayBeSlow && error instanceof ResponseTimeoutError);
        if (!(error instanceof PuppetDbError) || isRequestAtFault || instances.length === 1) throw error;
        failures.set(instance, error);
      }
    }
    throw new PuppetDbError(this.#instances.map((instance) => failures.get(instance)?.message).join('; '));
  }
}
