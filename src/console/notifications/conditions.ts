/** Notifications for conditions, which produce no event and must be polled: missed schedules, stuck turns and incidents. */
import type { NotificationInputs } from '../../dashboard/index.ts';
import { dueAt, type KnownSchedule } from '../../orchestration/schedules/index.ts';
import { notificationId, pagePathOf, type Notification } from './notification.ts';

export interface Condition {
  readonly notification: Notification;
  /** When the trouble started. A new destination is not notified of older trouble. */
  readonly sinceMs: number;
}

export interface ObservedConditions {
  readonly conditions: readonly Condition[];
  /** False: a condition may be absent only because the console cannot see it. */
  readonly isWhole: boolean;
}

/** Nothing older is sent, and a delivery is retried for this long. */
export const notificationAgeMsMax = 3 * 24 * 3600 * 1000;
/** How long a stuck turn or an overdue schedule must persist. Both occur briefly in normal operation. */
const debounceMs = 10_000;
/** How long an observation is reused, because finding the incidents of a large site takes time. */
const observeIntervalMs = 5000;
/** After a longer gap between two observations, the debouncing restarts, because a condition may not have held throughout. */
const observationGapMsMax = 6 * observeIntervalMs;
/** How much of a stored reason or headline a notification quotes. */
const quoteLengthMax = 200;

const timeText = (atMs: number): string => new Date(atMs).toISOString();

const missedSchedule = (
  clusterId: string,
  { name, schedule }: KnownSchedule,
  atMs: number,
  reason: string,
): Condition => ({
  sinceMs: atMs,
  notification: {
    id: notificationId('schedule', clusterId, name, atMs),
    type: 'schedule.missed',
    atMs,
    title: `Schedule ${name} was missed`,
    text: `The run of ${schedule.plan} that was due at ${timeText(atMs)} did not start: ${reason}.`,
    path: pagePathOf('plans'),
    data: { schedule: name, plan: schedule.plan, due: timeText(atMs) },
  },
});

/** A start that the servers have skipped, and recorded as such in the schedule's state. */
const recordedMiss = (
  { clusterId, nowMs }: NotificationInputs,
  schedule: KnownSchedule,
): readonly Condition[] => {
  const skippedStart = schedule.state.leftOut;
  if (skippedStart === undefined) return [];
  const { atMs, reason } = skippedStart;
  const isRecent = Math.abs(nowMs - atMs) < notificationAgeMsMax;
  return isRecent ? [missedSchedule(clusterId, schedule, atMs, reason.slice(0, quoteLengthMax))] : [];
};

/** The time of the first start that the servers have not handled, if its deadline has passed. */
const overdueStartMs = ({ schedule, state }: KnownSchedule, nowMs: number): number | undefined => {
  // The servers have handled all starts up to `state.sinceMs`. Seen from that time, the next start is due 'later'.
  const nextStart = dueAt(schedule, state, state.sinceMs);
  if (nextStart.kind !== 'later' || nextStart.atMs > nowMs) return undefined;
  // `dueAt` gives a deadline only for a start that is due 'now', so ask again for the time of that start.
  const dueStart = dueAt(schedule, state, nextStart.atMs);
  if (dueStart.kind !== 'now') return undefined;
  return nowMs >= dueStart.untilMs ? dueStart.atMs : undefined;
};

/** Detects a missed start from the clock, because servers before 0.6 record none if the schedule's author may no longer write. */
const unrecordedMiss = (
  { clusterId, nowMs }: NotificationInputs,
  schedule: KnownSchedule,
): readonly Condition[] => {
  try {
    const atMs = overdueStartMs(schedule, nowMs);
    if (atMs === undefined) return [];
    return [missedSchedule(clusterId, schedule, atMs, 'run futurestore schedule list for the reason')];
  } catch {
    // `dueAt` throws for an invalid calendar. Such a schedule has no start times.
    return [];
  }
};

/** `keptTurns` are those that a node still holds although its work has failed or stopped. */
const stuckTurns = ({ clusterId, keptTurns }: NotificationInputs): readonly Condition[] =>
  keptTurns.map(({ turn, node, sinceMs, waiting }) => ({
    sinceMs,
    notification: {
      id: notificationId('turn', clusterId, turn, node, sinceMs),
      type: 'turn.stuck',
      atMs: sinceMs,
      title: `Turn ${turn} is stuck on ${node}`,
      text: `${node} still holds turn ${turn}, but its work has failed or stopped. Nodes waiting for the turn: ${waiting}.`,
      path: pagePathOf('nodes', node),
      data: { turn, node, waiting_node_count: waiting },
    },
  }));

