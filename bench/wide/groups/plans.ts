/** Plans on all nodes of a site, followed by the command or shown by the dashboard. One server keeps all their orders. */
import assert from 'node:assert/strict';
import { linkPrefix, type Topic } from '../../../src/dashboard/models/index.ts';
import { readPlanResult } from '../../../src/orchestration/plans/records/index.ts';
import { planResultKey } from '../../../src/protocol/keys/index.ts';
import { Watcher } from '../../console/watcher.ts';
import { addNodes, answerOrders } from '../played-nodes.ts';
import { patient, range, type Group, type Site } from '../site.ts';

const memory = { callerMegabytes: 300, serverMegabytes: 1000 };
const window = { from: 0, count: 50 };

const stepsOf = (count: number, keywords: string): string =>
  ['steps:', ...range(count).map((step) => `  - { name: s${step}, command: work, ${keywords} }`)].join('\n');

const files = {
  'ten.yaml': stepsOf(10, 'targets: web*'),
  'rolling.yaml': stepsOf(1, 'targets: web*, concurrency: 50'),
  'loop.yaml': 'steps: [{ name: s0, plan: one, for_each: { node: web* }, concurrency: 50 }]',
  'one.yaml': `parameters: { node: { type: TargetSpec } }\n${stepsOf(2, 'targets: $node')}`,
};

const showRun = async (site: Site, watcher: Watcher, plan: string): Promise<void> => {
  const { run } = JSON.parse(await site.call(`plan run ${plan}.yaml --no-wait --json`)) as {
    readonly run: string;
  };
  await watcher.show({ kind: 'plan-run', plan, run, step: 's0', window }, 'example.com');
  const { value } = await site.admin.await(planResultKey(plan, run), patient);
  const result = readPlanResult(value ?? new Uint8Array());
  assert(result.ok && result.value.outcome === 'ok', `the run of ${plan} has failed`);
};

const measureDashboard = async (site: Site): Promise<void> => {
  await using stack = new AsyncDisposableStack();
  let watcher!: Watcher;
  await site.measure({ name: 'The dashboard starts, and shows three pages', targets: memory }, async () => {
    const printed = await stack.use(site.start('dashboard --no-open')).printed(linkPrefix);
    const { origin, hash } = new URL(/http\S+/.exec(printed)?.[0] ?? '');
    watcher = await Watcher.open(origin, { link: hash.slice(linkPrefix.length) });
    stack.defer(() => watcher.close());
    const pages: readonly (readonly [Topic, string])[] = [
      [{ kind: 'now', window }, 'failed'],
      [{ kind: 'nodes', filter: '', window }, 'example.com'],
      [{ kind: 'plan-runs', window }, 'rolling'],
    ];
    for (const [topic, marker] of pages) await watcher.show(topic, marker);
  });
  await site.measure({ name: 'It shows a run of the ten steps', targets: memory }, () =>
    showRun(site, watcher, 'ten'),
  );
  await site.measure({ name: 'It shows a run of the loop', targets: memory }, () =>
    showRun(site, watcher, 'loop'),
  );
};

export const group: Group = {
  run: async (site) => {
    for (const [name, text] of Object.entries(files)) site.save(name, text);
    await addNodes(site, 500 * site.scale);
    await using _ = answerOrders(site);
    const call = (name: string, words: string, proof = ''): Promise<void> =>
      site.measureCall({ name, targets: memory }, `plan ${words}`, proof);
    await call('`plan check`, ten steps on 500 nodes', 'check ten.yaml', 's9');
    await call('`plan run`', 'run ten.yaml', 's9');
    await call('`plan status`', 'status ten', 's9');
    await call('`plan run`, again', 'run ten.yaml', 's9');
    await call('`plan run`, one step on 50 at a time', 'run rolling.yaml', 's0');
    await call('`plan check`, a loop of two steps', 'check loop.yaml', 's0');
    await call('`plan run`, the loop on 50 at a time', 'run loop.yaml', 's0');
    await measureDashboard(site);
  },
};
