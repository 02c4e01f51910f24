/**
 * Decides which Puppet runs started after an order. All results are times on PuppetDB's clock.
 *
 * A report alone cannot decide this, because it may arrive late, and its `startedAtMs` is on the node's clock, which may be wrong. Better
 * evidence is what the Puppet server submits to PuppetDB during a run:
 *
 *   1. The agent requests a catalog, and the server submits the node's facts (`factsAtMs`).
 *   2. The server compiles the catalog and submits it. The agent has waited for `retrievalMs`.
 *   3. The agent applies the catalog, for `applicationMs`.
 *   4. The server submits the report, which has the same `transaction` id as the catalog. The whole run took `durationMs`.
 *
 * PuppetDB keeps only a node's latest facts and catalog, if any. All other runs must be dated by the node's clock.
 */
import type { Compilation, Report, Submission } from './answers.ts';

/** What PuppetDB has about one node. */
export interface NodeEvidence extends Compilation {
  /** In any order. Reports from before the order serve to measure clocks. */
  readonly reports: readonly Report[];
}

interface RunTiming {
  /** The runs that requested their catalogs after the order, earliest first. */
  readonly startedAfterOrder: readonly Report[];
  /** The runs for which the evidence does not show whether they did. */
  readonly withUnknownStart: readonly Report[];
}

/** How far a node's clock may drift between two runs. */
const driftMs = 5_000;

export const runTiming = (evidence: NodeEvidence, orderedAtMs: number): RunTiming => {
  const after: { readonly report: Report; readonly atMs: number }[] = [];
  const unknown: Report[] = [];
  for (const report of evidence.reports) {
    if (latestPossibleStart(report, evidence) <= orderedAtMs) continue;
    const atMs =
      earliestCatalogRequest(report, evidence) ?? startFromNodeClock(report, evidence, orderedAtMs);
    if (atMs === undefined) unknown.push(report);
    else if (atMs > orderedAtMs) after.push({ report, atMs });
  }
  return {
    startedAfterOrder: after.toSorted((a, b) => a.atMs - b.atMs).map(({ report }) => report),
    withUnknownStart: unknown,
  };
};

/**
 * When a report or a catalog was submitted. Its `producedAtMs` is on the clock of the Puppet server that sent it (`producer`), and its
 * `receivedAtMs` on PuppetDB's. The smallest lag among that server's submissions is taken as the offset between the two clocks.
 */
const submittedAt = (submission: Submission, { reports, catalog }: NodeEvidence): number => {
  const submissions: readonly Submission[] = catalog === undefined ? reports : [...reports, catalog];
  const lagsMs = submissions
    .filter(({ producer }) => producer === submission.producer)
    .map(({ receivedAtMs, producedAtMs }) => receivedAtMs - producedAtMs);
  return submission.producedAtMs + Math.min(...lagsMs);
};

/** The run had finished when its report was submitted, so it cannot have started later than this. */
const latestPossibleStart = (report: Report, evidence: NodeEvidence): number =>
  submittedAt(report, evidence) - report.durationMs;

/** The earliest time at which the run can have requested its catalog. Undefined unless PuppetDB has that run's catalog. */
const earliestCatalogRequest = (report: Report, evidence: NodeEvidence): number | undefined => {
  const { catalog, factsAtMs } = evidence;
  if (catalog === undefined || catalog.transaction !== report.transaction) return undefined;
  const compiledAtMs = submittedAt(catalog, evidence);
  const requestedAtMs = compiledAtMs - (report.retrievalMs ?? report.durationMs);
  // Facts from after the compilation are not those of this request: they come from the next run, or from `resubmit_facts`.
  if (factsAtMs === undefined || factsAtMs > compiledAtMs) return requestedAtMs;
  return Math.max(factsAtMs, requestedAtMs);
};

/**
 * Estimates the start of a run whose catalog PuppetDB lacks, because it did not compile or a later one replaced it. Undefined if the
 * evidence is inconclusive.
 */
const startFromNodeClock = (
  report: Report,
  evidence: NodeEvidence,
  orderedAtMs: number,
): number | undefined => {
  const gotFreshCatalog = report.status !== 'failed' && report.cachedCatalogStatus === 'not_used';
  const lastRequestMs = lastCatalogRequest(evidence);
  // The run got a fresh catalog, yet PuppetDB has seen no request for one since the order. So the report may just be late.
  if (gotFreshCatalog && lastRequestMs !== undefined && lastRequestMs <= orderedAtMs) return undefined;
  if (evidence.catalog !== undefined)
    return startFromReferenceRun(report, evidence.catalog, evidence, orderedAtMs);
  const startMs = report.startedAtMs - nodeClockLeadMs(evidence);
  // A start before the order proves nothing, because the node's clock may be behind.
  return startMs > orderedAtMs ? startMs : undefined;
};

/** The latest sign that the node requested a catalog: its facts, or the catalog itself. Undefined if PuppetDB has neither. */
const lastCatalogRequest = (evidence: NodeEvidence): number | undefined => {
  const { catalog, factsAtMs } = evidence;
  if (catalog === undefined) return factsAtMs;
  const compiledAtMs = submittedAt(catalog, evidence);
  return factsAtMs === undefined ? compiledAtMs : Math.max(compiledAtMs, factsAtMs);
};

/**
 * How far the node's clock is provably ahead: a report then claims a later start than is possible. A clock that is behind looks like a
 * delayed report, and results in 0.
 */
const nodeClockLeadMs = (evidence: NodeEvidence): number => {
  const leadsMs = evidence.reports.map(
    (report) => report.startedAtMs - latestPossibleStart(report, evidence),
  );
  return Math.max(0, ...leadsMs);
};

/**
 * Dates a run relative to a reference: the run that got the latest catalog, which is dated by its compilation. The node's clock then
 * only measures the time between the two starts. Undefined if the evidence is inconclusive.
 */
const startFromReferenceRun = (
  report: Report,
  catalog: Submission,
  evidence: NodeEvidence,
  orderedAtMs: number,
): number | undefined => {
  const { reports, factsAtMs } = evidence;
  const reference = reports.find(({ transaction }) => transaction === catalog.transaction);
  // The reference run's report has not arrived yet.
  if (reference === undefined) return undefined;
  const compiledAtMs = submittedAt(catalog, evidence);
  const startToCatalogMs = reference.durationMs - (reference.applicationMs ?? 0);
  const referenceStartMs = compiledAtMs - startToCatalogMs;
  const startMs = referenceStartMs + report.startedAtMs - reference.startedAtMs;

  // The node's clock may have been set between the two runs, so discard an estimate that other evidence contradicts.
  const isImpossiblyLate = startMs > latestPossibleStart(report, evidence) + driftMs;
  if (isImpossiblyLate) return undefined;
  // Facts that are newer than the order and the catalog show that some run requested a catalog after the order. It may be this run.
  const hasNewerFacts = factsAtMs !== undefined && factsAtMs > Math.max(orderedAtMs, compiledAtMs);
  if (hasNewerFacts && startMs <= orderedAtMs) return undefined;
  return startMs;
};
