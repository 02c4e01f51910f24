/** Where a requester's value may go in a published plan. */
import { describe, expect, test } from 'vitest';
import { proofLines } from '../../../../src/orchestration/plans/analysis/index.ts';
import { proved, word } from './support/proved.ts';
import type { Options } from './support/proved.ts';

/** A plan with the parameter `v` and one step. */
const planWith = (type: string, step: string): string =>
  `parameters:\n  v: { type: ${type} }\nsteps:\n  - { name: s, ${step}${/targets:|approve:|plan:/.test(step) ? '' : ', targets: web1'} }`;

const problemsOf = (type: string, step: string, options?: Options): string =>
  proved(planWith(type, step), options).problems;

const command = (line: string): string => `command: ${JSON.stringify(line)}`;

describe('a value in a command', () => {
  test.each([
    'deploy $v',
    'deploy "$v" && echo \'done $v\' >> /var/log/deploy 2>&1',
    'deploy --version=$v /srv/shop-$v/* # $v',
    'LANG=C /opt/shop/bin/deploy \\\n  $v | tee -a /var/log/deploy',
    'if [ -d /srv/$v ]; then activate $v; else fetch $v "${$}HOME"; fi',
    'sh /opt/deploy.sh $v',
    'deploy $v && systemctl restart shop',
  ])('may be a plain word in %j', (line) => {
    expect(problemsOf(word, command(line))).toBe('');
  });

  test.each([
    ['$v', 'could choose this freely'],
    ['$v --now', 'could choose the program'],
    ['"/opt/bin/$v"', 'could choose the program'],
    ['true && A=1 $v', 'could choose the program'],
    ['if true; then $v; fi', 'could choose the program'],
    ['sh $v', 'is given to sh'],
    ['sh /opt/$v.sh', 'is given to sh'],
    ['sh -c "deploy $v"', 'is given to sh'],
    ['/bin/b\\ash -c "$v"', 'is given to "/bin/bash"'],
    ['eval "$v"', 'is given to eval'],
    ['. /etc/$v', 'is given to "."'],
    ['cd /srv/$v && ./install', 'is given to cd'],
    ['ssh db1 deploy $v', 'is given to ssh'],
    ['sudo -u app deploy $v', 'use run_as'],
    ['timeout 5 $v', 'is given to timeout'],
    ['docker exec web $v', 'is given to exec'],
    ['tool "sh -c $v"', 'is given to sh'],
    ['python3 -c "print($v)"', 'is given to python3'],
    ['git fetch --upload-pack=$v', 'the option --upload-pack'],
    ['tool -c $v', 'the option -c'],
    ['deploy --$v', 'could choose an option'],
    ['echo $v | sh', 'through a pipe'],
    ['echo $v | cat | if true; then bash; fi', 'through a pipe'],
    ['echo ok > /etc/$v', 'the file of a redirection'],
    ['A=$v; deploy', 'shell variable'],
    ['export A=$v', 'is given to export'],
    ['for a in $v; do deploy; done', 'is given to for'],
    ['${$}TOOL $v', 'known only on the node'],
    ['/opt/*/run $v', 'known only on the node'],
    ['deploy ${$}(echo $v)', 'cannot be analysed'],
    ['deploy "`echo $v`"', 'cannot be analysed'],
    ['deploy ${$}{A:-$v}', 'cannot be analysed'],
    ['deploy ${$}A$v', 'cannot be analysed'],
    ['echo $v; ${$}_', 'cannot be analysed'],
    ['sh <<END\ndeploy $v\nEND', 'cannot be analysed'],
    ['(deploy $v)', 'cannot be analysed'],
  ])('is refused in %j, even as a plain word', (line, problem) => {
    expect(problemsOf(word, command(line))).toContain(problem);
    expect(problemsOf(word, `apply: shop, check: { ${command(line)} }`)).toContain(problem);
  });

  test.each([
    ['String', 'can contain ";"'],
    ['Any', 'can contain ";"'],
    ['Pattern[/^[0-9.]+$/]', 'start the pattern with \\A'],
    [String.raw`Pattern[/\A[0-9.]+\Z/]`, 'end it with \\z'],
    [String.raw`Pattern[/\A1|2\z/]`, 'matches a part'],
    [String.raw`Pattern[/\A\d+\z/, /x/]`, 'matches a part'],
    [String.raw`Pattern[/\A[a-z ]+\z/]`, 'can contain " "'],
    [String.raw`Pattern[/\A[[:alnum:]]+\z/]`, 'not ASCII'],
    [String.raw`Pattern[/\A[\w-]+\z/]`, 'can start with "-"'],
    [String.raw`Pattern[/\A\w*\z/]`, 'can be empty'],
    [String.raw`Variant[Enum[a], String[1, 3]]`, 'can contain'],
    ['Integer', 'give it a minimum'],
  ])('is refused with the type %s', (type, problem) => {
    expect(problemsOf(`'${type}'`, command('deploy $v'))).toContain(problem);
  });

  test('may be anything that the plan lists, or that the publisher fixes', () => {
    expect(problemsOf(`"Enum['uptime', 'df -h | sort']"`, command('$v'))).toBe('');
    expect(problemsOf('String', command('sh -c "$v"'), { fixed: { v: 'a; b' } })).toBe('');
  });

  test('is checked with each listed value that precedes it', () => {
    const plan = (tools: string): string =>
      `parameters: { v: { type: ${word} }, tool: { type: "Enum[${tools}]" } }\nsteps: [{ name: s, command: $tool $v, targets: web1 }]`;
    expect(proved(plan('deploy, fetch')).problems).toBe('');
    expect(proved(plan('deploy, sh')).problems).toMatch(/is given to sh.*\(with tool="sh"\)$/);
  });

  test('is followed through env_vars', () => {
    const step = (line: string, name = 'V'): string => `${command(line)}, env_vars: { ${name}: $v }`;
    expect(problemsOf('String', step('deploy'))).toBe('');
    expect(problemsOf(word, step('deploy "${$}V"'))).toBe('');
    expect(problemsOf('String', step('deploy "${$}V"'))).toContain('reaches a shell');
    expect(problemsOf(word, step('${$}{V} now'))).toContain('could choose the program');
    expect(problemsOf(word, step('printenv V | cat'))).toContain('by its name');
    expect(problemsOf(word, step('deploy', 'LD_PRELOAD'))).toContain('sets LD_PRELOAD');
    expect(problemsOf(word, `${step('deploy')}, check: { ${command('eval ${$}V')} }`)).toContain('eval');
  });
});

