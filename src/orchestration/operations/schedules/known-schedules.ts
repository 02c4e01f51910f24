/**
 * Reads and changes the schedules in the store.
 *
 * Each schedule has two keys: its definition, and its state. The state says whether it is paused, which run it last started, and after
 * which time (`sinceMs`) the next start is due. A `KnownSchedule` is both, parsed.
 */
import { deleteOperation } from '../../../client/index.ts';
import { noBytes } from '../../../lib/values/index.ts';
import { resolveTo } from '../../../protocol/index.ts';
import type { Future, Operation } from '../../../protocol/index.ts';
import { isSegment } from '../../../protocol/scopes/index.ts';
import {
  readScheduleState,
  recordContentType,
  writeSchedule,
  writeScheduleState,
} from '../../plans/records/index.ts';
import { scheduleKey, schedulesPattern, stateKeyOfSchedule } from '../../../protocol/keys/index.ts';
import type { Schedule } from '../../plans/model/index.ts';
import { knownSchedule } from '../../schedules/index.ts';
import type { KnownSchedule } from '../../schedules/index.ts';
import { clusterTime } from '../context.ts';
import type { OperationContext } from '../context.ts';
import { OrchestrationError } from '../errors.ts';
import { listAll } from '../reads.ts';

export const knownSchedules = async ({
  client,
  timeoutMs,
}: OperationContext): Promise<readonly KnownSchedule[]> => {
  const options = { timeoutMs, values: true };
  const [schedules, states] = await Promise.all([
    listAll(client, schedulesPattern, options),
    listAll(client, stateKeyOfSchedule(schedulesPattern), options),
  ]);
  const stateOf = new Map(states.map((state) => [state.key, state]));
  // Schedules that this version cannot parse are omitted.
  return schedules.flatMap(
    (future) => knownSchedule(future, stateOf.get(stateKeyOfSchedule(future.key))) ?? [],
  );
};

export const checkScheduleName = (name: string): void => {
  if (!isSegment(name))
    throw new OrchestrationError(
      'invalid_request',
      `${name} is not a valid schedule name: use letters, digits and dashes`,
    );
};

const notFoundError = (name: string): Error =>
  new OrchestrationError('not_found', `there is no schedule ${name}: see futurestore schedule list`);

export const findSchedule = async (
  { client, timeoutMs }: OperationContext,
  name: string,
): Promise<KnownSchedule> => {
  checkScheduleName(name);
  const key = scheduleKey(name);
  const [future, state] = await Promise.all([
    client.get(key, { timeoutMs }),
    client.get(stateKeyOfSchedule(key), { timeoutMs }),
  ]);
  if (future === undefined) throw notFoundError(name);
  const known = knownSchedule(future, state);
  if (known !== undefined) return known;
  throw new OrchestrationError(
    'unreadable',
    `the schedule ${name} was written by a newer version of futurestore`,
  );
};

/** Replaces the key's value, on condition that the key still has `expectedRevision`. If that is undefined, the key must be absent. */
const writeIfUnchanged = (key: string, value: Uint8Array, expectedRevision: number | undefined): Operation =>
  resolveTo(key, value, {
    contentType: recordContentType,
    supersede: true,
    preconditions: expectedRevision === undefined ? { ifAbsent: true } : { ifRevision: expectedRevision },
  });

/** Pauses or resumes a schedule. Start times during a pause are skipped. Fails if the schedule's state changes concurrently. */
export const pauseSchedule = async (
  context: OperationContext,
  name: string,
  shouldPause: boolean,
): Promise<void> => {
  const { client, timeoutMs } = context;
  const nowMs = await clusterTime(context);
  const { state, stateRevision } = await findSchedule(context, name);
  // Resuming an active schedule must do nothing. Advancing `sinceMs` would skip a due run that is waiting for the previous one to finish.
  if (!shouldPause && !state.isPaused) return;
  const stateKey = stateKeyOfSchedule(scheduleKey(name));
  const encodedState = writeScheduleState({ ...state, sinceMs: nowMs, isPaused: shouldPause });
  await client.batch([writeIfUnchanged(stateKey, encodedState, stateRevision)], { timeoutMs });
};

interface NewSchedule {
  readonly name: string;
  readonly schedule: Schedule;
  /** It may replace a schedule of the same name. */
  readonly replaces: boolean;
}

/**
 * A schedule runs with the permissions of the user who wrote its definition. The store ignores a write of an identical value, which would
 * keep the previous author, so an identical definition is deleted first.
 */
const definitionWrites = (key: string, value: Uint8Array, existing: Future | undefined): Operation[] => {
  const isIdentical = existing?.value !== undefined && Buffer.from(existing.value).equals(value);
  if (!isIdentical) return [writeIfUnchanged(key, value, existing?.revision)];
  return [
    { kind: 'delete', key, preconditions: { ifRevision: existing.revision } },
    writeIfUnchanged(key, value, /* expectedRevision */ undefined),
  ];
};

/** A replaced schedule stays paused. */
export const storeSchedule = async (
  context: OperationContext,
  { name, schedule, replaces }: NewSchedule,
  nowMs: number,
): Promise<void> => {
  const { client, timeoutMs } = context;
  const key = scheduleKey(name);
  const stateKey = stateKeyOfSchedule(key);
  const [oldDefinition, oldState] = await Promise.all([
    client.get(key, { timeoutMs }),
    client.get(stateKey, { timeoutMs }),
  ]);
  if (oldDefinition !== undefined && !replaces)
    throw new OrchestrationError(
      'name_taken',
      `the schedule ${name} already exists: use --replace, or choose another name`,
    );
  // Keep track of the replaced schedule's last run, which may still be in progress.
  const run = oldDefinition && knownSchedule(oldDefinition, oldState)?.state.run;
  // Read by itself, because the old definition may be unreadable.
  const previous = oldDefinition && readScheduleState(oldState?.value ?? noBytes);
  const isPaused = previous?.ok === true && previous.value.isPaused;
  const state = { sinceMs: nowMs, isPaused: false, ...(run !== undefined && { run }) };
  // A paused state is left as it is, because its writer shows who has paused the schedule. Resuming sets `sinceMs`.
  const stateWrites = isPaused
    ? []
    : [writeIfUnchanged(stateKey, writeScheduleState(state), oldState?.revision)];
  await client.batch([...definitionWrites(key, writeSchedule(schedule), oldDefinition), ...stateWrites], {
    timeoutMs,
  });
};

export const removeSchedule = async (
  { client, timeoutMs }: OperationContext,
  name: string,
): Promise<void> => {
  checkScheduleName(name);
  const key = scheduleKey(name);
  if ((await client.get(key, { timeoutMs })) === undefined) throw notFoundError(name);
  const keys = [key, stateKeyOfSchedule(key)];
  await client.batch(
    keys.map((one) => deleteOperation(one)),
    { timeoutMs },
  );
};
