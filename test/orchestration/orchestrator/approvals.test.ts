/** Approvals with a rule, on servers in memory. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  confirmationWrite,
  type ApprovalRule,
  type PlanRun,
  type Step,
} from '../../../src/orchestration/plans/model/index.ts';
import {
  answerWrite,
  readQuestion,
  writePlanRun,
  type GivenAnswer,
  type Question,
} from '../../../src/orchestration/plans/records/index.ts';
import { approvalKey, planRunKey, answerKey, questionKey } from '../../../src/protocol/keys/index.ts';
import { resumedRun } from '../../../src/orchestration/plans/engine/index.ts';
import { eventsPattern, type RunEvent } from '../../../src/protocol/events/index.ts';
import { encodeAuthor, type PolicyDocument } from '../../../src/protocol/scopes/index.ts';
import { resolveOperation, type Agent } from '../../store/server/support/server-cluster.ts';
import { approvalOf, planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import { PlanCluster, textOf } from './support/plan-cluster.ts';

const jwt = { issuer: 'idp', audience: 'fs', algorithms: ['ES256'], keys: '{}', identity: 'sub' };
const policies: PolicyDocument = {
  realms: { agents: {}, sso: { jwt, vars: { groups: 'list:groups' } } },
  policies: {
    all: [{ allow: ['*'], on: '**' }],
    dba: [],
    'no-web': [{ deny: ['*'], on: 'nodes/web1/**' }],
    'no-approvals': [{ deny: ['*'], on: 'plans/*/runs/*/approvals/**' }],
  },
  bindings: [
    { policies: ['all'] },
    ...['dba', 'no-web', 'no-approvals'].map((name) => ({
      where: { groups: `${name} team` },
      policies: [name],
    })),
  ],
};
const dba = ['dba team'];

let cluster: PlanCluster;
beforeEach(async () => {
  cluster = await PlanCluster.begin({ policies });
});
afterEach(() => {
  expect(cluster.servers.fatal).toEqual([]);
});

/** Without groups, the author is missing, as with a write through an older server. */
const person = async (by: string, groups: readonly string[] | undefined): Promise<Agent> => {
  const [realm = '', name = ''] = by.split(':');
  const agent = cluster.servers.agent(cluster.servers.leader ?? 1);
  agent.subject = { principal: { realm, name }, credential: { realm, name } };
  if (groups !== undefined)
    agent.author = encodeAuthor({
      realm,
      name,
      attributes: { claims: {}, extensions: {}, lists: { groups } },
    });
  await cluster.servers.answer(agent, agent.open());
  return agent;
};

const gate = (rule: Partial<ApprovalRule> = {}, more: Partial<Step> = {}): Step =>
  approvalOf('gate', {
    work: {
      kind: 'approve',
      text: 'Deploy?',
      rule: { users: [], roles: ['dba'], count: 1, requesterMayAnswer: false, ...rule },
    },
    ...more,
  });
const web = stepOf('web', { targets: ['web1'], require: ['gate'] });
const gated = (rule?: Partial<ApprovalRule>, more?: Partial<PlanRun>): PlanRun =>
  runOf(planOf(gate(rule), web), more);

const questionOf = (run = 'r1'): Question | undefined => {
  const [question, began] = [questionKey('release', run, 'gate'), planRunKey('release', run)].map((key) =>
    cluster.nodes.futures.get(key),
  );
  return question && began && readQuestion(question, began);
};

const asked = (run = 'r1'): Promise<void> =>
  cluster.until('the run asks', () => questionOf(run) !== undefined);

const start = async (run: PlanRun, by = 'sso:ann@example.com', id = 'r1'): Promise<void> => {
  await cluster.start(run, id, await person(by, dba));
  await asked(id);
};

const idle = async (): Promise<void> => {
  const untilMs = cluster.servers.time.nowMs + 500;
  await cluster.until('time has passed', () => cluster.servers.time.nowMs > untilMs);
};

/** Returns why the answer does not count. */
const answer = async (
  by: string,
  groups: readonly string[] | undefined,
  given: Partial<GivenAnswer> = {},
  run = 'r1',
): Promise<string | undefined> => {
  const before = cluster.nodes.futures.get(answerKey('release', run, 'gate', by));
  const operation = answerWrite(
    { plan: 'release', run, step: 'gate', by },
    { question: questionOf(run)?.id ?? 1, ...given },
    before,
  );
  await cluster.write([operation], await person(by, groups));
  await idle();
  return questionOf(run)?.ignored.find((one) => one.by === by)?.reason;
};

