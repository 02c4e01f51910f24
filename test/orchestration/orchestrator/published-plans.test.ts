/** Published plans and their requests, with the real operations and orchestrator. */
import { afterEach, describe, expect, test } from 'vitest';
import { deleteOperation } from '../../../src/client/index.ts';
import {
  addSchedule,
  cancelRun,
  clusterTime,
  findRun,
  FollowedRun,
  listEvents,
  listPlanRuns,
  listPublications,
  listSchedules,
  previewPublished,
  publishPlans,
  resumeRun,
  runSchedule,
  runStatus,
  sendRequest,
  setGroup,
  startPlan,
  startPublished,
  withdrawPlan,
} from '../../../src/orchestration/operations/index.ts';
import type {
  PublishRequest,
  RunAddress,
  StartPublishedRequest,
} from '../../../src/orchestration/operations/index.ts';
import { dropRequests } from '../../../src/orchestration/orchestrator/index.ts';
import {
  planResultKey,
  planRunKey,
  acceptedContentType,
  refusedContentType,
  requestKey,
  parseRequestKey,
} from '../../../src/protocol/keys/index.ts';
import {
  readRequestAnswer,
  writePlanResult,
  writePlanRun,
} from '../../../src/orchestration/plans/records/index.ts';
import { runPreview } from '../../../src/orchestration/plans/model/index.ts';
import type { Future, Operation } from '../../../src/protocol/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { textOf } from './support/plan-cluster.ts';
import { PublishingCluster, requesterPolicies } from './support/publishing.ts';

const deploy = String.raw`
description: Deploy the shop
parameters:
  version: { type: 'Pattern[/\A[0-9]+\z/]' }
  stage: { type: 'Enum[test, live]' }
  nodes: { type: TargetSpec, default: '*' }
publish: { nodes: role=web, fixed: { stage: live } }
steps:
  - { name: install, plan: install, parameters: { version: $version, stage: $stage, nodes: $nodes } }
`;
const install = `
parameters: { version: { type: String }, stage: { type: String }, nodes: { type: TargetSpec } }
steps:
  - { name: shop, apply: profile::shop, parameters: { version: $version, stage: $stage }, targets: $nodes }
`;
const texts = { deploy, install };
const changed = { deploy, install: install.replace('profile::shop', 'profile::store') };

let cluster: PublishingCluster;
afterEach(() => expect(cluster.plans.servers.fatal).toEqual([]));

const publish = (files: Record<string, string> = texts, more: Partial<PublishRequest> = {}, by = 'admin') =>
  cluster.act(publishPlans(cluster.as(by, files), { plan: 'deploy', ...more }));

const begin = async (options: Parameters<typeof PublishingCluster.begin>[0] = {}): Promise<void> => {
  cluster = await PublishingCluster.begin(options);
  await publish();
};

const start = (more: Partial<StartPublishedRequest> = {}, by = 'dev') =>
  cluster.act(startPublished(cluster.as(by), { plan: 'deploy', parameters: { version: '7' }, ...more }));

const ended = async (address: RunAddress, by = 'dev') => {
  await cluster.act(new FollowedRun(cluster.as(by).client, address).follow(new AbortController().signal));
  return cluster.act(runStatus(cluster.as(by), address));
};

const write = (by: string, ...operations: readonly Operation[]) =>
  cluster.act(cluster.as(by).client.batch(operations, {}));

const requests = (): readonly Future[] =>
  [...cluster.plans.nodes.futures.values()].filter(({ key }) => parseRequestKey(key) !== undefined);

const pass = async (forMs: number): Promise<void> => {
  await cluster.plans.servers.time.run(forMs);
  cluster.plans.nodes.work();
};

/** Cluster time follows the wall clocks only when the servers start. The tidying has its round afterwards. */
const jump = async (byMs: number): Promise<void> => {
  for (const clock of cluster.plans.servers.clocks.values()) clock.wallOffsetMs += byMs;
  await cluster.plans.lose(0);
  await pass(70_000);
};

const keyOf = (name: string, id = 'x'): string => requestKey({ plan: 'deploy', realm: 'agents', name, id });
const startText = '{"kind":"start","parameters":{"version":"7"},"noop":false}';

