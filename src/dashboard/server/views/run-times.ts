/** The start and end times of a run's steps and targets. They come from the orders, which are deleted some time after the run. */
import { stepsByName, type Plan } from '../../../orchestration/plans/model/index.ts';
import type { OrderFacts, RunFacts } from '../../../orchestration/plans/engine/index.ts';
import { nodeOfKey } from '../../../protocol/keys/index.ts';
import { stepOfOrder } from './plans-snapshot.ts';

interface Span {
  readonly beganAtMs?: number;
  readonly endedAtMs?: number;
}

/** An order extends two spans: that of its step, and that of its target. These are their map keys. */
interface SpanKeys {
  readonly step: string;
  /** The step and the node. */
  readonly target: string;
  /** An order inside a loop also extends the spans of the loop and of its node. */
  readonly loop?: SpanKeys;
}

const spanKeysOf = (orderKey: string, plan: Plan): SpanKeys => {
  const node = nodeOfKey(orderKey) ?? '';
  const step = stepOfOrder(orderKey);
  const iteration = stepsByName(plan).get(step)?.iteration;
  return {
    step,
    target: `${step} ${node}`,
    ...(iteration && { loop: { step: iteration.loop, target: `${iteration.loop} ${iteration.node}` } }),
  };
};

/** By run, and then by order key. Avoids parsing thousands of order keys for each view. */
const spanKeysCache = new WeakMap<RunFacts['orders'], Map<string, SpanKeys>>();

export class RunTimes {
  readonly #targets = new Map<string, Span>();
  readonly #steps = new Map<string, Span>();

  constructor({ orders, run }: RunFacts) {
    const keysByOrder = spanKeysCache.get(orders) ?? new Map<string, SpanKeys>();
    spanKeysCache.set(orders, keysByOrder);
    for (const [orderKey, order] of orders) {
      let spanKeys = keysByOrder.get(orderKey);
      if (spanKeys === undefined) {
        spanKeys = spanKeysOf(orderKey, run.plan);
        keysByOrder.set(orderKey, spanKeys);
      }
      extendSpan(this.#targets, spanKeys.target, order);
      extendSpan(this.#steps, spanKeys.step, order);
      if (spanKeys.loop === undefined) continue;
      extendSpan(this.#targets, spanKeys.loop.target, order);
      extendSpan(this.#steps, spanKeys.loop.step, order);
    }
  }

  ofStep(step: string, isFinished: boolean): Span {
    return shownSpan(this.#steps.get(step), isFinished);
  }

  ofTarget(step: string, node: string, isFinished: boolean): Span {
    return shownSpan(this.#targets.get(`${step} ${node}`), isFinished);
  }
}

/** Widens the span so that it covers the order. A span has no end until one of its orders has finished. */
const extendSpan = (
  spans: Map<string, Span>,
  name: string,
  { orderedAtMs, begunAtMs, endedAtMs }: OrderFacts,
): void => {
  const before = spans.get(name);
  const beganAtMs = Math.min(before?.beganAtMs ?? Infinity, begunAtMs ?? orderedAtMs);
  const lastMs = Math.max(before?.endedAtMs ?? 0, endedAtMs ?? 0);
  spans.set(name, { beganAtMs, ...(lastMs > 0 && { endedAtMs: lastMs }) });
};

/** Hides the end of an unfinished step or target, since only some of its orders have ended. */
const shownSpan = (span: Span = {}, isFinished: boolean): Span => {
  const { beganAtMs, endedAtMs } = span;
  return {
    ...(beganAtMs !== undefined && { beganAtMs }),
    ...(isFinished && endedAtMs !== undefined && { endedAtMs }),
  };
};
