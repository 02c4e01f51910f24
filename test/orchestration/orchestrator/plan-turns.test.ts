/** Nodes of a plan take the same turns as ordinary runs and `futurestore turn`. */
import { afterEach, beforeEach, expect, test } from 'vitest';
import { cancelledResult, readRunFacts, resumedRun } from '../../../src/orchestration/plans/engine/index.ts';
import {
  nodeRecordKey,
  orderKey,
  orderResultKey,
  planResultKey,
  planRunKey,
} from '../../../src/protocol/keys/index.ts';
import { writePlanResult } from '../../../src/orchestration/plans/records/index.ts';
import type { OrderResult, Step } from '../../../src/orchestration/plans/model/index.ts';
import { turnMoveOperations } from '../../../src/orchestration/orchestrator/runs/turn-writes.ts';
import {
  connectionKey,
  turnQueuesIn,
  holderProblem,
  type TurnParticipant,
} from '../../../src/orchestration/waits/index.ts';
import type { Future } from '../../../src/protocol/index.ts';
import {
  holderExitedRejection,
  turnAtWorkKey,
  turnGrantedKey,
  turnKey,
  turnSubkeysPattern,
  turnWaitReasonKey,
  writeTurnRequest,
} from '../../../src/protocol/waiting/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { minuteMs, planOf, runOf, stepOf, work } from '../plans/engine/support/plans.ts';
import { declareOperation } from './support/nodes.ts';
import { openPolicies, PlanCluster, textOf } from './support/plan-cluster.ts';

let cluster: PlanCluster;
beforeEach(async () => {
  cluster = await PlanCluster.begin();
});
afterEach(() => expect(cluster.servers.fatal).toEqual([]));

const patching = (more: Partial<Step> = {}): Step =>
  stepOf('patch', { turn: { name: 'etcd', atMost: 1 }, targets: ['web1', 'web2'], ...more });

const list = async (pattern: string): Promise<readonly Future[]> => {
  const { agent, servers } = cluster;
  const asked = { kind: 'list', pattern, after: '', limit: 1000, values: true, stale: false } as const;
  const answer = await servers.answer(agent, agent.send(asked));
  if (answer.kind !== 'listed') throw new Error(`list was answered ${JSON.stringify(answer)}`);
  return answer.futures;
};

const line = async (): Promise<readonly TurnParticipant[]> => {
  await cluster.servers.time.run(1000);
  const futures = [...(await list(turnSubkeysPattern('etcd'))), ...(await list(turnKey('*', 'etcd')))];
  return turnQueuesIn(futures).get('etcd') ?? [];
};

/** 'web1 has', 'web2 waits', or 'web1 keeps: …' */
const seekers = async (): Promise<readonly string[]> =>
  (await line()).map((seeker) => {
    const trouble = holderProblem(seeker);
    if (seeker.granted.state === 'pending') return `${seeker.node} waits`;
    return `${seeker.node} ${trouble === undefined ? 'has' : `keeps: ${trouble}`}`;
  });

const leftovers = async (): Promise<readonly string[]> => {
  await cluster.servers.time.run(1000);
  return (await list('nodes/*/turns/**')).map(({ key }) => key);
};

/** A program of the node takes its turn, as ordinary runs of Puppet do. */
const programAsks = (node: string, atMost = 1): Promise<void> =>
  cluster.write([
    resolveOperation(turnKey(node, 'etcd'), textOf(writeTurnRequest({ atMost }))),
    declareOperation(turnAtWorkKey(node, 'etcd'), true),
    declareOperation(turnGrantedKey(node, 'etcd'), true),
  ]);

/** Also if some of them are not there. */
const remove = (...keys: readonly string[]): Promise<void> =>
  cluster.write(
    keys.flatMap((key) => [declareOperation(key), { kind: 'delete', key, preconditions: {} } as const]),
  );

const programGivesBack = (node: string): Promise<void> =>
  remove(...[turnGrantedKey, turnWaitReasonKey, turnKey, turnAtWorkKey].map((keyOf) => keyOf(node, 'etcd')));

