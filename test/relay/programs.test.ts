/** Commands and scripts by order, and what they print. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import process from 'node:process';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { packagePartKey, taskQuestionKey } from '../../src/protocol/keys/index.ts';
import { canonicalWorkJson, readNodeRecord } from '../../src/orchestration/plans/records/index.ts';
import { OutputReader } from '../../src/orchestration/outputs/index.ts';
import type { ProgramWork, Work } from '../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey, signWork } from '../../src/orchestration/work/index.ts';
import { encryptCatalog } from '../support/catalog-encryption.ts';
import { classOf, Node } from './support/orders.ts';
import { Site } from './support/site.ts';

let site: Site;
let node: Node;

beforeEach(async () => {
  site = await Site.start();
  node = new Node(site);
});
afterEach(async () => {
  vi.unstubAllEnvs();
  node.go();
  await node.idle();
  await site.close();
});

const relay = (settings: Partial<Node['settings']> = {}) =>
  site.relay(node.with({ settings: { ...node.settings, take: ['command', 'script'], ...settings } }));

const command = (text: string): Work => ({ kind: 'command', command: text });

let viewers = 0;

/** What somebody sees who looks at the order's output from this place on. */
const part = async (order: string, from: number) => {
  const cursor = new OutputReader(site.connect()).open({ order, from });
  const first = await cursor.next();
  const isLast = first?.isLast === true || (await cursor.next(500))?.isLast === true;
  cursor.close();
  return { ...first, isLast, text: Buffer.from(first?.bytes ?? []).toString() };
};

describe('env_vars and run_as', () => {
  test('a variable arrives as it is', async () => {
    await relay();
    const value = `it's "2.4"; $(id)\n`;
    const order = await node.give({ kind: 'command', command: 'printf %s "$V"', envVars: { V: value } });
    expect((await node.result(order)).output?.text).toBe(value);
  });

  test('a profile that lists its commands must list their variables, too', async () => {
    await relay({ commands: ['true'], envVars: ['V'] });
    const resultWith = async (envVars: Record<string, string>) =>
      node.result(await node.give({ kind: 'command', command: 'true', envVars }));
    expect(await resultWith({ V: '1' })).toMatchObject({ outcome: 'changed' });
    expect((await resultWith({ V: '1', PATH: '/tmp' })).cause).toMatch(/refused to set the variable PATH/);
  });

  test('nothing runs for a user that the node does not have', async () => {
    await relay();
    const result = await node.result(
      await node.give({ kind: 'command', command: 'id', runAs: 'no-such-user' }),
    );
    expect(result).toEqual({ outcome: 'failed', cause: 'this node has no user no-such-user', runs: [] });
  });

  test('a program runs as the user, without the environment of the relay; or not at all if the relay is not root', async () => {
    vi.stubEnv('RELAY_SECRET', 'secret');
    await relay();
    const line = 'echo "$(id -un) $(id -G) $USER $HOME $RELAY_SECRET." > /dev/stdout';
    const result = await node.result(await node.give({ kind: 'command', command: line, runAs: 'nobody' }));
    const groups = execFileSync('id', ['-G', 'nobody'], { encoding: 'utf8' }).trim();
    const home = execFileSync('getent', ['passwd', 'nobody'], { encoding: 'utf8' }).split(':')[5];
    expect(result.output?.text ?? result.cause).toBe(
      process.getuid?.() === 0
        ? `nobody ${groups} nobody ${home} .\n`
        : 'the relay cannot run programs as nobody, because it does not run as root',
    );
  });
});

