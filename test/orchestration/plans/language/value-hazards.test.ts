/** A value means what was typed, or new text is refused. Stored text keeps its command. */
import { execFileSync } from 'node:child_process';
import { describe, expect, test } from 'vitest';
import {
  compilePlan,
  nodesWithoutCluster,
  type CompiledPlan,
  type PlanContext,
} from '../../../../src/orchestration/plans/language/index.ts';
import { proved } from '../proof/support/proved.ts';

const compiled = (plans: Readonly<Record<string, object>>, context: Partial<PlanContext>): CompiledPlan =>
  compilePlan(
    { read: (name) => ({ file: name, content: Buffer.from(JSON.stringify(plans[name])) }) },
    'main',
    {
      parameters: {},
      nodes: nodesWithoutCluster,
      ...context,
    },
  );

const withStep = (step: object, v: string, isStored = false): CompiledPlan =>
  compiled(
    { main: { parameters: { v: {} }, steps: [{ name: 'a', targets: 'web1', ...step }] } },
    { parameters: { v }, isStored },
  );

const problemsOf = (result: CompiledPlan): string =>
  result.ok ? '' : result.problems.map(({ message }) => message).join('\n');

const expectHazard = (command: string, value: string, text: string): void => {
  expect(problemsOf(withStep({ command }, value))).toContain(text);
  expect(problemsOf(withStep({ agent: true, check: { command } }, value))).toContain(text);
  expect(problemsOf(withStep({ command }, 'shop-2.4'))).toBe('');
  expect(problemsOf(withStep({ command }, value, /* isStored */ true))).toBe('');
};

test.each([
  ['remove /srv/sites/$v', 'old shop', 'would become several words'],
  ['remove $v', 'old\tshop', 'would become several words'],
  ['remove $v', 'shop\n', 'would become several words'],
  ['echo "$(remove $v)"', 'old shop', 'would become several words'],
  ['remove ${$}{SITE:-$v}', 'old shop', 'would become several words'],
  ['sh -c "remove /srv/$v"', 'old shop', 'a second shell would split'],
  ['ssh db1 remove "$v"', 'old shop', 'a second shell would split'],
  ['ssh db1 <<END\nremove $v\nEND', 'old shop', 'a second shell would split'],
  ['rm /var/log/$v', '*.gz', 'has a *'],
  ['cp a $v', '~/a', 'starts with a ~'],
  ['DIR=$v deploy', '~/a', 'starts with a ~'],
])('%j is refused with %j', expectHazard);

test.each([
  [`psql -c "select 1 from t where name = '$v'"`, 'psql'],
  [`sudo -u postgres psql shop -Atc "select '$v'"`, 'psql'],
  [`docker exec db psql --command="select '$v'"`, 'psql'],
  [`psql <<END\nselect '$v';\nEND`, 'psql'],
  [`cat <<END | sudo -u postgres psql shop\nselect '$v';\nEND`, 'psql'],
  [`psql <<< "select '$v'"`, 'psql'],
  [`mysql -e"select '$v'"`, 'mysql'],
  [`echo "select '$v'; -- a | b" 2>&1 |\n tee log | mysql shop`, 'mysql'],
  [`printf "select '%s'" "$v" | mysql`, 'mysql'],
  [`sqlite3 shop.db "select '$v'"`, 'sqlite3'],
  [`python3 -c "print('$v')"`, 'python3'],
  [`python3 - <<END\nprint('$v')\nEND`, 'python3'],
  [`perl -pi -e 's/a/$v/' file`, 'perl'],
  [`awk -F : -v n=1 '/$v/' file`, 'awk'],
  [`sed -i "s/a/$v/" file`, 'sed'],
  [`sed -e 1d -e "s/a/$v/" file`, 'sed'],
  [`echo "deploy $v" | sh`, 'sh'],
  [`su app --command "deploy $v"`, 'su'],
])('a quote cannot break out of the code in %j', (command, program) =>
  expectHazard(command, "o'neil", `part of the code that ${program} runs`),
);

