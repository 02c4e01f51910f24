/** Programs with input and raw output, orders beside each other, and what stays of a script after its run. */
import { randomBytes } from 'node:crypto';
import { chmodSync, existsSync, readFileSync, statSync, symlinkSync } from 'node:fs';
import process from 'node:process';
import { PassThrough } from 'node:stream';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { downloadFrom, listShownRuns, runShell } from '../../src/orchestration/operations/index.ts';
import { attachStream, boltDescription, type Work } from '../../src/orchestration/plans/model/index.ts';
import { orderResultKey } from '../../src/protocol/keys/index.ts';
import { Operator, write } from './support/operator.ts';
import { eventually } from './support/site.ts';

let operator: Operator;
const remote = (name: string): string => operator.remote(name);

beforeAll(async () => {
  operator = await Operator.start();
  await operator.relay({});
});
afterAll(() => operator.close());
afterEach(() => operator.node.idle());

const withSettings = async (settings: Parameters<Operator['relay']>[0]): Promise<void> => {
  await operator.relay(settings);
  onTestFinished(async () => void (await operator.relay({})));
};

const command = (line: string, flags: readonly string[], input: readonly Uint8Array[] = []) =>
  operator.run(['command', 'run', line, '--nodes', 'web1', ...flags], { input });

const shell = async (line: string, rest: Partial<Parameters<typeof runShell>[1]> = {}) => {
  const [stdout, stderr]: [Uint8Array[], Uint8Array[]] = [[], []];
  const outcome = await runShell(operator.context, {
    node: 'web1',
    label: 'a test',
    line,
    stdout: (bytes) => void stdout.push(bytes),
    stderr: (bytes) => void stderr.push(bytes),
    ...rest,
  });
  return { ...outcome, stdout: Buffer.concat(stdout).toString(), stderr: Buffer.concat(stderr).toString() };
};

describe('command run', () => {
  test('--stdin passes input, also as /dev/stdin after its end, and the output is reported as usual', async () => {
    const { code, stdout } = await command(
      'sleep 0.2; wc -c /dev/stdin',
      ['--stdin'],
      [Buffer.from('confidential')],
    );
    expect([code, stdout]).toEqual([0, expect.stringMatching(/^web1: 12 \/dev\/stdin\n/)]);
    expect(await operator.stored()).not.toContain('confidential');
    expect((await command('true', ['--stdin'], [randomBytes(5e6)])).code).toBe(0);
    expect((await operator.run(['rerun', 'web1', '--yes'])).stderr).toMatch(/enter the command again/);
  });

  test('the cause of a failure does not quote output that can repeat --stdin', async () => {
    const { stdout } = await command('cat >&2; exit 3', ['--stdin'], [Buffer.from('tulip-42')]);
    expect(stdout).toContain('tulip-42');
    const stored = await operator.stored();
    expect(stored).toContain('"cause":"exited with code 3"');
    expect(stored).not.toMatch(/"cause":"[^"]*tulip/);
  });

  test('--raw returns any amount of any bytes, stderr apart, and the exit code', async () => {
    const input = randomBytes(20e6);
    const { code, stdoutBytes, stderr } = await command(
      'cat; printf "pri%s" vate >/dev/stderr; exit 7',
      ['--stdin', '--raw'],
      [input],
    );
    expect([code, stderr, stdoutBytes.equals(input)]).toEqual([7, 'private', true]);
    expect(await operator.stored()).not.toContain('private');
    expect(await command('kill -9 $$', ['--raw'])).toMatchObject({
      code: 255,
      stderr: expect.stringMatching(/signal/),
    });
  });

  test('--raw exits with 255 for a failure of its own, which is no exit code of the program', async () => {
    const line = ['command', 'run', 'true', '--raw', '--nodes', 'web1'];
    expect(await operator.run(line, { interruption: AbortSignal.abort() })).toMatchObject({
      code: 255,
      stderr: 'futurestore: the order was cancelled\n',
    });
  });

  test.each([
    ['', /must not be empty/],
    ['taken/out', /cannot write to .*taken\/out: not a directory/],
  ])('--output-dir %j is refused before the program runs', async (directory, problem) => {
    write(operator.local('taken'), '');
    const { stderr } = await command(`touch ${remote('ran')}`, ['--output-dir', directory]);
    expect([stderr, existsSync(remote('ran'))]).toEqual([expect.stringMatching(problem), false]);
  });

  test('--output-dir saves both outputs for each node', async () => {
    expect(
      (await command(String.raw`printf '\377\0'; echo no >&2; false`, ['--output-dir', 'out'])).code,
    ).toBe(3);
    const saved = ['stdout', 'stderr'].map((name) =>
      readFileSync(operator.local('out/web1', name), 'latin1'),
    );
    expect(saved).toEqual(['\xFF\0', 'no\n']);
  });

  test('a profile that lists its commands gives them no input', async () => {
    await withSettings({ commands: ['sh'] });
    const { stdout } = await command('sh', ['--stdin'], [Buffer.from(`touch ${remote('escaped')}`)]);
    expect([stdout, existsSync(remote('escaped'))]).toEqual([
      expect.stringMatching(/refused to pass input/),
      false,
    ]);
  });
});

