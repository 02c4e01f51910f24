/** A real relay: its HTTP interface, the command through it, and the orders that it carries out. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, readdirSync, statSync } from 'node:fs';
import { request, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { resolveOperation } from '../../../src/client/index.ts';
import { node, startRelay } from '../node-relay.ts';
import { range, type Group, type Site } from '../site.ts';

const ask = async (socketPath: string, path: string, body?: object): Promise<void> => {
  const asked = request({ socketPath, path, method: body ? 'POST' : 'GET' }).end(JSON.stringify(body));
  const [response] = (await once(asked, 'response')) as [IncomingMessage];
  const answer = await text(response);
  assert.equal(response.statusCode, 200, answer);
};

const measureRequests = async (site: Site, socket: string): Promise<void> => {
  const keys = range(300 * site.scale).map((index) => `nodes/${node}/out/${index}`);
  const askEach = (name: string, one: (key: string) => Promise<void>): Promise<void> =>
    site.measure(name, async () => {
      for (const key of keys) await one(key);
    });
  await askEach('HTTP: 300 × `resolve`', (key) => ask(socket, '/v1/resolve', { key, value: 'value' }));
  await askEach('HTTP: 300 × `get`', (key) => ask(socket, `/v1/futures/${key}`));
  await askEach('HTTP: 300 × `await`', (key) => ask(socket, '/v1/await', { keys: [key] }));
  await askEach('HTTP: 300 × `available`', (key) => ask(socket, '/v1/available', { alternatives: [[key]] }));
  await site.measure('HTTP: 5 × `resolve` of JSON with 5,000 objects', async () => {
    const json = range(5000 * site.scale).map((id) => ({ id }));
    for (const index of range(5))
      await ask(socket, '/v1/resolve', { key: `nodes/${node}/out/json/${index}`, json });
  });
};

const measureCommands = async (site: Site, socket: string): Promise<void> => {
  const relayed = { FUTURESTORE_SOCKET: socket };
  await site.measure('3 calls each of `resolve` and `get`, through it', async () => {
    for (const index of range(3 * site.scale)) {
      await site.call(`resolve nodes/${node}/out/one/${index} value`, '', relayed);
      await site.call(`get nodes/${node}/out/one/${index}`, 'value', relayed);
    }
  });
  const keys = range(10_000 * site.scale).map((index) => `shared/many/${index}`);
  await site.write(keys.map((key) => resolveOperation(key, 'x'.repeat(100))));
  await site.measure('`list --values --json` of 10,000 keys, through it', () =>
    site.call('list shared/many/* --values --json', keys.at(-1), relayed),
  );
  await site.measure('2 × `turn`', async () => {
    for (const index of range(2 * site.scale))
      await site.call(`turn deploy -- echo held${index}`, 'held', relayed);
  });
};

const measureOrders = async (site: Site): Promise<void> => {
  const [bytes, files, lines] = [10_000_000 * site.scale, 100 * site.scale, 100_000 * site.scale];
  site.save('large', randomBytes(bytes));
  await site.measureCall(
    '`file upload`, 10 MB',
    `file upload large ${site.path('large-copy')} --nodes ${node}`,
    '',
  );
  assert.equal(statSync(site.path('large-copy')).size, bytes);
  mkdirSync(site.path('small'));
  for (const index of range(files)) site.save(`small/${index}`, randomBytes(1000));
  await site.measureCall(
    '`file upload`, 100 files',
    `file upload small ${site.path('small-copy')} --nodes ${node}`,
    '',
  );
  assert.equal(readdirSync(site.path('small-copy')).length, files);
  site.save('count.sh', `#!/bin/sh\nseq ${lines}\n`);
  await site.measureCall(
    '`script run`, 100,000 lines of output',
    `script run count.sh --nodes ${node}`,
    `${lines}`,
  );
};

export const group: Group = {
  run: async (site) => {
    await using relay = await startRelay(site, 'orders: { take: [script, file] }\n');
    await measureOrders(site);
    await measureRequests(site, relay.agents.socket(node));
    await measureCommands(site, relay.agents.socket(node));
  },
};
