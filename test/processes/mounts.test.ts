/** Nothing deletes the files of a mounted share. The mounts exist only in the relay's own namespace, below the test's directory. */
import { execFile, spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import process from 'node:process';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { packageParts } from '../../scripts/packaging/contents.ts';
import { connectWithProfile } from '../../src/client/index.ts';
import { attachTransfer, planTexts, runOnNode } from '../../src/orchestration/operations/index.ts';
import { interruptedStreams } from '../support/interrupted-streams.ts';
import { OrderNodes } from '../support/order-nodes.ts';
import { command, eventually, ProcessCluster } from '../support/process-cluster.ts';
import { puppetVersion } from '../support/puppet-agents.ts';

describe.skipIf(spawnSync('unshare', ['--mount', 'true']).status !== 0)('a mounted share', () => {
  let cluster: ProcessCluster;
  let nodes: OrderNodes;
  const path = (...names: string[]): string => cluster.path(...names);
  const write = (name: string, content: string | Uint8Array = ''): void => {
    mkdirSync(dirname(path(name)), { recursive: true });
    writeFileSync(path(name), content);
  };

  beforeAll(async () => {
    cluster = await ProcessCluster.start({ servers: 1 });
    nodes = new OrderNodes(cluster);
    const profile = { orders: { take: ['file', 'command', 'script'] } };
    await nodes.add('web1', await cluster.connect(), profile, ['unshare', '--mount']);
    write('share/invoice', 'the only copy');
  });
  afterEach(() => expect(readFileSync(path('share/invoice'), 'utf8')).toBe('the only copy'));
  afterAll(async () => {
    await nodes?.close();
    await cluster?.close();
  });

  /** Runs a program in the relay's namespace. */
  const onNode = (...words: string[]): Promise<{ code: unknown; output: string }> =>
    new Promise((settle) => {
      const line = ['--mount', `--target=${nodes.processId('web1')}`, 'env', `--chdir=${path()}`, ...words];
      execFile('nsenter', line, (error, stdout, stderr) =>
        settle({ code: error?.code ?? 0, output: stdout + stderr }),
      );
    });
  const futurestore = (...words: string[]) =>
    onNode(process.execPath, command, ...words, '--nodes', 'web1', '--profile', 'admin.yaml');

  /** A bind mount has the device number of the directory around it. */
  const mount = async (name: string, source = 'share'): Promise<void> => {
    await onNode('mkdir', '-p', name);
    expect(await onNode('mount', '--bind', source, name)).toEqual({ code: 0, output: '' });
  };

  test('is named by an upload that would replace it, also behind a link and with an odd name', async () => {
    write('site/index.html', 'new');
    write('srv/site/index.html', 'old');
    const place = String.raw`srv/site/a/up \loads 1`;
    const shown = path(place).replace('\\', '\\\\');
    await mount(place);
    await mount('srv/site2');
    symlinkSync('srv', path('link'));
    for (const options of [[], ['--replace']]) {
      const { code, output } = await futurestore('file', 'upload', 'site', `${path('link')}/`, ...options);
      expect([code, output]).toEqual([3, expect.stringContaining(`is mounted at ${shown}: unmount`)]);
    }
    expect(readdirSync(path('srv'))).toEqual(['site', 'site2']);
    expect(readFileSync(path('srv/site/index.html'), 'utf8')).toBe('old');

    await onNode('umount', place);
    expect((await futurestore('file', 'upload', 'site', `${path('link')}/`, '--replace')).code).toBe(0);
    expect(readdirSync(path('srv/site'))).toEqual(['index.html']);
  });

  test('stays in place if it is mounted during the upload', async () => {
    write('late/large', randomBytes(10_000_000));
    write('var/late/old');
    const client = connectWithProfile(path('admin.yaml'));
    onTestFinished(() => client.close());
    client.openStream = interruptedStreams(client, () => mount('var/late/uploads')).openStream;
    const context = {
      client,
      timeoutMs: 100_000,
      source: planTexts({}),
      now: Date.now,
      notify: () => undefined,
    };
    const destination = `${path('var')}/`;
    const work = { kind: 'file', action: 'upload', source: 'late', destination, replace: true } as const;
    const { cause } = await runOnNode(context, await attachTransfer(context, work, path()), { node: 'web1' });
    expect(cause).toContain(`is mounted at ${path('var/late/uploads')}`);
    expect(readdirSync(path('var/late'))).toEqual(['old', 'uploads']);
  });

  test('is named by a download that would replace it', async () => {
    write('logs/today');
    await mount('got/web1/logs/archive');
    const { code, output } = await futurestore('file', 'download', path('logs'), 'got');
    expect([code, output]).toEqual([3, expect.stringContaining(`at ${path('got/web1/logs/archive')}`)]);
  });

  test("is all that remains of a script's directory, if the script leaves it mounted there", async () => {
    const directory = '"$(dirname "$0")"';
    write('mounts.sh', `#!/bin/sh\ncd ${directory} && mkdir mnt && mount --bind "$1" mnt && pwd > "$2"\n`);
    expect((await futurestore('script', 'run', 'mounts.sh', path('share'), path('where'))).code).toBe(0);
    const where = readFileSync(path('where'), 'utf8').trim();
    await eventually('the relay has cleaned up', async () => readdirSync(where).join() === 'mnt');
    expect((await futurestore('command', 'run', 'true')).code).toBe(0);
  });

  /** Moves the paths in a script or manifest below the directory `root`. */
  const below = (root: string, text: string): string =>
    text.replaceAll(/(?<=[ '])\/(?=etc\/|var\/)/g, `${path(root)}/`);

  /** Returns a check that only the mounts are left. */
  const install = async (root: string): Promise<() => Promise<void>> => {
    const server = `${root}/var/lib/futurestore-server`;
    for (const name of ['data/CURRENT', '.hidden', 'x y/old']) write(`${root}.disk/${name}`);
    write(`${root}/etc/futurestore/key`);
    write(`${root}/var/lib/futurestore-relay/queue/1`);
    symlinkSync(path('share'), path(root, 'etc/futurestore/link'));
    await mount(server, `${root}.disk`);
    await mount(`${server}/backups`);
    await mount(`${root}/var/lib/futurestore-relay/a b/0 1`);
    return async () => {
      expect(readdirSync(path(`${root}.disk`))).toEqual(['backups']);
      expect(readdirSync(path(root, 'var/lib/futurestore-relay'))).toEqual(['a b']);
      expect(existsSync(path(root, 'etc/futurestore'))).toBe(false);
      expect((await onNode('ls', `${server}/backups`)).output).toBe('invoice\n');
    };
  };

  test.each(['dash', 'bash'])(
    "survives the package's purge in %s, which empties the server's disk",
    async (shell) => {
      const expectOnlyMounts = await install(shell);
      // The function keeps the script from finding the user, and so from deleting it.
      const script = `getent() { false; }\n${below(shell, packageParts(resolve('.')).scripts.purged)}`;
      const { code, output } = await onNode(shell, '-ec', script);
      expect([code, output]).toEqual([0, expect.stringContaining('/backups is a mount point')]);
      await expectOnlyMounts();
    },
  );

  test.skipIf(puppetVersion === undefined)(
    'survives the removal by Puppet, whose next run changes nothing',
    async () => {
      const expectOnlyMounts = await install('puppet');
      for (const name of ['manifests/removal.pp', 'templates/except-mounts.sh.epp'])
        write(`modules/futurestore/${name}`, below('puppet', readFileSync(resolve('puppet', name), 'utf8')));
      const [resource = ''] =
        /futurestore::removal \{[^}]*\}/.exec(readFileSync('puppet/manifests/package.pp', 'utf8')) ?? [];
      const apply = () =>
        onNode(
          `RUBYOPT=-r${resolve('test/support/ruby/without_metadata_services')}`,
          'puppet',
          'apply',
          '--detailed-exitcodes',
          ...['confdir', 'vardir', 'rundir', 'logdir', 'publicdir'].map((name) => `--${name}=${path(name)}`),
          `--modulepath=${path('modules')}`,
          `--execute=${below('puppet', resource)}`,
        );
      expect(await apply()).toMatchObject({ code: 2 });
      await expectOnlyMounts();
      expect(await apply()).toMatchObject({ code: 0 });
    },
  );
});
