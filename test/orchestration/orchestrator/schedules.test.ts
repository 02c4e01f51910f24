/** Schedules on whole servers: whoever leads starts their runs, and none is begun twice. */
import { afterEach, describe, expect, test } from 'vitest';
import {
  groupKey,
  nodeRecordKey,
  nodeClassesKey,
  resultKeyOfRun,
  parsePlanOrOrderKey,
  scheduleKey,
  stateKeyOfSchedule,
  taskQuestionKey,
} from '../../../src/protocol/keys/index.ts';
import {
  readOrder,
  readPlanResult,
  readPlanRun,
  readScheduleState,
  writeGroup,
  writeNodeRecord,
  writeSchedule,
  writeScheduleState,
  writeTaskAnswer,
} from '../../../src/orchestration/plans/records/index.ts';
import { resumedRun } from '../../../src/orchestration/plans/engine/index.ts';
import type {
  PlanResult,
  Schedule,
  ScheduleState,
  TaskDescription,
} from '../../../src/orchestration/plans/model/index.ts';
import type { Future } from '../../../src/protocol/index.ts';
import { canonicalJson, type PolicyDocument, type Revocation } from '../../../src/protocol/scopes/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { cutResult } from '../plans/support/cut-result.ts';
import { openPolicies, PlanCluster, teamPolicies, textOf } from './support/plan-cluster.ts';

const minuteMs = 60_000;
const plan = `
steps:
  - name: web
    apply: profile::shop
    targets: web*
    concurrency: 1
`;

let cluster: PlanCluster;
/** Cluster time at the beginning of the test. */
let beganMs: number;

const clock = async (): Promise<number> => {
  const answer = await cluster.servers.answer(cluster.agent, cluster.agent.send({ kind: 'clock' }));
  if (answer.kind !== 'clock') throw new Error(`the clock answered ${answer.kind}`);
  return answer.clusterTimeMs;
};

const addNodes = (...names: readonly string[]): Promise<void> => addNodesThatTake('apply', names);

const addNodesThatTake = (kind: 'apply' | 'task', names: readonly string[]): Promise<void> =>
  cluster.write(
    names.map((name) =>
      resolveOperation(
        nodeRecordKey(name),
        textOf(writeNodeRecord({ version: '1', takes: [kind], knows: [kind], variables: {}, start: '1' })),
      ),
    ),
  );

const begin = async (policies?: PolicyDocument): Promise<void> => {
  cluster = await PlanCluster.begin(policies === undefined ? {} : { policies });
  beganMs = await clock();
};

/** Each minute, unless the test says something else. */
const schedule = async (
  name: string,
  more: Partial<Schedule> = {},
  agent = cluster.agent,
  state: Partial<ScheduleState> = {},
): Promise<void> => {
  const value: Schedule = {
    plan: 'release',
    files: { release: { file: 'release.yaml', text: plan } },
    tasks: {},
    parameters: {},
    noop: false,
    begins: { kind: 'again', calendar: '* * * * *' },
    zone: 'UTC',
    ...more,
  };
  const key = scheduleKey(name);
  await cluster.write(
    [
      resolveOperation(key, textOf(writeSchedule(value)), { supersede: true }),
      resolveOperation(
        stateKeyOfSchedule(key),
        textOf(writeScheduleState({ sinceMs: await clock(), isPaused: false, ...state })),
        { supersede: true },
      ),
    ],
    agent,
  );
};

const runs = (): readonly Future[] =>
  [...cluster.nodes.futures.values()].filter(({ key }) => /^plans\/[^/]+\/runs\/[^/]+$/.test(key));

const resultOf = ({ key }: Future): unknown => {
  const read = readPlanResult(cluster.nodes.futures.get(resultKeyOfRun(key))?.value ?? new Uint8Array());
  return read.ok ? read.value : undefined;
};

const stateOf = async (name: string): Promise<ScheduleState | undefined> => {
  const key = stateKeyOfSchedule(scheduleKey(name));
  const answer = await cluster.servers.answer(
    cluster.agent,
    cluster.agent.send({ kind: 'get', key, stale: false }),
  );
  const value = answer.kind === 'got' ? answer.future?.value : undefined;
  const read = value === undefined ? undefined : readScheduleState(value);
  return read?.ok === true ? read.value : undefined;
};

