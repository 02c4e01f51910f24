/**
 * Small systems of runs that wait for each other, with every state that they can reach.
 *
 * A run applies its resources in any order that their requirements allow. Each resource publishes a key, and can wait for keys
 * before that. When nothing is left to do but wait, the run writes its record. Strangers, who write no records, resolve their keys
 * at any time.
 */
import * as fc from 'fast-check';
import { waitingRecordKey } from '../../../../src/protocol/waiting/index.ts';
import type { FutureState, StoredRecord } from '../../../../src/orchestration/waits/index.ts';
import type { OwedKey, Wait } from '../../../../src/protocol/waiting/index.ts';
import { principal } from './facts.ts';

interface Resource {
  /** Resources of the same run that come first, by their numbers. */
  readonly requires: readonly number[];
  readonly wait: Wait | undefined;
  readonly key: string;
}

export interface System {
  readonly runs: readonly (readonly Resource[])[];
  /** In which order the runs' records are written last. */
  readonly revisions: readonly number[];
}

type Status = 'todo' | 'done' | 'failed';

interface Run {
  readonly started: boolean;
  /** Its record is in the store. */
  readonly waits: boolean;
  readonly resources: readonly Status[];
}

export interface State {
  readonly runs: readonly Run[];
  /** Which of the strangers' keys are resolved. */
  readonly strangers: readonly boolean[];
}

const announced = 'strangers/announced';
const unannounced = 'strangers/unannounced';
/** Matches the pattern that some resources wait for. */
const matching = 'strangers/matching';
const strangersKeys = [announced, unannounced, matching];

export const beginning = ({ runs }: System): State => ({
  runs: runs.map((resources) => ({ started: false, waits: false, resources: resources.map(() => 'todo') })),
  strangers: strangersKeys.map(() => false),
});

const stateOfKey = (system: System, state: State, key: string): FutureState['state'] | 'absent' => {
  const stranger = strangersKeys.indexOf(key);
  if (stranger >= 0) {
    if (state.strangers[stranger] === true) return 'resolved';
    return key === announced ? 'pending' : 'absent';
  }
  for (const [index, resources] of system.runs.entries()) {
    const number = resources.findIndex((resource) => resource.key === key);
    const run = state.runs[index];
    if (number < 0 || run === undefined) continue;
    if (!run.started) return 'absent';
    const status = run.resources[number];
    if (status === 'todo') return 'pending';
    return status === 'done' ? 'resolved' : 'rejected';
  }
  return 'absent';
};

/** How the wait ends in this state, by the rules of an await. Undefined: it continues. */
export const endOf = (system: System, state: State, wait: Wait): 'met' | 'failed' | undefined => {
  const sets = wait.kind === 'pattern' ? [[matching]] : wait.sets;
  const states = sets.map((set) => set.map((key) => stateOfKey(system, state, key)));
  const met = states.filter((set) => set.every((one) => one === 'resolved')).length;
  if (met >= (wait.atLeast ?? 1)) return 'met';
  const rejected = states.filter((set) => set.includes('rejected')).length;
  const failed = wait.atLeast === undefined ? rejected > 0 : sets.length - rejected < wait.atLeast;
  return failed ? 'failed' : undefined;
};

const withRun = (state: State, index: number, change: Partial<Run>): State => ({
  ...state,
  runs: state.runs.map((run, at) => (at === index ? { ...run, ...change } : run)),
});

const withStatus = (state: State, index: number, number: number, status: Status): State =>
  withRun(state, index, {
    resources: (state.runs[index]?.resources ?? []).map((one, at) => (at === number ? status : one)),
  });

/** What the resource becomes if its run turns to it now. Undefined: it can't. */
const outcome = (system: System, state: State, index: number, number: number): Status | undefined => {
  const resource = system.runs[index]?.[number];
  const statuses = state.runs[index]?.resources ?? [];
  if (resource === undefined || statuses[number] !== 'todo') return undefined;
  const required = new Set(resource.requires.map((one) => statuses[one]));
  if (required.has('todo')) return undefined;
  if (required.has('failed')) return 'failed';
  if (resource.wait === undefined) return 'done';
  const end = endOf(system, state, resource.wait);
  return end === undefined ? undefined : end === 'met' ? 'done' : 'failed';
};

/** Whether a resource that has not been applied yet is bound to fail. */
export const hasPendingFailure = (system: System, state: State): boolean =>
  state.runs.some(({ resources: statuses }, index) =>
    system.runs[index]?.some(
      ({ requires, wait }, number) =>
        statuses[number] === 'todo' &&
        (requires.some((required) => statuses[required] === 'failed') ||
          (wait !== undefined && endOf(system, state, wait) === 'failed')),
    ),
  );