describe('other keywords', () => {
  test.each([
    ['apply: $v', 'a'],
    ['apply: [shop, "profile::$v"]', 'a'],
    ['task: "shop::$v"', 'a'],
    ['script: $v', 'a'],
    ['restart: $v', 'a'],
    ['plan: $v', 'a'],
    ['agent: { environment: $v }', 'a'],
    ['agent: { tags: [$v] }', 'a'],
    ['reboot: $v', 'if_required'],
    ['command: id, run_as: $v', 'a'],
    ['apply: shop, check: $v', 'a'],
    ['apply: shop, check: { apply: $v }', 'a'],
    ['apply: shop, check: { command: id, run_as: $v }', 'a'],
    ['apply: shop, turn: $v', 'a'],
    ['apply: shop, turn: { name: $v }', 'a'],
    ['apply: shop, timeout: $v', '1h'],
    ['apply: shop, begin_within: $v', '1h'],
    ['apply: shop, max_failures: $v', '10%'],
    ['apply: shop, targets: $v', 'web1'],
    ['apply: shop, targets: ["web* and not $v"]', 'web1'],
  ])('take only listed values in %s', (step, value) => {
    const subPlans = { a: 'steps: [{ name: s, apply: shop, targets: web1 }]' };
    expect(problemsOf(word, step, { subPlans })).toMatch(
      /^p.yaml:4: step s, .*\$v could choose this freely: /,
    );
    expect(problemsOf(`"Enum['${value}']"`, step, { subPlans })).toBe('');
  });

  test.each(['concurrency: $v', 'tries: $v', 'max_failures: $v', 'turn: { name: a, at_most: $v }'])(
    'need an upper bound in %s',
    (limit) => {
      expect(problemsOf("'Integer[1]'", `apply: shop, ${limit}`)).toContain('give it bounds');
      expect(problemsOf("'Integer[1, 100]'", `apply: shop, ${limit}`)).toBe('');
    },
  );

  test.each([
    ['Hash', 'apply: shop, parameters: $v', 'name each key'],
    ['Hash', 'apply: [{ shop: $v }]', 'name each key'],
    ['Hash', 'command: id, env_vars: $v', 'name each key'],
    ['Hash', 'apply: shop, check: $v', 'freely'],
    ['Hash', 'apply: shop, parameters: { sites: $v }', 'any keys'],
    ["'Array[Data]'", 'task: shop, parameters: { sites: $v }', 'any keys'],
    ["'Struct[{ cmd => String }]'", 'apply: shop, parameters: { site: $v }', 'choose what runs'],
    [word, 'apply: shop, parameters: { hooks: [{ post_command: $v }] }', 'hooks.post_command of shop'],
    [word, 'apply: shop, parameters: { stage: $v }', 'choose what runs'],
    [word, 'apply: shop, check: { apply: probe, parameters: { script: $v } }', 'choose what runs'],
    [word, 'task: exec, parameters: { what: $v }', 'choose what runs'],
    [word, 'task: package, parameters: { action: install, name: $v }', 'name of package'],
    ['String', 'task: package, parameters: { name: shop, version: $v }', 'can contain'],
    ['String', 'script: a.sh, arguments: [$v]', 'is an argument of a script'],
    [String.raw`'Array[Pattern[/\A[a-z-]+\z/]]'`, 'script: a.sh, arguments: $v', 'can start with "-"'],
    [word, 'script: a.sh, env_vars: { PATH: $v }', 'sets PATH'],
    ['String', 'task: shop::login, parameters: { password: $v }', 'sensitive'],
    ['String', 'apply: shop, when: $v', 'freely'],
    ['String', 'apply: shop, require: $v', 'freely'],
    [`"Enum['a', true]"`, 'apply: $v', 'freely'],
    [word, 'apply: shop, targets: "nodes { certname ~ \\"$v\\" }"', '--nodes'],
  ])('refuse a value of the type %s in %s', (type, step, problem) => {
    expect(problemsOf(type, step)).toContain(problem);
  });

  test.each([
    ['String', 'apply: shop, parameters: { version: $v }'],
    ["'Array[String]'", 'task: shop, parameters: { files: $v }'],
    ['Integer', 'task: shop::typed, parameters: { port: $v }'],
    [word, 'task: package, parameters: { name: shop, version: $v }'],
    ['"Array[Enum[a, b]]"', 'apply: shop, parameters: { classes: $v }'],
    [word, 'script: a.sh, arguments: [--to, $v]'],
    ['String', 'approve: Deploy $v?'],
    ['String', 'reboot: { message: $v }'],
  ])('accept a value of the type %s in %s', (type, step) => {
    expect(problemsOf(type, step)).toBe('');
  });
});

