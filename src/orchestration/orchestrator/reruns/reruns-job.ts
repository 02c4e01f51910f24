/**
 * Runs Puppet again on nodes whose inputs have changed. An input is a key, key pattern or PuppetDB query that the last Puppet run read.
 *
 * The job mirrors the relevant futures in a `RerunSite`, asks the pure `decideReruns` for the next write, and makes that write with the
 * permissions of the user who wrote the rerun settings.
 */
import type { Change, Future, Operation } from '../../../protocol/index.ts';
import { parsePlanKey, rerunSettingsKey } from '../../../protocol/keys/index.ts';
import type { Scope } from '../../../protocol/scopes/index.ts';
import {
  decideReruns,
  decideWaits,
  inputCoverOf,
  planHoldsSinceMs,
  planRunChangePatterns,
  planRunIndexPatterns,
  planRunPatterns,
  RerunSite,
  rerunSitePatterns,
} from '../../reruns/index.ts';
import type { Input, PresentInput, RerunStatus, WaitsDecision } from '../../reruns/index.ts';
import { all, Signal, sleep } from '../runtime/coroutines.ts';
import type { Coroutine } from '../runtime/driver.ts';
import { futureAfter, type Job, type JobContext } from '../runtime/job.ts';
import { actorOf, rightsOf } from '../runtime/rights.ts';
import { summaryOf, type ReportSummary } from './summary.ts';

/** To leave most of the thread's time to other jobs, the interval between decisions is a multiple of the time that the last one took. */
const intervalPerDecisionTime = 4;
const intervalMsMin = 20;
/** The longest time between decisions. Some causes produce no change event: cluster time can jump, and old states expire. */
const idleMsMax = 60_000;
const failedWritePauseMs = { conflict: 100, transient: 500, refused: 30_000 };
const listingsAtOnce = 64;
/** The reasons for withholding a rerun that are logged. */
const loggedCodes: ReadonlySet<RerunStatus['code']> = new Set([
  'loop',
  'bad_change',
  'mass_loss',
  'producer_failed',
  'trial',
  'inactive',
  'report',
]);

const recordPatterns = [...rerunSitePatterns, ...planRunChangePatterns];

export class RerunsJob implements Job {
  /** `#subscribeToNewInputs` adds the keys that nodes use. */
  readonly patterns = recordPatterns;
  /** The subscription omits the initial state, which would be the whole store. `#load` lists what is needed. */
  readonly resubscribes = true;
  readonly #context: JobContext;
  readonly #mirror = new RerunSite();
  readonly #wakeUp = new Signal();
  /** The changes that arrive while `#load` lists the store, by key. Undefined afterwards. */
  #backlog: Map<string, Change> | undefined = new Map();
  #inputCover = inputCoverOf([]);
  #subscription: 'starting' | 'live' | 'catching_up' = 'starting';
  #subscriptionRevision = 0;
  #isWaitingForRevision = false;
  /** The mirror has changes that the last decision did not take into account. */
  #needsDecision = false;
  #settingsFuture: Future | undefined;
  /** Cluster time minus monotonic time. */
  #clockOffsetMs = 0;
  #loggedCodeByNode: ReadonlyMap<string, RerunStatus['code']> = new Map();

  readonly #reportSummary: ReportSummary;
  /** The store also refuses a revoked writer, whom the policies still allow. */
  #wasLastWriteRefused = false;

  constructor(context: JobContext, reportSummary: ReportSummary) {
    this.#reportSummary = reportSummary;
    this.#context = context;
  }

