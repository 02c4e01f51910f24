/** The keys of a fleet's agents. */
import type { PlannedAgent } from '../../test/agents/plan.ts';

/** The prefix of all keys that an agent may see. */
export const scopeOf = ({ name }: PlannedAgent): string => `nodes/${name}/`;

/** Each change has its own key, so that no change replaces another one before it is delivered. */
export const changeKey = (agent: PlannedAgent, number: number): string => `${scopeOf(agent)}in/${number}`;
