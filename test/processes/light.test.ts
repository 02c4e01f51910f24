/** What people and nodes notice of Futurestore's size. These numbers do not depend on how busy the machine is. */
import { mkdtempSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { MeasuredRelay } from '../support/measured-relay.ts';
import { ProcessCluster, run, sleep } from '../support/process-cluster.ts';

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.start({ servers: 1, settings: { gateway: { workers: 1 } } });
});
afterAll(() => cluster.close());

/** The source files that a process loads. `use` gets a directory for NODE_V8_COVERAGE, where Node.js lists the scripts that it ran. */
const sourcesLoaded = async (
  name: string,
  use: (directory: string) => Promise<void>,
): Promise<readonly string[]> => {
  const directory = mkdtempSync(cluster.path(`loaded-by-${name}-`));
  await use(directory);
  const urlsIn = (file: string): readonly string[] => {
    const { result } = JSON.parse(readFileSync(join(directory, file), 'utf8')) as {
      readonly result: readonly { readonly url: string }[];
    };
    return result.map(({ url }) => url).filter((url) => url.startsWith('file:'));
  };
  // The bundler puts a comment with its name before each module's code.
  return [...new Set(readdirSync(directory).flatMap(urlsIn))].flatMap(
    (url) =>
      readFileSync(new URL(url), 'utf8').match(/(?<=^\/\/(?:#region)? )(?:src|node_modules)\/.*/gm) ?? [],
  );
};

const sourcesOf = (command: string, ...args: string[]): Promise<readonly string[]> =>
  sourcesLoaded(command, async (directory) => {
    const env = { NODE_V8_COVERAGE: directory, FUTURESTORE_PROFILE: cluster.path('admin.yaml') };
    expect(await run([command, ...args], { env })).toMatchObject({ code: 0 });
  });

const matching = (sources: readonly string[], pattern: RegExp): readonly string[] =>
  sources.filter((source) => pattern.test(source));

test('a server loads neither the certificate library nor the dashboard', async () => {
  const sources = await sourcesLoaded('server', async (directory) => {
    await cluster.signal(1, 'SIGTERM');
    cluster.startServer(1, { prefix: ['env', `NODE_V8_COVERAGE=${directory}`] });
    await cluster.ready();
    await cluster.signal(1, 'SIGTERM');
  });
  cluster.startServer(1);
  await cluster.ready();
  expect(sources).toContain('src/cli/daemons/gateway-thread.ts');
  expect(matching(sources, /@peculiar|^src\/dashboard\//)).toEqual([]);
  const issuing = await sourcesOf('cert', 'list', '--dir', cluster.path());
  expect(matching(issuing, /@peculiar/)).not.toEqual([]);
});

test.each([
  ['resolve', 'a/key', 'value'],
  ['list', 'a/*'],
])('%s loads the client library, but nothing of the servers', async (verb, ...args) => {
  const sources = await sourcesOf(verb, ...args);
  expect(sources).toContain('src/client/engine.ts');
  expect(matching(sources, /@peculiar|^src\/(store|relay|dashboard)\/|generated\/messages/)).toEqual([]);
});

test('a call keeps its compiled code for the next one', async () => {
  const cache = mkdtempSync(cluster.path('cache-'));
  const env = { XDG_CACHE_HOME: cache, FUTURESTORE_PROFILE: cluster.path('admin.yaml') };
  const savedAfterCall = async (): Promise<readonly number[]> => {
    expect(await run(['resolve', 'a/cached', 'value'], { env })).toMatchObject({ code: 0 });
    const files = matching(readdirSync(join(cache, 'futurestore')), /\.code$/);
    return files.map((file) => statSync(join(cache, 'futurestore', file)).mtimeMs);
  };
  const saved = await savedAfterCall();
  expect(saved).toHaveLength(1);
  expect(await savedAfterCall()).toEqual(saved);
});

test('--help loads no command', async () => {
  const sources = await sourcesOf('--help');
  expect(sources).toContain('src/cli/command/overview.ts');
  expect(matching(sources, /-commands?\.ts$/)).toEqual([]);
});

describe('a relay at rest, after orders and thousands of requests', () => {
  let relay: MeasuredRelay;

  beforeAll(async () => {
    relay = await MeasuredRelay.start(cluster);
    await relay.work(6, 100);
  });
  afterAll(() => relay.close());

  // V8 gives memory back some seconds after the last request. How much of its program a process has depends on the kernel, too.
  test('has little memory of its own', async () => {
    await expect.poll(() => relay.memory().own).toBeLessThan(26);
  });

  test('takes less than 60 MB with all of its program', async () => {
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

  test.each([[['resolve', 'nodes/web1/out/light', 'value']], [['get', 'nodes/web1/out/light']]])(
    'serves a command that loads no library: %j',
    async (words) => {
      const call = async (directory: string): Promise<void> => {
        const env = { NODE_V8_COVERAGE: directory, FUTURESTORE_SOCKET: relay.socket };
        expect(await run(words, { env })).toMatchObject({ code: 0 });
      };
      // If a busy relay needs a second to answer, the full program rightly takes over.
      await expect
        .poll(async () => matching(await sourcesLoaded('call', call), /node_modules|client\/engine/))
        .toEqual([]);
    },
  );

  // Last, because it takes memory and wakes the relay up.
  test('loads what its metrics need when they are asked for', async () => {
    const metrics = await relay.metrics();
    expect(metrics).toMatch(/^futurestore_relay_connected 1$/m);
    expect(metrics).toMatch(/^futurestore_relay_requests_total\{.*\} \d{3}$/m);
    expect(metrics).toMatch(/^process_resident_memory_bytes \d+$/m);
  });
});
