/**
 * Changes policies, and revokes and restores agents, while the cluster runs. Uses a real client, and makes one request after
 * the other. A request without a clear answer is repeated, which is harmless.
 */
import { Client, FuturestoreError } from '../../src/client/index.ts';
import { protobufCodec } from '../../src/protocol/index.ts';
import type { AgentNetwork } from './agent-network.ts';
import { accessOperatorOf, agentRealm, documentOf, nameOf, unusablePolicy } from './agent-policies.ts';
import type { AccessChecks } from './checks/index.ts';
import { clientEnvironment } from './client-environment.ts';
import { Life, type VirtualTime } from './clock.ts';
import type { Fault } from './plan.ts';
import type { Random } from './random.ts';
import type { Counts } from './statistics.ts';
import type { Trace } from './trace.ts';

export interface AccessOperatorWorld {
  readonly time: VirtualTime;
  readonly trace: Trace;
  readonly counts: Counts;
  readonly network: AgentNetwork;
  /** The number of agents. They are numbered from 1. */
  readonly agents: number;
  readonly soleConnections: boolean;
  readonly endpoints: readonly string[];
  readonly random: Random;
  readonly access: AccessChecks;
  readonly fail: (check: string, problem: string) => void;
}

type AccessFault = Extract<Fault, { readonly kind: 'apply_policies' | 'revoke' | 'restore' }>;
type AccessWish = AccessFault extends infer One ? (One extends Fault ? Omit<One, 'atMs'> : never) : never;

interface Asked {
  readonly wish: AccessWish;
  readonly onAnswer: (changed: boolean) => void;
}

const requestTimeoutMs = 3000;
const againMs = 300;

/** Errors after which the request is repeated. After ACCESS_REFUSED the request may or may not have been carried out. */
const again = new Set([
  'UNAVAILABLE',
  'TIMED_OUT',
  'OUTCOME_UNKNOWN',
  'CONNECTION_CLOSED',
  'LIMIT_EXCEEDED',
  'ACCESS_REFUSED',
]);

export class AccessOperator {
  readonly #world: AccessOperatorWorld;
  readonly #waiting: Asked[] = [];
  #client: Client | undefined;
  /** The present request. */
  #current: Asked | undefined;
  /** The last answer to the present request, after which it is repeated; undefined while there is none. */
  #refusal: FuturestoreError | undefined;

  constructor(world: AccessOperatorWorld) {
    this.#world = world;
  }

  /** Whether no request is open. */
  get idle(): boolean {
    return this.#current === undefined;
  }

  /** The present request in words; undefined if there is none. */
  get asked(): string | undefined {
    if (this.#current === undefined) return undefined;
    const { atMs: _atMs, ...wish } = { atMs: 0, ...this.#current.wish };
    const last = this.#refusal === undefined ? 'no answer yet' : this.#refusal.message;
    return `${JSON.stringify(wish)} (${last})`;
  }

  /** `onAnswer` is called with whether the request has changed anything, as far as the answer says. */
  begin(wish: AccessWish, onAnswer: (changed: boolean) => void = () => undefined): void {
    this.#waiting.push({ wish, onAnswer });
    if (this.idle) this.#next();
  }

  /** Whether every agent may do everything again. If not, asks the cluster for that. */
  opened(): boolean {
    const { access, agents } = this.#world;
    if (!this.idle) return false;
    const numbers = Array.from({ length: agents }, (_, at) => at + 1);
    const principals = numbers.map((agent) => ({ agent, realm: agentRealm, name: nameOf(agent) }));
    const revoked = principals.filter((principal) => access.isRevoked(principal));
    for (const { agent } of revoked) this.begin({ kind: 'restore', agent });
    if (revoked.length > 0) return false;
    if (!principals.some((principal) => access.isRestricted(principal))) return true;
    this.begin({ kind: 'apply_policies', restrictions: [] });
    return false;
  }

  #connected(): Client {
    const { endpoints, network, agents, random } = this.#world;
    this.#client ??= new Client(
      { endpoints, name: 'access-operator', connectTimeoutMs: 3000 },
      clientEnvironment(
        network,
        accessOperatorOf(agents),
        new Life('access operator'),
        random,
        protobufCodec,
      ),
    );
    return this.#client;
  }

  #next(): void {
    const asked = this.#waiting.shift();
    this.#current = asked;
    if (asked !== undefined) this.#ask(asked, false);
  }

  /** `isAgain`: this is a repetition, and the first attempt may have been carried out. */
  #ask(asked: Asked, isAgain: boolean): void {
    const { wish, onAnswer } = asked;
    const { trace, time, counts, fail } = this.#world;
    this.#refusal = undefined;
    trace.say(`the access operator asks: ${JSON.stringify(wish)}`);
    this.#request(this.#connected(), wish).then(
      ({ revision, unchanged }) => {
        trace.say(`the access operator was answered: ${unchanged ? 'unchanged' : 'changed'} @${revision}`);
        counts.add(`${wish.kind}: ${unchanged ? 'unchanged' : 'changed'}`);
        onAnswer(!unchanged || isAgain);
        this.#next();
      },
      (error: unknown) => {
        if (!(error instanceof FuturestoreError) || !again.has(error.code)) {
          fail('access operator', `${wish.kind}: ${String(error)}`);
          return;
        }
        counts.add(`${wish.kind}: ${error.code}`);
        trace.say(`the access operator was answered: ${error.code}: ${error.message}`);
        this.#refusal = error;
        time.after(againMs, time.world, 'input', () => {
          if (this.#current === asked) this.#ask(asked, true);
        });
      },
    );
  }

  #request(client: Client, wish: AccessWish): ReturnType<Client['revoke']> {
    const options = { timeoutMs: requestTimeoutMs };
    switch (wish.kind) {
      case 'apply_policies': {
        const { agents, soleConnections } = this.#world;
        const document = documentOf(agents, wish.restrictions, soleConnections);
        // Whatever becomes of this request, it must never reach the log.
        const unusable = { ...document, policies: { ...document.policies, [unusablePolicy]: [] } };
        client
          .applyPolicies(Buffer.from(JSON.stringify(unusable)), { ...options, force: true })
          .catch(() => undefined);
        // Without certificates the server cannot verify that the sender may still change policies afterwards. `force` skips
        // that check.
        return client.applyPolicies(Buffer.from(JSON.stringify(document)), { ...options, force: true });
      }
      case 'revoke':
      case 'restore':
        return client[wish.kind]({ kind: 'principal', realm: agentRealm, name: nameOf(wish.agent) }, options);
      default:
        return wish satisfies never;
    }
  }
}
