/** Inspects a batch, the content of one frame from another server, and dispatches the parts of it that are not for Raft. */
import type { PeerBatch } from '../peers/index.ts';
import type { MemberId, Message } from '../raft/index.ts';
import type { Components } from './components.ts';

/** Messages that keep followers from campaigning. */
export const isFromLeader = ({ kind }: Message): boolean =>
  kind === 'heartbeat_request' || kind === 'append_request';

const isRoutine = ({ kind }: Message): boolean =>
  kind === 'heartbeat_request' || kind === 'heartbeat_response' || kind === 'append_response';

/**
 * Whether the batch certainly needs an iteration, and ends a server's idle state. Heartbeats, acknowledgements and status reports do not.
 * Neither does a policy question, whose check schedules an iteration when it has finished.
 */
export const bringsWork = (batch: PeerBatch): boolean =>
  batch.forward.length > 0 ||
  batch.transferTo !== undefined ||
  batch.agentsOrder !== undefined ||
  batch.agentsOutcome !== undefined ||
  batch.waitsQuestion !== undefined ||
  batch.waitsAnswer !== undefined ||
  batch.policyAnswer !== undefined ||
  !batch.raft.every(isRoutine);

/** Passes on the messages with which servers transfer leadership, move agents, list waits and check new policies. */
export const dispatchOperatorMessages = (
  { leadership, agentsRequests, waitsRequests, policyChecks }: Components,
  from: MemberId,
  incarnation: number,
  batch: PeerBatch,
): void => {
  if (batch.transferTo !== undefined) leadership.requestedByPeer(batch.transferTo);
  if (batch.agentsOrder !== undefined) agentsRequests.receiveOrder(from, incarnation, batch.agentsOrder);
  if (batch.agentsOutcome !== undefined) agentsRequests.receiveOutcome(from, batch.agentsOutcome);
  if (batch.waitsQuestion !== undefined) waitsRequests.receiveQuestion(from, batch.waitsQuestion);
  if (batch.waitsAnswer !== undefined) waitsRequests.receiveAnswer(from, batch.waitsAnswer);
  if (batch.policyQuestion !== undefined) policyChecks.receiveQuestion(from, batch.policyQuestion);
  if (batch.policyAnswer !== undefined) policyChecks.receiveAnswer(from, batch.policyAnswer);
};
