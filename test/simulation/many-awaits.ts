/** Awaits of agents for a number of keys: any k of several, or of those that match a pattern. */
import { FutureRejectedError, FuturestoreError, type Client, type Future } from '../../src/client/index.ts';
import { futuresOf } from '../workloads/index.ts';
import type { AgentWorld, OpenAwait } from './agent.ts';
import type { Life } from './clock.ts';
import type { AgentPlan, Plan } from './plan.ts';
import { Random } from './random.ts';

/** In some runs, a part of the awaits are for many. Drawn from its own random stream. */
export const withManyAwaits = (plan: Plan): Plan => {
  if (!new Random(plan.seed, 'many awaits').chance(0.2)) return plan;
  const agents = plan.agents.map((agent) => ({
    ...agent,
    awaits: Math.max(agent.awaits, 3),
    manyAwaits: true as const,
  }));
  return { ...plan, agents };
};

/** The agent that awaits. */
export interface ManyAwaitsOwner {
  readonly id: number;
  readonly plan: AgentPlan;
  readonly awaits: Set<OpenAwait>;
  readonly refused: (error: unknown) => boolean;
  readonly saw: (futures: readonly Future[]) => void;
}

export const beginManyAwait = (
  owner: ManyAwaitsOwner,
  world: AgentWorld,
  random: Random,
  life: Life,
  client: Client,
): void => {
  const all = Array.from({ length: world.plan.keys }, (_, at) => `k/${at + 1}`);
  const isPattern = random.chance(0.5);
  const keys = isPattern ? all : all.filter(() => random.chance(0.3)).slice(0, 6);
  if (keys.length === 0) return;
  const atLeast = random.whole(1, Math.min(keys.length, 4));
  // At the end of the run these keys are resolved, which must end the await.
  const open: OpenAwait = { keys: isPattern ? keys.slice(0, atLeast) : keys, sinceMs: world.time.nowMs };
  owner.awaits.add(open);
  world.operations.add('await for many');
  const asked = isPattern
    ? client.awaitMany('k/*', { atLeast })
    : client
        .awaitMany({ anyOf: keys }, { atLeast })
        .then((complete) => complete.flatMap(({ futures }) => futures));
  asked.then(
    (futures) => {
      if (!life.alive) return;
      owner.awaits.delete(open);
      owner.saw(futures);
      world.history.push({
        kind: 'await',
        client: owner.id,
        keys,
        atLeast,
        isMany: true,
        callMs: open.sinceMs,
        returnMs: world.time.nowMs,
        output: futuresOf(futures),
      });
    },
    (error: unknown) => {
      if (!life.alive) return;
      owner.awaits.delete(open);
      if (owner.refused(error) || (error instanceof FutureRejectedError && !isPattern)) return;
      const code = error instanceof FuturestoreError ? error.code : 'none';
      // An await that has no connection until its timeout ends with UNAVAILABLE.
      const isLate = owner.plan.timeoutMs !== undefined && (code === 'TIMED_OUT' || code === 'UNAVAILABLE');
      if (isLate || code === 'CONNECTION_CLOSED') return;
      const what = `${atLeast} of ${isPattern ? 'k/*' : keys.join(', ')}`;
      world.fail('awaits for many', `an await of agent ${owner.id} for ${what} ended with ${String(error)}`);
    },
  );
};