describe('a command', () => {
  test('is a line for the shell, and its output goes with the outcome', async () => {
    await relay();
    const work = command('echo out; echo "$((1 + 1))" | cat');
    expect(await node.result(await node.give(work))).toEqual({
      outcome: 'changed',
      runs: [],
      output: { text: 'out\n2\n', bytes: 6 },
      exitCode: 0,
    });
    expect(await node.result(await node.give(command('echo no; exit 3')))).toEqual({
      outcome: 'failed',
      cause: 'exited with code 3: no',
      runs: [],
      output: { text: 'no\n', bytes: 3 },
      exitCode: 3,
    });
  });

  test('reports the checksum of an output that is longer than the stored end', async () => {
    await relay();
    const long = '(echo FAIL; seq 1500)';
    const { output } = await node.result(await node.give(command(long)));
    const summed = await node.result(await node.give(command(`${long} | sha256sum`)));
    expect(summed.output?.text).toBe(`${output?.sum}  -\n`);
  });

  test('gives a cause without control sequences, also if the last line has nothing else', async () => {
    await relay();
    const work = command(String.raw`printf '10%%\r\033[K\033[1;31mError:\033[0m locked\r\n\033[0m'; exit 1`);
    expect(await node.result(await node.give(work))).toMatchObject({
      cause: 'exited with code 1: Error: locked',
    });
  });

  test('keeps stdout apart from stderr, however much is printed there', async () => {
    await relay();
    const short = await node.result(await node.give(command('echo out; echo err >/dev/stderr')));
    expect(short.output).toMatchObject({ stdout: 'out\n', stderr: 'err\n', bytes: 8 });
    expect(short.output?.text.split('\n').toSorted()).toEqual(['', 'err', 'out']);
    const long = await node.result(await node.give(command('echo primary; yes é | head -c 30001 >&2')));
    expect(long.output).toMatchObject({ stdout: 'primary\n', bytes: 30_009 });
    expect(long.output?.stderr).toMatch(/^(é\n){1365}.$/);
  });

  test('runs though the PATH of the relay has no programs of the system', async () => {
    vi.stubEnv('PATH', '/nowhere');
    await relay();
    expect(await node.result(await node.give(command('echo here')))).toMatchObject({ outcome: 'changed' });
  });

  test('is run for each order, also if two are equal', async () => {
    await relay();
    const file = join(site.directory, 'count');
    const orders = [await node.give(command(`sleep 0.2; echo once >> ${file}`))];
    for (let more = 0; more < 2; more += 1) orders.push(await node.give(command(`echo once >> ${file}`)));
    for (const order of orders) expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
    expect(readFileSync(file, 'utf8')).toBe('once\n'.repeat(3));
  });

  test('is only named with noop', async () => {
    await relay();
    const file = join(site.directory, 'touched');
    const order = await node.give(command(`touch ${file}`), { noop: true });
    expect(await node.result(order)).toEqual({
      outcome: 'changed',
      cause: `would run touch ${file}`,
      runs: [],
    });
    expect(existsSync(file)).toBe(false);
  });

  test('is refused if the profile names others, or none', async () => {
    await relay({ commands: ['uptime'] });
    expect(await node.result(await node.give(command('uptime; id')))).toMatchObject({
      outcome: 'failed',
      cause: 'web1 refused to run "uptime; id": it is not listed in orders.commands in the relay profile',
    });
    expect(await node.result(await node.give(command('uptime')))).toMatchObject({ outcome: 'changed' });
  });

  test('that is refused holds up no later one, however long it is', async () => {
    await relay({ commands: ['true'] });
    const long = await node.give(command('"'.repeat(400_000)));
    expect(await node.result(await node.give(command('true')))).toMatchObject({ outcome: 'changed' });
    expect((await node.result(long)).cause).toMatch(
      /^web1 refused to run .* … .* it is not listed in orders\.commands/,
    );
  });

  test('has a result with noop, however long it is', async () => {
    await relay();
    const order = await node.give(command('a'.repeat(100_000)), { noop: true });
    expect((await node.result(order)).cause?.length).toBeLessThan(20_000);
  });

  test('ends with its children when its time is over, and says what it has printed', async () => {
    await relay();
    const printed = join(site.directory, 'printed');
    const work = command(`echo begun; touch ${printed}; sleep 600`);
    expect(await node.resultWhenLate(work, () => existsSync(printed))).toMatchObject({
      outcome: 'timed_out',
      output: { text: 'begun\n' },
    });
  });

  test('ends though it leaves something running that prints all the time', async () => {
    await relay();
    const pid = join(site.directory, 'pid');
    expect(await node.result(await node.give(command(`yes & echo $! > ${pid}`)))).toMatchObject({
      exitCode: 0,
    });
    process.kill(Number(readFileSync(pid, 'utf8')));
  });

  test('can leave a daemon running, which continues printing', async () => {
    await relay();
    const file = join(site.directory, 'daemon');
    const daemon = `(for i in 1 2 3 4 5 6; do echo $i; sleep 0.1; done; echo done > ${file}) & echo started`;
    expect(await node.result(await node.give(command(daemon)))).toMatchObject({ outcome: 'changed' });
    await expect.poll(() => existsSync(file)).toBe(true);
  });
});

