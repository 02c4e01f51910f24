/**
 * Reads and writes the stored JSON of plan runs and their results. The schemas mirror the types in `plan.ts`.
 *
 * A run with a loop, or one that leaves out failed nodes, is wrapped in an envelope (`envelope.ts`).
 */
import * as v from 'valibot';
import { FuturestoreError, limits } from '../../../protocol/index.ts';
import {
  byMember,
  checked,
  dictionary,
  flag,
  list,
  object,
  oneOf,
  optional,
  segment,
  strictObject,
  text,
  yesOrNo,
} from '../../../protocol/schemas/index.ts';
import type { Problem, RecordReadResult, Schema } from '../../../protocol/schemas/index.ts';
import { parseStepName, stepsReferredToBy } from '../loops.ts';
import { outcomes } from '../orders/order.ts';
import type { PlanResult, PlanRun, Step, StepResult } from '../plan.ts';
import type { RebootWork } from '../orders/work.ts';
import { jsonText } from '../parameters/parameter-values.ts';
import { compressed, decompressed, uncompressedBytesMax } from './compression.ts';
import { fromStoredPlan, toStoredPlan } from './conditions.ts';
import { inEnvelope, openEnvelope } from './envelope.ts';
import { integerFromOne, integerFromZero, readJson, encodeValidated } from './json.ts';
import { withoutListedOrder } from './listed-order.ts';
import { runPublication } from './publications.ts';
import { fromStoredResumes, toStoredResumes } from './resumes.ts';
import { signedStep } from './signed-plans.ts';
import { upgradePlanResult } from './upgrade-results.ts';
import { work } from './work.ts';

const nameList = list(segment);
const approvalRule = strictObject({
  users: list(text),
  roles: list(text),
  count: integerFromOne,
  requesterMayAnswer: yesOrNo,
});
const approvalWork = strictObject({ kind: oneOf(['approve']), text, rule: optional(approvalRule) });
const rerunWaitWork = strictObject({
  kind: oneOf(['reruns']),
  producers: list(text, 1),
  consumers: optional(list(text, 1)),
});
const loopWork = strictObject({ kind: oneOf(['for_each']), plan: segment });
const workByKind = (kind: unknown): Schema<Step['work']> => {
  if (kind === 'approve') return approvalWork;
  if (kind === 'for_each') return loopWork;
  return kind === 'reruns' ? rerunWaitWork : work;
};
/** Refers to a value in an earlier step's result. */
const valuePath = { step: segment, path: list(text) };

const condition = strictObject({
  steps: list(segment, 1),
  is: oneOf(['ok', 'changed', 'unchanged', 'failed', 'skipped']),
  // Failures count even in steps that have `catchErrors`.
  withCaught: optional(yesOrNo),
});

const reboot: Schema<RebootWork> = v.pipe(
  work,
  v.guard((one) => one.kind === 'reboot', 'must be a reboot'),
);

/** A `Problem` is the path of the invalid field, and the message. */
const targetsProblem = ({ work: { kind }, targets }: Step): Problem | undefined => {
  if (kind === 'approve')
    return targets.length > 0 ? [['targets'], 'must be empty for an approval'] : undefined;
  if (kind === 'reruns') return targets.length > 0 ? [['targets'], 'must be empty for a wait'] : undefined;
  if (targets.length === 0) return [['targets'], 'must not be empty'];
  return new Set(targets).size < targets.length ? [['targets'], 'lists a node twice'] : undefined;
};

