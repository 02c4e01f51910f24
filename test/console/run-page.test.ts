/** A run has one page, whatever the servers and its node have deleted since. */
import { rmSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ordersOfRunPattern, planResultKey } from '../../src/protocol/keys/index.ts';
import { hasProcFor } from '../support/requirements.ts';
import { Api } from './support/api.ts';
import { deleteAll, runRelay } from './support/relay.ts';
import { Rig, rigRoles } from './support/rig.ts';
import type { Visitor } from './support/visitor.ts';

const command = String.raw`seq 3000; printf '\033[31mgave up\033[0m\n'; exit 1`;
const deploy = {
  parameters: { version: { type: 'Integer[1, 99]' } },
  steps: [{ name: 'install', targets: 'web1', command, tries: 2, try_sleep: '1ms' }],
};

let rig: Rig;
let dora: Visitor;
let api: Api;

beforeAll(async () => {
  rig = await Rig.start({ settings: { roles: { ...rigRoles, outsiders: { start: ['other'] } } } });
  await runRelay(rig, 'web1');
  await rig.publish('deploy', JSON.stringify(deploy));
  await rig.admin.resolve('shared/futurestore/cluster-name', 'Shop');
  dora = await rig.login('dora', ['developers']);
  api = await Api.of(rig.visitor());
});
afterAll(() => rig.close());

test.skipIf(!hasProcFor("a run's page"))(
  'a requester sees the run and all of its output, from the history if need be',
  async () => {
    const { run } = (await api.call(dora, 'POST /plans/deploy/runs', { parameters: { version: 24 } })).json;
    await rig.admin.await(planResultKey('deploy', run));
    const entry = async () => (await api.call(dora, `GET /history/runs/deploy/${run}`)).json;
    const kept = async () => (await dora.fetch(`/api/v1/history/entries/${(await entry()).id}/log`)).text();
    await expect.poll(async () => (await kept()).match(/^web1 \| 1$/gm)).toHaveLength(2);

    rmSync(rig.path('web1', 'outputs'), { recursive: true });
    await deleteAll(rig, ordersOfRunPattern(run));
    const log = await (await dora.fetch(`/api/v1/runs/${run}/log`)).text();
    expect(log.match(/^ {2}\d+$/gm)).toHaveLength(6000);
    expect(log).not.toContain('may be missing');

    const tab = dora.tab();
    await expect.poll(() => tab.messages).toContainEqual(expect.objectContaining({ clusterName: 'Shop' }));
    const address = { plan: 'deploy', run };
    const expectWholeOutput = async (): Promise<void> => {
      const output = await tab.follow({ kind: 'output', ...address, step: 'install' });
      const titles = () => output()?.groups.map(({ title, lines }) => `${title}: ${lines.length}`);
      await expect.poll(titles).toEqual(['try 1: 3001', 'try 2: 3001']);
      expect(output()?.groups[1]?.lines.at(-1)).toEqual({
        id: 3000,
        text: 'gave up',
        parts: [{ text: 'gave up', style: 'red' }],
      });
    };
    await expectWholeOutput();

    await deleteAll(rig, 'plans/*/runs/*');
    const topic = { kind: 'plan-run', ...address, window: { from: 0, count: 10 } } as const;
    const page = await tab.follow(topic);
    await expect.poll(page).toMatchObject({
      archived: { entry: (await entry()).id },
      status: 'failed',
      startedBy: 'dora',
      parameters: [{ name: 'version', text: '24' }],
      mayRunAgain: true,
      steps: [{ name: 'install', output: 'open', notable: [{ node: 'web1', tone: 'bad' }] }],
    });
    await expectWholeOutput();

    const found = async (query: string) => (await api.call(dora, `GET /history?${query}`)).json.items;
    expect(await found('parameter=version%3D24&node=WEB*')).toMatchObject([
      { run, parameters: { version: '24' } },
    ]);
    expect([await found('parameter=25'), await found('node=db*')]).toEqual([[], []]);

    const outsider = await rig.login('otto', ['outsiders']);
    expect((await api.call(outsider, 'POST /views', { topic })).json).toMatchObject({ isKnown: false });
  },
);
