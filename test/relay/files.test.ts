/** Uploads and downloads, from the command to the node's disk, through a real server and relay. */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import {
  afterAll,
  afterEach,
  beforeAll,
  beforeEach,
  describe,
  expect,
  onTestFinished,
  test,
  vi,
} from 'vitest';
import type { CommandClient } from '../../src/cli/index.ts';
import type { Client } from '../../src/client/index.ts';
import { Orchestration, planDirectory } from '../../src/orchestration/index.ts';
import { makeOperatorKey } from '../../src/orchestration/work/index.ts';
import { disconnectedMsMax } from '../../src/orchestration/transfer/index.ts';
import type { RunOptions } from '../cli/support/command.ts';
import { interruptedStreams } from '../support/interrupted-streams.ts';
import { Operator, write } from './support/operator.ts';
import { eventually } from './support/site.ts';

let operator: Operator;
const local = (...names: string[]): string => operator.local(...names);
const remote = (...names: string[]): string => operator.remote(...names);

beforeAll(async () => {
  operator = await Operator.start();
  await operator.relay({});
});
afterAll(() => operator.close());
beforeEach(() => {
  for (const directory of [local(), remote()]) {
    rmSync(directory, { recursive: true });
    mkdirSync(directory);
  }
});
afterEach(async () => {
  vi.restoreAllMocks();
  await operator.node.idle();
});

const withSettings = async (settings: Parameters<Operator['relay']>[0]): Promise<void> => {
  await operator.relay(settings);
  onTestFinished(async () => void (await operator.relay({})));
};

interface Target {
  readonly status: string;
  readonly reason?: string;
  readonly value?: Readonly<Record<string, unknown>>;
  readonly output?: { readonly text: string };
}

const file = async (words: readonly string[], options?: RunOptions): Promise<Target & { code: number }> => {
  const { code, stdout, stderr } = await operator.run(
    ['file', ...words, '--nodes', 'web1', '--json'],
    options,
  );
  if (stdout === '') return { code, status: 'refused', reason: stderr };
  const { steps } = JSON.parse(stdout) as { steps: [{ targets: [Target] }] };
  return { code, ...steps[0].targets[0] };
};

const sumOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

/** Each entry as 'MODE CONTENT', by its path in Latin-1. */
const treeOf = (root: string): Record<string, string> => {
  const found: Record<string, string> = {};
  const visit = (path: string): void => {
    const location = Buffer.from(join(root, path), 'latin1');
    const stats = lstatSync(location);
    const content = stats.isFile() ? readFileSync(location, 'utf8') : stats.isDirectory() ? '/' : '?';
    found[path] = `${(stats.mode & 0o7777).toString(8)} ${content}`;
    if (stats.isDirectory()) for (const name of readdirSync(location, 'latin1')) visit(join(path, name));
  };
  visit('.');
  return found;
};

/** Returns what a copy of it must be. */
const oddTree = (root: string): Record<string, string> => {
  write(join(root, 'bin/run'), 'echo', 0o755);
  write(join(root, 'empty'), '', 0o600);
  write(join(root, `-a "b" 'c' $(d)\n\\`), 'odd');
  write(join(root, 'ünïcödé'), 'utf-8');
  writeFileSync(Buffer.from(join(root, 'caf\xE9'), 'latin1'), 'latin-1');
  mkdirSync(join(root, 'nothing'), 0o750);
  const plain = treeOf(root);
  chmodSync(join(root, 'bin/run'), 0o4755);
  symlinkSync('bin/run', join(root, 'link'));
  symlinkSync('missing', join(root, 'broken'));
  symlinkSync('..', join(root, 'bin/loop'));
  execFileSync('mkfifo', [join(root, 'fifo')]);
  return { ...plain, link: '755 echo' };
};

const midway = (interrupt: (stream: { close(): void }) => unknown): RunOptions & { bytes: () => number } => {
  const { openStream, bytes } = interruptedStreams(operator.client, interrupt);
  const client: NonNullable<RunOptions['client']> & Pick<Client, 'openStream'> = { openStream };
  return { client, bytes };
};

const large = randomBytes(12_000_000);

