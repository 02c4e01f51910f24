import { expect, onTestFinished, test } from 'vitest';
import type { History } from '../../src/console/history/history.ts';
import { historyOf, startHistory } from '../../src/console/history/part.ts';
import { startNotifications } from '../../src/console/notifications/part.ts';
import type { StartPart } from '../../src/console/part.ts';
import { Receiver, verified, webhookSecret } from './support/receiver.ts';
import { Rig } from './support/rig.ts';
import { failedRun } from './support/virtual-client.ts';

test('a run that the console may not read stops neither notifications nor the history', async () => {
  const receiver = await Receiver.start();
  onTestFinished(() => receiver.close());
  let history: History | undefined;
  const peek: StartPart = async (host) => {
    history = await historyOf(host);
    return {};
  };
  const rig = await Rig.start({
    parts: [startHistory, startNotifications, peek],
    settings: { notifications: { ci: { type: 'webhook', url: receiver.url, secret: webhookSecret } } },
  });
  onTestFinished(() => rig.close());
  await rig.admin.await('futurestore/console/notifications/ci/state');
  await rig.admin.batch(failedRun('hidden').map((operation) => ({ ...operation, sensitive: true })));
  await rig.admin.batch(failedRun('plain'));
  await expect
    .poll(() => receiver.received.map((one) => verified(one).data['run']))
    .toEqual(expect.arrayContaining(['hidden', 'plain']));
  const partial = async (run: string) =>
    (await history?.run({ allows: () => true }, 'deploy', run))?.isPartial;
  await expect.poll(() => partial('plain')).toBe(false);
  expect(await partial('hidden')).toBe(true);
});
