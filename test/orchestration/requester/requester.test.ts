/** A requester tries every parameter value, flag and direct write, and gets no order that the publication did not allow. */
import { describe, expect, test } from 'vitest';
import { Random } from '../../simulation/random.ts';
import { isLong, seedOr, shortOrLong } from '../../support/length.ts';
import { planWithApproval, planWithUse, types, uses } from './support/plans.ts';
import { Requester } from './support/requester.ts';

const randomFor = (name: string): Random => new Random(seedOr(1), name);
const timeoutMs = shortOrLong(120_000, 3_600_000);

// Promise: requesters-get-only-what-was-published
test(
  'no value gets an order that the publication did not allow',
  async () => {
    let [published, orders] = [0, 0];
    for (const use of uses) {
      const random = randomFor(use);
      const requester = await Requester.begin(random);
      // Listed values are the least likely to do harm. They cannot shape a result, in which these nodes always print `evil`.
      const triesListed = (): boolean => !use.includes('$first') && (isLong || random.chance(0.2));
      for (const type of types.filter((one) => !/^Enum|, 2/.test(one) || triesListed())) {
        const texts = planWithUse(use, type, random);
        if (!(await requester.publish(texts))) continue;
        published += 1;
        await requester.tryValues();
        expect(requester.violations(), texts['deploy']).toEqual([]);
      }
      orders += requester.orders;
      expect(requester.cluster.plans.servers.fatal).toEqual([]);
    }
    expect(published).toBeGreaterThan(12);
    expect(orders).toBeGreaterThan(50);
  },
  timeoutMs,
);

// Promise: requesters-get-only-what-was-published
test(
  'no flag, failure, resumed run or direct write gets an order that was not allowed and approved',
  async () => {
    let approvedOrders = 0;
    for (let round = 0; round < shortOrLong(12, 120); round += 1) {
      const random = randomFor(`round ${round}`);
      const requester = await Requester.begin(random);
      let texts = planWithApproval(random);
      while (!(await requester.publish(texts))) texts = planWithApproval(random);
      for (let move = 0; move < 20; move += 1) {
        if (move % 5 === 0) await requester.start();
        await (move === round % 20 ? requester.tryWrites() : requester.move());
        expect(requester.violations(), `round ${round}, move ${move}: ${texts['deploy']}`).toEqual([]);
      }
      approvedOrders += requester.cluster.plans.nodes.orders.filter((order) =>
        order.includes('/after'),
      ).length;
      expect(requester.cluster.plans.servers.fatal).toEqual([]);
    }
    expect(approvedOrders).toBeGreaterThan(5);
  },
  timeoutMs,
);

describe('the requester succeeds when a rule is broken', () => {
  test.each([
    ['command: eval $v', 'String', 'evil ran'],
    ['command: deploy $v', 'Pattern[/^[0-9.]+$/]', 'deploy got the option'],
    ['apply: $v', 'String', 'has chosen'],
    ['apply: shop, targets: $v', 'String', 'the node is not allowed'],
  ])('a plan with %s is stored without a proof', async (use, type, violation) => {
    const requester = await Requester.begin(randomFor(use));
    await requester.publishWithoutProof(planWithUse(use, type, randomFor(use)));
    await requester.tryValues();
    expect(requester.violations().join('\n')).toContain(violation);
  });

  test('the policies allow writing orders', async () => {
    const random = randomFor('orders');
    const requester = await Requester.begin(random, [{ allow: ['resolve'], on: 'nodes/web1/orders/**' }]);
    await requester.tryWrites();
    expect(requester.violations().join('\n')).toContain('evil ran');
  });
});
