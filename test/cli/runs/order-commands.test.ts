import { createHash, generateKeyPairSync, randomBytes, verify } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { orderResultKey } from '../../../src/protocol/keys/index.ts';
import { readOrder, readPlanRun } from '../../../src/orchestration/plans/records/index.ts';
import {
  WholeFloat,
  type NodeRecord,
  type Order,
  type SignedText,
  type SignedWork,
} from '../../../src/orchestration/plans/model/index.ts';
import { makeOperatorKey } from '../../../src/orchestration/work/index.ts';
import { FuturestoreError } from '../../../src/protocol/index.ts';
import { future, runCommand, temporaryDirectory } from '../support/command.ts';
import { nodeRecordOf, FakeCluster } from './support.ts';

const web = nodeRecordOf({ variables: { role: 'web' } });

const planOf = (cluster: FakeCluster) => {
  const [run] = cluster.matching('plans/*/runs/*');
  const read = readPlanRun(run?.value ?? new Uint8Array());
  if (!read.ok) throw new Error(read.problem);
  return read.value;
};

describe('run', () => {
  test('applies a class with its parameters on the nodes', async () => {
    const cluster = new FakeCluster({ db1: nodeRecordOf(), web1: web, web2: web });
    const line = ['run', 'role=web', '--class', 'profile::shop', 'version=2.4', 'workerCount:=4'];
    const { code, stderr } = await runCommand(line, { client: cluster.client });
    expect([code, stderr]).toEqual([0, '']);
    expect(planOf(cluster).plan.steps).toMatchObject([
      {
        targets: ['web1', 'web2'],
        work: {
          kind: 'apply',
          sections: [
            { kind: 'class', name: 'profile::shop', parameters: { version: '2.4', workerCount: 4 } },
          ],
        },
      },
    ]);
  });

  test('prints commands that work in another directory, too', async () => {
    const cluster = new FakeCluster({ web1: web }, () => ({ outcome: 'failed', cause: 'a', runs: [] }));
    const line = ['run', 'web1', '--profile', 'profile.yaml'];
    const { stdout } = await runCommand(line, { client: cluster.client });
    expect(stdout).toMatch(/: futurestore plan resume --profile \/\S+\/profile\.yaml \S+\n$/);
  });
});

test('the hint for the full output includes the connection options', async () => {
  const web1 = nodeRecordOf({ takes: ['command'], knows: ['command'] });
  const output = { text: 'last line\n', bytes: 5000 };
  const { client } = new FakeCluster({ web1 }, () => ({ outcome: 'changed', runs: [], output }));
  const started = await runCommand(['command', 'run', 'dmesg', '--nodes', 'web1', '--no-wait'], { client });
  const line = ['plan', 'status', started.stdout.trim(), '--profile', 'profile.yaml'];
  const { stdout } = await runCommand(line, { client });
  expect(stdout).toMatch(/full output: futurestore output --profile \/\S+\/profile\.yaml \S+ web1\)/);
});

test('run keeps 4.0 a Float, and refuses the text false, which Puppet takes for true', async () => {
  const cluster = new FakeCluster({ web1: web });
  const run = (debug: string) =>
    runCommand(['run', 'web1', '--class', 'a', 'share:=4.0', debug], { client: cluster.client });
  expect(await run('debug=false')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining(`write debug:=false for the Boolean, or debug:='"false"'`) as string,
  });
  await run('debug:="false"');
  expect(planOf(cluster).plan.steps[0]?.work).toMatchObject({
    sections: [{ parameters: { share: new WholeFloat(4), debug: 'false' } }],
  });
});

