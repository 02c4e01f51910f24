/** The commands command and script, and what they show of many nodes. */
import { createHash } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { askNodeAboutTask } from '../../../src/orchestration/operations/work/asked-tasks.ts';
import { readPlanRun } from '../../../src/orchestration/plans/records/index.ts';
import type { OrderResult } from '../../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey } from '../../../src/orchestration/work/index.ts';
import { FuturestoreError } from '../../../src/protocol/index.ts';
import { runCommand, temporaryDirectory } from '../support/command.ts';
import { nodeRecordOf, catalogKey, FakeCluster } from './support.ts';

const takes = ['command', 'script'] as const;
const web = nodeRecordOf({ takes, knows: takes });
const many = Object.fromEntries(Array.from({ length: 5 }, (_, index) => [`web${index + 1}`, web]));

const printed = (text: string, exitCode = 0, bytes = text.length): OrderResult => ({
  outcome: exitCode === 0 ? 'changed' : 'failed',
  ...(exitCode > 0 && { cause: `exited with code ${exitCode}: ${text.trim()}` }),
  runs: [],
  output: { text, bytes },
  exitCode,
});

const shown = (text: string): string => text.replaceAll(/\d{8}-\d{4}-\w{6}/g, 'RUN');

describe('command run', () => {
  test('prints what the nodes have printed, equal outputs once and failures last', async () => {
    const cluster = new FakeCluster(many, (node) => {
      if (node === 'web3') return printed('failed\n', 3);
      if (node === 'web5') return printed('\u001b[31mred\u001b[0m\tand\u0007\n50%\r100%\n');
      return printed('active\n');
    });
    const line = ['command', 'run', 'systemctl is-active nginx', '--nodes', 'web*'];
    const { code, stdout, stderr } = await runCommand(line, { client: cluster.client });
    expect([code, stderr]).toEqual([3, '']);
    expect(shown(stdout)).toBe(
      [
        'web1, web2, web4: active',
        'web5:',
        '  red\tand\uFFFD',
        '  100%',
        'web3 failed with exit code 3: failed',
        '',
        'systemctl is-active nginx on web* (run RUN) failed after 0s: 4 of 5 nodes ok',
        '',
      ].join('\n'),
    );
  });

  test('leaves only the output at a terminal, when the table is gone', async () => {
    const cluster = new FakeCluster({ web1: web }, () => printed('up\n'));
    const line = ['command', 'run', 'uptime', '--nodes', 'web1'];
    const { stdout } = await runCommand(line, { client: cluster.client, isTTY: true });
    expect(shown(stdout)).toMatch(
      /web1: up\n\nuptime on web1 \(run RUN\) succeeded after 0s: 1 of 1 node ok\n$/,
    );
  });

  test('has the output of each node as JSON', async () => {
    const cluster = new FakeCluster({ web1: web }, () => printed('up\n'));
    const line = ['command', 'run', 'uptime', '--nodes', 'web1', '--json'];
    const { stdout } = await runCommand(line, { client: cluster.client });
    expect(JSON.parse(stdout)).toMatchObject({
      outcome: 'ok',
      steps: [{ targets: [{ node: 'web1', output: { text: 'up\n', bytes: 3 }, exitCode: 0 }] }],
    });
  });
});

describe('an ad hoc run', () => {
  const failed = async (): Promise<FakeCluster> => {
    const nodeRecord = { ...web, knows: [...takes, 'env_vars'] };
    const cluster = new FakeCluster({ web1: nodeRecord, web2: nodeRecord, web3: nodeRecord }, () =>
      printed('disk full\n', 1),
    );
    const line = ['command', 'run', 'check-disk', '--nodes', 'web*', '--env-var', 'TOKEN=hunter2'];
    expect((await runCommand(line, { client: cluster.client })).code).toBe(3);
    return cluster;
  };

  test('is listed by what it does, without its environment variables', async () => {
    const { client } = await failed();
    const { stdout } = await runCommand(['plan', 'list'], { client });
    expect(shown(stdout)).toMatch(
      /^RUN +check-disk on web\* +failed +0s ago +admin +check-disk failed on 3 of 3 nodes \(exit 1\): disk full$/m,
    );
    expect((await runCommand(['plan', 'status'], { client })).stdout + stdout).not.toContain('hunter2');
  });

  test('keeps its plan name in JSON, and its command out of the result', async () => {
    const cluster = await failed();
    const { stdout } = await runCommand(['plan', 'list', '--json'], { client: cluster.client });
    expect(JSON.parse(stdout)).toMatchObject({
      runs: [{ plan: 'command', cause: 'step command failed on 3 of 3 nodes (exit 1): disk full' }],
    });
    const stored = cluster
      .matching('plans/**')
      .filter(({ value }) => Buffer.from(value ?? []).includes('check-disk'));
    expect(stored.map(({ key }) => shown(key))).toEqual(['plans/command/runs/RUN']);
  });

  test('is listed by its plan name to a user who cannot read the run', async () => {
    const cluster = await failed();
    for (const { value: _, ...run } of cluster.matching('plans/*/runs/*')) cluster.futures.set(run.key, run);
    const { stdout } = await runCommand(['plan', 'list'], { client: cluster.client });
    expect(shown(stdout)).toMatch(/^RUN +command +failed/m);
    expect(stdout).not.toContain('check-disk');
  });
});