const answerTo = async (by: string, key: string, text: string) => {
  await write(by, resolveOperation(key, text, { supersede: true }));
  await pass(300);
  const read = readRequestAnswer(cluster.plans.nodes.futures.get(key)?.value ?? new Uint8Array());
  return read.ok ? read.value : undefined;
};

const failWeb2 = (): void => {
  cluster.plans.nodes.behave = (node) => ({ outcome: node === 'web2' ? 'failed' : 'changed', runs: [] });
};

describe('publishing', () => {
  test('keeps the version of an unchanged plan, and never uses a version twice', async () => {
    await begin();
    expect(await publish(texts, { commit: 'other' })).toMatchObject([{ change: 'unchanged', version: 1 }]);
    expect(await publish(changed, { dryRun: true })).toMatchObject([
      {
        change: 'replaced',
        version: 1,
        differences: [
          {
            what: 'plan install',
            lines: [expect.stringMatching(/^- .*::shop/), expect.stringMatching(/^\+ .*::store/)],
          },
        ],
      },
    ]);
    expect(await publish(changed, { commit: 'abc' })).toMatchObject([{ change: 'replaced', version: 2 }]);
    expect(await cluster.act(listPublications(cluster.as('dev')))).toMatchObject([
      {
        plan: 'deploy',
        version: 2,
        by: 'admin',
        commit: 'abc',
        parameters: [{ name: 'version' }, { name: 'nodes' }],
      },
    ]);
    expect(await publish(changed, { nodes: ['web1'] })).toMatchObject([{ differences: [{ what: 'nodes' }] }]);
    expect(await cluster.act(withdrawPlan(cluster.as('admin'), 'deploy'))).toBe(3);
    await expect(start()).rejects.toMatchObject({ reason: 'not_found' });
    expect(await publish()).toMatchObject([{ change: 'added', version: 4 }]);
    expect(await publish(texts, { force: true })).toMatchObject([{ change: 'replaced', version: 5 }]);
  });

  test('refuses what the servers could not run', async () => {
    cluster = await PublishingCluster.begin();
    const step = 'steps: [{ name: one, agent: true, targets: web1 }]';
    for (const [text, problem] of [
      ['steps: [{ name: one, script: x.sh, targets: web1 }]', 'a published plan cannot store scripts'],
      ['steps: [{ name: one, upload: x, destination: /x, targets: web1 }]', 'plan run'],
      [`parameters: { word: { type: 'Sensitive[String]' } }\n${step}`, 'cannot store sensitive parameters'],
      ["steps: [{ name: one, agent: true, targets: '@list' }]", 'cannot read node lists from files'],
      [`publish: { nodes: 'nodes[certname] {}' }\n${step}`, 'cannot query PuppetDB'],
      [`publish: { nodes: wbe1 }\n${step}`, 'there is no node wbe1'],
      [`publish: { nodes: web2 }\n${step}`, 'web1 is not among the allowed nodes'],
      [`publish: { nodes: }\n${step}`, 'nodes must list at least one selector'],
      [`publish: { node: web1 }\n${step}`, 'unknown keyword node'],
      [`publish: { fixed: { color: red } }\n${step}`, 'has no parameter color'],
    ] as const)
      await expect(publish({ deploy: text }), text).rejects.toThrow(problem);
    await expect(publish({ command: step }, { plan: 'command' })).rejects.toThrow('all ad hoc runs');
    await expect(publish({ 'a~b': step }, { plan: 'a~b' })).rejects.toThrow('not a valid name');
    expect(await cluster.act(listPublications(cluster.as('admin')))).toEqual([]);
  });
});