test('reboot restarts one machine after the other, up to one that does not come back, and rerun does, too', async () => {
  const nodeRecord = nodeRecordOf({ takes: ['reboot'] });
  const asked: Order[] = [];
  const cluster = new FakeCluster({ web1: nodeRecord, web2: nodeRecord, web3: nodeRecord }, (node, order) => {
    asked.push(order);
    const isBack = node === 'web1';
    return { outcome: isBack ? 'changed' : 'timed_out', cause: isBack ? 'back' : 'away', runs: [] };
  });
  const line = ['reboot', 'web*', '--if-required', '--back-within', '5m', '--message', 'new kernel'];
  const { code, stdout } = await runCommand(line, { client: cluster.client });
  expect([code, stdout]).toEqual([3, expect.stringContaining('web3: skipped: not started')]);
  const work = { kind: 'reboot', message: 'new kernel', backWithinMs: 300_000, ifRequired: true };
  expect(asked).toMatchObject([
    { work, timeoutMs: 300_000 },
    { work, timeoutMs: 300_000 },
  ]);
  await runCommand(['rerun', 'web1', 'web2'], { client: cluster.client });
  const runs = cluster.matching('plans/*/runs/*').map(({ value = new Uint8Array() }) => readPlanRun(value));
  expect(runs.map((run) => run.ok && run.value.plan.steps[0]?.concurrency)).toEqual([1, 1]);
});

test('reboot --check takes no node down until the check has succeeded on the previous one', async () => {
  const nodeRecord = nodeRecordOf({ takes: ['reboot', 'command'] });
  const asked: string[] = [];
  const cluster = new FakeCluster({ web1: nodeRecord, web2: nodeRecord }, (node, { work }) => {
    asked.push(`${node} ${work.kind === 'command' ? work.command : work.kind}`);
    const isBroken = node === 'web1' && work.kind === 'command';
    return { outcome: isBroken ? 'failed' : 'changed', cause: 'not ready', runs: [] };
  });
  const line = ['reboot', 'web*', '--check', 'is-ready', '--check-tries', '1'];
  expect((await runCommand(line, { client: cluster.client })).code).toBe(3);
  expect(asked).toEqual(['web2 is-ready', 'web1 reboot', 'web1 is-ready']);
  for (const wrong of [
    ['--check', ' '],
    ['--check-tries', '3'],
  ])
    expect((await runCommand(['reboot', 'web*', ...wrong], { client: cluster.client })).code).toBe(2);
});

test('reboot --check reboots no node whose sandbox would refuse the check', async () => {
  const web1 = nodeRecordOf({ takes: ['reboot', 'command'], sandboxed: ['command'] });
  const cluster = new FakeCluster({ web1 });
  const refused = await runCommand(['reboot', 'web1', '--check', 'is-ready'], { client: cluster.client });
  expect(refused.stderr).toMatch(/check of step reboot could not run: web1 refuses command .*in_sandbox/);
  expect([refused.code, cluster.matching('plans/*/runs/*')]).toEqual([2, []]);
  expect((await runCommand(['reboot', 'web1'], { client: cluster.client })).code).toBe(0);
});

test('no run starts with work that a sandbox would refuse, and all such nodes are named', async () => {
  const open = nodeRecordOf({ takes: ['command'] });
  const sandboxed = { ...open, sandboxed: ['command'] };
  const cluster = new FakeCluster({ web1: open, web2: sandboxed, web3: sandboxed });
  const run = (nodes: string) =>
    runCommand(['command', 'run', 'id', '--nodes', nodes], { client: cluster.client });
  const refused = await run('web*');
  expect(refused.stderr).toMatch(/could not run: web2 refuses command .*in_sandbox.*applies to web3/);
  expect([refused.code, cluster.matching('plans/*/runs/*')]).toEqual([2, []]);
  expect((await run('web1')).code).toBe(0);
});

test('rerun repeats the last work of each node', async () => {
  const cluster = new FakeCluster({ web1: web, web2: web });
  await runCommand(['run', 'web*', '--agent', '--tags', 'a,b', '--noop'], { client: cluster.client });
  const { code } = await runCommand(['rerun', 'web2'], { client: cluster.client });
  expect(code).toBe(0);
  const orders = cluster
    .matching('nodes/web2/orders/*/*')
    .map(({ value }) => readOrder(value ?? new Uint8Array()));
  expect(orders).toHaveLength(2);
  for (const order of orders)
    expect(order).toMatchObject({ value: { noop: true, work: { kind: 'agent', tags: ['a', 'b'] } } });
  expect(cluster.matching('nodes/web1/orders/*/*')).toHaveLength(1);
});