const has = (order: string) => (): boolean => cluster.nodes.orders.includes(order);

const changed: OrderResult = { outcome: 'changed', runs: [] };

test('a node starts when an ordinary run elsewhere has released the turn, and the next run waits until its check is ok', async () => {
  await programAsks('web9');
  await cluster.start(runOf(planOf(patching({ check: { work: work('ok'), tries: 1, trySleepMs: 0 } }))));
  cluster.nodes.work();
  expect(await seekers()).toEqual(['web9 has', 'web1 waits']);
  cluster.nodes.work();
  expect(cluster.nodes.orders).toEqual([]);
  cluster.nodes.behave = (_, order) => (order === 'patch.1' ? changed : 'works');
  await programGivesBack('web9');
  await cluster.until('the check is under way', has('web1/patch.check.1'));
  await programAsks('web9');
  expect(await seekers()).toEqual(['web1 has', 'web9 waits']);
  cluster.nodes.behave = () => changed;
  cluster.nodes.work();
  expect(await seekers()).toEqual(['web9 has', 'web2 waits']);
  expect(cluster.nodes.orders).toEqual(['web1/patch.1', 'web1/patch.check.1']);
  await programGivesBack('web9');
  await cluster.end();
  expect(cluster.resultOf()?.outcome).toBe('ok');
  expect(await leftovers()).toEqual([]);
});

test('a node that is not healthy keeps its turn, and the run that resumes the plan continues with it', async () => {
  const plan = planOf(patching({ maxFailures: 0 }));
  cluster.nodes.behave = () => ({ outcome: 'failed', cause: 'no quorum', runs: [] });
  await cluster.start(runOf(plan));
  await cluster.end();
  await programAsks('web9');
  expect(await seekers()).toEqual(['web1 keeps: step patch of release (r1): no quorum', 'web9 waits']);
  cluster.nodes.behave = () => changed;
  await cluster.start(resumedRun(runOf(plan), 'r1', cluster.resultOf() ?? expect.unreachable()), 'r2');
  await cluster.until('the run goes on with the node', () => cluster.nodes.orders.length > 1);
  expect(cluster.nodes.orders).toEqual(['web1/patch.1', 'web1/patch.1']);
  expect(await seekers()).toEqual(['web9 has', 'web2 waits']);
  await programGivesBack('web9');
  await cluster.end('r2');
  expect(await leftovers()).toEqual([]);
});

// The end of the run writes the lost result anew. A slow network lets another decision come between that and the keeping of the turn.
test.each([1, 15])(
  'a node that is lost while working keeps its turn, with a delay of %i ms',
  async (delayMs) => {
    cluster.nodes.behave = () => 'works';
    await cluster.start(runOf(planOf(patching({ maxFailures: 0 }))));
    await cluster.until('web1 is at work', has('web1/patch.1'));
    await programAsks('web9');
    expect(await seekers()).toEqual(['web1 has', 'web9 waits']);
    cluster.nodes.behave = () => undefined;
    cluster.servers.network.delayMs = delayMs;
    const key = orderResultKey(orderKey('web1', 'r1', 'patch.1'));
    const rejection = { code: 'PRODUCER_LOST', message: 'lost' };
    await cluster.write([{ kind: 'reject', key, preconditions: {}, rejection, supersede: false }]);
    await cluster.end();
    expect(await seekers()).toEqual([expect.stringMatching(/^web1 keeps/), 'web9 waits']);
  },
);

test('the limit of a step also applies to a node whose program has asked with a higher one', async () => {
  cluster.nodes.behave = () => 'works';
  for (const node of ['web8', 'web9', 'web1']) await programAsks(node, 2);
  await cluster.start(runOf(planOf(patching({ targets: ['web1'] }))));
  await programGivesBack('web8');
  expect(await seekers()).toEqual(['web9 has', 'web1 has']);
  cluster.nodes.work();
  expect(cluster.nodes.orders).toEqual([]);
  await programGivesBack('web9');
  await cluster.until('web1 begins', has('web1/patch.1'));
});

