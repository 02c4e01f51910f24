/** Determines the outcome of a Puppet run from its report, exit code and output. */
import type { OrderResult } from '../../orchestration/plans/model/index.ts';
import { errorOutcome, puppetErrorsIn, reportOutcome, shortCause } from '../../orchestration/work/index.ts';
import { puppetBusyCause } from './catalog-lock.ts';
import { readReport } from './puppet-report.ts';
import type { PuppetRun } from './task.ts';

export type CommandOutcome = Pick<OrderResult, 'outcome' | 'cause'>;

export interface FinishedPuppetRun {
  /** How the run was ordered. `exitCodeTells` is false if Puppet exits with 0 whatever happens, as `apply --catalog` does. */
  readonly ordered: Pick<PuppetRun, 'exitCodeTells' | 'noop' | 'tags' | 'environment' | 'isFromServer'>;
  /** Null if a signal killed Puppet. */
  readonly exitCode: number | null;
  /** The report as YAML. Undefined if Puppet exited before it requested a catalog. */
  readonly report: string | undefined;
  readonly output: string;
}

/** The exit codes of a completed run: no changes, changes, failures, or both. */
const completedExitCodes: ReadonlySet<number | null> = new Set([0, 2, 4, 6]);

export const puppetOutcome = (finishedRun: FinishedPuppetRun): CommandOutcome => {
  const { ordered, exitCode, output } = finishedRun;
  const hasExitedEarly = ordered.exitCodeTells && !completedExitCodes.has(exitCode);
  if (hasExitedEarly) {
    const cause = skipReason(output);
    if (cause !== undefined) return { outcome: 'skipped', cause };
  }
  const report = finishedRun.report === undefined ? undefined : readReport(finishedRun.report);
  if (report === undefined) return withoutReport(finishedRun);
  const status = hasExitedEarly ? 'failed' : report.status;
  return reportOutcome({ ...report, status, errors: puppetErrorsIn(output) }, ordered);
};

/** Why the agent did not start its run: it is disabled, or another run holds the lock. Undefined if the output shows neither. */
const skipReason = (output: string): string | undefined => {
  const message = /administratively disabled \(Reason: '([^]*?)'\);$/m.exec(output)?.[1];
  if (message !== undefined) return disabled(message);
  const hasWaitedForLock = output.includes('Another puppet instance is already running');
  const hasStartedRun = output.includes('Using environment');
  return hasWaitedForLock && !hasStartedRun ? puppetBusyCause : undefined;
};

/** The cause for a node on which `puppet agent --disable MESSAGE` was run. */
export const disabled = (message: string): string =>
  `Puppet is disabled on this node: ${shortCause(message)}`;

const withoutReport = ({
  exitCode,
  output,
  ordered: { exitCodeTells, noop },
}: FinishedPuppetRun): CommandOutcome => {
  // With noop, these exit codes say nothing about what would change.
  if (exitCodeTells && !noop && exitCode === 0) return { outcome: 'unchanged' };
  if (exitCodeTells && !noop && exitCode === 2) return { outcome: 'changed' };
  const how = exitCode === null ? 'was killed' : `exited with code ${exitCode}`;
  return errorOutcome(puppetErrorsIn(output), `Puppet ${how} and wrote no report`);
};
