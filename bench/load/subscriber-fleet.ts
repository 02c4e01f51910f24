/** Futurestore agents that subscribe to their own scopes. Parameters and results are plain data, for use across processes. */
import { createSecureContext } from 'node:tls';
import { textOf } from '../../src/client/index.ts';
import { AgentIssuer } from '../../test/agents/certificates.ts';
import { patternOf, planAgents } from '../../test/agents/plan.ts';
import { LightClient } from '../../test/support/light-client.ts';
import { sleep } from '../../test/support/process-cluster.ts';
import { Turnstile } from '../../test/support/turnstile.ts';
import type { FleetOptions } from './fleet.ts';
import { ToldTimes } from './told-times.ts';

const problemsMax = 10;

export class SubscriberFleet {
  readonly #options: FleetOptions;
  readonly #agents: LightClient[] = [];
  #times = new ToldTimes(0);
  readonly #problems: string[] = [];

  constructor(options: FleetOptions) {
    this.#options = options;
  }

  async prepare(): Promise<void> {
    const { agents, authority, ca, endpoints, handshakesAtOnce } = this.#options;
    const issuer = await AgentIssuer.of(authority);
    const ports = endpoints.map((endpoint) => Number(new URL(endpoint).port));
    const turnstile = new Turnstile(handshakesAtOnce);
    const problem = (text: string): void => {
      if (this.#problems.length < problemsMax) this.#problems.push(text);
    };
    for (const plan of planAgents(0, agents)) {
      const { certificate: cert, privateKey: key } = await issuer.issue(plan);
      // The published rates are for this curve. A system's openssl.cnf may prefer a slower one.
      const context = createSecureContext({ ca, cert, key, minVersion: 'TLSv1.3', ecdhCurve: 'X25519' });
      const { name, index } = plan;
      const client = new LightClient(
        {
          name,
          pattern: patternOf(plan),
          context,
          ports,
          server: index % ports.length,
          localAddress: '127.0.2.1',
          turnstile,
        },
        {
          questions: () => [],
          changed: (change) => {
            if (change.kind === 'future') this.#times.take(textOf(change.future));
          },
          subscriptionEnded: (code) => problem(`the subscription of ${name} ended with ${code}`),
          closed: () => undefined,
          problem: (text) => problem(`${name}: ${text}`),
        },
      );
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
