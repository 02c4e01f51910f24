/** Packages for machines, read and installed by the programs of Debian and Red Hat. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { packageParts, type PackageParts } from '../../scripts/packaging/contents.ts';
import { debOf } from '../../scripts/packaging/deb.ts';
import { withoutSymbols } from '../../scripts/packaging/node-binary.ts';
import { rpmOf } from '../../scripts/packaging/rpm.ts';
import { hasPrograms } from '../support/requirements.ts';

const directory = mkdtempSync(join(tmpdir(), 'futurestore-packaging-'));
afterAll(() => rmSync(directory, { recursive: true }));

const [hasDpkg, hasRpm, hasGpg] = [hasPrograms('dpkg-deb'), hasPrograms('rpm'), hasPrograms('gpg')];

const longPath = `usr/lib/futurestore/${'node_modules/@some/package/'.repeat(4)}index.js`;
const above = (path: string): string[] =>
  path.split('/').flatMap((_, index, all) => (index === 0 ? [] : [all.slice(0, index).join('/')]));
const files = [
  {
    path: 'etc/default/futurestore',
    content: Buffer.from('OPTIONS=\n'),
    mode: 0o644,
    isConfiguration: true as const,
  },
  { path: 'usr/bin/futurestore', content: Buffer.from('#!/bin/sh\necho hello\n'), mode: 0o755 },
  { path: longPath, content: Buffer.alloc(70_001, 'x'), mode: 0o644 },
];
const parts: PackageParts = {
  name: 'futurestore',
  version: '1.2.0-rc.1',
  license: 'Apache-2.0',
  summary: 'A summary',
  description: 'Two lines\nof text',
  files: [
    ...[...new Set(files.flatMap(({ path }) => above(path)))].map((path) => ({ path, mode: 0o755 })),
    ...files,
  ].toSorted((one, other) => (one.path < other.path ? -1 : 1)),
  scripts: { installed: 'true\n', beforeRemoval: 'true\n', removed: 'true\n', purged: 'true\n' },
};

/** A file with the content. */
const written = (name: string, content: Uint8Array): string => {
  const file = join(directory, name);
  writeFileSync(file, content);
  return file;
};
const ask = (program: string, ...args: readonly string[]): string =>
  execFileSync(program, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });

const expectInstalled = (root: string): void => {
  for (const { path, content, mode } of files) {
    expect(readFileSync(join(root, path)).equals(content)).toBe(true);
    expect(statSync(join(root, path)).mode & 0o777).toBe(mode);
  }
};

describe.skipIf(!hasDpkg)("a package for Debian's systems", () => {
  test('has all files, and says what is configuration', async () => {
    const file = written('one.deb', await debOf(parts, 'arm64', 1_800_000_000));
    expect(ask('dpkg-deb', '--field', file)).toContain('Version: 1.2.0~rc.1\nArchitecture: arm64\n');
    expect(ask('dpkg-deb', '--info', file, 'conffiles')).toBe('/etc/default/futurestore\n');
    const root = join(directory, 'deb');
    ask('dpkg-deb', '--extract', file, root);
    expectInstalled(root);
  });

  test("without a Node.js of its own needs the system's", async () => {
    const file = written('small.deb', await debOf(packageParts(resolve('.')), 'amd64', 0));
    expect(ask('dpkg-deb', '--field', file, 'Depends')).toContain(', nodejs (>= 26),');
    const root = join(directory, 'small');
    ask('dpkg-deb', '--extract', file, root);
    expect(readFileSync(join(root, 'usr/bin/futurestore'), 'utf8')).toContain('exec /usr/bin/node ');
  });
});

