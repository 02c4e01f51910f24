/** The console says what an action will do, and offers none that the servers would refuse. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { PlanRunView } from '../../src/dashboard/models/index.ts';
import {
  addSchedule,
  cancelRun,
  resumeRun,
  startPublished,
  withdrawPlan,
} from '../../src/orchestration/operations/index.ts';
import type { Parameters } from '../../src/orchestration/plans/model/index.ts';
import { planResultKey, turnGrantedKey } from '../../src/protocol/keys/index.ts';
import { performAction } from '../../src/dashboard/server/actions/act.ts';
import { allRights, FakeFacts, future, snapshotOf } from '../dashboard/support/fake-facts.ts';
import type { PlayedNode } from '../support/played-node.ts';
import { Api } from './support/api.ts';
import { Rig } from './support/rig.ts';
import type { Visitor } from './support/visitor.ts';

const plans = ['values', 'ruled', 'pair', 'resumed', 'replaced', 'passed', 'cleaned', 'typed', 'nightly'];
const roles = {
  staff: { view: true, schedules: true },
  developers: { start: plans },
  reviewers: { approve: plans },
  dba: { approve: plans },
};
const window = { from: 0, count: 20 };
const web = '{ name: web, targets: web1, apply: shop }';

let rig: Rig;
let api: Api;
let web1: PlayedNode;
/** She may start plans, but sees neither other runs nor nodes. */
let dora: Visitor;

beforeAll(async () => {
  rig = await Rig.start({ settings: { roles } });
  web1 = await rig.node('web1');
  await rig.node('web2');
  await rig.node('db1');
  dora = await rig.login('dora', ['developers']);
  api = await Api.of(rig.visitor());
});
afterAll(() => rig.close());

const start = async (plan: string, parameters: Parameters = {}): Promise<string> =>
  (await startPublished(rig.adminContext(), { plan, parameters })).run;

const pageOf = (person: Visitor, plan: string, run: string): Promise<() => PlanRunView | undefined> =>
  person.tab().follow({ kind: 'plan-run', plan, run, window });

const failedRun = async (plan: string): Promise<string> => {
  web1.fails = 'it broke';
  const run = await start(plan);
  await rig.admin.await(planResultKey(plan, run));
  web1.fails = undefined;
  return run;
};

describe('an approval', () => {
  test("shows default and fixed parameters after the requester's, as do the run and the history, and calls a resume one", async () => {
    await rig.publish(
      'values',
      `
publish: { fixed: { stage: production } }
parameters:
  stage: { type: String }
  migrate: { type: Boolean, default: true }
  note: { type: 'Optional[String]' }
  version: { type: Integer }
steps:
  - { name: gate, approve: { question: Deploy?, roles: [dba] } }
  - { name: first, targets: web2, apply: { shop: { version: $version, stage: $stage, migrate: $migrate } } }
  - ${web}`,
    );
    const run = await start('values', { version: 7 });
    const parameters = [
      { name: 'version', text: '7' },
      { name: 'stage', text: 'production' },
      { name: 'migrate', text: 'true' },
    ];
    const ada = await rig.login('ada', ['dba']);
    const page = await pageOf(ada, 'values', run);
    const approve = () => page()?.steps[0]?.actions[0];
    await expect.poll(approve).toMatchObject({ review: { parameters, nodes: { total: 2 } } });
    expect(page()?.parameters).toEqual(parameters);
    for (const query of ['stage%3Dproduction', 'migrate%3Dtrue'])
      await expect
        .poll(async () => (await api.call(dora, `GET /history?parameter=${query}`)).json.items)
        .toMatchObject([{ run }]);

    web1.fails = 'it broke';
    await ada.tab().act(approve()?.request ?? expect.unreachable());
    await rig.admin.await(planResultKey('values', run));
    web1.fails = undefined;
    const resumed = await resumeRun(rig.adminContext(), { plan: 'values', run });
    const next = await pageOf(ada, 'values', resumed.run);
    await expect
      .poll(() => next()?.steps[0]?.approval)
      .toMatchObject({ resumes: run, parameters, nodes: { text: 'web1' } });
  });

  test('is not offered to a person who may approve the plan, but lacks the role that the step names', async () => {
    await rig.publish('ruled', `steps: [{ name: gate, approve: { question: Go?, roles: [dba] } }, ${web}]`);
    const run = await start('ruled');
    const ada = await pageOf(await rig.login('ada', ['dba']), 'ruled', run);
    const rita = await pageOf(await rig.login('rita', ['reviewers']), 'ruled', run);
    await expect.poll(() => ada()?.steps[0]?.actions).toHaveLength(2);
    await expect
      .poll(() => rita()?.steps[0])
      .toMatchObject({ actions: [], approval: { ineligible: 'Only role dba may answer.' } });
  });

  test('of two waiting runs in their order gives no warning, and both succeed', async () => {
    await rig.publish('pair', `steps: [{ name: gate, approve: { question: Go?, roles: [dba] } }, ${web}]`);
    const ada = await rig.login('ada', ['dba']);
    for (const run of [await start('pair'), await start('pair')]) {
      const page = await pageOf(ada, 'pair', run);
      const approve = () => page()?.steps[0]?.actions[0];
      await expect.poll(approve).toMatchObject({ review: { warnings: [] } });
      const answer = await ada.tab().act(approve()?.request ?? expect.unreachable());
      expect(JSON.stringify(answer)).toContain('Step gate was approved.');
      expect(answer).not.toHaveProperty('warnings');
      await expect.poll(() => page()?.status).toBe('ok');
    }
  });
});

