/**
 * An automatic rerun is an ad hoc agent run on one node, with its reason as the plan's description. It is recognised by its name, because
 * the stored run has no field for that.
 */
import type { Order } from '../orders/order.ts';

export const autoRerunPlanName = 'auto-rerun';

/** The plan of `futurestore reruns wait`. */
export const rerunWaitPlanName = 'reruns-wait';

/** When a relay renews its node record during a Puppet run. These are also the limits on how long other consumers wait for that run. */
export const runHeartbeatMs = { first: 3 * 60_000, interval: 60_000, last: 15 * 60_000 } as const;

/** An order's purpose is `PLAN, step STEP`, and a rerun's only step has the same name as its plan. */
export const isAutoRerunOrder = ({ work, purpose }: Order): boolean =>
  work.kind === 'agent' && purpose === `${autoRerunPlanName}, step ${autoRerunPlanName}`;
