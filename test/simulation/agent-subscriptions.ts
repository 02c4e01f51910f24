/** An agent's subscriptions. It reads them, sometimes slowly, ends some, and resumes them later at the same position. */
import type { Client, Position, Subscription, SubscriptionEvent } from '../../src/client/index.ts';
import { SubscriptionLog } from '../workloads/index.ts';
import type { AgentWorld } from './agent.ts';
import type { Life } from './clock.ts';
import type { Random } from './random.ts';

/** The agent that has the subscriptions, with its present state. */
export interface SubscriptionOwner {
  readonly id: number;
  readonly lives: number;
  readonly quiet: boolean;
  readonly closing: boolean;
  /** Whether the error is explained by policies or revocations. */
  readonly refused: (error: unknown) => boolean;
}

interface Following {
  readonly name: string;
  readonly patterns: readonly string[];
  readonly slowMs: number;
  readonly reader: Subscription;
  readonly log: SubscriptionLog;
}

const describeEvent = ({
  name,
  event,
}: {
  readonly name: string;
  readonly event: SubscriptionEvent;
}): string =>
  event.kind === 'future' || event.kind === 'deleted'
    ? `${name}: ${event.kind} ${event.key} @${event.revision}`
    : `${name}: ${event.kind} @${event.position.revision}`;

export class AgentSubscriptions {
  readonly #owner: SubscriptionOwner;
  readonly #world: AgentWorld;
  readonly #random: Random;
  readonly #readers = new Set<Following>();
  #count = 0;

  constructor(owner: SubscriptionOwner, world: AgentWorld, random: Random) {
    this.#owner = owner;
    this.#world = world;
    this.#random = random;
  }

  /** Whether each reader has everything that its server has. */
  get areCurrent(): boolean {
    return [...this.#readers].every(({ reader }) => reader.isCurrent);
  }

  /** The agent reads none of its subscriptions any more. */
  end(): void {
    for (const following of this.#readers) this.#end(following);
  }

  /** Begins a subscription to random patterns, unless the client is closed. */
  begin(life: Life, client: Client): void {
    if (client.state.kind === 'closed') return;
    const random = this.#random;
    const patterns = random.chance(0.7) ? ['k/**'] : ['k/1', 'k/2', `k/${random.whole(1, 20)}`, 'none/*'];
    const slowMs = random.chance(0.3) ? random.whole(5, 400) : 0;
    this.#read(life, client, this.#subscribe(client, { patterns: [...new Set(patterns)], slowMs }));
  }

  #read(life: Life, client: Client, following: Following): void {
    const world = this.#world;
    const { name, reader, slowMs } = following;
    reader.next().then(
      (result) => {
        if (!life.alive || result.done === true || this.#owner.closing) return;
        const event = result.value;
        world.operations.add(`push: ${event.kind}`);
        world.trace.note(describeEvent, { name, event });
        following.log.add(event, reader.position, world.time.nowMs);
        if (!this.#owner.quiet && this.#random.chance(0.01)) this.#leave(life, client, following);
        else if (slowMs === 0 || this.#owner.quiet) this.#read(life, client, following);
        else {
          world.time.after(slowMs, life, 'timer', () => {
            if (!this.#owner.closing) this.#read(life, client, following);
          });
        }
      },
      (error: unknown) => {
        if (!life.alive || this.#owner.closing) return;
        if (!this.#owner.refused(error)) world.fail('feed', `${name} ended: ${String(error)}`);
        else this.#refused(life, client, following);
      },
    );
  }

  /** Ends a subscription, and resumes it later at the same position. */
  #leave(life: Life, client: Client, following: Following): void {
    const { position } = following.reader;
    void following.reader.return();
    // A position in the middle of a revision repeats that revision, so the new reader is checked by itself.
    this.#end(following);
    if (position === undefined) this.begin(life, client);
    else this.#resume(life, client, following, position);
  }

  #resume(life: Life, client: Client, following: Following, position: Position): void {
    const world = this.#world;
    world.time.after(this.#random.whole(1, 3000), life, 'timer', () => {
      if (this.#owner.closing || client.state.kind === 'closed') return;
      world.operations.add('subscription resumed');
      this.#read(life, client, this.#subscribe(client, following, position));
    });
  }

  /** Tries again later, when it may be allowed. The client of a revoked agent is closed, so there it gives up. */
  #refused(life: Life, client: Client, following: Following): void {
    const world = this.#world;
    const { position } = following.reader;
    world.operations.add('subscription refused');
    this.#end(following);
    if (client.state.kind === 'closed') return;
    if (position !== undefined) {
      this.#resume(life, client, following, position);
      return;
    }
    world.time.after(this.#random.whole(1, 3000), life, 'timer', () => {
      if (!this.#owner.closing) this.begin(life, client);
    });
  }

  #subscribe(
    client: Client,
    { patterns, slowMs }: Pick<Following, 'patterns' | 'slowMs'>,
    from?: Position,
  ): Following {
    const { history, time, trace } = this.#world;
    const { id, lives } = this.#owner;
    this.#count += 1;
    const name = `subscription ${id}.${lives}.${this.#count}`;
    trace.say(`${name} begins at ${from?.revision ?? 'present'}`);
    const start = from && { from };
    const log = new SubscriptionLog(history, { client: id, patterns, callMs: time.nowMs, ...start });
    const following = { name, patterns, slowMs, log, reader: client.subscribe(patterns, start) };
    this.#readers.add(following);
    return following;
  }

  #end(following: Following): void {
    following.log.end(following.reader.position, this.#world.time.nowMs);
    this.#readers.delete(following);
  }
}
