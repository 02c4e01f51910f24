/**
 * An operator without Puppet follows the guides, on machines with real systemd, dpkg and npm. The scripts run as printed, except that a loop
 * may get other hosts, and that `ssh` enters a machine's namespaces. The workstation has this build; the hosts start with the previous release.
 * Each host name has two addresses, and the servers refuse connections to the first.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, expect, test, type TestContext } from 'vitest';
import { npmArchive } from '../../scripts/packaging/archives.ts';
import type { builtVersion, packageParts } from '../../scripts/packaging/contents.ts';
import { debOf } from '../../scripts/packaging/deb.ts';
import { Machines, missingForMachines, type Machine } from '../support/machines.ts';
import { buildOf, previousRelease, type OtherBuild } from '../support/other-build.ts';
import { nodeScript } from '../support/release.ts';

const execute = promisify(execFile);
const missing = process.arch === 'x64' ? missingForMachines() : 'amd64, whose package the guides name';
if (missing !== undefined) console.warn(`SKIPPED: following the guides needs ${missing}`);

const directory = mkdtempSync(join(tmpdir(), 'futurestore-guides-'));
const hosts = new Map<string, Machine>();
let machines: Machines | undefined;
let workstation: Machine;
let previous: OtherBuild | undefined;
let registry: string;

afterEach(async () => {
  await machines?.close();
  previous?.close();
  hosts.clear();
});
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** The block of code that contains this text. */
const printed = (page: string, text: string): string => {
  const blocks = readFileSync(`docs/guides/${page}.md`, 'utf8').split('```');
  const found = blocks.filter((block, index) => index % 2 === 1 && block.includes(text));
  expect(found, `${page}.md has one script with ${text}`).toHaveLength(1);
  return found[0] ?? '';
};

const upgradeWith = (installer: string): string =>
  printed('maintenance', installer) + printed('maintenance', 'for n in');

const loopingOver = (script: string, values: string): string =>
  script.replace(/^( *for \w+ in )[^;]+/m, `$1${values}`);

const enter = ({ pid }: Machine): string =>
  `nsenter --target ${pid} --all --root --wdns=/root env -i HOME=/root PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin`;

/** Runs a script in the workstation's /root. A command that fails, even in a loop, fails the test. */
const follow = async (script: string, version = ''): Promise<string> => {
  const npm = `npm_config_registry=${registry} npm_config_cache=/root/cache npm_config_offline=true npm_config_audit=false`;
  const cases = [...hosts].map(
    ([name, host]) => `root@${name}.example.com) ${enter(host)} ${npm} sh -c "\${*:2}";;`,
  );
  const prelude = `set -eo pipefail; version=${version}; cd ${workstation.path('/root')}
    ssh() { case $1 in ${cases.join(' ')} *) exit 255;; esac || exit; }
    futurestore() { ${enter(workstation)} FUTURESTORE_PROFILE=cluster/admin.yaml futurestore "$@" || exit; }`;
  const child = spawn('bash', ['-c', `${prelude}\n${script}`], { stdio: ['ignore', 'pipe', 'pipe'] });
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (text: string) => (output[name] += text));
  const [code] = (await once(child, 'close')) as [number | null];
  expect(code, `${script}\n${output.stdout}${output.stderr}`).toBe(0);
  return output.stdout.trim();
};

/** Puts a build's package and npm archive on the workstation, and what npm needs for it into the cache. Returns its version. */
const release = async (root: string): Promise<string> => {
  const contents = (await import(`${root}/scripts/packaging/contents.ts`)) as {
    builtVersion: typeof builtVersion;
    packageParts: typeof packageParts;
  };
  const version = contents.builtVersion(root);
  const deb = await debOf(contents.packageParts(root, nodeScript), 'amd64', 0);
  workstation.write(`/root/futurestore_${version}_amd64.deb`, deb);
  const [name, archive] = await npmArchive({ root, version, modifiedSeconds: 0 });
  workstation.write(`/root/${name}`, archive);
  // The machines reach no registry.
  const places = ['--prefix', join(directory, version), '--cache', join(directory, 'cache')];
  const options = ['--global', '--ignore-scripts', '--no-audit', '--prefer-offline', ...places];
  if (!existsSync(join(directory, version)))
    await execute('npm', ['install', ...options, workstation.path(`/root/${name}`)]);
  return version;
};

