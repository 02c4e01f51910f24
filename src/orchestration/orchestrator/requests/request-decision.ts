/**
 * Decides a request to start, preview, resume or cancel a run of a published plan.
 *
 * The publisher stored the plan (the publication), and the run has the publisher's permissions. So the requester must not be able to
 * influence the run except through the request: the steps come from the publication, and a run's state from keys that requesters can only
 * read.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { noBytes } from '../../../lib/values/index.ts';
import { FuturestoreError, resolveTo, type Future, type Operation } from '../../../protocol/index.ts';
import {
  publicationKey,
  requestKey,
  groupKey,
  nodeClassesKey,
  nodeRecordKey,
  ordersOfRunPattern,
  planResultKey,
  planRunKey,
  resultKeyOfRun,
  type ParsedRequestKey,
} from '../../../protocol/keys/index.ts';
import { decodeAuthor, planOfRunId } from '../../../protocol/scopes/index.ts';
import {
  approvalRuleOf,
  ciActorOf,
  replacedText,
  runIdAt,
  runPreview,
  type CiActor,
  type PlanRequest,
  type PlanRun,
  type RequestAnswer,
  type RunRequest,
} from '../../plans/model/index.ts';
import {
  awaitsRecord,
  cancellationRecord,
  provisionalResult,
  readRunFacts,
  recordDueInMs,
  resumableRun,
} from '../../plans/engine/index.ts';
import { readPublication, recordContentType, writePlanResult } from '../../plans/records/index.ts';
import { refused, type Refused, type RunSource } from '../../schedules/index.ts';
import { principalDisplayName } from '../../waits/index.ts';
import { isSettled } from '../runs/run-index.ts';
import { sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import type { JobContext } from '../runtime/job.ts';
import { actorOf, missingRight, rightsOf, type Actor, type Rights } from '../runtime/rights.ts';
import { requestingScheduleId } from '../schedules/schedule-ids.ts';
import { prepareStart } from '../starts/prepare-start.ts';

const reasonLengthMax = 500;
const recordPollMs = 50;

interface Submission<Request = PlanRequest> {
  /** The parsed key of the request, `plans/PLAN/requests/REALM/NAME/ID`. */
  readonly parsedKey: ParsedRequestKey;
  /** The encoded identity of the request's writer. `actorOf` returns this for any future. */
  readonly actor: Actor;
  readonly request: Request;
  /** Cluster time. */
  readonly atMs: number;
}

interface Authenticated<Request> extends Submission<Request> {
  readonly requester: Rights;
}

export interface RequestDecision extends Omit<RequestAnswer, 'digest'> {
  /**
   * The operations to write atomically with the answer. The write is tried with each actor's rights in turn. Absent for a refusal or a
   * preview.
   */
  readonly write?: { readonly operations: readonly Operation[]; readonly actors: readonly Actor[] };
}

/** Derived from the request alone, so that every leader chooses the same id. */
export const requestedRunId = ({ parsedKey, atMs }: Pick<Submission, 'parsedKey' | 'atMs'>): string => {
  const hash = createHash('sha256').update(`${requestKey(parsedKey)} ${atMs}`);
  return `${runIdAt(atMs, hash.digest())}@${parsedKey.plan}`;
};

export const publisherNotPermitted = (plan: string): Refused =>
  refused(
    'not_permitted',
    `the publisher of ${plan} is not permitted to do this: ask an administrator to check the server's log, or to publish the plan again`,
  );

const requesterNotPermitted = ({ name }: Rights, plan: string): Refused =>
  refused('not_permitted', `${name} may not request this for ${plan}: no policy has the rule start: ${plan}`);

/** Shortens a string, and removes unpaired surrogates, which records cannot hold. */
export const truncate = (text: string, lengthMax: number): string =>
  text.slice(0, lengthMax).replaceAll(/\p{Surrogate}/gu, '');

/** The requester needs either a policy rule `start: PLAN`, or permission to write the run (or, to cancel it, its result) directly. */
const mayRequest = ({ scope }: Rights, submission: Submission): boolean => {
  const { parsedKey, request } = submission;
  const { plan } = parsedKey;
  const affectedKey =
    request.kind === 'cancel'
      ? planResultKey(plan, request.run)
      : planRunKey(plan, requestedRunId(submission));
  const mayAct = scope.mayStart(plan) || scope.allows('resolve', affectedKey);
  return mayAct && scope.allows('resolve', requestKey(parsedKey));
};