describe('the output', () => {
  test('is sent in parts to those who ask, while the command runs and afterwards', async () => {
    await relay();
    const go = join(site.directory, 'go');
    const order = await node.give(command(`echo first; until [ -e ${go} ]; do sleep 0.05; done; echo last`));
    await expect.poll(async () => (await part(order, 0)).text).toBe('first\n');
    const next = part(order, 6);
    writeFileSync(go, '');
    expect(await next).toMatchObject({ at: 6, text: 'last\n' });
    await node.result(order);
    expect(await part(order, 3)).toMatchObject({ at: 3, text: 'st\nlast\n', isLast: true });
    expect(await part(order.replace('step', 'none'), 0)).toMatchObject({ isGone: true });
  });

  // Promise: reading-output-has-no-side-effects
  test("costs the relay neither its session nor the outcomes of the node's own writes", async () => {
    const settings = { ...node.settings, take: ['command'] } as const;
    const problems: string[] = [];
    const note = (_details: object, message: string): void => void problems.push(message);
    const logger = { debug: () => undefined, info: () => undefined, warn: note, error: note };
    const options = { ...node.with({ settings }), logger, limits: { outcomesMax: 2 } };
    let running = await site.relay(options);
    const go = join(site.directory, 'go');
    const order = await node.give(command(`echo first; until [ -e ${go} ]; do sleep 0.05; done`));
    await expect.poll(async () => (await part(order, 0)).text).toBe('first\n');
    const client = site.connect();
    const owed = { key: 'nodes/web1/owed', request_id: 'once' };
    const declared = await running.post('/v1/declare', owed);
    const watch = async (): Promise<void> => {
      await Promise.all([part(order, 0), part(order, 1), part(order, 2)]);
      const question = taskQuestionKey('web1', 'a::b', `v${(viewers += 1)}`);
      await client.declare(question);
      await client.await(question);
    };
    await watch();
    expect((await running.post('/v1/declare', owed)).body).toEqual(declared.body);
    await running.post('/v1/resolve', { key: 'nodes/web1/a', value: 'x' });
    await watch();
    running = await site.replaceRelay(options);
    await running.post('/v1/resolve', { key: 'nodes/web1/b', value: 'x' });
    expect(problems).toEqual([]);
    expect(await client.get(owed.key)).toMatchObject({ state: 'pending' });
    expect(await client.get(owed.key)).not.toHaveProperty('producerGoneSinceMs');
    writeFileSync(go, '');
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
  });

  test("cannot be sent past the queue, because the relay's client refuses writes without a number", async () => {
    const [client] = (await relay()).clients;
    await expect(client?.resolve('nodes/web1/a', 'x')).rejects.toThrow('only named writes');
  });

  test('is empty, and not gone, if nothing was printed', async () => {
    await relay();
    const order = await node.give(command('true'));
    await node.result(order);
    expect(await part(order, 0)).toMatchObject({ at: 0, text: '', isLast: true });
  });

  test('is gone after three days, also if no other order comes', async () => {
    const first = await relay();
    const order = await node.give(command('echo old'));
    await node.result(order);
    await first.close();
    const kept = join(site.directory, 'state', 'outputs');
    const then = new Date(Date.now() - 73 * 3_600_000);
    for (const name of readdirSync(kept)) utimesSync(join(kept, name), then, then);
    await relay();
    expect(await part(order, 0)).toMatchObject({ isGone: true, text: '' });
  });

  test('of Puppet is kept as well', async () => {
    await relay({ take: ['apply'] });
    const order = await node.give(classOf('fails'));
    await node.result(order);
    expect((await part(order, 0)).text).toContain('Error: Exec[a] returned 1');
  });

  test('of 100 MB is bounded on the node, and its end is there', async () => {
    await relay();
    const order = await node.give(command("head -c 100000000 /dev/zero | tr '\\0' x; echo end"));
    const { output } = await node.result(order);
    expect(output).toMatchObject({
      bytes: 100_000_004,
      text: expect.stringMatching(/^x{4092}end\n$/) as string,
    });
    const first = await part(order, 0);
    expect(first.at).toBeGreaterThan(80_000_000);
    expect(first.text).toHaveLength(65_536);
  });
});