/** One period in which an incident was active. */
interface Occurrence {
  readonly incident: string;
  readonly headline: string;
  readonly nodeCount: number;
  readonly sinceMs: number;
  /** Undefined while the incident is active. */
  readonly untilMs: number | undefined;
  /** How many earlier occurrences have the same `sinceMs`. An incident can return with its original start time, and then needs a new id. */
  readonly repeat: number;
}

/** The occurrences come from records in the store, so that all consoles agree. */
const recentOccurrences = ({ incidents, nowMs }: NotificationInputs): readonly Occurrence[] => {
  const occurrences: Occurrence[] = [];
  for (const [incident, record] of incidents) {
    const oldestFirst = record.times.toReversed();
    for (const [index, { sinceMs, untilMs, what, nodes }] of oldestFirst.entries()) {
      const hasInvalidStart = sinceMs < 0;
      const endedLongAgo = untilMs !== undefined && untilMs < nowMs - notificationAgeMsMax;
      if (hasInvalidStart || endedLongAgo) continue;
      const repeat = oldestFirst.slice(0, index).filter((earlier) => earlier.sinceMs === sinceMs).length;
      const headline = what.slice(0, quoteLengthMax);
      occurrences.push({ incident, headline, nodeCount: nodes, sinceMs, untilMs, repeat });
    }
  }
  return occurrences;
};

/** One condition for the start of the occurrence, and another for its end if it is over. */
const incidentConditions = (
  clusterId: string,
  { incident, headline, nodeCount, sinceMs, untilMs, repeat }: Occurrence,
): readonly Condition[] => {
  const since = timeText(sinceMs);
  const condition = (type: string, atMs: number, title: string, text: string): Condition => ({
    sinceMs,
    notification: {
      id: notificationId(type, clusterId, incident, sinceMs, repeat),
      type,
      atMs,
      title,
      text,
      path: `${pagePathOf('incidents', clusterId, incident)}?at=${encodeURIComponent(since)}`,
      data: { incident, since, node_count: nodeCount },
    },
  });
  const nodesText = nodeCount === 0 ? '' : ` Affected nodes: ${nodeCount}.`;
  const startText = `It started at ${since}.${nodesText}`;
  const start = condition('incident.started', sinceMs, `Incident: ${headline}`, startText);
  if (untilMs === undefined) return [start];
  const endText = `It started at ${since}, and was over by ${timeText(untilMs)}.${nodesText}`;
  return [start, condition('incident.ended', untilMs, `Incident ended: ${headline}`, endText)];
};

/** Holds a condition back until every observation has included it for `debounceMs`. */
class Debouncer {
  #firstSeenMsById = new Map<string, number>();

  /** Records the current conditions, and forgets all others. Returns those that have lasted long enough. */
  update(conditions: readonly Condition[], nowMs: number): readonly Condition[] {
    const previous = this.#firstSeenMsById;
    this.#firstSeenMsById = new Map();
    const lastingConditions: Condition[] = [];
    for (const condition of conditions) {
      const { id } = condition.notification;
      const firstSeenMs = previous.get(id) ?? nowMs;
      this.#firstSeenMsById.set(id, firstSeenMs);
      if (nowMs - firstSeenMs >= debounceMs) lastingConditions.push(condition);
    }
    return lastingConditions;
  }

  reset(): void {
    this.#firstSeenMsById.clear();
  }
}

/** Returns a cached function that lists the current conditions, for all destinations to share. `now` is a monotonic clock. */
export const conditionObserver = (
  readInputs: () => NotificationInputs | undefined,
  now: () => number,
): (() => ObservedConditions) => {
  const debouncer = new Debouncer();
  const observe = (nowMs: number): ObservedConditions => {
    const inputs = readInputs();
    if (inputs === undefined) return { conditions: [], isWhole: false };
    const { clusterId, schedules, isWhole } = inputs;
    const possiblyBrief = [
      ...stuckTurns(inputs),
      ...schedules.flatMap((schedule) => unrecordedMiss(inputs, schedule)),
    ];
    const lastingConditions = debouncer.update(possiblyBrief, nowMs);
    const conditions = [
      ...schedules.flatMap((schedule) => recordedMiss(inputs, schedule)),
      ...recentOccurrences(inputs).flatMap((occurrence) => incidentConditions(clusterId, occurrence)),
      ...lastingConditions,
    ];
    return { conditions, isWhole };
  };

  let lastObservation: ObservedConditions = { conditions: [], isWhole: false };
  let lastObservedMs = -Infinity;
  return () => {
    const nowMs = now();
    const gapMs = nowMs - lastObservedMs;
    if (gapMs < observeIntervalMs) return lastObservation;
    if (gapMs > observationGapMsMax) debouncer.reset();
    lastObservedMs = nowMs;
    lastObservation = observe(nowMs);
    return lastObservation;
  };
};
