/**
 * Turns in which the command or Puppet reboots the machine. Nothing is rebooted: the programs that would are scripts, always named by their
 * full paths, and a boot is a restart of the relay with another boot id.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import process from 'node:process';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { readNodeTurn, type Client } from '../../src/client/index.ts';
import { holderOf } from '../../src/protocol/waiting/index.ts';
import { ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents, puppetVersion } from '../support/puppet-agents.ts';

let cluster: ProcessCluster;
let agents: PuppetAgents;
let client: Client;
/** Each test has its own. */
let turn: string;

const bootIdPath = '/proc/sys/kernel/random/boot_id';
const own = (name: string): string => cluster.path(`${turn}.${name}`);
const log = (): string => (existsSync(own('log')) ? readFileSync(own('log'), 'utf8') : '');

/** Makes Node.js and Ruby read the boot id from a file of the test. */
const fakeBootId = (): void => {
  const [real, fake] = [bootIdPath, cluster.path('boot-id')].map((path) => JSON.stringify(path));
  writeFileSync(cluster.path('boot-id'), randomUUID());
  writeFileSync(
    cluster.path('boot.cjs'),
    `const fs = require('node:fs'), { readFileSync } = fs;
    fs.readFileSync = (path, ...rest) => readFileSync(path === ${real} ? ${fake} : path, ...rest);
    require('node:module').syncBuiltinESMExports();`,
  );
  writeFileSync(
    cluster.path('boot.rb'),
    `File.singleton_class.prepend(Module.new do
      def read(path, *rest, **options); super(path == ${real} ? ${fake} : path, *rest, **options); end
    end)`,
  );
};

beforeAll(async () => {
  cluster = await ProcessCluster.create({ servers: 1 });
  cluster.startServer(1);
  await cluster.ready();
  fakeBootId();
  agents = new PuppetAgents(cluster, () => ({ NODE_OPTIONS: `--require ${cluster.path('boot.cjs')}` }));
  await agents.add('db1', 'relay_patience: 1s\n');
  await agents.add('db2');
  client = await cluster.connect();
});

afterAll(async () => {
  await client?.close();
  await agents?.close();
  await cluster?.close();
});

beforeEach(() => {
  turn = randomUUID();
  rmSync(agents.path('db1', 'var', 'state', 'futurestore_restarts.json'), { force: true });
});

const boot = async (): Promise<void> => {
  await agents.stopRelay('db1');
  writeFileSync(cluster.path('boot-id'), randomUUID());
  agents.startRelay('db1');
  await agents.connected('db1');
};

const state = async (): Promise<string> => {
  const view = await readNodeTurn(client, { node: 'db1', turn });
  if (view.granted?.state !== 'resolved') return 'free';
  if (view.atWork?.state !== 'pending') return 'kept';
  return holderOf(view)?.processes?.untilReboot === true ? 'held until the boot' : 'in use';
};

const becomes = (expected: string): Promise<void> => expect.poll(state).toBe(expected);

/** A stand-in that logs its call, and then runs `script`. Returns its path. */
const standIn = (name: string, script = ''): string => {
  writeFileSync(cluster.path(name), `#!/bin/sh\necho ${name} >> ${own('log')}\n${script}\n`, { mode: 0o755 });
  return cluster.path(name);
};

const takeOn = (node: string, ...line: readonly string[]) =>
  run(['turn', turn, ...line], { env: { FUTURESTORE_SOCKET: agents.socket(node) } });
const take = (...line: readonly string[]) => takeOn('db1', ...line);
const failure = async (): Promise<string | undefined> =>
  (await readNodeTurn(client, { node: 'db1', turn })).atWork?.rejection?.message;