/** Authorizes a request, and returns its answer and writes. */
export function* decideRequest(context: JobContext, submission: Submission): Coroutine<RequestDecision> {
  const { parsedKey, actor, request } = submission;
  const { plan } = parsedKey;
  const requester = rightsOf(context.policies(), actor);
  if (requester?.name !== `${parsedKey.realm}:${parsedKey.name}`)
    return refused('not_permitted', "a request must be written under its requester's own name");
  if (!mayRequest(requester, submission)) return requesterNotPermitted(requester, plan);
  if ('run' in request && planOfRunId(request.run) !== plan)
    return refused('not_found', `${request.run} is not a run of the published plan ${plan}`);
  try {
    if (request.kind === 'cancel') return yield* decideCancel(context, { ...submission, request, requester });
    return yield* decideRun(context, { ...submission, request, requester });
  } catch (error) {
    // Refuse instead of throwing, or one bad request would restart the job again and again.
    if (error instanceof FuturestoreError) return refused('invalid_request', error.message);
    context.logger.error({ err: error, plan }, 'refusing a request that causes an error');
    return refused('invalid_request', "the request caused an error: see the server's log");
  }
}

const futuresOfRun = (
  store: JobContext['store'],
  plan: string,
  id: string,
): Coroutine<ReadonlyMap<string, Future>> => {
  const key = planRunKey(plan, id);
  return store.collect([key, `${key}/**`, ordersOfRunPattern(id)], { values: true });
};

function* decideCancel(
  { store }: JobContext,
  { parsedKey: { plan }, request, requester }: Authenticated<Extract<PlanRequest, { kind: 'cancel' }>>,
): Coroutine<RequestDecision> {
  const { run: runId, reason } = request;
  const key = planRunKey(plan, runId);
  const futures = yield* futuresOfRun(store, plan, runId);
  // Has one element, or none if the plan was withdrawn.
  const publications = yield* store.firstPage(publicationKey(plan));
  const facts = readRunFacts(futures);
  const runFuture = futures.get(key);
  if (runFuture === undefined || facts?.run.publication === undefined)
    return refused('not_found', `there is no run ${runId}`);
  // The run's own author comes first, so a run can be cancelled after its plan was withdrawn.
  const actors = [runFuture, ...publications].map(actorOf);
  const hasFinished = facts.result !== undefined;
  if (hasFinished) return { run: runId, cancelled: false, write: { operations: [], actors } };
  const reasonSuffix = reason === undefined ? '' : `: ${truncate(reason, reasonLengthMax)}`;
  const result = writePlanResult(
    provisionalResult(facts, `cancelled by ${principalDisplayName(requester.name)}${reasonSuffix}`),
    facts.run.plan,
  );
  const operations = [resolveTo(resultKeyOfRun(key), result, { contentType: recordContentType })];
  return { run: runId, cancelled: true, write: { operations, actors } };
}

/** Decides a request to start, preview or resume a run. */
function* decideRun(context: JobContext, submission: Authenticated<RunRequest>): Coroutine<RequestDecision> {
  const { parsedKey, actor, request, atMs } = submission;
  const { plan } = parsedKey;
  // A CI job can demand that the person who triggered it counts as a requester, so that approval rules can exclude them.
  const needsCiPerson = request.kind !== 'preview' && request.countsActor === true;
  const ciActor = ciActorOf(decodeAuthor(actor));
  if (needsCiPerson && ciActor?.person === undefined)
    return refused(
      'invalid_request',
      "the job's actor was not recorded with its request: send the request through the console",
    );

  const publication = yield* context.store.get(publicationKey(plan));
  if (publication?.state !== 'resolved')
    return refused('not_found', `no plan ${plan} is published: see futurestore plan published`);
  const source = yield* readSource(context, submission, publication);
  if ('refusal' in source) return source;
  const isPreview = request.kind === 'preview';
  if (!isPreview) {
    const overLimit = yield* checkRunLimit(context, plan);
    if (overLimit !== undefined) return overLimit;
  }

  const id = requestedRunId(submission);
  const publisher = actorOf(publication);
  const prepared = yield* prepareStart(context, {
    source,
    actor: publisher,
    ciActor,
    id,
    scheduleId: yield* requestingScheduleId(context.store, parsedKey.id, id),
    atMs,
    windowMs: request.windowMs,
    isPreview,
    authorize: (run) =>
      checkOrderRights(context, submission, publication, { run, id }) ??
      (isPreview ? undefined : checkCiActor(parsedKey, ciActor, run)),
  });
  if ('refusal' in prepared) return prepared;
  assert(prepared.run.publication !== undefined, `run ${id} would not name its publication`);
  if (isPreview) return { preview: runPreview(prepared.run.plan, publication.generation) };
  const operations = [unchangedGuard(publication), ...prepared.operations];
  return { run: id, write: { operations, actors: [publisher] } };
}

/** An approval can exclude the person who triggered a CI job only if the job's rule says who that is. */
const checkCiActor = (
  { plan, name }: ParsedRequestKey,
  ciActor: CiActor | undefined,
  run: PlanRun,
): Refused | undefined => {
  if (ciActor === undefined || ciActor.person !== undefined) return undefined;
  if (!run.plan.steps.some((step) => approvalRuleOf(step)?.requesterMayAnswer === false)) return undefined;
  return refused(
    'not_permitted',
    `${plan} needs an approval, which ${ciActor.account} could give to their own run: set actors in the console's CI rule ${name}`,
  );
};

