/**
 * Reads and writes the stored JSON of a run's result. It always has the outcome of every target, in the first of these forms that fits:
 *
 *     steps       plain, unless the run has a loop
 *     allSteps    the same JSON, compressed
 *     table       `outcome-table.ts`, which fits if the run was allowed to start. 0.5 cannot read it, and refuses to resume the run
 */
import { limits } from '../../../protocol/index.ts';
import {
  dictionary,
  flag,
  list,
  object,
  oneOf,
  optional,
  segment,
  text,
} from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import {
  parseStepName,
  outcomes,
  encodeValidated,
  integerFromZero,
  readJson,
  type Plan,
  type PlanResult,
  type PlanRun,
  type StepResult,
} from '../model/index.ts';
import { compressed, decompressed, uncompressedBytesMax } from './compression.ts';
import { markedIfCut } from './cut-results.ts';
import { fromOutcomeTable, toOutcomeTable, type OutcomeTable } from './outcome-table.ts';
import { listSharer } from './shared-lists.ts';
import { upgradePlanResult } from './upgrade-results.ts';

const nameList = list(segment);
const outcomeFields = { outcome: oneOf(outcomes), cause: optional(text) };

const stepResults = list(
  object({
    name: segment,
    ...outcomeFields,
    // The targets that succeeded, and those among them that changed nothing.
    done: nameList,
    unchanged: optional(nameList),
    // The unfinished targets that passed the step's `only` comparisons. A resumed run does not test them again.
    due: optional(nameList),
    // The targets whose comparisons were false. A resumed run tests them again.
    recompare: optional(nameList),
    ruledOut: optional(nameList),
    // The nodes that were left half-way.
    halfDone: optional(nameList),
    interrupted: optional(nameList),
    failed: optional(nameList),
    unordered: optional(nameList),
    // The targets that failed or were skipped.
    leftOut: dictionary(object(outcomeFields)),
  }),
);

export const leftHalfWaySchema = list(object({ run: text, step: text, nodes: nameList }));

export const planResultSchema = object({
  outcome: oneOf(['ok', 'failed', 'cancelled', 'timed_out']),
  cause: optional(text),
  // The window closed before all targets had started.
  isUnfinished: flag,
  isProvisional: flag,
  cancelledAtMs: optional(integerFromZero),
  stoppedFor: optional(leftHalfWaySchema),
  newerRun: optional(text),
  hasAdvice: flag,
  steps: stepResults,
  // All steps, compressed. `steps` then has those outside loops, or none.
  allSteps: optional(text),
  // If a restore has cancelled the run, `steps` is empty, so that no version resumes from them. This has all steps, compressed.
  stepsInSnapshot: optional(text),
  // Tells a large result from one that was cut (`cut-results.ts`).
  isWhole: flag,
  table: optional(
    object({ tableRows: text, tableOutcomes: text, tableCauses: optional(text), isRestored: flag }),
  ),
});

/** Leaves space for the key and the rest of the write. */
const resultBytesMax = limits.valueBytesMax - 16 * 1024;

/** The room that a result's steps can count on. The rest is for the run's cause and the names of fields. */
export const stepsBytesMax = resultBytesMax - 8 * 1024;

/** Whether a second list of its nodes could have made the result too large for 0.5. */
const isLarge = (storedBytes: number, uncompressedBytes: number): boolean =>
  2 * storedBytes > resultBytesMax || 2 * uncompressedBytes > uncompressedBytesMax;

/** The result as it is stored, for its outcomes and causes. Unknown fields are ignored. Whatever resumes or queues a run needs `readResultOfRun`. */
export const readPlanResult = (value: Uint8Array): RecordReadResult<PlanResult> => {
  const stored = readJson(value, 'the result', planResultSchema);
  if (!stored.ok) return stored;
  const { stepsInSnapshot, allSteps = stepsInSnapshot, isWhole, table, ...rest } = stored.value;
  const json = allSteps === undefined ? undefined : decompressed(allSteps, 'deflate');
  const steps =
    (table && fromOutcomeTable(table)) ??
    (json && readJson(json, 'the result', stepResults, uncompressedBytesMax));
  if (steps?.ok === false) return steps;
  const result: PlanResult = {
    ...rest,
    ...((stepsInSnapshot !== undefined || table?.isRestored === true) && { isRestored: true }),
    steps: steps?.value ?? rest.steps,
  };
  if (isWhole === true || table !== undefined) return { ok: true, value: result };
  return { ok: true, value: markedIfCut(result, isLarge(value.length, json?.length ?? 0)) };
};

