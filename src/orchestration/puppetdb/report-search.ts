/**
 * Finds the report that decides one order, and derives the order's result from it.
 *
 * The order's node has no relay, so its next regular Puppet run counts: the first that started after the order, without one-off options
 * such as tags or noop.
 */
import { formatDuration } from '../../protocol/index.ts';
import type { OrderResult } from '../plans/model/index.ts';
import { reportOutcome, shortCause } from '../work/index.ts';
import type { Compilation, Report } from './answers.ts';
import { ResponseTooLargeError } from './connection.ts';
import type { PuppetDbError } from './connection.ts';
import type { PuppetDb } from './puppet-db.ts';
import { caveats, irregularity } from './regular-runs.ts';
import type { Candidate } from './regular-runs.ts';
import { runTiming } from './run-timing.ts';
import type { AgentRun } from './work.ts';

/**
 * A report's start time comes from the node's clock, which may be wrong. `runTiming` measures the error by comparing the node's latest
 * catalog with the report of the same run. If all later runs failed to compile, that report can be older than all of `reports`.
 *
 * Returns that run's transaction id if its report has to be fetched separately.
 */
const missingCalibrationRun = (
  { catalog }: Compilation,
  reports: readonly Report[],
  orderedAtMs: number,
): string | undefined => {
  if (catalog === undefined || catalog.receivedAtMs > orderedAtMs) return undefined;
  const hasReport = reports.some(({ transaction }) => transaction === catalog.transaction);
  return hasReport ? undefined : catalog.transaction;
};

/** The search for one order. Its state is only a cache, so a new search for the same order reaches the same result. */
export class ReportSearch {
  readonly #puppetDb: PuppetDb;
  readonly #node: string;
  readonly #requestedRun: AgentRun;
  /** The node's last few reports from before the order, fetched once. They show its usual options, and the error of its clock. */
  #reportsBeforeOrder: readonly Report[] | undefined;
  /** Why runs are not regular, by report hash. */
  readonly #irregularities = new Map<string, string>();
  /** A report that was ignored because its run may have started before the order. Only for the timeout's message. */
  #reportWithUnknownStart: Report | undefined;

  constructor(puppetDb: PuppetDb, node: string, run: AgentRun) {
    this.#puppetDb = puppetDb;
    this.#node = node;
    this.#requestedRun = run;
  }

  /**
   * The order's result, or undefined if no report qualifies yet. `compilation` says when PuppetDB received the node's latest facts and
   * catalog. `orderedAtMs` is on PuppetDB's clock.
   */
  async result(
    reportsSinceOrder: readonly Report[],
    compilation: Compilation,
    orderedAtMs: number,
    signal: AbortSignal,
  ): Promise<OrderResult | undefined> {
    if (reportsSinceOrder.length === 0) return undefined;
    this.#reportsBeforeOrder ??= await this.#puppetDb.history(this.#node, orderedAtMs, signal);
    const history = this.#reportsBeforeOrder;
    const reports = [...history, ...reportsSinceOrder];
    const missingRun = missingCalibrationRun(compilation, reports, orderedAtMs);
    if (missingRun !== undefined)
      reports.push(...(await this.#puppetDb.reportsOfRun(this.#node, missingRun, signal)));

    const { startedAfterOrder, withUnknownStart } = runTiming({ ...compilation, reports }, orderedAtMs);
    this.#reportWithUnknownStart = withUnknownStart.at(-1);

    for (const report of startedAfterOrder) {
      if (this.#irregularities.has(report.hash)) continue;
      // Only a run that skipped resources can have been limited by tags. The history shows whether that is usual for this node.
      const reportsToCheckForTags = report.skippedCount > 0 ? [report, ...history] : [];
      const taggedHashes = await this.#puppetDb.reportsLimitedByTags(reportsToCheckForTags, signal);
      const candidate = {
        report,
        tagged: taggedHashes,
        history,
        environment: this.#requestedRun.environment,
      };
      const reason = irregularity(candidate);
      if (reason === undefined) return this.#resultFromReport(candidate, signal);
      this.#irregularities.set(report.hash, reason);
    }
    return undefined;
  }

  /** The result after the order's timeout. `outage` is the error of the last attempt to query PuppetDB. */
  timedOut(outage?: PuppetDbError): OrderResult {
    const cause =
      outage === undefined
        ? this.#missingReportText()
        : `${outage.message}, so it is unknown whether Puppet ran on ${this.#node}`;
    return { outcome: 'timed_out', cause: shortCause(cause), runs: [] };
  }

  #missingReportText(): string {
    const ignored = new Set(this.#irregularities.values());
    if (this.#reportWithUnknownStart !== undefined)
      ignored.add(
        `reported ${this.#reportWithUnknownStart.status}, but may have started before the step (check the node's clock, and that PuppetDB receives its catalogs)`,
      );
    return [
      `${this.#node} runs the Puppet agent on its own schedule, and PuppetDB has no report of a regular Puppet run that started in the last ${formatDuration(this.#requestedRun.timeoutMs)}`,
      ...[...ignored].map((reason) => `ignored a run that ${reason}`),
    ].join('; ');
  }

  async #resultFromReport(candidate: Candidate, signal: AbortSignal): Promise<OrderResult> {
    const { report } = candidate;
    const readProblems = new Set<string>();
    // Other errors are thrown, so that the next poll tries again.
    const skipIfTooLarge = (error: unknown): readonly never[] => {
      if (!(error instanceof ResponseTooLargeError)) throw error;
      readProblems.add(`a part of the report could not be read: ${error.message}`);
      return [];
    };
    const hasUnappliedChanges = report.status === 'failed' || report.hasPendingChanges;
    const events = hasUnappliedChanges
      ? await this.#puppetDb.unappliedEvents(report, signal).catch(skipIfTooLarge)
      : [];
    const { outcome, cause } = reportOutcome(
      {
        ...report,
        // PuppetDB does not store this. The status of an interrupted run is `failed`.
        isInterrupted: false,
        events: (wantedStatus) =>
          events.filter(({ status }) => status === wantedStatus).map(({ message }) => message),
        errors: await this.#puppetDb.errors(report, signal).catch(skipIfTooLarge),
      },
      this.#requestedRun,
    );
    // Caveats are warnings about what the report leaves uncertain. They are shown only if the outcome has no cause of its own.
    const explanations = cause === undefined ? caveats(candidate) : [cause];
    const causes = [...explanations, ...readProblems];
    if (causes.length === 0) return { outcome, runs: [] };
    return { outcome, cause: causes.join('; '), runs: [] };
  }
}