  changed(changes: readonly Change[], caughtUp: boolean, revision: number): void {
    this.#subscriptionRevision = revision;
    for (const change of changes)
      if (this.#backlog === undefined) this.#apply(change);
      else this.#backlog.set(change.key, change);
    const isFirstPush = caughtUp && this.#subscription === 'starting';
    if (caughtUp) this.#subscription = 'live';
    if (isFirstPush) this.#context.driver.spawn(this.#decideForever());
    if (caughtUp || this.#needsDecision || this.#isWaitingForRevision) this.#wakeUp.notify();
  }

  #apply(change: Change): void {
    if (change.key === rerunSettingsKey) this.#settingsFuture = futureAfter(change);
    const nowMs = Math.round(this.#context.monotonicMs() + this.#clockOffsetMs);
    if (this.#mirror.apply(change, nowMs)) this.#needsDecision = true;
  }

  *#decideForever(): Coroutine {
    const { store, monotonicMs } = this.#context;
    yield* this.#load();
    for (;;) {
      yield* this.#listNewInputs();
      const nowMs = yield* store.clusterTimeMs();
      const startMs = monotonicMs();
      this.#clockOffsetMs = nowMs - startMs;
      // This decision covers all changes so far, except inputs that were added since `#listNewInputs`.
      this.#needsDecision = this.#mirror.inputs.awaitingListing.size > 0;
      const decision = decideReruns(this.#mirror, (run) => this.#readPermissionOf(run), nowMs);
      const { operations, wakeAtMs, statuses } = decision;
      this.#logNewStatuses(statuses);
      this.#reportSummary(summaryOf(this.#mirror, decision, this.#writerScope(), nowMs));
      const { updates, requests } = decideWaits(this.#mirror, statuses, nowMs);
      const decisionTimeMs = monotonicMs() - startMs;
      const earliestNextMs = startMs + Math.max(intervalMsMin, intervalPerDecisionTime * decisionTimeMs);
      const writes = [operations, requests].filter(({ length }) => length > 0);
      yield* this.#updateWaits(updates);
      for (const write of writes) yield* this.#write(write);
      if (writes.length === 0 && !this.#needsDecision)
        yield* this.#wakeUp.wait(Math.min(wakeAtMs - nowMs, idleMsMax));
      yield* sleep(Math.max(0, Math.ceil(earliestNextMs - monotonicMs())));
    }
  }

  *#load(): Coroutine {
    const { store } = this.#context;
    let revision = 0;
    const apply = (future: Future): void => {
      revision = Math.max(revision, future.revision);
      this.#apply({ kind: 'future', key: future.key, revision: future.revision, future });
    };
    yield* store.scan(rerunSitePatterns, { values: true }, apply);
    const planRuns = yield* store.collect(planRunIndexPatterns, { values: false });
    const patterns = planRunPatterns([...planRuns.values()], planHoldsSinceMs(this.#mirror));
    yield* store.scan(patterns, { values: true }, apply);
    // Once the subscription has passed the listing, the backlog has the latest state of each key that changed meanwhile.
    yield* this.#untilRevision(revision);
    for (const change of this.#backlog?.values() ?? []) this.#apply(change);
    this.#backlog = undefined;
  }

  /** Waits until the subscription has reported all changes up to this revision. */
  *#untilRevision(revision: number): Coroutine {
    this.#isWaitingForRevision = true;
    yield* this.#wakeUp.until(() => this.#subscriptionRevision >= revision);
    this.#isWaitingForRevision = false;
  }

  /** Returns the inputs that no node had before, once their changes arrive. Inputs that are no longer used are dropped then. */
  *#subscribeToNewInputs(): Coroutine<readonly PresentInput[]> {
    const { inputs } = this.#mirror;
    const newInputs = [...inputs.awaitingListing];
    if (newInputs.every(({ name }) => this.#inputCover.includes(name))) return newInputs;
    this.#inputCover = inputCoverOf(inputs.storeInputs);
    this.#subscription = 'catching_up';
    yield* this.#context.store.resubscribe(
      [...recordPatterns, ...this.#inputCover.patterns],
      this.#subscriptionRevision,
    );
    yield* this.#wakeUp.until(() => this.#subscription === 'live');
    return newInputs;
  }

  /** Reads the current futures of the inputs that no node had before. Several workers share one iterator. */
  *#listNewInputs(): Coroutine {
    const { store } = this.#context;
    const { inputs } = this.#mirror;
    const newInputs = yield* this.#subscribeToNewInputs();
    const unlistedInputs = newInputs.values();
    function* listQueuedInputs(): Coroutine {
      for (const input of unlistedInputs) {
        const futures = yield* store.collect([input.name], { values: false });
        inputs.applyListing(input, [...futures.values()]);
      }
    }
    const workerCount = Math.min(listingsAtOnce, newInputs.length);
    yield* all(Array.from({ length: workerCount }, listQueuedInputs));
  }

  /** Writes with the permissions of each wait's run. If those are lost, the run cannot continue anyway. */
  *#updateWaits(updates: WaitsDecision['updates']): Coroutine {
    for (const { run, operation } of updates) {
      const outcome = yield* this.#context.store.write(actorOf(run), [operation]);
      if (outcome.kind === 'refused') continue;
      if (outcome.kind === 'written') yield* this.#untilRevision(outcome.result.revision);
      else yield* sleep(failedWritePauseMs[outcome.kind]);
      this.#needsDecision = true;
    }
  }

  *#write(operations: readonly Operation[]): Coroutine {
    const { store, logger } = this.#context;
    const settings = this.#settingsFuture;
    // Reruns were just turned off, and this job is about to be stopped.
    if (settings === undefined || this.#mirror.settings.mode === 'off') return yield* this.#wakeUp.wait();
    const { producer, author } = settings;
    // A run has its author's permissions, so a write that starts one is recorded under the name of the settings' writer.
    const startsRun = operations.some(({ key }) => parsePlanKey(key) !== undefined);
    const recordedWriter = startsRun ? { producer, author } : undefined;
    const outcome = yield* store.write(actorOf(settings), operations, recordedWriter);
    if (outcome.kind !== 'transient') this.#wasLastWriteRefused = outcome.kind === 'refused';
    // Wait until the mirror includes this write, or the next decision would repeat it.
    if (outcome.kind === 'written') return yield* this.#untilRevision(outcome.result.revision);
    if (outcome.kind === 'refused')
      logger.warn(
        {},
        `reruns have stopped, because they use the permissions of the writer of ${rerunSettingsKey}: ${outcome.failure.message}`,
      );
    return yield* sleep(failedWritePauseMs[outcome.kind]);
  }

  #writerScope(): Scope | undefined {
    const settings = this.#settingsFuture;
    if (settings === undefined || this.#wasLastWriteRefused) return undefined;
    return rightsOf(this.#context.policies(), actorOf(settings))?.scope;
  }

  /** Returns a test for whether the client that reported this Puppet run may read an input. */
  #readPermissionOf(run: Pick<Future, 'author' | 'producer'>): (input: Input) => boolean {
    const scope = rightsOf(this.#context.policies(), actorOf(run))?.scope;
    return ({ name }) =>
      (['get', 'await', 'list'] as const).some((verb) => scope?.allowsPattern(verb, name) === true);
  }

  #logNewStatuses(statuses: ReadonlyMap<{ readonly name: string }, RerunStatus>): void {
    const logged = new Map<string, RerunStatus['code']>();
    for (const [{ name: node }, { code, detail, need }] of statuses) {
      if (!loggedCodes.has(code)) continue;
      logged.set(node, code);
      if (this.#loggedCodeByNode.get(node) === code) continue;
      const level = code === 'report' ? 'info' : 'warn';
      this.#context.logger[level]({ node, reason: need?.reason }, `a node is not rerun: ${detail}`);
    }
    this.#loggedCodeByNode = logged;
  }
}
