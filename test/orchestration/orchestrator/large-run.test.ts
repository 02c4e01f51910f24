/** The largest site that we promise, with the real compiler, operations, orchestrator and store. */
import { expect, test } from 'vitest';
import { writeSummary } from '../../../src/cli/runs/summary.ts';
import {
  newRun,
  shownDetails,
  shownEntry,
  withResult,
  withRun,
} from '../../../src/console/history/records.ts';
import { unfinishedNodesOf } from '../../../src/dashboard/server/incidents/unresolved-runs.ts';
import { resumeRun, startPlan } from '../../../src/orchestration/operations/index.ts';
import { nodeRecordKey, planResultKey, planRunKey } from '../../../src/protocol/keys/index.ts';
import { planView, readRunFacts } from '../../../src/orchestration/plans/engine/index.ts';
import { writeNodeRecord } from '../../../src/orchestration/plans/records/index.ts';
import type { PlanView } from '../../../src/orchestration/plans/model/index.ts';
import { inEnvelope } from '../../../src/orchestration/plans/records/envelope.ts';
import { allRights, FakeFacts, snapshotOf } from '../../dashboard/support/fake-facts.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import { PlanCluster, textOf } from './support/plan-cluster.ts';
import { PublishingCluster } from './support/publishing.ts';

const nodes = Array.from({ length: 5000 }, (_, at) => `app${at}.frankfurt.example.com`);
const broken = 'app7.frankfurt.example.com';
const changing = new Set(nodes.filter((_, at) => at % 7 === 3));

/** Step 0 changes nothing, so step 19 must never start. Step 9 fails on one node. */
const stepNames = Array.from({ length: 20 }, (_, at) => `s${at}`);
const text = [
  'steps:',
  ...stepNames.map(
    (name, at) =>
      `  - { name: ${name}, command: work, targets: "app*"${at === 19 ? ', when: s0.changed' : ''} }`,
  ),
].join('\n');

const outcomeOn = (step: number, node: string): 'changed' | 'unchanged' =>
  step > 0 && changing.has(node) ? 'changed' : 'unchanged';

type Expected = (step: number, node: string) => string;

const inFirstRun: Expected = (step, node) => {
  if (step > 9) return 'skipped';
  return step === 9 && node === broken ? 'failed' : outcomeOn(step, node);
};
const isDoneEarlier = (step: number, node: string): boolean => step < 9 || (step === 9 && node !== broken);
const inResumedRun =
  (earlier: string): Expected =>
  (step, node) => {
    if (isDoneEarlier(step, node)) return earlier;
    return step === 19 ? 'skipped' : outcomeOn(step, node);
  };

type Shown = readonly (readonly { readonly node: string; readonly status?: string }[])[];

const expectShown = (steps: Shown, expected: Expected): void => {
  expect(steps.map(({ length }) => length)).toEqual(stepNames.map(() => nodes.length));
  const wrong = steps.flatMap((targets, step) =>
    targets.filter(({ node, status }) => status !== expected(step, node)).map((one) => ({ step, ...one })),
  );
  expect(wrong.slice(0, 3)).toEqual([]);
};

const targetsIn = ({ steps }: PlanView): Shown => steps.map(({ targets }) => targets);

/** The nodes of a step that its condition has excluded have no status of their own. */
const targetsInHistory = ({ steps }: ReturnType<typeof shownDetails>): Shown =>
  steps.map((step) =>
    step.status === 'skipped' ? step.nodes.map((one) => ({ status: 'skipped', ...one })) : step.nodes,
  );

