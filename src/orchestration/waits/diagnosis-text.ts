/**
 * Turns the diagnosis of a missing key into a sentence.
 *
 * A diagnosis is a chain of delays, each a producer that must wait before it can publish, and the root cause at its end. In a delay,
 * `by` is the source location that publishes, and `at` the one that waits. For example: "web1 publishes A after a wait for B, which has
 * not been declared".
 */
import { namesInSentence } from '../../lib/values/index.ts';
import { hiddenKey, principalDisplayName, placeText, sentenceWithinLimit } from './phrases.ts';
import type { CanSeeKey } from './phrases.ts';
import type { Worker } from './activity.ts';
import { shownText } from './shown-text.ts';
import type { Diagnosis } from './diagnosis.ts';
import { turnWaitExplanation } from './turns.ts';
import type { Delay } from './wait-graph.ts';

/** The reader's permissions, and the time from which durations are computed. */
export interface DiagnosisReader {
  readonly canSeeKey: CanSeeKey;
  /** The cluster's time. */
  readonly nowMs: number;
}

/**
 * The sentence stops at the first key that the reader may not see, since the rest is about that key. Patterns are omitted, because
 * they could reveal such keys.
 */
export function diagnosisText(diagnosis: Diagnosis, reader: DiagnosisReader): string {
  if (!reader.canSeeKey(diagnosis.key)) return hiddenKey;
  const [first = '', ...others] = clausesOf(diagnosis, reader);
  return sentenceWithinLimit(first, others);
}

/** One clause for each delay, and one for the root cause. */
const clausesOf = (diagnosis: Diagnosis, reader: DiagnosisReader): readonly string[] => {
  const clauses: string[] = [];
  for (const delay of diagnosis.delays) {
    const producer = principalDisplayName(delay.principal);
    const opening =
      clauses.length === 0 ? `${producer} publishes ${diagnosis.key}` : `, which ${producer} publishes`;
    const publishes = opening + publishLocationText(delay);
    if (delay.awaits.kind === 'key' && !reader.canSeeKey(delay.awaits.key)) {
      // The wait's location is omitted too, since it often contains the hidden key.
      return [...clauses, `${publishes} after a wait for ${hiddenKey}`];
    }
    clauses.push(publishes + afterText(delay));
  }
  return [...clauses, rootCauseText(diagnosis, reader) + holdText(diagnosis)];
};

const holdText = ({ hold }: Diagnosis): string =>
  hold === undefined
    ? ''
    : `; run ${hold.run} of the plan ${hold.plan} holds ${hold.node}, even for reruns, until step ${hold.step}, which comes after the waiting step ${hold.blockedStep}`;

const publishLocationText = ({ by }: Delay): string => {
  const place = placeText(by);
  return place === undefined ? '' : ` at ${place}`;
};

const afterText = ({ at, awaits }: Delay): string => {
  const place = placeText(at);
  const prefix = place === undefined ? ' after a wait for' : ` after ${place}, which waits for`;
  if (awaits.kind === 'key') return `${prefix} ${awaits.key}`;
  return `${prefix} ${awaits.atLeast === 1 ? 'one future' : `${awaits.atLeast} futures`} from any producer`;
};