test('a step that handles a failure gets its turn after the window has closed', async () => {
  cluster.nodes.behave = () => 'works';
  const undo = patching({ targets: ['web1'], when: [{ steps: ['web'], is: 'failed' }] });
  const { agent, servers } = cluster;
  const clock = await servers.answer(agent, agent.send({ kind: 'clock' }));
  const untilMs = ('clusterTimeMs' in clock ? clock.clusterTimeMs : 0) + 3000;
  await cluster.start(runOf(planOf(stepOf('web', { targets: ['web1'] }), undo), { untilMs }));
  await cluster.until('web1 is at work', has('web1/web.1'));
  await servers.time.run(4000);
  cluster.nodes.behave = (_, order) => (order === 'web.1' ? { outcome: 'failed', runs: [] } : changed);
  await cluster.end();
  expect(cluster.nodes.orders).toEqual(['web1/web.1', 'web1/patch.1']);
});

test('a run that is cancelled leaves the queue, and keeps the turn where a node was working', async () => {
  const cancel = async (): Promise<void> => {
    const facts = readRunFacts(cluster.nodes.futures);
    if (facts === undefined) throw new Error('there is no run');
    const result = textOf(writePlanResult(cancelledResult(facts, 'ann has cancelled it')));
    await cluster.write([resolveOperation(planResultKey('release', facts.id), result)]);
  };
  await programAsks('web9');
  await cluster.start(runOf(planOf(patching())));
  expect(await seekers()).toEqual(['web9 has', 'web1 waits']);
  cluster.nodes.work();
  await cancel();
  expect(await seekers()).toEqual(['web9 has']);

  await programGivesBack('web9');
  cluster.nodes.futures.clear();
  cluster.nodes.behave = () => 'works';
  await cluster.start(runOf(planOf(patching())), 'r2');
  await cluster.until('a node is at work', has('web1/patch.1'));
  await cluster.servers.time.run(100);
  cluster.nodes.work();
  await cancel();
  expect(await seekers()).toEqual([
    'web1 keeps: step patch of release (r2): the run finished: ann has cancelled it',
  ]);
});

test('a node that does not start releases its turn, and the step takes no other member down', async () => {
  cluster.nodes.behave = (node) => (node === 'web1' ? undefined : changed);
  await cluster.start(runOf(planOf(patching({ beginWithinMs: 2 * minuteMs }))));
  await cluster.until('the turn is there', has('web1/patch.1'));
  await programAsks('web9');
  expect(await seekers()).toEqual(['web1 has', 'web9 waits']);
  await cluster.servers.time.run(60_000);
  expect(await seekers()).toEqual(['web9 has', 'web2 waits']);
  await programGivesBack('web9');
  await cluster.until('the run has ended', () => cluster.resultOf() !== undefined, 5 * minuteMs);
  expect(cluster.resultOf()?.steps[0]).toMatchObject({
    done: [],
    leftOut: { web2: { outcome: 'skipped', cause: expect.stringContaining('web1 is down') as string } },
  });
  expect(await leftovers()).toEqual([]);
});

test('a step waits in its turn for a member whose relay has disconnected', async () => {
  const key = connectionKey('web2');
  const rejection = { code: 'PRODUCER_LOST', message: 'lost' };
  await cluster.write([{ kind: 'reject', key, preconditions: {}, rejection, supersede: false }]);
  cluster.nodes.behave = (node) => (node === 'web2' ? undefined : changed);
  await cluster.start(runOf(planOf(patching())));
  await cluster.until('web2 is probed', has('web2/patch.probe0.1'));
  expect([await seekers(), cluster.nodes.orders]).toEqual([['web1 has'], ['web2/patch.probe0.1']]);
  await cluster.write([{ kind: 'declare', key, preconditions: {}, renew: true, tied: false }]);
  cluster.nodes.behave = () => changed;
  await cluster.end();
  expect(cluster.resultOf()?.outcome).toBe('ok');
});

