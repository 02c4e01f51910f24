/** A user's program, in a process of its own: STORE JOB COUNT PLACE…. The jobs check their results. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type * as Library from '../../src/client/index.ts';
import type { EtcdClient } from '../load/etcd-client.ts';

const [store, job = '', countText, first = '', second = ''] = process.argv.slice(2);
const count = Number(countText);
const keys = Array.from({ length: count }, (_, index) => `${job}/${index}`);
const value = 'x'.repeat(100);
const megabyte = 'x'.repeat(1_000_000);
const ttlSeconds = 3;

const inSlices = async (
  size: number,
  write: (some: readonly string[]) => Promise<unknown>,
): Promise<void> => {
  for (let from = 0; from < count; from += size) await write(keys.slice(from, from + size));
};

const resolveAll = (client: Library.Client, options: { readonly ttlMs?: number } = {}): Promise<void> =>
  inSlices(256, (some) =>
    client.batch((batch) => {
      for (const key of some) batch.resolve(key, value, options);
    }),
  );

const futurestoreJobs = {
  batches: (client) => resolveAll(client),
  single: async (client) => {
    for (const key of keys) {
      await client.resolve(key, value);
      assert.equal((await client.get(key))?.value?.length, value.length);
    }
  },
  awaits: async (client) => {
    await Promise.all([...keys.map((key) => client.await(key)), resolveAll(client)]);
  },
  many: async (client) => {
    const [futures] = await Promise.all([client.awaitMany('many/*', { atLeast: count }), resolveAll(client)]);
    assert.equal(futures.length, count);
  },
  mirror: async (client) => {
    for await (const { values } of client.mirror('batches/*')) return assert.equal(values.size, count);
  },
  lock: async (client) => {
    await Promise.all(keys.map(async () => (await client.lock('lock/one')).release()));
  },
  register: async (client) => {
    const entries = await Promise.all(keys.map((key) => client.register(key, value, { ttlMs: 8000 })));
    await sleep(5000);
    await Promise.all(entries.map((entry) => entry.release()));
  },
  large: async (client) => {
    for (const key of keys) {
      await client.resolve(key, megabyte);
      assert.equal((await client.get(key))?.value?.length, megabyte.length);
    }
  },
  expiry: async (client) => {
    await resolveAll(client, { ttlMs: 1000 * ttlSeconds });
    while ((await client.get(keys.at(-1) ?? ''))?.state === 'resolved') await sleep(500);
  },
  sealed: async (client) => {
    const sealedFor = keys.map((_, index) => `reader${index}`);
    assert.equal((await client.resolve('sealed/one', value, { sealedFor })).sealedFor?.length, count);
  },
} satisfies Record<string, (client: Library.Client) => Promise<void>>;

export type ProgramJob = keyof typeof futurestoreJobs;

/** 128 is etcd's limit for a transaction. */
const putAll = (client: EtcdClient, lease = 0): Promise<void> =>
  inSlices(128, (some) => client.putAll(some, value, lease));

const createAndRead = async (client: EtcdClient, text: string): Promise<void> => {
  for (const key of keys) {
    await client.create(key, text);
    assert.equal((await client.range(key, { serializable: false }))?.length, text.length);
  }
};

const etcdJobs: Partial<Record<ProgramJob, (client: EtcdClient) => Promise<void>>> = {
  batches: (client) => putAll(client),
  single: (client) => createAndRead(client, value),
  awaits: async (client) => {
    const { promise, resolve } = Promise.withResolvers<void>();
    let told = 0;
    const cancel = await client.watch(keys, () => {
      told += 1;
      if (told === count) resolve();
    });
    await Promise.all([promise, putAll(client)]);
    cancel();
  },
  large: (client) => createAndRead(client, megabyte),
  expiry: async (client) => {
    // A lease takes no more keys once it has ended, so each second of writing gets its own.
    let [lease, grantedMs] = [0, -Infinity];
    await inSlices(128, async (some) => {
      if (performance.now() - grantedMs > 1000)
        [grantedMs, lease] = [performance.now(), await client.lease(ttlSeconds)];
      await client.putAll(some, value, lease);
    });
    while ((await client.range(keys.at(-1) ?? '', { serializable: false })) !== undefined) await sleep(500);
  },
};

if (store === 'etcd') {
  const { EtcdClient: Client } = await import('../load/etcd-client.ts');
  const client = new Client(first, { ca: readFileSync(second, 'utf8') });
  const run = etcdJobs[job as ProgramJob];
  assert(run !== undefined, `etcd has no job ${job}`);
  await run(client);
  client.close();
} else {
  const bundle = pathToFileURL(join(first, 'dist', 'client', 'index.js')).href;
  const client = ((await import(bundle)) as typeof Library).connectWithProfile(second);
  await futurestoreJobs[job as ProgramJob](client);
  await client.close();
}
