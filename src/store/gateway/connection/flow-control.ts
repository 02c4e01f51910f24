/** Watches the traffic of one connection: pauses reading under backpressure, and closes the connection of a stalled or silent agent. */
import { closeCodes } from '../../../protocol/index.ts';
import type { GatewaySetup } from '../setup.ts';
import type { AgentWebSocket } from '../sockets/listener.ts';
import type { Outbox } from './outbox.ts';
import type { Requests } from './requests.ts';
import { StallWatch } from './stall-watch.ts';

/** What the flow control needs from its connection. */
export interface FlowOwner {
  readonly ended: boolean;
  ping(): void;
  close(code: number, reason: string): void;
  /** A connection is congested while much is unsent, or reading is paused. */
  congestionChanged(isCongested: boolean): void;
}

interface FlowParts {
  readonly ws: AgentWebSocket;
  readonly setup: GatewaySetup;
  readonly outbox: Outbox;
  readonly requests: Requests;
  readonly owner: FlowOwner;
}

export class FlowControl {
  readonly #ws: AgentWebSocket;
  readonly #setup: GatewaySetup;
  readonly #outbox: Outbox;
  readonly #requests: Requests;
  readonly #owner: FlowOwner;
  #lastHeardAtMs: number;
  #isReadingPaused = false;
  #bytesReadWhileFull = 0;
  #isCongested = false;
  /** Created at the first congestion. */
  #stallWatch: StallWatch | undefined;

  constructor({ ws, setup, outbox, requests, owner }: FlowParts) {
    this.#ws = ws;
    this.#setup = setup;
    this.#outbox = outbox;
    this.#requests = requests;
    this.#owner = owner;
    this.#lastHeardAtMs = setup.clock.nowMs();
  }

  /** The agent has shown that it is alive. */
  heard(): void {
    this.#lastHeardAtMs = this.#setup.clock.nowMs();
  }

  /** A message of this size has arrived. */
  received(bytes: number): void {
    this.heard();
    if (this.#outbox.full) this.#bytesReadWhileFull += bytes;
  }

  /** Call it after each flush of the outbox. */
  update(): void {
    this.#applyBackpressure();
    this.#trackCongestion();
  }

  #applyBackpressure(): void {
    const { readBytesWhileFullMax, writeBytesInFlightMax } = this.#setup.limits;
    if (!this.#outbox.full) this.#bytesReadWhileFull = 0;
    const pause =
      this.#bytesReadWhileFull > readBytesWhileFullMax || this.#requests.writeBytes > writeBytesInFlightMax;
    if (pause === this.#isReadingPaused) return;
    this.#isReadingPaused = pause;
    if (pause) {
      this.#ws.pause();
    } else {
      // No pong could be read during the pause, so restart the silence timeout.
      this.#lastHeardAtMs = this.#setup.clock.nowMs();
      this.#ws.resume();
    }
  }

  #trackCongestion(): void {
    const congested = this.#outbox.congested || this.#isReadingPaused;
    if (congested === this.#isCongested) return;
    this.#isCongested = congested;
    this.#stallWatch ??= new StallWatch();
    if (congested) this.#stallWatch.start(this.#outbox.progress, this.#setup.clock.nowMs());
    else this.#stallWatch.stop(this.#setup.clock.nowMs());
    this.#owner.congestionChanged(congested);
  }

  /** Call it once a second while the connection is congested. */
  checkStalled(nowMs: number): void {
    // The agent's pings are not read, and it would take this server for frozen.
    if (!this.#owner.ended && this.#isReadingPaused && !this.#outbox.hasUnsentBytes) this.#owner.ping();
    if (this.#owner.ended) return;
    const stalledMs = this.#stallWatch?.check(this.#outbox.progress, this.#outbox.congested, nowMs) ?? 0;
    if (stalledMs >= this.#setup.limits.stallMs) this.#closeAsStalled(stalledMs);
  }

  /** Closes the connection if the agent has been silent for too long. Returns whether it is still open. */
  checkSilence(nowMs: number): boolean {
    // An agent that reads its data is alive too. While reading is paused, no pong can be seen, so silence is ignored.
    const aliveAtMs = Math.max(this.#lastHeardAtMs, this.#stallWatch?.readAtMs ?? -Infinity);
    if (this.#isReadingPaused || nowMs - aliveAtMs < this.#setup.limits.silenceMs) return true;
    if (this.#outbox.congested) this.#closeAsStalled(nowMs - aliveAtMs);
    else this.#owner.close(closeCodes.noPong, `no pong for ${Math.round((nowMs - aliveAtMs) / 1000)} s`);
    return false;
  }

  #closeAsStalled(stalledMs: number): void {
    const seconds = Math.round(stalledMs / 1000);
    const advice =
      this.#requests.subscriptions.size === 0
        ? 'reconnect and read faster'
        : `resume from revision ${this.#requests.subscriptions.sentRevision}`;
    this.#owner.close(closeCodes.slowConsumer, `slow consumer: nothing was read for ${seconds} s; ${advice}`);
  }
}
