/**
 * The leader's metrics about nodes, plans, schedules, turns and waits. A scrape reports the last survey, and starts the next one if it
 * is due.
 *
 * A survey is one pass over the store that counts problems (`survey.ts`).
 */
import { recordTreePatterns } from '../../../protocol/keys/index.ts';
import type { RunningMember } from '../../../store/index.ts';
import type { JobThreads } from './job-threads.ts';
import type { InProcessClient } from './port-client.ts';
import type { Survey } from './survey.ts';

type Member = Pick<RunningMember, 'status' | 'addCounter' | 'addGauge'>;
type Jobs = Pick<JobThreads, 'read' | 'run' | 'stopping'>;

interface SurveyLogger {
  warn(fields: object, message: string): void;
}

interface SurveyResult {
  readonly survey: Survey;
  /** The Raft term in which the survey started. Its figures are reported only during that term. */
  readonly term: number;
  readonly atMs: number;
}

type Attempt =
  | { readonly kind: 'none' }
  | { readonly kind: 'running' }
  | { readonly kind: 'finished'; readonly term: number; readonly endMs: number; readonly durationMs: number };

const pauseMsMin = 30_000;
/** A pause is at least this many times as long as the survey before it, which limits the cost to a twentieth of a core. */
const pauseFactor = 19;
const timeoutMs = 60_000;

const emptySurvey: Survey = {
  nodes: 0,
  offlineNodes: 0,
  failedNodes: 0,
  failedPlans: new Map(),
  failedSchedules: new Map(),
  heldTurns: new Map(),
  stuckWaits: 0,
  longestStuckSeconds: 0,
};

const plainGauges = [
  { field: 'nodes', name: 'nodes', help: 'Nodes known to the cluster' },
  { field: 'offlineNodes', name: 'offline_nodes', help: 'Nodes that are offline' },
  { field: 'failedNodes', name: 'failed_nodes', help: 'Nodes whose last finished run failed' },
  { field: 'stuckWaits', name: 'stuck_waits', help: 'Waits for values that no producer is working on' },
  {
    field: 'longestStuckSeconds',
    name: 'stuck_wait_seconds',
    help: 'How long the oldest stuck wait has been stuck',
  },
] as const;

const labelledGauges = [
  {
    field: 'failedPlans',
    name: 'plan_failed_timestamp_seconds',
    label: 'plan',
    help: "When each plan's last finished run failed or timed out, as Unix time",
  },
  {
    field: 'failedSchedules',
    name: 'schedule_failed_timestamp_seconds',
    label: 'schedule',
    help: "When each unpaused schedule's last run failed or could not start, as Unix time",
  },
  {
    field: 'heldTurns',
    name: 'turn_held_seconds',
    label: 'turn',
    help: 'How long each turn has been held by its earliest holder',
  },
] as const;

/** Whether the store has nothing to survey, in which case no thread is started. */
const isEmpty = async (client: InProcessClient): Promise<boolean> => {
  for (const pattern of recordTreePatterns) {
    const { futures, next } = await client.list(pattern, { limit: 1 });
    if (futures.length > 0 || next !== undefined) return false;
  }
  const { awaits, next } = await client.waits('**', { limit: 1 });
  return awaits.length === 0 && next === undefined;
};

export const addSurveyMetrics = (member: Member, jobs: Jobs, logger: SurveyLogger): void => {
  const countFailure = member.addCounter('survey_failures_total', 'Failed surveys of nodes, plans and waits');
  let lastResult: SurveyResult | undefined;
  let lastAttempt: Attempt = { kind: 'none' };

  const runSurvey = async (term: number): Promise<void> => {
    const startMs = performance.now();
    const atMs = Date.now();
    lastAttempt = { kind: 'running' };
    try {
      const survey = (await jobs.read(isEmpty)) ? emptySurvey : await jobs.run({ kind: 'survey' }, timeoutMs);
      lastResult = { survey, term, atMs };
    } catch (error) {
      if (jobs.stopping.aborted) return;
      // Old figures would look as if all were well.
      lastResult = undefined;
      countFailure();
      logger.warn({ err: error }, 'the survey for the metrics failed');
    }
    const endMs = performance.now();
    lastAttempt = { kind: 'finished', term, endMs, durationMs: endMs - startMs };
  };

  const isDue = (term: number): boolean => {
    const nowMs = performance.now();
    if (lastAttempt.kind === 'none') return true;
    if (lastAttempt.kind === 'running') return false;
    // A new term gets the minimum pause: it has no figures yet, and the last survey may have been slow only because of the election.
    const pauseMs = lastAttempt.term === term ? pauseFactor * lastAttempt.durationMs : 0;
    return nowMs >= lastAttempt.endMs + Math.max(pauseMsMin, pauseMs);
  };

  /** Starts a survey in the background if one is due, and returns the last result. Only the leader has one. */
  const pollSurvey = (): SurveyResult | undefined => {
    const { role, term } = member.status();
    if (role !== 'leader') return undefined;
    if (isDue(term)) void runSurvey(term);
    return lastResult?.term === term ? lastResult : undefined;
  };

  for (const { field, name, help } of plainGauges)
    member.addGauge({ name, help, read: () => pollSurvey()?.survey[field] });
  for (const { field, name, label, help } of labelledGauges)
    member.addGauge({ name, help, label, read: () => pollSurvey()?.survey[field] });
  member.addGauge({
    name: 'survey_timestamp_seconds',
    help: 'When the leader last surveyed nodes, plans, schedules, turns and waits, as Unix time',
    read: () => {
      const atMs = pollSurvey()?.atMs;
      return atMs === undefined ? undefined : atMs / 1000;
    },
  });
};
