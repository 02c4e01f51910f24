/** Futurestore agents that subscribe to their own scopes. Parameters and results are plain data, for use across processes. */
import { textOf } from '../../src/client/index.ts';
import { prepareFleet, type FleetOptions } from '../../test/agents/fleet.ts';
import type { LightClient } from '../../test/support/light-client.ts';
import { sleep } from '../../test/support/process-cluster.ts';
import { ToldTimes } from './told-times.ts';

const handshakesAtOnce = 32;
const problemsMax = 10;

export class SubscriberFleet {
  static readonly url = import.meta.url;
  readonly #options: FleetOptions;
  readonly #agents: LightClient[] = [];
  #times = new ToldTimes(0);
  readonly #problems: string[] = [];

  constructor(options: FleetOptions) {
    this.#options = options;
  }

  async prepare(): Promise<void> {
    const problem = (text: string): void => {
      if (this.#problems.length < problemsMax) this.#problems.push(text);
    };
    for (const member of await prepareFleet(this.#options, handshakesAtOnce)) {
      const { name } = member.plan;
      const client = member.lightClient({
        questions: () => [],
        changed: (change) => {
          if (change.kind === 'future') this.#times.take(textOf(change.future));
        },
        subscriptionEnded: (code) => problem(`the subscription of ${name} ended with ${code}`),
        closed: () => undefined,
        problem: (text) => problem(`${name}: ${text}`),
      });
      this.#agents.push(client);
    }
  }

  async connect(): Promise<void> {
    for (const agent of this.#agents) agent.start();
    while (this.#agents.some(({ servedAtMs }) => servedAtMs === undefined)) {
      this.#throwProblems();
      await sleep(50);
    }
  }

  /** Starts a measurement of this many changes, numbered from 0. */
  async expect(changes: number): Promise<void> {
    this.#times = new ToldTimes(changes);
  }

  async told(): Promise<number> {
    this.#throwProblems();
    return this.#times.told;
  }

  async toldAfterMs(): Promise<Float64Array> {
    return this.#times.ms;
  }

  /** Wrong data at an agent make the measurement worthless, so they are errors. */
  #throwProblems(): void {
    if (this.#problems.length > 0) throw new Error(this.#problems.join('; '));
  }
}
