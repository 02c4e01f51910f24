/** Draws plans with `lockstep`, `for_each` and `always`, as users write them. */
import type { KnownNode, Plan } from '../../../src/orchestration/plans/model/index.ts';
import { cleanupName, lockstepDescription } from '../checks/step-rules.ts';
import type { Random } from '../random.ts';
import { turnName } from '../turn-takers.ts';
import { compiled, drawWork, enough, forever, planName, type Text } from './plan-texts.ts';
import { safeCommand } from './work.ts';

interface Drawing {
  readonly random: Random;
  readonly nodes: readonly string[];
}

const parameters = { nodes: '$nodes', version: '$version' };
const text = { type: 'String' };
const loopParameters = { nodes: { type: 'TargetSpec' }, version: text, node: text };

const pace = (isLockstep: boolean): Text =>
  isLockstep ? { description: lockstepDescription } : { lockstep: false };

/** Half of the work never fails, so that loops get beyond their first node. */
const drawStep = ({ random, nodes }: Drawing, targets: unknown): Text => ({
  ...(random.chance(0.5)
    ? { command: safeCommand, timeout: enough }
    : drawWork({ random, nodes, isEndless: false })),
  targets,
  begin_within: random.pick(['10s', forever, forever]),
  ...(random.chance(0.15) && { concurrency: 1 }),
  ...(random.chance(0.1) && { turn: turnName }),
  ...(random.chance(0.1) && { check: { command: 'healthy', tries: 2, try_sleep: '100ms' } }),
  ...(random.chance(0.1) && { max_failures: 1 }),
  ...(random.chance(0.1) && { tries: 2, try_sleep: '500ms' }),
  ...(random.chance(0.1) && { repeat_on_resume: true }),
  ...(random.chance(0.07) && { catch_errors: true }),
});

const drawSome = ({ random, nodes }: Drawing): readonly string[] =>
  random.shuffled(nodes).slice(0, random.whole(1, 2));

/** The steps that may follow `steps`: one with a condition, a rollback, a cleanup, and more work. */
const drawEnding = (drawing: Drawing, steps: readonly Text[], targets: () => unknown): readonly Text[] => {
  const { random } = drawing;
  const tested = (): string => String(random.pick(steps)['name']);
  const step = (name: string, more: Text = {}): Text => ({ name, ...drawStep(drawing, targets()), ...more });
  const cleanup = random.chance(0.2)
    ? { name: cleanupName, plan: 'tidy', parameters, always: true }
    : step(cleanupName, { always: true });
  return [
    ...(random.chance(0.15) ? [step('notify', { when: `${tested()}.changed` })] : []),
    ...(random.chance(0.3) ? [step('undo', { when: `${tested()}.failed` })] : []),
    ...(random.chance(0.5) ? [cleanup] : []),
    ...(random.chance(0.25) ? [step('last')] : []),
  ];
};

/** A probe, and steps that compare its result: some run together, and some instead of each other. */
const drawComparisons = (drawing: Drawing, targets: unknown): readonly Text[] => {
  const { random } = drawing;
  const probe = { name: 'probe', command: safeCommand, targets, timeout: enough };
  const steps = Array.from({ length: random.whole(2, 3) }, (_, at): Text => ({
    name: `c${at}`,
    ...drawStep(drawing, targets),
    ...(random.chance(0.85) && { when: `probe.output ${random.pick(['==', '==', '!='])} yes` }),
  }));
  return [{ ...probe, ...(random.chance(0.15) && { repeat_on_resume: true }) }, ...steps];
};

const drawIteration = (drawing: Drawing): readonly Text[] => {
  const { random } = drawing;
  const targets = (): unknown => (random.chance(0.6) ? '$node' : drawSome(drawing));
  const steps = random.chance(0.3)
    ? drawComparisons(drawing, '$node')
    : Array.from({ length: random.whole(1, 3) }, (_, at): Text => ({
        name: `s${at}`,
        ...drawStep(drawing, targets()),
      }));
  const approval = { name: 'ask', approve: 'Update $node?' };
  const all = random.chance(0.2) ? steps.toSpliced(random.whole(0, steps.length - 1), 0, approval) : steps;
  return [...all, ...drawEnding(drawing, steps, targets)];
};

