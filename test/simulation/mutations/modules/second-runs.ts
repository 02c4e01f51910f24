/** Rules for several runs of one plan, broken in src/orchestration. */
import type { Mutation } from '../mutation.ts';

export const secondRunMutations: readonly Mutation[] = [
  {
    name: 'second-run-does-not-wait',
    rule: 'A loop or a limited step waits while another run of the plan is rolling on its nodes.',
    file: 'orchestration/orchestrator/runs/rival-runs.ts',
    find: 'return this.#entering.has(run) || this.#isInside(run, nowMs);',
    replace: 'return this.#entering.has(run);',
    relays: 'second-runs',
  },
  {
    name: 'rollout-ends-with-each-step',
    rule: 'A run keeps its place between two of its loops or limited steps.',
    file: 'orchestration/plans/engine/rollouts.ts',
    find: "rolloutByStep.set(step.name, [...pauses].toSorted().join('/'));",
    replace: 'rolloutByStep.set(step.name, step.name);',
    relays: 'second-runs',
  },
  {
    name: 'second-run-waits-for-ever',
    rule: 'A run that waits for another continues when that one has left its rollout.',
    file: 'orchestration/orchestrator/runs/rival-runs.ts',
    find: 'if (isRivalGone || this.#isOver(wait, nowMs)) run.wake();',
    replace: 'if (wait.rival === undefined && this.#isOver(wait, nowMs)) run.wake();',
    relays: 'second-runs',
  },
];
