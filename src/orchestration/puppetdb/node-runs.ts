/**
 * Gathers PuppetDB's evidence about the Puppet runs from which a node's facts, catalog and latest report come.
 *
 * A run submits its facts, then its catalog unless compiling fails, its facts again with `resubmit_facts`, and then its report. PuppetDB
 * keeps only the latest facts and catalog, and only the facts show a noop run before it ends.
 *
 * The order in which parts were seen is trusted more than their times, since clocks jump.
 */
import { trialFrom, type Trial } from '../reruns/index.ts';
import { timeOf } from './node-listing.ts';
import type { Row } from './question-queries.ts';
import type { RunPart } from './question-scans.ts';

export interface CatalogOrigin {
  /** Identifies the agent's run that has requested it. */
  readonly transaction: string | undefined;
  /** The empty catalog with which a Puppet server names another environment has none. */
  readonly hasVersion: boolean;
}

export interface ReportOrigin {
  readonly transaction: string | undefined;
  readonly receivedMs: number;
}

interface Submission {
  /** Undefined while nothing shows it. */
  readonly isNoop: boolean | undefined;
  readonly environments: readonly string[];
  /** The latest report is from this run or a later one. */
  readonly isReported: boolean;
}

export interface NodeRuns extends Readonly<Record<RunPart, Submission | undefined>> {
  /** Its row in PuppetDB's `nodes`. */
  readonly row: Row;
  /** When its latest run was first noticed, in cluster time. */
  readonly sinceMs: number;
  /** Which part of its latest run has arrived without the other. */
  readonly unpaired: 'facts' | 'catalog' | undefined;
  readonly origin: CatalogOrigin | undefined;
  /** An agent applies the catalog. */
  readonly isForAgent: boolean;
  /** Its facts include `clientnoop`. */
  readonly hasNoopFact: boolean;
}

export interface Observation {
  readonly row: Row;
  readonly nowMs: number;
  /** The fact `clientnoop`, if the facts are new. Undefined if they lack it, or were replaced before they could be read. */
  readonly isNoop: boolean | undefined;
  /** If the catalog is new. */
  readonly catalog: CatalogOrigin | undefined;
  /** If `needsReportOrigin`. */
  readonly report: ReportOrigin | undefined;
}

const versionFields = {
  facts: 'facts_timestamp',
  catalog: 'catalog_timestamp',
  report: 'latest_report_hash',
};

const has = (row: Row, part: RunPart): boolean => (row[versionFields[part]] ?? null) !== null;

export const hasChanged = (before: Row | undefined, row: Row, part: RunPart): boolean =>
  (row[versionFields[part]] ?? null) !== (before?.[versionFields[part]] ?? null);

/** A new report needs no closer look if it follows the facts and the catalog of an ordinary run. */
export const needsReportOrigin = (before: NodeRuns | undefined, row: Row): boolean => {
  if (!has(row, 'report') || !hasChanged(before?.row, row, 'report')) return false;
  const isOrdinary = before?.isForAgent === true && before.unpaired === undefined;
  return !isOrdinary || hasChanged(before.row, row, 'facts') || hasChanged(before.row, row, 'catalog');
};

const environmentsOf = (row: Row, ...parts: readonly RunPart[]): readonly string[] =>
  parts.map((part) => row[`${part}_environment`]).filter((name) => typeof name === 'string');

const receivedMs = (row: Row, part: 'facts' | 'catalog'): number => timeOf(row[versionFields[part]]);

/** When PuppetDB last received facts or a catalog, by its own clock. */
export const lastReceivedMs = ({ row }: NodeRuns): number =>
  Math.max(receivedMs(row, 'facts'), receivedMs(row, 'catalog'));

const unpairedAfter = (before: NodeRuns | undefined, row: Row): NodeRuns['unpaired'] => {
  const [newFacts, newCatalog] = [
    hasChanged(before?.row, row, 'facts'),
    hasChanged(before?.row, row, 'catalog'),
  ];
  const areFactsNewer = receivedMs(row, 'facts') > receivedMs(row, 'catalog');
  if (newFacts && newCatalog) return areFactsNewer ? 'facts' : undefined;
  // PuppetDB stores commands in parallel, so a catalog can overtake its facts.
  if (newFacts) return before?.unpaired === 'catalog' && !areFactsNewer ? undefined : 'facts';
  if (newCatalog) return before?.unpaired === 'facts' ? undefined : 'catalog';
  return before?.unpaired;
};

const isReported = (
  before: NodeRuns | undefined,
  { row, report }: Observation,
  part: 'facts' | 'catalog',
): boolean => {
  const hasNewReport = has(row, 'report') && hasChanged(before?.row, row, 'report');
  if (hasChanged(before?.row, row, part))
    return hasNewReport && (report?.receivedMs ?? 0) >= receivedMs(row, part);
  return hasNewReport || before?.[part]?.isReported === true;
};

/** A catalog that is first seen when its facts have been replaced, by its own run or by the next. */
const overtakenCatalog = (
  before: NodeRuns | undefined,
  observation: Observation,
): Omit<Submission, 'isReported'> => {
  const { row, isNoop } = observation;
  const hasOwnReport =
    isReported(before, observation, 'catalog') && !isReported(before, observation, 'facts');
  const earlierFacts =
    before?.unpaired === 'facts' && before.facts?.isReported === false ? before.facts : undefined;
  // Either set of facts can be that of its run, so they must agree.
  let wasNoop = earlierFacts?.isNoop === isNoop ? isNoop : undefined;
  if (hasOwnReport) wasNoop = row['latest_report_noop'] === true;
  // New facts reactivate a node, and so bring its old catalog back.
  return before === undefined
    ? { isNoop: wasNoop === false ? isNoop : wasNoop, environments: environmentsOf(row, 'catalog', 'facts') }
    : { isNoop: wasNoop, environments: environmentsOf(row, 'catalog') };
};