test('a script comes through the store, encrypted for the node, with its arguments and its sum', async () => {
  await relay();
  const send = async (content: string, of = content): Promise<Work> => {
    const nodeRecord = readNodeRecord(
      (await site.connect().await('nodes/web1/relay')).value ?? new Uint8Array(),
    );
    if (!nodeRecord.ok || nodeRecord.value.catalogKey === undefined)
      throw new Error('the node record has no key');
    const files = JSON.stringify({ files: { 'check.sh': Buffer.from(content).toString('base64') } });
    const sent = await encryptCatalog(files, new Map([['web1', nodeRecord.value.catalogKey]]));
    const digest = createHash('sha256').update(sent).digest('hex');
    await site.connect().resolve(packagePartKey(digest, 0), sent);
    const sum = createHash('sha256').update(of).digest('hex');
    return { kind: 'script', name: 'check.sh', arguments: ['a b', "'$x'"], sum, sent: { digest, parts: 1 } };
  };
  expect(await node.result(await node.give(await send('printf "%s\\n" "$@"')))).toMatchObject({
    outcome: 'changed',
    output: { text: "a b\n'$x'\n" },
  });
  expect(await node.result(await node.give(await send('echo bad', 'echo good')))).toMatchObject({
    outcome: 'failed',
    cause: 'check.sh does not match the checksum in the order',
  });
});

describe('a node that wants signatures', () => {
  const { privateKey, publicKey } = makeOperatorKey();
  const signedFor = (work: ProgramWork, rest: object = {}): ProgramWork => {
    const content = canonicalWorkJson(work);
    const untilMs = Date.now() + 3_600_000;
    const signed = { kind: 'program', nodes: ['web1'], untilMs, id: 's1', content, ...rest } as const;
    return { ...work, signed: signWork(signed, 'ops', privateKey) };
  };
  const id = { kind: 'command', command: 'echo signed' } as const;

  test.each([
    ['what was signed', signedFor(id), { outcome: 'changed', output: { text: 'signed\n', bytes: 7 } }],
    ['nothing without one', id, { cause: /^web1 accepts a command only with an operator's signature/ }],
    [
      'nothing else',
      { ...signedFor(id), command: 'echo other' },
      { cause: /the signature is for a different one$/ },
    ],
    [
      'nothing for others',
      signedFor(id, { nodes: ['web2'] }),
      { cause: /the signature is not valid for web1$/ },
    ],
    ['no catalog as a command', signedFor(id, { kind: 'catalog' }), { cause: /is for work of kind catalog/ }],
  ])('runs %s', async (_what, work, result) => {
    await relay({ signed: ['command'], keys: { ops: publicKey } });
    const { cause, ...rest } = await node.result(await node.give(work));
    if ('cause' in result) expect(cause).toMatch(result.cause);
    else expect(rest).toMatchObject(result);
  });

  test('takes each signature once', async () => {
    await relay({ signed: ['command'], keys: { ops: publicKey } });
    const work = signedFor(id);
    expect(await node.result(await node.give(work))).toMatchObject({ outcome: 'changed' });
    expect((await node.result(await node.give(work))).cause).toMatch(/the signature was already used/);
  });
});