test('a value is followed through sub-plans, lists and maps', () => {
  const subPlans = {
    outer: `parameters: { line: { type: String } }\nsteps: [{ name: in, plan: inner, parameters: { check: { command: $line } } }]`,
    inner: `parameters: { check: { type: Hash } }\nsteps:\n  - { name: s, apply: shop, check: $check, targets: web1 }`,
  };
  const calling = (line: string): string => `plan: outer, parameters: { line: ${line} }`;
  expect(problemsOf(word, calling('curl localhost/$v'), { subPlans })).toBe('');
  expect(problemsOf('String', calling('curl localhost/$v'), { subPlans })).toMatch(
    /^inner.yaml:3: step s, check, command: the requester's \$v reaches a shell/,
  );
  expect(problemsOf(word, calling('$v'), { subPlans })).toContain('freely');
});

test("a step's result counts as the requester's value", () => {
  const plan = (type: string, parameter: string): string => `
parameters: { v: { type: ${type} } }
steps:
  - { name: build, command: build $v, targets: web1, repeat_on_resume: false }
  - { name: run, task: shop, parameters: { ${parameter}: $build.output }, when: build.output != $v, targets: web1 }`;
  expect(proved(plan(word, 'command')).problems).toContain('could shape the result of step build');
  expect(proved(plan('"Enum[a, b]"', 'command')).proof?.steps[1]?.work).toEqual([
    'run the task shop; command is a result of step build',
  ]);
  expect(proved(plan(word, 'version')).proof?.assumptions).toContain(
    'the task shop is safe with any result of step build',
  );
});

