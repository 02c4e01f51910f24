/**
 * Reports turns (permits that only a few nodes can hold at once) that a node still holds although nothing is running on it. A holder's
 * future `granted` is resolved, and its future `atWork` is pending while a program uses the turn.
 */
import { hasTurn, isWaiting, turnAdvice, holderProblem } from '../../../orchestration/waits/index.ts';
import type { TurnParticipant } from '../../../orchestration/waits/index.ts';
import type { Snapshot } from '../views/snapshot.ts';
import { NameUnion } from './name-union.ts';
import type { Symptom, Subject } from './symptom.ts';
import { namesText, pluralize } from './texts.ts';

export const turnSubject = ({ turn, node }: TurnParticipant): Subject => `turn ${turn} ${node}`;

/** `queue`: all nodes that hold the turn or wait for it. */
export const keptTurnSymptom = (holder: TurnParticipant, queue: readonly TurnParticipant[]): Symptom => {
  const { turn, node, atWork, granted } = holder;
  const waiting = new Set(queue.filter(isWaiting).map((participant) => participant.node));
  const hasWaiters = waiting.size > 0;
  const waitersSentence = hasWaiters
    ? `${namesText(new NameUnion([waiting]))} ${pluralize(waiting.size, 'is', 'are')} waiting for the turn. `
    : '';
  const headline = `${node} still holds turn ${turn}`;
  const possibleRootCause: Subject = `node ${node}`;
  return {
    subject: turnSubject(holder),
    severity: hasWaiters ? 'bad' : 'caution',
    because: [possibleRootCause],
    broken: [node],
    blocked: hasWaiters ? [waiting] : [],
    // Shown as 'db1 still holds turn reboot since 02:41'.
    what: headline,
    moment: 'since',
    // When the holder's program last changed its state, or else when the turn was granted.
    sinceMs: (atWork ?? granted).changedAtMs,
    wasOverAtMs: granted.changedAtMs,
    effect: `${waitersSentence}${node}: ${holderProblem(holder) ?? ''}`,
    // Replaces `effect` if this symptom is listed under another root cause.
    consequence: `${waitersSentence}${headline}.`,
    advice: turnAdvice(holder),
    detailsLink: { text: headline, topic: { kind: 'node', node } },
    actions: (offers) => offers.toRelease(turn, node),
  };
};

/**
 * Whether the node holds the turn although its program has exited. A holder that is merely offline may return at once, so `wait-symptoms.ts`
 * reports it, and only if it blocks others.
 */
export const isKept = (participant: TurnParticipant): boolean =>
  hasTurn(participant) && participant.atWork?.state !== 'pending' && holderProblem(participant) !== undefined;

export const turnSymptoms = (inputs: Pick<Snapshot, 'facts'>): readonly Symptom[] => {
  const { queues } = inputs.facts.plans.turns;
  return [...queues.names].flatMap((turn) => {
    const queue = queues.get(turn);
    return queue.filter(isKept).map((holder) => keptTurnSymptom(holder, queue));
  });
};