test('a node that has kept its turn keeps it if it is offline when a plan starts', async () => {
  await programAsks('web1');
  await cluster.servers.time.run(1000);
  const rejection = { code: 'TURN_FAILED', message: 'no quorum' };
  const key = turnAtWorkKey('web1', 'etcd');
  await cluster.write([{ kind: 'reject', key, preconditions: {}, rejection, supersede: false }]);
  cluster.nodes.behave = () => undefined;
  await cluster.start(runOf(planOf(patching({ targets: ['web1'], beginWithinMs: 5000 }))));
  await cluster.until('the node has its order', has('web1/patch.1'));
  expect(await seekers()).toEqual(['web1 has']);
  await cluster.end();
  expect(await seekers()).toEqual(['web1 keeps: no quorum']);
  cluster.nodes.behave = () => changed;
  await cluster.start(runOf(planOf(patching({ targets: ['web1'] }))), 'r2');
  await cluster.end('r2');
  expect(await leftovers()).toEqual([]);
});

test('a run whose window closes leaves the queue', async () => {
  await programAsks('web9');
  const untilMs = ((await list('nodes/*/turns/**'))[0]?.changedAtMs ?? 0) + 5000;
  await cluster.start(runOf(planOf(patching()), { untilMs }));
  expect(await seekers()).toEqual(['web9 has', 'web1 waits']);
  await cluster.end();
  expect(cluster.resultOf()).toMatchObject({ outcome: 'timed_out', isUnfinished: true });
  expect(await seekers()).toEqual(['web9 has']);
});

test('a run that a user has deleted leaves the queue, and nodes that are working keep their turns', async () => {
  await cluster.write(['web1', 'web2'].map((node) => resolveOperation(nodeRecordKey(node), '{}')));
  await programAsks('web9');
  await cluster.start(runOf(planOf(patching())));
  expect(await seekers()).toEqual(['web9 has', 'web1 waits']);
  await remove(planRunKey('release', 'r1'));
  await cluster.servers.time.run(2 * minuteMs);
  expect(await seekers()).toEqual(['web9 has']);
  await programGivesBack('web9');

  cluster.nodes.behave = () => 'works';
  await cluster.start(runOf(planOf(patching())), 'r2');
  await cluster.until('a node is at work', has('web1/patch.1'));
  await remove(planRunKey('release', 'r2'));
  await cluster.servers.time.run(2 * minuteMs);
  expect(await seekers()).toEqual(['web1 keeps: the program exited without releasing its turn']);
});

test('nothing is left of a plan whose turn a person has released', async () => {
  await cluster.write([resolveOperation(nodeRecordKey('web1'), '{}')]);
  cluster.nodes.behave = () => 'works';
  await cluster.start(runOf(planOf(patching({ targets: ['web1'] }))));
  await cluster.until('the node is at work', has('web1/patch.1'));
  const rejection = { code: 'TURN_RELEASED', message: 'web1 is replaced' };
  const key = turnGrantedKey('web1', 'etcd');
  await cluster.write([{ kind: 'reject', key, preconditions: {}, rejection, supersede: true }]);
  cluster.nodes.behave = () => changed;
  await cluster.end();
  expect(cluster.resultOf()?.outcome).toBe('ok');
  await cluster.servers.time.run(2 * minuteMs);
  expect(await leftovers()).toEqual([key]);
});

test('two steps with the same turn come one after the other on a node', async () => {
  const other = stepOf('other', { turn: { name: 'etcd', atMost: 1 }, targets: ['web1'] });
  let isFirst = true;
  cluster.nodes.behave = () => (isFirst ? 'works' : changed);
  await cluster.start(runOf(planOf(patching({ targets: ['web1'] }), other)));
  await cluster.servers.time.run(3000);
  cluster.nodes.work();
  expect(cluster.nodes.orders).toHaveLength(1);
  isFirst = false;
  await cluster.end();
  expect(cluster.resultOf()?.outcome).toBe('ok');
  expect(await leftovers()).toEqual([]);
});

