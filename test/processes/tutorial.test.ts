/** Follows the tutorial without Puppet in one shell, and then uses its project as a programmer would. Only the directory and port differ. */
import { spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { blocksOf, examplesOf, matches } from '../support/documented-output.ts';
import { blockAfter } from '../support/markdown.ts';
import { eventually, freeBasePort } from '../support/process-cluster.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-tutorial-'));
const project = join(directory, 'tutorial');

// The npm that runs these tests leaves variables that describe its own project.
const inherited = Object.entries(process.env).filter(
  ([name]) => !/^npm_(?!config_)|^npm_config_local_prefix/i.test(name),
);
const shell = spawn('sh', {
  env: { ...Object.fromEntries(inherited), npm_config_prefer_offline: 'true', XDG_CACHE_HOME: directory },
  stdio: ['pipe', 'pipe', 'ignore'],
  detached: true,
});
let printed = '';
shell.stdout.setEncoding('utf8').on('data', (text: string) => (printed += text));

const enter = async (line: string): Promise<{ readonly output: string; readonly code: number }> => {
  printed = '';
  shell.stdin.write(`{ ${line}\n} </dev/null 2>&1; echo "<exit $?>"\n`);
  const ended = /^([^]*)<exit (\d+)>\n/;
  await eventually(line, async () => ended.test(printed), 600_000);
  const [, output = '', code] = ended.exec(printed) ?? [];
  // A shell may report the end of a background job at any later command.
  return { output: output.replaceAll(/^.*\b(Killed|Terminated)\b.*\n/gm, ''), code: Number(code) };
};

const outputOf = async (line: string): Promise<string> => {
  const { output, code } = await enter(line);
  expect(code, `${line}\n${output}`).toBe(0);
  return output;
};

afterAll(() => {
  if (shell.pid !== undefined) process.kill(-shell.pid, 'SIGKILL');
  rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
});

test('the commands and the agent of the tutorial work', { timeout: 1_200_000 }, async () => {
  const page = readFileSync('docs/getting-started/store.md', 'utf8');
  const examples = blocksOf(page, 'console').flatMap(examplesOf);
  expect(examples).toHaveLength(page.match(/^ *\$ /gm)?.length ?? -1);
  const port = String(await freeBasePort());
  for (const [index, example] of examples.entries()) {
    const { line } = example;
    if (line === 'echo $?') continue;
    if (line.startsWith('node agent.js'))
      writeFileSync(join(project, 'agent.js'), blocksOf(page, 'js').join(''));
    const { output, code } = await enter(line.replace('7421', port).replace('../tutorial', project));
    expect(matches(output, example.output) ? example.output : output, line).toBe(example.output);
    const next = examples[index + 1];
    expect(code, `${line}\n${output}`).toBe(next?.line === 'echo $?' ? Number(next.output) : 0);
  }
});

const compile = async (place: string, name: string, source: string): Promise<void> => {
  const compilerOptions = {
    strict: true,
    exactOptionalPropertyTypes: true,
    noUncheckedIndexedAccess: true,
    skipLibCheck: false,
    module: 'NodeNext',
    target: 'ES2023',
    typeRoots: [resolve('node_modules', '@types')],
    types: ['node'],
  };
  writeFileSync(join(place, name), source);
  writeFileSync(join(place, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: [name] }));
  await outputOf(`'${resolve('node_modules', '.bin', 'tsc')}' -p ${place}`);
};

test('a strict TypeScript project uses the small client, and tests itself with futurestore/testing', async () => {
  const source = blockAfter(
    join(project, 'node_modules/futurestore-client/README.md'),
    '## Test your program',
  );
  expect(source).toContain("from 'futurestore-client'");
  await compile(project, 'agent.test.ts', source);
  const output = await outputOf(
    `cd ${project} && mkdir tmp && TMPDIR=tmp node --test --test-reporter=tap agent.test.js`,
  );
  expect(output).toContain('ok 1 - an agent sees only its own keys');
  expect(readdirSync(join(project, 'tmp'))).toEqual([]);
});

test('the small client has all exports and types, with one dependency and no native code', async () => {
  const alone = join(directory, 'alone');
  await outputOf(`mkdir ${alone} && cd ${alone} && echo '{ "type": "module" }' >package.json`);
  await outputOf(`npm install --silent ${project}/futurestore-client-*.tgz`);
  expect(await outputOf('ls node_modules')).toBe('futurestore-client\nvalibot\n');
  expect(await outputOf("find node_modules -name '*.node' -o -name binding.gyp")).toBe('');
  const licences = await outputOf('cat node_modules/futurestore-client/dist/third-party-licences.txt');
  expect(licences).toMatch(/^ws \d/m);
  expect(licences).not.toMatch(/^(classic-level|ldapts|nodemailer) /m);
  await compile(alone, 'main.ts', "console.log(Object.keys(await import('futurestore-client')).join());");
  const exported = Object.keys(await import('../../src/client/public.ts')).sort();
  expect(await outputOf('node main.js')).toBe(`${exported.join()}\n`);
});
