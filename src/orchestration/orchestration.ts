/** The public API of the operations module: one object, with defaults, that accepts and returns only stable types. */
import { checkArguments, checkMethods } from '../client/index.ts';
import type { Client } from '../client/index.ts';
import {
  addSchedule,
  answerStep,
  cancelRun,
  checkPlan,
  checkPositive,
  checkReport,
  clusterTime,
  findRun,
  findSchedule,
  listEvents,
  listPlanRuns,
  listPublications,
  listSchedules,
  listTurns,
  loadRun,
  openQuestions,
  OrchestrationError,
  pauseSchedule,
  planTexts,
  previewPublished,
  publishPlans,
  readOutput,
  releaseTurn,
  removeSchedule,
  rerunNodes,
  resumeRun,
  runToAnswer,
  runToCancel,
  runToResume,
  runSchedule,
  runStatus,
  scheduleStatus,
  selectAmongAll,
  selectTargets,
  showPublication,
  startPlan,
  startPublished,
  startRerunWait,
  stepSummary,
  taskResults,
  unlessAborted,
  watchRun,
  withdrawPlan,
} from './operations/index.ts';
import type {
  ApprovalPreview,
  CancelledRun,
  CheckReport,
  CheckRequest,
  EventsPage,
  EventsRequest,
  FetchedResult,
  ListedRun,
  Notice,
  OperationContext,
  PlanSource,
  PublishedPlan,
  PublishOutcome,
  PublishRequest,
  RunAddress,
  RunOutput,
  RunStatus,
  ScheduleRequest,
  ScheduleStatus,
  StartPublishedRequest,
  StartRequest,
  StepSummary,
  TurnEntry,
} from './operations/index.ts';
import { listedSteps, type RunPreview, type Step } from './plans/model/index.ts';
import { constructorSignature, orchestrationSignatures } from './signatures.ts';

export interface OrchestrationOptions {
  /** Where plans come from. Default: there are none. */
  readonly plans?: PlanSource;
  /** For each request to the servers, not for a run. Default: 30 s. */
  readonly timeoutMs?: number;
  /** Gets warnings and progress. Default: warnings go to `process.emitWarning`. */
  readonly onNotice?: (notice: Notice) => void;
}

/**
 * The result of `start`, a run id, or a plan's name for its newest run. For `questions`, a name selects the newest run in progress, if
 * there is one. `approve`, `refuse`, `cancel` and `resume` refuse a name that fits several runs.
 */
export type RunReference = RunAddress | string;

type FindRun = (context: OperationContext, nameOrId: string) => Promise<RunAddress>;

export type StartOptions = Omit<StartRequest, 'plan'>;
export type PublishOptions = Omit<PublishRequest, 'plan' | 'dryRun'>;
export type RequestOptions = Omit<StartPublishedRequest, 'plan'>;
export type CheckOptions = Omit<CheckRequest, 'plan'>;

export interface RerunWaitOptions {
  /** Selectors of the producers. */
  readonly from: string | readonly string[];
  /** Selectors. Default: all nodes that use something from the producers. */
  readonly consumers?: string | readonly string[];
  /** Default: 30 minutes. */
  readonly timeoutMs?: number;
}

export interface CheckResult extends CheckReport {
  readonly steps: readonly StepSummary[];
}

/** Steps that are about to run with the caller's rights, each with the name of the user who has written it. */
export type Preview = readonly (StepSummary & {
  readonly author: string;
  /** Absent if nothing but the steps above decides whether the step runs. */
  readonly conditions?: readonly string[];
})[];

export interface Confirmation {
  /** Called after all checks. If it throws, nothing starts. */
  readonly confirm?: (preview: Preview) => Promise<void> | void;
}

export type TaskResult = { readonly step: string; readonly node: string } & FetchedResult;

const previewOf = (
  steps: readonly (Step & { readonly conditions?: readonly string[] })[],
  author: string,
): Preview =>
  steps.map(({ conditions = [], ...step }) => ({
    ...stepSummary(step),
    author,
    ...(conditions.length > 0 && { conditions }),
  }));

/** Drops all other fields, which are not part of the public API. */
const addressOf = ({ plan, run }: RunAddress): RunAddress => ({ plan, run });

const listOf = (selectors: string | readonly string[]): readonly string[] =>
  typeof selectors === 'string' ? [selectors] : [...selectors];

const invalidRequest = (message: string): Error => new OrchestrationError('invalid_request', message);

const emitWarning = ({ kind, text }: Notice): void => {
  if (kind !== 'progress') process.emitWarning(text, 'FuturestoreWarning');
};

/** Acts with the rights of the client's principal. It holds nothing open: closing the client is enough. */
export class Orchestration {
  readonly #context: OperationContext;