test.each([
  ['remove "/srv/sites/$v"', 'old shop *'],
  ['NAME=$v deploy > /var/log/$v', 'old shop *'],
  ['cp a a$v', '~'],
  ['curl $v', 'https://shop/?a=1&b=2'],
  ['$v', 'rm ~/a *'],
  ['true # $v', 'old shop'],
  [`psql -c "select '$v'"`, 'old shop'],
  ['psql -c "$v"', "select 'a'"],
  ['psql --command="$v"', "select 'a'"],
  ['echo "$v" | psql', "select 'a'"],
  ['psql <<END\n$v\nEND', "select 'a'"],
  ['psql -v name="$v" -f query.sql', "o'neil"],
  ['mysql -p"$v" --user="$v" -e status', "o'neil"],
  ['python3 deploy.py "--name=$v" <<END\nname $v\nEND', "o'neil"],
  [`awk -v name="$v" '{ print name }' "/srv/$v"`, "o'neil"],
  ['python3 manage.py notify -e "release $v"', "o'neil"],
  ['sed -i 1d "/srv/$v"', "o'neil"],
  ['sqlite3 "/srv/$v.db" vacuum', "o'neil"],
  ['echo "ann:$v" | chpasswd; cat a.sql | psql', "o'neil"],
  ['echo "ann:$v" | ssh db1 chpasswd', "o'neil"],
  ['echo "hello $v" || psql', "o'neil"],
])('%j is accepted with %j', (command, value) => expect(problemsOf(withStep({ command }, value))).toBe(''));

test.each([
  [{ command: 'printf [%s] "/srv/$v"' }, '[/srv/old shop]'],
  [{ command: `sh -c "printf [%s] '/srv/$v'"` }, '[/srv/old shop]'],
  [{ command: 'printf [%s] ${$}NAME', env_vars: { NAME: '$v' } }, '[old][shop]'],
])('the advice works: %j', (step, printed) => {
  const result = withStep(step, 'old shop');
  const work = result.ok ? result.plan.steps[0]?.work : undefined;
  if (work?.kind !== 'command') throw new Error(problemsOf(result));
  const env = { PATH: '/usr/bin:/bin', ...work.envVars };
  expect(execFileSync('/bin/sh', ['-c', work.command], { env, encoding: 'utf8' })).toBe(printed);
});

test('a default cannot name another parameter', () => {
  const parameters = {
    version: { default: 'a' },
    path: { default: '/opt/$version' },
    home: { default: '$HOME' },
  };
  const main = { parameters, steps: [{ name: 'a', command: 'rm -r "$path"', targets: 'web1' }] };
  expect(problemsOf(compiled({ main }, {}))).toMatch(
    /^parameter path, default: \$version is not expanded.*$/,
  );
  expect(compiled({ main }, { isStored: true }).ok).toBe(true);
});

test("without a cluster, a loop's selector is not taken for the name of its node", () => {
  const loop = { name: 'a', plan: 'each', for_each: { node: 'web* and role=shop' }, parameters: { v: '$v' } };
  const plans = {
    main: { parameters: { v: {} }, steps: [loop] },
    each: {
      parameters: { node: {}, v: {} },
      steps: [{ name: 'b', plan: 'drain', parameters: { host: '$node.example.com', v: '$v' } }],
    },
    drain: {
      parameters: { host: {}, v: {} },
      steps: [{ name: 'c', command: 'drain $host $v', targets: 'lb1' }],
    },
  };
  expect(problemsOf(compiled(plans, { parameters: { v: 'a' } }))).toBe('');
  expect(problemsOf(compiled(plans, { parameters: { v: 'a b' } }))).toContain('$v has whitespace');
});

describe('publishing checks each value that a requester may choose', () => {
  const problemsWith = (command: string): string =>
    proved(
      JSON.stringify({
        parameters: { v: { type: "Enum['shop', 'old shop']" } },
        steps: [{ name: 'a', command, targets: 'web1' }],
      }),
    ).problems;

  test('without quotes', () => expect(problemsWith('remove /srv/$v')).toContain('(with v="old shop")'));
  test('with quotes', () => expect(problemsWith('remove "/srv/$v"')).toBe(''));
});
