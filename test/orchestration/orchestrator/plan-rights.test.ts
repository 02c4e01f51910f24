/** A run of a plan has the rights of whoever has started it, and what it has begun can always be ended. */
import { afterEach, describe, expect, test } from 'vitest';
import { nodeRecordKey, orderKey, orderResultKey, planRunKey } from '../../../src/protocol/keys/index.ts';
import { canonicalJson, type PolicyDocument, type Revocation } from '../../../src/protocol/scopes/index.ts';
import { planOf, runOf, stepOf } from '../plans/engine/support/plans.ts';
import * as loops from '../plans/loops/support.ts';
import { resolveOperation } from '../../store/server/support/server-cluster.ts';
import { openPolicies, PlanCluster, teamPolicies } from './support/plan-cluster.ts';

let cluster: PlanCluster;

const apply = async (document: PolicyDocument): Promise<void> => {
  const { servers, agent } = cluster;
  const bytes = Buffer.from(canonicalJson(document));
  const asked = agent.send({ kind: 'acl_apply', by: agent.subject, document: bytes });
  expect(await servers.answer(agent, asked)).toMatchObject({ kind: 'access_changed' });
};

const revoke = async (revocation: Revocation): Promise<void> => {
  const { servers, agent } = cluster;
  const asked = agent.send({ kind: 'acl_revoke', by: agent.subject, revocation });
  expect(await servers.answer(agent, asked)).toMatchObject({ kind: 'access_changed' });
};

const stateOf = (node: string): string | undefined =>
  cluster.nodes.futures.get(orderResultKey(orderKey(node, 'r1', 'web.1')))?.state;

/** Ann has started a run. One node works on it, and the other one has not begun. */
const beginByAnn = async (): Promise<void> => {
  cluster = await PlanCluster.begin();
  cluster.nodes.behave = (node) => (node === 'web1' ? 'works' : undefined);
  await apply(openPolicies);
  await cluster.write(['web1', 'web2'].map((node) => resolveOperation(nodeRecordKey(node), '{}')));
  const steps = [stepOf('web', { targets: ['web1', 'web2'] }), stepOf('smoke', { require: ['web'] })];
  await cluster.start(runOf(planOf(...steps)), 'r1', await cluster.operator('ann'));
  await cluster.until('a node works', () => stateOf('web1') === 'pending');
};