describe('a requester', () => {
  // Promise: requests-stay-within-the-publication
  test("runs the plan under their own name, with the publisher's values and nodes", async () => {
    await begin();
    const started = await start();
    expect(await ended(started)).toMatchObject({ outcome: 'ok' });
    expect(cluster.plans.nodes.orders).toEqual(['web1/install.shop.1', 'web2/install.shop.1']);
    expect(cluster.runs).toMatchObject([
      {
        plan: { steps: [{ work: { sections: [{ parameters: { version: '7', stage: 'live' } }] } }] },
        publication: { version: 1, parameters: { version: '7' } },
      },
    ]);
    expect(await cluster.act(listPlanRuns(cluster.as('dev')))).toMatchObject([
      { run: started.run, by: 'dev' },
    ]);
    for (const text of [started.run, 'deploy', undefined])
      expect(await cluster.act(findRun(cluster.as('dev'), text))).toMatchObject({ run: started.run });
  });

  test('learns what is wrong, and learns nothing about other nodes', async () => {
    await begin();
    await expect(start({ parameters: { version: '7; id' } })).rejects.toThrow(/parameter version: must be/);
    await expect(start({ parameters: {} })).rejects.toThrow('version: needs a value');
    await expect(start({ parameters: { version: '7', stage: 'test' } })).rejects.toThrow('stage was fixed');
    await cluster.act(
      setGroup(cluster.as('admin'), { name: 'secrets', selectors: ['db1'], allowEmpty: false }),
    );
    const told = (nodes: string, by?: string) =>
      start({ parameters: { version: '7', nodes } }, by).catch((error: unknown) => String(error));
    const hidden = await told('db1');
    expect(hidden).toMatch(/install\.yaml:4: parameter nodes: db1 does not fit/);
    for (const nodes of ['db2', 'group=secret', 'group=secrets', 'role=db'])
      expect(await told(nodes)).toBe((hidden as string).replace('db1', nodes));
    expect(await told('group=secret', 'admin')).toContain('did you mean secrets?');
    expect(cluster.runs).toEqual([]);
  });

  test('gets no step, node or name into a request, and makes none for another person', async () => {
    await begin();
    for (const more of [
      '"skip":["install.shop"]',
      '"nodes":["db1"]',
      '"by":"agents:admin"',
      '"windowMs":1e15',
    ])
      expect(await answerTo('dev', keyOf('dev'), startText.replace(/}$/, `,${more}}`))).toMatchObject({
        refusal: { reason: 'invalid_request' },
      });
    const old = startText.replace(/}$/, ',"atMs":1}');
    expect(await answerTo('dev', keyOf('dev'), old)).toMatchObject({ refusal: { reason: 'unanswered' } });
    expect(await answerTo('admin', keyOf('dev'), startText)).toMatchObject({
      refusal: { reason: 'not_permitted' },
    });
    for (const contentType of [acceptedContentType, refusedContentType])
      await expect(write('dev', resolveOperation(keyOf('dev', 'y'), '{}', { contentType }))).rejects.toThrow(
        'only the servers answer',
      );
    await expect(answerTo('dev', keyOf('eve'), startText)).rejects.toThrow('may not resolve');
    await expect(start({ parameters: { version: '7'.repeat(17_000) } })).rejects.toThrow('more than 16384');
    expect(cluster.runs).toEqual([]);
  });

  test('needs the start rule, or else the rights for all orders', async () => {
    await begin();
    await expect(start({}, 'nobody')).rejects.toMatchObject({
      reason: 'not_permitted',
      code: 'PERMISSION_DENIED',
    });
    await expect(start({}, 'olga')).rejects.toThrow('no policy has the rule start: deploy');
    expect(cluster.runs).toEqual([]);
    await start({ parameters: { version: '7', nodes: 'web1' } }, 'olga');
    expect(cluster.runs).toHaveLength(1);
  });

  test('cancels by a request, also after the plan was withdrawn, but no other run of that name', async () => {
    await begin();
    cluster.plans.nodes.behave = (node) => (node === 'web1' ? { outcome: 'changed', runs: [] } : 'works');
    const started = await start();
    const parameters = { version: '1', stage: 'test', nodes: 'db1' };
    const own = await cluster.act(startPlan(cluster.as('admin', texts), { plan: 'deploy', parameters }));
    await pass(200);
    await cluster.act(withdrawPlan(cluster.as('admin'), 'deploy'));
    const eve = cluster.as('eve');
    expect(await cluster.act(cancelRun(eve, started, 'wrong build'))).toMatchObject({ cancelled: true });
    expect(await ended(started)).toMatchObject({
      cause: 'cancelled by eve: wrong build',
      steps: [{ targets: [{ status: 'changed' }, { status: 'cancelled' }] }],
    });
    await expect(cluster.act(cancelRun(eve, own))).rejects.toMatchObject({ code: 'PERMISSION_DENIED' });
    const asked = sendRequest(eve, 'deploy', { kind: 'cancel', run: own.run });
    await expect(cluster.act(asked)).rejects.toThrow('is not a run of the published plan');
    expect((await cluster.act(runStatus(cluster.as('admin'), own))).outcome).toBeUndefined();
  });
});