export const nextNodeRuns = (before: NodeRuns | undefined, observation: Observation): NodeRuns => {
  const { row, nowMs } = observation;
  const [newFacts, newCatalog] = [
    hasChanged(before?.row, row, 'facts'),
    hasChanged(before?.row, row, 'catalog'),
  ];
  const origin = newCatalog ? observation.catalog : before?.origin;
  const isReportNoop = row['latest_report_noop'] === true;
  // The report of the catalog's own run is the best evidence, also for the facts that precede it.
  const isConcluded =
    origin?.transaction !== undefined &&
    origin.transaction === observation.report?.transaction &&
    observation.report.receivedMs >= receivedMs(row, 'facts');
  const unpaired = isConcluded && has(row, 'facts') ? undefined : unpairedAfter(before, row);
  const areFactsReported = isReported(before, observation, 'facts');
  const noopByFacts = newFacts ? observation.isNoop : before?.facts?.isNoop;
  // A site that stores no facts at all shows its noop runs only in their reports.
  const areFactsNoop = has(row, 'facts')
    ? (noopByFacts ?? (areFactsReported ? isReportNoop : undefined))
    : isConcluded && isReportNoop;
  const facts = {
    isNoop: areFactsNoop,
    // A node classifier can overrule the environment that came with the facts.
    environments: environmentsOf(row, unpaired === undefined ? 'catalog' : 'facts'),
    isReported: areFactsReported,
  };
  let catalog: Omit<Submission, 'isReported'> | undefined = before?.catalog;
  if (unpaired !== 'facts')
    catalog = {
      isNoop: isConcluded ? isReportNoop : areFactsNoop,
      environments: environmentsOf(row, 'catalog'),
    };
  else if (newCatalog) catalog = overtakenCatalog(before, observation);
  const isCatalogReported =
    isReported(before, observation, 'catalog') || (unpaired === undefined && facts.isReported);
  // `puppet apply` names no transaction, and `config_version` can print nothing. Such a catalog needs its own facts and a report.
  const isProvenByReport =
    unpaired === undefined &&
    (observation.report?.receivedMs ?? 0) >= receivedMs(row, 'catalog') &&
    row['report_environment'] === row['catalog_environment'] &&
    row['latest_report_status'] !== 'failed' &&
    (row['cached_catalog_status'] ?? 'not_used') === 'not_used';
  const isRequestedByAgent = origin?.transaction !== undefined && origin.hasVersion;
  const report = {
    isNoop: isReportNoop,
    environments: environmentsOf(row, 'report'),
    isReported: true,
  };
  const completesRun = before?.unpaired !== undefined && unpaired === undefined && newFacts !== newCatalog;
  return {
    row,
    unpaired,
    origin,
    isForAgent: isRequestedByAgent || isProvenByReport || (!newCatalog && before?.isForAgent === true),
    hasNoopFact: newFacts ? observation.isNoop !== undefined : before?.hasNoopFact === true,
    sinceMs: before === undefined || ((newFacts || newCatalog) && !completesRun) ? nowMs : before.sinceMs,
    facts: has(row, 'facts') ? facts : undefined,
    catalog:
      has(row, 'catalog') && catalog !== undefined
        ? { ...catalog, isReported: isCatalogReported }
        : undefined,
    report: has(row, 'report') ? report : undefined,
  };
};

/** Whether any of these parts comes from a run that nobody meant for production. */
export const trialOf = (
  runs: NodeRuns,
  parts: readonly RunPart[],
  isUsual: (environment: string) => boolean,
): Trial | undefined => {
  const submissions = parts.flatMap((part) => runs[part] ?? []);
  const noops = new Set(submissions.map(({ isNoop }) => isNoop));
  return trialFrom({
    isForAgent: runs.isForAgent || runs.catalog === undefined || !parts.includes('catalog'),
    isNoop: noops.has(true) || (noops.has(undefined) ? undefined : false),
    isInUsualEnvironment: submissions.every(({ environments }) => environments.every(isUsual)),
  });
};

/** The evidence that no node has, so that the site's configuration must be withholding it. */
export const withheldEvidence = (
  nodes: ReadonlyMap<string, NodeRuns>,
): readonly ('reports' | 'clientnoop')[] => {
  const lacking = new Set(nodes.size === 0 ? [] : (['reports', 'clientnoop'] as const));
  for (const { report, hasNoopFact } of nodes.values()) {
    if (report !== undefined) lacking.delete('reports');
    if (hasNoopFact) lacking.delete('clientnoop');
    if (lacking.size === 0) break;
  }
  return [...lacking];
};

/** Undefined once a real run with these parts has succeeded. */
export const unprovenRunOf = (
  runs: NodeRuns,
  parts: readonly RunPart[],
): 'running' | 'failed' | undefined => {
  const { row, report } = runs;
  if (report === undefined || parts.some((part) => runs[part]?.isReported === false)) return 'running';
  // With `usecacheonfailure`, a run whose compilation has failed can still report success.
  if (row['latest_report_status'] === 'failed' || row['cached_catalog_status'] === 'on_failure')
    return 'failed';
  if (report.isNoop === true) return 'running';
  // A class in noop exports what it has not applied.
  return row['latest_report_noop_pending'] === true ? 'failed' : undefined;
};
