/** A plan's secret reaches a task encrypted, and is stored nowhere as text. */
import { expect, test } from 'vitest';
import {
  compilePlan,
  type CompiledPlan,
  type PlanSources,
} from '../../../../src/orchestration/plans/language/index.ts';
import { knownTaskOf } from '../../../../src/orchestration/plans/records/index.ts';

const sum = 'a'.repeat(64);
const task = 'task: shop::set, targets: web1';

interface Options extends Pick<PlanSources, 'encryptsSecrets' | 'fromFiles' | 'fromParamsFile'> {
  readonly type?: string;
  readonly innerType?: string;
  readonly innerStep?: string;
  readonly isStored?: boolean;
}

const compiled = (step: string, options: Options = { encryptsSecrets: true }): CompiledPlan => {
  const {
    type = 'Sensitive[String]',
    innerType = 'String',
    innerStep,
    isStored = false,
    ...secrets
  } = options;
  const plans: Readonly<Record<string, string>> = {
    main: `parameters: { key: { type: "${type}" } }\nsteps: [{ name: a, ${step} }]`,
    inner: `parameters: { word: { type: "${innerType}" }, node: { default: web1 } }\nsteps: [{ name: b, ${innerStep} }]`,
  };
  const sources: PlanSources = {
    ...secrets,
    read: (name) => ({ file: name, content: Buffer.from(plans[name] ?? '') }),
    script: (name) => ({ name, sum }),
    task: (name) => {
      const [module = '', file = ''] = name.split('::');
      return knownTaskOf(name, { files: [`${file}.sh`], sums: { [`${module}/tasks/${file}.sh`]: sum } });
    },
  };
  return compilePlan(sources, 'main', {
    parameters: { key: 'hunter2' },
    nodes: [{ name: 'web1' }],
    isStored,
  });
};

/** 'encrypted', 'text', or the problems. */
const fateOf = (result: CompiledPlan): string => {
  if (!result.ok) return result.problems.map(({ message }) => message).join('\n');
  if (JSON.stringify(result.plan).includes('hunter2')) return 'text';
  return JSON.stringify([...result.secrets.values()]).includes('hunter2') ? 'encrypted' : 'lost';
};

const toTask = `${task}, parameters: { word: $key, user: ann }`;
const toInner = 'plan: inner, parameters: { word: $key }';
const innerStep = `${task}, parameters: { word: $word }`;
const fromFile = { type: 'String', fromFiles: ['key'] };

test.each([
  toTask,
  `${task}, parameters: { word: [{ url: "db://ann:\${key}@db1" }] }`,
  toInner,
  `${toInner}, for_each: { node: web* }`,
])('is encrypted in %s', (step) => {
  for (const origin of [{}, fromFile]) {
    const result = compiled(step, { ...origin, innerStep, encryptsSecrets: true });
    expect([fateOf(result), result.ok && result.warnings]).toEqual(['encrypted', []]);
  }
});

test("a task's other parameters stay readable", () =>
  expect(compiled(toTask)).toMatchObject({ plan: { steps: [{ work: { parameters: { user: 'ann' } } }] } }));

test.each([
  'command: login $key, targets: web1',
  'command: login, env_vars: { KEY: $key }, targets: web1',
  'script: login.sh, arguments: [$key], targets: web1',
  'apply: shop, parameters: { word: $key }, targets: web1',
  'apply: [{ shop: { word: $key } }], targets: web1',
  `${task}, check: { command: login $key }`,
  `${task}, reboot: { message: $key }`,
  'approve: Use $key?',
  toInner,
])('a Sensitive value is refused in %s', (step) => {
  const options = { innerStep: 'command: login $word, targets: web1' };
  expect(fateOf(compiled(step, { ...options, encryptsSecrets: true }))).toContain('would be stored as text');
  expect(fateOf(compiled(step, { ...options, isStored: true }))).toBe('text');
});

test.each([
  'command: login $key, targets: web1',
  'command: login, env_vars: { KEY: $key }, targets: web1',
  'script: login.sh, arguments: [$key], targets: web1',
  'apply: shop, parameters: { word: $key }, targets: web1',
  'apply: [{ shop: { word: $key } }], targets: web1',
  `${task}, check: { command: login $key }`,
  toInner,
])('a value from a file is refused in %s, unlike a typed one', (step) => {
  const options = { innerStep: 'command: login $word, targets: web1', encryptsSecrets: true } as const;
  expect(fateOf(compiled(step, { ...options, ...fromFile }))).toContain(
    'from a file, but would be stored as text',
  );
  expect(fateOf(compiled(step, { ...options, type: 'String' }))).toBe('text');
});

test.each(['command: login $key, targets: web1', toInner])(
  'a value from --params may be used in %s, with a warning',
  (step) => {
    const options = { innerStep: 'command: login $word, targets: web1', encryptsSecrets: true } as const;
    expect(compiled(step, { ...options, type: 'String', fromParamsFile: ['key'] })).toMatchObject({
      warnings: [{ message: expect.stringContaining('is stored as text') as string }],
    });
  },
);

test.each<[string, Options]>([
  [toTask, {}],
  ['command: "true", targets: web1', {}],
  [toTask, fromFile],
  [toInner, { type: 'String', innerType: 'Sensitive[String]', innerStep }],
])('a plan that the servers start cannot take a secret: %s, %j', (step, options) =>
  expect(fateOf(compiled(step, options))).toContain('a schedule or a published plan cannot'),
);

test('a stored plan passes a Sensitive value as it did, so that nodes of all versions compile the same work', () => {
  const result = compiled(toInner, {
    type: 'String',
    innerType: 'Sensitive[String]',
    innerStep,
    isStored: true,
  });
  expect(result).toMatchObject({ plan: { steps: [{ work: { parameters: { word: 'hunter2' } } }] } });
  expect(result.ok && result.secrets.size).toBe(0);
});

test('these are no secrets: an Enum with the word Sensitive, and a file for a question or the patch task', () => {
  expect(fateOf(compiled(toTask, { type: "Enum['hunter2', 'Sensitive']" }))).toBe('text');
  expect(fateOf(compiled('approve: Release $key?', fromFile))).toBe('text');
  const patch = 'task: futurestore::patch, targets: web1, parameters: { packages: [$key] }';
  expect(fateOf(compiled(patch, fromFile))).toBe('text');
});