test('task run --params takes JSON, a file or standard input', async () => {
  await withSettings({ take: ['script', 'task'] });
  write(operator.local('modules/shop/tasks/init.sh'), 'echo "$PT_list"');
  const json = '{"list":[1,"a"]}';
  write(operator.local('params.json'), `\uFEFF${json}\r\n`);
  const task = (...words: readonly string[]) =>
    operator.run(['task', 'run', 'shop', '--nodes', 'web1', '--params', ...words], {
      input: [Buffer.from(json)],
    });
  for (const given of [json, '@params.json', '-']) expect((await task(given)).stdout).toContain('[1,"a"]');
  for (const wrong of [['["hunter2"]'], ['{"a":hunter2'], ['{"_noop":1}'], ['@missing'], [json, 'a=1']])
    expect(await task(...wrong)).toMatchObject({ code: 2, stderr: expect.not.stringContaining('hunter2') });
  write(operator.local('params.json'), '{ /* two\nlines */\n  "a": "\\q", "b": hunter2\n}');
  expect((await task('@params.json')).stderr).toBe(
    'futurestore: --params @params.json is not valid JSON: expected a value at line 3, column 19\n',
  );
});

test('a task gets a value from a file, which is not stored as text', async () => {
  await withSettings({ take: ['script', 'task'] });
  write(operator.local('modules/shop/tasks/init.sh'), 'echo "got ${#PT_word}"');
  write(operator.local('word'), 'Tr0ub4dor\n');
  const line = ['task', 'run', 'shop', 'word=@word', '--nodes', 'web1'];
  expect((await operator.run(line)).stdout).toContain('got 9');
  expect(await operator.stored()).not.toContain('Tr0ub4dor');
});

describe('a shell line', () => {
  test('gets its files first, and input that is written late and never ends; only its label is stored', async () => {
    write(operator.local('spool/task'), 'echo ready >&2; read answer; echo "$answer $1"; sleep 5 &', 0o755);
    const stdin = new PassThrough();
    const result = await shell(`${remote('work')}/task hunter2`, {
      label: 'task demo::echo',
      name: 'bolt',
      files: { source: operator.local('spool'), destination: remote('work') },
      stdin,
      stderr: () => void stdin.write('hello\n'),
    });
    expect(result).toMatchObject({ outcome: 'changed', exitCode: 0, stdout: 'hello hunter2\n' });
    expect(await operator.stored()).not.toContain('hunter2');
    expect(await listShownRuns(operator.context, 'bolt')).toMatchObject([
      { plan: 'task demo::echo on web1' },
    ]);
  });

  test('is listed together with the others of its Bolt process', async () => {
    const ofProcess = (id: string, line: string) =>
      shell(line, { name: 'bolt', description: boltDescription(id) });
    const { run } = await ofProcess('one', 'false');
    for (const id of ['one', 'two']) await ofProcess(id, 'true');
    await expect
      .poll(async () => (await listShownRuns(operator.context)).slice(0, 2))
      .toMatchObject([
        { plan: 'a test on web1', outcome: 'ok' },
        { plan: 'bolt: 2 operations on web1, 1 not ok', run, outcome: 'failed' },
      ]);
  });

  test('copies as scp does: with a umask, and failing for an entry that it cannot copy', async () => {
    chmodSync(write(operator.local('tree/a'), 'a'), 0o666);
    const files = { source: operator.local('tree'), destination: remote('tree') };
    await shell('true', { files });
    expect(statSync(remote('tree/a')).mode & 0o777).toBe(0o644);
    for (const tree of Object.values(files)) symlinkSync('nowhere', `${tree}/link`);
    await expect(shell('true', { files })).rejects.toThrow('link is a broken link');
    const request = {
      node: 'web1',
      label: 'a test',
      source: remote('tree'),
      directory: operator.local('down'),
    };
    const { outcome, cause } = await downloadFrom(operator.context, request);
    expect([outcome, cause]).toEqual(['failed', expect.stringContaining('link is a broken link')]);
    expect(existsSync(operator.local('down/tree/a'))).toBe(true);
  });

  test('has the outcome that its caller sees in the output, unless it has failed', async () => {
    expect(await shell('true', { judge: () => ({ outcome: 'failed', cause: 'an _error' }) })).toMatchObject({
      outcome: 'failed',
      cause: 'an _error',
      exitCode: 0,
    });
    expect(await shell('exit 3', { judge: () => ({ outcome: 'unchanged' }) })).toMatchObject({
      outcome: 'failed',
      exitCode: 3,
    });
  });

  test('loses no byte in either direction when the relay restarts', async () => {
    const text = randomBytes(3e6).toString('hex');
    async function* stdin(): AsyncGenerator<Uint8Array> {
      for (const half of [text.slice(0, 3e6), text.slice(3e6)]) {
        yield Buffer.from(half);
        await operator.relay();
      }
    }
    const { outcome, stdout } = await shell('cat', { stdin: stdin() });
    expect([outcome, stdout === text]).toEqual(['changed', true]);
  });

  test('is stopped before it can take a failed input for a complete one', async () => {
    async function* stdin(): AsyncGenerator<Uint8Array> {
      yield Buffer.from('half');
      await eventually('it has started', () => existsSync(remote('part')));
      throw new Error('the input broke');
    }
    const result = await shell(`cat >${remote('part')} && touch ${remote('whole')}`, { stdin: stdin() });
    await operator.node.idle();
    expect([result.cause, existsSync(remote('whole'))]).toEqual(['the input broke', false]);
  });

  test('is cancelled by its signal, and serves nobody but its caller meanwhile', async () => {
    const cancel = new AbortController();
    const running = shell(`touch ${remote('started')}; sleep 100`, { signal: cancel.signal });
    await eventually('it has started', () => existsSync(remote('started')));
    const { futures } = await operator.client.list(orderResultKey('nodes/web1/orders/*/*'));
    const order = futures.find(({ state }) => state === 'pending')?.key.replace(/\/result$/, '') ?? '';
    const other = operator.site.connect(await operator.site.certificateOf('other'));
    await expect(other.openStream({ order, kind: attachStream, isPrivate: true })).rejects.toMatchObject({
      code: 'PERMISSION_DENIED',
    });
    cancel.abort();
    await expect(running).rejects.toMatchObject({ code: 'CANCELLED' });
  });

  test('runs as another user, who owns its files', async ({ skip }) => {
    skip(process.getuid?.() !== 0, 'only root can run programs as another user');
    chmodSync(operator.site.directory, 0o755);
    const files = { source: write(operator.local('own'), 'mine', 0o600), destination: remote('own') };
    expect((await shell(`id -un; cat ${remote('own')}`, { runAs: 'nobody', files })).stdout).toBe(
      'nobody\nmine',
    );
  });
});

