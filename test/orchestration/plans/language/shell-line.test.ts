/** The values of parameters in commands, as real shells read them. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { afterAll, describe, expect, test } from 'vitest';
import {
  compilePlan,
  nodesWithoutCluster,
  type CompiledPlan,
} from '../../../../src/orchestration/plans/language/index.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-shell-'));
// So that a pattern has something to expand to.
writeFileSync(join(directory, 'a'), '');
afterAll(() => rmSync(directory, { recursive: true }));

/** As stored text, which hazards do not refuse, so that every line is built. */
const compiled = (plans: Readonly<Record<string, object>>, value: string): CompiledPlan => {
  const parameters = { v: { type: 'String' } };
  const read = (name: string) => ({
    file: name,
    content: Buffer.from(JSON.stringify({ parameters, steps: [{ name: 'a', ...plans[name] }] })),
  });
  return compilePlan({ read }, 'main', {
    parameters: { v: value },
    nodes: nodesWithoutCluster,
    isStored: true,
  });
};

const commandsIn = (result: CompiledPlan): readonly string[] =>
  (result.ok ? result.plan.steps : [])
    .flatMap(({ work, check }) => [work, check?.work])
    .flatMap((work) => (work?.kind === 'command' ? [work.command] : []));

/** In a template, § is the parameter, and a dollar sign is the shell's. */
const written = (template: string): string => template.replaceAll('$', () => '${$}').replaceAll('§', '${v}');

/** Undefined if the value is refused. */
const lineOf = (template: string, value: string): string | undefined => {
  const result = compiled({ main: { command: written(template), targets: 'web1' } }, value);
  if (!result.ok)
    expect(result.problems[0]?.message).toMatch(/cannot be passed as data .*: pass it in env_vars/);
  return commandsIn(result)[0];
};

const joined = (parts: readonly string[], maxLength: number): fc.Arbitrary<string> =>
  fc.array(fc.constantFrom(...parts), { maxLength, size: 'max' }).map((all) => all.join(''));

const special = Array.from(' \t\n\r\'"`\\$;&|<>(){}[]*?~#!=-2aé😀\u0001\u007F');
const values = joined([...special, '$(echo x)', '$HOME', '\\\n', '\nEND\n', 'done', "'\\''"], 8);

const words = (value: string): string =>
  value
    .split(/[ \t\n]/)
    .flatMap((word) => (word === '' ? [] : `[${word}]`))
    .join('');
const whole = (value: string): string => `[${value}]`;

/** `show` prints each of its arguments in brackets. */
const show = 'show() { for one do printf "[%s]" "$one"; done; }\n';
const readAll = 'while IFS= read -r line; do printf "%s\\n" "$line"; done';
const contexts: readonly (readonly [string, (value: string) => string])[] = [
  ['show §', words],
  ['show x§#y §', (value) => words(`x${value}#y ${value}`)],
  ['show §>&1', words],
  ["show '§'", whole],
  ['show "§"', whole],
  [`show "it's §"'§"'`, (value) => whole(`it's ${value}${value}"`)],
  ['x=§ y=1; show "$x"', whole],
  ['export x=§; show "$x"', whole],
  ['case § in *) show ok;; esac', () => '[ok]'],
  ['show ok # §\nshow too', () => '[ok][too]'],
  ['show "$(show "§")"', (value) => whole(whole(value))],
  ['show "`show \'§\' "§"`"', (value) => whole(whole(value) + whole(value))],
  ['x=`show §`; show "$x"', (value) => whole(words(value))],
  [`${readAll} <<END\n'§"\nEND`, (value) => `'${value}"\n`],
  [`${readAll} <<END\n$(show '§')\nEND`, (value) => `${whole(value)}\n`],
  [`${readAll} <<'END'\n§\nEND\nshow §`, (value) => `${value}\n${words(value)}`],
];
const preambles = [
  '',
  "# it's a comment\n",
  ": \\' \"'\" '\"' ${x:-a} $(((1) + 2)) a#b $# $$; ",
  ": <<-'A' <<B\n'\n\tA\n\"\nB\n",
  ': "$(echo ")" \\))" `echo "\'"`; (:) && \\\n',
];

const soup = [
  ...Array.from('\'"`\\$(){}#;|\n '),
  ...'$( ${x:- $(( )) $\' <<END <<-"END" \nEND\n x= \\" \\` \\\n'.split(' '),
  'echo ',
  'case a in a) ',
  ';; esac',
  ...Array.from('§§§'),
];
/** It prints RAN2 only if a shell takes some of it for syntax. */
const breakouts = fc
  .tuple(
    joined([...Array.from('\'"`\\)};\n'), '\nEND\n'], 3),
    fc.constantFrom('$(§)', '`§`', ';§;', '\n§\n'),
    joined(Array.from('\'"`#'), 2),
  )
  .map(([before, form, after]) => before + form.replace('§', () => 'echo RAN$((1+1)) >&2') + after);

// /bin/sh is dash on Debian, and bash on Red Hat.
describe.each([['/bin/dash'], ['/bin/bash', '--posix']])('%s', (shell, ...options) => {
  const run = (line: string) =>
    spawnSync(shell, [...options, '-c', line], {
      cwd: directory,
      env: { PATH: '/nowhere', HOME: '/home', LC_ALL: 'C.UTF-8' },
      encoding: 'utf8',
    });

  test.skipIf(!existsSync(shell))('gets each value as data, in every quoting context', async () => {
    await fc.assert(
      fc.property(
        fc.constantFrom(...preambles),
        fc.constantFrom(...contexts),
        values,
        (before, [template, printed], value) => {
          const line = lineOf(show + before + template, value);
          if (line === undefined)
            expect([template, value]).toEqual([
              expect.stringContaining('<<'),
              expect.stringMatching(template.includes('$(') ? '\n' : 'END'),
            ]);
          else expect(run(line)).toMatchObject({ stdout: printed(value), stderr: '' });
        },
      ),
      { numRuns: 200 },
    );
  });

  test.skipIf(!existsSync(shell))('runs no part of a value, however odd the command is', async () => {
    await fc.assert(
      fc.property(joined(soup, 6), joined(soup, 4), breakouts, (before, after, value) => {
        const line = lineOf(`echo ${before}§${after}`, value);
        if (line !== undefined) expect(run(line).stderr).not.toContain('RAN2');
      }),
      { numRuns: 200 },
    );
  });
});

