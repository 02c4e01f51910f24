/** What a relay has reported stays true when its machine loses everything that was not synced. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { systemHost } from '../../src/relay/system-host.ts';
import type { Database } from '../../src/relay/state-database.ts';
import { Site } from './support/site.ts';

let site: Site;

beforeEach(async () => {
  site = await Site.start();
});
afterEach(() => site.close());

/** A disk whose syncs take long enough for a response to overtake them. */
class Disk implements Database {
  readonly #records: Map<string, string>;
  synced: ReadonlyMap<string, string>;

  constructor(records: ReadonlyMap<string, string> = new Map()) {
    this.#records = new Map(records);
    this.synced = records;
  }

  get(name: string): Promise<string | undefined> {
    return Promise.resolve(this.#records.get(name));
  }

  async *entries(prefix: string): AsyncIterable<readonly [string, string]> {
    yield* [...this.#records]
      .filter(([name]) => name.startsWith(prefix))
      .toSorted(([a], [b]) => (a < b ? -1 : 1));
  }

  async write(
    changes: ReadonlyMap<string, string | undefined>,
    { sync }: { readonly sync: boolean },
  ): Promise<void> {
    for (const [name, text] of changes)
      if (text === undefined) this.#records.delete(name);
      else this.#records.set(name, text);
    if (!sync) return;
    await new Promise((resolve) => setTimeout(resolve, 50));
    this.synced = new Map(this.#records);
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

const hostWith = (disk: Disk) => ({ ...systemHost, openDatabase: () => Promise.resolve(disk) });

test('a write that was reported as refused is not sent again, although it would now be allowed', async () => {
  const key = 'shared/refused';
  const disk = new Disk();
  const relay = await site.relay({ host: hostWith(disk) });
  await relay.connected();
  // A refusal before the log, which the session does not remember.
  for (const client of relay.clients)
    client.batch = () => Promise.reject(new FuturestoreError('PERMISSION_DENIED', 'no policy allows it yet'));
  const refusal = await relay.post('/v1/resolve', { key, value: 'x' });
  const afterPowerLoss = new Disk(disk.synced);
  expect(refusal).toMatchObject({ status: 403 });
  await relay.close();

  const restarted = await site.relay({ host: hostWith(afterPowerLoss) });
  await restarted.connected();
  expect(await restarted.post('/v1/resolve', { key: 'shared/later', value: 'x' })).toMatchObject({
    status: 200,
  });
  expect(await site.connect().get(key)).toBeUndefined();
  expect((await restarted.ask('/v1/queue/1')).body).toMatchObject({
    state: 'failed',
    error: { code: 'PERMISSION_DENIED' },
  });
});
