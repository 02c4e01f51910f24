/**
 * Gives some of the runs a maximum age for connections, or a limit of one connection per agent. Drawn from its own random
 * stream.
 */
import type { Fault, FaultKind, Plan } from './plan.ts';
import { Random } from './random.ts';

/** Faults after which a server may be gone for good. An agent that knows only this server could then never connect again. */
const lasting: ReadonlySet<FaultKind> = new Set<FaultKind>([
  'flip_bit',
  'wrong_record',
  'wipe_disk',
  'older_disk',
  'earlier_disk',
  'lying_disk',
  'remove_member',
  'replace_member',
]);

export const withConnections = (plan: Plan): Plan => {
  const random = new Random(plan.seed, 'connections');
  if (!random.chance(0.25)) return plan;
  const aged = random.chance(0.6) ? { connectionMaxAgeMs: random.pick([5000, 10_000, 20_000]) } : {};
  if (!random.chance(0.6) || plan.agents.length === 0) return { ...plan, ...aged };
  const copies = Array.from({ length: random.whole(1, 4) }, (): Fault => ({
    atMs: random.whole(3 * plan.electionTimeoutMs, Math.max(plan.durationMs, 3 * plan.electionTimeoutMs + 1)),
    kind: 'copy_agent',
    agent: random.whole(1, plan.agents.length),
  })).filter(({ atMs }) => atMs < plan.durationMs);
  const faults = [...plan.faults, ...copies].sort((one, other) => one.atMs - other.atMs);
  return { ...plan, ...aged, soleConnections: true, faults };
};

/** In some runs with a maximum age for connections, each agent's profile names only one server that exists. */
export const withStaleProfiles = (plan: Plan): Plan => {
  const losesServers = plan.moves !== undefined || plan.faults.some(({ kind }) => lasting.has(kind));
  if (plan.connectionMaxAgeMs === undefined || losesServers) return plan;
  return new Random(plan.seed, 'profiles').chance(0.5) ? { ...plan, oneServerEach: true } : plan;
};
