/** Compares what "If a step fails" says with played runs. */
import { expect } from 'vitest';
import {
  isLoop,
  sharedNameOf,
  type PlanRun,
  type Step,
} from '../../../../../src/orchestration/plans/model/index.ts';
import { settledTargets } from '../../../../../src/orchestration/plans/engine/index.ts';
import type { ModelRun } from '../../engine/support/model.ts';
import { nodesOf, nodesThatRan, play, randomByName, stepsIn } from './played-run.ts';
import type { Random, Success } from './played-run.ts';

/** By step, or 'the plan': what the sentence says about it, in the singular. */
export const claimsOf = (sentence: string): ReadonlyMap<string, string> =>
  new Map(
    sentence.split('; ').flatMap((part) => {
      const [, names = '', verb = ''] =
        /^(the plan|this node|[\w.]+(?:(?:, | and )[\w.]+)*) (.*?)(?: in \w+)?$/.exec(part) ?? [];
      const singular = verb.replace(/^are /, 'is ').replace(/^do /, 'does ').replace(/^run$/, 'runs');
      return names.split(/, | and /).map((name) => [name, singular] as const);
    }),
  );

/** The targets that did not succeed, with their outcomes. */
const troublesIn = (
  { result }: ModelRun,
  step: string,
): Readonly<Record<string, { readonly outcome: string }>> =>
  result?.steps.find(({ name }) => name === step)?.leftOut ?? {};

const hasFailedInLoop = (model: ModelRun, loop: string, node: string): boolean =>
  (troublesIn(model, loop)[node]?.outcome ?? 'skipped') !== 'skipped';

/** Timing can change a run only if a target does not succeed. */
const isCalm = (model: ModelRun): boolean =>
  model.run.plan.steps.every(({ name }) => Object.keys(troublesIn(model, name)).length === 0);

const nodesLeft = (run: PlanRun, step: Step): readonly string[] =>
  nodesOf(step).filter((node) => settledTargets(run).get(step.name)?.has(node) !== true);

interface FailedStep {
  readonly step: Step;
  readonly nodes: readonly string[];
}

/** Checks one run against the sentence. `usual` is the same run without the failure, if that can end in only one way. */
export const expectAgreement = (
  model: ModelRun,
  failed: FailedStep,
  sentence: string,
  usual?: ModelRun,
): void => {
  const claims = claimsOf(sentence);
  const context = `${failed.step.name} fails on ${failed.nodes.join()}: ${sentence}`;
  const { iteration } = failed.step;
  const hasFailed = iteration
    ? hasFailedInLoop(model, iteration.loop, iteration.node)
    : model.result?.outcome !== 'ok';
  expect([hasFailed ? 'fails' : 'succeeds', 'may fail'], context).toContain(
    claims.get(iteration ? 'this node' : 'the plan'),
  );
  for (const step of stepsIn(model.run, iteration).filter((one) => one !== failed.step)) {
    const ran = nodesThatRan(model, step);
    const claim = claims.get(sharedNameOf(step.name));
    const message = `${context}; ${step.name} ran on [${ran.join()}]`;
    if (claim === undefined) expect(ran, message).toEqual(usual ? nodesThatRan(usual, step) : ran);
    else if (claim === 'runs') expect(ran, message).toEqual(nodesLeft(model.run, step));
    else if (claim === 'can still run on other nodes')
      expect(
        ran.filter((node) => failed.nodes.includes(node)),
        message,
      ).toEqual([]);
    else if (claim !== 'may run' && claim !== 'may also fail') {
      expect(['is skipped', 'is not needed', 'does not run']).toContain(claim);
      expect(ran, message).toEqual([]);
    }
  }
};

/** Jobs that can make the step fail on the node. For a loop, they are those of some steps inside it. */
const jobsOf = (run: PlanRun, step: Step, node: string, random: Random): readonly string[] =>
  isLoop(step)
    ? stepsIn(run, { loop: step.name, node })
        .filter(() => random(3) > 0)
        .flatMap((inner) => nodesOf(inner).map((one) => `${one}/${inner.name}`))
    : [`${node}/${step.name}`];

/** One, some or all of the step's nodes. */
const someNodes = (step: Step, random: Random): readonly string[] => {
  const [nodes, share] = [nodesOf(step), random(4)];
  const first = random(nodes.length);
  return nodes.filter((_, index) => index === first || random(3) < share);
};

export const someJobs = (run: PlanRun, steps: readonly Step[], random: Random): readonly string[] =>
  steps.flatMap((step) => someNodes(step, random).flatMap((node) => jobsOf(run, step, node, random)));

/** Whether only an earlier failure is likely to start the step. */
const isForFailure = ({ when }: Step, steps: readonly Step[]): boolean =>
  when.some(
    ({ is, steps: names }) =>
      is === 'failed' ||
      is === 'skipped' ||
      steps.some((one) => names.includes(one.name) && isForFailure(one, steps)),
  );

const someSuccess = (random: Random): Success => {
  const [outcomeOf, outputOf, share] = [randomByName(random, 2), randomByName(random, 3), random(3)];
  return (job) => ({
    outcome: outcomeOf(job) < share ? 'changed' : 'unchanged',
    output: outputOf(job) === 0 ? 'no' : 'yes',
  });
};

/** Whether something outside the iteration has gone wrong, which the sentence of a step inside it does not cover. */
const isDisturbed = (model: ModelRun, { loop, node }: NonNullable<Step['iteration']>): boolean =>
  model.run.plan.steps.some(
    ({ name, iteration }) =>
      name !== loop && iteration?.node !== node && Object.keys(troublesIn(model, name)).length > 0,
  );

/** Lets each step fail a few times. Returns the sentences that it has compared with a run, once for each run. */
export const compareAll = (
  run: PlanRun,
  sentences: ReadonlyMap<string, string | undefined>,
  random: Random,
): readonly string[] => {
  const compared: string[] = [];
  for (let round = 0; round < 4; round += 1) {
    const success = someSuccess(random);
    const usual = play(run, new Set(), random, success);
    for (const step of run.plan.steps) {
      const peers = stepsIn(run, step.iteration);
      const isRollback = isForFailure(step, peers);
      if (!isRollback && nodesThatRan(usual, step).length === 0) continue;
      const causes = isRollback ? peers.slice(0, peers.indexOf(step)).filter(() => random(2) === 0) : [];
      const chosen = someNodes(step, random);
      const jobs = chosen.flatMap((node) => jobsOf(run, step, node, random));
      const model = play(run, new Set([...someJobs(run, causes, random), ...jobs]), random, success);
      const nodes = nodesThatRan(model, step).filter((node) =>
        isLoop(step) ? hasFailedInLoop(model, step.name, node) : chosen.includes(node),
      );
      // A step that tolerates all its nodes never fails, so its sentence is about any failed node.
      const tolerated = step.targets.length > 0 ? (step.maxFailures ?? 0) : 0;
      const outcome = model.result?.steps.find(({ name }) => name === step.name)?.outcome;
      const hasSucceeded = outcome === 'changed' || outcome === 'unchanged';
      if (nodes.length === 0 || (hasSucceeded && tolerated < nodesLeft(run, step).length)) continue;
      if (step.iteration !== undefined && isDisturbed(usual, step.iteration)) continue;
      const sentence = sentences.get(sharedNameOf(step.name));
      expect(sentence, `${step.name} has failed`).toBeDefined();
      expectAgreement(
        model,
        { step, nodes },
        sentence ?? '',
        !isRollback && isCalm(usual) ? usual : undefined,
      );
      compared.push(sentence ?? '');
    }
  }
  return compared;
};
