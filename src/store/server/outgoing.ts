/** Everything that this server sends to its peers. Raft's messages are collected, and leave in one frame for each peer. */
import type {
  NumberedOrder,
  NumberedOutcome,
  PeerBatch,
  PeerStatus,
  PeerTransport,
  PolicyAnswer,
  PolicyQuestion,
  WaitsAnswer,
  WaitsQuestion,
} from '../peers/index.ts';
import { asMemberId, type MemberId, type Message, type SoftState } from '../raft/index.ts';
import type { TimeMessage } from './state/cluster-clock.ts';

export interface OutgoingOptions {
  readonly transport: PeerTransport;
  /** Raft's current role, term and leader. */
  readonly raftState: () => SoftState;
  /** The time that is sent with every frame, so that a restarted server soon learns cluster time. */
  readonly time: () => TimeMessage;
  /** Raft's messages to this peer could not be sent. */
  readonly onUnreachable: (peer: MemberId) => void;
}

export class Outgoing {
  readonly #options: OutgoingOptions;
  #messages = new Map<MemberId, Message[]>();

  constructor(options: OutgoingOptions) {
    this.#options = options;
  }

  /** Returns false if there is no link to the peer. */
  #send(to: MemberId, content: Partial<PeerBatch>): boolean {
    const { clusterTimeMs, wallTimeMs } = this.#options.time();
    // Every batch has every field, because each further shape of object would deoptimise the code that reads them.
    return this.#options.transport.send(to, {
      raft: content.raft ?? [],
      forward: content.forward ?? [],
      forwardTerm: content.forwardTerm ?? 0,
      clusterTimeMs,
      wallTimeMs,
      status: content.status,
      transferTo: content.transferTo,
      agentsOrder: content.agentsOrder,
      agentsOutcome: content.agentsOutcome,
      waitsQuestion: content.waitsQuestion,
      waitsAnswer: content.waitsAnswer,
      policyQuestion: content.policyQuestion,
      policyAnswer: content.policyAnswer,
    });
  }

  /** Keeps one of raft's messages until the next `flush`. */
  post(message: Message): void {
    const messages = this.#messages.get(message.to);
    if (messages) messages.push(message);
    else this.#messages.set(message.to, [message]);
  }

  flush(): void {
    if (this.#messages.size === 0) return;
    const messagesByPeer = this.#messages;
    this.#messages = new Map();
    for (const [peer, raft] of messagesByPeer)
      if (!this.#send(peer, { raft })) this.#options.onUnreachable(peer);
  }

  /** Sends commands to the leader. Returns false if no leader is known, or if there is no link to it. */
  forward(forward: readonly Uint8Array[]): boolean {
    const { leader, term } = this.#options.raftState();
    return leader !== undefined && this.#send(leader, { forward, forwardTerm: term });
  }

  /** Asks the leader to hand leadership over. Returns false if no leader is known, or if there is no link to it. */
  transferTo(target: number): boolean {
    const { leader } = this.#options.raftState();
    return leader !== undefined && this.#send(leader, { transferTo: asMemberId(target) });
  }

  /** Sends an operator's instruction to drain, to accept agents again, or to move some. Returns false if there is no link to the peer. */
  sendOrder(peer: number, agentsOrder: NumberedOrder): boolean {
    return this.#send(asMemberId(peer), { agentsOrder });
  }

  /** Replies to a peer's `sendOrder`. */
  sendOutcome(peer: number, agentsOutcome: NumberedOutcome): void {
    this.#send(asMemberId(peer), { agentsOutcome });
  }

  /** Asks a peer for its clients' open awaits. Returns false if there is no link to the peer. */
  askForWaits(peer: number, waitsQuestion: WaitsQuestion): boolean {
    return this.#send(asMemberId(peer), { waitsQuestion });
  }

  tellWaits(peer: number, waitsAnswer: WaitsAnswer): void {
    this.#send(asMemberId(peer), { waitsAnswer });
  }

  /** Asks a peer whether it can use new policies. Returns false if there is no link to the peer. */
  askAboutPolicies(peer: number, policyQuestion: PolicyQuestion): boolean {
    return this.#send(asMemberId(peer), { policyQuestion });
  }

  answerAboutPolicies(peer: number, policyAnswer: PolicyAnswer): void {
    this.#send(asMemberId(peer), { policyAnswer });
  }

  sendStatus(peers: readonly number[], status: PeerStatus): void {
    for (const peer of peers) this.#send(asMemberId(peer), { status });
  }
}
