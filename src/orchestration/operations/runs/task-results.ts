/** The results of tasks. A large result, and a result's secret field `_sensitive`, are not in the store but fetched from the node. */
import { formatDuration, FuturestoreError } from '../../../protocol/index.ts';
import { OutputReader } from '../../outputs/index.ts';
import { attemptOrderKey } from '../../plans/engine/index.ts';
import {
  readTaskJson,
  type OrderDataKind,
  type ParameterValue,
  type TargetView,
} from '../../plans/model/index.ts';
import type { OperationContext } from '../context.ts';
import type { RunState } from './status.ts';

export type FetchedResult = { readonly value: ParameterValue } | { readonly valueProblem: string };

/** How many results are fetched concurrently, so that the timeouts of offline nodes do not add up. */
const concurrencyMax = 50;

/** The placeholder that Bolt prints for a sensitive value. */
const redacted = 'Sensitive [value redacted]';

const goneProblems = {
  result: 'the result is too large or too old for the node to keep',
  sensitive: 'the node keeps _sensitive only for three days, and only if a user started the run',
} as const;

type ResultKind = Exclude<OrderDataKind, 'output'>;

const fetchResult = async (
  reader: OutputReader,
  order: string,
  kind: ResultKind,
  timeoutMs: number,
): Promise<FetchedResult> => {
  const cursor = reader.open({ order, kind });
  const parts: Uint8Array[] = [];
  try {
    for (let isLast = false; !isLast;) {
      const part = await cursor.next(timeoutMs);
      if (part === undefined)
        return { valueProblem: `the node did not send its result within ${formatDuration(timeoutMs)}` };
      if (part.isGone === true) return { valueProblem: goneProblems[kind] };
      parts.push(part.bytes);
      isLast = part.isLast;
    }
  } catch (error) {
    // Fetching `_sensitive` needs the node's certificate. If that is invalid, report it for this node only, and continue with the others.
    // The same goes for a relay that is too old.
    if (error instanceof FuturestoreError && (kind === 'sensitive' || error.code === 'VERSION_NOT_SUPPORTED'))
      return { valueProblem: error.message };
    throw error;
  } finally {
    cursor.close();
  }
  const value = readTaskJson(Buffer.concat(parts).toString());
  return value === undefined ? { valueProblem: 'the node sent a result that is not JSON' } : { value };
};

const resultOf = async (
  { isResultOnNode, hasSensitive, data = {} }: TargetView,
  fetch: (kind: ResultKind) => Promise<FetchedResult>,
  showSensitive: boolean,
): Promise<FetchedResult> => {
  const publicPart: FetchedResult = isResultOnNode === true ? await fetch('result') : { value: data };
  if ('valueProblem' in publicPart || hasSensitive !== true) return publicPart;
  const secret: FetchedResult = showSensitive ? await fetch('sensitive') : { value: redacted };
  if ('valueProblem' in secret) return secret;
  return { value: Object.assign({}, publicPart.value, { _sensitive: secret.value }) };
};

/** Returns the results that the store does not have in full. For all other targets, `target.data` is the result. */
export const taskResults = async (
  { client, timeoutMs }: OperationContext,
  { facts, view }: RunState,
  { showSensitive = false }: { readonly showSensitive?: boolean | undefined } = {},
): Promise<ReadonlyMap<TargetView, FetchedResult>> => {
  const reader = new OutputReader(client, timeoutMs);
  const results = new Map<TargetView, FetchedResult>();
  const targetsToFetch = view.steps
    .flatMap(({ name, targets }) => targets.map((target) => ({ step: name, target })))
    .filter(({ target }) => target.isResultOnNode === true || target.hasSensitive === true);
  // The workers share this iterator, so each target is fetched once.
  const queue = targetsToFetch.values();
  const worker = async (): Promise<void> => {
    for (const { step, target } of queue) {
      const order = attemptOrderKey(facts, step, target);
      const result = await resultOf(
        target,
        (kind) => fetchResult(reader, order, kind, timeoutMs),
        showSensitive,
      );
      results.set(target, result);
    }
  };
  await Promise.all(Array.from({ length: concurrencyMax }, worker));
  return results;
};