/** All states that can come next, unless a wait is made to fail. */
export const nextStates = (system: System, state: State): readonly State[] => {
  const next: State[] = [];
  for (const [index, run] of state.runs.entries()) {
    if (!run.started) {
      next.push(withRun(state, index, { started: true }));
      continue;
    }
    const outcomes = run.resources.map((_, number) => outcome(system, state, index, number));
    const canGoOn = outcomes.some((one) => one !== undefined);
    if (run.waits) {
      // First the record is deleted. Only then does the run continue.
      if (canGoOn) next.push(withRun(state, index, { waits: false }));
    } else if (!canGoOn) {
      if (run.resources.includes('todo')) next.push(withRun(state, index, { waits: true }));
    } else {
      for (const [number, one] of outcomes.entries())
        if (one !== undefined) next.push(withStatus(state, index, number, one));
    }
  }
  for (const [index, resolved] of state.strangers.entries()) {
    if (!resolved) next.push({ ...state, strangers: state.strangers.map((one, at) => one || at === index) });
  }
  return next;
};

/** The resources whose waits are in the run's record, in the same order. */
export const waitersOf = (system: System, state: State, index: number): readonly number[] =>
  (system.runs[index] ?? []).flatMap((resource, number) =>
    resource.wait !== undefined && state.runs[index]?.resources[number] === 'todo' ? [number] : [],
  );

/** After a verdict on that wait. */
export const withFailure = (system: System, state: State, index: number, wait: number): State =>
  withRun(withStatus(state, index, waitersOf(system, state, index)[wait] ?? -1, 'failed'), index, {
    waits: false,
  });

export const recordKeyOf = (index: number): string => waitingRecordKey(`run${index}`, '1');

/** Undefined: the run has no record in this state. */
export const recordOf = (system: System, state: State, index: number): StoredRecord | undefined => {
  const run = state.runs[index];
  const resources = system.runs[index];
  if (run?.waits !== true || resources === undefined) return undefined;
  const waiters = waitersOf(system, state, index);
  const precede = (number: number): readonly number[] => [
    number,
    ...(resources[number]?.requires ?? []).flatMap(precede),
  ];
  const owes = resources.flatMap(({ key }, number): readonly OwedKey[] => {
    if (run.resources[number] !== 'todo') return [];
    const before = new Set(precede(number));
    const after = waiters.flatMap((waiter, wait) => (before.has(waiter) ? [wait] : []));
    return [after.length === waiters.length ? { key } : { key, after }];
  });
  return {
    key: recordKeyOf(index),
    revision: system.revisions[index] ?? 0,
    principal: principal(`run${index}`),
    record: { waits: waiters.flatMap((number) => resources[number]?.wait ?? []), owes },
  };
};

export const keysOf = ({ runs }: System): readonly string[] => [
  ...strangersKeys,
  ...runs.flatMap((resources) => resources.map(({ key }) => key)),
];

export const futureOf = (system: System, state: State, key: string): FutureState | undefined => {
  const present = stateOfKey(system, state, key);
  if (present === 'absent') return undefined;
  const index = system.runs.findIndex((resources) => resources.some((resource) => resource.key === key));
  return { state: present, generation: 1, producer: principal(index < 0 ? 'stranger' : `run${index}`) };
};

const keyOf = (index: number, number: number): string => `run${index}/${number}`;

const waitArbitrary = (keys: readonly string[]): fc.Arbitrary<Wait> =>
  fc.oneof(
    { weight: 1, arbitrary: fc.constant<Wait>({ kind: 'pattern', pattern: 'strangers/*' }) },
    {
      weight: 12,
      arbitrary: fc
        .record({
          sets: fc.array(fc.array(fc.constantFrom(...keys), { minLength: 1, maxLength: 2 }), {
            minLength: 1,
            maxLength: 3,
          }),
          atLeast: fc.option(fc.integer({ min: 1, max: 3 }), { nil: undefined }),
        })
        .map(({ sets, atLeast }): Wait => ({
          kind: 'sets',
          sets,
          ...(atLeast !== undefined && { atLeast: Math.min(atLeast, sets.length) }),
        })),
    },
  );

/** Two or three runs with up to three resources each. */
export const systems: fc.Arbitrary<System> = fc
  .array(fc.integer({ min: 1, max: 3 }), { minLength: 2, maxLength: 3 })
  .chain((sizes) => {
    const own = sizes.flatMap((size, index) =>
      Array.from({ length: size }, (_, number) => keyOf(index, number)),
    );
    // Mostly each other's keys, so that there are cycles.
    const keys = [...own, ...own, announced, unannounced];
    const resource = (index: number, number: number): fc.Arbitrary<Resource> =>
      fc.record({
        requires: number === 0 ? fc.constant([]) : fc.subarray(Array.from({ length: number }, (_, at) => at)),
        wait: fc.option(waitArbitrary(keys), { nil: undefined, freq: 3 }),
        key: fc.constant(keyOf(index, number)),
      });
    return fc.record({
      runs: fc.tuple(
        ...sizes.map((size, index) =>
          fc.tuple(...Array.from({ length: size }, (_, number) => resource(index, number))),
        ),
      ),
      revisions: fc.shuffledSubarray([1, 2, 3], { minLength: 3 }),
    });
  });
