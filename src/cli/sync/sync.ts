/**
 * When `futurestore sync` writes, and when it runs the command. The two alternate, so the files never change under the command, and changes
 * in the meantime are merged by the mirror.
 *
 * The mirror has no local expiry. Otherwise an outage, which also stops all renewals, would remove every value that has a TTL.
 */
import type { Mirror, MirrorState } from '../../client/index.ts';
import { pause } from '../../lib/waiting/index.ts';
import { FuturestoreError, timerMsMax } from '../../protocol/index.ts';
import type { FuturesClient } from '../command/environment.ts';
import { EndedWith } from '../command/exit-codes.ts';
import type { CommandOutcome } from './change-command.ts';
import { namedValues, UnreadableValueError } from './named-values.ts';
import type { Target } from './target.ts';

export interface SyncJob {
  readonly client: FuturesClient;
  readonly patterns: readonly string[];
  readonly target: Target;
  readonly runCommand: (() => Promise<CommandOutcome>) | undefined;
  readonly report: (text: string) => void;
  readonly interruption: AbortSignal;
}

/** The pause after each update. It limits reloads, and the number of old directories that are kept for readers. */
const restMs = 500;
const retryMsMin = 1_000;
const retryMsMax = 60_000;
/** How often an idle sync removes old directories, and checks its connection. */
const upkeepMs = 5_000;
/** A shorter gap is a failover, and is not reported. */
const outageMs = 5_000;

const openMirror = ({ client, patterns, interruption }: SyncJob): Mirror =>
  client.mirror(patterns, { localExpiry: false, signal: interruption });

/** Aborts when the mirror has a new state, or with an error as the reason when the mirror has ended. */
const nextChange = (mirror: Mirror): AbortSignal => {
  const change = new AbortController();
  const closed = new FuturestoreError('CONNECTION_CLOSED', 'the client was closed: start sync again');
  mirror.next().then(
    ({ done }) => change.abort(done === true ? closed : 'changed'),
    (error: unknown) => change.abort(error),
  );
  return change.signal;
};

const throwIfEnded = (change: AbortSignal): void => {
  if (change.reason instanceof Error) throw change.reason;
};

/** Returns whether the files have changed. */
const update = async (job: SyncJob, { values, position }: MirrorState): Promise<boolean> => {
  const { target, patterns, runCommand } = job;
  const hasChanged = await target.write(namedValues(patterns, values), runCommand !== undefined);
  const keys = values.size === 1 ? '1 key' : `${values.size} keys`;
  if (hasChanged) job.report(`wrote ${keys} to ${target.path}, at revision ${position.revision}`);
  return hasChanged;
};

/** Returns the outcome if the command was due, and has failed. */
const runIfDue = async ({ target, runCommand }: SyncJob): Promise<CommandOutcome | undefined> => {
  if (runCommand === undefined || !target.isCommandDue) return undefined;
  const outcome = await runCommand();
  if (outcome.exit !== 0) return outcome;
  await target.markCommandDone();
  return undefined;
};

const firstState = async (job: SyncJob, timeoutMs: number): Promise<MirrorState> => {
  const mirror = openMirror(job);
  try {
    const change = nextChange(mirror);
    await pause(Math.min(timeoutMs, timerMsMax), change);
    throwIfEnded(change);
    if (mirror.state !== undefined) return mirror.state;
    throw (
      job.client.state.lastError ??
      new FuturestoreError('TIMED_OUT', `the values did not arrive within ${timeoutMs} ms`)
    );
  } finally {
    await mirror.return();
  }
};

export const syncOnce = async (job: SyncJob, timeoutMs: number): Promise<void> => {
  await job.target.removeOldVersions(job.report);
  await update(job, await firstState(job, timeoutMs));
  const failure = await runIfDue(job);
  if (failure === undefined) return;
  job.report(`the command ${failure.text}: the next sync of ${job.target.path} will run it again`);
  throw new EndedWith(failure.exit);
};

/** Returns a function that reports each new problem once, and its end. */
const problemReporter = ({ report }: SyncJob, ended: string): ((problem: string | undefined) => void) => {
  let reported: string | undefined;
  return (problem) => {
    if (problem !== reported) report(problem ?? ended);
    reported = problem;
  };
};

/** Returns a function to call regularly. */
const outageReporter = (job: SyncJob, mirror: Mirror): (() => void) => {
  const report = problemReporter(job, 'the connection is back');
  let downSinceMs: number | undefined;
  let problem: string | undefined;
  return () => {
    if (mirror.state?.isCurrent === true) [downSinceMs, problem] = [undefined, undefined];
    else if (performance.now() - (downSinceMs ??= performance.now()) >= outageMs) {
      const why = job.client.state.lastError?.message ?? 'no server has sent the current values';
      problem ??= `${job.target.path} stays as it is, and may be outdated: ${why}`;
    }
    report(problem);
  };
};

const follow = async (job: SyncJob, mirror: Mirror): Promise<void> => {
  const reportOutage = outageReporter(job, mirror);
  const reportUnreadable = problemReporter(job, 'all values are readable again');
  let change = nextChange(mirror);
  let retryMs = retryMsMin;
  let runAtMs = 0;
  while (!job.interruption.aborted) {
    await job.target.removeOldVersions(job.report);
    throwIfEnded(change);
    const state = change.aborted ? mirror.state : undefined;
    if (state !== undefined) {
      change = nextChange(mirror);
      try {
        // The change may be the fix for a failing command, so it does not wait for the next retry.
        if (await update(job, state)) runAtMs = 0;
        reportUnreadable(undefined);
      } catch (error) {
        if (!(error instanceof UnreadableValueError)) throw error;
        reportUnreadable(error.message);
      }
    }
    if (performance.now() >= runAtMs) {
      const failure = await runIfDue(job);
      if (job.interruption.aborted) return;
      if (failure !== undefined) job.report(`the command ${failure.text}: retrying in ${retryMs / 1000} s`);
      runAtMs = failure === undefined ? Infinity : performance.now() + retryMs;
      retryMs = failure === undefined ? retryMsMin : Math.min(2 * retryMs, retryMsMax);
    }
    reportOutage();
    if (state !== undefined) await pause(restMs, job.interruption);
    await pause(Math.max(1, Math.min(upkeepMs, runAtMs - performance.now())), change);
  }
};

/** Returns when it is interrupted. Throws if the servers refuse the patterns, or the files cannot be written. */
export const syncContinuously = async (job: SyncJob): Promise<void> => {
  const mirror = openMirror(job);
  try {
    await follow(job, mirror);
  } catch (error) {
    if (!job.interruption.aborted) throw error;
  } finally {
    await mirror.return();
  }
};
