/**
 * What is different on Red Hat's systems, with the real rpm, dnf and Puppet: our package, and the task that updates packages. The machine
 * is a Debian that calls itself Rocky Linux, and has no apt.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { packageParts } from '../../scripts/packaging/contents.ts';
import type { NodeBinary } from '../../scripts/packaging/node-binary.ts';
import { rpmOf } from '../../scripts/packaging/rpm.ts';
import { gpgSigner, type Signer } from '../../scripts/packaging/signer.ts';
import { rebootCommand } from '../../src/relay/orders/reboot.ts';
import { notNeededExitCode } from '../../src/relay/orders/task.ts';
import { Machines, missingForMachines, type Machine } from '../support/machines.ts';
import { nodeScript, withSigner, writeSignedRelease, writeSignedReleases } from '../support/release.ts';

const missing =
  ['puppet', 'dnf', 'rpmbuild', 'createrepo_c', 'gpg'].find(
    (program) => spawnSync('which', [program]).status !== 0,
  ) ?? missingForMachines();
if (missing !== undefined) console.warn(`SKIPPED: no machine with dnf, because this one lacks ${missing}`);

const architecture = process.arch === 'arm64' ? 'aarch64' : 'x86_64';
const module = '/etc/puppet/code/modules/futurestore';

describe.skipIf(missing !== undefined)('a machine with dnf', () => {
  let machines: Machines;
  let machine: Machine;

  /** Puts empty packages into the machine's repository. `more`: further lines of their description. */
  const offer = async (version: string, packages: Readonly<Record<string, string>>): Promise<void> => {
    for (const [name, more] of Object.entries(packages))
      machine.write(
        `/root/specs/${name}.spec`,
        `Name: ${name}\nVersion: ${version}\nRelease: 1.el9\nSummary: -\nLicense: MIT\nBuildArch: noarch\n${more}\n%description\n%files\n`,
      );
    await machine.ask(
      'rpmbuild --quiet -bb --define "_rpmdir /srv/repository" specs/* && rm specs/* && createrepo_c --quiet /srv/repository',
    );
  };

  beforeAll(async () => {
    machines = await Machines.start(['rocky.site']);
    machine = await machines.add('rocky.site');
    await machine.ask(
      'rm -f /usr/bin/{apt,apt-get,dpkg} /etc/{debian_version,os-release} /usr/bin/lsb_release',
    );
    machine.write('/etc/os-release', 'NAME="Rocky Linux"\nID=rocky\nID_LIKE="rhel"\nVERSION_ID="9.4"\n');
    for (const file of ['redhat-release', 'rocky-release'])
      machine.write(`/etc/${file}`, 'Rocky Linux release 9.4 (Blue Onyx)\n');
    machine.write('/etc/dnf/vars/releasever', '9\n');
    // The command caches its code only if this exists.
    await machine.ask('mkdir -p /root/.cache');
    // Red Hat's systems don't have this plugin.
    machine.write('/etc/dnf/plugins/local.conf', '[main]\nenabled=0\n');
    // Debian's rpm has its database in the home directory.
    machine.write('/etc/rpm/macros.database', '%_dbpath /var/lib/rpm\n');
    machine.write(
      '/etc/yum.repos.d/site.repo',
      '[site]\nname=site\nbaseurl=http://127.0.0.1/repository\ngpgcheck=0\n',
    );
    await offer('1', {
      'shadow-utils': '',
      system: 'Provides: /bin/sh libc.so.6(GLIBC_2.28)(64bit) libstdc++.so.6(GLIBCXX_3.4.21)(64bit)',
      libatomic: 'Provides: libatomic.so.1()(64bit)',
    });
    // dnf keeps the lists of a web server for two days, and those of a directory not at all.
    await machine.ask(`systemd-run python3 -m http.server --bind 127.0.0.1 --directory /srv 80 &&
      until curl -fso /dev/null 127.0.0.1; do sleep 0.1; done && dnf -y install system shadow-utils`);
    cpSync(resolve('puppet'), machine.path(module), { recursive: true });
  });
  afterAll(() => machines?.close());

  describe('gets the package from the module', () => {
    const provide = async (version: string, node?: NodeBinary): Promise<void> => {
      machine.write(
        `${module}/files/futurestore-${version.replace('-', '~')}-1.${architecture}.rpm`,
        await rpmOf(packageParts(resolve('.'), node, version), architecture, 0),
      );
    };
    /** `code`: 0 if there is nothing to do, and 2 after changes. */
    const apply = async (code: number, parameters = ''): Promise<void> => {
      const manifest = `class { futurestore: servers => ['fs1.site'], ${parameters} }`;
      const { output, ...ran } = await machine.run(
        `puppet apply --certname rocky.site --color=false --detailed-exitcodes -e "${manifest}"`,
      );
      expect(ran.code, output).toBe(code);
    };
    const relay = (): Promise<string> =>
      machine.ask('curl -s --unix-socket /run/futurestore-relay/relay.sock http://relay/v1/status');

    test('with the library that it needs, and another run changes nothing', async () => {
      await machine.ask(`rm -rf /var/lib/puppet/ssl && mkdir -p /var/lib/puppet/ssl/{certs,private_keys} && cd /var/lib/puppet/ssl &&
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out certs/ca.pem &&
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=rocky.site -CA certs/ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE \
          -keyout private_keys/rocky.site.pem -out certs/rocky.site.pem`);
      await provide('1.0.0-rc.1', nodeScript);
      await apply(2);
      expect(await machine.ask('rpm -q libatomic')).toBe('libatomic-1-1.el9.noarch');
      expect(await relay()).toContain('"version":"1.0.0-rc.1"');
      await apply(0);
    });

    test("a newer one restarts the relay, the administrator's settings stay, and it may use the system's Node.js", async () => {
      await offer('1', {
        old: 'Provides: nodejs(engine) = 24.11.0',
        nodejs: 'Provides: nodejs(engine) = 26.0.0',
      });
      await machine.ask(`dnf -y --refresh install old &&
        { [ /usr/bin/node -ef ${process.execPath} ] || ln -sf ${process.execPath} /usr/bin/node; }`);
      const own = 'SERVER_CONFIG=/etc/by-hand.yaml';
      machine.write('/etc/default/futurestore', own);
      await provide('1.0.0');
      await apply(2);
      expect(await machine.ask('cat /etc/default/futurestore')).toBe(own);
      expect(await relay()).toContain('"version":"1.0.0"');
      expect(await machine.ask('rpm -q nodejs')).toBe('nodejs-1-1.el9.noarch');
      expect(existsSync(machine.path('/usr/lib/futurestore/node'))).toBe(false);
      expect(await machine.ask('systemctl is-enabled futurestore-relay')).toBe('enabled');
    });

    test("a signed repository brings the module's version, and Hiera can go back to an earlier one", async () => {
      const [earlier, version] = ['1.0.9+gfedc3210', '1.0.10+g0123abcd'];
      await writeSignedReleases(machine.path('/srv/release'), earlier, version);
      await machine.ask(
        `mkdir -p /etc/pki/rpm-gpg && tar -xzf /srv/release/futurestore-puppetfile-${version}.tar.gz -C ${module}`,
      );
      const repository = "repository => 'http://127.0.0.1/release'";
      await apply(2, repository);
      expect(await relay()).toContain(`"version":"${version}"`);
      await apply(2, `${repository}, version => '${earlier}'`);
      expect(await relay()).toContain(`"version":"${earlier}"`);
      expect(await machine.ask('dnf -y -q check-update futurestore')).toBe('');
    });

    test("an rpm that demands signatures, as rpm 6 does, accepts the module's file, and then a new subkey", () =>
      withSigner(async (signer) => {
        const deploy = async (version: string, withKey: Signer): Promise<void> => {
          await machine.ask('rm -r /srv/release');
          await writeSignedRelease(machine.path('/srv/release'), version, withKey);
          await machine.ask(`tar -xzf /srv/release/futurestore-puppetfile-${version}.tar.gz -C ${module}`);
        };
        machine.write('/etc/rpm/macros.verify', '%_pkgverify_level all\n');
        onTestFinished(() => rmSync(machine.path('/etc/rpm/macros.verify')));
        await deploy('1.0.11', signer);
        await machine.ask(`cp /srv/release/*.rpm ${module}/files`);
        await apply(2);
        expect(await relay()).toContain('"version":"1.0.11"');

        const repository = "repository => 'http://127.0.0.1/release'";
        await apply(2, repository);
        const gpg = (...args: string[]): string =>
          execFileSync('gpg', args, { encoding: 'utf8', stdio: 'pipe' });
        const [, fingerprint = ''] = /^fpr:+(\w+)/m.exec(gpg('--with-colons', '--list-keys')) ?? [];
        gpg('--batch', '--passphrase', '', '--quick-add-key', fingerprint, 'rsa2048', 'sign', 'never');
        await deploy('1.0.12', gpgSigner(fingerprint));
        await apply(2, repository);
        expect(await relay()).toContain('"version":"1.0.12"');
      }));

    test("a container that has mounted the socket's directory reaches the relay after a restart", async () => {
      const status = await machine.ask(`mkdir /container && mount --bind /run/futurestore-relay /container &&
        systemctl restart futurestore-relay && curl -sS --unix-socket /container/relay.sock http://relay/v1/status && umount /container`);
      expect(status).toContain('"version"');
    });

    test('and it goes without a trace', async () => {
      await apply(2, 'ensure => absent');
      const left = machine.written('futurestore');
      expect(
        left.filter((file) => !/^\/(etc\/puppet|var\/cache\/(puppet|dnf)|srv\/release)\//.test(file)),
      ).toEqual([]);
      expect(
        await machine.ask('getent passwd futurestore; find /run -maxdepth 1 -name futurestore-relay'),
      ).toBe('');
      await apply(0, 'ensure => absent');
    });
  });

  describe('is patched', () => {
    const patch = async (parameters: Readonly<Record<string, string>>): Promise<unknown> => {
      const { code, output } = await machine.run(`sh ${module}/tasks/patch.sh`, parameters);
      expect(code, output).toBe(0);
      return JSON.parse(output);
    };
    const needsRestart = async (): Promise<boolean> => {
      const work = { kind: 'reboot', ifRequired: true, backWithinMs: 0 } as const;
      const [, script = ''] = rebootCommand(work, { noop: true, purpose: '' }, 'systemctl').arguments;
      return (await machine.run('sh -c "$SCRIPT"', { SCRIPT: script })).code !== notNeededExitCode;
    };

    beforeAll(async () => {
      const packages = { openssl: '', nginx: '', zlib: '' };
      await offer('1', packages);
      await machine.ask(`dnf -y --refresh install ${Object.keys(packages).join(' ')}`);
      await offer('2', packages);
      machine.write(
        '/root/updateinfo.xml',
        `<updates><update type="security"><id>SA-1</id><pkglist><collection>
          <package name="openssl" epoch="0" version="2" release="1.el9" arch="noarch"><filename>openssl.rpm</filename></package>
        </collection></pkglist></update></updates>`,
      );
      await machine.ask('modifyrepo_c updateinfo.xml /srv/repository/repodata');
    });

    test('with noop the task names all updates, also those that have just come', async () => {
      expect(await patch({ PT__noop: 'true' })).toEqual({
        _changed: true,
        _output: ['nginx', 'openssl', 'zlib']
          .map((name) => `would update ${name}.noarch -> 2-1.el9\n`)
          .join(''),
      });
    });

    test('only updates for security, or only some packages', async () => {
      expect(await patch({ PT_updates: 'security' })).toEqual({
        _changed: true,
        _output: 'openssl 1-1.el9 -> 2-1.el9\n',
      });
      expect(await patch({ PT_packages: '["zlib","absent"]' })).toEqual({
        _changed: true,
        _output: 'zlib 1-1.el9 -> 2-1.el9\n',
      });
    });

    test('a new C library needs a restart of the machine', async () => {
      expect(await needsRestart()).toBe(false);
      await offer('2', { glibc: '' });
      await machine.ask('dnf -y --refresh install glibc');
      expect(await needsRestart()).toBe(true);
      // Minimal installations lack this plugin.
      await machine.ask('rm /usr/lib/python3/dist-packages/dnf-plugins/needs_restarting.py');
      expect(await needsRestart()).toBe(true);
    });

    test('a source that cannot be read is a failure', async () => {
      machine.write(
        '/etc/yum.repos.d/gone.repo',
        '[gone]\nname=gone\nbaseurl=http://127.0.0.1/gone\ngpgcheck=0\nskip_if_unavailable=1\n',
      );
      const { code, output } = await machine.run(`sh ${module}/tasks/patch.sh`);
      expect(code, output).not.toBe(0);
      expect(output).toContain('gone');
    });
  });
});
