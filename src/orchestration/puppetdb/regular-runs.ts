/**
 * Tells a node's regular Puppet runs from those that a user started with other options. Reports do not record the options.
 *
 * A node without a relay fulfils an order with its next regular run. A run of the agent's daemon is always regular; any other is compared
 * with the node's earlier reports.
 */
import type { Report } from './answers.ts';

/** A report that may fulfil the order, with what is needed to judge it. */
export interface Candidate {
  readonly report: Report;
  /** The hashes of the reports, among `report` and `history`, whose runs were limited by `--tags`. Empty if `report` skipped nothing. */
  readonly tagged: ReadonlySet<string>;
  /** The node's reports from before the order, newest first. */
  readonly history: readonly Report[];
  /** The environment that the order names. */
  readonly environment: string | undefined;
}

/**
 * The node's normal value of a setting: that of the daemon's latest run. Without a daemon, as under cron, it is the most frequent value,
 * and the oldest wins a tie. Undefined if there is no history.
 */
const usualValue = <T>(history: readonly Report[], valueOf: (report: Report) => T): T | undefined => {
  const daemonRun = history.find(({ isFromDaemon }) => isFromDaemon);
  if (daemonRun !== undefined) return valueOf(daemonRun);
  const values = history.map(valueOf);
  const count = (value: T): number => values.filter((other) => other === value).length;
  return values.toSorted((a, b) => count(a) - count(b)).at(-1);
};

/** Why the run is not regular, as the end of "a Puppet run that …". Undefined if it is regular. */
export const irregularity = ({ report, tagged, history, environment }: Candidate): string | undefined => {
  if (report.isFromDaemon) return undefined;
  const isTagged = ({ hash }: Report): boolean => tagged.has(hash);
  const usuallyHasTags = usualValue(history, isTagged) ?? false;
  if (isTagged(report) && !usuallyHasTags) return 'was limited by tags';
  if (report.isAllSkipped) return 'skipped every resource';
  // The remaining checks need earlier runs to compare with.
  if (history.length === 0) return undefined;
  const isUsuallyNoop = usualValue(history, ({ isNoop }) => isNoop);
  if (report.isNoop && !isUsuallyNoop) return "was set to noop, unlike the node's regular runs";
  const usualEnvironment = usualValue(history, (earlier) => earlier.environment);
  const isExpectedEnvironment = report.environment === usualEnvironment || report.environment === environment;
  if (usualEnvironment !== undefined && !isExpectedEnvironment)
    return `used the environment ${report.environment} instead of the node's usual ${usualEnvironment} (if the node has moved, set the step's environment)`;
  return undefined;
};

/** Whether there is enough evidence that an accepted run used the right environment. */
const isEnvironmentCertain = ({ report, history, environment }: Candidate): boolean => {
  if (environment !== undefined) return true;
  if (report.isFromDaemon || history.some((earlier) => earlier.isFromDaemon)) return true;
  // With nothing to compare, only Puppet's default environment is trusted.
  if (history.length === 0) return report.environment === 'production';
  return history.every((earlier) => earlier.environment === report.environment);
};

/** Warnings for a run that is accepted as regular, about what its report leaves uncertain. */
export const caveats = (candidate: Candidate): readonly string[] => {
  const { skippedCount, resourceCount, environment } = candidate.report;
  const warnings: string[] = [];
  if (skippedCount > 0)
    warnings.push(
      `Puppet skipped ${skippedCount} of ${resourceCount} resources, and the report does not show whether a schedule or tags caused that`,
    );
  if (!isEnvironmentCertain(candidate))
    warnings.push(
      `the Puppet run used the environment ${environment}, and the reports do not show whether that is the node's regular one`,
    );
  return warnings;
};
