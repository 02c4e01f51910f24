/** `task run --json` gives what `bolt task run --format json` gives. The command and the relay are real; the orchestrator is not. */
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { CommandClient } from '../../../../src/cli/index.ts';
import type { Client } from '../../../../src/client/index.ts';
import { jsonText, readTaskJson, type NodeRecord } from '../../../../src/orchestration/plans/model/index.ts';
import { nodeRecordKey, orderResultKey } from '../../../../src/protocol/keys/index.ts';
import { readNodeRecord } from '../../../../src/orchestration/plans/records/index.ts';
import { encryptCatalog } from '../../../support/catalog-encryption.ts';
import { Node } from '../../../relay/support/orders.ts';
import { Site } from '../../../relay/support/site.ts';
import { runCommand } from '../../support/command.ts';
import { FakeCluster } from '../support.ts';
import { calls, projectFiles, refused } from './calls.ts';
import type { Result } from './calls.ts';

let site: Site;
let node: Node;
let store: Client;
let nodeRecord: NodeRecord;
let project: string;

const write = (name: string, text: string, mode = 0o644): void => {
  mkdirSync(dirname(join(project, name)), { recursive: true });
  writeFileSync(join(project, name), text);
  chmodSync(join(project, name), mode);
};

beforeAll(async () => {
  site = await Site.start();
  node = new Node(site);
  store = site.connect();
  project = join(site.directory, 'project');
  for (const [name, file] of Object.entries(projectFiles))
    if (typeof file === 'string') write(name, file);
    else write(name, ...file);
  for (const [index, { metadata, script = 'cat' }] of calls.entries()) {
    write(`tasks/t${index}.sh`, `#!/bin/sh\n${script}\n`);
    if (metadata !== undefined)
      write(`tasks/t${index}.json`, typeof metadata === 'string' ? metadata : JSON.stringify(metadata));
  }
  // With modules here, the command does not ask this machine's Puppet for its own.
  mkdirSync(join(project, 'modules'));
  await site.relay(node.with({ settings: { ...node.settings, take: ['script', 'task'] } }));
  const read = readNodeRecord((await store.await(nodeRecordKey('web1'))).value ?? new Uint8Array());
  if (!read.ok) throw new Error(read.problem);
  nodeRecord = read.value;
});
afterAll(async () => {
  await node.idle();
  await site.close();
});

const isForNode = (key: string | undefined): boolean => /^(?:nodes|shared)\//.test(key ?? '');

/** Plans are in memory. What is for the node goes to the real store. */
const client = (): Partial<CommandClient> & Pick<Client, 'openStream'> => {
  const cluster = new FakeCluster({ web1: nodeRecord }, () => undefined);
  const fake = cluster.client as CommandClient;
  return {
    ...fake,
    clock: () => store.clock(),
    openStream: (request) => store.openStream(request),
    batch: (operations, options) => (isForNode(operations[0]?.key) ? store : fake).batch(operations, options),
    await: (wanted, options) => (isForNode(wanted.anyOf[0]?.[0]) ? store : fake).await(wanted, options),
    sealPackage: (content) =>
      encryptCatalog(Buffer.from(content).toString(), new Map([['web1', nodeRecord.catalogKey ?? {}]])),
    async *subscribe(patterns, options) {
      for (const { key, value = new Uint8Array() } of cluster.matching('nodes/web1/orders/*/*')) {
        const inTime = Buffer.from(value)
          .toString()
          .replace(/"beginByMs":\d+/, `"beginByMs":${2 ** 50}`);
        await store.resolve(key, inTime);
        cluster.resolve(orderResultKey(key), (await store.await(orderResultKey(key))).value ?? value);
      }
      cluster.go();
      yield* fake.subscribe(patterns, options);
    },
  };
};

type Members = Readonly<Record<string, unknown>>;

const at = (json: unknown, ...path: readonly (string | number)[]): Members | undefined =>
  path.reduce((value, name) => value?.[name] as Members | undefined, json as Members | undefined);

/** As JSON text, since `toEqual` would not tell 4 from 4.0, and is slow for large results. */
const expectResult = (expected: Result, isOk: boolean, value: Members | undefined): void => {
  if (expected === refused) {
    expect([isOk, value]).toEqual([false, undefined]);
    return;
  }
  const json = 'ok' in expected ? expected.ok : expected.failed;
  const listed = at(readTaskJson(json), '_error');
  const error =
    listed && Object.fromEntries(Object.keys(listed).map((name) => [name, at(value, '_error', name)]));
  expect(jsonText({ ...value, _task: undefined, ...(error && { _error: error }) })).toBe(json);
  expect(isOk).toBe('ok' in expected);
};

const numbered = calls.map((call, index) => [call.title, `shop::t${index}`, call] as const);

test.each(numbered)('%s', async (_, task, { words = [], bolt, here = bolt }) => {
  const line = ['task', 'run', task, ...words, '--nodes', 'web1', '--json'];
  const { code, stdout, stderr } = await runCommand(line, { client: client(), workingDirectory: project });
  if (here === refused) expect([code, stderr]).toEqual([2, expect.stringContaining(task)]);
  else expect(stderr).toBe('');
  expectResult(here, code === 0, at(readTaskJson(stdout), 'steps', 0, 'targets', 0, 'value'));
});

test('a value that does not fit a pattern is refused at once, however long it is', async () => {
  const index = calls.findIndex(({ title }) => title.startsWith('Lib::Path'));
  const line = ['task', 'run', `shop::t${index}`, `x=/${'a'.repeat(60)}\n`, '--nodes', 'web1'];
  expect((await runCommand(line, { client: client(), workingDirectory: project })).code).toBe(2);
});

const bolt = process.env['BOLT'];
if (bolt === undefined)
  console.warn('SKIPPED: BOLT names no Bolt, so its recorded results are not checked again');

describe.skipIf(bolt === undefined)('with Bolt itself', () => {
  test.each(numbered)('%s', (_, task, call) => {
    const line = ['task', 'run', task, ...(call.words ?? []), '-t', 'local://localhost', '--format', 'json'];
    const { status, stdout } = spawnSync(bolt ?? '', line, {
      cwd: project,
      env: { ...process.env, BOLT_DISABLE_ANALYTICS: 'true' },
      encoding: 'utf8',
      maxBuffer: Infinity,
    });
    const answer = readTaskJson(stdout);
    expect(answer, stdout.slice(0, 1000)).toBeDefined();
    expectResult(call.bolt, status === 0, at(answer, 'items', 0, 'value'));
  });
});
