/** How long a client may have to wait, given the faults so far, and the waits that are measured against that. */
import type { VirtualTime } from '../clock.ts';
import type { Burden, ServerFault } from './plan.ts';

/** For a request if a server is silent, or if none is faulty. */
const silentServerMs = 5000;
/** For a request if a server answers, but makes no progress. */
export const stalledServerMs = 10_000;
/** For a client that only awaits or subscribes. */
const listenerMs = 15_000;
/** The random phase may have left no majority, so clients may be in their longest pause between two attempts. */
const recoveryMs = 10_000;
/** A new client's write is two entries. Each waits for a sync and needs one, on the leader and on a follower. */
const syncsPerRequest = 8;
/** A new client needs five round trips for its first write. */
const tripsPerRequest = 10;
/** Each of a new client's two entries may wait for three values of a flood. */
const transfersPerRequest = 6;

/** How long a large value takes to cross an agent's narrow link. */
export const largeTransferMs = 8000;

/** A server that only fails to receive is not silent. Its pings count as signs of life, because a busy server sends them instead of pongs. */
const silentKinds: ReadonlySet<string> = new Set<ServerFault['kind']>([
  'killed',
  'frozen',
  'machine_lost',
  'mute_to_agents',
]);

interface Wait {
  readonly what: () => string;
  readonly kind: 'request' | 'news';
  readonly sinceMs: number;
}

export class Bounds {
  /** Until everybody has been served after the healing. */
  isRecovering = true;
  readonly #time: VirtualTime;
  readonly #waits = new Set<Wait>();
  readonly #msByServer = new Map<number, number>();
  #slownessMs = 0;
  /** Nothing is promised before the healing. */
  #lastFaultAtMs = Infinity;

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  healed(): void {
    this.#lastFaultAtMs = this.#time.nowMs;
  }

  struck(server: number, kind: ServerFault['kind'] | 'unhealed'): void {
    const boundMs = silentKinds.has(kind) ? silentServerMs : stalledServerMs;
    // A frozen server is silent, whatever was wrong with it before.
    const earlierMs = kind === 'frozen' ? 0 : (this.#msByServer.get(server) ?? 0);
    this.#msByServer.set(server, Math.max(boundMs, earlierMs));
    this.#lastFaultAtMs = this.#time.nowMs;
  }

  burdened(burden: Burden): void {
    this.#lastFaultAtMs = this.#time.nowMs + (burden.kind === 'clients_pause' ? burden.forMs : 0);
    if (burden.kind === 'all_disks_slow' || burden.kind === 'all_disks_stutter')
      this.#slownessMs += syncsPerRequest * burden.syncMs;
    if (burden.kind === 'flood')
      this.#slownessMs += (transfersPerRequest * 1000 * burden.valueBytes) / burden.bytesPerSecond;
    if (burden.kind === 'large_upload')
      this.#slownessMs += (1000 * burden.valueBytes) / burden.bytesPerSecond;
    if (burden.kind === 'narrow_agent_link') this.#slownessMs += largeTransferMs;
    if (burden.kind === 'distant_agents') this.#slownessMs += tripsPerRequest * burden.latencyMs;
  }

  /** What slow disks or links add to every bound. An election needs as many syncs again as a request. */
  get slownessMs(): number {
    return this.#slownessMs * (1 + this.#msByServer.size);
  }

  /** A client may try one faulty server after the other, so their bounds add up. */
  get requestMs(): number {
    const faultsMs = [...this.#msByServer.values()].reduce((sum, ms) => sum + ms, 0);
    return Math.max(silentServerMs, faultsMs) + this.slownessMs + (this.isRecovering ? recoveryMs : 0);
  }

  /** By then every client has left the faulty servers, even one that only listens. */
  get settledAtMs(): number {
    const firstServerMs = Math.min(stalledServerMs, ...this.#msByServer.values());
    return this.#lastFaultAtMs + listenerMs + Math.max(0, this.requestMs - firstServerMs);
  }

  /** Returns the function that ends the wait. */
  begin(kind: Wait['kind'], what: Wait['what']): () => void {
    const wait = { kind, what, sinceMs: this.#time.nowMs };
    this.#waits.add(wait);
    return () => void this.#waits.delete(wait);
  }

  /** Whether all waits that began by then have ended. */
  isServedUpTo(atMs: number): boolean {
    return [...this.#waits].every(({ sinceMs }) => sinceMs > atMs);
  }

  /** The first wait that has exceeded its bound, in words. */
  get overdue(): string | undefined {
    const { nowMs } = this.#time;
    for (const { kind, what, sinceMs } of this.#waits) {
      const dueAtMs = Math.max(sinceMs, this.#lastFaultAtMs) + this.requestMs;
      if (nowMs <= dueAtMs || (kind === 'news' && nowMs <= this.settledAtMs)) continue;
      const [waitedMs, afterMs] = [nowMs - sinceMs, nowMs - this.#lastFaultAtMs].map(Math.round);
      return `${what()} has waited for ${waitedMs} ms, ${afterMs} ms after the last fault`;
    }
    return undefined;
  }
}