const step = strictObject({
  name: segment,
  line: integerFromZero,
  iteration: optional(strictObject({ loop: segment, node: segment })),
  work: byMember<Step['work']>('kind', workByKind),
  targets: nameList,
  // The steps in `require` must succeed first; those in `after` must only finish.
  require: nameList,
  after: nameList,
  when: list(condition),
  // Comparisons of earlier results, which must hold for a target to do the work.
  only: optional(list(strictObject({ ...valuePath, isEqual: yesOrNo, text }))),
  // Parameters that are filled in from earlier results.
  values: optional(list(strictObject({ ...valuePath, parameter: text }))),
  waitForAll: optional(yesOrNo),
  keepsOrder: optional(yesOrNo),
  leavesOutFailed: optional(yesOrNo),
  always: optional(yesOrNo),
  repeatOnResume: optional(yesOrNo),
  // A cluster-wide semaphore that each target must hold.
  turn: optional(strictObject({ name: segment, atMost: integerFromOne })),
  concurrency: optional(integerFromOne),
  reboot: optional(reboot),
  check: optional(strictObject({ work, tries: integerFromOne, trySleepMs: integerFromZero })),
  maxFailures: optional(integerFromZero),
  tries: integerFromOne,
  trySleepMs: integerFromZero,
  timeoutMs: integerFromZero,
  beginWithinMs: integerFromZero,
  noop: yesOrNo,
  catchErrors: yesOrNo,
  signedPlan: optional(signedStep),
});

/** Checks that step names are unique, and that steps refer only to earlier ones, which rules out cycles. */
const stepOrderProblem = (steps: readonly Step[]): Problem | undefined => {
  const earlier = new Set<string>();
  for (const [index, current] of steps.entries()) {
    if (stepsReferredToBy(current).some((name) => !earlier.has(name)))
      return [[index], 'refers to a step that does not come before it'];
    if (earlier.has(current.name)) return [[index, 'name'], 'is the name of an earlier step'];
    earlier.add(current.name);
  }
  return undefined;
};

export const planRunSchema = strictObject({
  plan: strictObject({
    name: segment,
    description: optional(text),
    // May be empty: a schedule whose plan cannot start writes a run without steps, so that the failure appears in the list of runs.
    steps: checked(list(checked(step, targetsProblem)), stepOrderProblem),
    timeoutMs: integerFromZero,
  }),
  noop: yesOrNo,
  skip: nameList,
  beside: flag,
  // The run that this one resumes, and by step, the targets that have already succeeded.
  resumes: optional(strictObject({ run: segment, done: dictionary(nameList) })),
  // Other users whom approval rules treat as having requested the run.
  requesters: optional(list(text)),
  // The end of the run's window: no target starts after it.
  untilMs: optional(integerFromZero),
  publication: optional(runPublication),
});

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
  // With a loop, `steps` omits the steps inside it, and this has all steps, compressed.
  allSteps: optional(text),
  // If a restore has cancelled the run, `steps` is empty, so that no version resumes from them. This has all steps, compressed.
  stepsInSnapshot: optional(text),
});

const readStoredRun = (value: Uint8Array, bytesMax?: number): RecordReadResult<PlanRun> =>
  readJson(value, 'the run', planRunSchema, bytesMax);

/** Reads the run inside an envelope. A run without an envelope, or an envelope that this version cannot open, is returned as it is. */
const readUnwrappedRun = (value: Uint8Array): RecordReadResult<PlanRun> => {
  const outer = readStoredRun(value);
  if (!outer.ok) return outer;
  const innerJson = openEnvelope(outer.value.plan);
  if (innerJson === undefined) return outer;
  // A command that cannot open an envelope resumes the envelope itself. The run inside would start over, and repeat finished work.
  const resumed = outer.value.resumes?.run;
  if (resumed !== undefined)
    return {
      ok: false,
      problem: `the command that resumed run ${resumed} is too old for its plan: upgrade the command, then run futurestore plan resume ${resumed}`,
    };
  return readStoredRun(new TextEncoder().encode(innerJson), uncompressedBytesMax);
};

/** Rewrites the plan's conditions and `resumes` into their stored form. `fromStoredRun` reverses this. */
const toStoredRun = (run: PlanRun): PlanRun => {
  const plan = toStoredPlan(withoutListedOrder(run.plan));
  return run.resumes ? { ...run, plan, resumes: toStoredResumes(run.resumes) } : { ...run, plan };
};

const fromStoredRun = (run: PlanRun): PlanRun => {
  const plan = fromStoredPlan(run.plan);
  return run.resumes ? { ...run, plan, resumes: fromStoredResumes(run.resumes) } : { ...run, plan };
};

/**
 * A run is refused as a whole if it has an unknown field: a newer version could have written a restriction into it. Unknown fields
 * of a result are ignored.
 */