/** Returns the versions of both releases. */
const startWorkstation = async (context: TestContext) => {
  const built = await buildOf(previousRelease);
  if (typeof built === 'string') context.skip(built);
  previous = built;
  registry = (await execute('npm', ['config', 'get', 'registry'])).stdout.trim();
  const names = ['admin', 'fs1', 'fs2', 'fs3', 'fs4', 'web1'];
  machines = await Machines.start(
    names.map((name) => `${name}.example.com`),
    { isDualStack: true },
  );
  workstation = await machines.add('admin.example.com');
  const earlier = await release(dirname(built.module));
  const current = await release(resolve('.'));
  await workstation.ask(`dpkg --install futurestore_${current}_amd64.deb`);
  expect(await workstation.ask('getent ahosts fs1.example.com')).toMatch(/^2001:db8::2 [^]*\n10\.77\.0\.2 /);
  return { earlier, current };
};

const boot = async (name: string, installer: 'npm' | 'dpkg'): Promise<void> => {
  const host = await machines?.add(`${name}.example.com`);
  if (host === undefined) throw new Error('the machines have not been started');
  hosts.set(name, host);
  if (installer === 'npm') cpSync(join(directory, 'cache'), host.path('/root/cache'), { recursive: true });
  // The machines reach no mirror, and have the package's libraries.
  else await host.ask('rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/*');
};

const install = (installer: 'npm' | 'dpkg', version: string, ...names: string[]): Promise<string> => {
  const script = printed('deployment', installer === 'npm' ? 'useradd' : 'apt-get install');
  return follow(loopingOver(script, names.map((name) => `${name}.example.com`).join(' ')), version);
};

/** Each reachable voter's ID and name. */
const voters = async (): Promise<string> => {
  const { members } = JSON.parse(await follow('futurestore member list --json')) as {
    members: { id: number; name: string; standing: string; reachable: boolean }[];
  };
  const healthy = members.filter(({ standing, reachable }) => standing === 'voter' && reachable);
  return healthy.map(({ id, name }) => `${id}:${name}`).join(' ');
};

/** The versions that the running servers report, by ID. */
const versions = async (): Promise<readonly string[]> => {
  const { members } = JSON.parse(await follow('futurestore status --json')) as {
    members: { version: string }[];
  };
  return members.map(({ version }) => version);
};

const eventually = <Value>(read: () => Promise<Value>) => expect.poll(read, { interval: 2000 });

/** An installation that has left the settings in /etc/futurestore/server-1. */
const earlierNpmInstallation = `n=1
  tar -c futurestore-\${version}.tgz -C cluster $(cd cluster && echo ca/*.pem) policy.yaml server-$n |
    ssh root@fs$n.example.com "
      set -e
      getent passwd futurestore || useradd --system --user-group futurestore
      install -d /etc/futurestore && cd /etc/futurestore
      tar -x && chown -R futurestore: .
      npm install --global --prefix /usr/local ./futurestore-\${version}.tgz
      sed s/server-1/server-$n/ /usr/local/lib/node_modules/futurestore/systemd/futurestore-server.service \\
        > /etc/systemd/system/futurestore-server.service
      systemctl daemon-reload && systemctl enable --now futurestore-server"`;

