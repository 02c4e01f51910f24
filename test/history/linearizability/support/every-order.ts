/** Judges a short history of one key by trying every order of its operations, without any rule that shortens the search. */
import { initialState, isHarmless, isTelling, step } from '../future-model.ts';
import type { KeyOperation, ModelOptions, ModelState } from '../future-model.ts';
import type { HistoryOperation } from '../../records.ts';

const ofOneKey = (operation: HistoryOperation): KeyOperation[] => {
  const { callMs, returnMs = Infinity, output } = operation;
  if (operation.kind === 'batch') throw new Error('a batch is not an operation on one key');
  if (operation.kind === 'get') {
    const { output: seen } = operation;
    return seen === 'unknown' || 'error' in seen
      ? []
      : [{ callMs, returnMs, action: { kind: 'read', seen } }];
  }
  const { input: write } = operation;
  if (output === 'unknown' || !('error' in output) || isTelling(output))
    return [{ callMs, returnMs, action: { kind: 'write', write, output: operation.output } }];
  return isHarmless(output)
    ? []
    : [{ callMs, returnMs: Infinity, action: { kind: 'write', write, output: 'unknown' } }];
};

const canGoOn = (left: readonly KeyOperation[], state: ModelState, options: ModelOptions): boolean => {
  const firstReturnMs = Math.min(...left.map(({ returnMs }) => returnMs));
  if (firstReturnMs === Infinity) return true;
  return left.some(
    (operation) =>
      operation.callMs <= firstReturnMs &&
      step(state, operation, options).some((next) =>
        canGoOn(
          left.filter((other) => other !== operation),
          next,
          options,
        ),
      ),
  );
};

export const someOrderExplains = (history: readonly HistoryOperation[], options: ModelOptions): boolean =>
  canGoOn(history.flatMap(ofOneKey), initialState, options);