describe('futurestore turn', () => {
  test('holds the turn until the boot, also for a reboot in a shell line', async () => {
    const { code } = await take('--', 'sh', '-c', `true && ${standIn('shutdown')} -r +1`);
    expect([code, await state()]).toEqual([0, 'held until the boot']);
    const { stdout } = await run(['turns', turn, '--profile', cluster.path('admin.yaml')]);
    expect(stdout).toContain('sh (until it has rebooted)');
    await boot();
    await becomes('free');
  });

  test.each([
    ['systemctl', 'kill -TERM $$'],
    ['the command', 'kill -KILL $PPID'],
    ['both, gently', 'kill -TERM $PPID; exec sleep 60'],
  ])('the boot releases the turn if the shutdown has killed %s', async (_, script) => {
    await take('--', standIn('systemctl', script), 'reboot');
    await becomes('kept');
    await boot();
    await becomes('free');
  });

  test('the boot releases the turn if the shutdown has killed the relay first', async () => {
    const waits = standIn('reboot', `until [ -e ${own('down')} ]; do sleep 0.1; done; kill -KILL $PPID`);
    const rebooting = take('--', waits);
    await expect.poll(log).toBe('reboot\n');
    await agents.stopRelay('db1');
    writeFileSync(own('down'), '');
    await rebooting;
    expect(await state()).toBe('in use');
    await boot();
    await becomes('free');
  });

  test.each([
    ['has a check', ['--until', 'true'], 'kill -TERM $$'],
    ['has failed', [], 'exit 1'],
    ['was cancelled with Ctrl-C', [], 'kill -INT $PPID; exec sleep 60'],
  ])('the node still keeps its turn after the boot if the reboot %s', async (_, options, script) => {
    await take(...options, '--', standIn('reboot', script));
    await boot();
    expect((await take('--if-kept', '--', 'true')).stderr).toContain('from before');
    expect(await state()).toBe('free');
  });
});