/** The result in the form that the engine knows, whichever format it is stored in. */
export const readResultOfRun = (run: PlanRun, value: Uint8Array): RecordReadResult<PlanResult> => {
  const stored = readPlanResult(value);
  if (!stored.ok) return stored;
  const share = listSharer(run.plan.steps.map(({ targets }) => targets));
  const steps = stored.value.steps.map((step) => ({
    ...step,
    done: share(step.done),
    ...(step.unchanged && { unchanged: share(step.unchanged) }),
  }));
  return { ok: true, value: upgradePlanResult(run, { ...stored.value, steps }) };
};

interface StoredSteps {
  readonly steps: readonly StepResult[];
  readonly allSteps?: string;
  readonly stepsInSnapshot?: string;
  readonly table?: OutcomeTable & Pick<PlanResult, 'isRestored'>;
}

const bytesOf = (record: object): number => Buffer.byteLength(JSON.stringify(record));

const isOutsideLoops = ({ name }: StepResult): boolean => parseStepName(name).node === undefined;

/** The forms that 0.5 reads, the plainest first. */
function* formsOfLastRelease({ steps, isRestored }: PlanResult, json: string): Generator<StoredSteps> {
  if (Buffer.byteLength(json) > uncompressedBytesMax) return;
  if (isRestored === true) {
    yield { steps: [], stepsInSnapshot: compressed(json, 'deflate') };
    return;
  }
  const hasLoops = steps.some(({ halfDone }) => halfDone !== undefined);
  if (!hasLoops) yield { steps };
  const allSteps = compressed(json, 'deflate');
  if (hasLoops) yield { steps: steps.filter(isOutsideLoops), allSteps };
  yield { steps: [], allSteps };
}

/** Such a run is stored in a form that 0.5 cannot open. The table is then preferred, because it is read many times as fast. */
const hasTooManyNamesForLastRelease = ({ steps }: Plan): boolean =>
  steps.every(({ iteration }) => iteration === undefined) &&
  bytesOf(steps.map(({ targets }) => targets)) > limits.valueBytesMax;

/** All that 0.5 sees of a table. It resumes no run whose result has some step, but lacks those of the plan. No plan can use this name. */
const stepForLastRelease: StepResult = {
  name: '_all',
  outcome: 'skipped',
  cause: 'this command is too old to show the steps of such a large run: upgrade it',
  done: [],
  leftOut: {},
};

const storedSteps = (
  result: PlanResult,
  plan: Plan | undefined,
  bytesMax: number,
): StoredSteps & { readonly isWhole?: true } => {
  const { steps, isRestored } = result;
  if (plan === undefined || steps.length === 0 || !hasTooManyNamesForLastRelease(plan)) {
    const json = JSON.stringify(steps);
    for (const form of formsOfLastRelease(result, json)) {
      const bytes = bytesOf(form);
      if (bytes > bytesMax) continue;
      // The reader measures the whole value, which has all but `bytesMax`.
      const storedBytes = bytes + resultBytesMax - bytesMax;
      return isLarge(storedBytes, Buffer.byteLength(json)) ? { ...form, isWhole: true } : form;
    }
  }
  if (plan === undefined) throw new Error('a result of this size can be stored only with its plan');
  const table = { ...toOutcomeTable(steps, plan, bytesMax), ...(isRestored && { isRestored }) };
  return { steps: [stepForLastRelease], table };
};

/**
 * `plan` may be omitted only if the result is certainly small. `bytesMax` lowers the room for its steps. Throws INVALID_ARGUMENT if no reader
 * would accept the result.
 */
export const writePlanResult = (result: PlanResult, plan?: Plan, bytesMax: number = Infinity): Uint8Array => {
  const { steps: _steps, isRestored: _isRestored, ...rest } = result;
  const room = Math.min(bytesMax, resultBytesMax - bytesOf(rest));
  return encodeValidated('result', { ...rest, ...storedSteps(result, plan, room) }, readPlanResult);
};
