/**
 * Builds the Dockerfile with Buildah, and runs the services of the Compose example from that image. There is no Docker engine, and Buildah's
 * chroot isolation has neither a process 1 nor a read-only root, so each service gets its namespaces from `unshare`. They share one private network.
 */
import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import {
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { hasPrograms } from '../support/requirements.ts';

interface Service {
  readonly user?: string;
  readonly read_only?: boolean;
  readonly cap_add?: readonly string[];
  readonly entrypoint: readonly string[] | null;
  readonly command: readonly string[] | null;
  readonly environment?: Readonly<Record<string, string>>;
  readonly healthcheck?: { readonly test: readonly string[] };
  readonly volumes: readonly {
    readonly source: string;
    readonly target: string;
    readonly read_only?: boolean;
  }[];
}

interface Image {
  readonly User: string;
  readonly WorkingDir: string;
  readonly Entrypoint: readonly string[];
  readonly Env: readonly string[];
}

interface Container {
  readonly child: ChildProcess;
  readonly exited: Promise<unknown>;
  output: string;
}

const servers = ['server-1', 'server-2', 'server-3'];
const containers: Container[] = [];
let directory: string;
let services: Readonly<Record<string, Service>>;
let image: Image;
let root: string;
let network: ChildProcess | undefined;

const outputOf = async (program: string, ...args: string[]): Promise<string> =>
  (await promisify(execFile)(program, args)).stdout.trim();

const buildah = (...args: string[]): Promise<string> =>
  outputOf(
    'buildah',
    '--storage-driver=vfs',
    `--root=${directory}/storage`,
    `--runroot=${directory}/run`,
    ...args,
  );

/** This machine's Node.js and npm, with the few programs that the Dockerfile, the example and `start` call. */
const buildBaseImage = async (): Promise<void> => {
  const container = await buildah('from', 'scratch');
  const base = await buildah('mount', container);
  const copy = (from: string, to = from): void =>
    cpSync(realpathSync(from), join(base, to), { recursive: true, dereference: true });
  for (const name of ['node', 'sh', 'env', 'mkdir', 'mv', 'cp', 'ln', 'chmod', 'chown', 'setpriv']) {
    const program = await outputOf('which', name);
    copy(program, `/usr/bin/${name}`);
    for (const library of (await outputOf('ldd', program)).match(/\/\S+/g) ?? []) copy(library);
  }
  // Native addons link to these parts of glibc, even if Node.js does not.
  const [libc = ''] = /\/\S+\/libc\.so\.6/.exec(await outputOf('ldd', process.execPath)) ?? [];
  for (const name of ['librt.so.1', 'libdl.so.2', 'libpthread.so.0', 'libutil.so.1'])
    copy(join(dirname(libc), name));
  copy(dirname(dirname(realpathSync(await outputOf('which', 'npm')))), '/usr/lib/npm');
  symlinkSync('../lib/npm/bin/npm-cli.js', join(base, 'usr/bin/npm'));
  symlinkSync('usr/bin', join(base, 'bin'));
  for (const name of ['tmp', 'root', 'etc', 'usr/local/bin'])
    mkdirSync(join(base, name), { recursive: true });
  writeFileSync(join(base, 'etc/passwd'), 'root:x:0:0::/root:/bin/sh\n');
  // The build uses this machine's registry and cache.
  const authorities = '/etc/ssl/certs/ca-certificates.crt';
  copy(authorities);
  const registry = await outputOf('npm', 'config', 'get', 'registry');
  writeFileSync(
    join(base, 'root/.npmrc'),
    `registry=${registry}\ncafile=${authorities}\ncache=/cache\nprefer-offline=true\n`,
  );
  await buildah('config', '--env', 'PATH=/usr/local/bin:/usr/bin', container);
  await buildah('commit', '--rm', container, 'localhost/base');
};

/** As in Docker, a new volume gets the owner of the image's directory. */
const volume = (name: string, target: string): string => {
  const path = join(directory, 'volumes', name);
  if (mkdirSync(path, { recursive: true }) !== undefined && existsSync(join(root, target))) {
    const { uid, gid } = statSync(join(root, target));
    chownSync(path, uid, gid);
  }
  return path;
};

const start = (name: string, replacedCommand?: readonly string[]): Container => {
  const service = services[name];
  if (service?.read_only !== true) throw new Error(`there is no read-only service ${name}`);
  const [uid, gid] = (service.user ?? image.User).split(':');
  const capabilities = ['-all', ...(service.cap_add ?? []).map((one) => `+${one.toLowerCase()}`)];
  const command = replacedCommand ?? [
    ...(service.entrypoint ?? image.Entrypoint),
    ...(service.command ?? []),
  ];
  const args = [
    [`--net=/proc/${network?.pid}/ns/net`, 'unshare', '--mount', '--pid', '--kill-child'],
    ['sh', 'test/support/container.sh', root],
    service.volumes.map(
      ({ source, target, read_only }) => `${volume(source, target)}:${target}:${read_only ? 'ro' : 'rw'}`,
    ),
    [
      '--',
      'chroot',
      root,
      '/usr/bin/setpriv',
      `--reuid=${uid}`,
      `--regid=${gid}`,
      '--clear-groups',
      '--pdeathsig=keep',
    ],
    ['--no-new-privs', `--bounding-set=${capabilities.join()}`],
    ['env', '-i', `--chdir=${image.WorkingDir}`, 'HOME=/', ...image.Env],
    Object.entries(service.environment ?? {}).map((entry) => entry.join('=')),
    command.map((word) => word.replaceAll('$$', '$')),
  ];
  const child = spawn('nsenter', args.flat(), { stdio: ['ignore', 'pipe', 'pipe'] });
  const container = { child, exited: once(child, 'close'), output: '' };
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (container.output += text));
  containers.push(container);
  return container;
};