test.skipIf(missing !== undefined)(
  'three hosts, a replacement, a fourth server, a node, an upgrade, a rollback and a restore',
  { timeout: 1_500_000 },
  async (context: TestContext) => {
    const { earlier, current } = await startWorkstation(context);
    const throughRelay = (command: string): Promise<string> =>
      follow(
        `ssh root@web1.example.com FUTURESTORE_SOCKET=/run/futurestore-relay/relay.sock futurestore ${command}`,
      );

    // Three hosts. The first stands for an installation that already exists.
    await boot('fs1', 'npm');
    for (const name of ['fs2', 'fs3']) await boot(name, 'dpkg');
    await follow(printed('deployment', 'futurestore init'));
    await follow(earlierNpmInstallation, earlier);
    await install('dpkg', earlier, 'fs2', 'fs3');
    await follow(loopingOver(printed('deployment', 'host-files server-'), '2 3'));
    await follow('futurestore resolve shared/greeting hello');
    await eventually(voters).toBe('1:server-1 2:server-2 3:server-3');

    // A package's host loses its data, and its server is replaced in place.
    await follow(
      `ssh root@fs3.example.com 'systemctl stop futurestore-server && rm -r /var/lib/futurestore-server/data'`,
    );
    await eventually(voters).toBe('1:server-1 2:server-2');
    await follow(printed('members', 'member replace server-3'));
    await follow(printed('members', 'host-files server-3'));
    await eventually(voters).toBe('1:server-1 2:server-2 4:server-3');

    // The fourth host first gets the live server-3's files by mistake, and its error leads to the right ones.
    await boot('fs4', 'npm');
    await follow(printed('members', 'member add server-4'));
    await install('npm', current, 'fs4');
    await follow(printed('members', 'host-files server-4').replace('server-4', 'server-3'));
    await eventually(() => follow('ssh root@fs4.example.com journalctl -u futurestore-server')).toContain(
      'If member 4 is reachable, it runs on another host: keep it',
    );
    expect(await voters()).toBe('1:server-1 2:server-2 4:server-3');
    await follow(printed('members', 'host-files server-4'));
    await follow(printed('members', 'member promote'));
    await eventually(voters).toBe('1:server-1 2:server-2 4:server-3 5:server-4');

    await boot('web1', 'npm');
    await install('npm', earlier, 'web1');
    await follow(printed('deployment', 'host-files web1'));
    await eventually(() => follow('futurestore nodes')).toMatch(/^web1 +connected/m);
    expect(await follow('futurestore get nodes/web1/out/url')).toBe('https://web1');

    // An upgrade is abandoned before its last server, and rolled back.
    const withNpm = upgradeWith('npm install');
    const withPackages = upgradeWith('apt-get install');
    const relayWithNpm = printed('upgrade', 'restart futurestore-relay');
    await follow(loopingOver(withPackages, '2 3'), current);
    await follow(relayWithNpm, current);
    await eventually(versions).toEqual([earlier, current, current, current]);
    await throughRelay('resolve nodes/web1/out/during upgrade');
    await follow(relayWithNpm, earlier);
    await follow(loopingOver(withPackages, '2 3'), earlier);
    await follow(loopingOver(withNpm, '4'), earlier);
    await eventually(versions).toEqual([earlier, earlier, earlier, earlier]);
    expect(await throughRelay('get nodes/web1/out/during')).toBe('upgrade');

    // The whole upgrade.
    await follow(loopingOver(withNpm, '1 4'), current);
    await follow(loopingOver(withPackages, '2 3'), current);
    await follow('futurestore acl upgrade --policy cluster/policy.yaml');
    await eventually(versions).toEqual([current, current, current, current]);

    // The existing installation also works with the new unit.
    await install('npm', current, 'fs1');
    await follow('ssh root@fs1.example.com systemctl restart futurestore-server');
    await eventually(voters).toBe('1:server-1 2:server-2 4:server-3 5:server-4');

    await follow('futurestore snapshot save backup.snapshot; futurestore delete shared/greeting');
    await follow('ssh root@fs4.example.com systemctl disable --now futurestore-server');
    await follow(printed('backup', '--authorities'));
    await follow(printed('backup', '--with-data'));
    expect(await follow('futurestore get shared/greeting')).toBe('hello');
    await eventually(() => throughRelay('list shared/greeting')).toContain('shared/greeting');
    await throughRelay('resolve nodes/web1/out/after restore');
    expect(await follow('futurestore await nodes/web1/out/after')).toBe('restore');
  },
);