describe.skipIf(!puppetVersion)(`futurestore_turn in Puppet ${puppetVersion}`, () => {
  /** The first run changes `File['kernel']`. */
  const apply = async (manifest: string, ...args: string[]): Promise<string> => {
    const kernel = `file { 'kernel': path => '${own('kernel')}', content => 'new' }\n`;
    const env = { RUBYOPT: `${process.env['RUBYOPT']} -r${cluster.path('boot.rb')}` };
    return (await agents.apply('db1', kernel + manifest, { args, env }).ended).output;
  };
  const reboot = (more = ''): string =>
    `reboot { 'after': log => '${own('log')}', subscribe => File['kernel'], ${more} }\n`;
  const exec = (
    title: string,
    command: string,
    more = "refreshonly => true, subscribe => File['kernel']",
  ): string => `exec { '${title}': command => '${command}', ${more} }\n`;
  const guard = (guards: string, more = ''): string =>
    `futurestore_turn { '${turn}': guards => ${guards}, ${more} }\n`;

  test.each([
    ['a reboot resource', () => reboot() + guard("Reboot['after']")],
    [
      'a reboot in a class',
      () => `class boots { ${reboot('apply => finished')} } include boots ${guard("Class['boots']")}`,
    ],
    ['an exec', () => exec('boot', `${standIn('shutdown')} -r +1`) + guard("Exec['boot']")],
    [
      'an exec that needs no refresh',
      () => exec('boot', standIn('reboot'), `creates => '${own('log')}'`) + guard("Exec['boot']"),
    ],
    ['a declared reboot', () => exec('boot', standIn('at')) + guard("Exec['boot']", 'reboot => true')],
    [
      'a declared reboot among other execs in a class',
      () =>
        `class boots { ${exec('drain', '/bin/true')} ${exec('boot', standIn('at'), `creates => '${own('log')}'`)} }
        include boots ${guard("[Class['boots'], Exec['drain']]", "reboot => Exec['boot']")}`,
    ],
  ])('the turn of %s lasts until the boot', async (_, manifest) => {
    const output = await apply(manifest());
    expect([log(), await state()], output).toEqual([expect.stringMatching(/^\w+\n$/), 'held until the boot']);
    await boot();
    await becomes('free');
  });

  test('a guarded reboot that does not happen keeps no turn', async () => {
    const refreshed = "refreshonly => true, subscribe => File['kernel']";
    const output = await apply(
      `${reboot("when => 'pending'")}
      reboot { 'dry': log => '${own('log')}', noop => true, subscribe => File['kernel'] }
      reboot { 'not notified': log => '${own('log')}' }
      ${exec('not needed', standIn('reboot'), `${refreshed}, unless => '/bin/true'`)}
      ${exec('skipped', `/bin/true || ${standIn('reboot')}`, refreshed)}
      ${exec('declared', standIn('at'), "onlyif => '/bin/false'")}
      ${exec('declines', '/bin/false', `${refreshed}, returns => [0, 1]`)}
      ${guard("[Reboot['after', 'dry', 'not notified'], Exec['not needed', 'skipped']]", "reboot => Exec['declared', 'declines']")}`,
    );
    expect(output).toContain('released the turn');
    expect([log(), await state()], output).toEqual(['', 'free']);
  });

  test.each([
    ['true', 'this turn has Exec[drain], Exec[boot]: specify the one that reboots'],
    ["Exec['boto']", 'Exec[boto] in reboot is not an exec in the catalog'],
  ])('reboot => %s is refused if it does not tell which exec reboots', async (value, refusal) => {
    const execs = exec('drain', standIn('drain')) + exec('boot', standIn('at'), '');
    const output = await apply(execs + guard("Exec['drain', 'boot']", `reboot => ${value}`));
    expect(output).toContain(refusal);
    expect([log(), await state()], output).toEqual(['', 'free']);
  });

  // Promise: puppet-guarded-restarts
  test('an exec in guards waits for the turn without a refresh, while the run does other work', async () => {
    await takeOn('db2', '--', 'false');
    const script = exec('script', standIn('drain-and-boot'), '');
    const outdated = exec('outdated', standIn('outdated'), `creates => '${own('done')}'`);
    // Only this unrelated work lets the other node release the turn.
    const other = `class other { ${exec('other', standIn('other', `touch ${own('done')}`), '')} } include other\n`;
    const applied = apply(script + outdated + other + guard("Exec['script', 'outdated']"));
    await expect.poll(log).toBe('other\n');
    await expect.poll(async () => (await readNodeTurn(client, { node: 'db1', turn })).granted).toBeDefined();
    expect(log()).toBe('other\n');
    await takeOn('db2', '--', 'true');
    const output = await applied;
    expect([log(), await state()], output).toEqual(['other\ndrain-and-boot\n', 'free']);
  });

  test("a guarded exec's condition runs once, so it may consume what it tests", async () => {
    writeFileSync(own('flag'), '');
    const script = exec('script', standIn('script'), `onlyif => '/bin/rm ${own('flag')}'`);
    const output = await apply(script + guard("Exec['script']"));
    expect([log(), await state()], output).toEqual(['script\n', 'free']);
  });

  // Promise: puppet-guarded-restarts
  test('an exec in guards does not run without the turn, and asks only if it must run', async () => {
    await takeOn('db2', '--', 'false');
    const output = await apply(
      `${exec('late', standIn('late'), "onlyif => '/bin/true'")}
      ${exec('idle', standIn('idle'), "onlyif => '/bin/false'")}
      ${exec('dry', standIn('dry'), 'noop => true')}
      ${guard("Exec['late', 'idle', 'dry']", "timeout => '1s'")}`,
    );
    expect(output).toMatch(/Exec\[late\].*could not acquire turn/);
    expect(output).not.toMatch(/^Error.*Exec\[(idle|dry)\]/m);
    expect([log(), await state()], output).toEqual(['', 'free']);
  });

  test('an exec that has failed without a refresh keeps the turn, and the next run executes it once', async () => {
    const script = standIn('script', `test -e ${own('repaired')}`);
    const manifest = exec('script', script, '') + guard("Exec['script']");
    await apply(manifest);
    expect([log(), await state()]).toEqual(['script\n', 'kept']);
    writeFileSync(own('repaired'), '');
    const output = await apply(manifest);
    expect([log(), await state()], output).toEqual(['script\nscript\n', 'free']);
  });

  test.each([
    ['an operator', () => ''],
    ['another exec of the turn', () => exec('boot', standIn('shutdown') + ' -r +1')],
  ])('a boot by %s does not erase an upgrade that has failed before its reboot', async (_, other) => {
    const upgrade = standIn('upgrade', `test -e ${own('repaired')}`);
    const refreshed = "provider => shell, refreshonly => true, subscribe => File['kernel']";
    const manifest =
      exec('upgrade', `${upgrade} && ${standIn('reboot')}`, refreshed) +
      other() +
      guard(other() === '' ? "Exec['upgrade']" : "Exec['upgrade', 'boot']");
    await apply(manifest);
    await boot();
    await expect.poll(failure).toContain('Exec[upgrade] failed');
    rmSync(own('log'));
    writeFileSync(own('repaired'), '');
    const output = await apply(manifest);
    expect([log(), await state()], output).toEqual(['upgrade\nreboot\n', 'held until the boot']);
  });

  test.each([
    [
      'nothing has notified',
      () =>
        `reboot { 'after': log => '${own('log')}' }
        ${exec('boot', standIn('reboot'), 'refreshonly => true')} ${exec('later', standIn('at'), 'refreshonly => true')}
        class upgrade { ${exec('upgrade', standIn('upgrade'), 'refreshonly => true')} } include upgrade
        Class['upgrade'] ~> Reboot['after']
        ${guard("[Reboot['after'], Exec['boot', 'upgrade']]", "reboot => Exec['later']")}`,
    ],
    [
      'is not needed',
      () =>
        exec('boot', standIn('reboot'), "onlyif => '/bin/false', subscribe => File['kernel']") +
        guard("Exec['boot']"),
    ],
  ])('a turn that a script has kept stays kept if it guards only a reboot that %s', async (_, manifest) => {
    await take('--', 'false');
    const output = await apply(manifest());
    expect([log(), await state()], output).toEqual(['', 'kept']);
    expect(await failure()).toMatch(/^false /);
    expect(output).toMatch(/^Warning.*still keeps its turn.*--release db1/m);
  });

  test('the check runs after the boot, and the reboot is not repeated', async () => {
    const check = exec('healthy', standIn('healthy'), 'refreshonly => true');
    const manifest = reboot() + check + guard("Reboot['after']", "until => Exec['healthy']");
    await apply(manifest);
    expect([log(), await state()]).toEqual(['reboot\n', 'held until the boot']);
    await boot();
    await becomes('kept');
    const output = await apply(manifest);
    expect([log(), await state()], output).toEqual(['reboot\nhealthy\n', 'free']);
  });

  test('a failure in the turn outlasts the boot, also if the run is killed, and causes no further reboot', async () => {
    const manifest = `${reboot('apply => finished')} ${exec('restart', '/bin/false')}
      ${guard("[Reboot['after'], Exec['restart']]")}`;
    // In the restart's class, or as its dependent, it would be skipped.
    const shutdown = exec('shutdown', 'kill -KILL $PPID', "provider => shell, require => Reboot['after']");
    const killed = await apply(`${manifest} class shutdown { ${shutdown} } include shutdown`);
    expect(killed).toContain('Exec[restart]: Failed to call refresh');
    expect(killed).not.toContain('Applied catalog');
    await boot();
    await expect.poll(failure).toContain('Exec[restart] failed');
    const output = await apply(manifest);
    expect([log(), await state()], output).toEqual(['', 'kept']);
  });

  test.each([
    ['systemctl', 'kill -TERM $$'],
    ['Puppet', `kill -KILL $(cat PID)`],
  ])(
    'if the shutdown kills %s, the boot releases the turn, and the next run does not reboot',
    async (_, script) => {
      const systemctl = standIn('systemctl', script.replace('PID', own('pid')));
      const manifest = `file { '${own('pid')}': content => inline_template('<%= Process.pid %>') }
      -> ${exec('boot', `${systemctl} reboot`)} ${guard("Exec['boot']")}`;
      await apply(manifest);
      await becomes('kept');
      await boot();
      await becomes('free');
      const output = await apply(manifest);
      expect([log(), await state()], output).toEqual(['systemctl\n', 'free']);
    },
  );

  test('a run that is killed before it can reboot leaves the reboot to the next one', async () => {
    const check = exec('healthy', '/bin/true', 'refreshonly => true');
    const manifest =
      reboot('apply => finished') + check + guard("Reboot['after']", "until => Exec['healthy']");
    await apply(
      manifest + exec('crash', 'kill -KILL $PPID', "provider => shell, require => Exec['healthy']"),
    );
    await becomes('kept');
    const output = await apply(manifest);
    expect([log(), await state()], output).toEqual(['reboot\n', 'held until the boot']);
  });
});
