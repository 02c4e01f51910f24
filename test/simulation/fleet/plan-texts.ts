/** Draws plans as users write them, with every keyword that needs no file of a module, and has the real compiler read them. */
import {
  planProblemText,
  type KnownNode,
  type Plan,
  type Step,
} from '../../../src/orchestration/plans/model/index.ts';
import { compiledDespiteHazards } from '../../orchestration/plans/support/despite-hazards.ts';
import type { Workload } from '../plan.ts';
import type { Random } from '../random.ts';
import { turnName } from '../turn-takers.ts';
import { service } from './node.ts';
import { endlessCommand, safeCommand } from './work.ts';

export const planName = 'release';
const subPlanName = 'part';

/** Longer than any work takes that finishes by itself. */
export const enough = '20s';
/** Longer than any run of the simulation, so that no timeout hides a run that is stuck. */
export const forever = '1h';

/** JSON is YAML. */
export type Text = Readonly<Record<string, unknown>>;

interface Drawing {
  readonly random: Random;
  readonly nodes: readonly string[];
  /** Some commands run until they are stopped. */
  readonly isEndless: boolean;
}

const drawReboot = (random: Random): Text => ({ back_within: random.pick(['10s', '30s', '100s']) });

/**
 * Only the timeout ends an order whose relay has lost its state directory. The default of an hour, which also applies to the step's
 * check, is longer than a simulation.
 */
const drawRebootStep = (random: Random): Text => {
  const reboot = drawReboot(random);
  return { reboot, timeout: reboot['back_within'] === '10s' ? enough : reboot['back_within'] };
};

export const drawWork = ({ random, isEndless }: Drawing): Text => {
  if (isEndless) return { command: endlessCommand, timeout: forever };
  const works: readonly Text[] = [
    { command: 'install $version', timeout: random.pick([enough, enough, '1s']) },
    { command: 'install $version', timeout: enough },
    { agent: true, timeout: enough },
    { agent: { tags: ['shop'] }, timeout: enough },
    { restart: random.pick([service, 'relay']), timeout: enough },
    drawRebootStep(random),
  ];
  return random.pick(works);
};

const drawStepOfNodes = (drawing: Drawing): Text => {
  const { random, nodes } = drawing;
  const work = drawWork(drawing);
  const some = random.shuffled(nodes).slice(0, random.whole(1, nodes.length));
  const check = { command: 'healthy', tries: random.whole(1, 3), try_sleep: '100ms' };
  const reboots = !('reboot' in work) && random.chance(0.12);
  return {
    ...work,
    targets: random.chance(0.6) ? '$nodes' : some,
    begin_within: random.pick(['1s', '10s', forever, forever]),
    ...(random.chance(0.5) && { concurrency: random.pick([1, 1, 2]) }),
    ...(random.chance(0.3) && { turn: turnName }),
    ...(reboots && { reboot: drawReboot(random), timeout: drawing.isEndless ? forever : '100s' }),
    ...(random.chance(0.25) && { check }),
    ...(random.chance(0.3) && { max_failures: random.pick([0, 0, 1, '50%']) }),
    ...(random.chance(0.3) && { tries: 2, try_sleep: random.pick(['1ms', '500ms']) }),
    ...(random.chance(0.15) && { wait_for_all: true }),
    ...(random.chance(0.1) && { repeat_on_resume: true }),
    ...(random.chance(0.05) && { noop: true }),
  };
};

const drawCondition = (random: Random, earlier: Text, step: Text): string => {
  const name = String(earlier['name']);
  const canCompare = 'command' in earlier && earlier['targets'] === '$nodes' && 'targets' in step;
  if (canCompare && random.chance(0.7)) return `${name}.output == yes`;
  return `${name}.${random.pick(['ok', 'ok', 'failed', 'failed', 'changed', 'unchanged', 'skipped'])}`;
};

