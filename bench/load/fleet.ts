/** A fleet: the agents of one process. Each has its own certificate, principal and subscription. */
import type { Credentials } from '../../src/lib/issuing/index.ts';
import type { PlannedAgent } from '../../test/agents/plan.ts';

export interface FleetOptions {
  readonly agents: number;
  /** The servers, for example 'wss://127.0.0.1:7421'. Agents are spread over them in turn. */
  readonly endpoints: readonly string[];
  /** The CA of the servers, in PEM. */
  readonly ca: string;
  /** Signs the agents' certificates. */
  readonly authority: Credentials;
  /** How many connections may be opened at the same time. */
  readonly handshakesAtOnce: number;
}

/** The prefix of all keys that an agent may see. */
export const scopeOf = ({ name }: PlannedAgent): string => `nodes/${name}/`;

/** Each change has its own key, so that no change replaces another one before it is delivered. */
export const changeKey = (agent: PlannedAgent, number: number): string => `${scopeOf(agent)}in/${number}`;