test('a program of the node works in the turn of the plan, which ends after both', async () => {
  cluster.nodes.behave = () => 'works';
  await cluster.start(runOf(planOf(patching({ targets: ['web1'] }))));
  await cluster.until('the node is at work', has('web1/patch.1'));
  const [seeker] = await line();
  const atWork = turnAtWorkKey('web1', 'etcd');
  await cluster.write([declareOperation(atWork, true)]);
  // Whoever has not heard of the program yet can't give the turn back either.
  if (seeker === undefined) throw new Error('nobody has the turn');
  const { agent, servers } = cluster;
  const operations = turnMoveOperations(
    { plan: { name: 'release' }, id: 'r1' },
    { kind: 'give_back', seeker },
  );
  expect(await servers.answer(agent, agent.write(operations))).toMatchObject({
    failure: { code: 'PRECONDITION_FAILED' },
  });
  cluster.nodes.behave = () => changed;
  await cluster.end();
  await programAsks('web9');
  expect(await seekers()).toEqual(['web1 has', 'web9 waits']);
  await remove(atWork);
  expect(await seekers()).toEqual(['web9 has']);
});

test.for([
  { why: holderExitedRejection, left: [] },
  {
    why: { code: 'PRODUCER_LOST', message: 'The session has expired.' },
    left: ['web1 keeps: its process was killed or lost its connection'],
  },
])(
  'a step releases the turn of a lost program only if its exit is known: $why.message',
  async ({ why, left }) => {
    await programAsks('web1');
    expect(await seekers()).toEqual(['web1 has']);
    const request = writeTurnRequest({ atMost: 1 }, { id: 'a', phase: 'started', generation: 1 });
    await remove(turnKey('web1', 'etcd'));
    await cluster.write([
      resolveOperation(turnKey('web1', 'etcd'), textOf(request)),
      {
        kind: 'reject',
        key: turnAtWorkKey('web1', 'etcd'),
        preconditions: {},
        rejection: why,
        supersede: false,
      },
    ]);
    await cluster.start(runOf(planOf(patching({ targets: ['web1'] }))));
    await cluster.end();
    expect(cluster.nodes.orders).toEqual(['web1/patch.1']);
    expect(await seekers()).toEqual(left);
  },
);

test('turns continue under each new leader', async () => {
  const check = { work: work('ok'), tries: 1, trySleepMs: 0 };
  await programAsks('web9');
  await cluster.start(runOf(planOf(patching({ check }))));
  await cluster.loseLeader();
  expect(await seekers()).toEqual(['web9 has', 'web1 waits']);
  let last = '';
  cluster.nodes.behave = (node, order) =>
    `${node}/${order}` <= last || order.includes('probe') ? changed : 'works';
  await programGivesBack('web9');
  for (const order of ['web1/patch.1', 'web1/patch.check.1', 'web2/patch.1', 'web2/patch.check.1']) {
    await cluster.until(`${order} is given`, has(order));
    await cluster.loseLeader();
    expect(await seekers()).toEqual([`${order.slice(0, 4)} has`]);
    last = order;
  }
  await cluster.end();
  expect(await leftovers()).toEqual([]);
});

test('a run that may not take the turns starts nothing', async () => {
  cluster = await PlanCluster.begin({
    policies: {
      ...openPolicies,
      policies: {
        all: [
          { allow: ['*'], on: 'plans/**' },
          { allow: ['*'], on: 'nodes/*/orders/**' },
        ],
      },
    },
  });
  await cluster.start(runOf(planOf(patching())));
  await cluster.end();
  expect(cluster.resultOf()?.cause).toBe(
    'agents:test may not resolve nodes/web1/turns/etcd: no policy allows it',
  );
});

test('a no-op run takes no turn', async () => {
  await programAsks('web9');
  await cluster.start(runOf(planOf(patching()), { noop: true }));
  await cluster.end();
  expect(cluster.resultOf()?.outcome).toBe('ok');
});