const drawLoop = ({ random, nodes }: Drawing, name: string, when?: string): Text => ({
  name,
  plan: 'one',
  parameters,
  for_each: { node: random.chance(0.6) ? '$nodes' : random.shuffled(nodes) },
  ...(random.chance(0.4) && { concurrency: random.pick([1, 2, 2]) }),
  ...(random.chance(0.4) && { max_failures: random.pick([0, 1, 1, '50%']) }),
  ...(when !== undefined && { when }),
  ...(random.chance(0.1) && { catch_errors: true }),
});

/** A loop for all nodes, for some by their role, or one that an earlier step may make needless. Another loop may roll it back. */
const drawLoops = (drawing: Drawing): readonly Text[] => {
  const { random } = drawing;
  const probe = { targets: '$nodes', timeout: enough, ...(random.chance(0.6) && { repeat_on_resume: true }) };
  const loops = random.pick([
    () => [drawLoop(drawing, 'loop')],
    () => [drawLoop(drawing, 'loop')],
    () => [
      { name: 'role', command: safeCommand, ...probe },
      drawLoop(drawing, 'loop', 'role.output == yes'),
      ...(random.chance(0.5) ? [drawLoop(drawing, 'others', 'role.output != yes')] : []),
    ],
    () => [
      { name: 'current', command: 'is-current', ...probe, catch_errors: true },
      drawLoop(drawing, 'loop', random.pick(['current.failed', 'current.ok'])),
    ],
  ])();
  return random.chance(0.2)
    ? [
        ...loops,
        {
          ...drawLoop(drawing, 'back', 'loop.failed'),
          plan: 'revert',
          ...(random.chance(0.5) && { always: true }),
        },
      ]
    : loops;
};

const drawMain = (drawing: Drawing): readonly Text[] => {
  const { random } = drawing;
  const targets = (): unknown => (random.chance(0.5) ? '$nodes' : drawSome(drawing));
  const hasLoop = random.chance(0.8);
  const drawOtherWork = random.pick([
    () => [{ name: 'second', ...drawStep(drawing, targets()) }],
    () => [{ name: 'second', plan: 'muted', parameters }],
    () => drawComparisons(drawing, '$nodes'),
  ]);
  const steps: readonly Text[] = [
    ...(random.chance(0.4) || !hasLoop ? [{ name: 'first', ...drawStep(drawing, targets()) }] : []),
    ...(hasLoop ? drawLoops(drawing) : drawOtherWork()),
  ];
  const approval = random.chance(0.1) ? [{ name: 'ask', approve: 'Continue?' }] : [];
  return [...approval, ...steps, ...drawEnding(drawing, steps, targets)];
};

export const drawLoopPlan = (random: Random, nodes: readonly KnownNode[]): Plan => {
  const drawing = { random, nodes: nodes.map(({ name }) => name) };
  const timeout = random.chance(0.25) ? random.pick(['1s', '3s', '8s']) : forever;
  const tidy = ['s0', 's1'].map((name) => ({ name, ...drawStep(drawing, drawSome(drawing)) }));
  const cleanup = { name: cleanupName, ...drawStep(drawing, drawSome(drawing)), always: true };
  return compiled(
    {
      [planName]: { ...pace(random.chance(0.5)), timeout, steps: drawMain(drawing) },
      one: { parameters: loopParameters, steps: drawIteration(drawing) },
      revert: {
        parameters: loopParameters,
        steps: ['s0', 's1'].map((name) => ({ name, ...drawStep(drawing, '$node') })),
      },
      muted: { steps: [...tidy, cleanup].map((step) => ({ ...step, wait_for_all: true })) },
      tidy: { steps: tidy },
    },
    nodes,
  );
};

/** By name, the plans of a schedule. Stored text has no default for `lockstep`. */
export const scheduledLoopTexts = (name: string, first: string): Readonly<Record<string, Text>> => {
  const agent = { agent: true, timeout: enough };
  const cleanup = { name: cleanupName, ...agent, targets: first, always: true };
  return {
    [name]: {
      ...pace(true),
      lockstep: true,
      steps: [{ name: 'loop', plan: 'one', for_each: { node: '*' } }, cleanup],
    },
    one: { parameters: { node: text }, steps: [{ name: 'update', ...agent, targets: '$node' }, cleanup] },
  };
};
