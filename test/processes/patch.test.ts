/** The plan patch on machines with systemd and apt, which really restart. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ownFiles } from '../../src/cli/daemons/relay-update/own-package.ts';
import { Machines, missingForMachines, type Machine } from '../support/machines.ts';
import { ProcessCluster, run, type CommandResult } from '../support/process-cluster.ts';

const missing = missingForMachines() ?? (existsSync('/usr/bin/apt-get') ? undefined : 'apt-get');
if (missing !== undefined) console.warn(`SKIPPED: no machine is patched, because this one lacks ${missing}`);

const names = ['db1', 'db2'];
const patienceMs = 600_000;

describe.skipIf(missing !== undefined)('the plan patch', { timeout: patienceMs }, () => {
  let cluster: ProcessCluster;
  let machines: Machines;
  const all = new Map<string, Machine>();
  const on = (name: string): Machine => {
    const machine = all.get(name);
    if (machine === undefined) throw new Error(`there is no machine ${name}`);
    return machine;
  };
  const versionOn = (name: string): Promise<string> => on(name).ask("dpkg-query -W -f '${Version}' demo");

  /** A package after which a machine must restart. */
  const packageOf = (version: string): Buffer => {
    const directory = cluster.path('packages', version);
    mkdirSync(join(directory, 'DEBIAN'), { recursive: true });
    const control = `Package: demo\nVersion: ${version}\nArchitecture: all\nMaintainer: test\nDescription: test\n`;
    writeFileSync(join(directory, 'DEBIAN', 'control'), control);
    const postinst = '#!/bin/sh\ntouch /run/reboot-required\necho demo >>/run/reboot-required.pkgs\n';
    writeFileSync(join(directory, 'DEBIAN', 'postinst'), postinst, { mode: 0o755 });
    execFileSync('dpkg-deb', ['--build', '--root-owner-group', directory, `${directory}.deb`]);
    return readFileSync(`${directory}.deb`);
  };
  /** Puts it into the only source of packages that the machines have. */
  const publish = (version: string): void => {
    const content = packageOf(version);
    const sum = createHash('sha256').update(content).digest('hex');
    const control = readFileSync(cluster.path('packages', version, 'DEBIAN', 'control'), 'utf8');
    const index = `${control}Filename: ./demo.deb\nSize: ${content.length}\nSHA256: ${sum}\n`;
    for (const machine of all.values()) {
      machine.write('/srv/packages/demo.deb', content);
      machine.write('/srv/packages/Packages', index);
    }
  };

  const setUp = async (name: string, program: ReadonlyMap<string, Uint8Array>): Promise<void> => {
    const machine = await machines.add(name);
    all.set(name, machine);
    for (const id of cluster.ids) await machines.forward(name, cluster.port + id - 1, cluster.port + id - 1);
    for (const [file, content] of program) machine.write(join('/opt/futurestore', file), content);
    machine.write(
      '/usr/local/bin/futurestore',
      `#!/bin/sh\nexec ${process.execPath} /opt/futurestore/dist/cli/futurestore.js "$@"\n`,
    );
    await run(['cert', name, '--dir', cluster.path()]);
    for (const part of ['agents', 'ca'])
      cpSync(cluster.path(part), machine.path(`/etc/futurestore/${part}`), { recursive: true });
    const profile = `/etc/futurestore/agents/${name}.yaml`;
    const take =
      'orders: { take: [task, command, reboot], tasks: [futurestore::patch], commands: [/bin/healthy] }\n';
    machine.write(profile, readFileSync(machine.path(profile), 'utf8') + take);
    machine.write('/bin/healthy', '#!/bin/sh\nsystemctl is-active futurestore-relay\n');
    await machine.ask('chmod 755 /usr/local/bin/futurestore /bin/healthy');
    const unit = readFileSync(resolve('systemd', 'futurestore-relay-with-orders.service'), 'utf8');
    const units = '/etc/systemd/system';
    machine.write(`${units}/futurestore-relay.service`, unit.replace('/etc/futurestore/relay.yaml', profile));
    mkdirSync(machine.path(`${units}/basic.target.wants`), { recursive: true });
    symlinkSync(
      '../futurestore-relay.service',
      machine.path(`${units}/basic.target.wants/futurestore-relay.service`),
    );
    await machine.ask('rm -rf /etc/apt/sources.list.d/*');
    machine.write('/etc/apt/sources.list', 'deb [trusted=yes] file:/srv/packages ./\n');
    machine.write('/root/demo.deb', packageOf('1.0'));
    await machine.ask('dpkg --install /root/demo.deb && rm /run/reboot-required*');
    await machine.ask('systemctl daemon-reload && systemctl start futurestore-relay');
  };

  beforeAll(async () => {
    [cluster, machines] = await Promise.all([ProcessCluster.start(), Machines.start(names)]);
    const program = ownFiles(resolve('.'));
    for (const name of names) await setUp(name, program);
    const client = await cluster.connect();
    await client.await(names.map((name) => `nodes/${name}/relay`));
  }, patienceMs);
  afterAll(async () => {
    await machines?.close();
    await cluster?.close();
  });

  const patch = (...words: readonly string[]): Promise<CommandResult> =>
    run([
      'plan',
      'run',
      'patch',
      'nodes=db*',
      'check=/bin/healthy',
      ...words,
      '--profile',
      cluster.path('admin.yaml'),
    ]);

  const turns = async (): Promise<string> =>
    (await run(['turns', '--profile', cluster.path('admin.yaml')])).stdout;

  test('only says with noop what it would update', async () => {
    publish('2.0');
    const { code, stdout } = await patch('--noop');
    expect(code, stdout).toBe(0);
    expect(stdout).toContain('update: db1, db2: would update demo 1.0 -> 2.0');
    expect(stdout).not.toContain('restarts');
    expect(await versionOn('db1')).toBe('1.0');
  });

  test('restarts one machine after the other, though the leader dies while the first one is away', async () => {
    const ended = patch('turn=db');
    await on('db1').down();
    expect(await turns()).toMatch(/^db +db1 +has its turn .* patch, step update$/m);
    await cluster.kill(await cluster.someLeader());
    expect(await versionOn('db2')).toBe('1.0');
    all.set('db1', await machines.bootAgain('db1'));
    await on('db2').down();
    expect(await on('db1').ask('systemctl is-active futurestore-relay')).toBe('active');
    all.set('db2', await machines.bootAgain('db2'));
    const { code, stdout, stderr } = await ended;
    expect([code, stderr], stdout).toEqual([0, '']);
    expect(stdout).toMatch(/^update: db1: rebooted, and back online after \d+s$/m);
    expect(stdout).toMatch(/^update +changed +2 of 2$/m);
    expect(stdout).toMatch(/^update: db1, db2: demo 1.0 -> 2.0$/m);
    expect(await turns()).not.toContain('db1');
  });

  test('names the services that still use a replaced library, and restarts them or the machine', async () => {
    const db2 = on('db2');
    const task = '/opt/futurestore/puppet/tasks/patch.sh';
    const old = async (what: string): Promise<string> =>
      (JSON.parse(await db2.ask(`PT_packages=[] PT_old_libraries=${what} sh ${task}`)) as { _output: string })
        ._output;
    // As dpkg does it. Nothing else on the machine has this library loaded.
    const library = await db2.ask('readlink -f /usr/lib/*/libapt-pkg.so.?.?');
    const replace = `cp ${library} ${library}.dpkg-new && mv ${library}.dpkg-new ${library}`;
    const start = (name: string, type: string): string =>
      `systemd-run --no-block --unit ${name} -p Type=${type} -E LD_PRELOAD=${library} sleep infinity &&
      until grep -qs libapt /proc/$(systemctl show -P MainPID ${name})/maps; do sleep 0.1; done`;
    await db2.ask([replace, start('shop', 'exec'), start('backup', 'oneshot'), replace].join(' && '));
    const named = 'services that still use old libraries:';
    expect(await old('report')).toBe(`nothing to update\n${named} backup.service, shop.service\n`);
    const { code, stdout } = await run([
      'plan',
      'run',
      'patch',
      'nodes=db2',
      'old_libraries=restart',
      '--profile',
      cluster.path('admin.yaml'),
    ]);
    expect(code, stdout).toBe(0);
    expect(stdout).toMatch(new RegExp(`restarted shop.service\\s+${named} backup.service$`, 'm'));
    expect(await old('reboot')).toContain('marked the machine for a reboot');
    await db2.ask('rm /run/reboot-required /run/reboot-required.pkgs && systemctl stop backup shop');
  });

  test('without a check, a unit that a reboot breaks fails the order, and keeps a turn', async () => {
    const comeBack = async (): Promise<void> => {
      await on('db2').down();
      all.set('db2', await machines.bootAgain('db2'));
    };
    const failOnceBooted = (name: string): Promise<string> => {
      const unit = '[Service]\nType=oneshot\nExecStart=/bin/false\n[Install]\nWantedBy=basic.target\n';
      on('db2').write(`/etc/systemd/system/${name}.service`, unit);
      return on('db2').ask(`systemctl enable ${name}`);
    };
    await failOnceBooted('old');
    await failOnceBooted('shop');
    await on('db2').ask('! systemctl start old');
    const ended = run(['reboot', 'db2', '--profile', cluster.path('admin.yaml')]);
    await comeBack();
    const { code, stdout } = await ended;
    expect([code, stdout]).toEqual([3, expect.stringContaining('since the reboot: shop.service.')]);

    const inTurn =
      'env FUTURESTORE_SOCKET=/run/futurestore-relay/relay.sock /usr/local/bin/futurestore turn shop --';
    // A machine cannot go down while a process that has entered it from outside is running.
    await on('db2').ask(`systemd-run --no-block ${inTurn} systemctl reboot`);
    await comeBack();
    await expect.poll(turns).toContain('since the reboot: shop.service.');
    await on('db2').ask('systemctl disable old shop && systemctl reset-failed');
    await on('db2').ask(`${inTurn} true`);
    expect(await turns()).not.toContain('db2');
  });

  test('leaves the others alone if a machine stays away', async () => {
    publish('3.0');
    const { code, stdout } = await patch('reboot={"if_required": true, "back_within": "15s"}');
    expect(code).toBe(3);
    expect(stdout).toContain('update: db1: timed out: the relay did not reconnect within 15s');
    expect(await versionOn('db2')).toBe('2.0');
  });
});
