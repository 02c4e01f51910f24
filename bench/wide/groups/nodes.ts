/** The commands that show a site, or give it one order. */
import { declareOperation, resolveOperation } from '../../../src/client/index.ts';
import { writeWaitingRecord } from '../../../src/protocol/waiting/index.ts';
import { addNodes, answerOrders, nodeAt } from '../played-nodes.ts';
import { range, type Group } from '../site.ts';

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
    await using _ = answerOrders(site);
    // The orchestrator starts with the first run.
    await site.call(`command run true --nodes ${last}`);
    await site.measureCall('`command run` on one node', `command run true --nodes ${last}`, '');
    await site.measureCall('`command run` on all', 'command run true --nodes web*', '');
  },
};
