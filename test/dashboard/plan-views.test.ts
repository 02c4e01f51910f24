import { beforeEach, describe, expect, test } from 'vitest';
import { noRights, type Rights } from '../../src/dashboard/server/actions/rights.ts';
import { summarizeIncident } from '../../src/dashboard/server/incidents/summary.ts';
import { nodesView, nodeView } from '../../src/dashboard/server/views/nodes.ts';
import { nowView } from '../../src/dashboard/server/views/now.ts';
import type { LazySnapshot } from '../../src/dashboard/server/views/lazy-snapshot.ts';
import { planRunsView, planRunView } from '../../src/dashboard/server/views/plans.ts';
import { orchestratorName } from '../../src/protocol/events/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { planResultKey, planRunKey } from '../../src/protocol/keys/index.ts';
import {
  withSelectors,
  type NodeRecord,
  type OrderResult,
  type PlanResult,
} from '../../src/orchestration/plans/model/index.ts';
import {
  writeOrder,
  writeOrderResult,
  writePlanResult,
  writePlanRun,
} from '../../src/orchestration/plans/records/index.ts';
import type { Future } from '../../src/client/index.ts';
import type { KnownSchedule } from '../../src/orchestration/schedules/index.ts';
import { allRights, FakeFacts, future, nowMs, snapshotOf } from './support/fake-facts.ts';
import { approvalsView } from '../../src/dashboard/server/views/approvals.ts';

const window = { from: 0, count: 50 };

const withRelays = (takes: NodeRecord['takes'] = ['agent', 'command']): FakeFacts => {
  const made = new FakeFacts();
  const nodeRecord = { version: '1', takes, variables: {}, start: '1', writtenAtMs: nowMs };
  made.nodes = { ...made.nodes, nodeRecords: new Map(['web1', 'web2'].map((node) => [node, nodeRecord])) };
  return made;
};

let facts: FakeFacts;
let snapshot: LazySnapshot;
beforeEach(() => {
  facts = withRelays();
  snapshot = snapshotOf(facts);
});

