/** This build beside the previous release, one server at a time. `upgrade-stopped.test.ts` has the releases before that. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import process from 'node:process';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Load } from '../chaos/load.ts';
import { checkHistory, problemsOf } from '../history/index.ts';
import { buildOf, previousRelease } from '../support/other-build.ts';
import type { OtherBuild } from '../support/other-build.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';
import { PuppetAgents } from '../support/puppet-agents.ts';
import { realTolerances } from '../workloads/index.ts';

/** The builds to upgrade from, unless the environment names another commit. */
const revisions = process.env['FUTURESTORE_UPGRADE_FROM']?.split(',') ?? [previousRelease];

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

  /** Causes the log's newest commands, and waits until all servers have applied them. */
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

/** A plan on a real relay of the old build. Each step runs until it is released. */
const startPlan = async (processes: ProcessCluster, old: OtherBuild, stepCount: number) => {
  const agents = new PuppetAgents(processes);
  onTestFinished(() => agents.close());
  await agents.add('web1', '', 'orders: { take: [command] }\n', old.command);
  await (await processes.connect()).await('nodes/web1/relay');
  const names = Array.from({ length: stepCount }, (_, at) => `step${at}`);
  const steps = names.map((name) => {
    writeFileSync(processes.path(name), '');
    const command = `cd ${processes.path()}; echo ${name} >>begun; while [ -e ${name} ]; do sleep 0.1; done`;
    return { name, targets: 'web1', command };
  });
  writeFileSync(processes.path('roll.yaml'), JSON.stringify({ steps }));
  const outcome = run(
    ['plan', 'run', processes.path('roll.yaml'), '--profile', processes.path('admin.yaml')],
    {
      command: old.command,
    },
  );
  const file = processes.path('begun');
  const begun = (): readonly string[] =>
    existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : [];
  let released = 0;
  return {
    /** Lets the next step end, once it is running. */
    release: async (): Promise<void> => {
      await eventually(`step ${released} is running`, async () => begun().length > released);
      rmSync(processes.path(`step${released}`));
      released += 1;
    },
    expectEachStepOnce: async (): Promise<void> => {
      expect(await outcome).toMatchObject({ code: 0 });
      expect(begun()).toEqual(names);
    },
  };
};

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

  // Promise: mixed-versions
  test(
    'under load and during a plan, all servers are upgraded, and rolled back by restarting',
    { timeout: buildTimeoutMs },
    async ({ skip }) => {
      const old = typeof found === 'string' ? skip(found) : found;
      const mixed = await MixedCluster.start(old, ['old', 'old', 'old']);
      const { ids } = mixed.processes;
      const plan = await startPlan(mixed.processes, old, 2 * ids.length + 1);
      const roll = async (build: Build): Promise<void> => {
        for (const id of ids) {
          await plan.release();
          await mixed.restart(id, build);
          await mixed.makeLeader(id);
        }
      };
      await roll('new');
      await mixed.logNewestCommands();
      // Each server applies, as the previous release, what the others have logged while it was down.
      await roll('old');
      await plan.release();
      await plan.expectEachStepOnce();
      const setting = await (await mixed.processes.connect({ server: 2 })).get('setting');
      expect([setting?.state, setting?.expiresAtMs]).toEqual(['resolved', undefined]);
      await mixed.finish();
    },
  );
});
