/** Signed releases for tests: the current build under any version, and throwaway gpg keys. */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import process from 'node:process';
import { writeRelease } from '../../scripts/packaging/release.ts';
import { gpgSigner, type Signer } from '../../scripts/packaging/signer.ts';

/** The machine's own Node.js as a script, because the real one would only take long to pack. */
export const nodeScript = {
  program: Buffer.from(`#!/bin/sh\nexec ${process.execPath} "$@"\n`),
  license: '',
  version: process.versions.node,
};

/** Calls `use` while gpg has a private keyring with one new key, packages@example.com. */
export const withSigner = async <Result>(
  use: (signer: Signer) => Result | Promise<Result>,
): Promise<Result> => {
  const before = process.env['GNUPGHOME'];
  const home = mkdtempSync(join(tmpdir(), 'futurestore-gpg-'));
  process.env['GNUPGHOME'] = home;
  try {
    const key = ['packages@example.com', 'rsa2048', 'sign', 'never'];
    execFileSync('gpg', ['--batch', '--passphrase', '', '--quick-generate-key', ...key], { stdio: 'pipe' });
    return await use(gpgSigner('packages@example.com'));
  } finally {
    spawnSync('gpgconf', ['--homedir', home, '--kill', 'all']);
    rmSync(home, { recursive: true, force: true });
    if (before === undefined) delete process.env['GNUPGHOME'];
    else process.env['GNUPGHOME'] = before;
  }
};

/** Writes what `npm run package -- --key ID` would for this version, for this machine's architecture. */
export const writeSignedRelease = (output: string, version: string, signer: Signer): Promise<void> =>
  writeRelease({
    root: resolve('.'),
    version,
    modifiedSeconds: 0,
    output,
    architectures: [process.arch === 'arm64' ? 'arm64' : 'amd64'],
    nodeFor: () => Promise.resolve(nodeScript),
    signer,
  });

export const writeSignedReleases = (output: string, ...versions: readonly string[]): Promise<void> =>
  withSigner(async (signer) => {
    for (const version of versions) await writeSignedRelease(output, version, signer);
  });