test('publishing and each request leave an event with the name of the person', async () => {
  await begin();
  cluster.plans.nodes.behave = () => 'works';
  await expect(start({ parameters: {} })).rejects.toThrow('needs a value');
  await cluster.act(cancelRun(cluster.as('eve'), await start()));
  await cluster.act(withdrawPlan(cluster.as('root'), 'deploy'));
  const { events } = await cluster.act(listEvents(cluster.as('admin'), {}));
  expect(events.map(({ kind, by, plan }) => `${kind} ${by} ${plan}`)).toEqual([
    'published agents:admin deploy',
    'denied agents:dev deploy',
    'started agents:dev deploy',
    'cancelled agents:eve deploy',
    'withdrawn agents:root deploy',
  ]);
});

test('a preview shows the run, and leaves no run, event or answer', async () => {
  await begin();
  const preview = (version: string, by = 'dev') =>
    cluster.act(previewPublished(cluster.as(by), { plan: 'deploy', parameters: { version } }));
  const nodes = ['web1', 'web2'];
  expect(await preview('7')).toMatchObject({
    version: 1,
    nodes,
    steps: [{ name: 'install.shop', work: expect.stringContaining('profile::shop'), targets: nodes }],
    isShortened: false,
  });
  await expect(preview('x')).rejects.toThrow('parameter version: must be');
  await expect(preview('7', 'olga')).rejects.toMatchObject({ reason: 'not_permitted' });
  await pass(100);
  expect([cluster.runs, requests()]).toEqual([[], []]);
  const { events } = await cluster.act(listEvents(cluster.as('admin'), {}));
  expect(events.map(({ kind }) => kind)).toEqual(['published']);

  await start();
  const { plan } = cluster.runs[0] ?? expect.unreachable();
  const targets = Array.from({ length: 5000 }, (_, number) => `web${number}.example.com`);
  const large = runPreview({ ...plan, steps: plan.steps.map((step) => ({ ...step, targets })) }, 1);
  expect(large).toMatchObject({ isShortened: true, nodeCount: 5000, nodes: targets.slice(0, 100) });
});

describe('a resumed run', () => {
  const resume = (address: RunAddress, by = 'dev') => cluster.act(resumeRun(cluster.as(by), address));

  test('does the work that is left, while its version and its nodes are published', async () => {
    await begin();
    failWeb2();
    const first = await start();
    await ended(first);
    const once = () => cluster.act(resumeRun(cluster.as('eve'), first, { idempotencyKey: 'again' }));
    const second = await once();
    await ended(second);
    expect(await once()).toEqual(second);
    expect(cluster.plans.nodes.orders.slice(2)).toEqual(['web2/install.shop.1']);
    expect(cluster.runs[1]).toMatchObject({
      future: { producer: 'agents:eve' },
      publication: { version: 1 },
    });
    await cluster.setNode('web2', 'db');
    await expect(resume(second)).rejects.toThrow('web2 is no longer one of the nodes');
    await cluster.setNode('web2', 'web');
    await publish(changed);
    for (const by of ['dev', 'admin'])
      await expect(resume(second, by)).rejects.toMatchObject({ reason: 'plan_replaced' });
    await cluster.act(withdrawPlan(cluster.as('admin'), 'deploy'));
    await expect(resume(second)).rejects.toThrow('no plan deploy is published');
    expect(cluster.runs).toHaveLength(2);
  });

  test('is never that of a record which a user else has written', async () => {
    await begin();
    failWeb2();
    await ended(await start());
    const [{ plan, publication } = expect.unreachable()] = cluster.runs;
    const run = '20260101-0000-aaaaaa@deploy';
    const forged = writePlanRun({ plan, noop: false, skip: [], ...(publication && { publication }) });
    await write('olga', resolveOperation(planRunKey('deploy', run), textOf(forged)));
    await pass(200);
    const failed = writePlanResult({ outcome: 'failed', steps: [] });
    await write('olga', resolveOperation(planResultKey('deploy', run), textOf(failed), { supersede: true }));
    await expect(resume({ plan: 'deploy', run })).rejects.toMatchObject({ reason: 'plan_replaced' });
  });
});

