/**
 * A run's place in the queue (`queue.ts`). A run that goes at once, and finds no half-way node, has no record.
 *
 * It is stored under the question key of the run's first loop or limited step, or else of its first step with targets: only the servers can
 * write there, and it is deleted with its run. In the first format it has only `waitsForRun`, which holds back the run's loops and limited
 * steps.
 */
import { orchestratorName } from '../../../protocol/events/index.ts';
import { resolveTo, type Future, type Operation } from '../../../protocol/index.ts';
import { list, object, oneOf, optional, text } from '../../../protocol/schemas/index.ts';
import type { RecordReadResult } from '../../../protocol/schemas/index.ts';
import { encodeValidated, integerFromZero, readJson, type PlanRun } from '../model/index.ts';
import { recordContentType, leftHalfWaySchema } from '../records/index.ts';
import type { QueuePlace } from './facts.ts';
import { hasLimit, nodesOfRun } from './queue.ts';
import { rolloutsOf } from './rollouts.ts';

/** The stored state of a run that only waits for an approval. */
export const askingPlace = 'aside';

/** A waiting run renews its record this often, and with it the deadline of its result. */
export const placeRenewedEachMs = 3_600_000;

const placeFields = {
  state: optional(oneOf(['waiting', 'going', 'aside', 'rejoined', 'partly_waiting'])),
  rank: optional(integerFromZero),
  waitedMs: optional(integerFromZero),
  sinceMs: optional(integerFromZero),
  waitsForRun: optional(text),
  orderCount: optional(integerFromZero),
  stoppedFor: optional(text),
  newerRun: optional(text),
  halfWay: optional(leftHalfWaySchema),
  remainingSteps: optional(list(text)),
};

/**
 * A leader obeys a record for ever if it does not queue that kind of run. So such records are nested, and unseen by it: 0.5 queues no run
 * without a limit on one node.
 */
const schema = object({
  ...placeFields,
  withoutLimit: optional(object(placeFields)),
  onOneNode: optional(object(placeFields)),
});

type StoredPlace = { readonly [Field in keyof QueuePlace]?: QueuePlace[Field] | undefined };

type StoredRecord = StoredPlace & {
  readonly [Kind in 'withoutLimit' | 'onOneNode']?: StoredPlace | undefined;
};

const readStored = (value: Uint8Array): RecordReadResult<StoredRecord> =>
  readJson(value, 'the place in the queue', schema);

/** The step whose question key has the record. It has targets, so it asks no question itself. */
export const placeStepOf = (run: PlanRun): string =>
  (rolloutsOf(run).steps[0] ?? run.plan.steps.find(({ targets }) => targets.length > 0))?.name ?? '';

/** `run` is the run's own future. A record is void if that has been replaced since. */
export const readPlace = (future: Future | undefined, run: Future): QueuePlace | undefined => {
  if (future?.value === undefined || future.producer !== orchestratorName || future.revision < run.revision)
    return undefined;
  const read = readStored(future.value);
  if (!read.ok) return undefined;
  const stored = read.value.onOneNode ?? read.value.withoutLimit ?? read.value;
  const { state, rank = future.revision, waitedMs = 0, waitsForRun } = stored;
  if (state !== undefined) return { ...stored, state, rank, waitedMs };
  if (waitsForRun === undefined) return undefined;
  return { state: 'partly_waiting', rank: run.revision, waitedMs, sinceMs: future.changedAtMs, waitsForRun };
};

/** The id of the run that this one is queued behind. */
export const awaitedRunIn = (place: QueuePlace | undefined): string | undefined =>
  place?.state === 'waiting' ? place.waitsForRun : undefined;

/** The write that stores a new version, if `before` is still the current one. A run that rejoins gets the revision of this write as its rank. */
export const placeWrite = (
  key: string,
  before: Future | undefined,
  place: QueuePlace,
  run: PlanRun,
): Operation => {
  const fields = place.state === 'rejoined' ? { ...place, rank: undefined } : place;
  const nested = nodesOfRun(run).size === 1 ? { onOneNode: fields } : { withoutLimit: fields };
  const stored: StoredRecord = hasLimit(run) ? fields : nested;
  return resolveTo(key, encodeValidated('place in the queue', stored, readStored), {
    contentType: recordContentType,
    supersede: true,
    preconditions: before === undefined ? { ifAbsent: true } : { ifRevision: before.revision },
  });
};
