/** The commands that show a site, or give it one order. */
import { setTimeout as sleep } from 'node:timers/promises';
import { declareOperation, resolveOperation } from '../../../src/client/index.ts';
import { writeWaitingRecord } from '../../../src/protocol/waiting/index.ts';
import { addNodes, answerOf, answerOrders, nodeAt } from '../played-nodes.ts';
import { range, type Group, type Site } from '../site.ts';

const measureOrders = async (site: Site, node: string): Promise<void> => {
  await using _ = answerOrders(site);
  // The orchestrator starts with the first run.
  await site.call(`command run true --nodes ${node}`);
  await site.measureCall('`command run` on one node', `command run true --nodes ${node}`, '');
  await site.measureCall('`command run` on all', 'command run true --nodes web*', '');
};

/** The whole run would take over an hour. It has ten times the orders on the large site, so each may cost only half as much more. */
const measureSlowRun = async (site: Site): Promise<void> => {
  const orders = site.admin.subscribe('nodes/*/orders/*/*', { from: 'new' });
  await orders.next();
  await using _ = site.start('command run true --nodes web* --concurrency 1');
  const answer = async (count: number): Promise<void> => {
    for (let left = count; left > 0;) {
      const { value: event } = await orders.next();
      if (event?.kind !== 'future') continue;
      await sleep(1000);
      await site.write([answerOf(event.key)]);
      left -= 1;
    }
  };
  await answer(3);
  const name = '15 orders of a run on one node at a time, a second apart';
  await site.measure({ name, targets: { growth: 1.5 } }, () => answer(15));
  await orders.return();
};

export const group: Group = {
  run: async (site) => {
    const count = 500 * site.scale;
    const last = nodeAt(count - 1);
    await addNodes(site, count);
    await site.measureCall('`nodes`, 500 nodes', 'nodes', last);
    await site.measureCall('`nodes`, by a fact', 'nodes facts.os.family=RedHat', last);
    site.save(
      'some.txt',
      range(count / 10)
        .map((index) => nodeAt(count - 1 - 10 * index))
        .join('\n'),
    );
    await site.measureCall('`nodes`, a tenth from a file', 'nodes @some.txt', last);
    await site.measureCall('`runs`', 'runs', last);
    await site.measureCall('`status`', 'status', 'leader');
    await site.write(
      range(count).flatMap((index) => {
        const missing = `nodes/${nodeAt(index)}/out/address`;
        const waits = [{ kind: 'sets', sets: [[missing]], what: 'File[/etc/app.conf]' }] as const;
        return [
          declareOperation(missing),
          resolveOperation(
            `nodes/${nodeAt((index + 1) % count)}/waiting/1`,
            writeWaitingRecord({ waits, owes: [] }),
          ),
        ];
      }),
    );
    await site.measureCall('`waits`, with every node waiting', 'waits', 'out/address');
    await measureOrders(site, last);
    await measureSlowRun(site);
  },
};
