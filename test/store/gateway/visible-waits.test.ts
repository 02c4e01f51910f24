/** Who asks who waits sees only keys that the policies let it list. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { AnswerBody, OpenAwait, RequestBody } from '../../../src/protocol/index.ts';
import { startGateway } from './harness.ts';
import type { Rig, TestAgent } from './harness.ts';

let rig: Rig;
let agent: TestAgent;
beforeEach(async () => {
  rig = await startGateway();
  agent = await rig.greeted();
});
afterEach(() => rig.close());

const question = (pattern: string): RequestBody => ({ kind: 'waits', pattern, after: '', limit: 10 });

const openAwait = (...alternatives: readonly (readonly string[])[]): OpenAwait => ({
  member: 1,
  server: 'server-1',
  principal: 'puppet:db1',
  clientName: 'relay',
  sinceMs: 1,
  alternatives: alternatives.map((keys) => ({ keys, hidden: 0 })),
});

const answered = async (pattern: string, awaits: readonly OpenAwait[]): Promise<readonly OpenAwait[]> => {
  const before = rig.port.requests.length;
  const request = agent.request(question(pattern));
  await rig.port.until(({ requests }) => requests.length > before);
  const body: AnswerBody = { kind: 'waits', page: { awaits, next: undefined, silent: [] } };
  rig.gateway.deliver([{ kind: 'answer', connection: 1, request, body }]);
  const answer = await agent.answer(request);
  if (answer.kind !== 'waits') throw new Error(`the question was answered ${JSON.stringify(answer)}`);
  return answer.page.awaits;
};

// Promise: hidden-keys
describe('the answer to who waits', () => {
  test('has only keys that the policies let the agent list, and counts the others', async () => {
    const awaits = [openAwait(['shared/a', 'nodes/db1/x'], ['shared/secret/b'], ['shared/c'])];
    expect(await answered('**', awaits)).toMatchObject([
      {
        alternatives: [
          { keys: ['shared/a'], hidden: 1 },
          { keys: [], hidden: 1 },
          { keys: ['shared/c'], hidden: 0 },
        ],
      },
    ]);
  });

  test('leaves out an await of which only hidden keys match', async () => {
    const awaits = [
      openAwait(['nodes/db1/x']),
      openAwait(['shared/secret/b', 'shared/a']),
      { ...openAwait(), pattern: 'nodes/*/x', atLeast: 2 },
    ];
    expect(await answered('shared/secret/b', awaits)).toEqual([]);
    expect(await answered('nodes/*/x', awaits)).toEqual([]);
  });

  test('has an await of a pattern if the whole pattern may be listed', async () => {
    const allowed = { ...openAwait(), pattern: 'nodes/web1/*', atLeast: 2 };
    expect(await answered('**', [allowed, { ...allowed, pattern: 'shared/**' }])).toEqual([allowed]);
  });
});

test('an agent that may list no key of the pattern gets an error', async () => {
  const answer = await agent.answer(agent.request(question('nodes/db1/**')));
  expect(answer).toMatchObject({
    kind: 'failed',
    failure: {
      code: 'PERMISSION_DENIED',
      message:
        'puppet:web1 may not list any key of nodes/db1/**, and so may not see who waits for them: no policy allows it',
    },
  });
  expect(rig.port.requests).toEqual([]);
});

test('the gateway names the agents behind connections, and leaves out those that are gone', async () => {
  rig.gateway.deliver([{ kind: 'names_wanted', question: 7, connections: [1, 99] }]);
  await rig.port.until(({ notices }) => notices.some(({ kind }) => kind === 'named'));
  expect(rig.port.notices).toContainEqual({
    kind: 'named',
    question: 7,
    agents: [{ connection: 1, principal: 'puppet:web1', clientName: 'test' }],
  });
});
