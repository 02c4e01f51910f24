import { expect, test } from 'vitest';
import { compilePlan, type PlanSources } from '../../../../src/orchestration/plans/language/index.ts';
import {
  stepText,
  type KnownNode,
  type NodeRecord,
} from '../../../../src/orchestration/plans/model/index.ts';

const sum = 'a'.repeat(64);

const nodeRecord = (rest: Partial<NodeRecord> = {}): NodeRecord => ({
  version: '1',
  takes: ['apply', 'command', 'script'],
  knows: ['apply', 'command', 'script'],
  variables: {},
  start: '1',
  ...rest,
});

const compiled = (
  steps: string,
  nodes: readonly KnownNode[] = [{ name: 'web1', nodeRecord: nodeRecord() }],
) => {
  const sources: PlanSources = {
    read: (name) => ({
      file: `${name}.yaml`,
      content: Buffer.from(`steps:\n${steps}\nparameters: { none: { type: 'Optional[String]' } }`),
    }),
    script: (file, plan) =>
      file === 'bin/check.sh' && plan === 'p.yaml'
        ? { name: 'check.sh', sum }
        : `the script ${file} cannot be read`,
  };
  const result = compilePlan(sources, 'p', { parameters: {}, nodes });
  return result.ok
    ? { steps: result.plan.steps }
    : { problems: result.problems.map(({ line, message }) => `${line ?? 0}: ${message}`) };
};

test('a step runs a command or a script, with a command as its check', () => {
  const { steps = [] } = compiled(`
  - { name: stop, command: systemctl stop shop, targets: web1, check: { command: '! pgrep shop', tries: 5 } }
  - { name: check, script: bin/check.sh, arguments: [-v, 4.0, true], targets: web1 }`);
  expect(steps).toMatchObject([
    {
      work: { kind: 'command', command: 'systemctl stop shop' },
      check: { work: { kind: 'command', command: '! pgrep shop' }, tries: 5 },
    },
    { work: { kind: 'script', name: 'check.sh', sum, arguments: ['-v', '4.0', 'true'] } },
  ]);
  expect(steps.map(stepText)).toEqual([
    'run systemctl stop shop; then check: run ! pgrep shop',
    'run check.sh -v 4.0 true',
  ]);
});

test('a step has run_as and env_vars, and its check has them too unless it sets others', () => {
  const { steps = [] } = compiled(
    `
  - { name: a, command: a, run_as: app, env_vars: { V: 2, L: [x], N: $none }, targets: web1, check: { command: b, env_vars: { V: c } } }
  - { name: b, script: bin/check.sh, run_as: app, targets: web1, check: { command: b, run_as: root } }`,
    [{ name: 'web1', nodeRecord: nodeRecord({ knows: ['command', 'script', 'run_as', 'env_vars'] }) }],
  );
  expect(steps.map(stepText)).toEqual([
    String.raw`run a (as app, V="2", L="[\"x\"]"); then check: run b (as app, V="c", L="[\"x\"]")`,
    'run check.sh (as app); then check: run b (as root)',
  ]);
});

test('a step whose command is an optional parameter without a value is skipped', () => {
  const plan = (parameters: string, command: string): string => `parameters: ${parameters}
steps:
  - { name: a, command: ${command}, targets: web1 }
  - { name: b, command: id, targets: web1 }`;
  const namesIn = (text: string): unknown => {
    const sources = { read: () => ({ file: 'p.yaml', content: Buffer.from(text) }) };
    const result = compilePlan(sources, 'p', {
      parameters: {},
      nodes: [{ name: 'web1', nodeRecord: nodeRecord() }],
    });
    return result.ok
      ? result.plan.steps.map(({ name }) => name)
      : result.problems.map(({ message }) => message);
  };
  expect(namesIn(plan("{ check: { type: 'Optional[String]' } }", '$check'))).toEqual(['b']);
  expect(namesIn(plan("{ check: { type: String, default: 'true' } }", '$check'))).toEqual(['a', 'b']);
  expect(namesIn(plan('{}', 'null'))).toEqual(['step a: command has no value']);
});

test('a machine restarts as a step, or after the work of another one', () => {
  const takes = ['command', 'reboot'] as const;
  const { steps = [] } = compiled(
    `
  - { name: a, reboot: true, targets: web1 }
  - { name: b, command: id, reboot: if_required, targets: web1 }
  - { name: c, reboot: { message: a new kernel, back_within: 20m, if_required: true }, targets: web1 }
  - { name: d, command: id, reboot: false, check: { command: $none, tries: 3 }, targets: web1 }`,
    [{ name: 'web1', nodeRecord: nodeRecord({ takes }) }],
  );
  const minuteMs = 60_000;
  const reboot = { kind: 'reboot', backWithinMs: 10 * minuteMs };
  const own = { kind: 'reboot', message: 'a new kernel', backWithinMs: 20 * minuteMs, ifRequired: true };
  expect(steps.map((step) => [step.work.kind, step.reboot, step.check])).toEqual([
    ['reboot', undefined, undefined],
    ['command', { ...reboot, ifRequired: true }, undefined],
    ['reboot', undefined, undefined],
    ['command', undefined, undefined],
  ]);
  expect([steps[0]?.work, steps[2]?.work]).toEqual([reboot, own]);
  expect(steps.map(stepText)).toEqual([
    'reboot',
    'run id; then reboot if updates require it',
    'reboot if updates require it',
    'run id',
  ]);
});
