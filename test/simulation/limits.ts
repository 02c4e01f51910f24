/** In some runs, the servers' own settings refuse writes until the healing. Drawn from their own random stream. */
import type { ScopeLimits } from '../../src/protocol/scopes/index.ts';
import type { Command, CommandResult } from '../../src/store/state/index.ts';
import { nameOf } from './agent-policies.ts';
import type { LimitsPlan, Plan } from './plan.ts';
import { Random } from './random.ts';
import type { Counts } from './statistics.ts';

/** Only agents cope with a full store, so such a run has no other programs. */
const withSmallStore = (drawn: Plan, limits: LimitsPlan, random: Random): Plan => {
  const {
    fleet: _fleet,
    dependents: _dependents,
    turnNodes: _turns,
    hasTransfers: _transfers,
    ...plan
  } = drawn;
  const usualBytes = plan.keys * (600 + plan.valueBytesMax / 2);
  const storeBytes = plan.servers.map(() => Math.round(usualBytes * random.between(0.5, 1.5)));
  if (random.chance(0.6)) return { ...plan, limits: { ...limits, storeBytes } };
  const agents = plan.agents.map((agent) => ({ ...agent, thinkMs: Math.min(agent.thinkMs, 100) }));
  return { ...plan, agents, limits: { ...limits, storeBytes, hasBriefValues: true } };
};

export const withLimits = (plan: Plan): Plan => {
  const random = new Random(plan.seed, 'limits');
  if (!random.chance(0.3)) return plan;
  const limits: LimitsPlan = {
    ...(random.chance(0.6) && {
      fileQuotas: random.pick([{ pending: 2 }, { keys: 2 }, { storedBytes: 1 + plan.valueBytesMax }]),
    }),
    ...(random.chance(0.5) && { hasSecrets: true }),
  };
  // A listing omits sensitive values, and the history has no way to say so.
  const agents = limits.hasSecrets ? plan.agents.map((agent) => ({ ...agent, lists: 0 })) : plan.agents;
  const limited = { ...plan, agents, limits };
  return limits.fileQuotas === undefined || random.chance(0.3)
    ? withSmallStore(limited, limits, random)
    : limited;
};

const unlimited: ScopeLimits = {
  pending: Infinity,
  keys: Infinity,
  storedBytes: Infinity,
  subscriptions: Infinity,
  requestsInFlight: Infinity,
  requestsPerSecond: Infinity,
  connections: Infinity,
};

/** The policy file gives quotas only to the agents. */
export const fileLimitsOf = ({ agents, limits }: Plan, name: string): ScopeLimits =>
  agents.some(({ id }) => nameOf(id) === name) ? { ...unlimited, ...limits?.fileQuotas } : unlimited;

/** Counts what the limits have caused in an entry. */
export const countRefusals = (
  happenings: Counts,
  commands: readonly Command[],
  results: readonly CommandResult[],
): void => {
  for (const [position, command] of commands.entries()) {
    const result = results[position];
    if (command.kind === 'evict') happenings.add('expired keys deleted');
    if (command.kind !== 'write' || result?.kind !== 'failed') continue;
    const { code, message } = result.failure;
    if (command.refusal !== undefined) happenings.add(`refusal logged: ${command.refusal.code}`);
    else if (code === 'QUOTA_EXCEEDED') {
      const quota = command.limits?.quotas === undefined ? 'an applied quota' : 'a quota of the file';
      happenings.add(`refused by ${message.includes('size limit') ? 'the size limit' : quota}`);
    }
  }
};
