/** What `plan check`, the previews and the net say about loops and cleanups. */
import { expect, test } from 'vitest';
import { writePlan } from '../../../../src/cli/runs/plan-outline.ts';
import { runPreview } from '../../../../src/orchestration/operations/index.ts';
import { compilePlan, nodesWithoutCluster } from '../../../../src/orchestration/plans/language/index.ts';
import {
  keysOfPlan,
  netOfRun,
  soundnessOfPlan,
  stepsBlockableByKeptTurns,
  type KnownValues,
  type PlanSoundness,
} from '../../../../src/orchestration/plans/analysis/index.ts';
import { planView } from '../../../../src/orchestration/plans/engine/index.ts';
import type { Plan } from '../../../../src/orchestration/plans/model/index.ts';
import { knownValues } from '../check/support/known-values.ts';
import { loop, planText, runOf, started, step, subPlan } from './support.ts';

const steps = [
  'name: drain, command: drain $node, targets: lb*',
  step('update', '$node'),
  step('smoke', '$node'),
  step('undo', '$node', 'when: [drain.ok, smoke.failed]'),
  'name: enable, command: enable $node, targets: lb*, always: true',
];
const main = (limits: string): string =>
  planText(
    '',
    `name: web, plan: one, for_each: { node: web* }, ${limits}`,
    step('finish', 'lb1'),
    step('unmute', 'lb1', 'always: true'),
  );
const webs = (count: number): string[] => Array.from({ length: count }, (_, index) => `web${index + 1}`);
const planFor = (count: number, limits = 'concurrency: 2', inner = steps): Plan =>
  runOf(main(limits), subPlan(...inner), [...webs(count), 'lb1', 'lb2']).plan;

/** The check looks at the time once for each state that it visits, so this limit is the same on every machine. */
const check = (plan: Plan, catalogs: KnownValues = new Map()): PlanSoundness => {
  let states = 0;
  return soundnessOfPlan(plan, catalogs, { memoryBytes: 2 ** 28, timeUsed: () => (states += 1) / 20_000 });
};
const effectsOf = ({ ifFails }: PlanSoundness): readonly string[] =>
  ifFails.map((one) => `${one.step}: ${one.effect}`);

const tableOf = (plan: Plan): readonly string[] => {
  let text = '';
  writePlan({ write: (more: string) => (text += more) }, plan);
  return text
    .trimEnd()
    .split('\n')
    .map((line) => line.replaceAll(/ {2,}/g, ' | '));
};

test('a loop over 1,000 nodes is listed once, and checked', () => {
  const plan = planFor(1000);
  expect(tableOf(plan)).toMatchInlineSnapshot(`
    [
      "STEP | DOES | AFTER | NODES",
      "web | run the plan one for each node | - | web1, web2, web3, web4, web5 and 995 more (2 at a time)",
      "web.drain | run drain <node> | - | lb1, lb2",
      "web.update | run work | web.drain on all nodes | <node>",
      "web.smoke | run work | web.update | <node>",
      "web.undo | run work | web.drain on all nodes, web.update, web.smoke, if web.drain is ok, if web.smoke is failed | <node>",
      "web.enable | run enable <node> | web.drain on all nodes, web.update, web.smoke, web.undo, also after a failure | lb1, lb2",
      "finish | run work | web on all nodes | lb1",
      "unmute | run work | web on all nodes, finish, also after a failure | lb1",
    ]
  `);
  const soundness = check(plan);
  expect(soundness).toMatchObject({ isSound: true });
  expect(effectsOf(soundness)).toMatchInlineSnapshot(`
    [
      "web: no further node starts; finish is skipped; the plan fails",
      "web.drain: web.update and web.smoke are skipped; this node fails in web",
      "web.update: web.smoke is skipped; web.undo runs; this node fails in web",
      "web.smoke: web.undo runs; this node fails in web",
      "web.undo: this node fails in web",
      "web.enable: this node fails in web",
      "finish: the plan fails",
      "unmute: the plan fails",
    ]
  `);
  expect(soundness.unchecked[0]?.steps).toHaveLength(7);
  expect(keysOfPlan(plan, new Map()).unknown).toHaveLength(7);
});

test('so is one that tolerates many failures', () => {
  const soundness = check(planFor(1000, 'concurrency: 20, max_failures: 5%'));
  expect(soundness).toMatchObject({ isSound: true });
  expect(effectsOf(soundness)[0]).toBe(
    'web: no further node starts once 51 have failed; finish is skipped; the plan fails',
  );
});

test("without a cluster, the selector stands for the loop's node, whatever its type", () => {
  const one = subPlan(...steps).replace('String', String.raw`'Pattern[/\Aweb\d+\z/]'`);
  const compiled = compilePlan(
    { read: (name) => ({ file: name, content: Buffer.from(name === 'one' ? one : main('concurrency: 2')) }) },
    'main',
    { parameters: {}, nodes: nodesWithoutCluster },
  );
  if (!compiled.ok) throw new Error(compiled.problems[0]?.message);
  expect(tableOf(compiled.plan)[2]).toBe("web.drain | run drain '<node>' | - | lb*");
  expect(check(compiled.plan).isSound).toBe(true);
  expect(effectsOf(check(compiled.plan)).slice(2)).toEqual(effectsOf(check(planFor(5))).slice(2));
});