test.each([
  'apt-get install §',
  'echo "§" \'§\' $(echo §) `echo §` ${x:-§} # §',
  'sh -c "echo §"',
  'x=$(case a in a) echo §;; esac)',
])('an ordinary value is put in unchanged: %s', (template) => {
  for (const value of ['2.4', 'nginx curl', '--url=https://a/b,c@d%20', 'Tromsø', ''])
    expect(lineOf(template, value)).toBe(template.replaceAll('§', value));
});

test.each([
  'echo ${x:-§}',
  'echo $((§ + 1))',
  'echo $§',
  'echo \\§',
  "echo $'§'",
  'x=$(case a in a) echo §;; esac)',
  'sh -c "deploy § now"',
  "sudo -u app /bin/bash -lc 'deploy §'",
  'ssh db1 deploy §',
  ...[
    '/usr/bin/ssh',
    '"$HOME/bin/ssh"',
    'timeout 60 ssh',
    'timeout -k 5 --foreground 1m ssh',
    'sudo -u deploy ssh',
    '/usr/bin/sudo -nu deploy -- env -u A B=1 nice -n 5 ssh',
    'nohup ssh',
    'command ssh',
    'flock -w 5 /run/lock ssh',
    'runuser -u deploy -- ssh',
    'sshpass -f password ssh',
    'docker exec -i jump ssh',
    'cat hosts | xargs -I {} ssh',
    'if ! time ssh',
  ].flatMap((ssh) => [
    `${ssh} db1 deploy §`,
    `${ssh} -p 22 db1 "deploy §"`,
    `${ssh} db1 <<END\ndeploy §\nEND`,
  ]),
  'timeout 60 ssh -o "ProxyCommand=nc §" db1',
  'timeout 60 ssh §',
  'timeout 60 ssh db1 -- deploy -v "§"',
  'timeout 60 ssh db1 -o "§" uptime',
  'sudo -u app bash <<END\ndeploy §\nEND',
  'sudo su - app <<END\ndeploy §\nEND',
  'command eval deploy §',
  'eval deploy §',
  'sh <<END\ndeploy §\nEND',
])('a value with special characters is refused where no quoting helps: %s', (template) => {
  expect(lineOf(template, '2.4; id')).toBeUndefined();
});

test.each([
  ['§', 'a | b'],
  ['§\n', 'a | b\n'],
  ['sh -c "§"', 'sh -c "a | b"'],
  ["ssh db1 '§'", "ssh db1 'a | b'"],
  ["timeout 60 ssh -t -p 22 db1 '§'", "timeout 60 ssh -t -p 22 db1 'a | b'"],
  ["timeout 60 ssh db1 -t -- '§'", "timeout 60 ssh db1 -t -- 'a | b'"],
])('a parameter that is a whole command stays one: %j', (template, line) => {
  expect(lineOf(template, 'a | b')).toBe(line);
});

test.each([
  'grep ssh "§"',
  'sudo -n grep ssh "§"',
  'sudo -u app grep ssh "§"',
  'timeout 60 journalctl -u ssh --grep "§"',
  'timeout 60 ssh -i "§" db1 uptime',
  'sudo -u app bash script.sh <<END\n§\nEND',
])('a value that no second shell reads is accepted: %j', (template) => {
  expect(lineOf(template, 'a | b')).toBe(template.replace('§', 'a | b'));
});

test.each([
  ['sudo -u app V=§ deploy', "sudo -u app V='a b' deploy"],
  ['timeout 60 /usr/bin/env -i V=§ deploy', "timeout 60 /usr/bin/env -i V='a b' deploy"],
  ['sudo -E make V=§', 'sudo -E make V=a b'],
])('no part of an assigned value becomes the program: %s', (template, line) => {
  expect(lineOf(template, 'a b')).toBe(line);
});

test('a value is data in a check too, and in a command that is handed to a sub-plan', () => {
  const inner = { command: '$v', check: { command: '$v\n' }, targets: 'web1' };
  const direct = { agent: true, check: { command: 'curl $v' }, targets: 'web1' };
  expect(commandsIn(compiled({ main: direct }, 'a&b'))).toEqual(["curl 'a&b'"]);
  expect(
    commandsIn(compiled({ main: { plan: 'inner', parameters: { v: 'curl $v | wc' } }, inner }, 'a&b')),
  ).toEqual(["curl 'a&b' | wc", "curl 'a&b' | wc\n"]);
});

test('a pattern in a value is not expanded', () => {
  expect(compiled({ main: { command: 'rm -f /var/log/$v', targets: 'web1' } }, '*.gz')).toMatchObject({
    plan: { steps: [{ work: { command: "rm -f /var/log/'*.gz'" } }] },
  });
});

test.each([
  ['$v and not db1', '(web*, db*) and not db1'],
  ['* and not $v', '* and not (web*, db*)'],
])('an operator in the targets %s applies to the whole parameter', (targets, selector) => {
  expect(compiled({ main: { agent: true, targets } }, 'web*, db*')).toMatchObject({
    plan: { steps: [{ targets: [selector] }] },
  });
});
