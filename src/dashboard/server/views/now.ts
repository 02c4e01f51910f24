/**
 * The view of the Incidents page: one incident for each current root cause. `calm` counts what is healthy, and `unseen` warns about data
 * that could not be read.
 */
import { principalDisplayName } from '../../../orchestration/waits/index.ts';
import { noPuppetRun, type NowView, type ViewOf, type RowRange } from '../../models/index.ts';
import { listedIncidents } from '../incidents/offline-groups.ts';
import { nodesFailedInPlans, symptomsOfRun } from '../incidents/plan-symptoms.ts';
import { isReportable } from '../incidents/wait-symptoms.ts';
import { incidentRow, isSnoozed, occurrencesOfLastWeek } from './incidents.ts';
import { shownNodes } from './node-status.ts';
import type { Snapshot } from './snapshot.ts';
import { rowsInRange } from './rows.ts';
import { idOfWait } from './wait-causes.ts';
import { problemOfServer } from '../incidents/server-health.ts';

/** How many resolved incidents are shown. The history page has the rest. */
const pastIncidentsMax = 4;

export const nowView = (snapshot: Snapshot, window: RowRange): ViewOf<'now'> => {
  const { facts, calm } = snapshot;
  const { snoozed = [], unsnoozed = [] } = Object.groupBy(listedIncidents(snapshot), (incident) =>
    isSnoozed(snapshot, incident) ? 'snoozed' : 'unsnoozed',
  );
  const snoozedLast = [...unsnoozed, ...snoozed];
  return {
    kind: 'now',
    incidents: rowsInRange(snoozedLast, window, (incident) => incidentRow(snapshot, incident)),
    snoozed: snoozed.length,
    past: occurrencesOfLastWeek(snapshot)
      .filter(({ untilMs }) => untilMs !== undefined)
      .slice(0, pastIncidentsMax),
    calm,
    unseen: facts.missingDataWarnings,
  };
};

/** The waits that have been stuck for long enough to be part of an incident, and their nodes. */
const blockedByIncidents = (
  waits: Snapshot['waits'],
  nowMs: number,
): { readonly waitIds: ReadonlySet<string>; readonly nodes: ReadonlySet<string> } => {
  const reportableCauses = waits.causes.filter((cause) => isReportable(cause, nowMs));
  // Each cause has groups of waiters, and several causes can share a group.
  const groups = new Set(reportableCauses.flatMap((cause) => cause.waiters));
  const waitIds = new Set<string>();
  const nodes = new Set<string>();
  for (const group of groups)
    for (const waiter of group.list) {
      waitIds.add(idOfWait(waiter));
      nodes.add(principalDisplayName(waiter.principal));
    }
  return { waitIds, nodes };
};

/** Counts the waits, runs, nodes and servers that are not part of any incident. */
export const healthyCounts = ({
  facts,
  waits,
  nodes,
  plans,
}: Omit<Snapshot, 'incidents' | 'calm'>): NowView['calm'] => {
  const allWaitIds = new Set(waits.missing.flatMap((missingKey) => missingKey.waiters.map(idOfWait)));
  const failedNodes = nodesFailedInPlans(plans, facts.nowMs);
  const blocked = blockedByIncidents(waits, facts.nowMs);
  // A node's newest run comes first.
  const nodesRunningPuppet = nodes.sorted.filter(({ runs }) => runs[0]?.isRunning === true);
  const goodNodes = shownNodes({ facts, waits, nodes }).sorted.filter(
    ({ tone, status, connection }) =>
      tone === 'good' || (status === noPuppetRun && connection.kind === 'connected'),
  );
  return {
    waits: [...allWaitIds].filter((id) => !blocked.waitIds.has(id)).length,
    runs: nodesRunningPuppet.filter(({ node }) => !blocked.nodes.has(node)).length,
    plans: plans.runs.filter(
      (run) => ['running', 'waiting'].includes(run.status) && symptomsOfRun(run).length === 0,
    ).length,
    nodes: goodNodes.filter(({ node }) => !failedNodes.has(node)).length,
    servers: facts.status?.members.filter((member) => problemOfServer(member) === undefined).length ?? 0,
  };
};