describe('a publisher', () => {
  test('who loses rights or is revoked starts nothing, until another one publishes the plan', async () => {
    await begin();
    const refusal = 'the publisher of deploy is not permitted';
    await cluster.apply({
      ...requesterPolicies,
      policies: { ...requesterPolicies.policies, spared: [{ deny: ['*'], on: 'nodes/web2/**' }] },
      bindings: [
        ...requesterPolicies.bindings,
        { realm: 'agents', principal: 'admin', policies: ['spared'] },
      ],
    });
    await expect(start()).rejects.toThrow(refusal);
    expect(cluster.plans.logged.join()).toContain('agents:admin may not resolve nodes/web2/');
    await cluster.apply(requesterPolicies);
    await cluster.change({
      kind: 'acl_revoke',
      revocation: { kind: 'principal', realm: 'agents', name: 'admin' },
    });
    await expect(start()).rejects.toThrow(refusal);
    expect(cluster.runs).toEqual([]);
    expect(await publish(texts, {}, 'root')).toMatchObject([
      { version: 2, differences: [{ what: 'publisher' }] },
    ]);
    expect(await ended(await start())).toMatchObject({ outcome: 'ok' });
  });
});

describe('an idempotency key', () => {
  const keyed = { idempotencyKey: 'pipeline 17' };

  // Promise: requests-start-once
  test('starts one run, also at the same time and under another leader', async () => {
    await begin({ servers: 3 });
    const ask = (parameters: Record<string, string>) =>
      startPublished(cluster.as('dev'), { plan: 'deploy', parameters, ...keyed });
    const both = [ask({ version: '7', nodes: 'web1' }), ask({ nodes: 'web1', version: '7' })];
    const [first, second] = await cluster.act(Promise.all(both));
    expect(second).toEqual(first);
    await cluster.plans.loseLeader();
    await publish(changed);
    expect(await cluster.act(ask({ version: '7', nodes: 'web1' }))).toEqual(first);
    await expect(cluster.act(ask({ version: '8', nodes: 'web1' }))).rejects.toMatchObject({
      reason: 'key_reused',
    });
    expect(cluster.runs).toHaveLength(1);
    expect(await start(keyed, 'eve')).not.toEqual(first);
  });

  test('can be used again after a refusal, and is remembered for a day', async () => {
    await begin();
    await expect(start({ ...keyed, parameters: {} })).rejects.toThrow('needs a value');
    const first = await start(keyed);
    await start();
    expect(requests()).toHaveLength(2);
    await jump(23 * 3_600_000);
    expect(requests()).toHaveLength(1);
    expect(await start(keyed)).toEqual(first);
    await jump(3_600_000);
    expect(requests()).toEqual([]);
    expect(await start(keyed)).not.toEqual(first);
  });

  test('of an open request is deleted by a restore, and that of an answered one is kept', async () => {
    await begin();
    await start(keyed);
    const [answered = expect.unreachable()] = requests();
    const open = { ...answered, key: keyOf('dev'), contentType: 'application/json' };
    const written: Operation[] = [];
    dropRequests({
      timeMs: 0,
      get: () => undefined,
      list: () => [answered, open],
      write: (one) => written.push(one),
    });
    expect(written).toEqual([deleteOperation(open.key)]);
  });
});

