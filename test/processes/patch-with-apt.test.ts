/** The task futurestore::patch with the real apt and dpkg. They work in a directory of their own, and leave this machine alone. */
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import process from 'node:process';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { executeOrder } from '../../src/relay/orders/carry-out.ts';
import type { RunnerInput } from '../../src/relay/orders/task.ts';

const isPossible = existsSync('/usr/bin/apt-get') && process.getuid?.() === 0;
if (!isPossible) console.warn('SKIPPED: the task patch is not tried with apt, which needs apt-get and root');

let root: string;
const at = (...path: readonly string[]): string => join(root, ...path);

const write = (path: string, text: string): void => {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text, { mode: 0o755 });
};

const dpkg = (...words: readonly string[]): string =>
  execFileSync(at('bin', 'dpkg'), words, { encoding: 'utf8' });

interface Package {
  readonly name: string;
  readonly version: string;
  readonly more?: string;
  readonly postinst?: string;
}

const built = ({ name, version, more = '', postinst = '' }: Package): { file: string; control: string } => {
  const control = `Package: ${name}\nVersion: ${version}\nArchitecture: all\nMaintainer: test\nDescription: test\n${more}`;
  write('build/DEBIAN/control', control);
  write('build/DEBIAN/postinst', `#!/bin/sh\n${postinst}\n`);
  const file = `${name}_${version}.deb`;
  execFileSync('dpkg-deb', ['--build', '-Znone', at('build'), at('source', file)]);
  return { file, control };
};

const install = (one: Package): string => dpkg('--install', at('source', built(one).file));

const offer = (suite: string, ...packages: readonly Package[]): void => {
  const index = packages.map(built).map(({ file, control }) => {
    const content = readFileSync(at('source', file));
    const sum = createHash('sha256').update(content).digest('hex');
    return `${control}Filename: ${file}\nSize: ${content.length}\nSHA256: ${sum}\n`;
  });
  write(
    `source/dists/${suite}/main/binary-${dpkg('--print-architecture').trim()}/Packages`,
    index.join('\n'),
  );
  appendFileSync(at('etc/apt/sources.list'), `deb [trusted=yes] file:${at('source')} ${suite} main\n`);
};

const task = resolve('puppet/tasks/patch.sh');
const environment = (): Record<string, string> => ({
  PATH: `${at('bin')}:/usr/bin:/bin`,
  APT_CONFIG: at('apt.conf'),
});

/** What it says, or why it has failed. */
const patch = (parameters: Readonly<Record<string, string>> = {}): string => {
  const env = { ...environment(), ...parameters };
  const { status, stdout, stderr } = spawnSync('/bin/sh', [task], {
    env,
    encoding: 'utf8',
  });
  return status === 0
    ? ((JSON.parse(stdout) as Record<string, string>)['_output'] ?? '')
    : `failed: ${stderr}`;
};