describe('Resume', () => {
  const offered = async (plan: string): Promise<[string, () => PlanRunView | undefined]> => {
    await rig.publish(plan, `steps: [${web}]`);
    const run = await failedRun(plan);
    const page = await pageOf(dora, plan, run);
    await expect.poll(() => page()?.actions).toMatchObject([{ label: 'Resume' }]);
    return [run, page];
  };
  const notOfferedBecause = (reason: string): object => ({
    actions: [],
    whyNotResumable: expect.stringContaining(reason),
  });

  test('gives way to a link once the run has been resumed, and an open dialog starts nothing', async () => {
    const [run, page] = await offered('resumed');
    const resumed = await resumeRun(rig.adminContext(), { plan: 'resumed', run });
    await expect
      .poll(page)
      .toMatchObject({ ...notOfferedBecause('already resumed'), resumedAs: resumed.run });
    const answer = await dora.tab().act({ name: 'resume', plan: 'resumed', run });
    expect(JSON.stringify(answer)).toContain(`run ${resumed.run} has already resumed it`);
  });

  test('is not offered once the plan has been published again, or withdrawn', async () => {
    const [, page] = await offered('replaced');
    await rig.publish('replaced', `description: New\nsteps: [${web}]`);
    await expect.poll(page).toMatchObject(notOfferedBecause('has been published again'));
    await withdrawPlan(rig.adminContext(), 'replaced');
    await expect
      .poll(page)
      .toMatchObject({ ...notOfferedBecause('is no longer published'), mayRunAgain: false });
  });

  test('is not offered if the queue would stop it for a newer run', async () => {
    const [run, page] = await offered('passed');
    const newer = await start('passed');
    await expect.poll(page).toMatchObject(notOfferedBecause(`newer run ${newer}`));
    const resumed = await resumeRun(rig.adminContext(), { plan: 'passed', run });
    const stopped = await pageOf(dora, 'passed', resumed.run);
    await expect.poll(() => stopped()?.cause).toContain(`the newer run ${newer}`);
  });
});

test('Cancel warns of the cleanup that it would skip', async () => {
  await rig.publish(
    'cleaned',
    `steps: [${web}, { name: unmute, targets: web2, apply: unmute, always: true }]`,
  );
  web1.fails = 'never';
  const run = await start('cleaned');
  const page = await pageOf(dora, 'cleaned', run);
  await expect
    .poll(() => page()?.actions)
    .toMatchObject([{ warnings: [expect.stringContaining('skips the cleanup unmute')] }]);
  expect(await cancelRun(rig.adminContext(), { plan: 'cleaned', run })).toMatchObject({
    missedCleanups: ['unmute'],
  });
  web1.fails = undefined;
});