test('script run sends the script, encrypted, and names its sum and its arguments', async () => {
  const directory = temporaryDirectory();
  const script = 'echo "$1 only-for-web"\n';
  onTestFinished(() => directory.remove());
  writeFileSync(join(directory.path, 'check.sh'), script);
  const cluster = new FakeCluster({ web1: { ...web, catalogKey } }, () => printed('ok\n'));
  const line = ['script', 'run', 'check.sh', '--nodes', 'web1', '--', '-v', 'a b'];
  const { code, stderr } = await runCommand(line, {
    client: cluster.client,
    workingDirectory: directory.path,
  });
  expect([code, stderr]).toEqual([0, '']);
  const [run] = cluster.matching('plans/*/runs/*');
  const read = readPlanRun(run?.value ?? new Uint8Array());
  expect(read.ok && read.value.plan.steps[0]?.work).toEqual({
    kind: 'script',
    name: 'check.sh',
    arguments: ['-v', 'a b'],
    sum: createHash('sha256').update(script).digest('hex'),
    sent: { digest: expect.any(String) as string, parts: 1 },
  });
  const everything = cluster.matching('**').map(({ value }) => Buffer.from(value ?? []).toString());
  expect(everything.join('')).not.toContain('only-for-web');
});

describe('task', () => {
  const inModules = () => {
    const directory = temporaryDirectory();
    onTestFinished(() => directory.remove());
    const tasks = join(directory.path, 'modules', 'package', 'tasks');
    mkdirSync(tasks, { recursive: true });
    const parameters = {
      action: { type: 'Enum[install, status]', description: 'What to do' },
      version: { type: 'Optional[String[1]]' },
      password: { type: 'Optional[String]', sensitive: true },
    };
    writeFileSync(join(tasks, 'init.json'), JSON.stringify({ description: 'Manage packages', parameters }));
    writeFileSync(join(tasks, 'init.sh'), 'echo "$PT_action"\n');
    return { workingDirectory: directory.path };
  };
  const willing = nodeRecordOf({ takes: ['task', 'script'], knows: ['task', 'script'], catalogKey });

  test('run checks the parameters, and keeps what is sensitive out of the run', async () => {
    const cluster = new FakeCluster({ web1: willing }, () => printed('installed\n'));
    const line = ['task', 'run', 'package', 'action=status', 'password=only-for-web', '--nodes', 'web1'];
    const { code, stdout, stderr } = await runCommand(line, { ...inModules(), client: cluster.client });
    expect([code, stderr, stdout.split('\n')[0]]).toEqual([0, '', 'web1: installed']);
    const [run] = cluster.matching('plans/*/runs/*');
    const read = readPlanRun(run?.value ?? new Uint8Array());
    expect(read.ok && read.value.plan.steps[0]?.work).toMatchObject({
      kind: 'task',
      name: 'package',
      parameters: { action: 'status' },
      sums: { 'package/tasks/init.sh': expect.stringMatching(/^[0-9a-f]{64}$/) as string },
      sent: { parts: 1 },
    });
    const everything = cluster.matching('**').map(({ value }) => Buffer.from(value ?? []).toString());
    expect(everything.join('')).not.toContain('only-for-web');
  });

  test('files that are not sent do not count towards the size limit', async () => {
    const cluster = new FakeCluster({ web1: { ...willing, takes: ['task'] } });
    const { workingDirectory } = inModules();
    writeFileSync(join(workingDirectory, 'modules/package/tasks/init.sh'), '#'.repeat(4 * 1024 * 1024 + 1));
    writeFileSync(
      join(workingDirectory, 'large.yaml'),
      'steps: [{ name: a, task: package, targets: web1, parameters: { action: status, password: secret } }]',
    );
    const { code, stderr } = await runCommand(['plan', 'run', 'large.yaml'], {
      workingDirectory,
      client: cluster.client,
    });
    expect([code, stderr]).toEqual([0, '']);
  });

  test('run keeps := and the content of a file as strings, though they look like numbers', async () => {
    const { workingDirectory } = inModules();
    writeFileSync(join(workingDirectory, 'modules/package/tasks/bare.sh'), '');
    writeFileSync(join(workingDirectory, 'pin'), '1234\n');
    const cluster = new FakeCluster({ web1: willing });
    const line = ['task', 'run', 'package::bare', 'a=@pin', 'b:="2"', 'c=3', '--nodes', 'web1'];
    await runCommand(line, { workingDirectory, client: cluster.client });
    const read = readPlanRun(cluster.matching('plans/*/runs/*')[0]?.value ?? new Uint8Array());
    expect(read.ok && read.value.plan.steps[0]?.work).toMatchObject({
      parameters: { b: '2', c: 3 },
    });
    expect(cluster.sealed).toEqual([expect.stringContaining('"parameters":{"a":"1234"}')]);
  });

  test('run --json says so if a node does not send its large result', async () => {
    const partial = { ...printed('x\n'), data: { a: 1 }, isDataPartial: true, isResultOnNode: true } as const;
    const cluster = new FakeCluster({ web1: willing }, () => partial);
    const client = {
      ...cluster.client,
      openStream: () => Promise.reject(Object.assign(new Error('offline'), { code: 'TIMED_OUT' })),
    };
    const line = ['task', 'run', 'package', 'action=status', '--nodes', 'web1', '--json'];
    const { stdout, stderr } = await runCommand(line, { ...inModules(), client });
    expect(stdout).toContain('"valueProblem":"the node did not send its result');
    expect(stdout).not.toContain('"value":');
    expect(stderr).toContain("a task's result is missing on web1");
  });

  test('run gives null as null, and not as a text', async () => {
    const cluster = new FakeCluster({ web1: willing }, () => printed('installed\n'));
    const line = ['task', 'run', 'package', 'action=status', 'version:=null', '--nodes', 'web1'];
    await runCommand(line, { ...inModules(), client: cluster.client });
    const read = readPlanRun(cluster.matching('plans/*/runs/*')[0]?.value ?? new Uint8Array());
    expect(read.ok && read.value.plan.steps[0]?.work).toMatchObject({ parameters: { version: null } });
  });

  test('run refuses more than a node would read, before anything is sent', async () => {
    const cluster = new FakeCluster({ web1: willing });
    const password = `password=${'x'.repeat(16 * 1024 * 1024)}`;
    const line = ['task', 'run', 'package', 'action=status', password, '--nodes', 'web1'];
    const { code, stderr } = await runCommand(line, { ...inModules(), client: cluster.client });
    expect([code, stderr]).toEqual([2, expect.stringMatching(/parameters of package exceed 16/)]);
    expect(cluster.matching('shared/**')).toEqual([]);
  });

  test('a node that does not say in time which tasks it has is not the only suspect', async () => {
    const client = {
      batch: () => Promise.resolve({ results: [] }),
      await: () => Promise.reject(new FuturestoreError('TIMED_OUT', 'not in time')),
    };
    expect(await askNodeAboutTask(client as never, 'web1', 'package', 30_000)).toEqual({
      problem: 'no answer within 30s: web1 is offline, or its Puppet server is busy; try again',
    });
  });
});