/** An operation that changes nothing, but fails the whole write if the plan was withdrawn or replaced since it was read. */
const unchangedGuard = (publication: Future): Operation => ({
  kind: 'declare',
  key: publication.key,
  preconditions: { ifRevision: publication.revision },
  renew: false,
  tied: false,
});

/** What the run is built from: the published plan with the request's values, or the run to resume. */
function* readSource(
  { store }: JobContext,
  { parsedKey: { plan }, request, requester, atMs }: Authenticated<RunRequest>,
  publication: Future,
): Coroutine<RunSource | Refused> {
  const read = readPublication(publication.value ?? noBytes);
  if (!read.ok || read.value.plan !== plan)
    return refused('unreadable', `the servers cannot read the published plan ${plan}: publish it again`);
  // The reason is `unfit_nodes`, because nodes refuse work whose signature has expired.
  const signatureExpiresAtMs = read.value.signature?.untilMs ?? Infinity;
  if (signatureExpiresAtMs < atMs)
    return refused(
      'unfit_nodes',
      `the signature of ${plan} has expired: ask its publisher to publish it again`,
    );
  const published = { publication: read.value, version: publication.generation };
  if (request.kind !== 'resume') {
    // The run is written with `unchangedGuard`, so this still holds when it starts.
    if (request.publishedAtMs !== undefined && request.publishedAtMs !== read.value.publishedAtMs)
      return refused('plan_replaced', replacedText(plan));
    const seesInventory = mayReadInventory(requester);
    const noop = request.kind === 'start' && request.noop;
    return { kind: 'start', ...published, parameters: request.parameters, noop, seesInventory };
  }

  const { run: id } = request;
  const runFuture = yield* store.get(planRunKey(plan, id));
  if (runFuture === undefined) return refused('not_found', `there is no run ${id}`);
  const resultFuture = yield* resultAfterRecord(store, plan, id);
  const unrecorded = awaitsRecord(resultFuture)
    ? readRunFacts(yield* futuresOfRun(store, plan, id))
    : undefined;
  const finished = resumableRun(
    id,
    runFuture,
    resultFuture,
    unrecorded && cancellationRecord(unrecorded, atMs),
  );
  if ('problem' in finished) return refused(finished.reason, finished.problem);
  // Compare the writers, which cannot be forged. A run's content could falsely claim that it comes from this publication.
  if (actorOf(runFuture) !== actorOf(publication))
    return refused(
      'plan_replaced',
      `run ${id} is not a run of the plan that is published now: start a new run`,
    );
  return { kind: 'resume', ...published, id, finished };
}

/** Reads a run's result. After a cancellation, it waits for the runs job to record where the run stood. */
function* resultAfterRecord(
  store: JobContext['store'],
  plan: string,
  id: string,
): Coroutine<Future | undefined> {
  for (;;) {
    const result = yield* store.get(planResultKey(plan, id));
    if (!awaitsRecord(result) || recordDueInMs(result, yield* store.clusterTimeMs()) === 0) return result;
    yield* sleep(recordPollMs);
  }
}

/** Messages about a run may reveal nodes and groups only to a requester who can read them anyway. */
const mayReadInventory = ({ scope }: Rights): boolean =>
  [nodeRecordKey('*'), nodeClassesKey('*'), groupKey('*')].every((pattern) =>
    scope.allowsPattern('get', pattern),
  );

function* checkRunLimit({ store, limits }: JobContext, plan: string): Coroutine<Refused | undefined> {
  const runsPattern = planRunKey(plan, '*');
  const futures = yield* store.collect([runsPattern, resultKeyOfRun(runsPattern)], { values: false });
  // The id of a published plan's run ends with `@PLAN`.
  const publishedRunKeys = [...futures.keys()].filter((key) => key.endsWith(`@${plan}`));
  const running = publishedRunKeys.filter((key) => !isSettled(futures.get(resultKeyOfRun(key)))).length;
  if (running < limits.publishedRunsMax) return undefined;
  return refused(
    'too_many_requests',
    `${running} runs of ${plan} are in progress, and the limit is ${limits.publishedRunsMax}: wait for one, or cancel it`,
  );
}

/** The publisher must be permitted to issue all the run's orders. So must the requester, unless a `start` rule covers the plan. */
const checkOrderRights = (
  { policies, logger }: JobContext,
  { parsedKey: { plan }, actor, requester }: Authenticated<RunRequest>,
  publication: Future,
  run: { readonly run: PlanRun; readonly id: string },
): Refused | undefined => {
  if (!requester.scope.mayStart(plan) && missingRight(policies(), actor, run) !== undefined)
    return requesterNotPermitted(requester, plan);
  const missing = missingRight(policies(), actorOf(publication), run);
  if (missing === undefined) return undefined;
  logger.warn({ key: publication.key }, `a published plan could not start: ${missing}`);
  return publisherNotPermitted(plan);
};
