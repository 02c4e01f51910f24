/** A refused write has its place in the order of its session, whatever refuses it. */
import { describe, expect, test } from 'vitest';
import { deleteOperation, resolveOperation } from '../../../src/client/index.ts';
import type { AnswerBody, Failure, Operation } from '../../../src/protocol/index.ts';
import { compilePolicies } from '../../../src/protocol/scopes/index.ts';
import { decodeCommand, type Command } from '../../../src/store/state/index.ts';
import { ServerCluster, type Agent, type ServerClusterOptions } from './support/server-cluster.ts';

const put = (key: string, value: string, sensitive = false): Operation =>
  resolveOperation(key, value, { supersede: true, sensitive });

const denial: Failure = { code: 'PERMISSION_DENIED', message: 'no policy allows it', operation: 0 };

/** As a gateway passes on a write that its policies deny. */
const sendDenied = (agent: Agent, operation: Operation, sequence: number): number =>
  agent.send({
    kind: 'write',
    session: agent.session,
    principal: 'agents:web1',
    sequence,
    answeredBelow: 1,
    operations: [operation],
    refusal: denial,
  });

const oneKey = compilePolicies({
  realms: { agents: { tls: { issuer: 'PEM', identity: 'cn' } } },
  policies: { all: [{ allow: ['*'], on: '**' }, { limit: { keys: 1 } }] },
  bindings: [{ realm: 'agents', policies: ['all'] }],
});

const codeOf = (answer: AnswerBody): string => (answer.kind === 'failed' ? answer.failure.code : 'ok');

/** An agent at a follower. `forwarded` gets all commands that leave that server. */
const start = async (options: Partial<ServerClusterOptions> = {}) => {
  const cluster = await ServerCluster.start({ servers: 3, ...options });
  await cluster.time.run(2000);
  const [leader = 0, follower = 0, third = 0] = [cluster.leader, ...cluster.followers];
  const forwarded: Command[] = [];
  cluster.network.lose(follower, leader, ({ forward }) => {
    forwarded.push(...forward.map(decodeCommand));
    return false;
  });
  const outcome = async (agent: Agent, request: number) => codeOf(await cluster.answer(agent, request));
  return { cluster, leader, follower, third, forwarded, outcome, web: await cluster.node(follower, 'web1') };
};

const old = 'old'.repeat(250_000);

/** After `setup`, a write of `old` to the key `config` is refused, and deleting `obstacle` ends that. */
const reasons = [
  {
    reason: 'a quota of the policy file',
    options: { fileLimits: (principal) => oneKey.scopeFor(principal).limits },
    setup: put('obstacle', 'x'),
    code: 'QUOTA_EXCEEDED',
  },
  {
    reason: 'the size limit',
    options: { storeBytesMax: () => 1_500_000 },
    setup: put('obstacle', 'x'.repeat(750_000)),
    code: 'QUOTA_EXCEEDED',
  },
  { reason: 'a sensitive value', options: {}, setup: put('config', 'x', true), code: 'INVALID_ARGUMENT' },
  { reason: 'the policies', options: {}, setup: put('obstacle', 'x'), code: 'PERMISSION_DENIED' },
] satisfies { reason: string; options: Partial<ServerClusterOptions>; setup: Operation; code: string }[];

// Promise: total-order
test.each(reasons)(
  'the retry of a write that $reason has refused does not replace a later write',
  async (how) => {
    const { cluster, third, web, outcome } = await start(how.options);
    await outcome(web, web.write([how.setup], 1));
    const [refusedWrite, ...later] = [
      put('config', old),
      deleteOperation(how.setup.key),
      put('config', 'new'),
    ];
    if (how.code === denial.code) sendDenied(web, refusedWrite, 2);
    else web.write([refusedWrite], 2);
    for (const [index, operation] of later.entries()) web.write([operation], 3 + index);
    await cluster.time.run(500);
    web.close();

    const again = cluster.agent(third, web.session);
    again.subject = web.subject;
    await cluster.answer(again, again.open(true));
    const retries = [refusedWrite, ...later].map((operation, index) => again.write([operation], 2 + index));
    const outcomes: string[] = [];
    for (const retry of retries) outcomes.push(await outcome(again, retry));
    expect(outcomes).toEqual([how.code, 'ok', 'ok']);
    const got = await cluster.answer(again, again.send({ kind: 'get', key: 'config', stale: false }));
    expect(got.kind === 'got' && Buffer.from(got.future?.value ?? []).toString()).toBe('new');
  },
);

// Promise: idempotent-retries
test('a denied retry gets the first answer, and another write with its number does not', async () => {
  const { web, outcome } = await start();
  await outcome(web, web.write([put('k', 'first')], 1));
  expect(await outcome(web, sendDenied(web, put('k', 'first'), 1))).toBe('ok');
  expect(await outcome(web, sendDenied(web, put('k', 'other'), 1))).toBe('STALE_REQUEST');
});

// Promise: sensitive-values
describe('a write that would expose a secret', () => {
  test('leaves its server without its operations, also after a deletion that fails', async () => {
    const { web, outcome, forwarded } = await start();
    await outcome(web, web.write([put('k', 'old', true)]));
    web.write([deleteOperation('k', { ifRevision: 999 })]);
    expect(await outcome(web, web.write([put('k', 'new secret')]))).toBe('INVALID_ARGUMENT');
    expect(forwarded.at(-1)).toMatchObject({ sequence: 3, operations: [], refusal: { operation: 0 } });
    expect(forwarded.filter((command) => command.kind === 'write' && command.sequence === 3)).toHaveLength(1);
  });

  test('is not refused by a follower that has yet to see the deletion', async () => {
    const { cluster, leader, follower, web, outcome } = await start();
    await outcome(web, web.write([put('k', 'old', true)]));
    const other = await cluster.node(leader, 'web1');
    cluster.slowDisk(follower, () => 50);
    await outcome(other, other.write([deleteOperation('k')]));
    const [first, second] = [web.write([put('k', 'first')]), web.write([put('k', 'second', true)])];
    const answers = [await cluster.answer(web, first), await cluster.answer(web, second)];
    const [one = 0, two = 0] = answers.map((answer) =>
      answer.kind === 'written' ? answer.result.revision : NaN,
    );
    expect(one).toBeLessThan(two);
  });

  test('does not hold up its session once it has timed out', async () => {
    const { cluster, follower, web, outcome } = await start();
    await outcome(web, web.write([put('k', 'old', true)], 1));
    const write = {
      kind: 'write',
      session: web.session,
      principal: 'agents:web1',
      answeredBelow: 1,
    } as const;
    cluster.slowDisk(follower, () => 50);
    web.write([put('a', 'x')], 2);
    const suspect = web.send({ ...write, sequence: 3, operations: [put('k', 'new')], timeoutMs: 1 });
    const later = web.write([put('b', 'x')], 4);
    expect([await outcome(web, suspect), await outcome(web, later)]).toEqual(['TIMED_OUT', 'ok']);
  });
});