test('a plan of 20 steps fails on one of 5,000 nodes and is resumed, and every view names the right nodes', async () => {
  const cluster = await PublishingCluster.begin();
  const { plans } = cluster;
  const record = textOf(
    writeNodeRecord({ version: '1', takes: ['command'], knows: ['command'], variables: {}, start: '1' }),
  );
  for (let at = 0; at < nodes.length; at += 200)
    await plans.write(nodes.slice(at, at + 200).map((node) => resolveOperation(nodeRecordKey(node), record)));
  let isRepaired = false;
  plans.nodes.behave = (node, order) => {
    const step = parseInt(order.slice(1));
    return step === 9 && node === broken && !isRepaired
      ? { outcome: 'failed', cause: 'the disk is full', runs: [] }
      : { outcome: outcomeOn(step, node), runs: [] };
  };

  /** Lets the run finish. The views then get only its two records, as they do once its orders are deleted. */
  const viewsAtEnd = async (id: string) => {
    const keys = [planRunKey('deploy', id), planResultKey('deploy', id)];
    for (
      let round = 0;
      plans.nodes.futures.get(planResultKey('deploy', id))?.state !== 'resolved';
      round += 1
    ) {
      expect(round).toBeLessThan(200);
      await plans.servers.time.run(5000);
      plans.nodes.work();
    }
    const records = new Map(keys.map((key) => [key, plans.nodes.futures.get(key) ?? expect.unreachable()]));
    const facts = readRunFacts(records) ?? expect.unreachable();
    const { result = expect.unreachable() } = facts;
    const view = planView(facts);
    let summary = '';
    writeSummary({ write: (part) => (summary += String(part)) }, result, view);
    const entry = withResult(withRun(newRun('deploy', id, 0), facts.run, 1), result, 1);
    const history = shownDetails(shownEntry(entry.summary), entry.details);
    const dashboard = new FakeFacts();
    for (const future of records.values()) dashboard.addPlanPart(future);
    const [state = expect.unreachable()] = snapshotOf(dashboard, allRights).plans.runs;
    return { result, view, summary, history, state };
  };

  const admin = cluster.as('admin', { deploy: text });
  const started = await cluster.act(startPlan(admin, { plan: 'deploy' }));
  const first = await viewsAtEnd(started.run);
  expectShown(targetsIn(first.view), inFirstRun);
  expectShown(targetsIn(first.state.view()), inFirstRun);
  expectShown(targetsInHistory(first.history), inFirstRun);
  expect(first.history.failedCount).toBe(1);
  expect(unfinishedNodesOf(first.state).failed).toEqual([broken]);
  expect(first.summary.match(/^ {2}s\d+: .*: failed.*/gm)).toEqual([
    `  s9: ${broken}: failed: the disk is full`,
  ]);
  expect(plans.nodes.orders).toHaveLength(10 * nodes.length);

  isRepaired = true;
  const resumed = await cluster.act(resumeRun(admin, started));
  const second = await viewsAtEnd(resumed.run);
  expect(second.result.outcome).toBe('ok');
  expectShown(targetsIn(second.view), inResumedRun('unchanged'));
  expectShown(targetsIn(second.state.view()), inResumedRun('unchanged'));

  expectShown(targetsInHistory(second.history), inResumedRun('done_earlier'));
  const orders = plans.nodes.orders.slice(10 * nodes.length);
  const expected = [
    `${broken}/s9.1`,
    ...stepNames.slice(10, 19).flatMap((name) => nodes.map((node) => `${node}/${name}.1`)),
  ];
  expect(orders.toSorted().join()).toBe(expected.toSorted().join());
}, 300_000);

test('the leader refuses a run whose result might not fit, whoever has written it', async () => {
  const cluster = await PlanCluster.begin({ servers: 1 });
  const targets = Array.from({ length: 5000 }, (_, at) => at.toString(36));
  const run = runOf(planOf(...Array.from({ length: 80 }, (_, at) => stepOf(`s${at}`, { targets }))));
  const envelope = inEnvelope(run.plan, JSON.stringify(run), ['large_runs']);
  await cluster.write([resolveOperation(planRunKey('release', 'r1'), JSON.stringify(envelope))]);
  await cluster.end();
  expect(cluster.resultOf()?.cause).toMatch(
    /^the run was refused: its 80 steps have 400000 targets together/,
  );
  expect(cluster.nodes.orders).toEqual([]);
});
