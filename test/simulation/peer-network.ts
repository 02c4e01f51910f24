/**
 * The links between servers, with the contract of PeerTransport: batches arrive in order, or are lost when the link breaks.
 * Raft tolerates more than that, so its messages are also lost, delayed, reordered and duplicated one by one.
 */
import {
  decodeFrame,
  encodeBatch,
  lengthBytes,
  peerProtocolVersion,
  type AcceptPeer,
  type PeerAddress,
  type PeerBatch,
  type PeerEvents,
  type PeerPresence,
  type PeerRefusal,
  type PeerTransport,
  type SnapshotSource,
} from '../../src/store/peers/index.ts';
import {
  asMemberId,
  describeMessage,
  type MemberId,
  type Message,
  type Term,
} from '../../src/store/raft/index.ts';
import type { Life, VirtualTime } from './clock.ts';
import { PeerSnapshots } from './peer-snapshots.ts';
import { PeerStreams } from './peer-streams.ts';
import type { Random } from './random.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

/** The present conditions of the network, which faults change. */
export interface NetworkConditions {
  /** The time from one server to another. */
  latencyMs: number;
  /** The mean of the random time that is added. */
  jitterMs: number;
  /** The share of Raft's messages that are lost. */
  loss: number;
  duplication: number;
  /** The share of Raft's messages that are delayed by up to `reorderMs`, so that later ones overtake them. */
  reordering: number;
  reorderMs: number;
}

/** A server's process, as it joins the network. */
export interface Presence {
  readonly id: number;
  /** The CN of its certificate. */
  readonly name: string;
  readonly address: string;
  readonly life: Life;
  readonly accept: AcceptPeer;
  readonly presence: PeerPresence;
}

interface Endpoint extends Presence {
  readonly events: PeerEvents;
  /** The peers that it should have links to, by id. */
  members: ReadonlyMap<number, PeerAddress>;
  /** The applied index that each peer has reported to it. */
  readonly heardApplied: Map<number, number>;
  /** The processes whose links it has accepted. */
  readonly letIn: Set<Endpoint>;
}

interface Held {
  readonly batch: PeerBatch;
}

/** The link from one server to another. Each direction has its own. */
interface Link {
  readonly from: number;
  readonly to: number;
  /** The network between the two is cut in this direction. */
  blocked: boolean;
  /** While the network is cut: whether connections are refused, as by a firewall, or get no answer. */
  refuses: boolean;
  /** Both processes at the time when the link came up; undefined while it is down. */
  up: { readonly sender: Endpoint; readonly receiver: Endpoint } | undefined;
  /** The process that lost this link, until the link is up again or the peer is known to have ended. */
  missedBy: Endpoint | undefined;
  dialing: boolean;
  /** The number of the last attempt to connect. Answers to earlier attempts are ignored. */
  attempts: number;
  /** Grows when the link breaks or comes up. Batches of an earlier epoch are lost. */
  epoch: number;
  lastArrivalMs: number;
  bytesPerSecond: number;
  /** When a narrow link will have sent all that it was given. */
  busyUntilMs: number;
  held: Held[];
  breaking: boolean;
}

/** How many batches a link holds while the network is cut. It refuses more, as a full buffer would. */
const heldMax = 200;
/** A link that makes no progress is given up after one to two times this. */
const stallMs = 1500;
/** A receiver sees a large batch arrive in parts of this size. */
const tlsRecordBytes = 16_384;
/** A real link reports a record of a batch only if the batch is still incomplete this much later. */
const progressAfterMs = 50;
const redialMs = 100;
/** The delay of the first attempt after a link has ended. */
const firstRedialMs = 10;
/** The share of cuts that refuse connections. */
const refusingShare = 0.3;
/** After this an attempt without an answer is given up. The receiver may have died or paused in the middle of it. */
const dialTimeoutMs = 10 * redialMs;

const decoded = (frame: Buffer): readonly PeerBatch[] => {
  const given = decodeFrame(frame.subarray(lengthBytes));
  if (given.kind === 'batch') return [given.batch];
  // All messages of this batch were lost.
  if (given.kind === 'empty') return [];
  throw new Error(`a batch was decoded as ${given.kind}`);
};

