/** Nodes that take turns: with the command, and with ordinary runs of Puppet. */
import { spawn, type ChildProcess } from 'node:child_process';
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import process from 'node:process';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/index.ts';
import { command, ProcessCluster, run } from '../support/process-cluster.ts';
import { isLong, onlyInLongRuns } from '../support/length.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';

let cluster: ProcessCluster;
let agents: PuppetAgents;
let client: Client;
const started = new Set<ChildProcess>();

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  cluster.startServer(1);
  await cluster.ready();
  agents = new PuppetAgents(cluster);
  const orders = `orders: { take: [command], commands: ['${cluster.path('upgrade')}'] }\n`;
  for (const node of ['db1', 'db2']) await agents.add(node, '', orders);
  client = await cluster.connect();
});

afterAll(async () => {
  for (const child of started) child.kill('SIGKILL');
  await client?.close();
  await agents?.close();
  await cluster?.close();
});

/** Through the relay of the node. */
const take = (node: string, ...line: readonly string[]) => {
  const child = spawn(process.execPath, [command, 'turn', ...line], {
    env: { ...process.env, FUTURESTORE_SOCKET: agents.socket(node) },
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  started.add(child);
  let said = '';
  for (const stream of [child.stdout, child.stderr])
    stream.on('data', (data: Buffer) => (said += data.toString()));
  const ended = new Promise<number | null>((resolve) => {
    child.once('close', (code) => {
      started.delete(child);
      resolve(code);
    });
  });
  return { child, ended, said: () => said };
};

const futurestore = (...line: readonly string[]) =>
  run([...line, '--profile', cluster.path('admin.yaml')], { cwd: cluster.path() });
const turns = async (name: string): Promise<string> => (await futurestore('turns', name)).stdout;
const written = (file: string): string => (existsSync(file) ? readFileSync(file, 'utf8') : '');

describe('futurestore turn', () => {
  test('a killed command keeps its turn, and its node continues with it', async () => {
    const log = cluster.path('killed.log');
    const held = take(
      'db1',
      'killed',
      '--',
      'sh',
      '-c',
      `echo db1 begins >> ${log}; until [ -e ${log}.end ]; do sleep 0.1; done`,
    );
    await expect.poll(() => written(log)).toBe('db1 begins\n');
    const waiting = take('db2', 'killed', '--', 'sh', '-c', `echo db2 >> ${log}`);
    await expect
      .poll(() => turns('killed'))
      .toMatch(/db1 +has its turn .*\n.*db2 +waits .* db1 has the turn\n/);
    held.child.kill('SIGKILL');
    // What it has started lives on.
    writeFileSync(`${log}.end`, '');
    await held.ended;
    await expect
      .poll(() => turns('killed'))
      .toMatch(/db1 +keeps its turn .* was killed.*\n.*db2 +waits .*\nTo do: Fix db1/s);
    const again = take(
      'db1',
      'killed',
      '--until',
      `test -e ${log}`,
      '--',
      'sh',
      '-c',
      `echo db1 again >> ${log}`,
    );
    expect([await again.ended, await waiting.ended]).toEqual([0, 0]);
    expect(again.said()).toContain('db1 still holds turn killed from before');
    expect(written(log)).toBe('db1 begins\ndb1 again\ndb2\n');
    expect(await turns('killed')).toBe('TURN  NODE  STATUS  FOR  DETAIL\n');
    expect((await client.list('nodes/*/turns/killed/*')).futures).toEqual([]);
  });

  test('whoever has failed keeps the others from the same, until a person lets them continue', async () => {
    const failing = take('db1', 'broken', '--', 'sh', '-c', 'exit 7');
    expect(await failing.ended).toBe(7);
    expect(failing.said()).toContain('sh exited with code 7. This node keeps turn broken');
    const waiting = take('db2', 'broken', '--', 'true');
    await expect.poll(() => turns('broken')).toMatch(/db2 +waits/);
    const released = await futurestore('turns', 'broken', '--release', 'db1', '--reason', 'db1 is replaced');
    expect(released.stdout).toMatch(/db1 +released .* db1 is replaced\n/);
    expect(await waiting.ended).toBe(0);
  });
});

describe.skipIf(!puppetVersion)(`futurestore_turn in Puppet ${puppetVersion}`, () => {
  /** A service that writes down when it restarts, and a check that fails while there is a file `sick`. */
  const manifest = (node: string, setting: string): string => {
    const log = cluster.path('restarts');
    const own = (name: string): string => agents.path(node, 'work', name);
    return `
      file { '${own('my.cnf')}': ensure => file, content => '${setting}' }
      exec { 'mysql':
        command => '/bin/sh -c "echo ${node} begins >> ${log}; sleep 1; echo ${node} ends >> ${log}"', refreshonly => true }
      exec { 'healthy': command => '/bin/sh -c "test ! -e ${own('sick')}"', refreshonly => true }
      futurestore_turn { 'galera': until => Exec['healthy'] }
      File['${own('my.cnf')}'] ~> Futurestore_turn['galera'] ~> Exec['mysql']
      notify { 'something independent': }`;
  };
  const restarts = (): string => written(cluster.path('restarts'));

  test('two ordinary runs restart one after the other, and a run without a change takes no turn', async () => {
    const runs = ['db1', 'db2'].map((node) => agents.apply(node, manifest(node, 'a')).ended);
    const [one, two] = await Promise.all(runs);
    expect([one?.code, two?.code], `${one?.output}\n---\n${two?.output}`).toEqual([2, 2]);
    expect(restarts()).toMatch(/^(db1|db2) begins\n\1 ends\n(db1|db2) begins\n\2 ends\n$/);
    const idle = await agents.apply('db1', manifest('db1', 'a')).ended;
    expect(idle.output).not.toContain('turn');
    expect((await client.list('nodes/*/turns/galera/*')).futures).toEqual([]);
  });

  test('a node that has broken its member holds up the others, until it is repaired', async () => {
    writeFileSync(cluster.path('restarts'), '');
    writeFileSync(agents.path('db1', 'work', 'sick'), '');
    const broken = await agents.apply('db1', manifest('db1', 'b')).ended;
    expect(broken.output).toContain(
      'this node keeps its turn, so that other nodes do not fail in the same way: Exec[healthy] failed',
    );
    const waiting = agents.apply('db2', manifest('db2', 'b'));
    await expect
      .poll(() => turns('galera'))
      .toMatch(/db1 +keeps its turn .*Exec\[healthy\] failed.*\n.*db2 +waits/);
    expect(waiting.output()).toContain('something independent');
    await expect
      .poll(async () => (await futurestore('waits')).stdout)
      .toMatch(
        /^galera: db1 has the turn; Exec\[healthy\] failed.*\n  db2 has waited .* at Futurestore_turn\[galera\].*\n  To do: Fix db1/m,
      );
    const runs = await futurestore('runs', 'db2');
    expect(runs.stdout).toMatch(/waiting .* stuck: galera: db1 has the turn/);
    // The policies of this cluster hide from db2 what has failed on db1.
    await expect
      .poll(() => waiting.output())
      .toContain('waiting for turn galera: db1 has the turn; it is not making progress');
    appendFileSync(cluster.path('restarts'), 'repaired\n');
    rmSync(agents.path('db1', 'work', 'sick'));
    const repaired = await agents.apply('db1', manifest('db1', 'b')).ended;
    expect(repaired.output).toContain('the turn was still held from an earlier Puppet run');
    expect((await waiting.ended).code).toBe(2);
    expect(restarts()).toBe('db1 begins\ndb1 ends\nrepaired\ndb2 begins\ndb2 ends\n');
  });

  test('a plan and ordinary runs wait for each other, and a run on the node of the plan works in its turn', async () => {
    writeFileSync(cluster.path('restarts'), '');
    const goOn = cluster.path('go-on');
    const until = (name: string): string => `until [ -e ${goOn}.${name} ]; do sleep 0.1; done`;
    const upgrade = `#!/bin/sh\necho plan begins >> ${cluster.path('restarts')}\n${until('plan')}\necho plan ends >> ${cluster.path('restarts')}\n`;
    writeFileSync(cluster.path('upgrade'), upgrade, { mode: 0o755 });
    const step = { name: 'upgrade', command: cluster.path('upgrade'), targets: 'db2', turn: 'galera' };
    writeFileSync(cluster.path('upgrade.yaml'), JSON.stringify({ steps: [step] }));
    const slow = (node: string, setting: string): string =>
      manifest(node, setting).replace('sleep 1', until(`${node}-${setting}`));

    const before = agents.apply('db1', slow('db1', 'p'));
    await expect.poll(restarts).toBe('db1 begins\n');
    const ended = futurestore('plan', 'run', cluster.path('upgrade.yaml'));
    await expect
      .poll(async () => (await futurestore('plan', 'status', 'upgrade')).stdout)
      .toMatch(/db2 +upgrade +to come .* waiting for turn galera: db1 has the turn/);
    writeFileSync(`${goOn}.db1-p`, '');
    expect((await before.ended).code).toBe(2);
    await expect.poll(restarts).toBe('db1 begins\ndb1 ends\nplan begins\n');

    const after = agents.apply('db1', slow('db1', 'q'));
    await expect
      .poll(() => turns('galera'))
      .toMatch(/db2 +has its turn .* upgrade, step upgrade\n.*db1 +waits .* db2 has the turn\n/);
    writeFileSync(`${goOn}.db2-q`, '');
    const same = await agents.apply('db2', slow('db2', 'q')).ended;
    expect(same.code, same.output).toBe(2);
    expect(same.output).toContain('returned the turn to the plan that holds it');
    expect(restarts()).toMatch(/plan begins\ndb2 begins\ndb2 ends\n$/);
    writeFileSync(`${goOn}.plan`, '');
    writeFileSync(`${goOn}.db1-q`, '');
    expect([(await ended).code, (await after.ended).code]).toEqual([0, 2]);
    expect(restarts()).toMatch(/db2 ends\nplan ends\ndb1 begins\ndb1 ends\n$/);
    expect((await client.list('nodes/*/turns/galera/*')).futures).toEqual([]);
  });

  test('runs that take the same turns in different orders get an error at once, and the next run succeeds', async () => {
    writeFileSync(cluster.path('restarts'), '');
    const crossing = (node: string, first: string, second: string): string => {
      const met = (turn: string): string => cluster.path(`has-${turn}`);
      return `
        file { '${agents.path(node, 'work', 'crossing')}': ensure => file, content => 'x' }
        exec { 'meet': command => '/bin/sh -c "touch ${met(first)}; until [ -e ${met(second)} ]; do sleep 0.1; done"' }
        exec { 'restart': command => '/bin/sh -c "echo ${node} >> ${cluster.path('restarts')}"', refreshonly => true }
        futurestore_turn { ['${first}', '${second}']: }
        File['${agents.path(node, 'work', 'crossing')}'] ~> Futurestore_turn['${first}'] ~> Futurestore_turn['${second}'] ~> Exec['restart']
        Futurestore_turn['${first}'] -> Exec['meet'] -> Futurestore_turn['${second}']`;
    };
    const manifests = { db1: crossing('db1', 'x', 'y'), db2: crossing('db2', 'y', 'x') };
    const nodes = ['db1', 'db2'] as const;
    const ended = await Promise.all(nodes.map((node) => agents.apply(node, manifests[node]).ended));
    const failed = nodes.filter((_, at) => ended[at]?.output.includes('these wait for each other'));
    const text = ended.map(({ output }) => output).join('\n---\n');
    expect(failed, text).toHaveLength(1);
    expect(text).toMatch(
      /db\d waits at Futurestore_turn\[(\w)\] .*for turn \1, which db\d releases after .* for turn (\w), which db\d releases after/,
    );
    expect(restarts().trim()).toBe(nodes.find((node) => !failed.includes(node)));
    const [node = 'db1'] = failed;
    const again = await agents.apply(node, manifests[node]).ended;
    expect([again.code, restarts().trim().split('\n')], again.output).toEqual([
      2,
      expect.arrayContaining([...nodes]),
    ]);
    for (const turn of ['x', 'y']) expect((await client.list(`nodes/*/turns/${turn}/*`)).futures).toEqual([]);
  });

  test('a killed run keeps the turn, and the next one restarts what was to be restarted', async () => {
    writeFileSync(cluster.path('restarts'), '');
    const inClass = manifest('db1', 'c')
      .replace("exec { 'mysql':", "class mysql { exec { 'mysql':")
      .replace('refreshonly => true }', 'refreshonly => true } }\n include mysql')
      .replace("~> Exec['mysql']", "~> Class['mysql']");
    const killed = agents.apply('db1', inClass);
    await expect.poll(restarts).toBe('db1 begins\n');
    process.kill(killed.pid, 'SIGKILL');
    await killed.ended;
    await expect.poll(() => turns('galera')).toMatch(/db1 +keeps its turn .* was killed/);
    await expect.poll(restarts).toBe('db1 begins\ndb1 ends\n');
    const { code, output } = await agents.apply('db1', inClass).ended;
    expect([code, restarts()], output).toEqual([2, 'db1 begins\ndb1 ends\ndb1 begins\ndb1 ends\n']);
    expect(output).toContain('released the turn');
    expect((await client.list('nodes/*/turns/galera/*')).futures).toEqual([]);
  });

  /** Each test has a turn of its own. `note` is an exec that writes down its title, and fails while there is a file `TITLE.sick`. */
  const scene = (turn: string) => {
    rmSync(agents.path('db1', 'var', 'state', 'futurestore_restarts.json'), { force: true });
    const own = (name: string): string => agents.path('db1', 'work', `${turn}.${name}`);
    const note = (title: string, more = 'refreshonly => true'): string =>
      `exec { '${title}': command => '/bin/sh -c "echo ${title} >> ${own('log')}; test ! -e ${own(`${title}.sick`)}"', ${more} }\n`;
    /** Gives what the run has written down. */
    const apply = async (rest: string, ...args: string[]) => {
      rmSync(own('log'), { force: true });
      const changed = `file { '${own('my.cnf')}': content => 'x' } ~> Futurestore_turn['${turn}']\n`;
      const ended = await agents.apply('db1', changed + rest, { args }).ended;
      return { ...ended, notes: written(own('log')).split('\n').filter(Boolean) };
    };
    return {
      own,
      note,
      apply,
      sicken: (title: string) => writeFileSync(own(`${title}.sick`), ''),
      repair: (title: string) => rmSync(own(`${title}.sick`)),
      isKept: async () => (await client.get(`nodes/db1/turns/${turn}/granted`))?.state === 'resolved',
    };
  };

  const impatiently = async <Result>(runPuppet: () => Promise<Result>): Promise<Result> => {
    const settings = agents.path('db1', 'conf', 'futurestore.yaml');
    const before = written(settings);
    appendFileSync(settings, 'relay_patience: 1s\n');
    return runPuppet().finally(() => writeFileSync(settings, before));
  };

  // Promise: puppet-guarded-restarts
  test('a guarded service waits for its turn also under --tags, and is checked in it', async () => {
    const { own, note, isKept } = scene('forge');
    const site = `class forge {
        file { '${own('conf')}': content => 'x' }
        ~> service { 'app': ensure => running, provider => base, status => '/bin/true', start => '/bin/true',
                            restart => '/bin/sh -c "echo app >> ${own('log')}"' } }
      include forge ${note('healthy')}
      futurestore_turn { 'forge': guards => Service['app'], until => Exec['healthy'] }`;
    await take('db2', 'forge', '--', 'false').ended;
    const waiting = agents.apply('db1', site, { args: ['--tags', 'forge'] });
    await expect.poll(() => turns('forge')).toMatch(/db1 +waits/);
    expect([written(own('conf')), written(own('log'))]).toEqual(['x', '']);
    await take('db2', 'forge', '--', 'true').ended;
    const { code, output } = await waiting.ended;
    expect([code, written(own('log')), await isKept()], output).toEqual([2, 'app\nhealthy\n', false]);
  });

  test('a wrong name in guards stops the run before anything is restarted', async () => {
    const { own, note, apply } = scene('misspelt');
    const { output } = await apply(
      `${note('restart')} file { '${own('plain')}': ensure => file } class empty {} include empty
       futurestore_turn { 'misspelt': guards => Exec['restrat']; 'file': guards => File['${own('plain')}'];
                          'class': guards => Class['empty']; 'text': guards => 'mysql' }`,
    );
    for (const problem of [
      'Exec[restrat] in guards is not in the catalog',
      'plain] in guards cannot be refreshed',
      'Class[Empty] in guards contains no service',
      'mysql in guards is not in the catalog',
    ])
      expect(output).toContain(problem);
    expect(existsSync(own('my.cnf'))).toBe(false);
  });

  test('a run whose relay is gone fails after relay_patience, and the next one delivers the restart', async () => {
    const { note, apply } = scene('gone');
    const rest = `futurestore_turn { 'gone': } ~> ${note('restart')}`;
    await take('db2', 'gone', '--', 'false').ended;
    const ended = impatiently(() => apply(rest));
    await expect.poll(() => turns('gone')).toMatch(/db1 +waits/);
    await agents.stopRelay('db1', 'SIGTERM');
    const { code, notes, output } = await ended;
    agents.startRelay('db1');
    await agents.connected('db1');
    expect([code, notes], output).toEqual([6, []]);
    expect(output).toMatch(/Error: .*Futurestore_turn\[gone\]: cannot reach the Futurestore relay/);
    await take('db2', 'gone', '--', 'true').ended;
    expect((await apply(rest)).notes).toEqual(['restart']);
  });

  test('a run that stops waiting while the servers are away does not hold up the next one', async () => {
    await take('db2', 'left', '--', 'false').ended;
    const waiting = agents.apply('db1', "notify { 'changed': } ~> futurestore_turn { 'left': }");
    await expect.poll(() => turns('left')).toMatch(/db1 +waits/);
    await cluster.kill(1);
    await agents.connected('db1', false);
    process.kill(waiting.pid, 'SIGTERM');
    await waiting.ended;
    cluster.startServer(1);
    await Promise.all(['db1', 'db2'].map((node) => agents.connected(node)));
    await expect.poll(async () => (await client.list('nodes/db1/turns/left/*')).futures).toEqual([]);
  });

  test('a turn that ends while the servers are away is given back when they return', async () => {
    const { own, apply } = scene('away');
    const ended = apply(`futurestore_turn { 'away': }
      ~> exec { '/bin/sh -c "touch ${own('begun')}; until [ -e ${own('end')} ]; do sleep 0.1; done"': refreshonly => true }`);
    await expect.poll(() => existsSync(own('begun'))).toBe(true);
    await cluster.kill(1);
    await agents.connected('db1', false);
    writeFileSync(own('end'), '');
    const { code, output } = await ended;
    cluster.startServer(1);
    await Promise.all(['db1', 'db2'].map((node) => agents.connected(node)));
    await expect
      .poll(async () => (await client.list('nodes/db1/turns/away/*')).futures, { message: output })
      .toEqual([]);
    expect(code, output).toBe(2);
  });

  test('a turn that ends while the relay is away is given back by the next run', async () => {
    const { own, apply, isKept } = scene('alone');
    const rest = `futurestore_turn { 'alone': }
      ~> exec { '/bin/sh -c "touch ${own('begun')}; until [ -e ${own('end')} ]; do sleep 0.1; done"': refreshonly => true }`;
    const ended = impatiently(() => apply(rest));
    await expect.poll(() => existsSync(own('begun'))).toBe(true);
    await agents.stopRelay('db1', 'SIGTERM');
    writeFileSync(own('end'), '');
    const { code, output } = await ended;
    agents.startRelay('db1');
    await agents.connected('db1');
    expect(code, output).toBe(2);
    expect(output).toContain("other nodes wait until this node's next Puppet run");
    const next = await apply(rest);
    expect(await isKept(), next.output).toBe(false);
  });

  test('a turn is kept if its only restart fails, also where that is the resource in until', async () => {
    const { note, apply, sicken, isKept } = scene('itself');
    sicken('restart');
    const { output } = await apply(
      `${note('restart')} futurestore_turn { 'itself': until => Exec['restart'] } ~> Exec['restart']`,
    );
    expect(await isKept(), output).toBe(true);
  });

  test('the check runs also if it requires the turn', async () => {
    const { note, apply } = scene('required');
    const { notes, output } = await apply(
      `${note('restart')} ${note('healthy', "refreshonly => true, require => Futurestore_turn['required']")}
       futurestore_turn { 'required': until => Exec['healthy'] } ~> Exec['restart']`,
    );
    expect(notes, output).toEqual(['restart', 'healthy']);
  });

  test.each([
    ['a defined type', 'define', "healthy { 'a': }", "Healthy['a']"],
    ['a class', 'class', 'include healthy', "Class['healthy']"],
  ])('the check can be %s', async (_, kind, declared, reference) => {
    const { note, apply, sicken, repair, isKept } = scene(kind);
    const rest = `${kind} healthy { ${note('healthy')} } ${declared} ${note('restart')}
      futurestore_turn { '${kind}': until => ${reference} } ~> Exec['restart']`;
    sicken('healthy');
    const sick = await apply(rest);
    expect([sick.notes, await isKept()], sick.output).toEqual([['restart', 'healthy'], true]);
    expect(sick.output).toContain('do not fail in the same way: Exec[healthy] failed');
    repair('healthy');
    const well = await apply(rest);
    expect([well.notes, await isKept()], well.output).toEqual([['healthy'], false]);
  });

  test('a restart that is notified by way of another resource is part of the turn', async () => {
    const { note, apply } = scene('chain');
    const { notes, output } = await apply(
      `${note('after')} ${note('healthy')} ${note('reload')} ${note('restart')}
       futurestore_turn { 'chain': until => Exec['healthy'] } ~> Exec['reload'] ~> Exec['restart']
       Exec['reload'] ~> Exec['healthy'] ~> Exec['after']`,
    );
    expect(notes, output).toEqual(['reload', 'restart', 'healthy', 'after']);
  });

  test('a turn that notifies another turn lasts until the restart is over', async () => {
    const { note, apply, sicken, isKept } = scene('outer');
    sicken('restart');
    const { output } = await apply(
      `${note('restart')} futurestore_turn { 'outer': } ~> futurestore_turn { 'inner': } ~> Exec['restart']`,
    );
    expect(await isKept(), output).toBe(true);
  });

  test('two turns of one restart can each have a check that the restart notifies', async () => {
    const { note, apply } = scene('first');
    const { notes, output } = await apply(
      `${note('restart')} ${note('one')} ${note('two')}
       futurestore_turn { 'first': until => Exec['one'] } ~> futurestore_turn { 'second': until => Exec['two'] }
       ~> Exec['restart'] ~> Exec['one', 'two']`,
    );
    expect(notes.toSorted(), output).toEqual(['one', 'restart', 'two']);
  });

  test('the check can stand in the class that the turn notifies', async () => {
    const { note, apply, isKept } = scene('inside');
    const { notes, output } = await apply(
      `class mysql { ${note('healthy')} ${note('restart')} } include mysql
       futurestore_turn { 'inside': until => Exec['healthy'] } ~> Class['mysql']`,
    );
    expect([notes, await isKept()], output).toEqual([['restart', 'healthy'], false]);
  });

  test('a restart that is due is delivered in a turn, also if the run skips the futurestore_turn', async ({
    skip,
  }) => {
    skip(!isLong, onlyInLongRuns);
    const { note, apply, sicken, repair } = scene('due');
    const rest = `${note('prepare', "before => Exec['restart']")} class mysql { ${note('restart')} } include mysql
      futurestore_turn { 'due': } ~> Class['mysql']`;
    sicken('prepare');
    expect((await apply(rest)).notes).toEqual(['prepare']);
    repair('prepare');
    const { output } = await apply(rest, '--skip_tags', 'futurestore_turn');
    expect(output).toMatch(/acquired the turn.*Exec\[restart\]: Triggered.*released the turn/s);
  });

  test('a restart that has failed in a turn is tried again before the check', async () => {
    const { note, apply, sicken, repair, isKept } = scene('again');
    const rest = `${note('restart')} ${note('healthy')}
      futurestore_turn { 'again': until => Exec['healthy'] } ~> Exec['restart']`;
    sicken('restart');
    expect((await apply(rest)).notes).toEqual(['restart']);
    repair('restart');
    const { notes, output } = await apply(rest);
    expect([notes, await isKept()], output).toEqual([['restart', 'healthy'], false]);
  });

  test('a turn is kept if the restart fails in a class that it notifies', async () => {
    const { note, apply, sicken, isKept } = scene('contained');
    sicken('restart');
    const { output } = await apply(
      `class mysql { ${note('restart')} } include mysql ${note('healthy')}
       futurestore_turn { 'contained': until => Exec['healthy'] } ~> Class['mysql']`,
    );
    expect(await isKept(), output).toBe(true);
  });

  test('a turn does not wait for a resource of the class that its schedule leaves out', async () => {
    const { note, apply, isKept } = scene('scheduled');
    const { notes, output } = await apply(
      `schedule { 'never': period => never }
       class mysql { ${note('restart')} ${note('backup', 'schedule => never')} } include mysql
       futurestore_turn { 'scheduled': } ~> Class['mysql']`,
    );
    expect([notes, await isKept()], output).toEqual([['restart'], false]);
  });

  test('a turn can follow the check of another one whose restart notifies both checks', async () => {
    const { note, apply } = scene('early');
    const { notes, output } = await apply(
      `${note('restart')} ${note('one')} ${note('reload')} ${note('two')}
       futurestore_turn { 'early': until => Exec['one'] } ~> Exec['restart'] ~> Exec['one', 'two']
       Exec['one'] ~> futurestore_turn { 'late': until => Exec['two'] } ~> Exec['reload']`,
    );
    expect(notes, output).toEqual(['restart', 'one', 'reload', 'two']);
  });

  test('two turns of one restart are not taken again once a failed check has passed', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const { note, apply, sicken, repair } = scene('upper');
    const rest = `${note('restart')} ${note('one')} ${note('two')}
      futurestore_turn { 'upper': until => Exec['one'] } ~> futurestore_turn { 'lower': until => Exec['two'] }
      ~> Exec['restart'] ~> Exec['one', 'two']`;
    sicken('two');
    await apply(rest);
    repair('two');
    await apply(rest);
    const { notes, output } = await apply(rest);
    expect(notes, output).toEqual([]);
  });

  test('a restart that has failed is tried again also if another turn can notify it, too', async ({
    skip,
  }) => {
    skip(!isLong, onlyInLongRuns);
    const { note, apply, sicken, repair } = scene('shared');
    const rest = `${note('restart')} ${note('healthy')}
      futurestore_turn { 'shared': until => Exec['healthy'] } ~> Exec['restart']
      futurestore_turn { 'idle': } ~> Exec['restart']`;
    sicken('restart');
    await apply(rest);
    repair('restart');
    const { notes, output } = await apply(rest);
    expect(notes, output).toEqual(['restart', 'healthy']);
  });

  test('a long chain of resources can follow a check and a wait', async () => {
    const { note } = scene('long');
    const { code, output } = await agents.apply(
      'db1',
      `${note('healthy')} futurestore_turn { 'long': until => Exec['healthy'] }
       futurestore_wait { 'nodes/db1/out/never': timeout => 2 }
       700.each |$at| { schedule { "\${$at + 1}": require => Schedule["\${at}"] } }
       schedule { '0': require => [Exec['healthy'], Futurestore_wait['nodes/db1/out/never']] }
       futurestore_value { 'nodes/db1/out/last': value => 'x', require => Schedule['700'] }`,
      // With an eighth of Ruby's stack, this chain is as deep as one of 5,600.
      { env: { RUBY_THREAD_VM_STACK_SIZE: String(128 * 1024) } },
    ).ended;
    expect(code, output.slice(0, 2000)).toBe(4);
    expect(output).toContain('no value for nodes/db1/out/never');
  });

  test('a check that begins before its turn fails that turn, and the restart waits for the repair', async ({
    skip,
  }) => {
    skip(!isLong, onlyInLongRuns);
    const { note, apply, isKept } = scene('around');
    const until = (check: string): string => `${note('other', '')}
      class mysql { ${note('healthy')} futurestore_turn { 'around': until => ${check} } ~> ${note('restart')} }
      include mysql`;
    const wrong = await apply(until("Class['mysql']"));
    expect([wrong.notes, await isKept()], wrong.output).toEqual([['other'], false]);
    expect(wrong.output).toContain('Class[Mysql] in until starts before this turn');
    const { notes, output } = await apply(until("Exec['healthy']"));
    expect(notes, output).toEqual(['other', 'restart', 'healthy']);
  });

  /** A run as the relay starts it for an order, whose catalog is only a part of the node's own. */
  const ordered = (part: string) => agents.apply('db1', part, { env: { FUTURESTORE_RUN: 'order' } }).ended;

  test('an ordered class that lacks the turn leaves a restart due', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const { note, apply, sicken, repair } = scene('lacking');
    const rest = `${note('prepare', "before => Exec['restart']")} ${note('restart')}
      futurestore_turn { 'lacking': } ~> Exec['restart']`;
    sicken('prepare');
    await apply(rest);
    repair('prepare');
    expect((await ordered(note('restart'))).output).not.toContain('Triggered');
    const { output } = await apply(rest);
    expect(output).toMatch(/acquired the turn.*Exec\[restart\]: Triggered/s);
  });

  test('a restart that has failed stays due in a run that does not learn of the kept turn', async ({
    skip,
  }) => {
    skip(!isLong, onlyInLongRuns);
    const { note, apply, sicken, repair } = scene('unknown');
    const rest = `${note('restart')} ${note('healthy')}
      futurestore_turn { 'unknown': until => Exec['healthy'] } ~> Exec['restart']`;
    sicken('restart');
    await apply(rest);
    repair('restart');
    await agents.stopRelay('db1', 'SIGTERM');
    await apply(rest);
    agents.startRelay('db1');
    await agents.connected('db1');
    const { notes, output } = await apply(rest);
    expect(notes, output).toEqual(['restart', 'healthy']);
  });

  test('an ordered class that lacks the failed restart does not give the turn back', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const { note, apply, sicken, repair, isKept } = scene('part');
    const turn = "futurestore_turn { 'part': }";
    const rest = `${note('restart')} ${turn} ~> Exec['restart']`;
    sicken('restart');
    await apply(rest);
    const idle = await ordered(turn);
    expect([idle.code, await isKept()], idle.output).toEqual([0, true]);
    const notified = await ordered(`notify { 'changed': } ~> ${turn}`);
    expect(notified.output).toContain('this turn has a pending restart of Exec[restart]');
    repair('restart');
    const { notes, output } = await apply(rest);
    expect([notes, await isKept()], output).toEqual([['restart'], false]);
  });

  test.each([
    ['schedule', 'schedule => never'],
    ['noop', 'noop => true'],
  ])('a run takes no turn for a restart that its %s leaves out', async (turn, parameter) => {
    const { note, apply } = scene(turn);
    const rest = `schedule { 'never': period => never } ${note('restart', `refreshonly => true, ${parameter}`)}
      futurestore_turn { '${turn}': } ~> Exec['restart']`;
    await apply(rest);
    expect((await apply(rest)).output).not.toContain('acquired the turn');
    const { output } = await apply(rest.replace(parameter, ''));
    expect(output).toMatch(/acquired the turn.*Exec\[restart\]: Triggered/s);
  });

  test('a check that comes before the restart fails its turn, and not the whole run', async () => {
    const { note, apply } = scene('before');
    const { notes, output } = await apply(
      `${note('other', '')} ${note('healthy', "refreshonly => true, before => Exec['restart']")} ${note('restart')}
       futurestore_turn { 'before': until => Exec['healthy'] } ~> Exec['restart']`,
    );
    expect(notes, output).toEqual(['other']);
    expect(output).toContain('Exec[healthy] in until starts before Exec[restart]');
  });

  test.each([
    ['wrapped', ''],
    ['checked', "until => Exec['healthy']"],
  ])('a turn guards what the defined type around it notifies (%s)', async (turn, until) => {
    const { note, apply } = scene(turn);
    const { output } = await apply(
      `define inner { futurestore_turn { $title: ${until} } } define outer { inner { $title: } }
       ${note('healthy')} outer { '${turn}': } ~> ${note('restart')}`,
    );
    expect(output).toMatch(/acquired the turn.*Exec\[restart\]: Triggered.*released the turn/s);
  });

  test('an ordered class that lacks the restart leaves its turn due', async ({ skip }) => {
    skip(!isLong, onlyInLongRuns);
    const { note, apply } = scene('postponed');
    const turn = "futurestore_turn { 'postponed': }";
    const rest = `${note('restart')} ${turn} ~> Exec['restart']`;
    await apply(rest, '--skip_tags', 'futurestore_turn');
    await ordered(turn);
    const { notes, output } = await apply(rest);
    expect(notes, output).toEqual(['restart']);
  });

  test('a turn is kept if the run leaves out the check inside the class in until', async () => {
    const { note, apply, isKept } = scene('skipped');
    const rest = `class healthy { ${note('healthy', 'refreshonly => true, tag => slow')} } include healthy
      futurestore_turn { 'skipped': until => Class['healthy'] } ~> ${note('restart')}`;
    const unchecked = await apply(rest, '--skip_tags', 'slow');
    expect(await isKept(), unchecked.output).toBe(true);
    const { notes, output } = await apply(rest);
    expect([notes, await isKept()], output).toEqual([['healthy'], false]);
  });
});
