/** The task futurestore::patch with programs in place of apt and dnf. `test/processes/patch-with-*.test.ts` have the real ones. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { hasProcFor } from '../support/requirements.ts';

const isLinux = hasProcFor('the patch task');
const needed = 'awk cat comm cp cut echo grep mktemp rm sed seq sh sleep sort tail tr'.split(' ');

let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-patch-'));
  // Nothing else is found, so this machine's own packages are safe.
  for (const name of needed) {
    const place = ['/usr/bin', '/bin'].map((bin) => join(bin, name)).find((path) => existsSync(path));
    if (place !== undefined) symlinkSync(place, join(directory, name));
  }
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

/** A program that notes its arguments, and then does this. */
const program = (name: string, script: string): void =>
  writeFileSync(join(directory, name), `#!/bin/sh\ncd ${directory}\necho "${name} $*" >>asked\n${script}\n`, {
    mode: 0o755,
  });

const patch = (
  parameters: Readonly<Record<string, string>>,
): { readonly status: number | null; readonly said: unknown; readonly asked: readonly string[] } => {
  const script = readFileSync(resolve('puppet', 'tasks', 'patch.sh'), 'utf8').replace(/^PATH=.*$/m, '');
  const env = { PATH: directory, TMPDIR: directory, ...parameters };
  const { status, stdout, stderr } = spawnSync('/bin/sh', ['-c', script], { env, encoding: 'utf8' });
  const asked = readFileSync(join(directory, 'asked'), 'utf8').trim().split('\n');
  return { status, said: status === 0 ? JSON.parse(stdout) : stderr.trim(), asked };
};

const aptPlan = `Inst libssl3 [3.0.14-1] (3.0.15-1 Debian-Security:12/stable-security [amd64])
Inst linux-image-6.1.0-28 (6.1.119-1 Debian:12.8/stable [amd64])
Inst nginx [1.22.1-8] (1.22.1-9 Debian:12.8/stable [amd64])
Conf libssl3 (3.0.15-1 Debian-Security:12/stable-security [amd64])`;

const apt = (): void => {
  writeFileSync(join(directory, 'plan'), `${aptPlan}\n`);
  writeFileSync(join(directory, 'before'), 'installed libssl3 3.0.14-1\ninstalled nginx 1.22.1-8\n');
  writeFileSync(
    join(directory, 'after'),
    'installed libssl3 3.0.15-1\ninstalled linux-image-6.1.0-28 6.1.119-1\ninstalled nginx 1.22.1-9\n',
  );
  program(
    'apt-get',
    `case "$*" in
indextargets*) echo stable-security;;
*--download-only*) ;;
*--simulate*' install libssl3') grep libssl3 plan;;
*--simulate*) cat plan;;
*upgrade*) cp after before;;
esac`,
  );
  program('dpkg-query', 'case "$3" in *Want*) ;; *) cat before;; esac');
  program('apt-cache', '');
};

test.skipIf(!isLinux)('apt updates all packages, and new ones are reported', () => {
  apt();
  const { said, asked } = patch({});
  expect(said).toEqual({
    _changed: true,
    _output: 'libssl3 3.0.14-1 -> 3.0.15-1\nlinux-image-6.1.0-28 new 6.1.119-1\nnginx 1.22.1-8 -> 1.22.1-9\n',
  });
  expect(asked).toContainEqual(expect.stringMatching(/^apt-get .*force-confold --with-new-pkgs upgrade$/));
});

test.skipIf(!isLinux)('apt only says with noop what it would do, also for security alone', () => {
  apt();
  expect(patch({ PT__noop: 'true' }).said).toEqual({
    _changed: true,
    _output:
      'would update libssl3 3.0.14-1 -> 3.0.15-1\nwould install linux-image-6.1.0-28 6.1.119-1\nwould update nginx 1.22.1-8 -> 1.22.1-9\n',
  });
  const { said, asked } = patch({ PT__noop: 'true', PT_updates: 'security' });
  expect(said).toEqual({ _changed: true, _output: 'would update libssl3 3.0.14-1 -> 3.0.15-1\n' });
  expect(
    asked.filter((line) => line.startsWith('apt-get') && !/simulate|indextargets|update$/.test(line)),
  ).toEqual([]);
});

test.skipIf(!isLinux)(
  'a package that is not installed is not updated, and a source that can not be read is a failure',
  () => {
    apt();
    expect(patch({ PT_packages: '["none"]' }).said).toEqual({
      _changed: false,
      _output: 'nothing to update\n',
    });
    program('apt-get', 'echo "E: Failed to fetch http://deb.example.com" >&2; exit 100');
    expect(patch({})).toMatchObject({ status: 1, said: 'E: Failed to fetch http://deb.example.com' });
  },
);

test.skipIf(!isLinux)('a package that apt keeps back is no change', () => {
  program('apt-get', "printf 'The following packages have been kept back:\\n  a b\\n  c\\n0 upgraded\\n'");
  program('dpkg-query', 'case "$3" in *Version*) echo install 1;; esac');
  expect(patch({}).said).toEqual({
    _changed: false,
    _output: ['a', 'b', 'c'].map((name) => `${name} 1 is kept back by apt\n`).join(''),
  });
});

test.skipIf(!isLinux)(
  'dnf gets --security after its command, as dnf 5 needs it, and its lists may have wrapped lines',
  () => {
    program(
      'rpm',
      'if [ "$4" != -a ]; then echo openssl; elif [ -e done ]; then echo "openssl 3.0.7-28.el9"; else echo "openssl 3.0.7-27.el9"; fi',
    );
    program(
      'dnf',
      `case "$*" in
*updateinfo*) echo RHSA-1;;
*check-update*) [ -e done ] && exit
  printf '\\nopenssl.x86_64\\n     1:3.0.7-28.el9  baseos\\nObsoleting Packages\\nnew.noarch 2 baseos\\n    old.noarch 1 @baseos\\n'; exit 100;;
*--assumeno*) printf 'Upgrading:\\n openssl x86_64\\nInstalling:\\n new noarch\\nOperation aborted.\\n'; exit 1;;
*--downloadonly*) ;;
*upgrade*) echo >done;;
esac`,
    );
    const security = { PT_updates: 'security', PT_packages: '["openssl"]' };
    expect(patch({ ...security, PT__noop: 'true' }).said).toEqual({
      _changed: true,
      _output: 'would update openssl.x86_64 -> 1:3.0.7-28.el9\nwould install new.noarch 2\n',
    });
    const { said, asked } = patch(security);
    expect(said).toEqual({ _changed: true, _output: 'openssl 3.0.7-27.el9 -> 3.0.7-28.el9\n' });
    expect(asked).toContain('dnf --setopt=best=False upgrade -y --security openssl');
    expect(asked).toContain('dnf -q check-update --security openssl');
    program('dnf', 'echo "Error: Failed to download metadata" >&2; exit 1');
    expect(patch({})).toMatchObject({ status: 1, said: 'Error: Failed to download metadata' });
  },
);
