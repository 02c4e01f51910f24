/**
 * Lists who has a turn or waits for one, and releases turns by force. A turn is a named permit that only a few nodes can hold at once.
 * Taking a turn is part of the client library.
 */
import { escapeForTerminal } from '../../lib/text/index.ts';
import { isSegment } from '../../protocol/scopes/index.ts';
import { holderOf, revokeTurn, turnPatterns } from '../../protocol/waiting/index.ts';
import {
  hasTurn,
  forcedReleaseReason,
  turnAdvice,
  turnQueuesIn,
  holderProblem,
  turnWaitExplanation,
} from '../waits/index.ts';
import type { TurnParticipant } from '../waits/index.ts';
import type { OperationContext } from './context.ts';
import { OrchestrationError } from './errors.ts';
import { listAllOfPatterns } from './reads.ts';

export interface TurnEntry {
  readonly turn: string;
  readonly node: string;
  /** `keeps its turn`: the node still holds the turn although its work has failed or stopped. `released`: an operator took it away. */
  readonly status: 'has its turn' | 'keeps its turn' | 'waits' | 'released';
  /** Cluster time, in milliseconds since 1970. */
  readonly sinceMs: number;
  /** How many nodes may hold the turn at once. */
  readonly atMost: number;
  readonly detail: string;
  /** What to do about a kept turn. */
  readonly advice?: string;
}

const isKept = (participant: TurnParticipant): boolean =>
  hasTurn(participant) && holderProblem(participant) !== undefined;

/** Undefined: the node has returned its turn. */
const statusOf = (participant: TurnParticipant): TurnEntry['status'] | undefined => {
  if (hasTurn(participant)) return isKept(participant) ? 'keeps its turn' : 'has its turn';
  if (participant.granted.state === 'pending') return 'waits';
  return forcedReleaseReason(participant) === undefined ? undefined : 'released';
};

const detailOf = (queue: readonly TurnParticipant[], participant: TurnParticipant): string => {
  const { request, granted } = participant;
  if (hasTurn(participant)) {
    const { what = '' } = request;
    const { untilReboot, untilBooted } = holderOf(participant.futures)?.processes ?? {};
    let until = '';
    if (untilReboot === true) until = ' (until it has rebooted)';
    else if (untilBooted === true) until = ' (until its boot has finished: see systemctl list-jobs there)';
    return holderProblem(participant) ?? (what + until).trim();
  }
  const canSeeEveryKey = (): boolean => true;
  if (granted.state === 'pending') return turnWaitExplanation(queue, participant, canSeeEveryKey);
  return forcedReleaseReason(participant) ?? '';
};

/** The queue of each turn, sorted by the turn's name. */
const readQueues = async (
  { client, timeoutMs }: OperationContext,
  turn: string | undefined,
): Promise<readonly (readonly TurnParticipant[])[]> => {
  if (turn !== undefined && !isSegment(turn))
    throw new OrchestrationError(
      'invalid_request',
      `${escapeForTerminal(turn)} is not a valid turn name: use A-Z a-z 0-9 . _ ~ @ : = -`,
    );
  const futures = await listAllOfPatterns(client, turnPatterns(turn), { timeoutMs, values: true });
  return [...turnQueuesIn(futures)]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([, queue]) => queue.filter((participant) => statusOf(participant) !== undefined));
};

/** Describes each node in one turn's queue. */
export const turnEntries = (queue: readonly TurnParticipant[]): readonly TurnEntry[] =>
  queue.flatMap((participant) => {
    const status = statusOf(participant);
    if (status === undefined) return [];
    return {
      turn: participant.turn,
      node: participant.node,
      status,
      sinceMs: participant.granted.changedAtMs,
      atMost: participant.request.atMost,
      detail: detailOf(queue, participant),
      ...(isKept(participant) && { advice: turnAdvice(participant) }),
    };
  });

/** Without `turn`: all turns. */
export const listTurns = async (context: OperationContext, turn?: string): Promise<readonly TurnEntry[]> =>
  (await readQueues(context, turn)).flatMap(turnEntries);

export interface ReleaseRequest {
  readonly turn: string;
  readonly node: string;
  /** Why the turn is released. Anyone who can list the turn sees this. */
  readonly reason: string;
  /**
   * What may be released:
   * - `kept`: only a turn that a node keeps after a failure.
   * - `idle` (the default): also a waiting node's place in the queue.
   * - `always`: also a turn that is in use.
   */
  readonly when?: 'kept' | 'idle' | 'always';
}

export const releaseTurn = async (
  context: OperationContext,
  { turn, node, reason, when = 'idle' }: ReleaseRequest,
): Promise<void> => {
  const { client, timeoutMs } = context;
  if (reason === '')
    throw new OrchestrationError(
      'invalid_request',
      'the reason is empty: explain why you are releasing the turn',
    );
  const participant = (await readQueues(context, turn)).flat().find((one) => one.node === node);
  if (participant === undefined || forcedReleaseReason(participant) !== undefined)
    throw new OrchestrationError(
      'not_found',
      `${escapeForTerminal(node)} is not holding or waiting for turn ${turn}`,
    );
  if (when === 'kept' && !isKept(participant))
    throw new OrchestrationError(
      'turn_in_use',
      `${escapeForTerminal(node)} no longer keeps turn ${turn}, so nothing was released`,
    );
  const isInUse = hasTurn(participant) && !isKept(participant);
  if (isInUse && when !== 'always')
    throw new OrchestrationError(
      'turn_in_use',
      `${escapeForTerminal(node)} is still using its turn, so another node would run at the same time: stop that work first, or use --force`,
    );
  const { planRequest } = participant;
  if (!hasTurn(participant) && planRequest !== undefined)
    throw new OrchestrationError(
      'turn_in_use',
      `${escapeForTerminal(node)} is queued by a run, which would request the turn again: cancel the run first with futurestore plan cancel ${escapeForTerminal(planRequest.run ?? '')}`,
    );
  const operations = revokeTurn(participant.futures, reason);
  const isRelayClient = client.identify !== undefined;
  if (isRelayClient) {
    // A relay accepts one operation per write. The first operation already releases the turn.
    for (const operation of operations) await client.batch([operation], { timeoutMs });
  } else {
    await client.batch(operations, { timeoutMs });
  }
};