test('the nodes are those of all listed values, or all that the publication allows', () => {
  const nodesOf = (type: string, options?: Options): unknown =>
    proved(planWith(type, 'apply: shop, targets: $v'), options).proof?.nodes;
  expect(nodesOf(`"Enum['web*', db1]"`)).toEqual(['web1', 'web2', 'db1']);
  expect(nodesOf(`"Enum['*1']"`, { allowed: ['web*'] })).toEqual(['web1']);
  expect(nodesOf('TargetSpec', { allowed: ['db*'] })).toEqual(['db1', 'db2']);
  expect(nodesOf('TargetSpec', { fixed: { v: 'db2' } })).toEqual(['db2']);
});

test('a plan with too many combinations is refused, not sampled', () => {
  const names = ['a', 'b', 'c'];
  const plan = `parameters: { ${names.map((name) => `${name}: { type: 'Integer[1, 16]' }`).join(', ')} }
steps: [{ name: s, apply: "shop::v\${a}_\${b}_\${c}", targets: web1 }]`;
  expect(proved(plan).problems).toContain('the parameters a, b, c have more than 1024 combinations');
});

test('the report names the nodes, the work, the choices, the approvals and the assumptions', () => {
  const { proof } = proved(String.raw`
parameters:
  version: { type: 'Pattern[/\A\d[\d.]*\z/]' }
  note: { type: String, default: none }
  app: { type: "Enum['shop', 'blog']" }
steps:
  - { name: fetch, command: "fetch $version\e", targets: 'web*' }
  - { name: gate, approve: Deploy $version? }
  - { name: web, apply: 'profile::$app', parameters: { note: $note }, targets: web1 }`);
  expect(proof && proofLines(proof)).toEqual([
    'Nodes, at most: web1, web2',
    'Work:',
    String.raw`  fetch on web1, web2: run fetch <version>\u001b`,
    '  gate: ask: Deploy <version>? (needs 1 approval, not from the requester)',
    '  web on web1: apply profile::shop with note: "<note>"',
    '    or: apply profile::blog with note: "<note>"',
    'The requester chooses:',
    String.raw`  version: a string matching /\A\d[\d.]*\z/ (used in command, approve)`,
    '  note: a string (default "none"; used in parameters)',
    '  app: one of shop, blog (used in apply)',
    'No value or failure leads around the approval gate to: web.',
    'These steps run without an approval: fetch.',
    'This assumes that:',
    '  the program fetch is safe with any <version>',
    '  the class profile::shop is safe with any <note> (which can contain special characters)',
    '  the class profile::blog is safe with any <note> (which can contain special characters)',
    '  the requester cannot change the programs, modules and data on the nodes',
    '  the requester cannot change which nodes match web*: nodes that match later are included',
  ]);
});

test.each(['echo $v | deploy', 'echo $v |\n  deploy', 'echo $v | # next\n\n  deploy'])(
  'the proof names the program that reads a value from the pipe in %j',
  (line) => {
    const { proof } = proved(planWith(word, command(line)));
    expect(proof && proofLines(proof)).toContain('  the program deploy is safe with any <v>');
  },
);
