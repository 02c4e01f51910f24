/** The engine's part in a step that waits for reruns: its state, its start and its timeout. */
import type { Outcome, Step } from '../model/index.ts';
import type { RunFacts, StateFacts } from './facts.ts';
import type { RerunWait } from './rerun-wait-record.ts';
import { isBlockedByWindow } from './rules.ts';
import * as words from './words.ts';

/** The next version of a step's record. */
export interface RerunWaitChange {
  readonly step: string;
  readonly wait: Omit<RerunWait, 'runGeneration'>;
}

export interface RerunWaitProgress {
  readonly hasStarted: boolean;
  readonly outcome?: Outcome;
  readonly reason?: string;
  /** The step is waiting for reruns, or is about to. */
  readonly awaitsReruns?: true;
}

/** `blockedBy` says which earlier step it still waits for. */
export const rerunWaitProgress = (
  { run, rerunWaits, window }: StateFacts,
  step: Step,
  blockedBy: string | undefined,
): RerunWaitProgress => {
  const wait = rerunWaits?.get(step.name);
  if (wait?.outcome !== undefined)
    return {
      hasStarted: true,
      outcome: wait.outcome === 'ok' ? 'unchanged' : wait.outcome,
      reason: wait.detail,
    };
  if (wait !== undefined) return { hasStarted: true, awaitsReruns: true, reason: wait.detail };
  if (isBlockedByWindow(step, window))
    return {
      hasStarted: false,
      reason: words.windowClosed,
      ...(window === 'closed' && { outcome: 'skipped' }),
    };
  if (blockedBy !== undefined) return { hasStarted: false, reason: blockedBy };
  if (run.noop || step.noop)
    return { hasStarted: true, outcome: 'unchanged', reason: words.dryRunDoesNotWait };
  return { hasStarted: false, awaitsReruns: true, reason: words.aboutToBegin };
};

/** The waits to start or to time out now, and the time of the next timeout. */
export const rerunWaitChanges = (
  { rerunWaits }: RunFacts,
  steps: readonly (RerunWaitProgress & { readonly step: Step })[],
  nowMs: number,
): { readonly changes: readonly RerunWaitChange[]; readonly wakeAtMs: number } => {
  const changes: RerunWaitChange[] = [];
  let wakeAtMs = Infinity;
  for (const { step, awaitsReruns } of steps) {
    if (awaitsReruns !== true) continue;
    const { name, timeoutMs } = step;
    const wait = rerunWaits?.get(name);
    if (wait === undefined) {
      changes.push({ step: name, wait: { startedAtMs: nowMs, detail: words.waitsForRerunsJob } });
    } else if (nowMs >= wait.startedAtMs + timeoutMs) {
      const detail = words.stillWaitingAfter(timeoutMs, wait.detail);
      changes.push({ step: name, wait: { ...wait, outcome: 'timed_out', detail } });
    } else {
      wakeAtMs = Math.min(wakeAtMs, wait.startedAtMs + timeoutMs);
    }
  }
  return { changes, wakeAtMs };
};