test('rerun shows what it will do and who has written it, and asks if a person is there', async () => {
  const cluster = new FakeCluster({ web1: web });
  const { client } = cluster;
  await runCommand(['run', 'web1', '--class', 'site::run', 'command=id'], { client });
  const rerun = async (typed?: string) => {
    const { code, stderr } = await runCommand(['rerun', 'web1'], {
      client,
      ...(typed !== undefined && { typed }),
    });
    return [code, stderr.replaceAll(/\d{8}-\d{4}-\w{6}/g, 'RUN')];
  };
  const shown = 'web1: apply site::run with command: "id"\n  as in run RUN, started by admin\n';
  expect(await rerun('\n')).toEqual([1, `${shown}Continue? [y/N] Nothing was started.\n`]);
  expect(cluster.matching('plans/*/runs/*')).toHaveLength(1);
  expect(await rerun('y\n')).toEqual([0, `${shown}Continue? [y/N] `]);
  expect(await rerun()).toEqual([0, shown]);
  expect(cluster.matching('plans/*/runs/*')).toHaveLength(3);
});

test.each([
  [
    'changed',
    'changed in spite of noop: File[/a]/ensure: created',
    '\nChanged despite noop:\n  run: web1: changed',
  ],
  ['failed', 'File[/a]/ensure: no space left', '\nFailed or skipped:\n  run: web1: failed'],
] as const)('--noop does not say that nothing was changed if a node has %s', async (outcome, cause, told) => {
  const cluster = new FakeCluster({ web1: web, web2: web }, (node) =>
    node === 'web1' ? { outcome, cause, runs: [] } : { outcome: 'unchanged', runs: [] },
  );
  const { stdout } = await runCommand(['run', 'web*', '--noop'], { client: cluster.client });
  expect(stdout).toContain(told);
  expect(stdout).not.toMatch(/without noop|\(noop\)/);
});

test('--outdated chooses the nodes that work with an old value', async () => {
  const cluster = new FakeCluster({ web1: web, web2: web });
  const outcome = (generation: number): Uint8Array =>
    Buffer.from(JSON.stringify({ outcome: 'changed', used: [{ key: 'db/url', generation }] }));
  cluster.resolve('db/url', Buffer.from('x'), { generation: 3 });
  cluster.resolve('nodes/web1/runs/1', outcome(2));
  cluster.resolve('nodes/web2/runs/1', outcome(3));
  await runCommand(['run', '--outdated', 'db/url'], { client: cluster.client });
  expect(cluster.matching('nodes/*/orders/*/*').map(({ key }) => key.split('/')[1])).toEqual(['web1']);
  const none = await runCommand(['run', 'web2', '--outdated', 'db/url'], { client: cluster.client });
  expect([none.code, none.stderr]).toEqual([8, expect.stringContaining('nothing to do')]);
});

test('cancel ends what a node is asked to do, and the run counts it', async () => {
  const cluster = new FakeCluster({ web1: web, web2: web }, (node) =>
    node === 'web1' ? undefined : { outcome: 'changed', runs: [] },
  );
  const { stdout: id } = await runCommand(['run', 'web*', '--no-wait'], { client: cluster.client });
  const cancelled = await runCommand(['cancel', 'web*'], { client: cluster.client });
  expect(cancelled.stdout).toBe('web1: 1 order cancelled\nweb2: nothing to cancel\n');
  const { code, stdout } = await runCommand(['plan', 'status', id.trim(), '--follow'], {
    client: cluster.client,
  });
  expect([code, stdout]).toEqual([3, expect.stringContaining('web1: cancelled: cancelled')]);
  const again = await runCommand(['cancel', id.trim()], { client: cluster.client });
  expect([again.code, again.stdout]).toEqual([0, expect.stringContaining('had already finished')]);
});