describe.skipIf(!isPossible)('with apt, the task patch', () => {
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'futurestore-apt-'));
    const places = [
      'source',
      'etc/apt/preferences.d',
      'etc/apt/apt.conf.d',
      'var/lib/dpkg/updates',
      'var/log/apt',
    ];
    for (const place of [...places, 'var/lib/apt/lists/partial', 'var/cache/apt/archives/partial'])
      mkdirSync(at(place), { recursive: true });
    write('var/lib/dpkg/status', '');
    write(
      'bin/dpkg',
      `#!/bin/sh\nPATH=$PATH:/usr/sbin:/sbin exec /usr/bin/dpkg --root=${root} --log=${at('log')} --force-script-chrootless --force-unsafe-io "$@"\n`,
    );
    write('bin/dpkg-query', `#!/bin/sh\nexec /usr/bin/dpkg-query --admindir=${at('var/lib/dpkg')} "$@"\n`);
    write(
      'apt.conf',
      `Dir "${root}/"; Dir::State::status "${at('var/lib/dpkg/status')}"; Dir::Bin::dpkg "${at('bin/dpkg')}"; APT::Sandbox::User "root"; DPkg::Inhibit-Shutdown "false";\n`,
    );
  });
  afterEach(() => rmSync(root, { recursive: true, force: true }));

  test('removes no package for the sake of a named one', () => {
    install({ name: 'lib', version: '1' });
    install({ name: 'app', version: '1', more: 'Depends: lib (= 1)\n' });
    offer('stable', { name: 'lib', version: '2' });
    expect(patch({ PT_packages: '["lib"]' })).toMatch(/^failed: [^]*remove is disabled/);
    expect(dpkg('--status', 'app')).toContain('install ok installed');
  });

  test('names the packages that apt keeps back, but none that is on hold', () => {
    for (const name of ['ssl', 'lib', 'held', 'editor']) install({ name, version: '1' });
    install({ name: 'app', version: '1', more: 'Depends: ssl (= 1), lib (= 1)\n' });
    execFileSync(at('bin', 'dpkg'), ['--set-selections'], { input: 'held hold\n' });
    offer('stable-security', ...['ssl', 'held'].map((name) => ({ name, version: '2' })));
    offer('stable', ...['lib', 'editor'].map((name) => ({ name, version: '2' })));
    expect(patch({ PT_updates: 'security' })).toBe('ssl 1 is kept back by apt\n');
    const kept = 'lib 1 is kept back by apt\nssl 1 is kept back by apt\n';
    expect(patch({ PT__noop: 'true' })).toBe(`would update editor 1 -> 2\n${kept}`);
    expect(patch()).toBe(`editor 1 -> 2\n${kept}`);
  });

  test('does not take an update that has failed for a success at the next try', () => {
    install({ name: 'db', version: '1' });
    offer('stable', { name: 'db', version: '2', postinst: 'exit 1' });
    expect(patch()).toMatch(/^failed/);
    for (const parameters of [{}, { PT_packages: '["db"]' }])
      expect(patch(parameters)).toContain('failed: an earlier installation did not finish: db.');
  });

  test('takes a trigger that has not run for an unfinished installation', () => {
    write('build/DEBIAN/triggers', 'interest update-initramfs\n');
    install({ name: 'initramfs', version: '1' });
    execFileSync('dpkg-trigger', [`--admindir=${at('var/lib/dpkg')}`, '--no-await', 'update-initramfs']);
    expect(patch({ PT_packages: '[]' })).toContain(
      'failed: an earlier installation did not finish: initramfs.',
    );
  });

  test('fails if a source cannot be reached, of which apt only warns', () => {
    install({ name: 'ssl', version: '1' });
    offer('stable', { name: 'ssl', version: '2' });
    write('etc/apt/apt.conf.d/direct', 'Acquire::http::Proxy "DIRECT"; Acquire::Retries "0";\n');
    appendFileSync(at('etc/apt/sources.list'), 'deb [trusted=yes] http://127.0.0.1:1 stable-security main\n');
    expect(patch()).toMatch(/^failed: W: Failed to fetch http:\/\/127.0.0.1:1\//);
  });

  test('fails if a source lacks its suite', () => {
    install({ name: 'ssl', version: '1' });
    offer('stable', { name: 'ssl', version: '2' });
    appendFileSync(at('etc/apt/sources.list'), `deb [trusted=yes] file:${at('source')} gone main\n`);
    expect(patch()).toMatch(/^failed: [^]*\nE: Failed to fetch file:.*gone/);
  });

  test("suspends Ubuntu's needrestart, which apt calls after each transaction", () => {
    install({ name: 'ssl', version: '1' });
    offer('stable', { name: 'ssl', version: '2' });
    write(
      'etc/apt/apt.conf.d/99needrestart',
      `DPkg::Post-Invoke { "echo $NEEDRESTART_SUSPEND >${at('hook')}"; };\n`,
    );
    expect(patch()).toBe('ssl 1 -> 2\n');
    expect(readFileSync(at('hook'), 'utf8')).toBe('1\n');
  });

  test("says that it can't tell security updates from others without a source for them", () => {
    install({ name: 'ssl', version: '1' });
    offer('site', { name: 'ssl', version: '1' });
    expect(patch({ PT_updates: 'security' })).toMatch(/^nothing to update\n.* no package source .*-security/);
    offer('mirror', { name: 'ssl', version: '2' });
    expect(patch({ PT_updates: 'security' })).toMatch(
      /^failed: updates are available for ssl\ncannot identify security updates/,
    );
  });

  test.each([
    ['the task', `exec sh ${task}`, 'db 1 -> 2\nweb 1 -> 2\n'],
    ['any other order', 'apt-get update && apt-get -y upgrade; sleep 600', ''],
  ])('is left to finish its transaction when %s is cancelled', async (_what, script, printed) => {
    for (const name of ['db', 'web']) install({ name, version: '1' });
    const postinst = `touch ${at('begun')}; until [ -e ${at('go')} ]; do sleep 0.05; done`;
    offer('stable', { name: 'db', version: '2', postinst }, { name: 'web', version: '2' });
    const command = { title: '', program: '/bin/sh', arguments: ['-c', script], environment: environment() };
    const order: RunnerInput = { commands: [{ ...command, tells: 'task' }], timeoutMs: 600_000 };
    write('order/task.json', JSON.stringify(order));
    const cancel = new AbortController();
    const ended = executeOrder(at('order'), cancel.signal);
    await expect.poll(() => existsSync(at('begun'))).toBe(true);
    cancel.abort();
    write('go', '');
    await ended;
    expect(JSON.parse(readFileSync(at('order/ended'), 'utf8'))).toMatchObject({
      outcome: 'cancelled',
      cause: expect.stringMatching(/^cancelled, but was allowed to finish changing packages/) as string,
      output: { text: expect.stringContaining(printed) as string },
    });
    expect(dpkg('--list').match(/^ii +\w+ +2 /gm)).toHaveLength(2);
  });

  test('waits for another program that is half way through an installation', async () => {
    install({ name: 'db', version: '1' });
    offer('stable', { name: 'db', version: '1' });
    // It continues when the task has seen it half way.
    const postinst = `touch ${at('begun')}; until [ -e ${at('seen')} ]; do sleep 0.1; done`;
    const { file } = built({ name: 'other', version: '1', postinst });
    const query = readFileSync(at('bin', 'dpkg-query'), 'utf8').replace('exec ', '');
    write('bin/dpkg-query', `${query}touch ${at('seen')}\n`);
    const ended = once(
      spawn(at('bin', 'dpkg'), ['--install', at('source', file)], { stdio: 'ignore' }),
      'exit',
    );
    await expect.poll(() => existsSync(at('begun'))).toBe(true);
    const said = patch();
    write('seen', '');
    await ended;
    expect(said).toBe('nothing to update\n');
  });

  test('brings a fix for security that an ordinary update has overtaken, unless it is installed', () => {
    for (const name of ['ssl', 'editor']) install({ name, version: '1' });
    install({ name: 'fixed', version: '1.1' });
    offer('stable-security', { name: 'ssl', version: '1.1' }, { name: 'fixed', version: '1.1' });
    offer('stable-updates', ...['ssl', 'editor', 'fixed'].map((name) => ({ name, version: '1.2' })));
    expect(patch({ PT_updates: 'security' })).toBe('ssl 1 -> 1.2\n');
  });

  test('updates nothing for an empty list, and leaves out what is on hold', () => {
    for (const name of ['held', 'free', 'other']) install({ name, version: '1' });
    execFileSync(at('bin', 'dpkg'), ['--set-selections'], { input: 'held hold\n' });
    offer('stable', ...['held', 'free', 'other'].map((name) => ({ name, version: '2' })));
    expect(patch({ PT_packages: '[]' })).toBe('nothing to update\n');
    expect(patch({ PT_packages: '["held","free","absent"]' })).toBe('free 1 -> 2\n');
  });

  test('leaves a package that came only as a dependency to autoremove', () => {
    for (const name of ['lib', 'app']) install({ name, version: '1' });
    offer('stable-security', ...['lib', 'app'].map((name) => ({ name, version: '2' })));
    const mark = (...words: readonly string[]): string =>
      execFileSync('apt-mark', words, { env: { APT_CONFIG: at('apt.conf') }, encoding: 'utf8' });
    mark('auto', 'lib');
    expect(patch({ PT_updates: 'security' })).toBe('app 1 -> 2\nlib 1 -> 2\n');
    expect(mark('showauto')).toBe('lib\n');
  });
});
