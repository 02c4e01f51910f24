import { beforeEach, describe, expect, test } from 'vitest';
import type { Lane, ViewOf } from '../../src/dashboard/models/index.ts';
import { offersFor } from '../../src/dashboard/server/actions/offers.ts';
import { noRights } from '../../src/dashboard/server/actions/rights.ts';
import { LazySnapshot } from '../../src/dashboard/server/views/lazy-snapshot.ts';
import { planNetView } from '../../src/dashboard/server/views/plan-net.ts';
import { orderKey, planRunKey } from '../../src/protocol/keys/index.ts';
import { planOfWork } from '../../src/orchestration/plans/engine/index.ts';
import { writeOrder, writeOrderResult, writePlanRun } from '../../src/orchestration/plans/records/index.ts';
import type { OrderResult, Step } from '../../src/orchestration/plans/model/index.ts';
import { FakeFacts, future, nowMs } from './support/fake-facts.ts';

const run = '20261220-0731-k3f9x2';
const work = { kind: 'agent', tags: [] } as const;
const order = { work, noop: false, beginByMs: nowMs + 1, timeoutMs: 1000, purpose: 'release' };
const webs = Array.from({ length: 500 }, (_, index) => `web${index + 1}`);

const step = (name: string, targets: readonly string[], more: Partial<Step> = {}): readonly Step[] =>
  planOfWork(name, work, targets, {}).steps.map((one) => ({ ...one, ...more }));

const plan = {
  ...planOfWork('release', work, [], {}),
  steps: [
    ...step('web', webs, { concurrency: 20 }),
    ...step('smoke', ['mon1'], { require: ['web'] }),
    ...step('announce', [], { require: ['smoke'], work: { kind: 'approve', text: 'Send them?' } }),
    ...step('undo', webs, { after: ['web'], when: [{ steps: ['smoke'], is: 'failed' }] }),
  ],
};

let facts: FakeFacts;
beforeEach(() => {
  facts = new FakeFacts();
  put(planRunKey('release', run), writePlanRun({ plan, noop: false, skip: [] }));
});

const put = (key: string, value: Uint8Array, changedAtMs = nowMs): void =>
  facts.addPlanPart(future(key, 'ann', { state: 'resolved', value, changedAtMs }));

/** The node has got its order, and perhaps has ended. */
const play = (node: string, name: string, result?: OrderResult, atMs = nowMs): void => {
  const key = orderKey(node, run, `${name}.1`);
  put(key, writeOrder(order), atMs);
  if (result !== undefined) put(`${key}/result`, writeOrderResult(result), atMs);
};

const view = (topic = { plan: 'release', run }): ViewOf<'plan-net'> => {
  const offers = offersFor(noRights, undefined);
  return planNetView(new LazySnapshot(facts, () => offers), topic);
};

const totals = ({ tokens }: Lane): readonly number[] =>
  [tokens.toCome, tokens.atWork, tokens.done, tokens.failed, tokens.leftOut].map(({ total }) => total);

describe('the run of a plan as a net', () => {
  test('has a token for each node, where the node is', () => {
    play('web1', 'web', { outcome: 'changed', runs: [] }, nowMs - 2000);
    play('web2', 'web', { outcome: 'unchanged', runs: [] }, nowMs - 1000);
    play('web3', 'web', { outcome: 'failed', cause: 'no space', runs: [] }, nowMs - 3000);
    play('web4', 'web', undefined, nowMs - 4000);
    const { lanes, latest } = view();
    expect(lanes.map(totals)).toEqual([
      [496, 1, 2, 1, 0],
      [1, 0, 0, 0, 0],
      [1, 0, 0, 0, 0],
      [500, 0, 0, 0, 0],
    ]);
    expect(lanes[0]).toMatchObject({ atOnce: 20, atWorkDetail: '1 starting' });
    expect(lanes[0]?.tokens.failed.first).toEqual(['web3']);
    expect(latest.map(({ who, text }) => `${who} ${text}`)).toEqual([
      'web2 made no changes in web',
      'web1 finished web',
      'web3 failed in web',
      'web4 was ordered to start web',
    ]);
  });

  test('omits a need that matters only if a step is skipped', () => {
    const steps = [
      ...step('first', ['a', 'b']),
      ...step('next', ['a'], { require: ['first'] }),
      ...step('third', ['a'], { require: ['first', 'next'] }),
    ];
    facts = new FakeFacts();
    put(planRunKey('release', run), writePlanRun({ plan: { ...plan, steps }, noop: false, skip: [] }));
    expect(view().lanes.at(-1)?.begins).toBe('Starts when next is ok');
  });

  test('says in words when a step begins, and from which places a line leads to it', () => {
    const [web, smoke, announce, undo] = view().lanes;
    expect(web).toMatchObject({ begins: 'Starts with the run', gates: [] });
    expect(smoke).toMatchObject({ begins: 'Starts when web is ok', gates: [{ step: 'web', place: 'done' }] });
    expect(announce).toMatchObject({ isQuestion: true, work: 'asks: Send them?' });
    expect(undo).toMatchObject({
      begins: 'Starts when web has finished and smoke failed',
      gates: [
        { step: 'web', place: 'done' },
        { step: 'web', place: 'failed' },
        { step: 'smoke', place: 'failed' },
      ],
    });
  });

  test('has many nodes as numbers, so that a large run is a small message', () => {
    expect(JSON.stringify(view()).length).toBeLessThan(3000);
  });

  test('says if there is no such run of this plan', () => {
    expect(view({ plan: 'other', run })).toMatchObject({ isKnown: false, lanes: [] });
  });
});
