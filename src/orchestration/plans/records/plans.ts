/** The JSON of runs of plans, and of their results. It has the names of the types. */
import { limits } from '../../../protocol/index.ts';
import { outcomes } from '../order.ts';
import type { OrderResult, RebootWork } from '../order.ts';
import type {
  Check,
  Comparison,
  Condition,
  GivenValue,
  Plan,
  PlanResult,
  PlanRun,
  Step,
  StepResult,
  StepTurn,
  ValuePath,
} from '../plan.ts';
import {
  Fields,
  integerFrom,
  listOf,
  oneOf,
  onlyKnownFields,
  readJson,
  recordOf,
  refuse,
  textOf,
  yesOrNoOf,
} from './json-fields.ts';
import type { Read, ReadField } from './json-fields.ts';
import { enclosed, enclosedIn, isKnownToFirstServers } from './first-servers.ts';
import { segmentOf, workOf, written } from './orders.ts';

const count = integerFrom(1);
const duration = integerFrom(0);

const question = onlyKnownFields((fields) => ({
  kind: fields.get('kind', oneOf(['approve'])),
  text: fields.get('text', textOf),
}));

/** What a step does: also ask a person. */
const stepWork: ReadField<Step['work']> = (place, json) =>
  new Fields(place, json).get('kind', textOf) === 'approve' ? question(place, json) : workOf(place, json);

const condition = onlyKnownFields((fields): Condition => ({
  steps: fields.get('steps', listOf(segmentOf, 1)),
  is: fields.get('is', oneOf(['ok', 'changed', 'unchanged', 'failed', 'skipped'])),
  ...fields.given('withCaught', yesOrNoOf),
}));

const comparison = onlyKnownFields((fields): Comparison => ({
  ...valuePath(fields),
  isEqual: fields.get('isEqual', yesOrNoOf),
  text: fields.get('text', textOf),
}));

const givenValue = onlyKnownFields((fields): GivenValue => ({
  ...valuePath(fields),
  parameter: fields.get('parameter', textOf),
}));

const valuePath = (fields: Fields): ValuePath => ({
  step: fields.get('step', segmentOf),
  path: fields.get('path', listOf(textOf)),
});

const reboot: ReadField<RebootWork> = (place, json) => {
  const work = workOf(place, json);
  return work.kind === 'reboot' ? work : refuse(place, 'must restart the machine');
};

const check = onlyKnownFields((fields): Check => ({
  work: fields.get('work', workOf),
  tries: fields.get('tries', count),
  trySleepMs: fields.get('trySleepMs', duration),
}));

const turn = onlyKnownFields((fields): StepTurn => ({
  name: fields.get('name', segmentOf),
  atMost: fields.get('atMost', count),
}));

const step = onlyKnownFields((fields, place): Step => {
  const whatToDo = fields.get('work', stepWork);
  const targets = fields.get('targets', listOf(segmentOf));
  if (whatToDo.kind === 'approve' && targets.length > 0)
    refuse(`${place}.targets`, 'must be empty for a question');
  if (whatToDo.kind !== 'approve' && targets.length === 0) refuse(`${place}.targets`, 'must not be empty');
  if (new Set(targets).size < targets.length) refuse(`${place}.targets`, 'has a node twice');
  return {
    name: fields.get('name', segmentOf),
    line: fields.get('line', integerFrom(0)),
    work: whatToDo,
    targets,
    require: fields.get('require', listOf(segmentOf)),
    after: fields.get('after', listOf(segmentOf)),
    when: fields.get('when', listOf(condition)),
    ...fields.given('only', listOf(comparison)),
    ...fields.given('values', listOf(givenValue)),
    ...fields.given('waitForAll', yesOrNoOf),
    ...fields.given('repeatOnResume', yesOrNoOf),
    ...fields.given('turn', turn),
    ...fields.given('concurrency', count),
    ...fields.given('reboot', reboot),
    ...fields.given('check', check),
    ...fields.given('maxFailures', integerFrom(0)),
    tries: fields.get('tries', count),
    trySleepMs: fields.get('trySleepMs', duration),
    timeoutMs: fields.get('timeoutMs', duration),
    beginWithinMs: fields.get('beginWithinMs', duration),
    noop: fields.get('noop', yesOrNoOf),
    catchErrors: fields.get('catchErrors', yesOrNoOf),
  };
});

