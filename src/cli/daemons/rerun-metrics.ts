/** The leader's metrics about reruns, from the summary that its orchestrator sends after each decision. */
import type { RerunSummary } from '../../orchestration/orchestrator/index.ts';
import type { RunningMember } from '../../store/index.ts';

const statuses = ['current', 'waiting', 'running', 'held'] as const;

const nodesByStatus = ({ counts }: RerunSummary): ReadonlyMap<string, number> => {
  const nodes = new Map<string, number>(statuses.map((status) => [status, 0]));
  for (const { status, count } of counts) nodes.set(status, (nodes.get(status) ?? 0) + count);
  return nodes;
};

const heldNodesByCode = ({ counts }: RerunSummary): ReadonlyMap<string, number> =>
  new Map(counts.filter(({ status }) => status === 'held').map(({ code, count }) => [code, count]));

/** Returns the function that takes a new summary. After undefined, the metrics are omitted. */
export const addRerunMetrics = (
  member: Pick<RunningMember, 'addGauge'>,
): ((summary: RerunSummary | undefined) => void) => {
  let summary: RerunSummary | undefined;
  let receivedAtMs = 0;
  member.addGauge({
    name: 'rerun_nodes',
    label: 'status',
    help: 'Nodes by their rerun status: current, waiting, running or held',
    read: () => summary && nodesByStatus(summary),
  });
  member.addGauge({
    name: 'rerun_held_nodes',
    label: 'code',
    help: 'Held nodes by the code of their hold',
    read: () => summary && heldNodesByCode(summary),
  });
  member.addGauge({
    name: 'rerun_outdated_seconds',
    help: 'The age of the oldest change that a node has not applied, or 0',
    read: () => {
      if (summary === undefined) return undefined;
      const nowMs = summary.atMs + performance.now() - receivedAtMs;
      return Math.max(0, nowMs - (summary.oldestOutdatedSinceMs ?? nowMs)) / 1000;
    },
  });
  member.addGauge({
    name: 'rerun_puppetdb_up',
    help: 'Whether the PuppetDB service is running and reaches PuppetDB; omitted if no node uses PuppetDB',
    read: () => (summary?.isPuppetDbUp === undefined ? undefined : Number(summary.isPuppetDbUp)),
  });
  member.addGauge({
    name: 'rerun_permitted',
    help: 'Whether the writer of the rerun settings has the permissions that reruns need',
    read: () => summary && Number(summary.isPermitted),
  });
  return (next) => {
    summary = next;
    receivedAtMs = performance.now();
  };
};
