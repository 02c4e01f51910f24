/**
 * Decides the result of a reboot order once the relay runs again. The machine is back when its boot has finished, and no unit has newly
 * failed. If a check follows the order, that check decides instead, and the relay's start is enough.
 */
import { noBytes } from '../../lib/values/index.ts';
import { isFollowedByCheck, readOrder } from '../../orchestration/plans/records/index.ts';
import type { OrderResult } from '../../orchestration/plans/model/index.ts';
import { describeBoot } from '../../orchestration/processes/index.ts';
import { formatDuration } from '../../protocol/index.ts';
import { forgetFailedUnits, judgeFailedUnits } from '../failed-units.ts';
import type { OrderServices } from './order-parts.ts';
import type { OrderGroup } from './order-start.ts';

const pollMs = 500;
/** The orchestrator ends the order at its timeout, without knowing the jobs. So the relay reports them a tenth earlier, at most this long. */
const reportMarginMsMax = 5000;
/** In the state directory: the id of the latest boot that an order has caused. */
const orderedBootName = 'ordered-boot';

/** The time that the machine has to finish its boot. Undefined if none of the orders waits for that. */
const bootTimeoutMsOf = async (relay: OrderServices, group: OrderGroup): Promise<number | undefined> => {
  for (const key of group.keys()) {
    const future = await relay.uplink.client.get(key, { signal: relay.stopping });
    const order = readOrder(future?.value ?? noBytes);
    if (order.ok && !isFollowedByCheck(future?.contentType ?? '')) return order.value.timeoutMs;
  }
  return undefined;
};

/** Waits for the end of the boot. Returns the result of an order that has ended before it. `sinceMs`: the cluster time of its start. */
const waitForBoot = async (
  relay: OrderServices,
  group: OrderGroup,
  sinceMs: number,
): Promise<OrderResult | undefined> => {
  const { host, uplink, seen, logger, stopping: signal } = relay;
  let state = await host.boot.unfinishedState();
  if (state === undefined) return undefined;
  await relay.connected();
  const timeoutMs = await bootTimeoutMsOf(relay, group);
  if (timeoutMs === undefined) return undefined;
  const reportAtMs = sinceMs + timeoutMs - Math.min(reportMarginMsMax, timeoutMs / 10);
  const giveUpAtMs = reportAtMs - (await uplink.client.clock({ signal })) + host.monotonicMs();
  logger.info({ orders: [...group.keys()] }, 'waiting for the boot to finish');
  // The servers may have been unreachable for long, so the state is read again.
  while ((state = await host.boot.unfinishedState()) !== undefined) {
    if (![...group.keys()].some((key) => seen.isWanted(key)))
      return { outcome: 'cancelled', cause: 'cancelled before the boot had finished', runs: [] };
    if (host.monotonicMs() >= giveUpAtMs) {
      const why = describeBoot(state, await host.boot.jobs());
      const cause = `the boot did not finish within ${formatDuration(timeoutMs)}: ${why}`;
      return { outcome: 'timed_out', cause, runs: [] };
    }
    await host.sleep(pollMs, signal);
  }
  return undefined;
};

/** The result of an order whose machine is not back. Undefined if it is. */
const failureOfBoot = async (
  relay: OrderServices,
  group: OrderGroup,
  sinceMs: number,
): Promise<OrderResult | undefined> => {
  const unfinished = await waitForBoot(relay, group, sinceMs);
  if (unfinished !== undefined) return unfinished;
  await relay.connected();
  const cause = await judgeFailedUnits(relay);
  if (cause === undefined) return undefined;
  if ((await bootTimeoutMsOf(relay, group)) !== undefined) return { outcome: 'failed', cause, runs: [] };
  forgetFailedUnits(relay);
  return undefined;
};

/** The result of an order that has rebooted the machine. The downtime is measured by the servers' clock, which kept running. */
export const resultAfterReboot = async (
  relay: OrderServices,
  group: OrderGroup,
  sinceMs: number,
): Promise<OrderResult> => {
  relay.state.put(orderedBootName, relay.bootId);
  const failure = await failureOfBoot(relay, group, sinceMs);
  if (failure !== undefined) return failure;
  const nowMs = await relay.uplink.client.clock({ signal: relay.stopping });
  const wholeSeconds = Math.max(1, Math.round((nowMs - sinceMs) / 1000));
  const downtime = formatDuration(wholeSeconds * 1000);
  return { outcome: 'changed', cause: `rebooted, and back online after ${downtime}`, runs: [] };
};

/**
 * The result of an order that has found no reboot to be required. If an earlier order has rebooted the machine, this one waits for that
 * boot. Otherwise a resumed run would pass a machine that is not back, and take down the next one.
 */
export const resultWithoutReboot = async (
  relay: OrderServices,
  group: OrderGroup,
  sinceMs: number,
  unchanged: OrderResult,
): Promise<OrderResult> => {
  const isOrderedBoot = (await relay.state.read(orderedBootName)) === relay.bootId;
  const failure = isOrderedBoot ? await failureOfBoot(relay, group, sinceMs) : undefined;
  if (failure === undefined) forgetFailedUnits(relay);
  return failure ?? unchanged;
};