test('cancel also ends what a node may still work on after it was away for too long', async () => {
  const cluster = new FakeCluster({ web1: web }, () => undefined);
  await runCommand(['run', 'web1', '--no-wait'], { client: cluster.client });
  const [order] = cluster.matching('nodes/web1/orders/*/*');
  const result = orderResultKey(order?.key ?? '');
  const rejection = { code: 'PRODUCER_LOST', message: 'the relay is away' };
  cluster.futures.set(result, future(result, { state: 'rejected', rejection }));
  const { stdout } = await runCommand(['cancel', 'web1'], { client: cluster.client });
  expect(stdout).toBe('web1: 1 order cancelled\n');
  expect(cluster.futures.get(result)?.state).toBe('resolved');
});

test('cancel with the name of a plan cancels nothing, and says which command does', async () => {
  const cluster = new FakeCluster({ web1: web }, () => undefined);
  await runCommand(['run', 'web1', '--no-wait'], { client: cluster.client });
  const { code, stderr } = await runCommand(['cancel', 'run'], { client: cluster.client });
  expect([code, stderr]).toEqual([2, expect.stringContaining('futurestore plan cancel run\n')]);
  expect(cluster.matching('plans/*/runs/*/result')).toEqual([]);
  const mistyped = await runCommand(['cancel', 'web2', 'role=db'], { client: cluster.client });
  expect(mistyped.stderr).toMatch(/^futurestore: there is no node web2/);
});

