/**
 * Reads and writes the stored JSON of plan runs. The schemas mirror the types in `plan.ts`.
 *
 * A large run, one with a loop, or one that leaves out failed nodes, is wrapped in an envelope (`envelope.ts`).
 */
import * as v from 'valibot';
import { FuturestoreError, limits } from '../../../protocol/index.ts';
import {
  byMember,
  checked,
  dictionary,
  flag,
  list,
  oneOf,
  optional,
  segment,
  strictObject,
  text,
  yesOrNo,
} from '../../../protocol/schemas/index.ts';
import type { Problem, RecordReadResult, Schema } from '../../../protocol/schemas/index.ts';
import {
  stepsReferredToBy,
  jsonText,
  integerFromOne,
  integerFromZero,
  readJson,
  encodeValidated,
  type Plan,
  type PlanRun,
  type Step,
  type RebootWork,
} from '../model/index.ts';
import { uncompressedBytesMax } from './compression.ts';
import { fromStoredPlan, toStoredPlan } from './conditions.ts';
import { inEnvelope, largeRuns, openEnvelope } from './envelope.ts';
import { withoutListedOrder } from './listed-order.ts';
import { tableLengthMax } from './outcome-table.ts';
import { runPublication } from './publications.ts';
import { stepsBytesMax } from './results.ts';
import { fromStoredResumes, toStoredResumes } from './resumes.ts';
import { listSharer } from './shared-lists.ts';
import { signedStep } from './signed-plans.ts';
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
  return readStoredRun(innerJson, uncompressedBytesMax);
};

/** Rewrites the plan's conditions and `resumes` into their stored form. `fromStoredRun` reverses this. */
const toStoredRun = (run: PlanRun): PlanRun => {
  const plan = toStoredPlan(withoutListedOrder(run.plan));
  return run.resumes ? { ...run, plan, resumes: toStoredResumes(run.resumes) } : { ...run, plan };
};

const withSharedLists = (plan: Plan): Plan => {
  const share = listSharer();
  const steps = plan.steps.map((one) => ({
    ...one,
    targets: share(one.targets),
    require: share(one.require),
    after: share(one.after),
  }));
  return { ...plan, steps };
};

const fromStoredRun = (run: PlanRun): PlanRun => {
  const plan = withSharedLists(fromStoredPlan(run.plan));
  return run.resumes ? { ...run, plan, resumes: fromStoredResumes(run.resumes) } : { ...run, plan };
};

/** A run is refused as a whole if it has an unknown field: a newer version could have written a restriction into it. */
export const readPlanRun = (value: Uint8Array): RecordReadResult<PlanRun> => {
  const stored = readUnwrappedRun(value);
  return stored.ok ? { ...stored, value: fromStoredRun(stored.value) } : stored;
};

const tooLarge = ({ steps }: Plan, what: string, bytes: number, bytesMax: number): string => {
  const targets = steps.reduce((sum, step) => sum + step.targets.length, 0);
  return `its ${steps.length} steps have ${targets} targets together, so ${what} ${bytes} bytes, and the limit is ${bytesMax}: split it into several plans, or select fewer nodes`;
};

/** Why a run of the plan must not start: some result of it might not be stored whole. `bytesMax` is the room for a result's steps. */
export const resultSizeProblem = (plan: Plan, bytesMax: number = stepsBytesMax): string | undefined => {
  const bytes = tableLengthMax(plan, bytesMax);
  return bytes > bytesMax ? tooLarge(plan, 'its result could need', bytes, bytesMax) : undefined;
};

const bytesWithoutTargets = (one: Step): number => Buffer.byteLength(jsonText({ ...one, targets: [] }));

const refuse = (problem: string): never => {
  throw new FuturestoreError('INVALID_ARGUMENT', `The run is too large: ${problem}`);
};

/** Throws INVALID_ARGUMENT if no reader would accept the run, or if it or its result could be too large for a value. */
export const writePlanRun = (run: PlanRun): Uint8Array => {
  const { plan } = run;
  const plain = encodeValidated('run', toStoredRun(run), (value) =>
    value.length > uncompressedBytesMax
      ? refuse(tooLarge(plan, 'before compression it has', value.length, uncompressedBytesMax))
      : readStoredRun(value, uncompressedBytesMax),
  );
  const problem = resultSizeProblem(plan);
  if (problem !== undefined) refuse(problem);
  const oversized =
    plain.length > limits.valueBytesMax
      ? plan.steps.find((one) => bytesWithoutTargets(one) > limits.valueBytesMax)
      : undefined;
  if (oversized !== undefined)
    refuse(
      `step ${oversized.name} alone has ${bytesWithoutTargets(oversized)} bytes, and an order may have ${limits.valueBytesMax}: shorten its parameters`,
    );
  const hasLoops = plan.steps.some(({ work, iteration }) => work.kind === 'for_each' || iteration);
  const requires = hasLoops ? ['for_each'] : [];
  if (plan.steps.some(({ leavesOutFailed }) => leavesOutFailed)) requires.push('left_out_nodes');
  const wrapped = (features: readonly string[]): Uint8Array =>
    Buffer.from(JSON.stringify(inEnvelope(plan, plain, features)));
  const usual = requires.length === 0 ? plain : wrapped(requires);
  if (usual.length <= limits.valueBytesMax) return usual;
  // A leader of 0.5 must not continue such a run, because it could not store the result.
  const large = wrapped([...requires, largeRuns]);
  if (large.length <= limits.valueBytesMax) return large;
  return refuse(tooLarge(plan, 'even when compressed it has', large.length, limits.valueBytesMax));
};