const succeeded = async (container: Container): Promise<string> => {
  await container.exited;
  expect(container.child.exitCode, container.output).toBe(0);
  return container.output;
};

const isHealthy = async (name: string): Promise<boolean> => {
  const check = start(name, services[name]?.healthcheck?.test.slice(1) ?? ['false']);
  await check.exited;
  return check.child.exitCode === 0;
};

/** The agent comes first. */
const up = async (): Promise<readonly Container[]> => {
  await succeeded(start('setup'));
  const running = servers.map((name) => start(name));
  for (const [index, name] of servers.entries())
    await expect
      .poll(async () => (await isHealthy(name)) || running[index]?.output, { interval: 1000 })
      .toBe(true);
  return [start('agent'), ...running];
};

const down = async (running: readonly Container[]): Promise<void> => {
  for (const container of running) {
    const pid = Number(await outputOf('ps', '-o', 'pid=', '--ppid', String(container.child.pid)));
    const status = readFileSync(`/proc/${pid}/status`, 'utf8');
    expect(status).toMatch(/^Uid:\t7421\t/m);
    expect(status).toMatch(/^NSpid:.*\t1$/m);
    expect(readFileSync(`/proc/${pid}/mounts`, 'utf8')).toMatch(/^\S+ \/ \S+ ro\b/m);
    process.kill(pid, 'SIGTERM');
    await succeeded(container);
  }
};

const filesInVolumes = (ending: string): string[] =>
  readdirSync(join(directory, 'volumes'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith(ending))
    .sort();

const isRoot = process.getuid?.() === 0;
if (!isRoot) console.warn('SKIPPED: containers need root');

describe.skipIf(!isRoot || !hasPrograms('buildah', 'docker-compose', 'ip'))('the Compose example', () => {
  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'futurestore-containers-'));
    const file = '--file=examples/compose/compose.yaml';
    ({ services } = JSON.parse(
      await outputOf('docker-compose', file, '--profile=admin', 'config', '--format=json'),
    ));
    await buildBaseImage();
    const cache = `--volume=${await outputOf('npm', 'config', 'get', 'cache')}:/cache`;
    await buildah(
      'build',
      '--isolation=chroot',
      '--pull-never',
      cache,
      '--build-arg=BASE_IMAGE=localhost/base',
      '--tag=futurestore',
      '.',
    );
    image = JSON.parse(await buildah('inspect', '--type=image', 'futurestore')).OCIv1.config;
    root = await buildah('mount', await buildah('from', '--pull-never', 'futurestore'));
    writeFileSync(join(root, 'etc/hosts'), `127.0.0.1 localhost ${servers.join(' ')}\n`, { mode: 0o644 });
    const holder = spawn('unshare', ['--net', 'sh', '-ec', 'ip link set lo up; echo; read -r _']);
    network = holder;
    await once(holder.stdout, 'data');
  }, 1_200_000);

  afterAll(async () => {
    for (const { child } of containers) child.kill('SIGKILL');
    await Promise.all(containers.map(({ exited }) => exited));
    network?.kill();
    rmSync(directory, { recursive: true, force: true });
  });

  test('serves its agent, stops gracefully, and keeps its data and certificates', async () => {
    const certificates = (): string[] =>
      filesInVolumes('.pem').map((file) => readFileSync(join(directory, 'volumes', file), 'utf8'));
    const change = 'nodes/web1/config/workers\tresolved\t8';
    const first = await up();
    await succeeded(start('admin', [...image.Entrypoint, 'resolve', 'nodes/web1/config/workers', '8']));
    await expect.poll(() => first[0]?.output).toContain(change);
    await down(first);
    expect(await isHealthy('server-1')).toBe(false);

    const before = certificates();
    const second = await up();
    await expect.poll(() => second[0]?.output).toContain(change);
    expect(certificates()).toEqual(before);
    await down(second);
  });

  test('gives each server and the agent only its own private keys', async () => {
    await succeeded(start('setup'));
    expect(filesInVolumes('.key').filter((file) => !file.startsWith('cluster/'))).toEqual([
      ...[1, 2, 3].flatMap((n) => [`config-${n}/server-${n}/peer.key`, `config-${n}/server-${n}/server.key`]),
      'web1/web1.key',
    ]);
  });
});
