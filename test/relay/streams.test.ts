/** Output and results as streams: from a real relay, to the library and through the relay's own socket. */
import { mkdirSync, readdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { RelayClient } from '../../src/cli/command/relay-client.ts';
import { FuturestoreError } from '../../src/client/index.ts';
import type { Client } from '../../src/client/index.ts';
import { signedProgram } from '../../src/orchestration/operations/index.ts';
import { OutputReader } from '../../src/orchestration/outputs/index.ts';
import type { OutputClient } from '../../src/orchestration/outputs/index.ts';
import { nodeRecordKey, certificateKey } from '../../src/protocol/keys/index.ts';
import { orderContentType, taskWorkOf } from '../../src/orchestration/plans/records/index.ts';
import type { OrderDataKind } from '../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey, TaskLibrary } from '../../src/orchestration/work/index.ts';
import type { RelayOptions } from '../../src/relay/index.ts';
import { Node } from './support/orders.ts';
import { Site } from './support/site.ts';
import type { RunningRelay } from './support/site.ts';

const { privateKey, publicKey } = makeOperatorKey();

let site: Site;
let node: Node;
let options: Partial<RelayOptions>;
let relay: RunningRelay;
let client: Client;

beforeEach(async () => {
  site = await Site.start();
  node = new Node(site);
  const settings = {
    ...node.settings,
    take: ['command', 'task'],
    modulepath: site.directory,
    keys: { ops: publicKey },
  } as const;
  options = node.with({ settings, certificate: () => site.agent.cert });
  relay = await site.relay(options);
  client = site.connect(await site.certificateOf('alice'));
  await client.await([nodeRecordKey('web1'), certificateKey('web1')]);
});

afterEach(async () => {
  node.go();
  await node.idle();
  await site.close();
});

const numbers = `${Array.from({ length: 100_000 }, (_, at) => at + 1).join('\n')}\n`;

const finished = async (command: string): Promise<string> => {
  const order = await node.give({ kind: 'command', command });
  await node.result(order);
  return order;
};

/** Undefined if the node has nothing. */
const read = async (
  reader: OutputClient,
  order: string,
  kind: OrderDataKind = 'output',
): Promise<string | undefined> => {
  const cursor = new OutputReader(reader).open({ order, kind });
  for (let text = ''; ;) {
    const part = await cursor.next();
    if (part?.isGone === true) return undefined;
    text += Buffer.from(part?.bytes ?? []).toString();
    if (part?.isLast === true) return text;
  }
};

describe('output', () => {
  // Promise: reading-output-has-no-side-effects
  test.each([
    ['a connection', () => client],
    ["the relay's socket", () => new RelayClient(relay.socket)],
  ])('is read through %s without a write', async (_, make) => {
    const reader = make();
    expect(await read(reader, await finished('seq 100000'))).toBe(numbers);
    expect(await read(reader, 'nodes/web1/orders/none/step.1')).toBeUndefined();
  });

  test('is followed across a lost server and a restart of the relay, each line once', async () => {
    const wait = `while [ ! -e ${site.directory}/go ]; do sleep 0.05; done`;
    const order = await node.give({ kind: 'command', command: `echo one; ${wait}; printf two` });
    const seen: string[] = [];
    for await (const { lines } of new OutputReader(client).lines(
      order,
      () => true,
      new AbortController().signal,
    )) {
      const isFirst = seen.length === 0;
      seen.push(...lines);
      if (!isFirst) continue;
      await site.away();
      await site.back();
      await site.replaceRelay(options);
      node.go();
    }
    expect(seen).toEqual(['one', 'two']);
  });
});

describe("a task's _sensitive", () => {
  const ran = async (callerKey: string | undefined, signedFor?: string): Promise<string> => {
    mkdirSync(join(site.directory, 'shop/tasks'), { recursive: true });
    writeFileSync(
      join(site.directory, 'shop/tasks/init.sh'),
      `echo '{"id":7,"_sensitive":{"key":"only-for-me"}}'`,
    );
    const task = new TaskLibrary([site.directory]).find('shop');
    if (typeof task === 'string') throw new Error(task);
    const signer = { name: 'ops', privateKey, nowMs: Date.now(), noop: false, callerKey: signedFor };
    const work = taskWorkOf(task, {});
    const order = await node.give(
      signedFor === undefined ? work : await signedProgram(work, ['web1'], signer),
      callerKey === undefined ? {} : { callerKey },
    );
    const result = await node.result(order);
    expect(result).toMatchObject({ data: { id: 7 }, hasSensitive: true });
    expect(
      JSON.stringify([result, await read(client, order), await read(client, order, 'result')]),
    ).not.toContain('only-for-me');
    return order;
  };

  // Promise: private-streams
  test('reaches its caller, also after a restart, and nobody else, even if the store later shows another key', async () => {
    const order = await ran(await client.callerKey());
    const other = site.connect(await site.certificateOf('mallory'));
    const contentType = orderContentType(undefined, await other.callerKey());
    await other.resolve(order, (await other.get(order))?.value ?? '', { contentType, supersede: true });
    await site.replaceRelay(options);
    expect(await read(client, order, 'sensitive')).toBe('{"key":"only-for-me"}');
    await expect(read(other, order, 'sensitive')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
  });

  // Promise: private-streams
  test('of a signed task reaches only the signer, whatever key the order arrives with', async () => {
    const other = site.connect(await site.certificateOf('mallory'));
    const order = await ran(await other.callerKey(), await client.callerKey());
    expect(await read(client, order, 'sensitive')).toBe('{"key":"only-for-me"}');
    await expect(read(other, order, 'sensitive')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
  });

  test("reaches a caller that uses the relay's socket", async () => {
    const local = new RelayClient(relay.socket);
    expect(await read(local, await ran(await local.callerKey()), 'sensitive')).toBe('{"key":"only-for-me"}');
  });

  test('is not kept if the order has no caller', async () => {
    const order = await ran(undefined);
    await expect(read(client, order, 'sensitive')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    expect(
      readdirSync(join(site.directory, 'state/outputs')).filter((name) => name.endsWith('.sensitive')),
    ).toEqual([]);
  });
});

describe("the relay's socket", () => {
  test('passes input on, and the errors of the node', async () => {
    const certificate = await site.certificateOf('db1');
    const db1 = site.connect(certificate);
    const local = new RelayClient(relay.socket);
    db1.acceptStreams({
      callerKey: () => local.callerKey(),
      handlerOf: (kind) => ({
        isPrivate: true,
        serve: async (stream) => {
          if (kind === 'missing') throw new FuturestoreError('NOT_FOUND', 'no such file');
          stream.accept({ header: stream.parameters });
          let count = 0;
          for await (const { length } of stream) count += length;
          return String(count);
        },
      }),
    });
    await db1.resolve(certificateKey('db1'), certificate.cert);
    const request = { order: 'nodes/db1/orders/r/s.1', isPrivate: true, parameters: 'a?b&c' };
    const stream = await local.openStream({ ...request, kind: 'count' });
    await stream.write(Buffer.alloc(2_500_000));
    stream.end();
    expect([stream.header, await stream.finished]).toEqual(['a?b&c', '2500000']);
    await expect(local.openStream({ ...request, kind: 'missing' })).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });

  test('has no streams if it is read-only, or if the relay is old', async () => {
    const request = { order: 'nodes/web1/orders/r/s.1', kind: 'output' };
    await expect(new RelayClient(relay.readOnlySocket).openStream(request)).rejects.toThrow('read-only');
    const error = { code: 'NOT_FOUND', message: 'there is no /v1/stream here: see /v1/openapi.yaml' };
    const old = createServer((_, response) => response.writeHead(404).end(JSON.stringify({ error })));
    onTestFinished(() => void old.close());
    const socket = join(site.directory, 'old.sock');
    await new Promise<void>((resolve) => old.listen(socket, resolve));
    await expect(new RelayClient(socket).openStream(request)).rejects.toMatchObject({
      code: 'VERSION_NOT_SUPPORTED',
    });
    await expect(new RelayClient(socket).callerKey()).rejects.toThrow('is too old');
  });
});
