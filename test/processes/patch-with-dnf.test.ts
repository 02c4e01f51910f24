/**
 * The task futurestore::patch with the real dnf and rpm. They run in an overlay of a root directory, and leave this machine alone.
 * `DNF5_ROOT` names a directory with a system that has dnf 5.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';

const missing =
  ['dnf', 'rpmbuild', 'createrepo_c'].find((program) => spawnSync('which', [program]).status !== 0) ??
  (spawnSync('unshare', ['--mount', 'true']).status === 0 ? undefined : 'the rights of root');
if (missing !== undefined) console.warn(`SKIPPED: the task patch is not tried with dnf: it needs ${missing}`);

const dnf5Root = process.env['DNF5_ROOT'] ?? (existsSync('/usr/bin/dnf5') ? '/' : undefined);
if (dnf5Root === undefined) console.warn('SKIPPED: the task patch is not tried with dnf 5: set DNF5_ROOT');

/** The dnf.conf of RHEL and its rebuilds. `best` is also the built-in default of dnf 5. */
const redHatSettings =
  'gpgcheck=1\ninstallonly_limit=3\nclean_requirements_on_remove=True\nbest=True\nskip_if_unavailable=False\n';

/** As on Fedora, dnf then skips a repository that cannot be read. */
const skippingSettings = redHatSettings.replace('unavailable=False', 'unavailable=True');

/** dnf 4 wraps the lines of such a package. */
const longName = `python3-${'long-'.repeat(14)}name`;

/** What version 2 of each package has besides. */
const packages: Readonly<Record<string, { readonly header?: string; readonly scripts?: string }>> = {
  glibc: {},
  openssl: {},
  editor: {},
  futurestore: {},
  [longName]: {},
  needy: { header: 'Requires: absent' },
  'kernel-core': {
    scripts: '%posttrans\n[ ! -e /full ] || { echo "dracut: No space left on device" >&2; exit 1; }',
  },
  interrupted: { scripts: '%post\nkill -9 $PPID' },
};

let directory: string;
const at = (...path: readonly string[]): string => join(directory, ...path);
const fileOf = (name: string, version: number): string => `${name}-${version}-1.noarch.rpm`;

const write = (path: string, text: string): void => {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text, { mode: 0o755 });
};

beforeAll(() => {
  if (missing !== undefined) return;
  directory = mkdtempSync(join(tmpdir(), 'futurestore-dnf-'));
  const specs = Object.entries(packages).flatMap(([name, more]) =>
    [1, 2].map((version) => {
      const { header = '', scripts = '' } = version === 2 ? more : {};
      const provides = name === 'openssl' ? 'Provides: /bin/sh' : '';
      write(
        `${name}-${version}.spec`,
        `Name: ${name}\nVersion: ${version}\nRelease: 1\nSummary: -\nLicense: MIT\nBuildArch: noarch\n${provides}\n${header}\n%description\n%files\n${scripts}\n`,
      );
      return at(`${name}-${version}.spec`);
    }),
  );
  const places = ['_topdir', '_rpmdir', '_dbpath'].flatMap((name) => ['--define', `${name} ${at(name)}`]);
  execFileSync('rpmbuild', ['--quiet', '-bb', ...places, ...specs]);
});
afterAll(() => {
  if (missing === undefined) rmSync(directory, { recursive: true, force: true });
});

/** Offers version 2 of these. `fixes`: those with a security advisory. Without it, the repository has no advisories at all. */
const offer = (repository: string, names: readonly string[], fixes?: readonly string[]): void => {
  const place = at('changes', 'srv', repository);
  for (const name of names) cpSync(at('_rpmdir', 'noarch', fileOf(name, 2)), join(place, fileOf(name, 2)));
  execFileSync('createrepo_c', ['--quiet', '--no-database', place]);
  write(
    `changes/srv/repos/${repository}.repo`,
    `[${repository}]\nname=${repository}\nbaseurl=file:///srv/${repository}\ngpgcheck=0\n`,
  );
  if (fixes === undefined) return;
  const advisories = names.map(
    (name, index) =>
      `<update type="${fixes.includes(name) ? 'security' : 'bugfix'}"><id>A-${index}</id><pkglist><collection>
        <package name="${name}" epoch="0" version="2" release="1" arch="noarch"><filename>${fileOf(name, 2)}</filename></package>
      </collection></pkglist></update>`,
  );
  write('updateinfo.xml', `<updates>${advisories.join('')}</updates>`);
  execFileSync('modifyrepo_c', [at('updateinfo.xml'), join(place, 'repodata')]);
};