/** Returns a check that each agent still writes, and that its mirror gets all of its acknowledged writes. */
const startAgents = async (version: string): Promise<() => Promise<void>> => {
  cpSync(join(directory, version, 'lib', 'node_modules'), workstation.path('/root/node_modules'), {
    recursive: true,
  });
  cpSync('test/support/mirroring-agents.mjs', workstation.path('/root/agents.mjs'));
  await follow('for name in app1 app2 app3; do futurestore cert $name --dir cluster; done');
  await workstation.ask(`systemd-run --same-dir ${process.execPath} agents.mjs app1 app2 app3`);
  const file = workstation.path('/root/agents.json');
  await expect.poll(() => existsSync(file)).toBe(true);
  const reports = () =>
    JSON.parse(readFileSync(file, 'utf8')) as {
      acknowledged: number;
      mirrored: number;
      problems: string[];
    }[];
  return async () => {
    const before = reports();
    const isStuck = (mirrored: number, at: number): boolean =>
      mirrored <= (before[at]?.acknowledged ?? 0) + 5;
    await expect.poll(() => reports().filter(({ mirrored }, at) => isStuck(mirrored, at))).toEqual([]);
  };
};

test.skipIf(missing !== undefined)(
  'agents lose no write in an upgrade and a rollback, and a server can be replaced afterwards',
  { timeout: 1_500_000 },
  async (context: TestContext) => {
    const { earlier, current } = await startWorkstation(context);
    await boot('fs1', 'npm');
    for (const name of ['fs2', 'fs3']) await boot(name, 'dpkg');
    await follow(printed('deployment', 'futurestore init'));
    await follow(earlierNpmInstallation, earlier);
    await install('dpkg', earlier, 'fs2', 'fs3');
    await follow(loopingOver(printed('deployment', 'host-files server-'), '2 3'));
    const agentsContinue = await startAgents(current);
    await agentsContinue();

    const withNpm = loopingOver(upgradeWith('npm install'), '1');
    const withPackages = loopingOver(upgradeWith('apt-get install'), '2 3');
    /** The refusal becomes a log entry, which the earlier release must replay. */
    const denyWrite = async (): Promise<void> => {
      await follow('for n in 1 3; do futurestore drain server-$n --wait; done');
      const denied = await workstation.run(
        'futurestore resolve nodes/app2/x y --profile cluster/agents/app1.yaml',
      );
      expect(denied.code, denied.output).toBe(5);
      await follow('for n in 1 3; do futurestore drain server-$n --end; done');
    };
    const replaceServer = async (): Promise<void> => {
      await follow('ssh root@fs3.example.com systemctl stop futurestore-server');
      await eventually(voters).toBe('1:server-1 2:server-2');
      await follow(printed('members', 'member replace'));
      await follow(printed('members', 'host-files server-3'));
      await eventually(voters).toMatch(/^1:server-1 2:server-2 4:server-3$/);
      // Only a server that has replayed the whole log can lead.
      await follow('futurestore transfer-leader server-3');
      await agentsContinue();
      await eventually(versions).toEqual([earlier, earlier, earlier]);
    };

    for (const script of [withPackages, withNpm]) await follow(script, current);
    await eventually(versions).toEqual([current, current, current]);
    await denyWrite();
    await agentsContinue();
    for (const script of [withPackages, withNpm]) await follow(script, earlier);
    await agentsContinue();
    await replaceServer();
  },
);
