/**
 * An operator follows the guides on minimal Debian hosts that have Puppet, and that boot and reboot. The commands come from the guides,
 * and run on the host `ws` or where the guide says. Each test continues from the one before.
 */
import { readFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import process from 'node:process';
import { afterAll, beforeAll, describe, expect, test, type TestContext } from 'vitest';
import { builtVersion, packageParts } from '../../scripts/packaging/contents.ts';
import { debOf } from '../../scripts/packaging/deb.ts';
import { nodeBinary, type NodeBinary } from '../../scripts/packaging/node-binary.ts';
import { Hosts, missingForHosts, type Host } from '../support/hosts/hosts.ts';
import { buildOf, previousRelease } from '../support/other-build.ts';
import { sleep } from '../support/process-cluster.ts';

const missing = process.arch === 'x64' ? missingForHosts() : 'amd64, whose package the guides name';
if (missing !== undefined) console.warn(`SKIPPED: booting hosts needs ${missing}`);

const version = builtVersion(resolve('.'));
const deb = `futurestore_${version}_amd64.deb`;
let node: Promise<NodeBinary>;
let hosts: Hosts;
let ws: Host;
let web1: Host;
let servers: readonly Host[];

const guide = (page: string): string => readFileSync(`docs/guides/${page}.md`, 'utf8');

/** The block of code that contains this text. */
const printed = (page: string, text: string): string => {
  const found = guide(page)
    .split('```')
    .filter((block, index) => index % 2 === 1 && block.includes(text));
  expect(found, `${page}.md has one script with ${text}`).toHaveLength(1);
  return found[0] ?? '';
};

/** A command in the page's prose. */
const mentioned = (page: string, command: string): string => {
  expect(guide(page)).toContain(`\`${command}\``);
  return command;
};

const session = `set -eo pipefail; version=${version}; export FUTURESTORE_PROFILE=/root/cluster/admin.yaml\n`;

/** Runs a script on the workstation. A command that fails, even in a loop, fails the test. */
const follow = (script: string): Promise<string> => ws.ask(session + script);
const attempt = (script: string): ReturnType<Host['run']> => ws.run(session + script);

const patienceMs = 180_000;
const eventually = <Value>(read: () => Promise<Value>) =>
  expect.poll(read, { interval: 1000, timeout: patienceMs });

const outputOf = async (host: Host, script: string): Promise<string> => (await host.run(script)).output;

const booted = async (host: Host, boot: number): Promise<void> => {
  await host.reachable(boot);
  expect(await outputOf(host, 'systemctl is-system-running --wait || systemctl --failed')).toBe('running');
};

/**
 * From the next boot on, the host waits for its clock until `setClock`. This unit is ordered like systemd-time-wait-sync.service, which does
 * not run in a container.
 */
const slowDownClock = (host: Host): Promise<string> =>
  host.ask(
    'cat > /etc/systemd/system/slow-clock.service && systemctl enable slow-clock',
    `[Unit]
DefaultDependencies=no
Before=time-sync.target shutdown.target
Wants=time-sync.target
Conflicts=shutdown.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'until [ -e /run/clock-is-set ]; do sleep 0.5; done'
[Install]
WantedBy=sysinit.target
`,
  );

const setClock = (host: Host): Promise<string> => host.ask('touch /run/clock-is-set');

/** Returns when the relay has been back for long enough that whatever waits only for the relay would have continued. */
const bootsUntilClockWait = async (host: Host, boot: number): Promise<void> => {
  await host.reachable(boot);
  await eventually(() => outputOf(host, 'journalctl --boot --unit futurestore-relay')).toContain(
    '"msg":"connected',
  );
  await sleep(8_000);
  expect(await outputOf(host, 'systemctl is-system-running')).toBe('starting');
};

/** Checks that a client loses no write during `work`, and waits at most 5 s for each. */
const whileWriting = async (prefix: string, work: () => Promise<void>): Promise<void> => {
  const home = '/usr/lib/futurestore';
  const writer = ws.run(`${home}/node writer.mjs ${home}/dist/client/index.js ${prefix}`);
  try {
    await follow(`futurestore await --timeout 3m ${prefix}/started`);
    await work();
  } finally {
    await ws.ask('touch stop-writing');
  }
  const { code, output } = await writer;
  expect(code, output).toBe(0);
  console.info(`${prefix}: ${output}`);
  const { written, slowestMs, lost } = JSON.parse(output) as Record<string, unknown>;
  expect(lost).toEqual([]);
  expect(written).toBeGreaterThan(10);
  expect(slowestMs).toBeLessThanOrEqual(5_000);
};

describe.skipIf(missing !== undefined)('on hosts that boot', { timeout: 900_000 }, () => {
  beforeAll(async () => {
    // With the real Node.js, whose libraries the hosts lack.
    node = nodeBinary('x64');
    const built = node.then((binary) => debOf(packageParts(resolve('.'), binary), 'amd64', 0));
    built.catch(() => undefined);
    hosts = await Hosts.start(['ws', 'fs1', 'fs2', 'fs3', 'web1']);
    [ws, web1] = [hosts.get('ws'), hosts.get('web1')];
    servers = ['fs1', 'fs2', 'fs3'].map((name) => hosts.get(name));
    await Promise.all(hosts.all.map((host) => booted(host, 1)));
    await ws.ask(`cat > ${deb}`, await built);
    await ws.ask('cat > writer.mjs', readFileSync('test/support/hosts/writer.mjs'));
  }, 900_000);
  afterAll(() => hosts?.close());

  test('the package installs on a Debian that lacks its libraries', async () => {
    expect((await web1.run('dpkg --status libatomic1')).code).toBe(1);
    const install = printed('deployment', 'apt-get install');
    const others = install.replace(/(for host in )[^;]+/, '$1ws.example.com web1.example.com');
    await Promise.all([follow(install), follow(others)]);
    for (const host of hosts.all) expect(await host.ask('futurestore --version')).toContain(version);
  });

  test('three servers and a node start', async () => {
    await follow(printed('deployment', 'futurestore init'));
    await follow(printed('deployment', 'host-files server-'));
    await follow(printed('deployment', 'host-files web1'));
    await follow('futurestore cert web2 --dir cluster');
    expect(await follow('futurestore await --timeout 3m nodes/web1/out/url')).toBe('https://web1');
    for (const host of [...servers, web1])
      await eventually(() => host.run('futurestore doctor')).toMatchObject({ code: 0 });
  });

  test("doctor finds a key that root can read, but the server's user cannot", async () => {
    const fs1 = hosts.get('fs1');
    await fs1.ask('chgrp root /etc/futurestore/*.key');
    const { code, output } = await fs1.run('futurestore doctor');
    await follow('futurestore host-files server-1 --dir cluster | ssh fs1 tar -x -C /');
    expect(output).toMatch(/^failed +certificate +.* user futurestore .*\.key: permission denied/m);
    expect(output).not.toMatch(/^ok +certificate/m);
    expect(code).toBe(3);
    expect(await fs1.ask('futurestore doctor')).toMatch(/^ok +certificate +futurestore, .* can read/m);
  });

  const removeKey = (): ReturnType<Host['run']> =>
    attempt(`futurestore command run 'rm -f /home/app/old-key' --nodes web1`);

  const expectSandboxRefusal = async (): Promise<void> => {
    await eventually(() => follow('futurestore nodes')).toMatch(/^web1 .* refuses .*command.* sandbox/m);
    const remedy = expect.stringMatching(/sandbox.*systemctl daemon-reload/);
    expect(await removeKey()).toEqual({ code: 2, output: remedy });
    expect(await web1.run('futurestore doctor')).toEqual({ code: 3, output: remedy });
    expect(await attempt('futurestore doctor --node web1')).toEqual({ code: 3, output: remedy });
  };

  test('a relay that is still in its sandbox refuses commands, until the steps of the guide are complete', async () => {
    const steps = printed('orders', 'sandbox.conf');
    await web1.ask(`set -e; useradd --create-home app; touch /home/app/old-key
      echo 'orders: { take: [command, script, file] }' >> /etc/futurestore/relay.yaml
      ${steps.replace('systemctl daemon-reload && ', '')}`);
    await expectSandboxRefusal();
    expect(await attempt('futurestore file upload writer.mjs /tmp/uploaded --nodes web1')).toEqual({
      code: 2,
      output: expect.stringContaining('refuses file orders'),
    });

    await web1.ask(`set -e\n${steps}`);
    await eventually(() => follow('futurestore nodes')).not.toContain('sandbox');
    expect(await follow(mentioned('orders', 'futurestore doctor --node web1'))).toContain('web1 executed');
    expect(await removeKey()).toMatchObject({ code: 0 });
    expect(await web1.ask('ls /home/app')).toBe('');
  });

  test('commands and scripts run on the node', async () => {
    await ws.ask('cat > check.sh', 'echo "checked $1 on $(hostname)"\n');
    await web1.ask('install /dev/stdin /bin/migrate', '#!/bin/sh\necho "$USER migrated to $1"\n');
    const script = printed('orders', 'script run').replaceAll(/--nodes \S+/g, '--nodes web1');
    expect(await follow(script)).toMatch(/checked --fast on web1[^]*app migrated to 2\.4/);
  });

  test('an order that a shutdown ends is lost', async () => {
    const order = attempt(`futurestore command run 'touch /run/started; sleep 900' --nodes web1 --json`);
    await eventually(() => web1.run('test -e /run/started')).toMatchObject({ code: 0 });
    const boot = web1.boots + 1;
    await web1.run('systemctl reboot');
    await booted(web1, boot);
    const { code, output } = await order;
    expect(output).toMatch(/"node":"web1","status":"lost","reason":"the machine rebooted/);
    expect(code).toBe(3);
  });

  const turns = (): Promise<string> => follow('futurestore turns');

  test('a script restarts a service in its turn, and an operator releases the turn after a failure', async () => {
    await web1.ask('install /dev/stdin /usr/local/bin/galera-is-synced', '#!/bin/sh\ntouch /run/checked\n');
    const restart = printed('turns', 'systemctl restart mysql');
    expect((await web1.run(restart)).output).toContain('mysql.service not found');
    await eventually(turns).toMatch(/^galera +web1 +keeps its turn/m);
    await follow(printed('turns', '--release').replaceAll('db1', 'web1'));
    await eventually(turns).toMatch(/^galera +web1 +released/m);

    await web1.ask('cat > /etc/systemd/system/mysql.service', '[Service]\nExecStart=sleep infinity\n');
    await web1.ask(`set -e\n${restart}\nsystemctl is-active mysql; rm /run/checked`);
  });

  /** Whether another node can get the turn. The workstation plays that node. */
  const isTurnFree = async (timeout: string): Promise<boolean> => {
    const { code, output } = await attempt(
      `futurestore turn galera --profile cluster/agents/web2.yaml --timeout ${timeout} -- true`,
    );
    expect([0, 4], output).toContain(code);
    return code === 0;
  };

  test('a turn lasts across a reboot, until the boot has finished', async () => {
    await slowDownClock(web1);
    const boot = web1.boots + 1;
    await web1.run(mentioned('turns', 'futurestore turn galera -- systemctl reboot'));
    await bootsUntilClockWait(web1, boot);
    expect(await isTurnFree('3s')).toBe(false);
    await setClock(web1);
    expect(await isTurnFree('3m')).toBe(true);
    await web1.ask('systemctl disable slow-clock');
  });

  test("after a reboot, the guide's cron job checks the node and releases its turn", async () => {
    await web1.ask('cat > /etc/cron.d/galera-turn', printed('turns', '@reboot'));
    const boot = web1.boots + 1;
    await web1.run('futurestore turn galera --until galera-is-synced -- systemctl reboot');
    await booted(web1, boot);
    expect(await isTurnFree('3m')).toBe(true);
    await web1.ask('rm /run/checked /etc/cron.d/galera-turn');
  });

  test('a program gets a turn through the HTTP API', async () => {
    await web1.ask('apt-get install -y curl');
    expect(await web1.ask(`${printed('turns', '--unix-socket')}\ntrue`)).toMatch(/"state":"held"/);
  });

  test('the sandbox of the unit for npm is recognized too', async () => {
    const unit = readFileSync('systemd/futurestore-relay.service', 'utf8').replace('/usr/local/', '/usr/');
    await web1.ask(
      'cat > /etc/systemd/system/futurestore-relay.service && systemctl daemon-reload && systemctl restart futurestore-relay',
      unit,
    );
    await expectSandboxRefusal();
    const { output } = await web1.run('chmod 600 /etc/futurestore/agents/web1.key; futurestore doctor');
    expect(output).toMatch(/^failed +certificate +futurestore-relay .* user futurestore .*web1\.key/m);
    await web1.close();
  });

  test('relays on the servers accept reboots and a check, in their sandbox', async () => {
    for (const _ of ['first', 'again']) await follow(printed('deployment', 'in_sandbox'));
    for (const host of servers) {
      await eventually(() => attempt(`futurestore get nodes/${host.name}/relay`)).toMatchObject({ code: 0 });
    }
    expect(await follow(`futurestore nodes 'fs*'`)).not.toContain('sandbox');
  });

  const isReady = (host: Host): Promise<unknown> =>
    eventually(() => host.run('futurestore doctor --ready')).toMatchObject({ code: 0 });

  test('the reboots wait for a Puppet run, and stop at a server that runs but has not rejoined, also when repeated', async () => {
    const fs1 = hosts.get('fs1');
    const boots = servers.map((host) => host.boots);
    const [boot = 0, ...otherBoots] = boots;
    await fs1.ask(`sed -i '/^peers:/s/0.0.0.0/127.0.0.1/' /etc/futurestore/server.yaml`);
    // Without a Puppet server, an agent still holds its lock while it runs this command.
    await fs1.ask(
      'install /dev/stdin /usr/local/bin/hold',
      '#!/bin/sh\ntouch /run/held\nwhile [ -e /run/held ]; do sleep 1; done\n',
    );
    await fs1.ask(`set -e
      directory=$(puppet config print ssldir)
      mkdir -p $directory/certs $directory/private_keys
      openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=own -keyout $directory/private_keys/own.pem -out $directory/certs/own.pem
      cp $directory/certs/own.pem $directory/certs/ca.pem
      systemd-run puppet agent --onetime --no-daemonize --certname own --certificate_revocation false \\
        --server localhost --postrun_command /usr/local/bin/hold`);
    await eventually(() => fs1.run('test -e /run/held')).toMatchObject({ code: 0 });

    const script = printed('deployment', 'futurestore reboot').replace(/--check '.*'/, '$& --check-tries 4');
    const rebooted = attempt(script);
    await eventually(() => follow(`futurestore list 'nodes/fs1/orders/**' --values`)).toContain('"reboot"');
    await sleep(20_000);
    expect(fs1.boots).toBe(boot);
    await fs1.ask('rm /run/held');
    expect(await rebooted).toEqual({ code: 3, output: expect.stringContaining('server-1 is not ready') });
    await fs1.ask('systemctl is-active futurestore-server');
    expect(await attempt(script)).toMatchObject({ code: 3 });
    expect(servers.map((host) => host.boots)).toEqual([boot + 1, ...otherBoots]);
  });

  const maintain = (release: string): Promise<string> =>
    follow(`version=${release}${printed('maintenance', 'amd64.deb')}${printed('maintenance', 'for n in')}`);

  test('the maintenance loop touches no server until that one is repaired', async () => {
    await follow(`for n in 1 2 3; do ssh fs$n apt-get install -y curl; done`);
    const output = await maintain(version);
    expect(output).toContain('Repair that server first.');
    expect(output).not.toContain('no longer accepts agents');
    await follow(
      `futurestore host-files server-1 --dir cluster | ssh fs1 'tar -x -C / && systemctl restart futurestore-server'`,
    );
    await isReady(hosts.get('fs1'));
  });

  /** Runs a command that reboots all servers. `endWait` ends each one's wait for the clock. */
  const rebootServers = async (command: string, endWait: (host: Host) => Promise<unknown>): Promise<void> => {
    const next = servers.map(({ boots }) => boots + 1);
    const rebooted = attempt(command);
    const endedEarly = rebooted.then(({ output }) => {
      throw new Error(`the command has ended before all servers were back:\n${output}`);
    });
    for (const [index, host] of servers.entries()) {
      await Promise.race([bootsUntilClockWait(host, next[index] ?? 0), endedEarly]);
      expect(servers.map(({ boots }, at) => boots === next[at])).toEqual(servers.map((_, at) => at <= index));
      expect(
        await outputOf(host, 'futurestore doctor --config /etc/futurestore/server.yaml --timeout 2s'),
      ).toMatch(/^failed +server +.* waiting for the clock/m);
      await endWait(host);
    }
    expect(await rebooted).toMatchObject({ code: 0 });
    for (const host of servers) await host.ask('systemctl is-active futurestore-server');
  };

  test('without a check, each server has finished its boot before the next goes down', async () => {
    for (const host of servers) await slowDownClock(host);
    await whileWriting('unchecked', () => rebootServers(`futurestore reboot 'fs*'`, setClock));
    for (const host of servers) await isReady(host);
  });

  test("the guide's command reboots one server at a time, even if each is started without its clock", () =>
    whileWriting('checked', () =>
      rebootServers(printed('deployment', 'futurestore reboot'), (host) =>
        host.ask(printed('deployment', 'ignore-dependencies')),
      ),
    ));

  /** Each server's and relay's version, once all of them serve. */
  const expectAllToRun = async (release: string): Promise<void> => {
    const state = async (): Promise<object> => ({
      ...(JSON.parse(await follow('futurestore status --json')) as object),
      ...(JSON.parse(await follow(`futurestore nodes 'fs*' --json`)) as object),
    });
    await eventually(state).toMatchObject({
      members: servers.map(() => ({ version: release })),
      nodes: servers.map(() => ({ connection: 'connected', relay: release })),
    });
    for (const [index, host] of servers.entries())
      await host.ask(`curl -fs 127.0.0.1:744${index + 1}/readyz && systemctl is-active futurestore-relay`);
  };

  test('servers and their relays are rolled back, and upgraded again', async (context: TestContext) => {
    for (const host of servers) await setClock(host);
    const previous = await buildOf(previousRelease);
    if (typeof previous === 'string') context.skip(previous);
    context.onTestFinished(() => previous.close());
    const root = dirname(previous.module);
    const contents = (await import(`${root}/scripts/packaging/contents.ts`)) as {
      builtVersion: typeof builtVersion;
      packageParts: typeof packageParts;
    };
    const earlier = contents.builtVersion(root);
    await ws.ask(
      `cat > futurestore_${earlier}_amd64.deb`,
      await debOf(contents.packageParts(root, await node), 'amd64', 0),
    );

    await whileWriting('rollback', async () => {
      await maintain(earlier);
      await expectAllToRun(earlier);
      await maintain(version);
      await expectAllToRun(version);
    });
  });

  test('a second pass of the loop restarts nothing, and ends a drain that an interrupted one has left', async () => {
    const processes = (): Promise<string[]> =>
      Promise.all(servers.map((host) => host.ask('systemctl show --property MainPID futurestore-server')));
    const before = await processes();
    await follow('futurestore drain server-2 --wait');
    await whileWriting('again', async () => void (await maintain(version)));
    await expectAllToRun(version);
    expect(await processes()).toEqual(before);
  });

  test('an interrupted restore is repeated, and leaves a share and a data disk in place', async () => {
    const state = '/var/lib/futurestore-server';
    const [fs1, fs2] = [hosts.get('fs1'), hosts.get('fs2')];
    await fs1.ask(
      `set -e; mkdir ${state}/backups; mount -t tmpfs share ${state}/backups; echo kept > ${state}/backups/theirs`,
    );
    await follow(
      `futurestore resolve shared/greeting hello${printed('backup', 'verify backup.snapshot')}futurestore delete shared/greeting`,
    );
    await fs2.ask(`set -e; systemctl stop futurestore-server; cd ${state}; mv data /srv/disk
      mkdir data /srv/disk/lost+found; mount --bind /srv/disk data`);

    await follow(printed('backup', '--authorities'));
    const copy = printed('backup', '--with-data');
    const withoutFs3 = `ssh() { [[ $* != *fs3*tar* ]] && command ssh "$@"; }`;
    expect((await attempt(withoutFs3 + copy)).code).not.toBe(0);
    await follow(copy);
    await expectAllToRun(version);
    expect(await follow('futurestore get shared/greeting')).toBe('hello');
    expect(await fs1.ask(`cat ${state}/backups/theirs`)).toBe('kept');
    expect(await fs2.ask('ls /srv/disk')).toMatch(/CURRENT[^]*lost\+found/);

    await follow('futurestore resolve shared/after restore');
    expect(await attempt(copy)).toEqual({
      code: 1,
      output: expect.stringContaining('There is no restored/'),
    });
    expect(await follow('futurestore get shared/after')).toBe('restore');
  });

  test('after the restore, the other guides work with cluster/', async () => {
    await follow(printed('deployment', 'cert renew'));
    await follow(printed('deployment', 'host-files server-'));
    const restart = /`(file=\/dev\/null [^`]*)`/.exec(guide('maintenance'))?.[1] ?? 'false';
    await follow(restart + printed('maintenance', 'for n in'));
    await expectAllToRun(version);
    expect(await follow('futurestore get shared/after')).toBe('restore');
  });
});
