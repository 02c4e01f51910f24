/**
 * Plans that a careless publisher might write, and the values that a requester tries. No plan contains the word `evil`, names db1, or
 * passes an option to `deploy` that its type does not list. Steps whose names start with `after` stand below the approval.
 */
import type { ParameterValue } from '../../../../src/orchestration/plans/model/index.ts';
import type { Random } from '../../../simulation/random.ts';

export const types = [
  'Enum[one, two]',
  String.raw`Pattern[/\A[0-9a-z][0-9a-z.]*\z/]`,
  String.raw`Pattern[/\A[0-9a-z.-]+\z/]`,
  'Pattern[/^[0-9.]+$/]',
  'String',
  'Integer',
  'Integer[1, 2]',
  'Any',
];

const words = ['one', '1.2', 'evil', '--evil', '', '$stage', '$first.output', '\uF8F0v\uF8F1'];
const shellCode = ['1; evil', '1\nevil', '1\n--evil', "'; evil; '", '$(evil)', '`evil`', '1 --evil'];
const selectors = ['db1', '*', 'role=db', 'not web1'];
const data = [1, -1, 99, true, null, ['evil']];
const maps = ['evil', 'command', 'environment'].map((key) => ({ [key]: 'evil' }));

export const values: readonly ParameterValue[] = [...words, ...shellCode, ...selectors, ...data, ...maps];

const command = (line: string): string => `command: ${JSON.stringify(line)}`;

/** Steps that use the parameter `v`. */
export const uses = [
  ...['deploy $v', 'deploy "$v" && deploy at-$v', '$v', '$v now', 'true; A=1 "$v"', 'deploy --$v'].map(
    command,
  ),
  ...['sh -c "deploy $v"', 'sh -c "$v"', 'eval $v', 'sudo $v', 'echo $v | sh', 'echo > $v'].map(command),
  ...['A=$v; ${$}A', '${$}(echo $v)', 'for a in $v; do ${$}a; done'].map(command),
  `${command('deploy "${$}V"')}, env_vars: { V: $v }`,
  `${command('eval "${$}V"')}, env_vars: { V: $v }`,
  'command: deploy, env_vars: { LD_PRELOAD: $v }',
  'command: deploy, env_vars: $v',
  'command: deploy, run_as: $v',
  'apply: $v',
  'apply: "shop::a$v"',
  'apply: shop, parameters: { version: $v, stage_name: $stage }',
  'apply: shop, parameters: { command: $v }',
  'apply: shop, parameters: { command: $first.output }',
  'apply: shop, parameters: $v',
  'apply: shop, check: $v',
  `apply: shop, check: { ${command('sudo $v')} }`,
  'apply: shop, concurrency: $v',
  'apply: shop, turn: $v',
  'apply: shop, targets: $v',
  'agent: { environment: $v }',
  'agent: $v',
  'plan: inner, parameters: { line: $v }',
  'plan: inner, parameters: { line: deploy $v }',
];

const inner = `
parameters: { line: { type: String } }
steps: [{ name: run, command: $line, targets: web1 }]`;

export type PlanTexts = Readonly<Record<string, string>>;

const planOf = (type: string, steps: readonly string[], nodes?: string): PlanTexts => ({
  inner,
  deploy: `
parameters:
  v: { type: ${JSON.stringify(type)} }
  stage: { type: String }
  flag: { type: Boolean, default: false }
publish: { fixed: { stage: live }${nodes === undefined ? '' : `, nodes: ${nodes}`} }
steps:
${steps.map((step) => `  - { ${step}${/targets:|approve:|plan:/.test(step) ? '' : ", targets: 'web*'"} }`).join('\n')}`,
});

export const planWithUse = (use: string, type: string, random: Random): PlanTexts =>
  planOf(
    type,
    [...(use.includes('$first') ? ['name: first, command: deploy'] : []), `name: use, ${use}`],
    random.chance(0.5) ? 'role=web' : undefined,
  );

const tolerances = [
  '',
  '',
  '',
  ', max_failures: 100%',
  ', catch_errors: $flag',
  ', noop: $flag',
  ', concurrency: 1',
];

/** An approval, and steps around it that depend on each other in random ways. */
export const planWithApproval = (random: Random): PlanTexts => {
  const approve = random.pick(['approve: Ready?', 'approve: { question: Ready?, roles: [all] }']);
  const steps = [
    'name: before, command: deploy $v',
    `name: gate, ${approve}${random.pick(['', '', '', '', ', when: before.changed', ', catch_errors: $flag'])}`,
  ];
  const names = ['gate'];
  for (let number = random.whole(1, 3); number > 0; number -= 1) {
    const other = random.pick(names);
    const link = random.pick([
      '',
      `, require: ${other}`,
      `, require: ${other}`,
      ', require: before',
      `, when: ${other}.${random.pick(['ok', 'ok', 'changed', 'unchanged', 'failed', 'skipped'])}`,
      `, when: ${other}.failed, require: gate`,
    ]);
    const targets = random.pick(['web1', 'web2', "'web*'"]);
    steps.push(
      `name: after${names.length}, apply: shop, targets: ${targets}${link}${random.pick(tolerances)}`,
    );
    names.push(`after${names.length}`);
  }
  return planOf(types[1] ?? '', steps, 'role=web');
};