describe('a run of a plan', () => {
  const run = '20261220-0731-k3f9x2';
  const work = { kind: 'agent', tags: [] } as const;
  const plan = planOfWork('release', work, ['web1', 'web2'], {});
  const order = { work, noop: false, beginByMs: nowMs + 1, timeoutMs: 1000, purpose: 'release' };
  const resolved = (key: string, value: Uint8Array) => future(key, 'ann', { state: 'resolved', value });

  beforeEach(() => {
    snapshot = snapshotOf(facts, allRights);
    facts.addPlanPart(resolved(planRunKey('release', run), writePlanRun({ plan, noop: false, skip: [] })));
    for (const node of ['web1', 'web2'])
      facts.addPlanPart(resolved(`nodes/${node}/orders/${run}/release.1`, writeOrder(order)));
    const failed = writeOrderResult({ outcome: 'failed', cause: 'no space', runs: [] });
    facts.addPlanPart(resolved(`nodes/web2/orders/${run}/release.1/result`, failed));
  });

  test('comes after others that schedules will begin', () => {
    const known = (name: string, calendar: string, isPaused = false): KnownSchedule => ({
      name,
      principal: 'operators:ann',
      schedule: {
        plan: 'patch',
        files: {},
        tasks: {},
        parameters: {},
        noop: false,
        begins: { kind: 'again', calendar },
        zone: 'Europe/Berlin',
      },
      state: { sinceMs: nowMs, isPaused, leftOut: { atMs: nowMs, reason: 'too late' } },
    });
    facts.schedules = {
      known: [
        known('weekly', '0 4 * * sun'),
        known('nightly', '0 3 * * *'),
        known('off', '* * * * *', true),
        known('wrong', 'soon'),
      ],
    };
    const { coming } = planRunsView(snapshot, { window });
    expect(coming.map(({ schedule, by }) => `${schedule} of ${by}`)).toEqual([
      'nightly of ann',
      'weekly of ann',
    ]);
    expect(coming[0]?.leftOut).toBe('too late');
    expect(coming[0]?.time).toMatch(/ 03:00 Europe\/Berlin$/);
  });

  test('shows its steps, and the targets in trouble apart', () => {
    const view = planRunView(snapshot, { plan: 'release', run, step: 'release', window });
    expect(view).toMatchObject({ isKnown: true, status: 'running', startedBy: 'ann' });
    const [step] = view.steps;
    expect(step?.counts.map(({ status, count }) => [status, count])).toEqual([
      ['ordered', 1],
      ['failed', 1],
    ]);
    expect(step?.notable[0]).toMatchObject({
      node: 'web2',
      tone: 'bad',
      reason: expect.stringContaining('no space'),
    });
    expect(view.targets?.total).toBe(2);
    expect(view.actions.map(({ command }) => command)).toEqual([`futurestore plan cancel ${run}`]);
    expect(planRunsView(snapshot, { window }).runs.rows).toMatchObject([
      { plan: 'release', status: 'running' },
    ]);
  });

  const plays = (node: string, attempt: number, result: OrderResult): void => {
    const key = `nodes/${node}/orders/${run}/release.${attempt}`;
    facts.addPlanPart(resolved(key, writeOrder(order)));
    facts.addPlanPart(resolved(`${key}/result`, writeOrderResult(result)));
  };

  const approvals = (rights: Rights = allRights) =>
    approvalsView(snapshotOf(facts, rights), { window }).approvals.rows;
  const incidents = () => nowView(snapshot, window).incidents.rows;

  test('lists its failed nodes while it is in progress', () => {
    // The node's own run says the same.
    facts.addRun('web2', 'r1', { outcome: 'failed', cause: 'no space' }, nowMs - 60_000);
    plays('web2', 1, { outcome: 'failed', cause: 'no space', runs: ['r1'] });
    expect(incidents()).toMatchObject([
      {
        what: 'web2 failed in release',
        effect: 'no space',
        sinceMs: nowMs - 60_000,
        next: expect.stringContaining('Fix the cause'),
        details: [{ topic: { kind: 'plan-run', plan: 'release', run, step: 'release' } }],
      },
    ]);
    expect(nowView(snapshot, window).calm).toMatchObject({ plans: 0, nodes: 0 });
    plays('web1', 1, { outcome: 'failed', cause: 'no space', runs: [] });
    expect(incidents()).toMatchObject([{ what: 'web1 and web2 failed in release' }]);
  });

  test('says that its window has closed, though nothing else has happened', () => {
    const [step] = plan.steps;
    const steps = step === undefined ? [] : [{ ...step, concurrency: 1 }];
    const value = { plan: { ...plan, name: 'patch', steps }, noop: false, skip: [], untilMs: nowMs + 1000 };
    facts.addPlanPart(resolved(planRunKey('patch', 'r2'), writePlanRun(value)));
    facts.addPlanPart(resolved('nodes/web1/orders/r2/release.1', writeOrder(order)));
    const last = (): unknown =>
      planRunView(snapshot, { plan: 'patch', run: 'r2', step: 'release', window }).targets?.rows[1];
    expect(last()).toMatchObject({ reason: 'queued: one at a time' });
    facts.nowMs += 1000;
    expect(last()).toMatchObject({ reason: "not started, because the run's window closed" });
  });

  test('says who keeps the turn for which its nodes wait', () => {
    const [step] = plan.steps;
    const steps = step === undefined ? [] : [{ ...step, turn: { name: 'etcd', atMost: 1 } }];
    const value = writePlanRun({ plan: { ...plan, name: 'patch', steps }, noop: false, skip: [] });
    facts.addPlanPart(resolved(planRunKey('patch', 'r2'), value));
    const { queues: lines } = facts.plans.turns;
    const turn = (part: Future): void => {
      lines.set(part.key, part);
      facts.plans = {
        ...facts.plans,
        turns: { queues: lines, changeCount: facts.plans.turns.changeCount + 1 },
      };
    };
    turn(future('nodes/web1/turns/etcd/granted', 'ann', { revision: 2 }));
    const waiting = (): unknown =>
      planRunView(snapshot, { plan: 'patch', run: 'r2', step: 'release', window }).targets?.rows[0];
    expect(waiting()).toMatchObject({ reason: 'waiting for turn etcd' });
    turn(future('nodes/db9/turns/etcd/granted', 'db9', { state: 'resolved' }));
    expect(waiting()).toMatchObject({
      reason: 'waiting for turn etcd: db9 has the turn; the program exited without releasing its turn',
    });
    expect(incidents()).toContainEqual(
      expect.objectContaining({
        what: 'db9 still holds turn etcd',
        effect: expect.stringContaining(
          'web1 cannot start. db9: the program exited without releasing its turn',
        ),
        next: expect.stringContaining('futurestore turns etcd --release db9'),
      }),
    );
  });

  test('says that a node has failed until a later try is ok', () => {
    const [step] = plan.steps;
    const patient = { ...plan, steps: step === undefined ? [] : [{ ...step, tries: 3 }] };
    const value = writePlanRun({ plan: patient, noop: false, skip: [] });
    facts.addPlanPart(resolved(planRunKey('release', run), value));
    facts.addRun('web2', 'r1', { outcome: 'failed', cause: 'no space' }, nowMs - 60_000);
    plays('web2', 1, { outcome: 'failed', cause: 'no space', runs: ['r1'] });
    const told = [{ what: 'web2 failed in release' }];
    expect(incidents()).toMatchObject(told);
    facts.addPlanPart(resolved(`nodes/web2/orders/${run}/release.2`, writeOrder(order)));
    expect(incidents()).toMatchObject(told);
    plays('web2', 2, { outcome: 'changed', runs: [] });
    expect(incidents()).toEqual([]);
    expect(nowView(snapshot, window).calm.plans).toBe(1);
  });

  const leftOut = { web2: { outcome: 'failed', cause: 'no space' } } as const;
  const ends = (id: string, of = plan): void => {
    facts.addPlanPart(resolved(planRunKey(of.name, id), writePlanRun({ plan: of, noop: false, skip: [] })));
    const steps = [{ name: of.steps[0]?.name ?? '', outcome: 'failed', done: ['web1'], leftOut }] as const;
    const value = writePlanResult({ outcome: 'failed', cause: 'web2: no space', steps });
    const result = resolved(planResultKey(of.name, id), value);
    facts.addPlanPart({ ...result, producer: orchestratorName, revision: 2 });
  };

  test('that has failed speaks for its nodes when its orders are deleted, too', () => {
    facts = withRelays();
    snapshot = snapshotOf(facts, allRights);
    ends(run);
    facts.addRun('web2', 'r1', { outcome: 'failed', cause: 'no space' }, nowMs - 60_000);
    expect(incidents()).toMatchObject([{ what: 'release failed' }]);
    facts.addRun('web2', 'r2', { outcome: 'failed', cause: 'no memory' }, nowMs);
    expect(incidents()).toHaveLength(2);
  });

  test('that is ad hoc is shown by its command, which the incident history never gets', () => {
    facts = withRelays();
    snapshot = snapshotOf(facts, allRights);
    const own = planOfWork('command', { kind: 'command', command: 'check-disk' }, ['web1', 'web2'], {});
    const value = writePlanRun({ plan: withSelectors(own, ['web*']), noop: false, skip: [] });
    facts.addPlanPart(resolved(planRunKey('command', run), value));
    const steps = [{ name: 'command', outcome: 'failed', done: ['web1'], leftOut }] as const;
    const result = writePlanResult({
      outcome: 'failed',
      cause: 'step command failed on web2: no space',
      steps,
    });
    facts.addPlanPart({ ...resolved(planResultKey('command', run), result), revision: 2 });
    const [title, cause] = ['check-disk on web*', 'check-disk failed on web2: no space'];
    expect(planRunsView(snapshot, { window }).runs.rows).toMatchObject([
      { plan: 'command', title, detail: cause },
    ]);
    expect(planRunView(snapshot, { plan: 'command', run, window })).toMatchObject({ title, cause });
    expect(incidents()).toMatchObject([{ what: `${title} failed`, effect: cause }]);
    expect(snapshot.incidents.map(summarizeIncident)).toMatchObject([
      { what: 'command failed', effect: 'step command failed on web2: no space' },
    ]);
  });

  const check = { kind: 'command', command: 'check-disk' } as const;
  const script = { kind: 'script', name: 'check.sh', arguments: ['/'], sum: 'a'.repeat(64) } as const;
  const restart = { kind: 'restart', service: 'nginx' } as const;
  test.each([
    ['another command', 'command', check, 'command', { ...check, command: 'uptime' }, 1],
    ['the same command', 'command', check, 'command', check, 0],
    ['a rerun of the command', 'command', check, 'rerun', check, 0],
    ['other arguments', 'script', script, 'script', { ...script, arguments: ['/var'] }, 1],
    ['the corrected script', 'script', script, 'script', { ...script, sum: 'b'.repeat(64) }, 0],
    ['another service', 'restart', restart, 'restart', { ...restart, service: 'cron' }, 1],
    ['a restart after Puppet', 'run', work, 'restart', restart, 1],
    ['a part of the catalog', 'run', work, 'run', { ...work, tags: ['motd'] }, 1],
    ['the whole catalog', 'run', { ...work, tags: ['motd'] }, 'run', work, 0],
  ] as const)(
    'that is ad hoc stays an incident unless its work is repeated: %s',
    (_, name, failed, laterName, later, count) => {
      facts = withRelays();
      snapshot = snapshotOf(facts, allRights);
      ends(run, planOfWork(name, failed, ['web1', 'web2'], {}));
      const key = planRunKey(laterName, '20261220-0800-aaaaaa');
      const value = writePlanRun({ plan: planOfWork(laterName, later, ['web2'], {}), noop: false, skip: [] });
      const newer = { changedAtMs: nowMs, revision: 3 };
      facts.addPlanPart({ ...resolved(key, value), ...newer });
      const steps = [{ name: laterName, outcome: 'changed', done: ['web2'], leftOut: {} }] as const;
      facts.addPlanPart({
        ...resolved(`${key}/result`, writePlanResult({ outcome: 'ok', steps })),
        ...newer,
        revision: 4,
      });
      expect(incidents()).toHaveLength(count);
    },
  );

  test('that has failed is wrong now, and can be resumed by who may', () => {
    facts.addRun('web2', 'r1', { outcome: 'failed', cause: 'no space' }, nowMs - 60_000);
    plays('web2', 1, { outcome: 'failed', cause: 'no space', runs: ['r1'] });
    ends(run);
    const [incident, ...others] = incidents();
    expect(others).toEqual([]);
    expect(incident).toMatchObject({ what: 'release failed', effect: 'web2: no space' });
    expect(incident?.actions.map(({ request }) => request.name)).toEqual(['resume']);
    expect(nowView(snapshotOf(facts), window).incidents.rows[0]?.actions).toEqual([]);
    facts.addRun('web2', 'r1');
    expect(nodeView(snapshot, { node: 'web2' }).actions).toMatchObject([
      { request: { name: 'rerun', node: 'web2', run, step: 'release' }, work: ['run the agent'] },
      { request: { name: 'revoke' } },
    ]);
  });

  test('is not repeated for a failed run of Puppet that it has nothing to do with', () => {
    const offeredAfter = (done: Parameters<typeof planOfWork>[1], failedAtMs: number): readonly string[] => {
      facts = withRelays();
      snapshot = snapshotOf(facts, allRights);
      const nodeRecord = {
        version: '1',
        takes: ['agent'],
        variables: {},
        start: '1',
        writtenAtMs: nowMs,
      } as const;
      facts.nodes = { ...facts.nodes, nodeRecords: new Map([['web1', nodeRecord]]) };
      ends(run, planOfWork('release', done, ['web1', 'web2'], {}));
      facts.addRun('web1', 'r1', { outcome: 'failed', cause: 'no memory' }, failedAtMs);
      const incident = incidents().find(({ what }) => what === 'web1 failed');
      return incident?.actions.map(({ label }) => label) ?? [];
    };
    const command = { kind: 'command', command: 'rm -r /var/cache/shop' } as const;
    expect(offeredAfter(command, nowMs - 90_000)).toEqual(['Run Puppet on web1']);
    expect(offeredAfter({ kind: 'agent', tags: ['motd'] }, nowMs)).toEqual(['Run Puppet on web1']);
  });

  test('is repeated for a value that its run of Puppet has not made', () => {
    ends(run);
    facts.addRun('web1', 'r1', { outcome: 'changed' }, nowMs - 60_000);
    facts.addWait('lb1', ['nodes/web1/out/url']);
    facts.states.set('nodes/web1/out/url', future('nodes/web1/out/url', 'web1', { state: 'expired' }));
    expect(incidents().flatMap(({ actions }) => actions.map(({ label }) => label))).toContain(
      'Repeat last order',
    );
  });

  test('tells of the turn that its failed node keeps, and does not blame an older failure of that node', () => {
    facts = withRelays();
    snapshot = snapshotOf(facts, allRights);
    ends('20261220-0700-aaaaaa', planOfWork('command', work, ['web1', 'web2'], {}));
    const steps = plan.steps.map((step) => ({ ...step, turn: { name: 'etcd', atMost: 1 } }));
    facts.addPlanPart(
      resolved(planRunKey('release', run), writePlanRun({ plan: { ...plan, steps }, noop: false, skip: [] })),
    );
    plays('web2', 1, { outcome: 'failed', cause: 'no memory', runs: [] });
    for (const part of [
      future('nodes/web2/turns/etcd/granted', 'web2', { state: 'resolved' }),
      future('nodes/web1/turns/etcd/granted', 'ann', { revision: 2 }),
    ])
      facts.plans.turns.queues.set(part.key, part);
    const told = incidents().filter(({ effect }) => effect.includes('web1 cannot start'));
    expect(told).toMatchObject([{ what: 'web2 failed in release' }]);
  });

  test('whose window closed early needs a resume, and one that could not start needs a corrected plan', () => {
    const end = (of: typeof plan, result: Omit<PlanResult, 'outcome'>): void => {
      facts = withRelays();
      snapshot = snapshotOf(facts, allRights);
      const key = planRunKey(of.name, run);
      facts.addPlanPart(resolved(key, writePlanRun({ plan: of, noop: false, skip: [] })));
      const value = writePlanResult({ outcome: 'timed_out', ...result });
      facts.addPlanPart({ ...resolved(`${key}/result`, value), revision: 2 });
    };
    const late = { outcome: 'skipped', cause: 'the window has closed' } as const;
    const step = { name: 'release', done: ['web1'], leftOut: { web2: late }, ...late };
    end(plan, { cause: 'too early', isUnfinished: true, steps: [step] });
    expect(incidents()).toMatchObject([
      {
        what: 'release timed out',
        next: expect.stringMatching(/^Resume the run/),
        actions: [{ label: 'Resume' }],
      },
    ]);
    end({ ...plan, steps: [] }, { cause: 'no node matches web*', steps: [] });
    expect(incidents()).toMatchObject([
      { effect: 'no node matches web*', next: expect.stringMatching(/^Correct the plan/), actions: [] },
    ]);
  });

  test('is not offered again if the operation would refuse it', () => {
    const offered = (takes: NodeRecord['takes'], result?: Partial<Future>): readonly string[] => {
      facts = withRelays(takes);
      snapshot = snapshotOf(facts, allRights);
      ends(run);
      if (result !== undefined) facts.addPlanPart(future(planResultKey('release', run), 'ann', result));
      const { actions } = planRunView(snapshot, { plan: 'release', run, window });
      return [...actions, ...nodeView(snapshot, { node: 'web2' }).actions].map(({ request }) => request.name);
    };
    expect(offered(['agent'])).toEqual(['resume', 'rerun']);
    expect(offered(['apply'])).toEqual([]);
    const rejection = { code: 'CANCELLED', message: 'no' };
    expect(offered(['agent'], { state: 'rejected', rejection, revision: 2 })).toEqual([]);
  });

  test('of signed work is not offered again, because a signature is good for one order', () => {
    const [step] = plan.steps;
    if (step === undefined) throw new Error('the plan has a step');
    const signed = { text: '{}', key: 'ops', signature: Buffer.alloc(64).toString('base64') };
    for (const [more, actions] of [
      [{}, ['resume']],
      [{ signed }, []],
    ] as const) {
      ends(run, { ...plan, steps: [{ ...step, work: { kind: 'command', command: 'uptime', ...more } }] });
      const view = planRunView(snapshot, { plan: 'release', run, window });
      expect(view.status).toBe('failed');
      expect(view.actions.map(({ request }) => request.name)).toEqual(actions);
      expect(incidents()[0]?.actions.map(({ request }) => request.name)).toEqual(actions);
    }
  });

  test('of one node is not forgotten because a colleague has run something on another one', () => {
    facts = withRelays();
    snapshot = snapshotOf(facts, allRights);
    const at = (id: string, startedAtMs: number, nodes: readonly string[], isOk: boolean): void => {
      const own = planOfWork('run', work, nodes, {});
      const key = planRunKey('run', id);
      const begun = resolved(key, writePlanRun({ plan: own, noop: false, skip: [] }));
      facts.addPlanPart({ ...begun, changedAtMs: startedAtMs });
      const steps = isOk
        ? [{ name: 'run', outcome: 'changed', done: nodes, leftOut: {} } as const]
        : [{ name: 'run', outcome: 'failed', done: [], leftOut } as const];
      const value = writePlanResult({ outcome: isOk ? 'ok' : 'failed', steps });
      facts.addPlanPart(resolved(`${key}/result`, value));
    };
    at('20261220-0731-aaaaaa', nowMs - 9000, ['web2'], false);
    at('20261220-0732-bbbbbb', nowMs - 8000, ['web3'], true);
    expect(incidents()).toMatchObject([{ what: 'web2 failed' }]);
    at('20261220-0733-cccccc', nowMs - 7000, ['web2'], true);
    expect(incidents()).toEqual([]);
  });

  test('that has failed is not made good by a later one that only tries', () => {
    const isOk = (id: string, noop: boolean, changedAtMs: number): void => {
      const key = planRunKey('release', id);
      facts.addPlanPart({ ...resolved(key, writePlanRun({ plan, noop, skip: [] })), changedAtMs });
      const steps = [{ name: 'release', outcome: 'changed', done: ['web1', 'web2'], leftOut: {} }] as const;
      facts.addPlanPart(resolved(planResultKey('release', id), writePlanResult({ outcome: 'ok', steps })));
    };
    ends(run);
    isOk('20261220-0732-bbbbbb', true, nowMs - 8000);
    expect(incidents()).toMatchObject([{ what: 'release failed' }]);
    isOk('20261220-0733-cccccc', false, nowMs - 7000);
    expect(incidents()).toEqual([]);
  });

  test('that asks a person says what comes next, and who has answered', () => {
    const [step] = plan.steps;
    if (step === undefined) throw new Error('the plan has a step');
    const ask = { ...step, name: 'ask', work: { kind: 'approve', text: 'Go on?' }, targets: [] } as const;
    const after = { ...step, name: 'after', require: ['ask'], concurrency: 1 };
    const asking = { ...plan, steps: [ask, after] };
    const key = planRunKey('release', run);
    facts.addPlanPart(resolved(key, writePlanRun({ plan: asking, noop: false, skip: [] })));
    expect(incidents()).toEqual([]);
    expect(planRunsView(snapshot, { window }).runs.rows).toMatchObject([{ status: 'waiting for approval' }]);
    expect(approvals()).toMatchObject([
      {
        question: 'Go on?',
        next: 'puppet agent on web1 and web2, one at a time',
        nodes: { total: 2 },
        actions: [{ label: 'Approve' }, { label: 'Refuse' }],
      },
    ]);
    expect(approvals(noRights)).toMatchObject([{ actions: [] }]);
    facts.addPlanPart(resolved(`${key}/approvals/ask`, Buffer.from('approved')));
    expect(approvals()).toEqual([]);
    const [answered] = planRunView(snapshot, { plan: 'release', run, window }).steps;
    expect(answered).toMatchObject({ status: 'approved by ann', tone: 'good', endedAtMs: nowMs - 60_000 });
    const rejection = { code: 'REFUSED', message: 'not on a Friday' };
    facts.addPlanPart(future(`${key}/approvals/ask`, 'bob', { state: 'rejected', revision: 2, rejection }));
    const [refused] = planRunView(snapshot, { plan: 'release', run, window }).steps;
    expect(refused).toMatchObject({ status: 'refused by bob', reason: 'refused: not on a Friday' });
  });

  test('dates an approval from the end of its dependencies, whatever other steps do', () => {
    const [step] = plan.steps;
    if (step === undefined) throw new Error('the plan has a step');
    const ask = { ...step, name: 'ask', work: { kind: 'approve', text: 'Go on?' }, targets: [] } as const;
    const steps = [step, { ...ask, after: ['release'] }, { ...step, name: 'beside', targets: ['db1'] }];
    facts.addPlanPart(
      resolved(planRunKey('release', run), writePlanRun({ plan: { ...plan, steps }, noop: false, skip: [] })),
    );
    const isDone = (node: string, name: string, changedAtMs: number): void => {
      const key = `nodes/${node}/orders/${run}/${name}.1`;
      facts.addPlanPart(resolved(key, writeOrder(order)));
      const value = writeOrderResult({ outcome: 'changed', runs: [] });
      facts.addPlanPart({ ...resolved(`${key}/result`, value), changedAtMs });
    };
    for (const node of ['web1', 'web2']) isDone(node, 'release', nowMs - 30_000);
    isDone('db1', 'beside', nowMs - 1000);
    expect(approvals()).toMatchObject([{ askedAtMs: nowMs - 30_000 }]);
  });

  test('that asks a person says how many nodes have failed before', () => {
    const [step] = plan.steps;
    if (step === undefined) throw new Error('the plan has a step');
    const ask = { ...step, name: 'ask', work: { kind: 'approve', text: 'Go on?' }, targets: [] } as const;
    const asking = { ...plan, steps: [step, ask] };
    const value = writePlanRun({ plan: asking, noop: false, skip: [] });
    facts.addPlanPart(resolved(planRunKey('release', run), value));
    expect(approvals()).toMatchObject([{ warnings: ['1 of 2 nodes have failed so far'] }]);
  });

  test('from a file, whose parameters can be sensitive, shows none and cannot be run again', () => {
    ends(run);
    expect(planRunView(snapshot, { plan: 'release', run, window })).toMatchObject({
      status: 'failed',
      parameters: [],
      mayRunAgain: false,
    });
  });
});

test.each([
  ['1.2.3', {}],
  ['none (the Puppet agent runs on its own schedule)', { ownSchedule: {} }],
])('a node says which relay it has: %s', (text, more) => {
  const own = { version: '1.2.3', takes: ['agent'] as const, variables: {}, start: '1' };
  const nodeRecord = { ...own, writtenAtMs: nowMs, ...more };
  facts.nodes = { ...facts.nodes, nodeRecords: new Map([['web1', nodeRecord]]) };
  expect(nodeView(snapshot, { node: 'web1' }).facts).toContainEqual({ name: 'Relay', text });
});

test('the list of nodes names the operating system once, and labels other facts', () => {
  const system = { 'os.family': 'Debian', 'os.name': 'Debian', 'os.release.major': '12' };
  const record = {
    version: '1',
    takes: [],
    variables: { role: 'web' },
    facts: system,
    start: '1',
    writtenAtMs: nowMs,
  };
  facts.nodes = { ...facts.nodes, nodeRecords: new Map([['web1', record]]) };
  expect(nodesView(snapshot, { filter: '', window }).nodes.rows[0]?.about).toMatch(
    /· Debian 12 · role: web$/,
  );
});