/** Each node publishes its own key at the end of its update. */
const catalogs = (count: number, waitsOf: (node: string) => readonly string[]): KnownValues =>
  knownValues(
    Object.fromEntries(
      webs(count).map((node) => [
        `web.update@${node}`,
        { [node]: { waits: waitsOf(node), publishes: [`nodes/${node}/url`], late: true } },
      ]),
    ),
  );
const awaitingLast = (count: number, waiting: readonly string[]): KnownValues =>
  catalogs(count, (node) => (waiting.includes(node) ? [`nodes/web${count}/url`] : []));

test("a catalog that awaits a later node's value is a deadlock", () => {
  expect(check(planFor(1000, 'concurrency: 1'), awaitingLast(1000, ['web500'])).trouble?.because).toEqual([
    'web500 in step web.update waits at File[/etc/nodes/web1000/url] for nodes/web1000/url, which web1000 in step web.update publishes',
    'web1000 in step web.update starts only after web500 has finished step web',
  ]);
});

test('unless a slot is left for that node, or it comes first', () => {
  const verdict = (concurrency: number, known: KnownValues): unknown =>
    check(planFor(30, `concurrency: ${concurrency}`, [step('update', '$node')]), known).isSound;
  expect(verdict(2, awaitingLast(30, ['web7']))).toBe(true);
  expect(verdict(2, awaitingLast(30, ['web7', 'web20']))).toBe(false);
  expect(verdict(4, awaitingLast(30, webs(4)))).toBe(false);
  expect(
    verdict(
      1,
      catalogs(30, (node) => (node === 'web1' ? [] : ['nodes/web1/url'])),
    ),
  ).toBe(true);
});

test('a step of a loop that can never run is named once', () => {
  const inner = [step('update', '$node'), step('never', '$node', 'when: [update.ok, update.failed]')];
  expect(check(planFor(50, 'concurrency: 2', inner)).neverRun).toEqual(['web.never']);
});

test("a failed node's turn blocks a loop only if another node can be waiting for it", () => {
  const blockable = (limits: string): unknown =>
    stepsBlockableByKeptTurns(planFor(9, limits, [step('update', '$node', 'turn: db')]));
  expect(['concurrency: 1', 'concurrency: 2', 'max_failures: 1'].map(blockable)).toEqual([
    [],
    ['web.update'],
    ['web.update'],
  ]);
});

test('so it can if the step is for several nodes, or if a later step of the loop catches its errors', () => {
  const blockable = (limits: string, ...inner: readonly string[]): unknown =>
    stepsBlockableByKeptTurns(planFor(9, limits, [...inner]));
  const drain = step('drain', 'lb*', 'turn: db');
  expect(blockable('concurrency: 1', drain)).toEqual([]);
  expect(blockable('concurrency: 2', drain)).toEqual(['web.drain']);
  const report = step('report', 'lb1', 'turn: db', 'catch_errors: true');
  expect(blockable('concurrency: 1', step('update', '$node', 'turn: db'), report)).toEqual(['web.update']);
});

test("an approver's preview of a resumed run has each step once, with the nodes that are left", () => {
  const rollout = started(planText('', loop()));
  rollout.finish('web.update@b b');
  expect(runPreview(rollout.resumed().model.run).steps).toMatchObject([
    { name: 'web', targets: ['b', 'c'], ifFails: 'no further node starts; the plan fails' },
    {
      name: 'web.drain',
      targets: ['lb'],
      work: 'run drain <node>',
      ifFails: 'web.update is skipped; this node fails in web',
    },
    { name: 'web.update', targets: ['b', 'c'], terms: ['for each node of web', 'after web.drain'] },
  ]);
});

test("a run's net marks the node that is inside the loop", () => {
  const rollout = started(planText('', loop()));
  for (const order of ['web.drain@a lb', 'web.update@a a', 'web.drain@b lb']) rollout.end(order);
  const { places } = netOfRun(rollout.model.run.plan, planView(rollout.model));
  expect(places.filter(({ tokens }) => tokens > 0).map(({ name }) => name)).toEqual([
    'web on b: in the plan one',
  ]);
});

test.each([
  ['lb', ['web.sync', 'web.update']],
  ['$node', ['web.update']],
])('a step on %s in a loop shows the needs that matter unless a step is skipped', (targets, needs) => {
  const one = subPlan(
    'name: sync, command: work, targets: [a, b, c]',
    step('update', '$node'),
    step('enable', targets, 'require: [sync, update]'),
  );
  const run = runOf(planText('lockstep: false', loop()), one);
  expect(tableOf(run.plan).at(-1)?.split(' | ')[2]).toBe(needs.join(', '));
  expect(runPreview(run).steps.at(-1)?.terms).toContain(`after ${needs.join(', ')}`);
});