describe('limits', () => {
  test('runs in progress', async () => {
    await begin({ limits: { publishedRunsMax: 2 } });
    cluster.plans.nodes.behave = () => 'works';
    const [first] = [await start(), await start()];
    await expect(start()).rejects.toMatchObject({ reason: 'too_many_requests' });
    await cluster.act(cancelRun(cluster.as('dev'), first));
    await start();
  });

  test('a flood of requests is refused and deleted, forgets no key, and holds up nobody else', async () => {
    await begin({ limits: { requestsMax: 5 } });
    const first = await start({ idempotencyKey: 'first' });
    const flood = Array.from({ length: 100 }, (_, id) => resolveOperation(keyOf('dev', `${id}`), startText));
    const eves = resolveOperation(keyOf('eve'), startText);
    await cluster.act(
      Promise.all([cluster.as('dev').client.batch(flood, {}), cluster.as('eve').client.batch([eves], {})]),
    );
    await pass(500);
    const answers = requests().toSorted((one, other) => one.revision - other.revision);
    expect(answers.findIndex(({ key }) => key === eves.key)).toBeOneOf([1, 2, 3]);
    await pass(15_000);
    expect(requests().length).toBeLessThanOrEqual(6);
    expect(await start({ idempotencyKey: 'first' })).toEqual(first);
    expect(cluster.runs).toHaveLength(2);
  });

  test('long texts are cut between characters', async () => {
    await begin();
    cluster.plans.nodes.behave = () => 'works';
    for (const text of ['🙂'.repeat(300), `a${'🙂'.repeat(300)}`]) {
      await expect(start({ parameters: { version: '7', [text]: '1' } })).rejects.toThrow('has no parameter');
      const started = await start();
      await cluster.act(cancelRun(cluster.as('dev'), started, text));
      expect((await ended(started)).cause).toMatch(/^cancelled by dev: a?🙂/u);
    }
  });

  test('a value that makes a pattern backtrack is given up', async () => {
    cluster = await PublishingCluster.begin({ limits: { compileMsMax: 300 } });
    const slow = deploy.replace('[0-9]+', '(?=[0-9])([0-9]+)+');
    await publish({ deploy: slow, install });
    await expect(start({ parameters: { version: `${'1'.repeat(60)}x` } })).rejects.toThrow(
      'more than 300 ms',
    );
  });
});

describe('a schedule of a published plan', () => {
  const add = async (more: { windowMs?: number; parameters?: Record<string, string> } = {}) => {
    const eve = cluster.as('eve');
    const begins = { kind: 'again', calendar: '* * * * *' } as const;
    const request = {
      name: 'often',
      plan: 'deploy',
      published: true,
      parameters: { version: '7' },
      zone: 'UTC',
    };
    return cluster.act(
      addSchedule(eve, { ...request, begins, ...more }, await cluster.act(clusterTime(eve))),
    );
  };
  const status = async () => {
    const admin = cluster.as('admin');
    return (await cluster.act(listSchedules(admin, await cluster.act(clusterTime(admin)))))[0];
  };
  const nextRun = async () => {
    const before = cluster.runs.length;
    await cluster.plans.until('the schedule has started a run', () => cluster.runs.length > before, 70_000);
    const run = cluster.runs.at(-1) ?? expect.unreachable();
    await ended({ plan: 'deploy', run: run.id });
    return run;
  };

  test("requests the version that is published then, under its author's name", async () => {
    await begin();
    await expect(add({ parameters: { version: 'x' } })).rejects.toThrow('must be');
    expect(await add()).toMatchObject({ published: true, files: {} });
    expect(await nextRun()).toMatchObject({
      future: { producer: 'agents:eve' },
      publication: { version: 1 },
    });
    await publish(changed);
    const second = await nextRun();
    expect(second.publication?.version).toBe(2);
    expect(await status()).toMatchObject({ published: true, last: { run: second.id, outcome: 'ok' } });
    expect((await cluster.act(runSchedule(cluster.as('eve'), 'often'))).run).toMatch(/@deploy$/);
    await cluster.act(withdrawPlan(cluster.as('admin'), 'deploy'));
    expect((await status())?.problem).toContain('deploy is not published');
    await pass(61_000);
    expect((await status())?.leftOut?.reason).toContain('no plan deploy is published');
    await publish();
    await cluster.change({
      kind: 'acl_revoke',
      revocation: { kind: 'principal', realm: 'agents', name: 'eve' },
    });
    await pass(61_000);
    expect(cluster.runs).toHaveLength(3);
  });

  test('continues a run whose window has closed', async () => {
    cluster = await PublishingCluster.begin();
    await publish({ deploy, install: install.replace('targets:', 'concurrency: 1, targets:') });
    await add({ windowMs: 5000 });
    const { nodes, servers } = cluster.plans;
    let doneAtMs: number | undefined;
    nodes.behave = () =>
      servers.time.nowMs < (doneAtMs ??= servers.time.nowMs + 6000)
        ? 'works'
        : { outcome: 'changed', runs: [] };
    const first = await nextRun();
    expect((await nextRun()).resumes?.run).toBe(first.id);
    expect(nodes.orders).toEqual(['web1/install.shop.1', 'web2/install.shop.1']);
  });
});
