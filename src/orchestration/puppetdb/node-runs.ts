/**
 * Works out from which kind of Puppet run a node's facts, catalog and latest report come.
 *
 * A run submits its facts, then its catalog unless compiling fails, and then its report. PuppetDB keeps only the latest facts and catalog,
 * and only the facts show a noop run before it ends. The order in which parts were seen is trusted more than their times, since clocks jump.
 */
import { timeOf } from './node-listing.ts';
import type { Row } from './question-queries.ts';
import type { RunPart } from './question-scans.ts';

interface Submission {
  /** Also true if it cannot be ruled out. */
  readonly isNoop: boolean;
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
}

export interface Observation {
  readonly row: Row;
  readonly nowMs: number;
  /** The fact `clientnoop`, if the facts are new. Undefined if they were replaced before they could be read. */
  readonly isNoop: boolean | undefined;
  /** When PuppetDB received the report, if `needsReportTime`. */
  readonly reportMs: number | undefined;
}

const versionFields = {
  facts: 'facts_timestamp',
  catalog: 'catalog_timestamp',
  report: 'latest_report_hash',
};

const has = (row: Row, part: RunPart): boolean => (row[versionFields[part]] ?? null) !== null;

export const hasChanged = (before: Row | undefined, row: Row, part: RunPart): boolean =>
  (row[versionFields[part]] ?? null) !== (before?.[versionFields[part]] ?? null);

/** If a report is seen together with new facts or a new catalog, only the times show whether it is from their run. */
export const needsReportTime = (before: Row | undefined, row: Row): boolean =>
  has(row, 'report') &&
  hasChanged(before, row, 'report') &&
  (hasChanged(before, row, 'facts') || hasChanged(before, row, 'catalog'));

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
  { row, reportMs = 0 }: Observation,
  part: 'facts' | 'catalog',
): boolean => {
  const hasNewReport = has(row, 'report') && hasChanged(before?.row, row, 'report');
  if (hasChanged(before?.row, row, part)) return hasNewReport && reportMs >= receivedMs(row, part);
  return hasNewReport || before?.[part]?.isReported === true;
};

/** A catalog that is first seen when the next run has already replaced its facts. */
const overtakenCatalog = (
  before: NodeRuns | undefined,
  observation: Observation,
): Omit<Submission, 'isReported'> => {
  const { row, isNoop = true } = observation;
  const hasOwnReport =
    isReported(before, observation, 'catalog') && !isReported(before, observation, 'facts');
  let wasNoop = before?.unpaired === 'facts' ? before.facts?.isNoop !== false : true;
  if (hasOwnReport) wasNoop = row['latest_report_noop'] === true;
  // New facts reactivate a node, and so bring its old catalog back.
  return before === undefined
    ? { isNoop: wasNoop || isNoop, environments: environmentsOf(row, 'catalog', 'facts') }
    : { isNoop: wasNoop, environments: environmentsOf(row, 'catalog') };
};

export const nextNodeRuns = (before: NodeRuns | undefined, observation: Observation): NodeRuns => {
  const { row, nowMs } = observation;
  const [newFacts, newCatalog] = [
    hasChanged(before?.row, row, 'facts'),
    hasChanged(before?.row, row, 'catalog'),
  ];
  const unpaired = unpairedAfter(before, row);
  const areFactsNoop =
    has(row, 'facts') && (newFacts ? (observation.isNoop ?? true) : before?.facts?.isNoop === true);
  const facts = {
    isNoop: areFactsNoop,
    // A node classifier can overrule the environment that came with the facts.
    environments: environmentsOf(row, unpaired === undefined ? 'catalog' : 'facts'),
    isReported: isReported(before, observation, 'facts'),
  };
  let catalog: Omit<Submission, 'isReported'> | undefined = before?.catalog;
  if (unpaired !== 'facts') catalog = { isNoop: areFactsNoop, environments: environmentsOf(row, 'catalog') };
  else if (newCatalog) catalog = overtakenCatalog(before, observation);
  const isCatalogReported =
    isReported(before, observation, 'catalog') || (unpaired === undefined && facts.isReported);
  const report = {
    isNoop: row['latest_report_noop'] === true,
    environments: environmentsOf(row, 'report'),
    isReported: true,
  };
  const completesRun = before?.unpaired !== undefined && unpaired === undefined && newFacts !== newCatalog;
  return {
    row,
    unpaired,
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
): 'noop' | 'environment' | undefined => {
  if (parts.some((part) => runs[part]?.isNoop)) return 'noop';
  return parts.some((part) => runs[part]?.environments.every(isUsual) === false) ? 'environment' : undefined;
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
  return report.isNoop ? 'running' : undefined;
};