const drawSteps = (drawing: Drawing, count: number, mayNest: boolean): readonly Text[] => {
  const { random } = drawing;
  const steps: Text[] = [];
  for (let at = 0; at < count; at += 1) {
    let step = drawStepOfNodes(drawing);
    const asks = random.chance(0.15);
    if (asks) step = { approve: 'Continue?' };
    else if (mayNest && random.chance(0.15))
      step = { plan: subPlanName, parameters: { nodes: '$nodes', version: '$version' } };
    const earlier = at === 0 ? undefined : random.pick(steps);
    const isConditional = earlier !== undefined && random.chance(0.4);
    steps.push({
      name: `s${at}`,
      ...step,
      ...(isConditional && { when: drawCondition(random, earlier, step) }),
      ...(!isConditional &&
        random.chance(0.3) && { require: random.chance(0.5) ? [] : (earlier?.['name'] ?? []) }),
      ...(random.chance(0.2) && { catch_errors: true }),
    });
  }
  return steps;
};

const parameters = { nodes: { type: 'TargetSpec' }, version: { type: 'String' } };

export const compiled = (texts: Readonly<Record<string, Text>>, nodes: readonly KnownNode[]): Plan => {
  const files = Object.entries(texts).map(
    ([name, text]) => [name, JSON.stringify({ parameters, timeout: forever, ...text })] as const,
  );
  const context = { parameters: { nodes: '*', version: '2.4' }, nodes };
  const result = compiledDespiteHazards(Object.fromEntries(files), planName, context, {
    upload: (source) => ({ source }),
  });
  if (result.ok) return result.plan;
  throw new Error(`${JSON.stringify(texts)} is refused: ${result.problems.map(planProblemText).join('; ')}`);
};

const drawStepsOf = (workload: Workload, random: Random): readonly Text[] => {
  if (workload === 'endless') return [{ name: 'wait', command: endlessCommand, timeout: forever }];
  if (workload === 'rolling') {
    const work = random.pick([{ reboot: true }, { command: safeCommand, turn: turnName }]);
    return [{ name: 'roll', ...work, concurrency: 1 }];
  }
  if (workload === 'parallel')
    return [
      { upload: 'motd', destination: '/etc', parallel: true },
      { download: '/var/log', destination: 'logs', parallel: true },
      { command: safeCommand, parallel: true },
      { command: safeCommand, parallel: true, tries: 2 },
      { upload: 'motd', destination: '/etc' },
      random.chance(0.5) ? { reboot: true, timeout: '10m' } : { command: safeCommand },
    ].map((work, at) => ({ name: `s${at}`, timeout: enough, ...work, require: [] }));
  return ['one', 'two', 'three'].map((name) => ({ name, command: safeCommand, timeout: enough }));
};

/** The simulated processes transfer no bytes, so any caller and any content will do. */
const withCaller = (step: Step): Step => {
  if (step.work.kind !== 'file') return step;
  const content = { sum: '0'.repeat(64), bytes: 1, mode: 0o644 };
  return {
    ...step,
    work: {
      ...step.work,
      attached: { caller: 'operator' },
      ...(step.work.action === 'upload' && { content }),
    },
  };
};

export const drawPlanOf = (workload: Workload, random: Random, nodes: readonly KnownNode[]): Plan => {
  const steps = drawStepsOf(workload, random).map((step) => ({ ...step, targets: '$nodes' }));
  const plan = compiled({ [planName]: { steps, lockstep: false } }, nodes);
  return { ...plan, steps: plan.steps.map(withCaller) };
};

export const drawCompiledPlan = (random: Random, nodes: readonly KnownNode[], isEndless: boolean): Plan => {
  const drawing = { random, nodes: nodes.map(({ name }) => name), isEndless };
  return compiled(
    {
      [planName]: { steps: drawSteps(drawing, random.whole(1, 3), true), lockstep: random.chance(0.3) },
      [subPlanName]: { steps: drawSteps(drawing, random.whole(1, 2), false) },
    },
    nodes,
  );
};