const events = async (): Promise<readonly string[]> => {
  const { agent, servers } = cluster;
  const query = {
    kind: 'list',
    pattern: eventsPattern,
    after: '',
    limit: 100,
    values: true,
    stale: false,
  } as const;
  const page = await servers.answer(agent, agent.send(query));
  return (page.kind === 'listed' ? page.futures : [])
    .map(({ value }) => JSON.parse(textOf(value)) as RunEvent)
    .map(({ kind, by }) => `${kind} ${by}`);
};

// Promise: only-eligible-answers-after-the-question-count
test('orders follow only the approvals of enough different, eligible people, also across an election', async () => {
  await start(gated({ users: ['agents:carol'], count: 2 }));
  expect(await answer('sso:eve', ['dev'])).toBe('only agents:carol or role dba may answer');
  expect(await answer('sso:carol', [], { refusal: 'no' })).toContain('may answer');
  expect(await answer('sso:bob', dba)).toBeUndefined();
  await cluster.loseLeader();
  await asked();
  for (const again of ['sso:bob', 'sso:Bob@example.com'])
    expect(await answer(again, dba)).toContain('each person counts once');
  expect(await answer('agents:carol', undefined)).toContain('stored without its author');
  expect(await answer('agents:carol', [], { question: 1 })).toContain(
    'not an answer to the current question',
  );
  await cluster.write([confirmationWrite(approvalKey('release', 'r1', 'gate'), undefined, 'no')]);
  await idle();
  expect([cluster.nodes.orders, cluster.resultOf()]).toEqual([[], undefined]);
  expect(await answer('agents:carol', [])).toBeUndefined();
  await cluster.end();
  expect([cluster.nodes.orders, cluster.resultOf()?.outcome]).toEqual([['web1/web.1'], 'ok']);
  expect((await events()).filter((line) => /^(?!answered|refused agents:test)/.test(line))).toEqual([
    'started sso:ann@example.com',
    'asked system:orchestrator',
    'approved sso:bob',
    'approved agents:carol',
    'ended system:orchestrator',
  ]);
});

test('an answer before the question does not count, even if it guesses its id, and its author can answer again', async () => {
  cluster.nodes.behave = () => undefined;
  await cluster.start(
    runOf(planOf(stepOf('first', { targets: ['db1'] }), gate({}, { require: ['first'] }), web)),
  );
  await idle();
  const latest = Math.max(...[...cluster.nodes.futures.values()].map(({ revision }) => revision));
  // This answer and the node's result come before the question.
  const guess = latest + 3;
  await answer('sso:bob', dba, { question: guess });
  cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
  await asked();
  await idle();
  expect(questionOf()).toMatchObject({ id: guess, approvedBy: [] });
  await answer('sso:bob', dba);
  await cluster.end();
  expect(cluster.resultOf()?.outcome).toBe('ok');
});

describe('the requester', () => {
  test('may not answer under any spelling of the name', async () => {
    await start(gated({ roles: [] }));
    for (const by of [
      'sso:ann@example.com',
      'sso:ANN@Example.com',
      'sso:ann=2Bops@example.com',
      'agents:ann',
    ])
      expect(await answer(by, dba), by).toContain('the requester may not answer');
    expect(await answer('sso:anne@example.com', [])).toBeUndefined();
    await cluster.end();
  });

  test('may answer if the rule says so', async () => {
    await start(gated({ requesterMayAnswer: true }));
    expect(await answer('sso:ann@example.com', dba)).toBeUndefined();
    await cluster.end();
  });

  test('stays one when others resume the run, which asks again', async () => {
    let run = gated();
    cluster.nodes.behave = () => ({ outcome: 'failed', runs: [] });
    for (const [id, by] of [
      ['r1', 'sso:ann'],
      ['r2', 'sso:bob'],
    ] as const) {
      await start(run, by, id);
      await answer('sso:dan', dba, {}, id);
      await cluster.end(id);
      run = resumedRun(run, id, cluster.resultOf(id) ?? { outcome: 'failed', steps: [] }, by);
    }
    await start(run, 'sso:carol', 'r3');
    for (const by of ['sso:ann', 'sso:bob', 'sso:carol'])
      expect(await answer(by, dba, {}, 'r3')).toContain(`${by} requested this run`);
    expect(cluster.nodes.orders).toHaveLength(2);
  });
});

