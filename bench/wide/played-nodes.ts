/** Nodes that exist only as records. The benchmark's process answers their orders, so their work is not measured. */
import { setTimeout as sleep } from 'node:timers/promises';
import { declareOperation, resolveOperation } from '../../src/client/index.ts';
import { relayAbilities, workKinds } from '../../src/orchestration/plans/model/index.ts';
import { writeNodeRecord, writeOrderResult } from '../../src/orchestration/plans/records/index.ts';
import { connectionKey, nodeRecordKey, nodeRunKey, orderResultKey } from '../../src/protocol/keys/index.ts';
import type { Operation } from '../../src/protocol/index.ts';
import { range, type Site } from './site.ts';

export const nodeAt = (index: number): string => `web${index}.prod.example.com`;

/** Each has a finished Puppet run, of which one in a hundred has failed. */
export const addNodes = (site: Site, count: number): Promise<void> =>
  site.write(
    range(count).flatMap((index) => [
      resolveOperation(
        nodeRecordKey(nodeAt(index)),
        writeNodeRecord({
          version: '1',
          takes: workKinds,
          knows: relayAbilities,
          variables: { role: `role${index % 10}` },
          facts: { 'os.family': index % 2 === 0 ? 'Debian' : 'RedHat', 'networking.domain': 'example.com' },
          start: '1',
        }),
      ),
      declareOperation(connectionKey(nodeAt(index)), { tied: false }),
      resolveOperation(nodeRunKey(nodeAt(index), '1'), {
        json: { outcome: index % 100 === 0 ? 'failed' : 'unchanged' },
      }),
    ]),
  );

const result = writeOrderResult({ outcome: 'changed', runs: [] });

export const answerOf = (order: string): Operation => resolveOperation(orderResultKey(order), result);

const answerEveryMs = 50;

/** Reports each order as `changed`, until the result is disposed. */
export const answerOrders = (site: Site): AsyncDisposable => {
  const orders = site.admin.subscribe('nodes/*/orders/*/*');
  const due: string[] = [];
  const stopped = new AbortController();
  const collect = async (): Promise<void> => {
    for await (const event of orders)
      if (event.kind === 'future' && event.future.state === 'resolved') due.push(event.key);
  };
  const answer = async (): Promise<void> => {
    for (; !stopped.signal.aborted; await sleep(answerEveryMs)) await site.write(due.splice(0).map(answerOf));
  };
  const working = Promise.all([collect(), answer()]);
  return {
    [Symbol.asyncDispose]: async () => {
      stopped.abort();
      await orders.return();
      await working;
    },
  };
};