describe('a run', () => {
  afterEach(() => expect(cluster.servers.fatal).toEqual([]));

  const mayOrder = (allowed: string): PolicyDocument => ({
    ...openPolicies,
    policies: {
      all: [{ allow: ['*'], on: 'plans/**' }, { allow: ['*'], on: allowed }, { allow: ['acl.change'] }],
    },
  });
  /** The right for the second step is missing. So the first one does not start either. */
  const run = runOf(
    planOf(stepOf('db', { targets: ['web1'] }), stepOf('web', { targets: ['web2'], require: ['db'] })),
  );
  const refused = {
    outcome: 'failed',
    cause: 'agents:test may not resolve nodes/web2/orders/r1/web.1: no policy allows it',
  };

  test('starts nothing if it may not do all of it, by the policy file', async () => {
    cluster = await PlanCluster.begin({ policies: mayOrder('nodes/web1/**') });
    await cluster.start(run);
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject(refused);
    expect(cluster.nodes.orders).toEqual([]);
  });

  test('starts nothing if it may not do all of it, by the policies of the cluster', async () => {
    cluster = await PlanCluster.begin();
    await apply(mayOrder('nodes/web1/**'));
    await cluster.start(run);
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject(refused);
    expect(cluster.nodes.orders).toEqual([]);
  });

  const onlyBalancer = loops.subPlan('name: drain, command: drain $node, targets: lb');
  test.each([
    ['the balancer', ['a', 'b', 'c'], loops.drainAndUpdate, 'nodes/lb/orders/r1/web.drain@a.1'],
    ['its last node', ['lb', 'a', 'b'], loops.drainAndUpdate, 'nodes/c/orders/r1/web.update@c.1'],
    ['nodes that get no order', ['lb'], onlyBalancer, undefined],
  ])(
    'with a loop is checked before its first order, if it has no right to %s',
    async (_, nodes, one, key) => {
      const rules = ['plans/**', ...nodes.map((node) => `nodes/${node}/**`)].map((on) => ({
        allow: ['*' as const],
        on,
      }));
      cluster = await PlanCluster.begin({ policies: { ...openPolicies, policies: { all: rules } } });
      await cluster.start(loops.runOf(loops.planText('', loops.loop()), one));
      await cluster.end();
      expect([cluster.resultOf()?.cause, cluster.nodes.orders.length]).toEqual(
        key === undefined ? [undefined, 3] : [`agents:test may not resolve ${key}: no policy allows it`, 0],
      );
    },
  );

  describe.each(['the policy file', 'the cluster'])('with claims, by the policies of %s', (source) => {
    const outcomeFor = async (name: string, claims?: Record<string, string>): Promise<unknown> => {
      cluster = await PlanCluster.begin({ policies: teamPolicies });
      if (source === 'the cluster') await apply(teamPolicies);
      await cluster.start(run, 'r1', await cluster.operator(name, claims));
      await cluster.end();
      return cluster.resultOf()?.cause ?? cluster.resultOf()?.outcome;
    };

    test('has the rights that a claim gives', async () => {
      expect(await outcomeFor('ann', { team: 'ops' })).toBe('ok');
      expect(await outcomeFor('ann', { team: 'dev' })).toContain('agents:ann may not resolve nodes/web1/');
    });

    test('is subject to a deny that depends on a claim', async () => {
      expect(await outcomeFor('bob', {})).toBe('ok');
      expect(await outcomeFor('bob', { team: 'contractors' })).toBe(
        'agents:bob may not resolve nodes/web2/orders/r1/web.1: no policy allows it',
      );
      expect(cluster.nodes.orders).toEqual([]);
    });

    test('is subject to all such denies if an older server has accepted it', async () => {
      expect(await outcomeFor('bob')).toMatch(
        /may not resolve nodes\/web2\/.*start the run or add the schedule again/,
      );
    });
  });

  test('keeps the claims of its starter across restarts, for a variable that is defined later', async () => {
    cluster = await PlanCluster.begin();
    cluster.nodes.behave = () => 'works';
    await cluster.start(run, 'r1', await cluster.operator('bob', { team: 'contractors' }));
    await cluster.until('the first order is given', () => cluster.nodes.orders.length === 1);
    await apply(teamPolicies);
    await cluster.lose(1000);
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await cluster.end();
    expect(cluster.resultOf()?.cause).toMatch(
      /agents:bob may not resolve nodes\/web2\/.*no policy allows it$/,
    );
  });

  test('has the rights of the principal that wrote it, not of the one that declared its key', async () => {
    cluster = await PlanCluster.begin({ policies: teamPolicies });
    const key = planRunKey('release', 'r1');
    await cluster.write([{ kind: 'declare', key, preconditions: {}, tied: false, renew: false }]);
    await cluster.start(run, 'r1', await cluster.operator('ann', {}));
    await cluster.end();
    expect(cluster.resultOf()?.cause).toContain('agents:ann may not resolve');
  });

  test('fails before its next order when the certificate that started it is revoked', async () => {
    cluster = await PlanCluster.begin();
    cluster.nodes.behave = () => 'works';
    await cluster.start(run, 'r1', await cluster.certifiedOperator('ann', 'a1'));
    await cluster.until('the first order is given', () => cluster.nodes.orders.length === 1);
    await revoke({ kind: 'certificate', realm: 'agents', serial: 'a1' });
    cluster.nodes.behave = () => ({ outcome: 'changed', runs: [] });
    await cluster.end();
    expect(cluster.resultOf()).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining('the credential of agents:ann is revoked') as string,
    });
    expect(cluster.nodes.orders).toHaveLength(1);
  });

  test.each([
    ['is revoked', () => revoke({ kind: 'principal', realm: 'agents', name: 'ann' })],
    [
      'has lost all rights',
      () => apply({ ...openPolicies, bindings: [{ realm: 'agents', principal: 'test', policies: ['all'] }] }),
    ],
  ])('issues no more orders when its starter %s, and those that it has given end', async (_, change) => {
    await beginByAnn();
    await change();
    cluster.nodes.behave = (node) => (node === 'web1' ? { outcome: 'changed', runs: [] } : undefined);
    await cluster.until('the other order has ended', () => stateOf('web2') === 'resolved');
    expect(cluster.nodes.orders).toHaveLength(2);
    expect(cluster.logged).toEqual([expect.stringContaining('could not finish a run')]);
  });
});
