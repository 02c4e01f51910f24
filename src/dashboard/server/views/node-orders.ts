/** The list of recent orders on a node's page. */
import { orderStatusOf, type RunFacts } from '../../../orchestration/plans/engine/index.ts';
import { autoRerunPlanName } from '../../../orchestration/plans/model/index.ts';
import { orderKey } from '../../../protocol/keys/index.ts';
import type { NodeOrder } from '../../models/index.ts';
import { outputExpansionOf } from './output.ts';
import { toneOfWorkStatus } from './plans-snapshot.ts';
import { workText } from './run-texts.ts';
import type { Snapshot } from './snapshot.ts';

const ordersShown = 5;

/** A step's orders are named STEP.1, STEP.2 and so on. If there is none, this returns the key of STEP.1. */
const latestOrderKey = ({ id: runId, orders }: RunFacts, node: string, step: string): string => {
  const keyOf = (orderNumber: number): string => orderKey(node, runId, `${step}.${orderNumber}`);
  let latest = 1;
  while (orders.has(keyOf(latest + 1))) latest += 1;
  return keyOf(latest);
};

/** The node's latest orders, newest first. The store keeps them for up to an hour after their run. */
export const recentOrdersOf = ({ plans }: Snapshot, node: string): readonly NodeOrder[] => {
  const rows: NodeOrder[] = [];
  for (const { facts: storedRun, title } of plans.runs) {
    const { id: runId, plan: planName, orders } = storedRun;
    if (orders.size === 0) continue;
    for (const { name: step, work } of storedRun.run.plan.steps.toReversed()) {
      const key = latestOrderKey(storedRun, node, step);
      const order = orders.get(key);
      if (order === undefined) continue;
      const { orderedAtMs, begunAtMs, endedAtMs, result } = order;
      const status = orderStatusOf(order);
      const row: NodeOrder = {
        id: key,
        plan: planName,
        run: runId,
        step,
        tone: toneOfWorkStatus(status),
        status,
        detail: result?.cause ?? '',
        work: planName === autoRerunPlanName ? title : workText(work),
        sinceMs: endedAtMs ?? begunAtMs ?? orderedAtMs,
      };
      // Whether the page first shows the output 'open' or 'closed'. Undefined if this kind of work prints nothing.
      const expansion = outputExpansionOf(work, /* stepCount */ 1);
      const isNewest = rows.length === 0;
      if (status === 'ordered' || expansion === undefined) rows.push(row);
      else rows.push({ ...row, output: isNewest ? expansion : 'closed' });
      if (rows.length === ordersShown) return rows;
    }
  }
  return rows;
};