test('Forget warns of the turn that it releases, also if the dialog has not, and then reports it', async () => {
  const key = turnGrantedKey('gone1', 'galera');
  await rig.admin.resolve(key, 'granted');
  const facts = new FakeFacts();
  const { queues } = facts.plans.turns;
  queues.set(key, future(key, 'gone1', { state: 'resolved' }));
  const snapshot = snapshotOf(facts, allRights);
  const [forget = expect.unreachable()] = snapshot.offers.toForget('gone1', queues);
  const warnings = [expect.stringContaining('releases its turn galera, so the next node starts')];
  expect(forget).toMatchObject({ warnings, choices: [{ warnings }, { warnings }] });

  const actor = { client: rig.admin, principal: 'users:admin', snapshot, nowMs: Date.now };
  expect(await performAction(actor, snapshot.plans, forget.request, [])).toMatchObject({
    isHeld: true,
    warnings,
  });
  expect(await rig.admin.get(key)).toBeDefined();
  expect(await performAction(actor, snapshot.plans, forget.request, forget.warnings)).toEqual({
    text: 'The records of gone1 were deleted. Its turn galera was released.',
  });
});

test('a mistyped node is reported with its parameter and value, and without other nodes', async () => {
  await rig.publish(
    'typed',
    `
publish: { nodes: ['web*'] }
parameters: { canary: { type: String }, rest: { type: 'Array[String]' } }
steps:
  - name: canary
    targets: $canary
    apply: shop
  - name: rest
    targets: $rest
    apply: shop`,
  );
  const problemsOf = async (person: Visitor): Promise<unknown> => {
    const parameters = { canary: 'web1', rest: ['web2', 'wbe1'] };
    return (await api.call(person, 'POST /plans/typed/preview', { parameters })).json.problems;
  };
  expect(await problemsOf(dora)).toEqual([
    expect.stringMatching(
      /:9: parameter rest: wbe1 does not fit the nodes that this plan may use: [a-z ,]+$/,
    ),
  ]);
  expect(await problemsOf(await rig.login('sam', ['developers', 'staff']))).toEqual([
    expect.stringMatching(/:9: parameter rest: .*wbe1.*web1/),
  ]);
});

test('a schedule shows who has paused it, also after a replacement, and cannot run a withdrawn plan', async () => {
  await rig.publish('nightly', `steps: [${web}]`);
  const add = (calendar: string): Promise<unknown> => {
    const schedule = { name: 'nightly', plan: 'nightly', published: true, zone: 'UTC', replace: true };
    return addSchedule(rig.adminContext(), { ...schedule, begins: { kind: 'again', calendar } }, Date.now());
  };
  await add('0 3 1 1 *');
  const tab = (await rig.login('sam', ['staff', 'developers'])).tab();
  const view = await tab.follow({ kind: 'schedules', window });
  const row = () => view()?.schedules.rows[0];
  await tab.act({ name: 'pause-schedule', schedule: 'nightly' });
  await expect.poll(row).toMatchObject({ paused: { by: 'sam' } });
  await add('0 4 1 1 *');
  await expect.poll(row).toMatchObject({ detail: '0 4 1 1 * (UTC)', paused: { by: 'sam' } });
  await tab.act({ name: 'resume-schedule', schedule: 'nightly' });
  await expect.poll(() => row()?.status).toBe('active');
  expect(row()).toMatchObject({ actions: [{ label: 'Pause' }, { label: 'Run now' }] });
  expect(row()?.paused).toBeUndefined();
  await withdrawPlan(rig.adminContext(), 'nightly');
  await expect.poll(row).toMatchObject({ actions: [{ label: 'Pause' }] });
});