describe('file upload', () => {
  test('replaces a file by a rename, keeps its mode, and sends nothing if the node has it', async () => {
    write(local('motd'), 'a secret greeting');
    const { ino } = statSync(write(remote('motd'), 'old', 0o640));
    expect(await file(['upload', 'motd', remote('motd')])).toMatchObject({
      code: 0,
      status: 'changed',
      value: { path: remote('motd'), bytes: 17, sum: sumOf(Buffer.from('a secret greeting')) },
    });
    expect(treeOf(remote())).toEqual({ '.': '755 /', motd: '640 a secret greeting' });
    expect(statSync(remote('motd')).ino).not.toBe(ino);
    expect(await operator.stored()).not.toContain('a secret greeting');
    const counted = midway(() => undefined);
    expect(await file(['upload', 'motd', remote()], counted)).toMatchObject({ code: 0, status: 'unchanged' });
    expect(counted.bytes()).toBeLessThan(60);
    expect((await file(['upload', 'motd', remote(), '--mode', '600'])).status).toBe('changed');
    expect(treeOf(remote())['motd']).toBe('600 a secret greeting');
  });

  test('copies a directory with odd names, follows links, and skips what is no file', async () => {
    const expected = oddTree(local('tree'));
    const { code, stderr } = await operator.run([
      'file',
      'upload',
      'tree',
      remote('copy'),
      '--nodes',
      'web1',
    ]);
    expect([code, stderr]).toEqual([0, expect.stringContaining('skipped 3 entries')]);
    expect(treeOf(remote('copy'))).toEqual(expected);
  });

  test('puts a directory into an existing one as mv does, and deletes contents only with --replace', async () => {
    write(local('tree/new'), 'new');
    write(remote('tree/old'), 'old');
    expect((await file(['upload', 'tree', remote()])).reason).toMatch(
      /tree is a directory with other contents/,
    );
    expect(readdirSync(remote('tree'))).toEqual(['old']);
    expect((await file(['upload', 'tree', remote(), '--replace'])).status).toBe('changed');
    expect(Object.keys(treeOf(remote()))).toEqual(['.', 'tree', 'tree/new']);
    expect((await file(['upload', 'tree', remote()])).status).toBe('unchanged');
  });

  test.each(['site', 'live'])(
    'repeated to the destination %s, makes no copy inside the first',
    async (name) => {
      write(local('site/index'), 'one');
      const line = ['upload', 'site', remote(name)];
      expect([(await file(line)).status, (await file(line)).status]).toEqual(['changed', 'unchanged']);
      write(local('site/index'), 'two');
      expect((await file(line)).reason).toMatch(/with --replace/);
      await file([...line, '--replace']);
      expect(treeOf(remote(name))).toEqual({ '.': '755 /', index: '644 two' });
    },
  );

  test('does not guess what an existing directory of the same name is', async () => {
    write(local('app/new'), '');
    write(remote('app/data'), '');
    expect((await file(['upload', 'app', remote('app'), '--replace'])).reason).toMatch(
      /has the source's name/,
    );
    await file(['upload', 'app', remote('app/')]);
    expect(readdirSync(remote('app'))).toEqual(['app', 'data']);
  });

  test("refuses a source that means a directory's contents to cp, and its advice works", async () => {
    write(local('build/index.html'), 'new');
    write(remote('site/index.html'), 'old');
    const refusal = expect.stringMatching(/means a directory's contents.*name the source site/) as string;
    for (const source of ['build/.', 'build/./'])
      expect(await file(['upload', source, remote('site')])).toMatchObject({ code: 2, reason: refusal });
    write(local('up.yaml'), `steps: [{ name: a, upload: build/., destination: ${remote()}, targets: web1 }]`);
    expect(await operator.run(['plan', 'run', 'up.yaml'])).toMatchObject({ code: 2, stderr: refusal });
    expect(readdirSync(remote('site'))).toEqual(['index.html']);

    symlinkSync('build', local('site'));
    expect((await file(['upload', 'site', `${remote()}/`, '--replace'])).code).toBe(0);
    expect(readFileSync(remote('site/index.html'), 'utf8')).toBe('new');
    for (const source of ['build/', '.']) expect((await file(['upload', source, remote()])).code).toBe(0);
    expect(readdirSync(remote()).toSorted()).toEqual(['build', basename(local()), 'site'].toSorted());
  });

  test("keeps the modes in a directory, also of a link's target, and refuses to drop setuid", async () => {
    for (const name of ['db.conf', 'added', 'linked', 'tool', 'spool/job']) write(local('etc', name), 'new');
    write(remote('etc/db.conf'), 'old', 0o600);
    chmodSync(write(remote('etc/tool'), 'old'), 0o4750);
    symlinkSync(write(remote('target'), 'old', 0o400), remote('etc/linked'));
    mkdirSync(remote('etc/spool'));
    chmodSync(remote('etc/spool'), 0o1770);
    expect((await file(['upload', 'etc', remote(), '--replace'])).status).toBe('failed');
    expect(readFileSync(remote('etc/db.conf'), 'utf8')).toBe('old');
    chmodSync(remote('etc/tool'), 0o750);
    expect((await file(['upload', 'etc', remote(), '--replace'])).status).toBe('changed');
    const expected = {
      '.': '755 /',
      added: '644 new',
      'db.conf': '600 new',
      linked: '400 new',
      spool: '1770 /',
      'spool/job': '644 new',
      tool: '750 new',
    };
    expect(treeOf(remote('etc'))).toEqual(expected);
    expect((await file(['upload', 'etc', remote()])).status).toBe('unchanged');
    write(local('etc/db.conf'), 'two');
    expect((await file(['upload', 'etc', remote()])).reason).toMatch(/with other contents/);
    expect(treeOf(remote('etc'))).toEqual(expected);
  });

  test('sets the mode of a plan step', async () => {
    write(local('etc/db.conf'), 'new');
    write(remote('etc/db.conf'), 'old', 0o600);
    const step = {
      name: 'up',
      upload: 'etc',
      destination: remote(),
      replace: true,
      mode: '0640',
      targets: 'web1',
    };
    await operator.run(['plan', 'run', write(local('mode.yaml'), JSON.stringify({ steps: [step] }))]);
    expect(treeOf(remote('etc'))).toEqual({ '.': '750 /', 'db.conf': '640 new' });
    expect((await file(['upload', 'etc', remote(), '--mode', '640'])).status).toBe('unchanged');
    expect((await file(['upload', 'etc', remote(), '--mode', '4755'])).code).toBe(2);
  });

  test.runIf(process.getuid?.() === 0)('sets the owner, or else keeps it', async () => {
    for (const place of [local, remote]) write(place('a'), 'same');
    const upload = (owner: string) => file(['upload', 'a', remote(), '--owner', owner]);
    expect((await upload('nobody:root')).status).toBe('changed');
    expect(statSync(remote('a'))).toMatchObject({ uid: 65_534, gid: 0 });
    expect((await upload('nobody:root')).status).toBe('unchanged');
    expect((await upload('nobody:no-such-group')).reason).toMatch(/no-such-group was not found/);
    write(local('a'), 'other');
    expect((await file(['upload', 'a', remote()])).status).toBe('changed');
    expect(statSync(remote('a'))).toMatchObject({ uid: 65_534, gid: 0 });
  });

  test.runIf(process.getuid?.() === 0)(
    'gives nothing to a user who has taken the name in a directory like /tmp',
    async () => {
      write(local('key'), 'secret', 0o600);
      chownSync(write(remote('key'), ''), 65_534, 0);
      chmodSync(remote(), 0o1777);
      expect((await file(['upload', 'key', remote()])).reason).toMatch(/belongs to another user/);
      await file(['upload', 'key', remote(), '--mode', '600', '--owner', 'root']);
      expect(statSync(remote('key'))).toMatchObject({ uid: 0, mode: 0o10_0600, size: 6 });
    },
  );

  test.runIf(process.getuid?.() === 0)(
    'a relay that is not root refuses to take a file from its owner',
    async () => {
      write(local('key'), 'new');
      write(remote('key'), 'old');
      vi.spyOn(process, 'geteuid').mockReturnValue(65_534);
      expect((await file(['upload', 'key', remote()])).reason).toMatch(/belongs to 0:0, .* --owner/);
      expect(treeOf(remote())).toEqual({ '.': '755 /', key: '644 old' });
    },
  );

  test('refuses a destination that it would have to create or destroy', async () => {
    write(local('a'), 'a');
    mkdirSync(remote('a'));
    execFileSync('mkfifo', [remote('fifo')]);
    expect((await file(['upload', 'a', remote('no/such')])).reason).toMatch(
      /cannot write .*no\/such: .*ENOENT/,
    );
    expect((await file(['upload', 'a', remote()])).reason).toMatch(
      /is a directory, but the source is a file/,
    );
    expect((await file(['upload', 'a', remote('fifo')])).reason).toMatch(/is a special file/);
    expect(await file(['upload', 'a', 'relative'])).toMatchObject({
      code: 2,
      reason: expect.stringMatching(/absolute/),
    });
    expect((await file(['upload', 'b', remote()])).code).toBe(2);
    expect((await file(['upload', 'a', remote('b'), '--noop'])).reason).toMatch(/^would upload /);
    expect(readdirSync(remote())).toEqual(['a', 'fifo']);
  });

  test('finds MODULE/FILE, and shows a progress bar only on a terminal', async () => {
    write(local('modules/shop/files/large'), large);
    let shown = '';
    const options = midway(() =>
      eventually('a bar is shown', () => /\[#+-+\] \d+ % .* of 11\.4 MiB/.test(shown)),
    );
    const line = ['file', 'upload', 'shop/large', remote(), '--nodes', 'web1'];
    const onOutput = (text: string): string => (shown = text);
    // As in a container or on a serial console.
    const terminal = { isTTY: true, terminalSize: { columns: 0, rows: 0 } };
    expect((await operator.run(line, { ...options, ...terminal, msPerLook: 100, onOutput })).code).toBe(0);
    expect(shown).toMatch(/running for/);
    rmSync(remote('large'));
    expect((await operator.run(line)).stdout).toMatch(
      /^web1: uploaded 11.4 MiB to \S+\n\nupload large on web1 .*ok\n$/,
    );
  });

  // Promise: uploads-are-atomic
  test('leaves the old file if the source changes during the transfer', async () => {
    write(local('large'), large);
    write(remote('large'), 'old');
    const changed = Buffer.concat([large.subarray(0, -1), Buffer.from('two')]);
    const result = await file(
      ['upload', 'large', remote()],
      midway(() => write(local('large'), changed)),
    );
    expect(result).toMatchObject({ status: 'failed', reason: expect.stringMatching(/source changed/) });
    expect(treeOf(remote())).toEqual({ '.': '755 /', large: '644 old' });
  });

  test("fails, and leaves nothing behind, when the operator's machine is gone for 90 s", async () => {
    write(local('large'), large);
    const timers = vi.spyOn(globalThis, 'setTimeout');
    const waits = () => timers.mock.calls.filter(([, ms]) => ms === disconnectedMsMax);
    const vanish = async (stream: { close(): void }): Promise<void> => {
      expect(readdirSync(remote())).toEqual([expect.stringMatching(/^\.futurestore-/)]);
      timers.mockClear();
      stream.close();
      await eventually('the node waits for the caller', () => waits().length > 0);
      for (const [giveUp] of waits()) giveUp();
      await operator.node.idle();
    };
    // A machine that is gone reports nothing either.
    const batch: CommandClient['batch'] = (operations, options) =>
      operations[0]?.key.startsWith('nodes/')
        ? Promise.reject(new Error('gone'))
        : operator.client.batch(operations, options);
    const result = await file(['upload', 'large', remote()], { client: { ...midway(vanish).client, batch } });
    expect(result).toMatchObject({
      status: 'failed',
      reason: expect.stringMatching(/not connected for 90 s/),
    });
    expect(readdirSync(remote())).toEqual([]);
  });

  test('Ctrl-C cancels the run', async () => {
    write(local('large'), large);
    const interruption = new AbortController();
    const options = midway(() => {
      interruption.abort();
      return operator.node.idle();
    });
    const result = await file(['upload', 'large', remote()], {
      ...options,
      interruption: interruption.signal,
    });
    expect(result.reason).toMatch(/was cancelled, because it needs this command/);
    await operator.node.idle();
    expect(readdirSync(remote())).toEqual([]);
  });

  test('a full disk fails the order, before the transfer or in the middle of it', async ({ skip }) => {
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=13m', 'tmpfs', remote()], { stdio: 'ignore' });
    } catch {
      skip('a small file system cannot be mounted here');
    }
    onTestFinished(() => void execFileSync('umount', ['-l', remote()]));
    write(local('large'), large);
    const filled = midway(() => write(remote('other'), large.subarray(0, 6e6)));
    expect((await file(['upload', 'large', remote()], filled)).reason).toMatch(
      /cannot write .*large: .*ENOSPC/,
    );
    expect((await file(['upload', 'large', remote()])).reason).toMatch(/not enough space .* needs 11.4 MiB/);
    expect(readdirSync(remote())).toEqual(['other']);
  });
});

describe('file download', () => {
  test("saves a file or a directory in the node's own directory, in place of an earlier one", async () => {
    const expected = oddTree(remote('tree'));
    write(local('out/web1/tree/stale'), '');
    expect(await file(['download', remote('tree/'), 'out'])).toMatchObject({
      code: 0,
      value: { path: local('out/web1/tree'), skipped: 3 },
    });
    expect(treeOf(local('out/web1/tree'))).toEqual(expected);
    expect((await file(['download', '/proc/version', 'out'])).code).toBe(0);
    expect(readFileSync(local('out/web1/version'), 'utf8')).toBe(readFileSync('/proc/version', 'utf8'));
    expect(readdirSync(local('out/web1'))).toEqual(['tree', 'version']);
  });

  test('a problem on either side is the cause of the order', async () => {
    expect((await file(['download', remote('no'), 'out'])).reason).toMatch(/cannot read .*no: .*ENOENT/);
    expect((await file(['download', '/dev/null', 'out'])).reason).toMatch(/is not a regular file/);
    expect(existsSync(local('out'))).toBe(false);
    write(local('out'), '');
    expect((await file(['download', write(remote('a'), 'a'), 'out'])).reason).toMatch(
      /on the caller's machine: .*ENOTDIR/,
    );
  });
});

describe.each(['upload', 'download'])('an interrupted %s', (action) => {
  const interruptions = {
    'the server is unreachable': async () => {
      await operator.site.away();
      await operator.site.back();
    },
    'the relay restarts': () => operator.relay(),
  };

  // Promise: transfers-resume
  test.each(Object.entries(interruptions))('resumes at its offset after %s', async (_, interrupt) => {
    const isUpload = action === 'upload';
    const source = write((isUpload ? local : remote)('large'), large);
    const options = midway(interrupt);
    expect(await file([action, source, isUpload ? remote() : local()], options)).toMatchObject({
      status: 'changed',
    });
    expect(sumOf(readFileSync(isUpload ? remote('large') : local('web1/large')))).toBe(sumOf(large));
    expect(options.bytes()).toBeLessThan(large.length + 2000);
  });
});

describe("the relay's profile", () => {
  test('must accept files', async () => {
    await withSettings({ take: ['script'] });
    expect((await file(['download', '/etc/hostname', 'out'])).reason).toMatch(/does not accept file orders/);
    const order = await operator.node.give({
      kind: 'file',
      action: 'download',
      source: '/a',
      destination: 'b',
    });
    expect((await operator.node.result(order)).cause).toMatch(/does not accept file orders/);
  });

  // Promise: transfers-stay-in-directories
  test('limits both directions to its directories, whatever dots and links say', async () => {
    await withSettings({ directories: [remote('open')] });
    write(local('a'), 'a');
    write(remote('open/b'), 'b');
    write(remote('opener/secret'), 'secret');
    symlinkSync('../opener', remote('open/door'));
    symlinkSync('../opener/secret', remote('open/key'));
    const outside = /outside orders\.directories/;
    for (const path of ['opener', 'open/door', 'open/door/secret'])
      expect((await file(['upload', 'a', remote(path)])).reason, path).toMatch(outside);
    for (const path of ['opener/secret', 'open/door', 'open/door/secret', 'open/key'])
      expect((await file(['download', remote(path), 'out'])).reason, path).toMatch(outside);
    // The path as written counts too, so that an error does not reveal which files exist elsewhere.
    expect((await file(['download', remote('opener/missing'), 'out'])).reason).toMatch(outside);
    expect((await file(['upload', 'a', `${remote('open')}/../opener`])).code).toBe(2);
    const dotted = {
      kind: 'file',
      action: 'download',
      source: `${remote('open')}/../opener`,
      destination: 'b',
    } as const;
    await expect(operator.node.give(dotted)).rejects.toThrow(/absolute path without/);
    expect((await file(['download', remote('open'), 'out'])).value).toMatchObject({ skipped: 2 });
    expect(readdirSync(local('out/web1/open'))).toEqual(['b']);
    // The link is replaced, and not its target.
    expect((await file(['upload', 'a', remote('open/key')])).status).toBe('changed');
    expect(treeOf(remote('opener'))).toEqual({ '.': '755 /', secret: '644 secret' });
  });

  test('a directory that becomes a link during an upload does not redirect it', async () => {
    await withSettings({ directories: [remote('open')] });
    write(local('large'), large);
    for (const name of ['open/in', 'closed']) mkdirSync(remote(name), { recursive: true });
    const swap = () =>
      execFileSync('sh', ['-c', 'cp -r in/. ../closed; mv in moved; ln -s ../closed in'], {
        cwd: remote('open'),
      });
    await file(['upload', 'large', remote('open/in')], midway(swap));
    expect([existsSync(remote('closed/large')), readdirSync(remote('open/moved'))]).toEqual([
      false,
      ['large'],
    ]);
  });

  test('can require a signature', async () => {
    const { publicKey, privateKey } = makeOperatorKey();
    await withSettings({ signed: ['file'], keys: { ops: publicKey } });
    write(local('a'), 'a');
    write(local('ops.key'), privateKey);
    expect((await file(['upload', 'a', remote()])).reason).toMatch(/only with an operator's signature/);
    const { code } = await operator.run(
      ['file', 'upload', 'a', remote(), '--nodes', 'web1', '--key', 'ops.key'],
      { nowMs: Date.now() },
    );
    expect([code, readdirSync(remote())]).toEqual([0, ['a']]);
  });
});

describe('plan steps', () => {
  const plan = (): string =>
    write(
      local('orchestration/files.yaml'),
      JSON.stringify({
        steps: [
          { name: 'gate', command: `test -e ${remote('go')}`, targets: 'web1' },
          { name: 'up', upload: 'conf/a', destination: remote(), targets: 'web1' },
          { name: 'down', download: remote('a'), destination: 'copies', targets: 'web1' },
        ],
      }),
    );

  test('upload and download also in a resumed run, unless the source has changed', async () => {
    plan();
    write(local('orchestration/conf/a'), 'one');
    expect((await operator.run(['plan', 'run', 'files'])).code).toBe(3);
    write(remote('go'), '');
    write(local('orchestration/conf/a'), 'two');
    expect((await operator.run(['plan', 'resume', 'files', '--yes'])).stderr).toMatch(
      /has changed since the run/,
    );
    write(local('orchestration/conf/a'), 'one');
    await expect(new Orchestration(operator.client).resume('files')).rejects.toThrow(
      /needs the files of the machine/,
    );
    expect((await operator.run(['plan', 'resume', 'files', '--yes'])).code).toBe(0);
    expect(readFileSync(local('downloads/copies/web1/a'), 'utf8')).toBe('one');
  });

  test('a resumed run reads no source outside the project, because its record may be forged', async () => {
    plan();
    mkdirSync(local('orchestration/conf'));
    symlinkSync(write(remote('../key'), 'secret'), local('orchestration/conf/a'));
    expect((await operator.run(['plan', 'run', 'files'])).code).toBe(3);
    const resumed = await operator.run(['plan', 'resume', 'files', '--yes']);
    expect(resumed.stderr).toMatch(/outside the working directory/);
  });

  test('Ctrl-C does not cancel a run whose transfers have finished', async () => {
    write(local('orchestration/a'), 'one');
    const steps = [
      { name: 'up', upload: 'a', destination: remote(), targets: 'web1' },
      { name: 'rest', command: `until test -e ${remote('go')}; do sleep 0.05; done`, targets: 'web1' },
    ];
    write(local('orchestration/detach.yaml'), JSON.stringify({ steps }));
    const interruption = new AbortController();
    const { stderr } = await operator.run(['plan', 'run', 'detach'], {
      interruption: interruption.signal,
      onOutput: (text) => void (text.includes('rest: web1') && interruption.abort()),
    });
    write(remote('go'), '');
    expect(stderr).toMatch(/the run is still in progress/);
    expect((await operator.run(['plan', 'status', 'detach', '--follow'])).code).toBe(0);
  });

  test('a program serves them while its client is open', async () => {
    plan();
    write(local('orchestration/conf/a'), 'one');
    const orchestration = new Orchestration(operator.client, { plans: planDirectory(local()) });
    let outcome: string | undefined;
    for await (const status of orchestration.follow(await orchestration.start('files', { skip: ['gate'] })))
      ({ outcome } = status);
    expect([outcome, readdirSync(local('downloads/copies/web1'))]).toEqual(['ok', ['a']]);
  });

  test('are refused where no machine stays connected', async () => {
    plan();
    write(local('orchestration/conf/a'), 'one');
    expect((await operator.run(['plan', 'run', 'files', '--no-wait'])).stderr).toMatch(/remove --no-wait/);
    const request = {
      name: 'a',
      plan: 'files',
      begins: { kind: 'again', calendar: '0 3 * * *' },
      zone: 'UTC',
    } as const;
    await expect(
      new Orchestration(operator.client, { plans: planDirectory(local()) }).addSchedule(request),
    ).rejects.toThrow(/upload: needs a machine that stays connected/);
  });
});