/** A whole sentence ("A is resolved"), or after a delay, a clause about the key that the delay awaits (", which is resolved"). */
function rootCauseText({ key, delays, rootCause }: Diagnosis, { canSeeKey, nowMs }: DiagnosisReader): string {
  const followsDelay = delays.length > 0;
  const subject = followsDelay ? ', which' : key;
  const timeSince = (atMs: number): string => durationText(nowMs - atMs);
  switch (rootCause.kind) {
    case 'unannounced': {
      const { nearest, node = '', awaySinceMs } = rootCause;
      const ongoingWork = ongoingWorkText(rootCause);
      const offline =
        awaySinceMs === undefined ? '' : `, and ${node} has been offline for ${timeSince(awaySinceMs)}`;
      const hint =
        nearest !== undefined && canSeeKey(nearest) ? `; the most similar declared key is ${nearest}` : '';
      return `${subject} has not been declared${ongoingWork}${offline}${hint}`;
    }
    case 'announced': {
      const declaredBy = `${subject} was declared by ${principalDisplayName(rootCause.producer)}`;
      switch (rootCause.worker.kind) {
        case 'run':
          return `${declaredBy}, whose Puppet run is in progress`;
        case 'plan':
          return `${declaredBy}, which still has work in the plan ${rootCause.worker.plan}`;
        default:
          return `${declaredBy} and is still pending`;
      }
    }
    case 'abandoned': {
      const declaredBy = `${subject} was declared by ${principalDisplayName(rootCause.producer)}`;
      return rootCause.awaySinceMs === undefined
        ? `${declaredBy}, but nothing on that node has worked on it for ${timeSince(rootCause.idleSinceMs)}`
        : `${declaredBy}, and ${rootCause.node} has been offline for ${timeSince(rootCause.awaySinceMs)}`;
    }
    case 'gone': {
      const timeLeft = durationText(rootCause.lostAtMs - nowMs);
      return `${subject} was declared by ${principalDisplayName(rootCause.producer)}, which has been offline for ${timeSince(rootCause.sinceMs)}; it will be rejected with PRODUCER_LOST in ${timeLeft}`;
    }
    case 'expired':
      return `${subject} expired ${timeSince(rootCause.atMs)} ago${ongoingWorkText(rootCause)}`;
    case 'rejected':
      return `${subject} was rejected with ${shownText(rootCause.code)}: ${shownText(rootCause.message)}${ongoingWorkText(rootCause)}`;
    case 'turn': {
      const { waiter, queue } = rootCause;
      // The queue was listed with the reader's own permissions, so nothing in it is hidden.
      const why = turnWaitExplanation(queue, waiter, () => true);
      return followsDelay
        ? `, which resolves when ${waiter.node} gets turn ${waiter.turn}: ${why}`
        : `${waiter.turn}: ${why}`;
    }
    case 'resolved':
      return `${subject} is resolved`;
    // The key is settled, but the wait is for a later generation.
    case 'earlier':
      if (rootCause.sealedFor !== undefined)
        return `${subject} is sealed for ${rootCause.sealedFor.length > 0 ? readersText(rootCause.sealedFor) : 'other readers'}; ${rootCause.node} must run again to add readers or their new keys${ongoingWorkText(rootCause)}`;
      return `${subject} is at generation ${rootCause.generation}, but generation ${rootCause.leastGeneration} is required${ongoingWorkText(rootCause)}`;
    // `afterText` has already described the wait for a pattern.
    case 'pattern':
      return '';
    // A deadlock: the key that was just named occurs earlier in the sentence.
    case 'deadlock':
      return ' again: these wait for each other';
    default:
      return rootCause satisfies never;
  }
}

/** More names than this are only counted. */
const namedMax = 5;

const readersText = (names: readonly string[]): string =>
  namesInSentence(names.slice(0, namedMax).map(shownText), names.length);

/** Names the run or plan that may still produce the next value. */
const ongoingWorkText = ({
  node = '',
  worker,
}: {
  readonly node?: string;
  readonly worker?: Worker;
}): string => {
  if (worker === undefined) return '';
  return worker.kind === 'plan'
    ? `, but ${node} still has work in the plan ${worker.plan}`
    : `, but a Puppet run is in progress on ${node}`;
};

const second = { name: 's', ms: 1000 };
const largerUnits = [
  { name: 'days', ms: 24 * 3600 * 1000 },
  { name: 'h', ms: 3600 * 1000 },
  { name: 'min', ms: 60 * 1000 },
];

/** Rounded, in the largest unit of which there are at least two. */
function durationText(milliseconds: number): string {
  const unit = largerUnits.find(({ ms }) => milliseconds >= 2 * ms) ?? second;
  return `${Math.max(0, Math.round(milliseconds / unit.ms))} ${unit.name}`;
}
