/** Which of PuppetDB's queued commands a wait for reruns awaits. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { PuppetDb } from '../../../src/orchestration/puppetdb/index.ts';

interface Instance {
  /** Undefined while it starts. */
  readonly depth?: number;
  /** The one command that awaits a retry. Without it, the metrics are denied. */
  readonly retried?: string;
  readonly isDown?: true;
}

const start = async ({ depth, retried, isDown }: Instance): Promise<URL> => {
  const server = createServer(({ url = '' }, response) => {
    const metrics = ['global', retried].map((name) => [
      `puppetlabs.puppetdb.mq:name=${name}.awaiting-retry`,
      { Count: 1 },
    ]);
    if (url.startsWith('/metrics'))
      response
        .writeHead(retried === undefined ? 403 : 200)
        .end(JSON.stringify({ value: Object.fromEntries(metrics) }));
    else
      response
        .writeHead(depth === undefined ? 503 : 200)
        .end(JSON.stringify({ status: { queue_depth: depth } }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = new URL(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  if (isDown) server.close();
  else onTestFinished(() => void server.close());
  return url;
};

const depthOf = async (first: Instance, second: Instance, checksCatalogs = false): Promise<number> => {
  const puppetDb = new PuppetDb({
    url: await start(first),
    otherUrls: [await start(second)],
    tls: () => ({}),
  });
  onTestFinished(() => puppetDb.close());
  return puppetDb.queueDepth(new AbortController().signal, checksCatalogs);
};

// Promise: rerun-waits
test('the queue of every instance that is up counts', async () => {
  expect(await depthOf({ depth: 0 }, { depth: 2 })).toBe(2);
  expect(await depthOf({ depth: 1 }, { isDown: true })).toBe(1);
  await expect(depthOf({ depth: 0 }, {})).rejects.toThrow('503');
  await expect(depthOf({ isDown: true }, { isDown: true })).rejects.toThrow('not listening');
});

test.each([
  ['replace facts.5', false, 1],
  ['replace catalog.9', true, 1],
  ['replace catalog.9', false, 2],
  ['deactivate node.3', true, 2],
])(
  'of two commands, with a retry of %s and catalogs checked: %s, %i count',
  async (retried, checks, depth) => {
    expect(await depthOf({ depth: 2, retried }, { depth: 0 }, checks)).toBe(depth);
  },
);
