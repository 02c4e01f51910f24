/** Virtual time: the queue of scheduled events, and the clocks of the machines. */
import type { Environment, Timer } from '../../src/store/server/index.ts';
import { drainMicrotasks } from './microtasks.ts';
import type { Random } from './random.ts';

/** The life of one process. Each event belongs to one. Events of a dead process never happen, those of a paused one wait. */
export class Life {
  readonly name: string;
  alive = true;
  /** While the process is paused: the events that wait for it. undefined if it is not paused. */
  held: Scheduled[] | undefined;
  /** The process is busy until then. Events that come due meanwhile wait in `line`. */
  busyUntilMs = 0;
  line: Scheduled[] = [];

  constructor(name: string) {
    this.name = name;
  }

  get stopped(): boolean {
    return this.held !== undefined;
  }
}

/** `timer`: a timer of the process itself. `input`: anything from outside. `line`: the next event that waited in line. */
export type EventKind = 'timer' | 'input' | 'line';

export class Scheduled {
  readonly atMs: number;
  readonly order: number;
  readonly life: Life;
  readonly kind: EventKind;
  readonly callback: () => void;
  cancelled = false;

  constructor(atMs: number, order: number, life: Life, kind: EventKind, callback: () => void) {
    this.atMs = atMs;
    this.order = order;
    this.life = life;
    this.kind = kind;
    this.callback = callback;
  }
}

const before = (one: Scheduled, other: Scheduled): boolean =>
  one.atMs < other.atMs || (one.atMs === other.atMs && one.order < other.order);

export class VirtualTime {
  /** For events that belong to no process. */
  readonly world = new Life('world');
  /** Called after each event, once all promises that it settled have been handled. */
  afterEvent: ((life: Life) => void) | undefined;
  #nowMs = 0;
  #order = 0;
  /** Lower than any `#order`, so that when a process resumes, delayed events run before those that arrive at that instant. */
  #piledUpOrder = Number.MIN_SAFE_INTEGER;
  #events = 0;
  readonly #heap: Scheduled[] = [];

  get nowMs(): number {
    return this.#nowMs;
  }

  /** How many events have happened. */
  get events(): number {
    return this.#events;
  }

  at(atMs: number, life: Life, kind: EventKind, callback: () => void): Scheduled {
    this.#order += 1;
    const scheduled = new Scheduled(Math.max(atMs, this.#nowMs), this.#order, life, kind, callback);
    this.#push(scheduled);
    return scheduled;
  }

  after(delayMs: number, life: Life, kind: EventKind, callback: () => void): Scheduled {
    return this.at(this.#nowMs + delayMs, life, kind, callback);
  }

  /** Pauses a process. Everything else continues. */
  stop(life: Life): void {
    life.held ??= [];
  }

  /** Resumes a process with the events that have piled up: timers first, as Node does it, or in the order of time. */
  resume(life: Life, timersFirst: boolean): void {
    const { held } = life;
    if (held === undefined) return;
    life.held = undefined;
    const order = timersFirst
      ? [...held.filter(({ kind }) => kind === 'timer'), ...held.filter(({ kind }) => kind !== 'timer')]
      : held;
    for (const event of order) if (!event.cancelled) this.#again(event);
  }

  /** Schedules a delayed event for now. If it is a timer, the process can still cancel it. */
  #again(event: Scheduled): void {
    this.#piledUpOrder += 1;
    const again = new Scheduled(this.#nowMs, this.#piledUpOrder, event.life, event.kind, () => {
      if (!event.cancelled) event.callback();
    });
    this.#push(again);
  }

  /** Runs the next event that is due by `untilMs`. If there is none, sets the time to `untilMs` and returns false. */
  runNext(untilMs: number): boolean {
    for (;;) {
      const next = this.#heap[0];
      if (next === undefined || next.atMs > untilMs) {
        this.#nowMs = Math.max(this.#nowMs, untilMs);
        return false;
      }
      this.#pop();
      const { life } = next;
      if (next.cancelled || !life.alive) continue;
      this.#nowMs = next.atMs;
      if (life.held !== undefined) {
        life.held.push(next);
        continue;
      }
      if (next.kind !== 'line' && (life.busyUntilMs > this.#nowMs || life.line.length > 0)) {
        this.#lineUp(next);
        continue;
      }
      this.#events += 1;
      next.callback();
      drainMicrotasks();
      this.afterEvent?.(life);
      return true;
    }
  }

  #lineUp(event: Scheduled): void {
    const { life } = event;
    life.line.push(event);
    if (life.line.length === 1) this.at(life.busyUntilMs, life, 'line', () => this.#nextInLine(life));
  }

  #nextInLine(life: Life): void {
    const next = life.line[0];
    if (next === undefined) return;
    if (!next.cancelled) next.callback();
    life.line.shift();
    if (life.line.length > 0) this.at(life.busyUntilMs, life, 'line', () => this.#nextInLine(life));
  }

  #push(scheduled: Scheduled): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(scheduled);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent] as Scheduled;
      if (!before(scheduled, above)) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = scheduled;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop();
    const { length } = heap;
    if (last === undefined || length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= length) break;
      if (child + 1 < length && before(heap[child + 1] as Scheduled, heap[child] as Scheduled)) child += 1;
      const below = heap[child] as Scheduled;
      if (!before(below, last)) break;
      heap[at] = below;
      at = child;
    }
    heap[at] = last;
  }
}

