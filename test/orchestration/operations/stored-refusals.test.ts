/** A hazard refuses new text at every entrance. Text that is already stored still runs, and is named to the administrator. */
import { generateKeyPairSync } from 'node:crypto';
import { beforeEach, expect, test } from 'vitest';
import {
  addSchedule,
  checkPlan,
  judgeStoredPlans,
  previewPublished,
  publishPlans,
  runSchedule,
  setGroup,
  startPlan,
  startPublished,
  type OperationContext,
} from '../../../src/orchestration/operations/index.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { textOf } from '../orchestrator/support/plan-cluster.ts';
import { PublishingCluster } from '../orchestrator/support/publishing.ts';

const confirmation = ', repeat_on_resume: false';
const safe = `steps:
  - { name: close, command: close, targets: group=shop${confirmation} }
  - { name: migrate, command: migrate, targets: db1 }
  - { name: open, command: open, targets: web*, always: true }`;
const hazardous = safe.replace(confirmation, '');
const hazard = expect.stringMatching(/^deploy.yaml:2: step close: a resumed run omits this step/) as string;

let cluster: PublishingCluster;
let admin: OperationContext;

const schedule = (context: OperationContext, name: string, published = false): Promise<unknown> => {
  const begins = { kind: 'again', calendar: '0 3 1 1 *' } as const;
  return addSchedule(context, { name, plan: 'deploy', published, begins, zone: 'UTC' }, context.now());
};

/** Makes a stored plan what an earlier release would have accepted. */
const removeConfirmation = async (key: string): Promise<void> => {
  const future = await cluster.act(admin.client.get(key, {}));
  const text = textOf(future?.value ?? new Uint8Array());
  expect(text).toContain(confirmation);
  const write = resolveOperation(key, text.replace(confirmation, ''), { supersede: true });
  await cluster.act(admin.client.batch([write], {}));
};

beforeEach(async () => {
  cluster = await PublishingCluster.begin();
  admin = cluster.as('admin', { deploy: safe });
  await cluster.act(setGroup(admin, { name: 'shop', selectors: ['web*'], allowEmpty: false }));
});

test.each<[string, (context: OperationContext) => Promise<unknown>]>([
  ['a check', (context) => checkPlan(context, { plan: 'deploy' })],
  ['a run', (context) => startPlan(context, { plan: 'deploy' })],
  ['a schedule', (context) => schedule(context, 'nightly')],
  ['publishing', (context) => publishPlans(context, { plan: 'deploy' })],
  [
    'a comparison with what is published',
    (context) => publishPlans(context, { plan: 'deploy', dryRun: true }),
  ],
])('%s refuses new text', async (_, operation) => {
  await expect(cluster.act(operation(cluster.as('admin', { deploy: hazardous })))).rejects.toMatchObject({
    reason: 'invalid_plan',
    problems: [hazard],
  });
});

test('a stored schedule is named, and still starts', async () => {
  await cluster.act(schedule(admin, 'nightly'));
  await cluster.act(schedule(admin, 'weekly'));
  await removeConfirmation('schedules/nightly');
  expect(await cluster.act(judgeStoredPlans(admin))).toEqual([
    { kind: 'schedule', name: 'nightly', problems: [hazard] },
    { kind: 'schedule', name: 'weekly', problems: [] },
  ]);
  await cluster.act(runSchedule(admin, 'nightly'));
  expect(cluster.runs).toHaveLength(1);
});

test('a published plan is named once, and can still be previewed, scheduled and started', async () => {
  await cluster.act(publishPlans(admin, { plan: 'deploy' }));
  await removeConfirmation('plans/deploy/published');
  await cluster.act(schedule(admin, 'nightly', /* published */ true));
  expect(await cluster.act(judgeStoredPlans(admin))).toEqual([
    { kind: 'published plan', name: 'deploy', problems: [hazard] },
  ]);
  const dev = cluster.as('dev');
  expect(await cluster.act(previewPublished(dev, { plan: 'deploy' }))).toMatchObject({ stepCount: 3 });
  await cluster.act(startPublished(dev, { plan: 'deploy' }));
  expect(cluster.runs).toHaveLength(1);
});

test('a signed plan is named as such', async () => {
  const privateKey = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });
  await cluster.act(publishPlans(admin, { plan: 'deploy', key: { name: 'ops', privateKey } }));
  await removeConfirmation('plans/deploy/published');
  expect(await cluster.act(judgeStoredPlans(admin))).toEqual([
    { kind: 'signed plan', name: 'deploy', problems: [hazard] },
  ]);
});

test('a caller who may not list everything gets no verdict', async () => {
  await cluster.act(schedule(admin, 'nightly'));
  await expect(cluster.act(judgeStoredPlans(cluster.as('eve')))).rejects.toMatchObject({
    code: 'PERMISSION_DENIED',
  });
});
