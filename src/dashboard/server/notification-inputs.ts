/** What a console's notifications need of the dashboard's view of the cluster. */
import type { KnownSchedule } from '../../orchestration/schedules/index.ts';
import type { IncidentRecord } from './history/records.ts';
import { NameUnion } from './incidents/name-union.ts';
import type { Snapshot } from './views/snapshot.ts';

/** A turn that a node still holds although it no longer uses it. */
interface KeptTurn {
  readonly turn: string;
  readonly node: string;
  readonly sinceMs: number;
  /** How many nodes are waiting because of it. */
  readonly waiting: number;
}

export interface NotificationInputs {
  readonly clusterId: string;
  /** Cluster time. */
  readonly nowMs: number;
  /** False while something could not be read. */
  readonly isWhole: boolean;
  /** The recorded occurrences of each incident, by its id. */
  readonly incidents: ReadonlyMap<string, Pick<IncidentRecord, 'times'>>;
  readonly keptTurns: readonly KeptTurn[];
  readonly schedules: readonly KnownSchedule[];
}

/** Searches all symptoms (the problems that make up an incident), because a kept turn can be part of a failed node's incident. */
const keptTurnsIn = (incidents: Snapshot['incidents']): readonly KeptTurn[] => {
  const symptoms = incidents.flatMap((incident) => incident.symptoms);
  const keptTurns: KeptTurn[] = [];
  for (const { subject, sinceMs = 0, blocked } of symptoms) {
    // The subject of a kept turn's symptom is 'turn TURN NODE'.
    const [kind, turn = '', node = ''] = subject.split(' ');
    if (kind !== 'turn') continue;
    const waitingNodes = new NameUnion(blocked);
    keptTurns.push({ turn, node, sinceMs, waiting: waitingNodes.size });
  }
  return keptTurns;
};

export const notificationInputsOf = (
  { facts, incidents }: Snapshot,
  isWhole: boolean,
): NotificationInputs => ({
  clusterId: facts.clusterId,
  nowMs: facts.nowMs,
  isWhole: isWhole && facts.history.isLoaded,
  incidents: facts.history.records,
  keptTurns: keptTurnsIn(incidents),
  schedules: facts.schedules.known,
});