/** November 2023. Any moment would do. */
export const wallStartMs = 1_700_000_000_000;

/** The clocks of one machine: a monotonic one and a wall clock. They outlive its processes. */
export class MachineClock {
  readonly #time: VirtualTime;
  /** Milliseconds that this machine counts per simulated millisecond. */
  #rate = 1;
  #rateSinceMs = 0;
  #monotonicThenMs = 0;
  wallOffsetMs: number;
  /** Simulates a slow processor: each reading of the clock takes this long. */
  lookTakesMs = 0;
  /** A slow processor, too: to apply an entry takes this long. */
  entryTakesMs = 0;
  #lastLookMs = 0;

  constructor(time: VirtualTime, wallOffsetMs: number) {
    this.#time = time;
    this.wallOffsetMs = wallOffsetMs;
  }

  get rate(): number {
    return this.#rate;
  }

  set rate(rate: number) {
    this.#monotonicThenMs = this.#oscillatorMs();
    this.#rateSinceMs = this.#time.nowMs;
    this.#rate = rate;
  }

  #oscillatorMs(): number {
    return this.#monotonicThenMs + (this.#time.nowMs - this.#rateSinceMs) * this.#rate;
  }

  /** `life` is the process that reads the clock, and that is busy for as long as the reading takes. */
  monotonicMs(life?: Life): number {
    const nowMs = this.#oscillatorMs();
    if (life === undefined || (this.lookTakesMs === 0 && nowMs >= this.#lastLookMs)) {
      return Math.max(nowMs, this.#lastLookMs);
    }
    this.#lastLookMs = Math.max(nowMs, this.#lastLookMs) + this.lookTakesMs;
    life.busyUntilMs = this.#time.nowMs + this.worldMs(this.#lastLookMs - nowMs);
    return this.#lastLookMs;
  }

  /** The process has applied an entry. */
  entryApplied(life: Life): void {
    if (this.entryTakesMs === 0) return;
    const nowMs = this.#oscillatorMs();
    this.#lastLookMs = Math.max(nowMs, this.#lastLookMs) + this.entryTakesMs;
    life.busyUntilMs = this.#time.nowMs + this.worldMs(this.#lastLookMs - nowMs);
  }

  wallMs(): number {
    return Math.floor(wallStartMs + this.#oscillatorMs() + this.wallOffsetMs);
  }

  /** How much simulated time passes while this machine counts `durationMs`. */
  worldMs(durationMs: number): number {
    return durationMs / this.#rate;
  }

  environment(life: Life, random: Random): Environment {
    const time = this.#time;
    return {
      wallMs: () => this.wallMs(),
      monotonicMs: () => this.monotonicMs(life),
      random: random.next,
      randomBytes: (count) => random.bytes(count),
      defer: (callback) => {
        time.after(0, life, 'input', callback);
      },
      setTimer: (delayMs, callback): Timer => {
        const scheduled = time.after(this.worldMs(delayMs), life, 'timer', callback);
        return {
          cancel: () => {
            scheduled.cancelled = true;
          },
        };
      },
    };
  }
}
