/** The results of tasks. A large result is not in the store, so it is fetched from its node. */
import { formatDuration } from '../../../protocol/index.ts';
import { OutputReader } from '../../outputs/index.ts';
import { orderKey, readTaskJson } from '../../plans/index.ts';
import type { ParameterValue, TargetView } from '../../plans/index.ts';
import type { OperationContext } from '../context.ts';
import type { RunState } from './status.ts';

export type FetchedResult = { readonly value: ParameterValue } | { readonly valueProblem: string };

/** So the waits for nodes that are offline don't add up. */
const askedTogether = 50;

const fetched = async (reader: OutputReader, order: string, timeoutMs: number): Promise<FetchedResult> => {
  const parts: Buffer[] = [];
  for (let from = 0, isLast = false; !isLast; from += parts.at(-1)?.length ?? 0) {
    const part = await reader.resultPart(order, from);
    if (part === undefined)
      return { valueProblem: `the node did not send its result within ${formatDuration(timeoutMs)}` };
    if (part.isGone === true)
      return { valueProblem: 'the result is too large or too old for the node to keep' };
    parts.push(Buffer.from(part.bytes, 'base64'));
    ({ isLast } = part);
  }
  const value = readTaskJson(Buffer.concat(parts).toString());
  return value === undefined ? { valueProblem: 'the node sent a result that is not JSON' } : { value };
};

export const taskResults = async (
  { client, timeoutMs }: OperationContext,
  { facts: { id, orders }, view: { steps } }: RunState,
): Promise<ReadonlyMap<TargetView, FetchedResult>> => {
  const reader = new OutputReader(client, timeoutMs);
  const results = new Map<TargetView, FetchedResult>();
  const wanted = steps
    .flatMap(({ name, targets }) => targets.map((target) => [name, target] as const))
    .filter(([, { isResultOnNode }]) => isResultOnNode)
    .values();
  const work = async (): Promise<void> => {
    for (const [step, target] of wanted) {
      const order = (number: number): string => orderKey(target.node, id, `${step}.${number}`);
      // An order that was taken back has a number, but is not an attempt.
      let last = target.attempt;
      while (orders.get(order(last + 1))?.result !== undefined) last += 1;
      results.set(target, await fetched(reader, order(last), timeoutMs));
    }
  };
  await Promise.all(Array.from({ length: askedTogether }, work));
  return results;
};
