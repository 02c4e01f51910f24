/** The state of reruns in a few figures, for the server's metrics. */
import { orderKey, planRunKey, rerunFenceKey } from '../../../protocol/keys/index.ts';
import type { Scope } from '../../../protocol/scopes/index.ts';
import { autoRerunPlanName } from '../../plans/model/index.ts';
import type { RerunDecision, RerunSite } from '../../reruns/index.ts';

export interface RerunSummary extends Pick<RerunDecision, 'counts' | 'oldestOutdatedSinceMs'> {
  /** The cluster time of the summary. */
  readonly atMs: number;
  /** Undefined if no node has asked PuppetDB anything. */
  readonly isPuppetDbUp: boolean | undefined;
  /** Whether the writer of the settings may do what reruns need. */
  readonly isPermitted: boolean;
}

/** Gets each new summary, and undefined when reruns are turned off. */
export type ReportSummary = (summary: RerunSummary | undefined) => void;

/** Stands for the id of a rerun that has yet to start. */
const anyRun = 'run';

/** Whether reruns may keep their records, and order the nodes that need a rerun. This shows a lost permission before any write is refused. */
const mayRerun = (scope: Scope | undefined, { statuses }: RerunDecision): boolean => {
  const keys = [rerunFenceKey, planRunKey(autoRerunPlanName, anyRun)];
  for (const [{ name }, { need }] of statuses)
    if (need !== undefined) keys.push(orderKey(name, anyRun, `${autoRerunPlanName}.1`));
  return keys.every((key) => scope?.allows('resolve', key) === true);
};

/** `scope` is what the writer of the settings may do, and undefined if the store has refused its last write. */
export const summaryOf = (
  site: RerunSite,
  decision: RerunDecision,
  scope: Scope | undefined,
  atMs: number,
): RerunSummary => ({
  atMs,
  counts: decision.counts,
  oldestOutdatedSinceMs: decision.oldestOutdatedSinceMs,
  isPuppetDbUp: site.questions.size === 0 ? undefined : site.puppetDbProblem === undefined,
  isPermitted: mayRerun(scope, decision),
});
