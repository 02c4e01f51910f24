/** The archives of host-files, as the real tar unpacks them. test/processes/operator-guides.test.ts installs them on hosts. */
import { execFileSync, spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { installedSettings } from '../../src/cli/daemons/installed-settings.ts';
import { readServerConfiguration } from '../../src/cli/daemons/server-files.ts';
import { loadProfile } from '../../src/client/index.ts';
import { runCommand, temporaryDirectory } from './support/command.ts';

const directory = temporaryDirectory();
const original = join(directory.path, 'original');
let cluster: string;
afterAll(() => directory.remove());
beforeAll(async () => {
  await runCommand(['init', original, '--host', 'fs1', 'fs2', 'fs3']);
  for (const name of ['web1', 'server-2']) await runCommand(['cert', name, '--dir', original]);
});
beforeEach(() => {
  cluster = mkdtempSync(join(directory.path, 'cluster-'));
  cpSync(original, cluster, { recursive: true });
});

const hostFiles = (...words: string[]) => runCommand(['host-files', ...words, '--dir', cluster]);
const edit = (file: string, from: string, to: string): void =>
  writeFileSync(join(cluster, file), readFileSync(join(cluster, file), 'utf8').replaceAll(from, to));

// The tar of macOS lists entries in another format.
const hasGnuTar = String(spawnSync('tar', ['--version']).stdout).includes('GNU tar');
if (!hasGnuTar) console.warn('SKIPPED: there is no GNU tar on this machine');

/** Returns the host's /etc/futurestore, and each entry's mode, owner and path. */
const unpacked = async (name: string) => {
  const { code, stderr, stdoutBytes: input } = await hostFiles(name);
  expect([code, stderr]).toEqual([0, '']);
  const root = mkdtempSync(join(directory.path, 'host-'));
  const entries = execFileSync('tar', ['-xvv', '-C', root], { input, encoding: 'utf8' })
    .trim()
    .split('\n')
    .filter((line) => line.includes('etc/futurestore'))
    .map((line) => line.replace(/ +\d+ \S+ \S+ etc\/futurestore/, ' '));
  return { etc: join(root, 'etc', 'futurestore'), entries };
};

test.skipIf(!hasGnuTar)('a server gets its own keys and no other, and cannot change its files', async () => {
  const { etc, entries } = await unpacked('server-1');
  expect(entries).toEqual([
    'drwxr-xr-x root/root /',
    'drwxr-xr-x root/root /ca/',
    '-rw-r--r-- root/root /ca/agents.pem',
    '-rw-r--r-- root/root /ca/servers.pem',
    '-rw-r----- root/futurestore /peer.key',
    '-rw-r--r-- root/root /peer.pem',
    '-rw-r--r-- root/root /policy.yaml',
    '-rw-r----- root/futurestore /server.key',
    '-rw-r--r-- root/root /server.pem',
    '-rw-r--r-- root/root /server.yaml',
  ]);
  expect(await runCommand(['check-config', join(etc, 'server.yaml')])).toMatchObject({ code: 0 });
});

test.skipIf(!hasGnuTar)("a node gets its relay's profile", async () => {
  const { etc, entries } = await unpacked('web1');
  expect(entries.filter((entry) => entry.endsWith('.key'))).toEqual([
    '-rw-r----- root/futurestore /agents/web1.key',
  ]);
  expect(loadProfile(join(etc, 'relay.yaml'))).toEqual(loadProfile(join(cluster, 'agents', 'web1.yaml')));
});

test.skipIf(!hasGnuTar)(
  'later edits are included, with the files that they name, and absolute paths stay',
  async () => {
    mkdirSync(join(cluster, 'issuers'));
    cpSync(join(cluster, 'ca', 'agents.pem'), join(cluster, 'issuers', 'site.pem'));
    edit('policy.yaml', 'issuer: ca/agents.pem', 'issuer: issuers/site.pem');
    edit('server-1/server.yaml', 'key: server.key', 'key: /etc/ssl/own.key');
    appendFileSync(join(cluster, 'server-1', 'server.yaml'), '# See ../notes.\nstop_grace: 9s\n');
    const { etc, entries } = await unpacked('server-1');
    expect(entries.join()).toContain('/issuers/site.pem');
    expect(entries.join()).not.toContain('/server.key');
    expect(readFileSync(join(etc, 'server.yaml'), 'utf8')).toContain('# See ../notes.');
    expect(readServerConfiguration(join(etc, 'server.yaml'))).toMatchObject({
      stopGraceMs: 9000,
      agents: { key: '/etc/ssl/own.key' },
    });
  },
);

test.skipIf(!hasGnuTar)(
  "a server is found by its name, not by its directory's, and a replacement wins",
  async () => {
    cpSync(join(cluster, 'server-3'), join(cluster, 'server-4'), { recursive: true });
    edit('server-4/server.yaml', 'id: 3,', 'id: 4,');
    edit('server-4/server.yaml', 'member: 3', 'member: 4');
    const { etc } = await unpacked('server-3');
    expect(readServerConfiguration(join(etc, 'server.yaml')).self.id).toBe(4);
    expect((await hostFiles('server-4')).stderr).toContain('no server or agent named "server-4"');

    writeFileSync(join(cluster, 'server-4', 'server.yaml'), 'cluster: [');
    expect(await hostFiles('server-3')).toMatchObject({ code: 2, stdout: '' });
  },
);

test.skipIf(!hasGnuTar)('a name that is both a server and an agent needs a prefix', async () => {
  expect((await hostFiles('server-2')).stderr).toContain('specify servers/server-2 or agents/server-2');
  expect((await unpacked('servers/server-2')).entries.join()).toContain('/server.yaml');
  expect((await unpacked('agents/server-2')).entries.join()).toContain('/relay.yaml');
});

test.each([
  ['../ca/servers.key', 'is the key of a CA'],
  ['../../elsewhere.key', 'is outside'],
  ['missing.key', 'cannot read'],
])('nothing is printed for a setting that names %s', async (path, problem) => {
  edit('server-1/server.yaml', 'key: peer.key', `key: ${path}`);
  const refused = await hostFiles('server-1');
  expect(refused).toMatchObject({ code: 2, stdout: '' });
  expect(refused.stderr).toContain(problem);
});

test("the administrator's key is not a host's, and no key is printed to a terminal", async () => {
  for (const name of ['admin', '../admin'])
    expect(await hostFiles(name)).toMatchObject({ code: 2, stdout: '' });
  const printed = await runCommand(['host-files', 'web1', '--dir', cluster], { isTTY: true });
  expect(printed).toMatchObject({ code: 2, stdout: '' });
});

test('data is included only on request', async () => {
  expect(await hostFiles('server-1', '--with-data')).toMatchObject({ code: 2, stdout: '' });
  mkdirSync(join(cluster, 'server-1', 'data'));
  writeFileSync(join(cluster, 'server-1', 'data', 'CURRENT'), '');
  const without = await hostFiles('server-1');
  expect(without.stdout).not.toContain('CURRENT');
  expect(without.stderr).toContain('add --with-data');
  expect((await hostFiles('server-1', '--with-data')).stdout).toContain('futurestore-server/data/CURRENT');
});

test.skipIf(!hasGnuTar)(
  'the unit finds the settings of a host that has them in server-N, unless there is a choice',
  async () => {
    const { etc } = await unpacked('web1');
    const usual = join(etc, 'server.yaml');
    cpSync(join(cluster, 'server-3'), join(etc, 'server-3'), { recursive: true });
    expect(installedSettings(usual)).toBe(join(etc, 'server-3', 'server.yaml'));
    writeFileSync(usual, '');
    expect(installedSettings(usual)).toBe(usual);
    expect(installedSettings(join(cluster, 'server.yaml'))).toBe(join(cluster, 'server.yaml'));
  },
);