test('one eligible refusal ends it, also from a person who has approved', async () => {
  await start(gated({ count: 2 }));
  await answer('sso:bob', dba);
  await answer('sso:bob', dba, { refusal: 'wrong version' });
  await answer('sso:carol', dba);
  expect(cluster.resultOf()).toMatchObject({
    outcome: 'failed',
    cause: 'step gate was refused by bob: wrong version',
  });
  expect(cluster.nodes.orders).toEqual([]);
  expect(await events()).toContain('refused sso:bob');
});

test('approvals are void when the run is replaced', async () => {
  await start(gated({ count: 2 }));
  await answer('sso:bob', dba);
  const old = questionOf()?.id ?? 0;
  const other = runOf(planOf(gate({ count: 2 }), { ...web, targets: ['db1'] }));
  await cluster.write([
    resolveOperation(planRunKey('release', 'r1'), textOf(writePlanRun(other)), { supersede: true }),
  ]);
  await idle();
  expect(await answer('sso:carol', dba, { question: old })).toContain(
    'not an answer to the current question',
  );
  expect(questionOf()?.approvedBy).toEqual([]);
});

// Promise: no-option-skips-an-approval-with-a-rule
describe('a run that is written by hand', () => {
  const first = stepOf('first', { targets: ['db1'] });
  const conditional = gate({}, { when: [{ steps: ['first'], is: 'ok' }] });

  test.each([
    ['skips the step', gated({}, { skip: ['gate'] })],
    ['skips what its condition tests', runOf(planOf(first, conditional, web), { skip: ['first'] })],
    [
      'catches its refusal',
      runOf(planOf(gate({}, { catchErrors: true }), { ...web, require: [], after: ['gate'] })),
    ],
  ])('and %s fails without an order', async (_, run) => {
    await cluster.start(run);
    await cluster.end();
    expect(cluster.resultOf()?.cause).toContain('step gate is an approval with a rule');
    expect(cluster.nodes.orders).toEqual([]);
  });

  test.each([
    ['is a dry run', gated({}, { noop: true })],
    ['is in a dry sub-plan', runOf(planOf(gate({}, { noop: true }), web))],
    ['calls the step done', gated({}, { resumes: { run: 'r0', done: { gate: ['web1'] } } })],
    [
      'skips the step after it',
      runOf(planOf(gate(), web, { ...first, require: ['web'] }), { skip: ['web'] }),
    ],
  ])('and %s still asks', async (_, run) => {
    await cluster.write([confirmationWrite(approvalKey('release', 'r1', 'gate'), undefined)]);
    await start(run);
    await idle();
    expect([cluster.nodes.orders, cluster.resultOf()]).toEqual([[], undefined]);
  });
});

test("a run is denied what its author's group is denied", async () => {
  await cluster.start(
    runOf(planOf({ ...web, require: [] })),
    'r1',
    await person('sso:bob', ['dev', 'no-web team']),
  );
  await cluster.end();
  expect(cluster.resultOf()?.cause).toContain('sso:bob may not resolve nodes/web1/orders/r1/web.1');
});

test('a starter who may not write questions can use a confirmation, but a control fails', async () => {
  const starter = await person('sso:bob', ['no-approvals team']);
  await cluster.start(runOf(planOf(approvalOf('gate'), web)), 'r1', starter);
  await idle();
  await cluster.write([confirmationWrite(approvalKey('release', 'r1', 'gate'), undefined)]);
  await cluster.end();
  expect([cluster.resultOf()?.outcome, cluster.logged]).toEqual(['ok', []]);
  await cluster.start(gated(), 'r2', starter);
  await cluster.end('r2');
  expect(cluster.resultOf('r2')?.cause).toContain(
    'may not resolve plans/release/runs/r2/approvals/gate/question',
  );
});

test('questions and answers are deleted with their run, and its events stay', async () => {
  cluster = await PlanCluster.begin({ policies, limits: { finishedRunsMax: 0 } });
  await start(gated());
  await answer('sso:bob', dba);
  await cluster.until('the run is deleted', () => cluster.nodes.futures.size === 0);
  expect(await events()).toHaveLength(5);
});
