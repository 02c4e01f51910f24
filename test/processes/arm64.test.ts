/** The arm64 package, as `npm run package` builds it: its Node.js and LevelDB run a server and a relay under qemu-user. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { builtVersion, packageParts } from '../../scripts/packaging/contents.ts';
import { debOf } from '../../scripts/packaging/deb.ts';
import { nodeBinary } from '../../scripts/packaging/node-binary.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { hasPrograms } from '../support/requirements.ts';

const execute = promisify(execFile);
const libraries = '/usr/aarch64-linux-gnu';
const hasLibraries = ['libstdc++.so.6', 'libatomic.so.1'].every((name) =>
  existsSync(join(libraries, 'lib', name)),
);
if (!hasLibraries)
  console.warn('SKIPPED: this machine lacks libstdc++6-arm64-cross or libatomic1-arm64-cross');

/** Only for what hangs: emulation is slow. */
const patienceMs = 900_000;

test.skipIf(!hasPrograms('qemu-aarch64', 'dpkg-deb') || !hasLibraries)(
  'a value written through an arm64 relay survives a crash of the arm64 server',
  { timeout: 2 * patienceMs },
  async () => {
    const root = mkdtempSync(join(tmpdir(), 'futurestore-arm64-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    const archive = join(root, 'arm64.deb');
    writeFileSync(archive, await debOf(packageParts(resolve('.'), await nodeBinary('arm64')), 'arm64', 0));
    await execute('dpkg-deb', ['--extract', archive, root]);
    const node = join(root, 'usr/lib/futurestore/node');
    const command = join(root, 'usr/lib/futurestore/dist/cli/futurestore.js');
    // qemu is called by name, so that the machine needs no binfmt entry. The Cortex-A72 has only ARMv8.0.
    const emulation = ['-L', libraries, '-cpu', 'cortex-a72'];

    const cluster = await ProcessCluster.create({ servers: 1, node });
    onTestFinished(() => cluster.close());
    const startServer = async (): Promise<void> => {
      cluster.startServer(1, { command, prefix: ['qemu-aarch64', ...emulation] });
      const isReady = async (): Promise<boolean> => {
        if (!cluster.isRunning(1)) throw new Error(`the server has exited: ${cluster.log(1)}`);
        return (await cluster.adminGet(1, '/readyz'))?.status === 200;
      };
      await eventually('the server is ready', isReady, patienceMs);
    };
    await startServer();
    expect(readFileSync(`/proc/${cluster.processId(1)}/maps`, 'utf8')).toMatch(
      /linux-arm64\/classic-level.*\.node/,
    );

    await run(['cert', 'web1', '--dir', cluster.path()]);
    const socket = join(root, 'relay.sock');
    const options = [
      '--profile',
      cluster.path('agents', 'web1.yaml'),
      '--socket',
      socket,
      '--state',
      join(root, 'state'),
    ];
    const relay = spawn('qemu-aarch64', [...emulation, node, command, 'relay', ...options], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const exited = once(relay, 'exit');
    onTestFinished(async () => {
      relay.kill('SIGKILL');
      await exited;
    });
    const asAdmin = async (...args: readonly string[]): Promise<string> =>
      (await run([...args, '--timeout', '10m', '--profile', cluster.path('admin.yaml')])).stdout.trim();
    expect(await Promise.race([asAdmin('await', 'nodes/web1/relay'), exited])).toContain(
      builtVersion(resolve('.')),
    );
    await eventually('the relay listens', () => Promise.resolve(existsSync(socket)));

    const key = 'nodes/web1/out/architecture';
    const written = await run(['resolve', key, 'arm64', '--timeout', '10m'], {
      env: { FUTURESTORE_SOCKET: socket },
    });
    expect(written.code, written.stderr).toBe(0);
    await cluster.kill(1);
    await startServer();
    expect(await asAdmin('get', key)).toBe('arm64');
  },
);
