import {
  peerProtocolVersion,
  type AcceptPeer,
  type PeerBatch,
  type PeerEvents,
  type PeerPresence,
  type PeerRefusal,
  type PeerTransport,
  type SnapshotSource,
} from '../../../../src/store/peers/index.ts';
import type { MemberId, Term } from '../../../../src/store/raft/index.ts';
import type { VirtualTime } from './virtual-time.ts';

/** A process on the network. */
interface Endpoint {
  readonly presence: PeerPresence;
  readonly acceptPeer: AcceptPeer;
  /** Runs the work that a message causes. A suspended process does it later. */
  readonly takesUp: (work: () => void) => void;
}

/** The links of one process. */
interface Side {
  readonly endpoint: Endpoint;
  members: ReadonlySet<number>;
  /** undefined until the transport is started. */
  events: PeerEvents | undefined;
  /** The peers to which it has open links. */
  readonly up: Set<number>;
}

/** How often a refused link is tried again. */
const redialMs = 500;
/** How long after the end of a process its peers learn that its port refuses connections. */
const refusedAfterMs = 10;

const progressEveryMs = 50;

const bytesOf = ({ raft, forward }: PeerBatch): number =>
  raft
    .flatMap((message) => (message.kind === 'append_request' ? message.entries : []))
    .map(({ payload }) => payload)
    .concat(forward)
    .reduce((sum, { length }) => sum + length, 0);

/** Links between servers in one process. They are reliable and ordered like TCP, and tests can cut them. */
export class VirtualNetwork {
  readonly #time: VirtualTime;
  readonly #sides = new Map<number, Side>();
  readonly #cut = new Set<string>();
  /** The links on which the next forwarded commands get lost. */
  readonly #losing = new Set<string>();
  /** The reasons of all refusals between servers, in order. */
  readonly refusals: string[] = [];
  readonly #lost = new Map<string, (batch: PeerBatch) => boolean>();
  /** The members that stand for a release that is too old. */
  readonly tooOld = new Set<number>();
  delayMs = 1;
  /** The bandwidth of each link, for entries and forwarded commands. */
  bytesPerSecond = Infinity;
  /** How long after a link is open its sender is notified. It can send at once. */
  tellAfterMs = 0;
  /** How long each part of a snapshot travels. */
  snapshotPartMs = 0;
  snapshotsSent = 0;

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  /** Why there can be no link from one server to the other. undefined if there can. */
  #obstacle(from: number, to: number): PeerRefusal | 'down' | undefined {
    const [sender, receiver] = [this.#sides.get(from), this.#sides.get(to)];
    if (!sender?.events || !receiver?.events || this.#cut.has(`${from}>${to}`)) return 'down';
    if (!sender.members.has(to)) return 'down';
    if (this.tooOld.has(from)) return 'down';
    if (this.tooOld.has(to)) return { reason: 'too old', removed: false, isTooOld: true };
    const refusal = receiver.endpoint.acceptPeer(from as MemberId, sender.endpoint.presence);
    if (receiver.members.has(from) || refusal !== undefined) return refusal;
    return { reason: `member ${from} is no member`, removed: false };
  }

  #isOpen(from: number, to: number): boolean {
    return this.#sides.get(from)?.up.has(to) === true && this.#obstacle(from, to) === undefined;
  }