describe.each([
  ['dnf 4', '/', existsSync('/usr/bin/dnf-3') ? 'dnf-3' : 'dnf'],
  ['dnf 5', dnf5Root, 'dnf5'],
])('with %s, the task patch', (_name, root, program) => {
  if (missing !== undefined || root === undefined) {
    test('needs that dnf', ({ skip }) =>
      skip(`this machine lacks ${missing ?? 'dnf 5, and DNF5_ROOT names no system that has it'}`));
    return;
  }

  const inside = (command: string, parameters: Readonly<Record<string, string>> = {}) => {
    const enter = `mount -t overlay overlay -o lowerdir=${root},upperdir=changes,workdir=work root &&
      mount -t proc proc root/proc && mount --rbind /dev root/dev && mount -t tmpfs tmpfs root/tmp &&
      exec chroot root /bin/sh -c "$0"`;
    return spawnSync('unshare', ['--mount', '--pid', '--net', '--fork', 'sh', '-c', enter, command], {
      cwd: directory,
      env: { PATH: '/opt/bin:/usr/sbin:/usr/bin:/sbin:/bin', HOME: '/root', ...parameters },
      encoding: 'utf8',
    });
  };
  const ask = (command: string): string => {
    const { status, stdout, stderr } = inside(command);
    expect(status, stderr).toBe(0);
    return stdout;
  };
  const install = (...names: readonly string[]): void => {
    for (const name of names)
      cpSync(at('_rpmdir', 'noarch', fileOf(name, 1)), at('changes/srv', fileOf(name, 1)));
    ask('rpm --install /srv/*.rpm');
  };
  /** What it says, or why it has failed. */
  const patch = (parameters: Readonly<Record<string, string>> = {}): string => {
    const { status, stdout, stderr } = inside('sh /opt/patch.sh', parameters);
    return status === 0
      ? ((JSON.parse(stdout) as Record<string, string>)['_output'] ?? '')
      : `failed: ${stderr}`;
  };
  const configure = (settings: string): void =>
    write(
      'changes/etc/dnf/dnf.conf',
      `[main]\n${settings}reposdir=/srv/repos\nplugins=0\nassumeyes=1\ninstallonlypkgs=kernel-core\n`,
    );
  const security = { PT_updates: 'security' };

  beforeEach(() => {
    for (const place of ['changes', 'work', 'root']) {
      rmSync(at(place), { recursive: true, force: true });
      mkdirSync(at(place));
    }
    write('changes/opt/patch.sh', readFileSync('puppet/tasks/patch.sh', 'utf8'));
    write('changes/opt/bin/dnf', `#!/bin/sh\nexec /usr/bin/${program} --releasever=9 "$@"\n`);
    configure(redHatSettings);
    write('changes/etc/rpm/macros.test', '%_dbpath /var/lib/test-rpm\n');
    // apt is there, too, and has installed nothing.
    write('changes/var/lib/dpkg/status', '');
  });

  test('installs only security updates, and names the repository of a third party that has no advisories', () => {
    install('openssl', 'glibc', 'editor');
    offer('base', ['openssl', 'glibc'], ['openssl']);
    offer('vendor', ['editor']);
    write(
      'changes/srv/repos/off.repo',
      '[off]\nname=off\nbaseurl=file:///none\nenabled=0\nskip_if_unavailable=0\n',
    );
    expect(patch(security)).toBe(
      'openssl 1-1 -> 2-1\ncannot determine whether the updates for editor.noarch are security updates: the repository vendor has no advisories (updateinfo)\n',
    );
  });

  test("fails if no repository, or not the system's own, says which updates are for security", () => {
    install('openssl', 'glibc', 'editor');
    offer('mirror', ['openssl']);
    const refusal = /^failed: [^]*cannot identify security updates: the repository mirror has no advisories/;
    expect(patch(security)).toMatch(refusal);
    offer('mirror', ['glibc']);
    offer('extras', ['editor'], ['editor']);
    expect(patch(security)).toMatch(refusal);
  });

  test('leaves the version alone that the Puppet module holds', () => {
    install('futurestore', 'editor');
    offer('base', ['futurestore', 'editor']);
    write('changes/etc/dnf/futurestore-module.held', '');
    expect(patch({ PT_packages: '["futurestore"]' })).toBe('nothing to update\n');
    expect(patch()).toBe('editor 1-1 -> 2-1\n');
  });

  test('names the updates that dnf skips, also with noop', () => {
    install('needy', longName);
    offer('base', ['needy', longName]);
    const kept = 'needy 1-1 is kept back by dnf\n';
    expect(patch({ PT__noop: 'true' })).toBe(`would update ${longName}.noarch -> 2-1\n${kept}`);
    expect(patch()).toBe(`${longName} 1-1 -> 2-1\n${kept}`);
  });

  test('fails for a repository that cannot be read, which the settings let dnf skip', () => {
    configure(skippingSettings);
    install('openssl');
    offer('base', ['openssl']);
    write('changes/srv/repos/gone.repo', '[gone]\nname=gone\nbaseurl=file:///none\n');
    expect(patch()).toMatch(/^failed: [^]*gone/);
  });

  test('fails for a failed scriptlet, and again until the package is reinstalled', () => {
    install('openssl', 'kernel-core');
    offer('base', ['kernel-core']);
    write('changes/full', '');
    expect(patch()).toMatch(
      /^failed: [^]*No space left on device[^]*\na scriptlet of kernel-core failed.*\n$/,
    );
    const only = { PT_packages: '[]' };
    expect(patch(only)).toMatch(/^failed: a scriptlet of kernel-core failed in an earlier update/);
    // A transaction is known by its second.
    ask('rm /full && sleep 1 && dnf -y reinstall kernel-core-2');
    expect(patch(only)).toBe('nothing to update\n');
    expect(existsSync(at('changes/var/lib/futurestore-failed-scriptlets'))).toBe(false);
  });

  test('fails after a transaction that was interrupted', () => {
    install('openssl', 'interrupted');
    offer('base', ['interrupted']);
    expect(inside('dnf -y upgrade; exit $?').status).toBe(137);
    expect(patch()).toMatch(/^failed: [^]*interrupted[^]*an earlier installation did not finish/);
  });
});
