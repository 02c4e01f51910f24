/** Tabs are not rechecked on a timer here, so only the checks under test can stop them. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { noteKey } from '../../src/dashboard/server/history/records.ts';
import { Rig } from './support/rig.ts';
import type { Visitor } from './support/visitor.ts';

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start({
    watchEveryMs: 3_600_000,
    settings: { roles: { staff: { view: true, notes: true } } },
  });
});
afterAll(() => rig.close());

const incident = '0123456789ab';
const key = noteKey(incident, 'dora');
const removeNote = async (tab: ReturnType<Visitor['tab']>): Promise<unknown> => {
  await rig.admin.resolve(key, { json: { isOnIt: true, text: '' } }, { supersede: true });
  return tab.act({ name: 'take-back-note', incident });
};

const workingTab = async (visitor: Visitor) => {
  const tab = visitor.tab();
  const viewer = await tab.follow({ kind: 'viewer' });
  await expect.poll(viewer).toBeDefined();
  expect(await removeNote(tab)).toMatchObject({ kind: 'done' });
  return tab;
};
const useLink = async (visitor: Visitor, link: string): Promise<Response> =>
  visitor.submit('/login/link', { secret: new URL(link).searchParams.get('secret') ?? '' });

test("a logout closes the session's tabs, and no others", async () => {
  const [laptop, phone] = [await rig.login('dora', ['staff']), await rig.login('dora', ['staff'])];
  const [tab, otherTab] = [await workingTab(laptop), await workingTab(phone)];
  await laptop.submit('/logout', {});
  await expect.poll(() => tab.isClosed).toBe(true);
  expect(await removeNote(otherTab)).toMatchObject({ kind: 'done' });
});

test('a tab cannot act after a logout at another console', async () => {
  const visitor = await rig.login('dora', ['staff']);
  const tab = await workingTab(visitor);
  const other = await rig.startConsole();
  expect((await visitor.submit(`${other.url}/logout`, {})).status).toBe(200);
  expect(await removeNote(tab)).toMatchObject({
    kind: 'failed',
    reason: expect.stringMatching(/^Nothing was done, because .* your session has ended/),
  });
  expect(await rig.admin.get(key)).toBeDefined();
});

test('a second login ends the session that it replaces', async () => {
  const visitor = await rig.login('dora', ['staff']);
  const tab = await workingTab(visitor);
  const { cookie } = visitor;
  expect((await useLink(visitor, await rig.link('erik', ['staff']))).status).toBe(303);
  await expect.poll(() => tab.isClosed).toBe(true);
  expect((await visitor.fetch('/api/v1/plans', { headers: { cookie } })).status).toBe(401);
  expect((await visitor.fetch('/api/v1/plans')).status).toBe(200);
});

test('a used link leads to the console only in a browser that is logged in', async () => {
  const [visitor, link] = [rig.visitor(), await rig.link('dora', ['staff'])];
  await useLink(visitor, link);
  expect(await (await useLink(visitor, link)).text()).toContain('You are still logged in as dora');
  expect(await (await useLink(rig.visitor(), link)).text()).toContain('ask for a new one');
});
