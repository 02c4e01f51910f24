/** The pages about reruns, with a real orchestrator. The nodes' records are written as the Puppet module writes them. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { FuturestoreError } from '../../src/client/index.ts';
import {
  FollowedReruns,
  planTexts,
  reportReruns,
  type RerunReport,
} from '../../src/orchestration/operations/index.ts';
import type { PlayedNode } from '../support/played-node.ts';
import { Rig, rigRoles } from './support/rig.ts';

const window = { from: 0, count: 20 };
const key = 'shared/backends';

let rig: Rig;
let web1: PlayedNode;

const runPuppet = async (generation: number): Promise<void> => {
  const uuid = `c${generation}`;
  const draft = { complete: true, inputs: [{ key, digest: generation }] };
  await rig.admin.resolve(`reruns/drafts/web1/${uuid}`, { json: draft });
  const outcome = { outcome: 'changed', catalog: { uuid }, inputs: [], used: [] };
  await web1.client.resolve(`nodes/web1/runs/r${generation}`, { json: outcome });
};

beforeAll(async () => {
  rig = await Rig.start({ settings: { roles: { ...rigRoles, operators: { view: true, reruns: true } } } });
  web1 = await rig.node('web1');
  const relay = { version: '1', takes: ['agent'], knows: ['reruns'], variables: {}, start: '1' };
  await web1.client.resolve('nodes/web1/relay', { json: relay }, { supersede: true });
  await rig.admin.resolve(key, 'a');
  await rig.admin.resolve('reruns/settings', { json: { mode: 'report' } });
  await runPuppet(1);
});
afterAll(() => rig.close());

test('in report mode, the pages show a compile-time value, what would run, and how long it waited', async () => {
  const tab = (await rig.login('vera', ['staff'])).tab();
  const reruns = await tab.follow({ kind: 'reruns', filter: '', window });
  const future = await tab.follow({ kind: 'future', key, window });
  const flow = await tab.follow({ kind: 'flow', filter: '', window });
  const node = await tab.follow({ kind: 'node', node: 'web1' });
  await expect.poll(future).toMatchObject({ uses: [{ node: 'web1', how: 'at compile time', isOld: false }] });

  await rig.admin.resolve(key, 'b', { supersede: true });
  const change = { reason: expect.stringContaining(key), nodes: { first: ['web1'] } };
  await expect
    .poll(reruns)
    .toMatchObject({ mode: 'report', changes: [change], counts: [{ status: 'would rerun' }], actions: [] });
  await expect.poll(future).toMatchObject({ uses: [{ isOld: true }] });
  await expect
    .poll(flow)
    .toMatchObject({ drawn: [{ keys: key, status: 'outdated', to: [{ name: 'web1' }] }] });
  await expect.poll(node).toMatchObject({ reruns: { inputs: [{ name: key, status: 'changed' }] } });

  await runPuppet(2);
  const [changed, ran] = await Promise.all([rig.admin.get(key), rig.admin.get('nodes/web1/runs/r2')]);
  const missed = {
    reruns: 1,
    medianWaitMs: Math.round((ran?.changedAtMs ?? 0) - (changed?.changedAtMs ?? 0)),
    changes: [change],
  };
  await expect.poll(reruns).toMatchObject({ changes: [], missed });
  await rig.restart();
  const later = (await rig.login('vera', ['staff'])).tab();
  await expect.poll(await later.follow({ kind: 'reruns', filter: '', window })).toMatchObject({ missed });
});

test('only a role with reruns may pause and resume them', async () => {
  const viewer = (await rig.login('vera', ['staff'])).tab();
  expect(await viewer.act({ name: 'pause-reruns', nodes: [] })).toMatchObject({ kind: 'failed' });
  const tab = (await rig.login('olga', ['operators'])).tab();
  const reruns = await tab.follow({ kind: 'reruns', filter: '', window });
  for (const [label, pausedBy] of [
    ['Pause reruns', 'console:olga'],
    ['Resume reruns', undefined],
  ]) {
    await expect.poll(reruns).toMatchObject({ actions: [{ label }] });
    expect(await tab.act(reruns()?.actions[0]?.request ?? expect.unreachable())).toMatchObject({
      kind: 'done',
    });
    await expect.poll(() => reruns()?.pausedBy).toBe(pausedBy);
  }
});

test('repeated reports follow each change without listing the records again, and survive lost permissions', async () => {
  const client = rig.admin;
  const context = {
    client,
    timeoutMs: 30_000,
    source: planTexts({}),
    now: Date.now,
    notify: () => undefined,
  };
  const followed = new FollowedReruns(context);
  const realList = client.list.bind(client);
  const [list, subscribe] = [vi.spyOn(client, 'list'), vi.spyOn(client, 'subscribe')];
  onTestFinished(() => {
    followed.release();
    vi.restoreAllMocks();
  });
  const inputsIn = ({ nodes }: RerunReport) => nodes.flatMap(({ inputs }) => inputs);
  const expectInput = (input: object) =>
    expect.poll(async () => inputsIn(await followed.report())).toMatchObject([input]);

  await client.resolve(key, 'c', { supersede: true });
  await expectInput({ state: 'changed' });
  await runPuppet((await client.get(key))?.generation ?? 0);
  await expectInput({ state: 'current' });
  await client.delete(key);
  await expectInput({ producerCount: 0 });
  expect(new Set(list.mock.calls.map(([pattern]) => pattern))).toEqual(new Set([key]));
  const { outdatedSinceMs, reason } = (await reportReruns(context, [])).nodes[0] ?? expect.unreachable();
  expect((await followed.report()).nodes).toMatchObject([{ outdatedSinceMs, reason }]);
  await client.resolve(key, 'd');
  await expectInput({ producerCount: 1 });
  expect(subscribe).toHaveBeenCalledOnce();
  expect(inputsIn(await followed.report())).toEqual(inputsIn(await reportReruns(context, [])));

  const denied = new FuturestoreError('PERMISSION_DENIED', 'no');
  list.mockImplementation((pattern, options) =>
    pattern === key ? Promise.reject(denied) : realList(pattern, options),
  );
  await expectInput({ state: 'unknown', producerCount: 0 });
  list.mockRestore();
  subscribe.mockImplementation(() => {
    throw denied;
  });
  await expectInput({ producerCount: 1 });
});