  constructor(client: Client, options: OrchestrationOptions = {}) {
    checkArguments('Orchestration', constructorSignature, [client, options], invalidRequest);
    const { plans = planTexts({}), timeoutMs = 30_000, onNotice = emitWarning } = options;
    checkPositive('timeoutMs', timeoutMs);
    this.#context = { client, source: plans, timeoutMs, now: Date.now, notify: onNotice };
  }

  async #find(run: RunReference, find: FindRun = findRun): Promise<RunAddress> {
    return addressOf(typeof run === 'string' ? await find(this.#context, run) : run);
  }

  /** Compiles the plan for the present nodes, and checks whether it always finishes. Starts nothing. */
  async check(plan: string, options: CheckOptions = {}): Promise<CheckResult> {
    const checked = await checkPlan(this.#context, { ...options, plan });
    return { steps: listedSteps(checked.plan.steps).map(stepSummary), ...checkReport(checked.findings) };
  }

  /** Resolves when the run is stored. It continues without this program, except for steps that upload or download. */
  async start(plan: string, options: StartOptions = {}): Promise<RunAddress> {
    return addressOf(await startPlan(this.#context, { ...options, plan }));
  }

  /** Stores a plan, or the plans of a directory, so that others can start them with the caller's rights. */
  publish(plan: string, options: PublishOptions = {}): Promise<readonly PublishOutcome[]> {
    return publishPlans(this.#context, { ...options, plan });
  }

  /** What `publish` would change. */
  compare(plan: string, options: PublishOptions = {}): Promise<readonly PublishOutcome[]> {
    return publishPlans(this.#context, { ...options, plan, dryRun: true });
  }

  listPublished(): Promise<readonly PublishedPlan[]> {
    return listPublications(this.#context);
  }

  showPublished(plan: string): Promise<PublishedPlan> {
    return showPublication(this.#context, plan);
  }

  /** Removes a published plan. Runs in progress continue, except on nodes that demand signatures. */
  async withdraw(plan: string): Promise<void> {
    await withdrawPlan(this.#context, plan);
  }

  /** The nodes and steps that `startPublished` would use now. Starts nothing. */
  previewPublished(
    plan: string,
    { parameters }: Pick<RequestOptions, 'parameters' | 'noop'> = {},
  ): Promise<RunPreview> {
    return previewPublished(this.#context, { plan, parameters });
  }

  /** Asks the servers to run a published plan. Resolves when they have stored the run. */
  async startPublished(plan: string, options: RequestOptions = {}): Promise<RunAddress> {
    return addressOf(await startPublished(this.#context, { ...options, plan }));
  }

  async status(run: RunReference): Promise<RunStatus> {
    return runStatus(this.#context, await this.#find(run));
  }

  /** Yields the status whenever it changes. The last one has an `outcome`. Stopping early does not cancel the run. */
  async *follow(
    run: RunReference,
    { signal }: { readonly signal?: AbortSignal } = {},
  ): AsyncGenerator<RunStatus, void, undefined> {
    yield* watchRun(this.#context, await unlessAborted(this.#find(run), signal), signal);
  }

  /** Lists the runs of one plan, or of all plans, newest first. */
  list(plan?: string): Promise<readonly ListedRun[]> {
    return listPlanRuns(this.#context, plan);
  }

  /** Who has started, approved, refused or cancelled runs. */
  events(request: EventsRequest = {}): Promise<EventsPage> {
    return listEvents(this.#context, request);
  }

  /** Lists the waiting approval steps that have a rule about who must approve. Each comes with a preview of the whole run. */
  async questions(run: RunReference): Promise<readonly ApprovalPreview[]> {
    const address = await this.#find(run, (context, name) => findRun(context, name, 'running'));
    return openQuestions(this.#context, address);
  }

  /**
   * Approves a step, and returns its name. `step` can be omitted if only one is waiting. `question` is the number of an entry from
   * `questions()`, and ensures that the approval applies to what was reviewed.
   */
  async approve(
    run: RunReference,
    { step, question }: { readonly step?: string; readonly question?: number } = {},
  ): Promise<string> {
    const address = await this.#find(run, (context, name) => runToAnswer(context, name, { step, question }));
    const answer = await answerStep(this.#context, address, { step, question });
    return answer.step;
  }

  /** Refuses an approval, which fails its step. Returns the step's name. */
  async refuse(
    run: RunReference,
    { step, reason = '' }: { readonly step?: string; readonly reason?: string } = {},
  ): Promise<string> {
    const address = await this.#find(run, (context, name) => runToAnswer(context, name, { step }));
    const answer = await answerStep(this.#context, address, { step, refusal: reason });
    return answer.step;
  }

  async cancel(run: RunReference, { reason }: { readonly reason?: string } = {}): Promise<CancelledRun> {
    return cancelRun(this.#context, await this.#find(run, runToCancel), reason);
  }

  /** Starts a new run with the work that did not succeed in this one. */
  async resume(
    run: RunReference,
    {
      windowMs,
      idempotencyKey,
      beside,
      confirm,
    }: Confirmation & Pick<RequestOptions, 'windowMs' | 'idempotencyKey'> & Pick<StartRequest, 'beside'> = {},
  ): Promise<RunAddress> {
    const started = await resumeRun(this.#context, await this.#find(run, runToResume), {
      beside,
      windowMs,
      idempotencyKey,
      confirm: ({ remainingSteps, startedBy }) => confirm?.(previewOf(remainingSteps, startedBy)),
    });
    return addressOf(started);
  }

  /** Starts a run in which each selected node repeats its last step. */
  async rerun(selectors: string | readonly string[], { confirm }: Confirmation = {}): Promise<RunAddress> {
    const targets = await selectTargets(this.#context, { selectors: listOf(selectors) });
    const started = await rerunNodes(this.#context, targets, {
      confirm: (lastSteps) =>
        confirm?.(lastSteps.flatMap(({ step, startedBy }) => previewOf([step], startedBy))),
    });
    return addressOf(started);
  }

  /** Starts a run that succeeds once the consumers have applied the present state of the producers. Use `follow` for its outcome. */
  async startRerunWait({ from, consumers = [], timeoutMs }: RerunWaitOptions): Promise<RunAddress> {
    return addressOf(
      await startRerunWait(this.#context, { from: listOf(from), consumers: listOf(consumers), timeoutMs }),
    );
  }

  /** What the nodes have printed so far. Check `offlineNodes`: their output is missing. */
  async output(
    run: RunReference,
    { nodes = [] }: { readonly nodes?: string | readonly string[] } = {},
  ): Promise<RunOutput> {
    return readOutput(this.#context, await this.#find(run), { nodes: listOf(nodes) });
  }

  /**
   * The results of the run's tasks. Large ones are fetched from their nodes. With `showSensitive`, a result's `_sensitive` field is
   * fetched too, if this client started the run.
   */
  async taskResults(
    run: RunReference,
    options: { readonly showSensitive?: boolean } = {},
  ): Promise<readonly TaskResult[]> {
    const state = await loadRun(this.#context, await this.#find(run));
    const fetched = await taskResults(this.#context, state, options);
    const results: TaskResult[] = [];
    for (const { name: step, targets } of state.view.steps)
      for (const target of targets) {
        // A result that did not have to be fetched is in the store, as the target's `data`.
        const { node, data } = target;
        const fetchedResult = fetched.get(target);
        if (fetchedResult !== undefined) results.push({ step, node, ...fetchedResult });
        else if (data !== undefined) results.push({ step, node, value: data });
      }
    return results;
  }

  /** The nodes that match the selectors, in the selectors' order. Throws if there are none. */
  selectNodes(selectors: string | readonly string[]): Promise<readonly string[]> {
    return selectAmongAll(this.#context, listOf(selectors));
  }

  /** Adds a schedule. The servers start its runs with the caller's rights. */
  async addSchedule(request: ScheduleRequest): Promise<ScheduleStatus> {
    const context = this.#context;
    const nowMs = await clusterTime(context);
    await addSchedule(context, request, nowMs);
    return scheduleStatus(context, await findSchedule(context, request.name), nowMs);
  }

  async listSchedules(): Promise<readonly ScheduleStatus[]> {
    return listSchedules(this.#context, await clusterTime(this.#context));
  }

  pauseSchedule(name: string): Promise<void> {
    return pauseSchedule(this.#context, name, /* isPaused */ true);
  }

  resumeSchedule(name: string): Promise<void> {
    return pauseSchedule(this.#context, name, /* isPaused */ false);
  }

  removeSchedule(name: string): Promise<void> {
    return removeSchedule(this.#context, name);
  }

  /** Starts the schedule's plan now, with the caller's rights. */
  async runSchedule(name: string, { confirm }: Confirmation = {}): Promise<RunAddress> {
    return addressOf(
      await runSchedule(this.#context, name, ({ steps, writtenBy }) =>
        confirm?.(steps.map((step) => ({ ...step, author: writtenBy }))),
      ),
    );
  }

  /** Who has a turn or waits for one. */
  listTurns(turn?: string): Promise<readonly TurnEntry[]> {
    return listTurns(this.#context, turn);
  }

  /** Releases a node's turn. With `force`, it does so even while the node is using the turn. */
  releaseTurn(
    turn: string,
    node: string,
    { reason, force = false }: { readonly reason: string; readonly force?: boolean },
  ): Promise<void> {
    return releaseTurn(this.#context, { turn, node, reason, when: force ? 'always' : 'idle' });
  }
}

checkMethods(Orchestration.prototype, orchestrationSignatures, invalidRequest);