describe('a signed catalog', () => {
  const directory = temporaryDirectory();
  const { privateKey, publicKey } = makeOperatorKey();
  writeFileSync(join(directory.path, 'ops.key'), privateKey);
  const file = join(directory.path, 'web.json');
  const files = ['--catalog', file, '--key', join(directory.path, 'ops.key')];
  afterAll(() => directory.remove());

  /** As `puppet catalog compile` prints it. */
  const write = (catalog: string): void =>
    writeFileSync(
      file,
      `\u001b[mNotice: Compiled catalog for web1 in environment production\u001b[0m\n${catalog}`,
    );
  const signedIn = (cluster: FakeCluster): SignedText => {
    const [work] = planOf(cluster).plan.steps.map((step) => step.work);
    const section = work?.kind === 'apply' ? work.sections[0] : undefined;
    if (section?.kind !== 'catalog') throw new Error('there is no catalog');
    return section.signed;
  };
  /** A node record of a relay that can read encrypted catalogs. */
  const withKey = (): NodeRecord => {
    const { publicKey: key } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    return nodeRecordOf({
      catalogKey: { ...(key.export({ format: 'jwk' }) as Record<string, string>), kid: '1' },
    });
  };

  test('is in the store once for all nodes, and nobody else can read it', async () => {
    // More than fits into an order. Passwords can't be compressed, so it needs two values.
    const secrets = Array.from({ length: 9 }, () => randomBytes(64 * 1024).toString('hex'));
    write(JSON.stringify({ secrets }));
    const names = Array.from({ length: 40 }, (_, number) => `web${number}`);
    const cluster = new FakeCluster(Object.fromEntries(names.map((name) => [name, withKey()])));
    const { code, stderr } = await runCommand(['run', 'web*', ...files], { client: cluster.client });
    expect([code, stderr]).toEqual([0, '']);
    expect(cluster.matching('nodes/*/orders/*/*')).toHaveLength(40);
    const sizes = [...cluster.futures.values()].map(({ value }) => value?.length ?? 0);
    const ofSecrets = 9 * 64 * 1024;
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBeLessThan(2 * ofSecrets);
    const texts = [...cluster.futures.values()].map(({ value }) => Buffer.from(value ?? []).toString());
    expect(texts.filter((text) => secrets.some((secret) => text.includes(secret.slice(0, 16))))).toEqual([]);
    const parts = cluster
      .matching('shared/futurestore/packages/*/*')
      .map(({ value }) => value ?? new Uint8Array());
    const digest = createHash('sha256').update(Buffer.concat(parts)).digest('hex');
    const { kind, nodes, content } = JSON.parse(signedIn(cluster).text) as SignedWork;
    expect([kind, nodes, JSON.parse(content)]).toEqual(['encrypted_catalog', names, { digest, parts: 2 }]);
  });

  test('is encrypted for the certificates of its nodes, and not for what a server puts on their node records', async () => {
    write('{}');
    const cluster = new FakeCluster({ web1: withKey(), web2: withKey() });
    const asked: (readonly string[])[] = [];
    const sealPackage = (_: Uint8Array, nodes: readonly string[]): Promise<Uint8Array> => {
      asked.push(nodes);
      return Promise.resolve(Buffer.from('sealed'));
    };
    const client = { ...cluster.client, sealPackage };
    expect(await runCommand(['run', 'web*', ...files], { client })).toMatchObject({ code: 0, stderr: '' });
    expect(asked).toEqual([['web1', 'web2']]);
    const [part] = cluster.matching('shared/futurestore/packages/*/*');
    expect(Buffer.from(part?.value ?? []).toString()).toBe('sealed');
  });

  const failing = (code: 'SEALED' | 'PERMISSION_DENIED', message: string) => (): Promise<never> =>
    Promise.reject(new FuturestoreError(code, message));

  test.each<[string, NodeRecord, object]>([
    [
      'the certificate is missing',
      withKey(),
      { sealPackage: failing('SEALED', 'the certificate is missing') },
    ],
    ['through a relay', withKey(), {}],
    ['cannot send encrypted content to web1', web, { sealPackage: failing('SEALED', '') }],
  ])('is refused if it cannot be encrypted: %s', async (reason, web1, changes) => {
    write('{}');
    const cluster = new FakeCluster({ web1 });
    const { sealPackage: _, ...throughRelay } = cluster.client;
    const client = { ...throughRelay, ...changes };
    const { code, stderr } = await runCommand(['run', 'web1', ...files], { client });
    expect([code === 0, stderr]).toEqual([false, expect.stringContaining(reason)]);
    expect([...cluster.matching('plans/**'), ...cluster.matching('shared/**')]).toEqual([]);
  });

  test('is refused if the operator may not store its package', async () => {
    write('{}');
    const cluster = new FakeCluster({ web1: withKey() });
    const deny = failing('PERMISSION_DENIED', 'no policy allows it');
    const client: typeof cluster.client = {
      ...cluster.client,
      batch: (operations, options) =>
        operations[0]?.key.startsWith('shared/') === true
          ? deny()
          : (cluster.client.batch?.(operations, options) ?? deny()),
    };
    const { code, stderr } = await runCommand(['run', 'web1', ...files], { client });
    expect([code === 0, stderr]).toEqual([false, expect.stringContaining('no policy allows it')]);
    expect(cluster.matching('plans/**')).toEqual([]);
  });

  test('can be asked about with noop, and not be repeated without the key', async () => {
    write('{}');
    const cluster = new FakeCluster({ web1: withKey() });
    const { client } = cluster;
    await runCommand(['run', 'web1', '--noop', ...files], { client });
    const { text, key, signature } = signedIn(cluster);
    expect([key, JSON.parse(text)]).toMatchObject(['ops', { noop: true }]);
    expect(verify(null, Buffer.from(text), publicKey, Buffer.from(signature, 'base64'))).toBe(true);
    const again = await runCommand(['rerun', 'web1'], { client });
    expect([again.code, again.stderr]).toEqual([2, expect.stringContaining('repeat the command with --key')]);
    const without = await runCommand(['run', 'web1', '--catalog', 'a'], { client });
    expect([without.code, without.stderr]).toEqual([2, expect.stringContaining('must be used together')]);
  });
});