  /** Opens the link if that is possible, or closes it if it must not stay, and reports the change. */
  #look(from: number, to: number): void {
    const side = this.#sides.get(from);
    if (!side?.events) return;
    const obstacle = this.#obstacle(from, to);
    if (obstacle === undefined) {
      if (side.up.has(to)) return;
      side.up.add(to);
      const tell = (): void => side.events?.connected(to as MemberId, peerProtocolVersion);
      if (this.tellAfterMs === 0) tell();
      else this.#time.after(this.tellAfterMs, tell);
      return;
    }
    if (obstacle !== 'down') {
      this.refusals.push(obstacle.reason);
      side.events.refused(to as MemberId, obstacle);
    }
    if (side.up.delete(to)) side.events.disconnected(to as MemberId);
  }

  #lookAgain(self: number, side: Side): void {
    this.#time.after(redialMs, () => {
      if (this.#sides.get(self) !== side || !side.events) return;
      side.endpoint.takesUp(() => {
        for (const other of side.members) if (!side.up.has(other)) this.#look(self, other);
        this.#lookAgain(self, side);
      });
    });
  }

  /** Cuts the way from one server to the other. */
  cut(from: number, to: number): void {
    this.#cut.add(`${from}>${to}`);
    this.#look(from, to);
  }

  /**
   * Loses the next commands that one server forwards to the other. That happens when a link breaks and is opened again before
   * the sender has noticed.
   */
  loseNextForward(from: number, to: number): void {
    this.#losing.add(`${from}>${to}`);
  }

  isolate(member: number, others: readonly number[]): void {
    for (const other of others) {
      if (other === member) continue;
      this.cut(member, other);
      this.cut(other, member);
    }
  }

  /** Mends all links, or only those between a member and some others. */
  heal(member?: number, others: readonly number[] = []): void {
    const cut = [...this.#cut].map((link) => link.split('>').map(Number) as [number, number]);
    const mended = cut.filter(
      ([from, to]) =>
        member === undefined ||
        (from === member && others.includes(to)) ||
        (to === member && others.includes(from)),
    );
    for (const [from, to] of mended) this.#cut.delete(`${from}>${to}`);
    for (const [from, to] of mended) this.#look(from, to);
  }

  /** Loses some batches from now on, although the link stays open. */
  lose(from: number, to: number, isLost: (batch: PeerBatch) => boolean): void {
    this.#lost.set(`${from}>${to}`, isLost);
  }

  /** Delivers a batch as if `from` had sent it. */
  inject(from: number, to: number, batch: PeerBatch): void {
    const incarnation = this.#sides.get(from)?.endpoint.presence.incarnation ?? 0;
    this.#sides.get(to)?.events?.received(from as MemberId, incarnation, batch);
  }

  /** Ends the process, or its whole machine. */
  crash(member: number, withMachine = false): void {
    this.#sides.delete(member);
    for (const [other, side] of this.#sides) {
      const hadLink = side.up.has(member);
      this.#look(other, member);
      if (hadLink && !withMachine) this.#time.after(refusedAfterMs, () => this.#refuse(other, side, member));
    }
  }

  #refuse(from: number, side: Side, to: number): void {
    side.endpoint.takesUp(() => {
      if (this.#sides.get(from) !== side || this.#sides.has(to) || this.#isCut(from, to)) return;
      side.events?.ended(to as MemberId);
    });
  }

  #isCut(one: number, other: number): boolean {
    return this.#cut.has(`${one}>${other}`) || this.#cut.has(`${other}>${one}`);
  }

  transport(self: number, endpoint: Endpoint): PeerTransport {
    const side: Side = { endpoint, members: new Set(), events: undefined, up: new Set() };
    this.#sides.set(self, side);
    /** Whether this process still runs. After a crash, another one may have taken its place. */
    const alive = (): boolean => this.#sides.get(self) === side && side.events !== undefined;
    const arrivals = new Map<MemberId, number>();
    let resets = 0;
    const busyUntilMs = new Map<MemberId, number>();
    /** Returns when the batch's last byte has left. Until then, both ends hear of its progress. */
    const transmit = (to: MemberId, batch: PeerBatch): number => {
      const startMs = Math.max(this.#time.nowMs, busyUntilMs.get(to) ?? 0);
      const endMs = startMs + (1000 * bytesOf(batch)) / this.bytesPerSecond;
      busyUntilMs.set(to, endMs);
      for (let atMs = startMs + progressEveryMs; atMs < endMs; atMs += progressEveryMs)
        this.#time.after(atMs - this.#time.nowMs, () => {
          if (!alive() || !this.#isOpen(self, to)) return;
          this.#sides.get(to)?.events?.transferring(self as MemberId, 'in');
          side.events?.transferring(to, 'out');
        });
      return endMs;
    };
    return {
      start: async (events: PeerEvents) => {
        side.events = events;
        for (const other of this.#sides.keys()) {
          if (other === self) continue;
          this.#look(self, other);
          this.#look(other, self);
        }
        this.#lookAgain(self, side);
      },
      setMembers: (members) => {
        side.members = new Set(members.map(({ id }): number => id).filter((id) => id !== self));
        // Not from within the server that says it.
        this.#time.after(0, () => {
          if (!alive()) return;
          for (const other of this.#sides.keys()) {
            if (other === self) continue;
            this.#look(self, other);
            this.#look(other, self);
          }
        });
      },
      send: (to: MemberId, batch: PeerBatch) => {
        if (!alive() || !this.#isOpen(self, to)) return false;
        if (batch.forward.length > 0 && this.#losing.delete(`${self}>${to}`)) return true;
        if (this.#lost.get(`${self}>${to}`)?.(batch) === true) return true;
        const receiver = this.#sides.get(to);
        const resetsBefore = resets;
        // Also when the delay has just become shorter: a later batch never overtakes an earlier one.
        const atMs = Math.max(transmit(to, batch) + this.delayMs, arrivals.get(to) ?? 0);
        arrivals.set(to, atMs);
        this.#time.after(atMs - this.#time.nowMs, () => {
          receiver?.endpoint.takesUp(() => {
            // A batch under way is lost with its link or receiver.
            if (this.#isOpen(self, to) && this.#sides.get(to) === receiver && resets === resetsBefore)
              receiver.events?.received(self as MemberId, endpoint.presence.incarnation, batch);
          });
        });
        return true;
      },
      resetLinks: () => {
        resets += 1;
        arrivals.clear();
        busyUntilMs.clear();
        this.#time.after(0, () => {
          for (const to of side.up) side.events?.disconnected(to as MemberId);
          side.up.clear();
        });
      },
      sendSnapshot: async (to: MemberId, term: Term, source: SnapshotSource) => {
        for (;;) {
          const part = await source.next();
          if (!part) break;
          if (this.snapshotPartMs > 0)
            await new Promise<void>((resolve) => {
              this.#time.after(this.snapshotPartMs, resolve);
            });
          if (!alive() || !this.#isOpen(self, to)) throw new Error('the link is cut');
          await this.#sides
            .get(to)
            ?.events?.snapshotPart(self as MemberId, { term, point: source.point, part });
        }
        this.snapshotsSent += 1;
      },
      // Streams are tested over real links, and in the simulation.
      sendStream: () => false,
      closeStreams: () => undefined,
      close: async () => {
        if (alive()) this.crash(self);
      },
    };
  }
}