const pass = async (minutes: number): Promise<void> => {
  const { time } = cluster.servers;
  const endMs = time.nowMs + minutes * minuteMs;
  while (time.nowMs < endMs) {
    await time.run(500);
    cluster.nodes.work();
  }
};

const taskWith = (sum: string): TaskDescription => ({
  files: ['init.sh'],
  sums: { 'package/tasks/init.sh': sum.repeat(64) },
});

const sumsOrdered = (): unknown[] =>
  [...cluster.nodes.futures].flatMap(([key, { value = new Uint8Array() }]) => {
    const read = parsePlanOrOrderKey(key)?.kind === 'order' ? readOrder(value) : undefined;
    return read?.ok === true && read.value.work.kind === 'task' ? Object.values(read.value.work.sums) : [];
  });

describe('a schedule', () => {
  afterEach(() => expect(cluster.servers.fatal).toEqual([]));

  test('starts a run at each of its times, for the nodes that exist then', async () => {
    await begin();
    await addNodes('web1');
    await schedule('often');
    await pass(1.5);
    await addNodes('web2');
    await pass(1);
    expect(runs()).toHaveLength(2);
    expect(cluster.nodes.orders).toEqual(['web1/web.1', 'web1/web.1', 'web2/web.1']);
    expect(runs().map(resultOf)).toMatchObject([{ outcome: 'ok' }, { outcome: 'ok' }]);
    for (const { changedAtMs } of runs()) expect(changedAtMs % minuteMs).toBeLessThan(1000);
  });

  test('finds the nodes by groups and classes, as they are then', async () => {
    await begin();
    await addNodes('web1', 'web2');
    const set = (key: string, value: string | Uint8Array) =>
      cluster.write([
        resolveOperation(key, typeof value === 'string' ? value : textOf(value), { supersede: true }),
      ]);
    await set(groupKey('shop'), writeGroup({ nodes: ['web1'] }));
    for (const node of ['web1', 'web2']) await set(nodeClassesKey(node), '["app"]');
    const text = plan.replace('web*', 'group=shop and class=app');
    await schedule('often', { files: { release: { file: 'release.yaml', text } } });
    await pass(1.5);
    await set(groupKey('shop'), writeGroup({ nodes: ['web2'] }));
    await pass(1);
    expect(cluster.nodes.orders).toEqual(['web1/web.1', 'web2/web.1']);
    await cluster.write([{ kind: 'delete', key: groupKey('shop'), preconditions: {} }]);
    await pass(1);
    expect(runs().map(resultOf).at(-1)).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining('there is no group shop') as string,
    });
  });

  test('starts each run once, whichever leader dies at that moment', async () => {
    await begin();
    await addNodes('web1');
    await schedule('often');
    const { time } = cluster.servers;
    for (let round = 0; round < 8; round += 1) {
      const nowMs = await clock();
      // Sooner or later before the time or after it.
      await time.run(minuteMs - (nowMs % minuteMs) + (round - 3) * 3);
      await cluster.loseLeader();
      await pass(0.3);
    }
    await pass(1);
    const minutes = runs().map(({ key }) => /\d{8}-\d{4}/.exec(key)?.[0]);
    expect(minutes.length).toBeGreaterThanOrEqual(8);
    expect(new Set(minutes).size).toBe(minutes.length);
    const elapsed = Math.floor((await clock()) / minuteMs) - Math.floor(beganMs / minuteMs);
    expect(minutes).toHaveLength(elapsed);
  });

  test('starts no time twice when the clocks of all servers jump', async () => {
    await begin();
    await addNodes('web1');
    await schedule('often');
    const jump = (ms: number): void => {
      for (const server of cluster.servers.clocks.values()) server.wallOffsetMs += ms;
    };
    await pass(1.2);
    const before = runs().length;
    jump(180 * minuteMs);
    await pass(2);
    // Of all the times that were skipped, only the last one is started late.
    const after = runs().length;
    expect(after - before).toBeLessThanOrEqual(3);
    expect(after - before).toBeGreaterThanOrEqual(2);
    jump(-180 * minuteMs);
    await cluster.loseLeader();
    await pass(3);
    const minutes = runs().map(({ key }) => /\d{8}-\d{4}/.exec(key)?.[0]);
    expect(new Set(minutes).size).toBe(minutes.length);
  });

  test('catches up on a start during an outage, or reports that it was too late', async () => {
    await begin();
    await addNodes('web1');
    const atMs = beganMs + 2 * minuteMs;
    await schedule('soon', { begins: { kind: 'once', atMs } });
    await schedule('late', { begins: { kind: 'once', atMs }, windowMs: 3 * minuteMs });
    await cluster.lose(6 * minuteMs);
    await pass(0.5);
    expect(runs()).toHaveLength(1);
    expect(await stateOf('soon')).toMatchObject({ sinceMs: atMs, run: { plan: 'release' } });
    expect(await stateOf('late')).toEqual({
      sinceMs: atMs,
      isPaused: false,
      leftOut: { atMs, reason: 'no server could start the run in time' },
    });
  });

  test('has the rights of its author, and no others', async () => {
    const may = (on: string): PolicyDocument['policies'][string] => [{ allow: ['*'], on }];
    await begin({
      realms: openPolicies.realms,
      policies: {
        all: may('**'),
        some: [...may('schedules/**'), ...may('plans/**'), ...may('nodes/web1/orders/**')],
      },
      bindings: [
        { realm: 'agents', principal: 'a0', policies: ['all'] },
        { realm: 'agents', principal: 'ann', policies: ['some'] },
      ],
    });
    const ann = await cluster.operator('ann');
    cluster.agent = await cluster.operator('a0');
    await addNodes('web1');
    await schedule('often', {}, ann);
    await pass(1.2);
    expect(runs()).toMatchObject([{ producer: 'agents:ann' }]);
    expect(runs().map(resultOf)).toMatchObject([{ outcome: 'ok' }]);
    await addNodes('web2');
    await pass(1);
    expect(runs().map(resultOf)).toMatchObject([
      { outcome: 'ok' },
      { outcome: 'failed', cause: expect.stringContaining('agents:ann') },
    ]);
  });

  test('whose writer may not start runs is logged once, and starts nothing', async () => {
    await begin({
      realms: openPolicies.realms,
      policies: { all: [{ allow: ['*'], on: '**' }], few: [{ allow: ['*'], on: 'schedules/**' }] },
      bindings: [
        { realm: 'agents', principal: 'a0', policies: ['all'] },
        { realm: 'agents', principal: 'bob', policies: ['few'] },
      ],
    });
    const bob = await cluster.operator('bob');
    cluster.agent = await cluster.operator('a0');
    await addNodes('web1');
    await schedule('often', {}, bob);
    await pass(4);
    expect(runs()).toEqual([]);
    expect(cluster.logged).toEqual([expect.stringContaining('agents:bob')]);
    expect((await stateOf('often'))?.leftOut?.reason).toMatch(
      /^its author may no longer start it \(agents:bob may not .*schedule add --replace$/,
    );
  });

  const changeRevocation = async (
    kind: 'acl_revoke' | 'acl_restore',
    revocation: Revocation,
  ): Promise<void> => {
    const { servers, agent } = cluster;
    const asked = agent.send({ kind, by: agent.subject, revocation });
    expect(await servers.answer(agent, asked)).toMatchObject({ kind: 'access_changed' });
  };

  test.each<Revocation>([
    { kind: 'certificate', realm: 'agents', serial: 'a1' },
    { kind: 'issued_before', realm: 'agents', name: 'ann', atMs: 2000 },
    { kind: 'principal', realm: 'agents', name: 'ann' },
  ])('stops after a revocation by $kind and says why, until it is taken over', async (revocation) => {
    await begin();
    await addNodes('web1');
    await schedule('often', {}, await cluster.certifiedOperator('ann', 'a1'));
    await changeRevocation('acl_revoke', { kind: 'certificate', realm: 'agents', serial: 'a2' });
    await pass(1.2);
    expect(runs().map(resultOf)).toMatchObject([{ outcome: 'ok' }]);
    await changeRevocation('acl_revoke', revocation);
    await cluster.lose(1000);
    await pass(2);
    expect(runs()).toHaveLength(1);
    expect((await stateOf('often'))?.leftOut?.reason).toContain('the credential of agents:ann is revoked');
    await schedule('often', { windowMs: minuteMs }, await cluster.certifiedOperator('bob', 'b1'));
    await pass(2.2);
    expect(runs().at(-1)).toMatchObject({ producer: 'agents:bob' });
  });

  test.each([
    [2, 1],
    [12, 0],
  ])('that is refused for %i minutes starts %i runs afterwards', async (minutes, count) => {
    await begin();
    await addNodes('web1');
    const atMs = beganMs + minuteMs;
    await schedule('once', { begins: { kind: 'once', atMs } }, await cluster.certifiedOperator('ann', 'a1'));
    const revocation = { kind: 'certificate', realm: 'agents', serial: 'a1' } as const;
    await changeRevocation('acl_revoke', revocation);
    await pass(1 + minutes);
    await changeRevocation('acl_restore', revocation);
    await pass(1.2);
    expect(runs()).toHaveLength(count);
    expect((await stateOf('once'))?.leftOut?.reason.includes('is revoked')).toBe(
      count === 0 ? true : undefined,
    );
  });

  test.each([
    ['ann', 'ops', { outcome: 'ok' }],
    ['bob', 'dev', { outcome: 'ok' }],
    ['bob', 'contractors', { outcome: 'failed', cause: expect.stringMatching(/web2.*allows it$/) as string }],
  ])('passes the claims of its writer on to its runs: %s of %s', async (name, team, result) => {
    await begin(teamPolicies);
    await addNodes('web1', 'web2');
    await schedule('often', {}, await cluster.operator(name, { team }));
    await pass(1.2);
    expect(runs().map(resultOf)).toMatchObject([result]);
  });

  test('whose writer loses the rights a second time is logged again', async () => {
    const withBob = (on: string): PolicyDocument => ({
      realms: openPolicies.realms,
      policies: { ...openPolicies.policies, few: [{ allow: ['*'], on }] },
      bindings: [
        { realm: 'agents', principal: 'a0', policies: ['all'] },
        { realm: 'agents', principal: 'bob', policies: ['few'] },
      ],
    });
    await begin(withBob('schedules/**'));
    const bob = await cluster.operator('bob');
    const admin = await cluster.operator('a0');
    cluster.agent = admin;
    await schedule('often', {}, bob);
    await pass(1.2);
    for (const on of ['**', 'schedules/**']) {
      const document = Buffer.from(canonicalJson(withBob(on)));
      const asked = admin.send({ kind: 'acl_apply', by: admin.subject, document });
      expect(await cluster.servers.answer(admin, asked)).toMatchObject({ kind: 'access_changed' });
      await pass(1.5);
    }
    expect((await stateOf('often'))?.run).toBeDefined();
    expect(
      cluster.logged.filter((line) => line.startsWith('a schedule could not start its run')),
    ).toHaveLength(2);
  });

  test('whose plan cannot run any more has a failed run that says why', async () => {
    await begin();
    await schedule('often');
    await pass(1.2);
    expect(runs().map(resultOf)).toEqual([
      {
        outcome: 'failed',
        cause: expect.stringMatching(
          /^the plan cannot start: release\.yaml:5: step web, targets: no nodes are visible/,
        ),
        steps: [],
      },
    ]);
  });

  test('orders nothing if a target would refuse its work', async () => {
    await begin();
    const nodeRecord = { version: '1', takes: ['command'], variables: {}, start: '1' } as const;
    await cluster.write([
      resolveOperation(nodeRecordKey('web1'), textOf(writeNodeRecord(nodeRecord))),
      resolveOperation(
        nodeRecordKey('signing'),
        textOf(writeNodeRecord({ ...nodeRecord, signed: ['command'] })),
      ),
    ]);
    const text = 'steps: [{ name: web, command: uptime, targets: [web1, signing] }]';
    const cause = /signing \w+ a command only with an operator's signature/;
    await schedule('often', { files: { release: { file: 'release.yaml', text } } });
    await pass(1.2);
    expect(runs().map(resultOf)).toEqual([
      { outcome: 'failed', cause: expect.stringMatching(cause), steps: [] },
    ]);
    expect([...cluster.nodes.futures.keys()].filter((key) => key.includes('/orders/'))).toEqual([]);
  });

  test('waits for its last run, so that no work is done twice', async () => {
    await begin();
    await addNodes('web1');
    cluster.nodes.behave = () => 'works';
    await schedule('often');
    await pass(3.3);
    expect(runs()).toHaveLength(1);
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await pass(0.3);
    expect(runs()).toHaveLength(2);
  });

  test('whose window closes lets no other node start, and continues with the rest the next time', async () => {
    await begin();
    await addNodes('web1', 'web2', 'web3');
    // One at a time: the first is done at once, and the second is still working when the window closes.
    cluster.nodes.behave = (node) => (node === 'web2' ? 'works' : { outcome: 'changed', runs: [] });
    await schedule('often', { windowMs: 20_000 });
    await pass(1.2);
    expect(cluster.nodes.orders).toEqual(['web1/web.1', 'web2/web.1']);
    expect(runs().map(resultOf)).toEqual([undefined]);
    await cluster.loseLeader();
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await pass(0.2);
    expect(runs().map(resultOf)).toMatchObject([
      {
        outcome: 'timed_out',
        steps: [{ done: ['web1', 'web2'], leftOut: { web3: { outcome: 'skipped' } } }],
      },
    ]);
    const before = cluster.nodes.orders.length;
    await pass(1);
    expect(cluster.nodes.orders.slice(before)).toEqual(['web3/web.1']);
    await pass(1);
    expect(cluster.nodes.orders.slice(before + 1)).toEqual(['web1/web.1', 'web2/web.1', 'web3/web.1']);
  });

  test('does not continue a run whose result an earlier release has cut', async () => {
    await begin();
    await addNodes('web1', 'web2', 'web3');
    cluster.nodes.behave = (node) => (node === 'web2' ? 'works' : { outcome: 'changed', runs: [] });
    await schedule('often', { windowMs: 20_000 });
    await pass(1.2);
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await pass(0.2);
    const [run = expect.unreachable()] = runs();
    const cut = textOf(cutResult(resultOf(run) as PlanResult));
    await cluster.write([resolveOperation(resultKeyOfRun(run.key), cut, { supersede: true })]);
    const before = cluster.nodes.orders.length;
    await pass(1);
    expect(cluster.nodes.orders.slice(before)).toEqual(['web1/web.1', 'web2/web.1', 'web3/web.1']);
  });

  test('finishes the node that is inside a loop when the window closes, cleans up, and continues the next time', async () => {
    await begin();
    await addNodes('web1', 'web2', 'web3', 'lb');
    const text = `steps:
      - { name: web, plan: one, for_each: { node: web* } }
      - { name: unmute, apply: alerts, targets: lb, always: true }`;
    const one = `parameters: { node: { type: String } }
steps: [{ name: update, apply: shop, targets: $node }, { name: enable, apply: pool, targets: lb }]`;
    const files = { release: { file: 'release.yaml', text }, one: { file: 'one.yaml', text: one } };
    const ordersFor = (node: string): string[] => [`${node}/web.update@${node}.1`, `lb/web.enable@${node}.1`];
    cluster.nodes.behave = (node) => (node === 'web2' ? 'works' : { outcome: 'changed', runs: [] });
    await schedule('often', { windowMs: 20_000, files, requires: ['for_each', 'always'] });
    await pass(1.2);
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await pass(0.2);
    expect(cluster.nodes.orders).toEqual([...ordersFor('web1'), ...ordersFor('web2'), 'lb/unmute.1']);
    await addNodes('web4');
    await pass(1);
    expect(cluster.nodes.orders.slice(5)).toEqual([
      ...ordersFor('web3'),
      ...ordersFor('web4'),
      'lb/unmute.1',
    ]);
    expect(runs().map(resultOf)).toMatchObject([{ outcome: 'timed_out' }, { outcome: 'ok' }]);
  });

  test('starts with all nodes again if a run has got no further than the one before it', async () => {
    await begin();
    await addNodes('web1', 'web2');
    cluster.nodes.behave = (node) => (node === 'web2' ? undefined : { outcome: 'changed', runs: [] });
    await schedule('often', { windowMs: 20_000 });
    await cluster.until('three runs have ended', () => runs().filter(resultOf).length === 3, 4 * minuteMs);
    expect(cluster.nodes.orders.filter((order) => order.startsWith('web1'))).toHaveLength(2);
  });

  test('starts with all nodes again if a user has resumed its run, and nothing is left', async () => {
    await begin();
    await addNodes('web1', 'web2');
    cluster.nodes.behave = (node) => (node === 'web2' ? undefined : { outcome: 'changed', runs: [] });
    await schedule('often', { windowMs: 20_000 });
    await cluster.until('the window has closed', () => runs().some(resultOf), 2 * minuteMs);
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    const [first] = runs();
    const read = readPlanRun(first?.value ?? new Uint8Array());
    if (first === undefined || !read.ok) throw new Error('no run has begun');
    await cluster.start(resumedRun(read.value, first.key.split('/')[3] ?? '', resultOf(first) as PlanResult));
    await cluster.end();
    const before = cluster.nodes.orders.length;
    await pass(1);
    expect(cluster.nodes.orders.slice(before)).toEqual(['web1/web.1', 'web2/web.1']);
  });

  test('runs the tasks that the nodes have now, and not those from when it was written', async () => {
    await begin();
    await addNodesThatTake('task', ['web1']);
    const text = 'steps: [{ name: web, task: package, targets: web1 }]';
    await schedule('often', {
      files: { release: { file: 'release.yaml', text } },
      tasks: { package: taskWith('a') },
    });
    const question = taskQuestionKey('web1', 'package', 'schedules');
    await cluster.until('the node is asked', () => cluster.nodes.futures.has(question), 2 * minuteMs);
    await cluster.write([resolveOperation(question, textOf(writeTaskAnswer({ task: taskWith('b') })))]);
    await cluster.until('the task is ordered', () => sumsOrdered().length === 1);
    expect(sumsOrdered()).toEqual(['b'.repeat(64)]);
    // The next time, the node does not answer.
    await pass(1.3);
    expect(sumsOrdered()).toEqual(['b'.repeat(64), 'a'.repeat(64)]);
    expect(cluster.nodes.futures.has(question)).toBe(false);
  });

  test('asks another node for its tasks if the first one is offline', async () => {
    await begin();
    await addNodesThatTake('task', ['web1', 'web2']);
    const text = 'steps: [{ name: web, task: package, targets: web* }]';
    await schedule('often', {
      files: { release: { file: 'release.yaml', text } },
      tasks: { package: taskWith('a') },
    });
    const question = taskQuestionKey('web2', 'package', 'schedules');
    await cluster.until('web2 is asked', () => cluster.nodes.futures.has(question), 2 * minuteMs);
    await cluster.write([resolveOperation(question, textOf(writeTaskAnswer({ task: taskWith('b') })))]);
    await cluster.until('the task is ordered', () => sumsOrdered().length > 0);
    expect(sumsOrdered()[0]).toBe('b'.repeat(64));
  });

  test('continues if a user deletes its state', async () => {
    await begin();
    await addNodes('web1');
    await schedule('often');
    await pass(1.2);
    const before = runs().length;
    await cluster.write([
      { kind: 'delete', key: stateKeyOfSchedule(scheduleKey('often')), preconditions: {} },
    ]);
    await pass(2);
    expect(runs()).toHaveLength(before + 2);
  });

  test('starts nothing after it was paused or removed', async () => {
    await begin();
    await addNodes('web1');
    await schedule('often', {}, undefined, { isPaused: true });
    await schedule('gone');
    const key = scheduleKey('gone');
    await cluster.write(
      [key, stateKeyOfSchedule(key)].map((one) => ({ kind: 'delete', key: one, preconditions: {} })),
    );
    await pass(2);
    expect(runs()).toEqual([]);
  });

  test('that cannot be read harms no other one', async () => {
    await begin();
    await addNodes('web1');
    await cluster.write([resolveOperation(scheduleKey('broken'), '{"plan":"release"}')]);
    await schedule('wrong', { zone: 'Mars/Base' });
    await schedule('often');
    await pass(1.2);
    expect(runs()).toHaveLength(1);
    expect(
      cluster.logged.filter((line) => line.startsWith('a schedule could not start its run')),
    ).toHaveLength(2);
  });
});