export const readPlanRun = (value: Uint8Array): RecordReadResult<PlanRun> => {
  const stored = readUnwrappedRun(value);
  return stored.ok ? { ...stored, value: fromStoredRun(stored.value) } : stored;
};

/** The result as it is stored, for its outcomes and causes. Whatever resumes or queues a run needs `readResultOfRun`. */
export const readPlanResult = (value: Uint8Array): RecordReadResult<PlanResult> => {
  const stored = readJson(value, 'the result', planResultSchema);
  if (!stored.ok) return stored;
  const { stepsInSnapshot, allSteps = stepsInSnapshot, ...rest } = stored.value;
  const result = stepsInSnapshot === undefined ? rest : { ...rest, isRestored: true as const };
  if (allSteps === undefined) return { ok: true, value: result };
  const steps = readJson(decompressed(allSteps), 'the result', stepResults, uncompressedBytesMax);
  return steps.ok ? { ok: true, value: { ...result, steps: steps.value } } : steps;
};

/** The result in the form that the engine knows, whichever format it is stored in. */
export const readResultOfRun = (run: PlanRun, value: Uint8Array): RecordReadResult<PlanResult> => {
  const stored = readPlanResult(value);
  return stored.ok ? { ok: true, value: upgradePlanResult(run, stored.value) } : stored;
};

/** Throws INVALID_ARGUMENT if no reader would accept it, or if it is too large for a value. */
export const writePlanRun = (run: PlanRun): Uint8Array => {
  const stored = toStoredRun(run);
  const hasLoops = run.plan.steps.some(({ work, iteration }) => work.kind === 'for_each' || iteration);
  const plain = encodeValidated('run', stored, (value) =>
    readStoredRun(value, hasLoops ? uncompressedBytesMax : undefined),
  );
  const requires = hasLoops ? ['for_each'] : [];
  if (run.plan.steps.some(({ leavesOutFailed }) => leavesOutFailed)) requires.push('left_out_nodes');
  if (requires.length === 0) return plain;
  const envelope = inEnvelope(run.plan, new TextDecoder().decode(plain), requires);
  const wrapped = new TextEncoder().encode(JSON.stringify(envelope));
  if (wrapped.length <= limits.valueBytesMax) return wrapped;
  throw new FuturestoreError(
    'INVALID_ARGUMENT',
    `The run has ${wrapped.length} bytes even when compressed, more than ${limits.valueBytesMax}: give its for_each fewer nodes`,
  );
};

const isOutsideLoops = ({ name }: StepResult): boolean => parseStepName(name).node === undefined;

type StoredResult = PlanResult & { readonly allSteps?: string; readonly stepsInSnapshot?: string };

const toStoredResult = ({ isRestored, ...result }: PlanResult): StoredResult => {
  const { steps } = result;
  if (isRestored === true) return { ...result, steps: [], stepsInSnapshot: compressed(jsonText(steps)) };
  if (!steps.some(({ halfDone }) => halfDone !== undefined)) return result;
  return { ...result, steps: steps.filter(isOutsideLoops), allSteps: compressed(jsonText(steps)) };
};

/** Leaves space for the key and the rest of the write. */
const resultBytesMax = limits.valueBytesMax - 16 * 1024;

export const isResultTooLong = (result: PlanResult): boolean => {
  const bytesOf = (record: object): number => new TextEncoder().encode(JSON.stringify(record)).length;
  return bytesOf(result) > uncompressedBytesMax || bytesOf(toStoredResult(result)) > resultBytesMax;
};

/** Only what a resumed run needs. That is never larger than the plan, so it fits. `upgradePlanResult` derives the lists again. */
const withoutFailedLists = (result: PlanResult): PlanResult => ({
  ...result,
  steps: result.steps.map((own) => {
    const { failed: _, ...rest } = own;
    return rest;
  }),
});

/** Throws INVALID_ARGUMENT if no reader would accept the result, or if it is too large for a value. */
export const writePlanResult = (result: PlanResult): Uint8Array => {
  const fitting = isResultTooLong(result) ? withoutFailedLists(result) : result;
  return encodeValidated('result', toStoredResult(fitting), readPlanResult);
};
