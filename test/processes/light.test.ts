/** What people and nodes notice of Futurestore's size. These numbers do not depend on how busy the machine is. */
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { MeasuredRelay } from '../support/measured-relay.ts';
import { ProcessCluster, run, sleep } from '../support/process-cluster.ts';

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 1, settings: { gateway: { workers: 1 } } });
});
afterAll(() => cluster.close());

/** The files of each thread. `use` gets a directory for NODE_V8_COVERAGE, where Node.js writes which scripts it has run. */
const filesLoaded = async (
  name: string,
  use: (directory: string) => Promise<void>,
): Promise<readonly (readonly string[])[]> => {
  const directory = cluster.path(`loaded-by-${name}`);
  mkdirSync(directory);
  await use(directory);
  const urlsIn = (file: string): readonly string[] => {
    const { result } = JSON.parse(readFileSync(join(directory, file), 'utf8')) as {
      readonly result: readonly { readonly url: string }[];
    };
    return result.map(({ url }) => url).filter((url) => url.startsWith('file:'));
  };
  const threads = readdirSync(directory).map(urlsIn);
  expect(threads.flat().length).toBeGreaterThan(3);
  return threads;
};

test('a server loads few files', async () => {
  const threads = await filesLoaded('server', async (directory) => {
    await cluster.signal(1, 'SIGTERM');
    cluster.startServer(1, { prefix: ['env', `NODE_V8_COVERAGE=${directory}`] });
    await cluster.ready();
    await cluster.signal(1, 'SIGTERM');
  });
  cluster.startServer(1);
  await cluster.ready();
  const loaded = [...new Set(threads.flat())];
  expect(loaded.length).toBeLessThanOrEqual(100);
  const gateway = threads.find((urls) => urls.some((url) => url.endsWith('/gateway-thread.js')));
  // The profile comes with the parser for YAML.
  expect(gateway?.filter((url) => /\/chunks\/(client|profile)-[\w-]{8}\.js$/.test(url))).toEqual([]);
  // The library for certificates is the largest file, and only for revocation lists.
  expect(loaded.filter((url) => url.includes('/x509'))).toEqual([]);
});

test('get loads few files', async () => {
  await (await cluster.connect()).resolve('a/key', 'value');
  const threads = await filesLoaded('get', async (directory) => {
    const got = await run(['get', 'a/key', '--profile', cluster.path('admin.yaml')], {
      env: { NODE_V8_COVERAGE: directory },
    });
    expect(got).toMatchObject({ code: 0, stdout: 'value' });
  });
  expect(threads.flat().length).toBeLessThanOrEqual(12);
});

test('no file imports a module of Node.js, which takes longer than asking for it', () => {
  const chunks = new URL('../../dist/chunks/', import.meta.url);
  const imports = readdirSync(chunks).flatMap(
    (file) => readFileSync(new URL(file, chunks), 'utf8').match(/^import .*"node:.*/gm) ?? [],
  );
  expect(imports).toEqual([]);
});

describe('a relay at rest, after orders and thousands of requests', () => {
  const nodeVersion = Number.parseInt(process.versions.node, 10);
  let relay: MeasuredRelay;

  beforeAll(async () => {
    relay = await MeasuredRelay.start(cluster);
    await relay.work(6, 100);
  });
  afterAll(() => relay.close());

  // V8 gives memory back some seconds after the last request. How much of its program a process has depends on the kernel, too.
  test('has little memory of its own', async () => {
    await expect.poll(() => relay.memory().own).toBeLessThan(nodeVersion === 20 ? 15 : 23);
  });

  test.runIf(nodeVersion === 20)('takes less than 64 MB with all of its program', async () => {
    await expect.poll(() => relay.memory().resident).toBeLessThan(64);
  });

  test.runIf(nodeVersion >= 26)('takes less than 60 MB with the Node.js of the packages', async () => {
    await expect.poll(() => relay.memory().resident).toBeLessThan(60);
    expect(relay.errors).toBe('');
  });

  test('is hardly ever woken up', async () => {
    const inTwoSeconds = async (): Promise<number> => {
      const before = relay.wakeUps();
      await sleep(2000);
      return relay.wakeUps() - before;
    };
    await expect.poll(inTwoSeconds).toBeLessThan(10);
  });

  // Last, because it takes memory and wakes the relay up.
  test('loads what its metrics need when they are asked for', async () => {
    const metrics = await relay.metrics();
    expect(metrics).toMatch(/^futurestore_relay_connected 1$/m);
    expect(metrics).toMatch(/^futurestore_relay_requests_total\{.*\} \d{3}$/m);
    expect(metrics).toMatch(/^process_resident_memory_bytes \d+$/m);
  });
});