test('a node that requires signatures is reported to users who have given none', async () => {
  const cluster = new FakeCluster({ web1: { ...web, signed: ['command'] } });
  const line = ['command', 'run', 'id', '--nodes', 'web1'];
  const { code, stderr } = await runCommand(line, { client: cluster.client });
  expect([code, stderr]).toEqual([2, expect.stringContaining("only with an operator's signature")]);
  expect(cluster.matching('plans/**')).toEqual([]);
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  writeFileSync(join(directory.path, 'ops.key'), makeOperatorKey().privateKey);
  const signed = await runCommand([...line, '--key', 'ops.key'], {
    client: cluster.client,
    workingDirectory: directory.path,
  });
  expect([signed.code, signed.stderr]).toEqual([0, '']);
});

test.each([
  ['script run s.sh --nodes web1 web2', 2],
  ['script run s.sh --nodes=web1 fast web*', 2],
  ['script run --nodes web1 s.sh web2', 0],
  ['script run s.sh web2 --nodes web1', 0],
  ['script run s.sh --nodes web1 fast', 0],
  ['script run s.sh --nodes web1 -- web2', 0],
  ['command run id --nodes web1 web2', 2],
])('a second node behind --nodes is not dropped: %s', async (line, exit) => {
  const directory = temporaryDirectory();
  onTestFinished(() => directory.remove());
  writeFileSync(join(directory.path, 's.sh'), 'true');
  const nodeRecord = nodeRecordOf({ takes, knows: takes, catalogKey });
  const cluster = new FakeCluster({ web1: nodeRecord, web2: nodeRecord });
  const { code } = await runCommand(line.split(' '), {
    client: cluster.client,
    workingDirectory: directory.path,
  });
  expect([code, cluster.matching('nodes/*/orders/*/*').length]).toEqual([exit, exit === 0 ? 1 : 0]);
});

test('--run-as and --env-var are in the order, and nothing starts if a relay is too old for them', async () => {
  const works: unknown[] = [];
  const newer = nodeRecordOf({ takes, knows: [...takes, 'run_as', 'env_vars'] });
  const cluster = new FakeCluster(
    { web1: newer, web2: nodeRecordOf({ takes, version: '0.4.2900' }) },
    (_, { work }) => {
      works.push(work);
      return printed('');
    },
  );
  const run = (nodes: string) =>
    runCommand(['command', 'run', 'id', '--nodes', nodes, '--run-as', 'app', '--env-var', 'A=b=c'], {
      client: cluster.client,
    });
  expect((await run('web*')).stderr).toContain('the relay on web2 runs a release before 0.5');
  expect((await run('web1')).code).toBe(0);
  expect(works).toEqual([{ kind: 'command', command: 'id', runAs: 'app', envVars: { A: 'b=c' } }]);
});
