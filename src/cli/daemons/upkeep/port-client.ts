/** Reads from the server in the same process, as a gateway does. No policies apply. */
import { FuturestoreError, limits } from '../../../protocol/index.ts';
import type { AnswerBody, Future, RequestOf, WaitsPage } from '../../../protocol/index.ts';
import type { GatewayEvent, RunningMember } from '../../../store/index.ts';
import type { StorePage, StoreReader } from '../../../orchestration/operations/index.ts';

export type Port = ReturnType<RunningMember['attachGateway']>;

type Read = RequestOf<'get' | 'list' | 'waits' | 'clock' | 'snapshot_read'>;
type Answer<Kind> = Extract<AnswerBody, { readonly kind: Kind }>;

interface PageOptions {
  readonly after?: string;
  readonly limit?: number;
  readonly values?: boolean;
}

export const requestTimeoutMs = 60_000;

export class PortClient implements StoreReader {
  readonly #port: Pick<Port, 'submit'>;
  readonly #connection: number;
  readonly #waiting = new Map<number, (answer: AnswerBody) => void>();
  #lastRequest = 0;

  constructor(port: Pick<Port, 'submit'>, connection: number) {
    this.#port = port;
    this.#connection = connection;
  }

  deliver(events: readonly GatewayEvent[]): void {
    for (const event of events)
      if (event.kind === 'answer' && event.connection === this.#connection)
        this.#waiting.get(event.request)?.(event.body);
  }

  async ask<Kind extends AnswerBody['kind']>(read: Read, expected: Kind): Promise<Answer<Kind>> {
    const request = (this.#lastRequest += 1);
    const answer = await new Promise<AnswerBody>((resolve) => {
      this.#waiting.set(request, resolve);
      this.#port.submit([{ ...read, connection: this.#connection, request, timeoutMs: requestTimeoutMs }]);
    });
    this.#waiting.delete(request);
    if (answer.kind === 'failed') throw new FuturestoreError(answer.failure.code, answer.failure.message);
    if (answer.kind !== expected) throw new Error(`unexpected response to ${read.kind}: ${answer.kind}`);
    return answer as Answer<Kind>;
  }

  async get(key: string): Promise<Future | undefined> {
    return (await this.ask({ kind: 'get', key, stale: true }, 'got')).future;
  }

  list(
    pattern: string,
    { after = '', limit = limits.listPageFuturesDefault, values = false }: PageOptions,
  ): Promise<StorePage> {
    return this.ask({ kind: 'list', pattern, after, limit, values, stale: true }, 'listed');
  }

  async waits(pattern: string, { after = '', limit = 1 }: PageOptions): Promise<WaitsPage> {
    return (await this.ask({ kind: 'waits', pattern, after, limit }, 'waits')).page;
  }
}
