import { expect, onTestFinished, test, vi } from 'vitest';
import { deleteOperation, resolveOperation } from '../../../src/client/index.ts';
import { sealedContentType } from '../../../src/protocol/index.ts';
import { Commands } from '../../../src/store/server/requests/commands.ts';
import { put } from './support/members.ts';
import { ServerCluster } from './support/server-cluster.ts';

const sensitive = { sensitive: true, supersede: true };
const sealed = { ...sensitive, contentType: sealedContentType };

const started = async () => {
  const cluster = await ServerCluster.start({ servers: 3 });
  const agent = cluster.agent(cluster.followers[0] ?? 0);
  await cluster.answer(agent, agent.open());
  const outcome = async (request: number): Promise<string> => {
    const answer = await cluster.answer(agent, request);
    return answer.kind === 'failed' ? answer.failure.message : answer.kind;
  };
  return { cluster, agent, outcome };
};

// Promise: sensitive-values
test.each([
  ['sealed', 'plain', sealed, { supersede: true }, /^k is sealed, and the new value is not/],
  ['sealed', 'sensitive', sealed, sensitive, /^k is sealed, and the new value is not/],
  ['sensitive', 'plain', sensitive, { supersede: true }, /^k is sensitive, and the new value is not/],
  ['expired sensitive', 'plain', { ...sensitive, ttlMs: 100 }, {}, /^k is sensitive/],
  ['sealed', 'sealed', sealed, sealed, /^written$/],
  ['sensitive', 'sealed', sensitive, sealed, /^written$/],
])('a %s value keeps its protection when a %s one follows', async (_, __, first, second, wanted) => {
  const { cluster, agent, outcome } = await started();
  await outcome(agent.write([resolveOperation('k', 'old', first)]));
  await cluster.time.run(2_000);
  expect(await outcome(agent.write([...put('other'), resolveOperation('k', 'new', second)]))).toMatch(wanted);
});

const plain = (options = {}) => resolveOperation('k', 'password', options);

// Promise: sensitive-values
test.each([
  ['lacks supersede', [plain()], 'ALREADY_SETTLED', 0],
  ['is for an absent key', [plain({ ifAbsent: true })], 'PRECONDITION_FAILED', 0],
  ['names another revision', [plain({ ifRevision: 99 })], 'PRECONDITION_FAILED', 0],
  ['follows a failing operation', [deleteOperation('absent'), plain()], 'NOT_FOUND', 0],
  ['follows a valid operation', [...put('other'), plain()], 'ALREADY_SETTLED', 1],
  [
    'follows a failing deletion',
    [deleteOperation('k', { ifRevision: 99 }), plain()],
    'PRECONDITION_FAILED',
    0,
  ],
])(
  'a plain value that %s gets the usual error, and stays out of the log',
  async (_, operations, code, operation) => {
    const { cluster, agent, outcome } = await started();
    const submit = vi.spyOn(Commands.prototype, 'submit');
    onTestFinished(() => submit.mockRestore());
    for (const protection of [sensitive, sealed]) {
      await outcome(agent.write([resolveOperation('k', 'old', protection)]));
      expect(await cluster.answer(agent, agent.write(operations))).toMatchObject({
        failure: { code, operation },
      });
    }
    const logged = submit.mock.calls.flatMap(([command]) =>
      command.kind === 'write' ? command.operations : [],
    );
    expect(logged.map((one) => one.kind === 'resolve' && Buffer.from(one.value).toString())).toEqual([
      'old',
      'old',
    ]);
  },
);

test('deleting the key drops the protection, also in the same batch or just before', async () => {
  const { agent, outcome } = await started();
  await outcome(agent.write(['a', 'b'].map((key) => resolveOperation(key, 'old', sealed))));
  expect(await outcome(agent.write([deleteOperation('a'), ...put('a')]))).toBe('written');
  agent.write([deleteOperation('b')]);
  expect(await outcome(agent.write(put('b')))).toBe('written');
});

test('a repeated write gets its first answer, although the key was protected since', async () => {
  const { agent, outcome } = await started();
  await outcome(agent.write(put('k'), 1));
  await outcome(agent.write([resolveOperation('k', 'secret', sensitive)], 2));
  expect(await outcome(agent.write(put('k'), 1))).toBe('written');
});