/** So no run can wait for itself. */
const refuseLaterSteps = (place: string, steps: readonly Step[]): void => {
  const earlier = new Set<string>();
  for (const [index, { name, require, after, when, only = [], values = [] }] of steps.entries()) {
    const said = [...only, ...values].map(({ step: other }) => other);
    const named = [...require, ...after, ...said, ...when.flatMap((each) => each.steps)];
    if (named.some((other) => !earlier.has(other)))
      refuse(`${place}[${index}]`, 'names a step that does not stand before it');
    if (earlier.has(name)) refuse(`${place}[${index}].name`, 'is the name of an earlier step');
    earlier.add(name);
  }
};

const plan = onlyKnownFields((fields, place): Plan => {
  // A schedule whose plan can't begin writes a run without steps, so that people find it among the others.
  const steps = fields.get('steps', listOf(step));
  refuseLaterSteps(`${place}.steps`, steps);
  return {
    name: fields.get('name', segmentOf),
    ...fields.given('description', textOf),
    steps,
    timeoutMs: fields.get('timeoutMs', duration),
  };
});

const resumed = onlyKnownFields((fields): NonNullable<PlanRun['resumes']> => ({
  run: fields.get('run', segmentOf),
  done: fields.get('done', recordOf(listOf(segmentOf))),
}));

const planRun = onlyKnownFields((fields): PlanRun => ({
  plan: fields.get('plan', plan),
  noop: fields.get('noop', yesOrNoOf),
  skip: fields.get('skip', listOf(segmentOf)),
  ...fields.given('resumes', resumed),
  ...fields.given('untilMs', integerFrom(0)),
}));

const ending: ReadField<Pick<OrderResult, 'outcome' | 'cause'>> = (place, json) => {
  const fields = new Fields(place, json);
  return { outcome: fields.get('outcome', oneOf(outcomes)), ...fields.given('cause', textOf) };
};

const stepResult: ReadField<StepResult> = (place, json) => {
  const fields = new Fields(place, json);
  return {
    name: fields.get('name', segmentOf),
    ...ending(place, json),
    done: fields.get('done', listOf(segmentOf)),
    ...fields.given('unchanged', listOf(segmentOf)),
    leftOut: fields.get('leftOut', recordOf(ending)),
  };
};

const planResult: ReadField<PlanResult> = (place, json) => {
  const fields = new Fields(place, json);
  return {
    outcome: fields.get('outcome', oneOf(['ok', 'failed', 'cancelled', 'timed_out'])),
    ...fields.given('cause', textOf),
    ...(fields.optional('isUnfinished', yesOrNoOf) === true && { isUnfinished: true }),
    steps: fields.get('steps', listOf(stepResult)),
  };
};

/**
 * A run is refused as a whole if it has an unknown field: a newer version could have written a restriction into it. Unknown fields
 * of a result are ignored.
 */
export const readPlanRun = (value: Uint8Array): Read<PlanRun> => {
  const read = readPlainRun(value);
  const text = read.ok ? enclosedIn(read.value.plan) : undefined;
  return text === undefined ? read : readPlainRun(new TextEncoder().encode(text));
};
const readPlainRun = (value: Uint8Array): Read<PlanRun> =>
  readJson(value, 'the run', limits.valueBytesMax, planRun);
export const readPlanResult = (value: Uint8Array): Read<PlanResult> =>
  readJson(value, 'the result', limits.valueBytesMax, planResult);

/** Throws INVALID_ARGUMENT if no reader would accept it, or if it is too large for a value. */
export const writePlanRun = (run: PlanRun): Uint8Array => {
  const plain = written('run', run, readPlainRun);
  if (isKnownToFirstServers(run)) return plain;
  const whole = new TextEncoder().encode(JSON.stringify(enclosed(run, new TextDecoder().decode(plain))));
  // A run that has just room enough without it fails on the first servers.
  return whole.length > limits.valueBytesMax ? plain : whole;
};
/** The same for a result. */
export const writePlanResult = (result: PlanResult): Uint8Array => written('result', result, readPlanResult);
