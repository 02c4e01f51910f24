/** The guide "Let developers deploy", with its own files and commands, on a real server and relay. */
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';

const guide = readFileSync('docs/guides/publish.md', 'utf8');
const [planText = '', policyText = ''] = [...guide.matchAll(/^```yaml\n([^]*?)^```$/gm)].map(
  ([, text]) => text,
);
const commands = [...guide.matchAll(/^futurestore (.*)$/gm)].map(([, line = '']) => line);
const asDana = '--profile .futurestore/agents/dana.yaml';

let cluster: ProcessCluster;
let agents: PuppetAgents;
let home: string;

const typed = async (line: string, code = 0): Promise<string> => {
  const words = (line.match(/(?:'[^']*'|\S)+/g) ?? []).map((word) => word.replaceAll("'", ''));
  const said = await run(words, { cwd: home });
  const all = said.stdout + said.stderr;
  expect(said.code, `${line}: ${all}`).toBe(code);
  return all;
};

/** The next command of the guide. */
const next = (code = 0, edit = (line: string) => line): Promise<string> =>
  typed(edit(commands.shift() ?? ''), code);

const asked = (): Promise<void> =>
  eventually('the run waits for approval', async () => {
    const { stdout } = await run(['plan', 'status', 'deploy', '--json'], { cwd: home });
    return stdout.includes('"asks"');
  });

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 1 });
  agents = new PuppetAgents(cluster);
  await agents.add('web1', '', 'orders: { take: [command] }\n');
  home = cluster.path('..', 'home');
  mkdirSync(join(home, 'orchestration'), { recursive: true });
  symlinkSync(cluster.path(), join(home, '.futurestore'));
  await typed('await nodes/web1/relay');
});

afterAll(async () => {
  await agents?.close();
  await cluster?.close();
});

test('a developer deploys as the guide says, and can do nothing else', async () => {
  writeFileSync(join(home, 'orchestration', 'deploy.yaml'), planText);
  expect(await next()).toMatch(/^deploy was published as version 1\n[^]*web1/);

  const before = parse(readFileSync(cluster.path('policy.yaml'), 'utf8')) as PolicyDocument;
  const { policies, bindings } = parse(policyText) as PolicyDocument;
  const after = {
    ...before,
    policies: { ...before.policies, ...policies },
    bindings: [...before.bindings, ...bindings],
  };
  writeFileSync(cluster.path('policy.yaml'), stringify(after));
  await next();
  await next();

  expect(await next()).toMatch(/^deploy +1 +admin +- +version +Deploy the shop$/m);
  const deployed = next();
  await asked();
  // Without a terminal, the command shows the run and names its question.
  const shown = await next(2);
  expect(shown).toContain('Deploy version 2.4?');
  const approval = `plan approve deploy ${/--question \d+/.exec(shown)?.[0]}`;
  expect((await run(`${approval} ${asDana}`.split(' '), { cwd: home })).code).not.toBe(0);
  await typed(approval);
  await deployed;
  expect(await next()).toMatch(/@deploy +deploy +ok .* dana/);
  expect(await next()).toContain('deploying 2.4 to production');

  expect(await next(2)).toContain('parameter version: must be');
  expect(await next(2)).toContain('stage was fixed');
  expect(await next(2)).toContain('no nodes are visible');
  await typed(`resolve nodes/web1/orders/r1/one.1 {} ${asDana}`, 5);

  const here = (line: string): string => line.replace(/\/etc\/\S+/, 'orchestration');
  expect(await next(0, here)).toBe('deploy is unchanged: version 1\n');

  const job = (commands.shift() ?? '').replace('$VERSION', '2.5').replace('$CI_PIPELINE_ID', '17');
  const id = (await typed(`${job} --no-wait ${asDana}`)).trim();
  await typed(`plan cancel ${id} ${asDana}`);
  expect(await typed(`${job} ${asDana}`, 10)).toContain(`already started run ${id}`);
  expect(await typed(`plan resume ${id} --no-wait ${asDana}`)).toMatch(/@deploy$/m);
  expect(commands).toEqual([]);

  writeFileSync(
    join(home, 'orchestration', 'deploy.yaml'),
    planText.replace('concurrency: 1', 'concurrency: 2'),
  );
  expect(await typed('plan diff orchestration', 7)).toMatch(/- +concurrency: 1\n +\+ +concurrency: 2/);
  expect(await typed(`plan published deploy ${asDana}`)).toMatch(/^fixed +stage="production"$/m);
  writeFileSync(join(home, 'values.json'), '{"version":"2.7"}');
  await typed(`plan publish deploy --params '{"stage":"test"}'`);
  const started = await run(`plan start deploy --params @values.json --no-wait ${asDana}`.split(' '), {
    cwd: home,
  });
  expect(started).toMatchObject({ code: 0 });
  const requested = started.stdout.trim();
  await asked();
  expect(await typed(`plan approve ${requested}`, 2)).toContain('deploying 2.7 to test');
  await typed('plan withdraw deploy');
  expect(await typed(`plan start deploy version=2.6 ${asDana}`, 8)).toContain('no plan deploy is published');
});
