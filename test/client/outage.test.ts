/** A client that keeps its connection while the servers have no majority. */
import { expect, test } from 'vitest';
import { staged } from './support/stage.ts';

test(
  'an outage ends no subscription, even if all that are allowed are in use',
  staged(async (stage) => {
    const { agentNetwork, peers, machines } = stage.world;
    const program = stage.start(1);
    const keys = ['a', 'b', 'c'];
    await stage.restrict(program, [{ limit: { subscriptions: keys.length } }]);
    await stage.sleep(500);
    const subscriptions = keys.map((key) => program.client.subscribe(key));
    const received = Promise.all(
      subscriptions.map(async (subscription) => {
        for await (const event of subscription) if (event.kind === 'future') return event.key;
        return undefined;
      }),
    );
    await stage.sleep(1000);
    for (const { id, life } of machines)
      if (life && ![...agentNetwork.agentsOf(life)].includes(program.agent))
        agentNetwork.block(program.agent, id);
    for (const one of machines) for (const other of machines) peers.block(one.id, other.id);
    while (subscriptions.some(({ isCurrent }) => isCurrent)) await stage.sleep(100);
    peers.unblockAll();
    await stage.sleep(15_000);
    for (const key of keys) await stage.admin.resolve(key, 'after the outage');
    expect(await received).toEqual(keys);
  }),
);