describe('parallel orders', () => {
  const waiting = (name: string, parallel: boolean): Work => ({
    kind: 'command',
    command: `echo >>${remote(name)}; until [ -e ${remote(`${name}.go`)} ]; do sleep 0.05; done`,
    ...(parallel && { parallel }),
  });
  const started = (name: string) => eventually(`${name} has started`, () => existsSync(remote(name)));

  test('run beside the queue up to their limit, and each once across a relay restart', async () => {
    await withSettings({ parallelMax: 2 });
    const names = ['queued', 'one', 'two', 'three'];
    const orders: string[] = [];
    for (const name of names) orders.push(await operator.node.give(waiting(name, name !== 'queued')));
    await Promise.all(['queued', 'one', 'two'].map(started));
    await operator.relay();
    write(remote('queued.go'), '');
    expect((await command('true', [])).code).toBe(0);
    expect(await operator.client.get(orderResultKey(orders[3] ?? ''))).toBeUndefined();
    write(remote('two.go'), '');
    await started('three');
    for (const name of names) write(remote(`${name}.go`), '');
    for (const order of orders) expect((await operator.node.result(order)).outcome).toBe('changed');
    expect(names.map((name) => readFileSync(remote(name), 'utf8'))).toEqual(['\n', '\n', '\n', '\n']);
  });

  test('--parallel does not wait for a running order', async () => {
    const order = await operator.node.give(waiting('long', false));
    await started('long');
    expect((await command(`touch ${remote('long.go')}`, ['--parallel'])).code).toBe(0);
    expect((await operator.node.result(order)).outcome).toBe('changed');
  });
});

describe('a script', () => {
  const packages = async (): Promise<number> =>
    (await operator.client.list('shared/futurestore/packages/**')).futures.length;

  test('is deleted from the store when its run has finished, and the node can still repeat it', async () => {
    write(operator.local('count.sh'), `echo >>${remote('count')}`);
    expect((await operator.run(['script', 'run', 'count.sh', '--nodes', 'web1'])).code).toBe(0);
    await eventually('the package is deleted', async () => (await packages()) === 0);
    expect((await operator.run(['rerun', 'web1', '--yes'])).code).toBe(0);
    expect(readFileSync(remote('count'), 'utf8')).toBe('\n\n');
  });

  test('stays there for a resumed run while a node has not received it', async () => {
    write(operator.local('late.sh'), 'echo late');
    const steps = [
      { name: 'gate', command: `test -e ${remote('open')}`, targets: 'web1' },
      { name: 'late', script: 'late.sh', targets: 'web1' },
    ];
    write(operator.local('late.yaml'), JSON.stringify({ steps }));
    expect((await operator.run(['plan', 'run', './late.yaml'])).code).toBe(3);
    write(remote('open'), '');
    expect((await operator.run(['plan', 'resume', 'late', '--yes'])).code).toBe(0);
    await eventually('the package is deleted', async () => (await packages()) === 0);
  });
});
