/** The default time limits for nodes, in ad hoc runs and plans alike. */
import type { Step } from '../plan.ts';
import { endsRelay } from '../orders/work.ts';

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;

/** How long a node has to start an order, even if it is busy with other work. */
export const defaultBeginWithinMs = 10 * minuteMs;

/** The time that nodes get to reach a new leader. An election adds at most this to a timeout. */
export const reconnectMs = minuteMs;

/** How long a reboot may take. Some machines test their memory for minutes before they start. */
export const defaultBackWithinMs = 10 * minuteMs;

/** How long a step may take on each node. The step's `work` can be followed by a `reboot` and a health `check`. */
export const defaultTimeoutMs = ({
  work,
  reboot,
  check,
}: Pick<Step, 'work' | 'reboot' | 'check'>): number => {
  if (work.kind === 'reruns') return 30 * minuteMs;
  // The limit must cover the time for which a rebooting machine may be down.
  const lastWork = reboot ?? work;
  if (lastWork.kind === 'reboot') return Math.max(hourMs, lastWork.backWithinMs);
  // The limit also applies to the check, so the shorter limits below are only for steps without one.
  if (check !== undefined) return hourMs;
  // A restarted relay returns within seconds or not at all.
  if (endsRelay(work)) return 2 * minuteMs;
  return work.kind === 'update' ? 10 * minuteMs : hourMs;
};

/** How long a finished run's orders are kept. After that, only the run's result shows what each node did. */
export const ordersKeptMs = 3600 * 1000;
