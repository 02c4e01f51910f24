/**
 * Checks that a leader answers a follower's read only after a heartbeat round that started later than the request (Raft paper §8). Clients would
 * notice a violation only if the leader were deposed in that same moment, which is too rare to rely on.
 */
import type { Configuration, Message } from '../../../src/store/raft/index.ts';
import { violated } from './violation.ts';

const raise = (rounds: Map<number, number>, term: number, round: number): void =>
  void rounds.set(term, Math.max(round, rounds.get(term) ?? 0));

export class ReadRoundChecks {
  /** By term: the latest round that the leader has sent, and the latest that any follower has answered. */
  readonly #sentRounds = new Map<number, number>();
  readonly #answeredRounds = new Map<number, number>();
  /** By term, follower and context: the latest round that had been sent when the follower asked. */
  readonly #roundsAtRequest = new Map<string, number>();

  /** `configuration` is the sender's. */
  sent(message: Message, configuration: Configuration | undefined): void {
    const { term, from, to } = message;
    if (message.kind === 'heartbeat_request') raise(this.#sentRounds, term, message.readRound);
    if (message.kind === 'heartbeat_response') raise(this.#answeredRounds, term, message.readRound);
    if (message.kind === 'read_request')
      this.#roundsAtRequest.set(`${term}/${from}/${message.context}`, this.#sentRounds.get(term) ?? 0);
    if (message.kind !== 'read_response' || message.index === undefined) return;

    // A sole voter needs no confirmation, and the configuration may have changed by one step since the read was confirmed.
    if (
      configuration === undefined ||
      configuration.voters.length < 3 ||
      configuration.votersOutgoing.length > 0
    )
      return;
    const roundAtRequest = this.#roundsAtRequest.get(`${term}/${to}/${message.context}`);
    if (roundAtRequest === undefined || (this.#answeredRounds.get(term) ?? 0) > roundAtRequest) return;
    violated(
      'read rounds',
      `member ${from} lets ${to} read, but no member has answered a heartbeat round after ${roundAtRequest} in term ${term}`,
    );
  }
}
