/** Extracts from a snapshot what the recorder needs to know. */
import { hasPrivateOutput } from '../../../orchestration/plans/model/index.ts';
import { incidentIdOf, type Incident } from '../incidents/incidents.ts';
import { summarizeIncident } from '../incidents/summary.ts';
import type { Snapshot } from '../views/snapshot.ts';
import type { ObservedIncidents } from './recorder.ts';

/** Only severe incidents are recorded. An incident's first symptom is that of its root cause. */
const isSevere = ({ symptoms }: Incident): boolean => symptoms[0].severity === 'bad';

/** `incidents`: those of the snapshot that are known to be current. */
export const observationOf = (
  snapshot: Snapshot,
  incidents: readonly Incident[],
  isWhole: boolean,
): ObservedIncidents => ({
  isWhole,
  ids: new Set(incidents.map(({ id }) => id)),
  reconnectedIds: reconnectedIds(snapshot),
  privateIds: snapshot.plans.runs
    .filter(({ status, facts: { run } }) => status !== 'ok' && hasPrivateOutput(run.plan))
    .map((run) => incidentIdOf(`run ${run.facts.id}`)),
  present: incidents.filter(isSevere).map((incident) => ({
    ...summarizeIncident(incident),
    nodes: incident.broken.size + incident.blocked.size,
    wasOverAtMs: incident.symptoms[0].wasOverAtMs,
  })),
});

const reconnectedIds = ({ facts, nodes }: Snapshot): ReadonlySet<string> => {
  const ids = new Set<string>();
  for (const [id, byAuthor] of facts.history.notes)
    // A note on an offline node lists that node first.
    for (const { nodes: [node] = [] } of byAuthor.values()) {
      const isConnected = node !== undefined && nodes.byName.get(node)?.connection.kind === 'connected';
      if (isConnected && id === incidentIdOf(`node ${node}`)) ids.add(id);
    }
  return ids;
};
