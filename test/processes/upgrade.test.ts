import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import process from 'node:process';
import {
  afterAll,
  afterEach,
  beforeAll,
  describe,
  expect,
  onTestFinished,
  test,
  type TestContext,
} from 'vitest';
import { Load } from '../chaos/load.ts';
import { checkHistory, problemsOf } from '../history/index.ts';
import { buildOf, firstRelease, lastOfSeries03, previousRelease } from '../support/other-build.ts';
import type { OtherBuild } from '../support/other-build.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { realTolerances } from '../workloads/index.ts';

/** The builds to upgrade from, unless the environment names another commit. */
const revisions = process.env['FUTURESTORE_UPGRADE_FROM']?.split(',') ?? [firstRelease, lastOfSeries03];

/** The other build is made first. That takes ten seconds on a quiet machine, and minutes on a busy one. */
const buildTimeoutMs = 1_200_000;

let cluster: ProcessCluster | undefined;
afterEach(async () => {
  await cluster?.close();
  cluster = undefined;
});

type Build = 'old' | 'new';

/** Three servers, each of the old or the new build, under load. */
class MixedCluster {
  readonly processes: ProcessCluster;
  readonly #old: OtherBuild;
  readonly #builds = new Map<number, Build>();
  readonly #load: Load;

  private constructor(processes: ProcessCluster, old: OtherBuild, load: Load) {
    this.processes = processes;
    this.#old = old;
    this.#load = load;
  }

  /** The old build makes the files, since an upgrade finds what is there. */
  static async start(old: OtherBuild, builds: readonly Build[]): Promise<MixedCluster> {
    const processes = await ProcessCluster.create({
      servers: builds.length,
      command: old.command,
      settings: { log_retain: '1MiB', election_timeout: '500ms', heartbeat_interval: '50ms' },
    });
    cluster = processes;
    const profile = processes.path('admin.yaml');
    for (const [index, build] of builds.entries()) {
      processes.startServer(index + 1, build === 'old' ? { command: old.command } : {});
    }
    await processes.ready();
    const mixed = new MixedCluster(processes, old, new Load({ profile, clients: 3, seed: 1 }));
    for (const [index, build] of builds.entries()) mixed.#builds.set(index + 1, build);
    return mixed;
  }