const shunning: PeerRefusal = {
  reason: 'another process has run as this member (simulated)',
  removed: false,
};

/** Accepts or refuses a link as the real code does: first by id, name and certificate, then by the disk and the run. */
const admission = ({ from, to }: Link, sender: Endpoint, receiver: Endpoint): PeerRefusal | undefined => {
  if (to !== receiver.id) return { reason: `this is member ${receiver.id}, not ${to}`, removed: false };
  const mismatch = {
    reason: `the certificate is of "${sender.name}", not of member ${from}`,
    removed: false,
  };
  if ((receiver.members.get(from)?.name ?? sender.name) !== sender.name) return mismatch;
  const refusal = receiver.accept(asMemberId(from), sender.presence);
  if (refusal !== undefined) return refusal;
  // `accept` may have added the sender to the list, so check its name again.
  return receiver.members.get(from)?.name === sender.name ? undefined : mismatch;
};

const describeRaft = (message: Message): string => describeMessage(message);
const describeLate = (message: Message): string => `${describeMessage(message)} (late)`;
const describeLost = (message: Message): string => `${describeMessage(message)} (lost)`;

export class PeerNetwork {
  static addressOf(machine: number): string {
    return `server-${machine}.invalid:7420`;
  }

  readonly #time: VirtualTime;
  readonly #random: Random;
  readonly #trace: Trace;
  readonly #counts: Counts;
  readonly conditions: NetworkConditions;
  /** The members whose links every peer refuses. */
  readonly shunned = new Set<number>();
  readonly #endpoints = new Map<number, Endpoint>();
  readonly #links = new Map<number, Link>();
  readonly #streams: PeerStreams;
  readonly #snapshots: PeerSnapshots;
  readonly #atAddress = new Map<string, Endpoint>();
  /** Addresses whose machines are down, so that not even a refusal comes back. */
  readonly #dark = new Set<string>();
  /** For each confined member: the members that it may still reach. */
  readonly #confinements = new Map<number, ReadonlySet<number>>();
  /** Whether batches are encoded and decoded as on real links. */
  readonly #encodes: boolean;
  /** Called for each Raft message that is sent. */
  readonly #onSent: (message: Message) => void;
  /** Whether an ambush makes the network lose this message. */
  readonly #loses: (message: Message) => boolean;
  /** Called for each batch, just before the receiver gets it. */
  readonly #onReceived: (to: number, from: number, batch: PeerBatch) => void;
  readonly #onRefused: (member: number, by: number, why: PeerRefusal) => void;