describe.skipIf(!hasRpm)("a package for Red Hat's systems", () => {
  test('is whole, is installed with all files, and goes again', async () => {
    const file = written('one.rpm', await rpmOf(parts, 'x86_64', 1_800_000_000));
    const root = join(directory, 'rpm');
    mkdirSync(root);
    expect(ask('rpm', '--root', root, '--checksig', '--verbose', file)).not.toMatch(/BAD|NOT/);
    expect(
      ask('rpm', '--root', root, '--query', '--package', '--queryformat', '%{NEVRA} %{SUMMARY}', file),
    ).toBe('futurestore-1.2.0~rc.1-1.x86_64 A summary');
    const quietly = ['--root', root, '--nodeps', '--noscripts'];
    ask('rpm', ...quietly, '--ignorearch', '--install', file);
    expectInstalled(root);
    expect(ask('rpm', '--root', root, '--query', '--configfiles', 'futurestore')).toBe(
      '/etc/default/futurestore\n',
    );
    ask('rpm', ...quietly, '--erase', 'futurestore');
    expect(existsSync(join(root, 'usr/lib/futurestore'))).toBe(false);
  });
});

describe.skipIf(!hasGpg)('signed packages', () => {
  const home = join(directory, 'gpg');
  const gpg = (input: Uint8Array, ...args: readonly string[]): Buffer =>
    execFileSync('gpg', ['--homedir', home, '--batch', '--passphrase', '', ...args], {
      input,
      stdio: ['pipe', 'pipe', 'pipe'],
    });
  const sign = (content: Uint8Array): Uint8Array => gpg(content, '--detach-sign', '--digest-algo', 'SHA256');
  const prepare = (): void => {
    if (existsSync(home)) return;
    mkdirSync(home, { mode: 0o700 });
    gpg(new Uint8Array(), '--quick-generate-key', 'packages@example.com', 'rsa2048', 'sign', 'never');
  };
  afterAll(() => spawnSync('gpgconf', ['--homedir', home, '--kill', 'all']));

  test.skipIf(!hasRpm)('rpm accepts the signature with the public key only', async () => {
    prepare();
    const file = written('signed.rpm', await rpmOf(parts, 'x86_64', 1_800_000_000, sign));
    const root = join(directory, 'signed');
    mkdirSync(root);
    const check = (): string =>
      String(spawnSync('rpm', ['--root', root, '--checksig', '--verbose', file]).stdout);
    expect(check()).toMatch(/Header V4 RSA\/SHA256 Signature, key ID [0-9a-f]+: NOKEY/);
    ask(
      'rpm',
      '--root',
      root,
      '--import',
      written('public.asc', gpg(new Uint8Array(), '--armor', '--export')),
    );
    expect(check()).toMatch(/Header V4 RSA\/SHA256 Signature, key ID [0-9a-f]+: OK/);
  });

  test.skipIf(!hasDpkg)('a package for Debian has the signature of its parts', async () => {
    prepare();
    const signed: Uint8Array[] = [];
    const content = Buffer.from(
      await debOf(parts, 'amd64', 1_800_000_000, (part) => {
        signed.push(part);
        return sign(part);
      }),
    );
    // dpkg itself looks at it only where debsig-verify is installed.
    expect(ask('dpkg-deb', '--field', written('signed.deb', content), 'Package')).toBe('futurestore\n');
    const at = content.indexOf('_gpgorigin');
    const bytes = Number(content.toString('latin1', at + 48, at + 58));
    const signature = written('signature', content.subarray(at + 60, at + 60 + bytes));
    expect(() => gpg(Buffer.concat(signed), '--verify', signature, '-')).not.toThrow();
    expect(() => gpg(Buffer.from('other'), '--verify', signature, '-')).toThrow();
  });
});

test('Node.js runs without its symbols for debuggers', () => {
  const whole = readFileSync(process.execPath);
  const program = withoutSymbols(whole);
  expect(program.length).toBeLessThan(whole.length);
  const file = written('node', program);
  execFileSync('chmod', ['755', file]);
  expect(ask(file, '--print', 'process.version')).toBe(`${process.version}\n`);
});
