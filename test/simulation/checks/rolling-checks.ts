/** A rolling step takes no member down while too many others have been off for so long that the servers must know it. */
import type { Step } from '../../../src/orchestration/plans/model/index.ts';
import type { FleetNode } from '../fleet/node.ts';
import type { ProgramWorld } from '../programs.ts';
import { nodesAtOnce } from './step-rules.ts';

/** The servers notice a dead connection after 45 s. */
const noticedWithinMs = 55_000;
/** The leader reviews unclaimed orders every 5 s. */
const withdrawnWithinMs = 10_000;

/** All tries of one node's work, reboot or check share this part of the order's key. */
const withoutAttempt = (key: string): string => key.slice(0, key.lastIndexOf('.'));

/** All times are simulated time. */
export class RollingChecks {
  readonly #world: ProgramWorld;
  readonly #nodes: ReadonlyMap<string, FleetNode>;
  readonly #orderedAtMs = new Map<string, number>();
  /** By `withoutAttempt`. */
  readonly #firstClaims = new Map<string, { readonly key: string; readonly atMs: number }>();
  /** By `withoutAttempt`. */
  readonly #succeededAtMs = new Map<string, number>();
  #disturbedAtMs = 0;

  constructor(world: ProgramWorld, nodes: ReadonlyMap<string, FleetNode>) {
    this.#world = world;
    this.#nodes = nodes;
  }

  /** After an election or a server fault, the servers need time to notice dead nodes. */
  clusterDisturbed(): void {
    this.#disturbedAtMs = this.#world.time.nowMs;
  }

  ordered(key: string): void {
    this.#orderedAtMs.set(key, this.#world.time.nowMs);
  }

  claimed(key: string): void {
    const work = withoutAttempt(key);
    if (!this.#firstClaims.has(work)) this.#firstClaims.set(work, { key, atMs: this.#world.time.nowMs });
  }

  succeeded(key: string): void {
    this.#succeededAtMs.set(withoutAttempt(key), this.#world.time.nowMs);
  }

  /** A node starts the step's work. Once a member has claimed an order, it may finish the step. */
  started(key: string, run: string, step: Step): void {
    const takesDown = step.work.kind === 'reboot' || step.reboot !== undefined || step.turn !== undefined;
    const claim = this.#firstClaims.get(withoutAttempt(key));
    if (!takesDown || nodesAtOnce(step) >= step.targets.length || claim?.key !== key) return;
    const decidedAtMs = Math.max(this.#orderedAtMs.get(key) ?? 0, claim.atMs - withdrawnWithinMs);
    const down = step.targets.filter(
      (node) =>
        Math.max(this.#downSinceMs(node, run, step), this.#disturbedAtMs) + noticedWithinMs < decidedAtMs,
    );
    if (down.length > (step.maxFailures ?? 0))
      this.#world.fail('rolling steps', `${key} takes its node down while ${down.join(', ')} is off`);
  }

  /** Infinity for a member that is on, or that the step itself has taken down: other checks count those. */
  #downSinceMs(node: string, run: string, { name, reboot, check }: Step): number {
    const offSinceMs = this.#nodes.get(node)?.offSinceMs ?? Infinity;
    const work = `nodes/${node}/orders/${run}/${name}`;
    if (!this.#firstClaims.has(work)) return offSinceMs;
    const last = (check && `${work}.check`) ?? (reboot && `${work}.reboot`) ?? work;
    return Math.max(offSinceMs, this.#succeededAtMs.get(last) ?? Infinity);
  }
}