  constructor(options: {
    readonly time: VirtualTime;
    readonly random: Random;
    readonly trace: Trace;
    readonly counts: Counts;
    readonly conditions: NetworkConditions;
    readonly encodes: boolean;
    readonly onSent: (message: Message) => void;
    readonly loses: (message: Message) => boolean;
    readonly onReceived: (to: number, from: number, batch: PeerBatch) => void;
    readonly onRefused: (member: number, by: number, why: PeerRefusal) => void;
  }) {
    this.#onRefused = options.onRefused;
    this.#onSent = options.onSent;
    this.#loses = options.loses;
    this.#onReceived = options.onReceived;
    this.#time = options.time;
    this.#random = options.random;
    this.#trace = options.trace;
    this.#counts = options.counts;
    this.conditions = options.conditions;
    this.#encodes = options.encodes;
    const network = {
      latencyMs: () => this.#latencyMs(),
      isBlocked: (from: number, to: number) => this.isBlocked(from, to),
    };
    this.#streams = new PeerStreams(options.time, {
      ...network,
      stallMs,
      linkedReceiver: (from, to) => this.#link(from, to).up?.receiver,
    });
    this.#snapshots = new PeerSnapshots(options, {
      ...network,
      link: (from, to) => this.#link(from, to),
      endpoint: (member) => this.#endpoints.get(member),
    });
  }

  #link(from: number, to: number): Link {
    const name = from * 1024 + to;
    let link = this.#links.get(name);
    if (link === undefined) {
      link = {
        from,
        to,
        blocked: this.#isApart(from, to),
        refuses: false,
        up: undefined,
        missedBy: undefined,
        dialing: false,
        attempts: 0,
        epoch: 0,
        lastArrivalMs: 0,
        bytesPerSecond: Infinity,
        busyUntilMs: 0,
        held: [],
        breaking: false,
      };
      this.#links.set(name, link);
    }
    return link;
  }

  #latencyMs(): number {
    const { latencyMs, jitterMs } = this.conditions;
    // The tail stands for a lost packet. Links without jitter have none, because themes rely on their timing.
    const extraMs =
      jitterMs > 0 ? this.#random.exponential(jitterMs) + this.#random.tailMs(Math.min(latencyMs, 10)) : 0;
    // Whole milliseconds, so that messages arrive together and are handled together, as on a real machine.
    return Math.max(1, Math.round(latencyMs + extraMs));
  }

  // ---- faults ----

  /** Nothing from `from` reaches `to`. */
  block(from: number, to: number): void {
    const link = this.#link(from, to);
    if (link.blocked) return;
    link.blocked = true;
    link.refuses = this.#random.chance(refusingShare);
    this.#trace.note(describeBlocked, link);
    this.#breakUnlessMended(link);
  }

  unblock(from: number, to: number): void {
    const link = this.#link(from, to);
    if (!link.blocked || this.#isApart(from, to)) return;
    link.blocked = false;
    this.#trace.note(describeMended, link);
    const { held } = link;
    link.held = [];
    for (const { batch } of held) this.#carry(link, batch);
  }

  narrow(from: number, to: number, bytesPerSecond: number): void {
    this.#link(from, to).bytesPerSecond = bytesPerSecond;
  }

  unblockAll(): void {
    for (const link of this.#links.values()) this.unblock(link.from, link.to);
  }

  /** From now on the member can only reach the members in `reachable`. Neither `unblock` nor the healing changes that. */
  confine(member: number, reachable: ReadonlySet<number>): void {
    this.#confinements.set(member, reachable);
    for (const { from, to } of this.#links.values()) if (this.#isApart(from, to)) this.block(from, to);
  }

  #isApart(from: number, to: number): boolean {
    return this.#confinements.get(from)?.has(to) === false || this.#confinements.get(to)?.has(from) === false;
  }

  isBlocked(from: number, to: number): boolean {
    return this.#link(from, to).blocked;
  }

  /** The applied index of `peer` that the server `by` has heard of; 0 if none. */
  appliedAsHeard(peer: number, by: number): number {
    return this.#endpoints.get(by)?.heardApplied.get(peer) ?? 0;
  }

  /** Resets a link: both ends notice at once, and batches in flight are lost. Returns whether the link was up. */
  reset(from: number, to: number): boolean {
    const link = this.#link(from, to);
    const wasUp = link.up !== undefined;
    this.#break(link);
    return wasUp;
  }

  /** The process is gone. If `silently`, its whole machine is, so the peers are not notified. */
  gone(member: number, silently: boolean): void {
    const endpoint = this.#endpoints.get(member);
    if (endpoint === undefined) return;
    this.#endpoints.delete(member);
    if (this.#atAddress.get(endpoint.address) === endpoint) {
      this.#atAddress.delete(endpoint.address);
      if (silently) this.#dark.add(endpoint.address);
    }
    for (const link of this.#links.values()) {
      if (link.up === undefined) continue;
      if (link.from === member) {
        link.up = undefined;
        link.epoch += 1;
        link.held = [];
      } else if (link.to === member) {
        if (silently) this.#breakUnlessMended(link);
        else this.#break(link);
      }
    }
  }

  #breakUnlessMended(link: Link): void {
    if (link.up === undefined || link.breaking) return;
    link.breaking = true;
    this.#time.after(this.#random.between(stallMs, 2 * stallMs), this.#time.world, 'input', () => {
      link.breaking = false;
      // The link may have come up again in the meantime, so check whether it is broken now.
      if (link.up === undefined) return;
      const receiver = this.#endpoints.get(link.to);
      if (link.blocked || receiver === undefined || receiver !== link.up.receiver) this.#break(link);
    });
  }

  #break(link: Link): void {
    const { up } = link;
    if (up === undefined) return;
    link.up = undefined;
    link.epoch += 1;
    link.held = [];
    const { sender } = up;
    link.missedBy = sender;
    this.#time.after(0, sender.life, 'input', () => {
      sender.events.disconnected(asMemberId(link.to));
      this.#dialLater(link, firstRedialMs);
    });
  }

  // ---- links ----

  #dialLater(link: Link, meanMs: number): void {
    if (link.dialing || link.up !== undefined) return;
    const sender = this.#endpoints.get(link.from);
    if (sender === undefined || !sender.members.has(link.to)) return;
    link.dialing = true;
    this.#time.after(this.#random.between(meanMs / 2, meanMs * 1.5), sender.life, 'timer', () => {
      link.dialing = false;
      this.#dial(link);
    });
  }

  #dial(link: Link): void {
    const sender = this.#endpoints.get(link.from);
    const peer = sender?.members.get(link.to);
    if (sender === undefined || peer === undefined || link.up !== undefined || link.dialing) return;
    const receiver = this.#atAddress.get(peer.address);
    const back = this.#link(link.to, link.from);
    if (
      receiver === undefined ||
      receiver.name !== peer.name ||
      link.blocked ||
      back.blocked ||
      receiver.life.stopped
    ) {
      if (this.#isRefused(link, back, peer.address)) this.#refuse(link, back, sender);
      this.#dialLater(link, 2 * redialMs);
      return;
    }
    link.dialing = true;
    link.attempts += 1;
    const attempt = link.attempts;
    this.#time.after(2 * this.#latencyMs(), receiver.life, 'input', () => {
      if (link.attempts !== attempt) return;
      link.dialing = false;
      if (this.#endpoints.get(link.from) !== sender) {
        // The process that dialed is gone. The next process of this server dials for itself.
        this.#dialLater(link, redialMs);
        return;
      }
      this.#arrive(link, sender, receiver);
    });
    this.#time.after(dialTimeoutMs, sender.life, 'timer', () => {
      if (!link.dialing || link.attempts !== attempt) return;
      link.dialing = false;
      link.attempts += 1;
      this.#dial(link);
    });
  }

  /** Whether an attempt is refused at once, by the machine or by a firewall. Otherwise it gets no answer. */
  #isRefused(link: Link, back: Link, address: string): boolean {
    if (link.blocked) return link.refuses;
    return !back.blocked && !this.#atAddress.has(address) && !this.#dark.has(address);
  }

  /**
   * The connection was refused. As the real links do, the sender concludes that the peer's process has ended, but only if it
   * had a link to that process, and the peer has none to the sender.
   */
  #refuse(link: Link, back: Link, sender: Endpoint): void {
    if (link.missedBy !== sender) return;
    this.#time.after(2 * this.#latencyMs(), sender.life, 'input', () => {
      if (link.missedBy !== sender || link.up !== undefined || back.up !== undefined) return;
      link.missedBy = undefined;
      this.#counts.add(this.#endpoints.has(link.to) ? 'peer taken for ended' : 'peer ended');
      this.#trace.say(`${link.from} considers ${link.to} ended: its port refuses connections`);
      sender.events.ended(asMemberId(link.to));
    });
  }

  #arrive(link: Link, sender: Endpoint, receiver: Endpoint): void {
    const isThere = this.#endpoints.get(receiver.id) === receiver;
    if (!isThere || !sender.members.has(link.to) || link.blocked || link.up !== undefined) {
      this.#dialLater(link, redialMs);
      return;
    }
    const refusal = this.shunned.has(link.from) ? shunning : admission(link, sender, receiver);
    if (refusal !== undefined) {
      this.#counts.add(refusal.removed ? 'link refused: removed' : 'link refused');
      this.#trace.say(`${receiver.id} refuses ${link.from}: ${refusal.reason}`);
      this.#onRefused(link.from, receiver.id, refusal);
      this.#time.after(this.#latencyMs(), sender.life, 'input', () => {
        if (sender.members.has(link.to)) sender.events.refused(asMemberId(link.to), refusal);
      });
      this.#dialLater(link, 10 * redialMs);
      return;
    }
    link.up = { sender, receiver };
    link.missedBy = undefined;
    receiver.letIn.add(sender);
    link.epoch += 1;
    link.lastArrivalMs = 0;
    link.busyUntilMs = 0;
    this.#time.after(this.#latencyMs(), sender.life, 'input', () => {
      if (link.up?.sender === sender) sender.events.connected(asMemberId(link.to), peerProtocolVersion);
    });
    // The receiver knows that the sender is up, so it dials back at once.
    this.#dial(this.#link(link.to, link.from));
  }

  transport(presence: Presence): PeerTransport {
    const { id: self, life } = presence;
    let members: ReadonlyMap<number, PeerAddress> = new Map();
    let endpoint: Endpoint | undefined;
    return {
      start: (events: PeerEvents): Promise<void> => {
        endpoint = { ...presence, events, members, heardApplied: new Map(), letIn: new Set() };
        this.#endpoints.set(self, endpoint);
        this.#atAddress.set(presence.address, endpoint);
        this.#dark.delete(presence.address);
        // Forget the attempts of an earlier process of this member.
        for (const link of this.#links.values()) {
          if (link.from !== self) continue;
          link.dialing = false;
          link.attempts += 1;
        }
        this.#follow(endpoint);
        return Promise.resolve();
      },
      setMembers: (now): void => {
        members = new Map(now.filter(({ id }) => id !== self).map((member) => [member.id, member]));
        if (endpoint === undefined) return;
        const { life: own } = endpoint;
        endpoint.members = members;
        const changed = endpoint;
        // Later, because this is called from within the server, and real sockets close a moment later too.
        this.#time.after(0, own, 'input', () => this.#follow(changed));
      },
      send: (to: MemberId, batch: PeerBatch): boolean => life.alive && this.#send(self, to, batch),
      resetLinks: () => {
        if (life.alive) for (const to of endpoint?.members.keys() ?? []) this.reset(self, to);
      },
      sendSnapshot: (to: MemberId, term: Term, source: SnapshotSource) =>
        this.#snapshots.send(self, life, to, term, source),
      sendStream: (to, packet) =>
        life.alive && endpoint !== undefined && this.#streams.send(endpoint, to, packet),
      closeStreams: (peer) => {
        if (endpoint !== undefined) this.#streams.close(endpoint, peer);
      },
      close: (): Promise<void> => {
        this.gone(self, false);
        return Promise.resolve();
      },
    };
  }

  /** Breaks links to servers that are no longer members, and dials the new ones. */
  #follow(endpoint: Endpoint): void {
    const { id: self, members } = endpoint;
    if (this.#endpoints.get(self) !== endpoint) return;
    for (const link of this.#links.values()) {
      if (link.up === undefined) continue;
      if (link.from === self && !members.has(link.to)) this.#break(link);
      if (link.to === self && !this.#mayStay(link, link.up.sender, endpoint)) this.#break(link);
    }
    for (const other of members.keys()) this.#dialLater(this.#link(self, other), 4);
  }

  /** Whether the receiver would still accept the sender: it may know more by now. If not, the next attempt gets the reason. */
  #mayStay({ from }: Link, sender: Endpoint, receiver: Endpoint): boolean {
    if (receiver.members.get(from)?.name !== sender.name) return false;
    return receiver.accept(asMemberId(from), sender.presence) === undefined;
  }

  #send(from: number, to: number, batch: PeerBatch): boolean {
    const link = this.#link(from, to);
    if (link.up === undefined) return false;
    for (const message of batch.raft) this.#onSent(message);
    if (link.blocked) {
      if (link.held.length >= heldMax) return false;
      link.held.push({ batch });
      return true;
    }
    this.#carry(link, batch);
    return true;
  }

  #carry(link: Link, batch: PeerBatch): void {
    const { up, epoch } = link;
    if (up === undefined) return;
    const kept = this.#raftMessages(up.sender, link, batch);
    const rest = kept === batch.raft ? batch : { ...batch, raft: kept };
    const atMs = Math.max(this.#sentAtMs(link, rest) + this.#latencyMs(), link.lastArrivalMs);
    link.lastArrivalMs = atMs;
    const frames = this.#encodes ? encodeBatch(rest) : undefined;
    this.#time.at(atMs, up.receiver.life, 'input', () => {
      for (const given of frames?.flatMap(decoded) ?? [rest]) {
        // The first part may have made the receiver close the link.
        if (link.epoch !== epoch) return;
        for (const message of given.raft) this.#trace.note(describeRaft, message);
        if (given.status !== undefined) up.receiver.heardApplied.set(link.from, given.status.appliedIndex);
        this.#onReceived(link.to, link.from, given);
        up.receiver.events.received(asMemberId(link.from), up.sender.presence.incarnation, given);
      }
    });
  }

  /** Queues the batch on a narrow link. Returns when its last byte leaves. */
  #sentAtMs(link: Link, batch: PeerBatch): number {
    const { nowMs } = this.#time;
    if (link.bytesPerSecond === Infinity) return nowMs;
    const bytes = encodeBatch(batch).reduce((sum, { length }) => sum + length, 0);
    const startMs = Math.max(nowMs, link.busyUntilMs);
    link.busyUntilMs = startMs + (1000 * bytes) / link.bytesPerSecond;
    for (let sent = tlsRecordBytes; sent < bytes; sent += tlsRecordBytes) {
      const atMs = Math.ceil(startMs + (1000 * sent) / link.bytesPerSecond) + progressAfterMs;
      if (atMs < link.busyUntilMs) this.#reportProgress(link, atMs);
    }
    return Math.ceil(link.busyUntilMs);
  }

  #reportProgress(link: Link, atMs: number): void {
    const { up, epoch, from, to } = link;
    if (up === undefined) return;
    this.#time.at(atMs, up.receiver.life, 'input', () => {
      if (link.epoch !== epoch || link.blocked) return;
      up.receiver.events.transferring(asMemberId(from), 'in');
      if (this.isBlocked(to, from)) return;
      this.#time.after(this.#latencyMs(), up.sender.life, 'input', () =>
        up.sender.events.transferring(asMemberId(to), 'out'),
      );
    });
  }

  /** The messages that travel with the batch. The others are lost, or delayed and sent by themselves. */
  #raftMessages(sender: Endpoint, link: Link, batch: PeerBatch): readonly Message[] {
    const { loss, duplication, reordering, reorderMs } = this.conditions;
    const lost = batch.raft.find((message) => this.#loses(message));
    if (lost === undefined && loss === 0 && duplication === 0 && reordering === 0) return batch.raft;
    const kept: Message[] = [];
    for (const message of batch.raft) {
      if (message === lost || this.#random.chance(loss)) {
        this.#counts.add('message lost');
        this.#trace.note(describeLost, message);
        continue;
      }
      if (this.#random.chance(duplication)) {
        this.#counts.add('message doubled');
        this.#sendLate(sender, link, message, batch.forwardTerm);
      }
      if (this.#random.chance(reordering)) {
        this.#counts.add('message reordered');
        this.#sendLate(sender, link, message, batch.forwardTerm, reorderMs);
      } else kept.push(message);
    }
    return kept;
  }

  /** Delivers a message that was sent before once more. Its sender must still run, and have a link to the receiver. */
  repeat(message: Message): void {
    const sender = this.#endpoints.get(message.from);
    if (sender !== undefined)
      this.#sendLate(sender, this.#link(message.from, message.to), message, message.term, 0);
  }

  /**
   * Delivers a message by itself, even if the link has ended or the receiver has been restarted. But the receiver must have
   * accepted the sender's link: a server ignores senders that have not sent it their run and the state of their disk.
   */
  #sendLate(
    sender: Endpoint,
    link: Link,
    message: Message,
    forwardTerm: number,
    withinMs = this.conditions.reorderMs * 3,
  ): void {
    const { incarnation } = sender.presence;
    const delayMs = this.#latencyMs() + Math.round(this.#random.between(0, withinMs));
    this.#time.after(delayMs, this.#time.world, 'input', () => {
      const receiver = this.#endpoints.get(link.to);
      if (receiver === undefined || link.blocked || !receiver.members.has(link.from)) return;
      this.#time.after(0, receiver.life, 'input', () => {
        if (!receiver.letIn.has(sender)) return;
        this.#trace.note(describeLate, message);
        receiver.events.received(asMemberId(link.from), incarnation, {
          raft: [message],
          forward: [],
          forwardTerm,
        });
      });
    });
  }
}

const describeBlocked = ({ from, to }: Link): string => `the network ${from}→${to} is cut`;
const describeMended = ({ from, to }: Link): string => `the network ${from}→${to} is restored`;
