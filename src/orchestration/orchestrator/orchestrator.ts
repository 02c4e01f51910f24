/**
 * Starts the orchestrator's jobs, and passes the server's events to them.
 *
 * A job is one duty, such as advancing runs or granting turns. Its `JobRunner` gives it a connection to the store, and creates a new
 * instance of the job after an exception.
 */
import { compilePolicies, type PolicyDocument } from '../../protocol/scopes/index.ts';
import { forgetGoneNodes } from './gone-nodes.ts';
import { RequestsJob } from './requests/requests-job.ts';
import { startReruns } from './reruns/reruns-switch.ts';
import type { ReportSummary } from './reruns/summary.ts';
import { defaultRunLimits, type RunLimits } from './run-limits.ts';
import { RunsJob } from './runs/runs-job.ts';
import type { Job, JobContext } from './runtime/job.ts';
import { JobRunner } from './runtime/job-runner.ts';
import { SchedulesJob } from './schedules/schedules-job.ts';
import type { Environment, Logger, ServerEvent, ServerPort } from './server-port.ts';
import { TurnsJob } from './turns/turns-job.ts';
import { DeadlocksJob } from './waits/deadlocks-job.ts';
import { failStalledWaits } from './waits/stalled-waits.ts';

export interface OrchestratorOptions {
  readonly port: Pick<ServerPort, 'submit' | 'notify'>;
  /** Connection numbers from this one on are unused. */
  readonly firstConnection: number;
  /** The current policies. Updates arrive as events. */
  readonly policies: PolicyDocument;
  readonly environment: Environment;
  readonly logger: Logger;
  readonly onRerunSummary?: ReportSummary;
  /** Tests use smaller ones. */
  readonly limits?: Partial<RunLimits>;
}

export interface Orchestrator<Event = ServerEvent> {
  readonly deliver: (events: readonly Event[]) => void;
  readonly stop: () => void;
}

/** Runs an orchestrator in this thread until it is stopped. Call it only on the leader. */
export const startOrchestrator = (options: OrchestratorOptions): Orchestrator => {
  const { port, environment, logger } = options;
  let policies = compilePolicies(options.policies);
  const limits = { ...defaultRunLimits, ...options.limits };
  let lastConnection = options.firstConnection - 1;
  const sharedContext = {
    policies: () => policies,
    monotonicMs: () => environment.monotonicMs(),
    limits,
    logger,
  };
  const startJob = (name: string, create: (context: JobContext) => Job): JobRunner =>
    new JobRunner({
      ...sharedContext,
      name,
      port,
      environment,
      nextConnection: () => (lastConnection += 1),
      create: (driverAndStore) => create({ ...sharedContext, ...driverAndStore }),
    });

  // Other jobs call these two. A restart creates a new instance, so callers read the variable each time.
  let deadlocksJob: DeadlocksJob;
  let runsJob: RunsJob;
  const createDeadlocksJob = (context: JobContext): Job => {
    deadlocksJob = new DeadlocksJob(context);
    return deadlocksJob;
  };
  const createRunsJob = (context: JobContext): Job => {
    const { driver, store } = context;
    // A change in a run can stall a wait: the producer may have finished its planned work without declaring the awaited key.
    const onRunChanged = (): void =>
      driver.spawnUnlessRunning(
        'stalled waits',
        failStalledWaits({ store, deadlocks: () => deadlocksJob, runs: () => runsJob.inProgress() }),
      );
    runsJob = new RunsJob(context, onRunChanged);
    return runsJob;
  };
  // `startJob` creates the first instance at once, so both variables are set before the other jobs start.
  const jobs = [
    startJob('waits', createDeadlocksJob),
    startJob('plans', createRunsJob),
    startJob('schedules', (context) => new SchedulesJob(context)),
    startJob('requests', (context) => new RequestsJob(context)),
    startJob('turns', (context) => new TurnsJob(context, (runId) => runsJob.actorOfRun(runId))),
    startReruns(startJob, options.onRerunSummary ?? (() => undefined)),
    startJob('nodes', (context) => {
      context.driver.spawn(forgetGoneNodes(context));
      return { patterns: [], changed: () => undefined };
    }),
  ];

  return {
    deliver: (events) => {
      for (const event of events)
        if (event.kind === 'access' && event.document !== undefined)
          policies = compilePolicies(event.document);
      for (const job of jobs) job.deliver(events);
    },
    stop: () => {
      for (const job of jobs) job.stop();
    },
  };
};
