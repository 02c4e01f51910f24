/** Gives the code that seals values its access to the store. */
import type { Future } from '../protocol/index.ts';
import type { GetOptions, ListOptions } from './options.ts';
import type { RequestSender } from './request-sender.ts';
import type { RequestOptions } from './requests.ts';
import type { SealPort } from './sealed/index.ts';

export interface SealedWriteOptions extends RequestOptions {
  /** Replaces the client's own write. A relay uses it to send all writes through its queue. */
  readonly write?: SealPort['write'];
}

interface ReadingClient {
  get(key: string, options: GetOptions): Promise<Future | undefined>;
  listAll(pattern: string, options: ListOptions): AsyncIterable<Future>;
  restoreFloor(options: RequestOptions): Promise<number>;
}

/** All requests of the port share one timeout. */
export function sealPortOf(
  client: ReadingClient,
  sender: RequestSender,
  options: SealedWriteOptions,
): SealPort {
  const withTimeLeft = sender.sharedDeadline(options);
  return {
    get: (key) => client.get(key, { ...withTimeLeft(), asStored: true }),
    list: async (pattern) => {
      const futures: Future[] = [];
      for await (const future of client.listAll(pattern, { ...withTimeLeft(), values: true, limit: 1000 }))
        futures.push(future);
      return futures;
    },
    restoreFloor: () => client.restoreFloor(withTimeLeft()),
    write: options.write ?? ((operation) => sender.writeOne(operation, withTimeLeft())),
  };
}
