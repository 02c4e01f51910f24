/** Drops what the engine does not need of an order's result, to save memory. */
import type { Future } from '../../../protocol/index.ts';
import type { ParsedPlanOrOrderKey } from '../../../protocol/keys/index.ts';
import type { Plan } from '../model/index.ts';
import { readOrderResult, writeOrderResult } from '../records/index.ts';

/** Shorter results are not worth trimming. */
const shortResultBytes = 256;

/** Whether a step reads an earlier step's output, in a condition (`only`) or as a value. */
const usesOutput = ({ steps }: Plan): boolean =>
  steps.some(({ only = [], values = [] }) => only.length > 0 || values.length > 0);

/** Returns any other future of a run as it is, and so does it while the plan is unknown. */
export const withoutUnusedOutput = (
  { kind }: ParsedPlanOrOrderKey,
  future: Future,
  plan: Plan | undefined,
): Future => {
  if (kind !== 'order_result' || future.value === undefined || future.value.length <= shortResultBytes)
    return future;
  if (plan === undefined || usesOutput(plan)) return future;
  const read = readOrderResult(future.value);
  if (!read.ok) return future;
  const { output: _output, data: _data, catalogs: _catalogs, ...result } = read.value;
  // The copy does not keep a shared buffer alive.
  return { ...future, value: new Uint8Array(writeOrderResult(result)) };
};