  /** Starts a server that is down, with the build that it had or with another one. */
  async start(id: number, build: Build = this.#builds.get(id) ?? 'new'): Promise<void> {
    this.#builds.set(id, build);
    this.processes.startServer(id, build === 'old' ? { command: this.#old.command } : {});
    await this.processes.ready();
  }

  async restart(id: number, build?: Build): Promise<void> {
    await this.processes.signal(id, 'SIGTERM');
    await this.start(id, build);
    await this.goesOn();
  }

  /** Waits until a write is answered that was sent after this call. */
  async goesOn(): Promise<void> {
    const sinceMs = performance.timeOrigin + performance.now();
    await eventually(
      'writes are acknowledged',
      async () => this.#load.progress.lastAcknowledged.callMs > sinceMs,
    );
  }

  async makeLeader(id: number): Promise<void> {
    await eventually(`server ${id} leads`, async () => {
      if ((await this.processes.someLeader()) === id) return true;
      await run(['transfer-leader', String(id), '--profile', this.processes.path('admin.yaml')]);
      return false;
    });
    await this.goesOn();
  }

  /** Keeps a server away until it needs a snapshot, which the present leader sends. */
  async bringBackBySnapshot(id: number): Promise<void> {
    await this.processes.kill(id);
    const leader = await this.processes.someLeader();
    const client = await this.processes.connect({ server: leader });
    for (let round = 0; round < 40; round += 1) {
      await client.resolve(`filler/${round}`, 'x'.repeat(100_000), { supersede: true, timeoutMs: 20_000 });
    }
    await this.start(id);
    await eventually('a snapshot was received', async () => {
      return ((await this.processes.metric(id, 'futurestore_snapshots_received_total')) ?? 0) > 0;
    });
    await this.goesOn();
  }

  /** Causes the log's newest commands, if all members can read them, and waits until all servers have applied them. */
  async logNewestCommands(): Promise<void> {
    const client = await this.processes.connect({ server: 1 });
    await client.resolve('secret', 'old', { sensitive: true });
    await expect(client.resolve('secret', 'new', { supersede: true })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
    await client.resolve('setting', 'on', { ttlMs: 3_600_000 });
    await client.resolve('setting', 'on', { supersede: true });
    for (const server of this.processes.ids) await (await this.processes.connect({ server })).get('secret');
  }

  /** Ends the load, and checks that nothing is lost, that every answer was true, and that all servers hold the same. */
  async finish(): Promise<void> {
    await sleep(500);
    const report = await this.#load.stop();
    expect(report.violations).toEqual([]);
    expect(report.acknowledged.length).toBeGreaterThan(100);
    const judged = checkHistory(report.history, realTolerances);
    expect(problemsOf(judged, ['linearizable', 'awaits end', 'subscriptions converge'])).toEqual([]);
    const states: string[] = [];
    for (const id of this.processes.ids) {
      const client = await this.processes.connect({ server: id });
      // From a linearizable read on the server's own state is at least as new.
      await client.get('chaos/end', { timeoutMs: 20_000 });
      const values = new Map<string, string>();
      const futures: string[] = [];
      for await (const future of client.listAll('**', { values: true, stale: true })) {
        values.set(future.key, Buffer.from(future.value ?? []).toString());
        futures.push(`${future.key} ${future.generation} ${future.state} ${future.revision}`);
      }
      const lost = report.acknowledged.filter(([key, value]) => values.get(key) !== value);
      expect(lost, `lost on server ${id}`).toEqual([]);
      states.push(futures.join('\n'));
    }
    expect(states[1] === states[0] && states[2] === states[0], 'all servers hold the same').toBe(true);
  }
}

describe.each(revisions)('a cluster of this build and %s', (revision) => {
  let found: OtherBuild | string = 'not looked for';
  beforeAll(async () => {
    found = await buildOf(revision);
    if (typeof found === 'string') console.warn(`SKIPPED: no upgrade from another build is tested: ${found}`);
  }, buildTimeoutMs);
  afterAll(() => {
    if (typeof found !== 'string') found.close();
  });

  // Promise: mixed-versions
  test.for<{ readonly name: string; readonly builds: readonly [Build, Build, Build] }>([
    { name: 'one old server among two new ones', builds: ['old', 'new', 'new'] },
    { name: 'one new server among two old ones', builds: ['new', 'old', 'old'] },
  ])('$name: they serve, restart, and send each other snapshots', async ({ builds }, { skip }) => {
    if (typeof found === 'string') {
      skip(found);
      return;
    }
    const mixed = await MixedCluster.start(found, builds);
    await mixed.goesOn();
    await mixed.makeLeader(2);
    await mixed.bringBackBySnapshot(1);
    await mixed.makeLeader(1);
    await mixed.bringBackBySnapshot(2);
    for (const id of mixed.processes.ids) await mixed.restart(id);
    await mixed.finish();
  });

  // Promise: bounded-store
  test('the first upgraded server enforces its size limit', async ({ skip }) => {
    if (typeof found === 'string') {
      skip(found);
      return;
    }
    cluster = await ProcessCluster.create({ servers: 2, command: found.command });
    appendFileSync(cluster.configuration(1), 'limits: { store_size: 8MiB }\n');
    cluster.startServer(1);
    cluster.startServer(2, { command: found.command });
    await cluster.ready();
    const client = await cluster.connect({ server: 1 });
    const writes = Array.from({ length: 10 }, (_, at) =>
      client.resolve(`fill/${at}`, new Uint8Array(2 ** 20)),
    );
    const refused = (await Promise.allSettled(writes)).filter(({ status }) => status === 'rejected');
    expect(refused).toMatchObject(Array.from({ length: 4 }, () => ({ reason: { code: 'QUOTA_EXCEEDED' } })));
    // This needs the older server, which must have read all entries.
    await (await cluster.connect({ server: 2 })).delete('fill/0');
  });

  // Promise: mixed-versions
  test('under load, all servers but one are upgraded and rolled back, and then all are upgraded', async ({
    skip,
  }) => {
    if (typeof found === 'string') {
      skip(found);
      return;
    }
    const mixed = await MixedCluster.start(found, ['old', 'old', 'old']);
    await mixed.goesOn();
    for (const id of [1, 2]) await mixed.restart(id, 'new');
    await mixed.logNewestCommands();
    for (const id of [1, 2]) await mixed.restart(id, 'old');
    for (const id of mixed.processes.ids) await mixed.restart(id, 'new');
    await mixed.finish();
  });
});

// Promise: mixed-versions
test(
  'under load, all servers are upgraded, and rolled back to the previous release by restarting',
  { timeout: buildTimeoutMs },
  async (context: TestContext) => {
    const previous = await buildOf(previousRelease);
    if (typeof previous === 'string') context.skip(previous);
    onTestFinished(() => previous.close());
    const mixed = await MixedCluster.start(previous, ['old', 'old', 'old']);
    await mixed.goesOn();
    for (const id of mixed.processes.ids) await mixed.restart(id, 'new');
    await mixed.logNewestCommands();
    // Each server applies, as the previous release, what the others have logged while it was down.
    for (const id of mixed.processes.ids) await mixed.restart(id, 'old');
    const setting = await (await mixed.processes.connect({ server: 2 })).get('setting');
    expect([setting?.state, setting?.expiresAtMs]).toEqual(['resolved', undefined]);
    await mixed.finish();
  },
);
