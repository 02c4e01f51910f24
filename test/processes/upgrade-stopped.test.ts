/** Sites that stop all servers and start this build on their data, and what happens if servers that are too old run beside it instead. */
import { readFileSync, writeFileSync } from 'node:fs';
import { describe, expect, onTestFinished, test, type TestContext } from 'vitest';
import { parse, stringify } from 'yaml';
import { buildOf, firstRelease, lastOfSeries03, previousRelease } from '../support/other-build.ts';
import { command, eventually, ProcessCluster, run, sleep } from '../support/process-cluster.ts';

/** The other build takes ten seconds on a quiet machine, and minutes on a busy one. */
const timeout = 1_200_000;

const lastOfSeries04 = '0e01146a';

const commandOf = async (context: TestContext, revision: string): Promise<string> => {
  const build = await buildOf(revision);
  if (typeof build === 'string') context.skip(build);
  onTestFinished(() => build.close());
  return build.command;
};

/** The files of three servers, made by the old build. */
const createSite = async (context: TestContext, revision: string) => {
  const old = await commandOf(context, revision);
  const settings = { election_timeout: '500ms', heartbeat_interval: '50ms' };
  const cluster = await ProcessCluster.create({ command: old, serverCommand: old, settings });
  onTestFinished(() => cluster.close());
  const ask = async (program: string, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await run([...args, '--profile', cluster.path('admin.yaml')], {
      command: program,
    });
    expect(code, `${args.join(' ')}: ${stderr}`).toBe(0);
    return stdout;
  };
  const restart = async (id: number, program: string): Promise<void> => {
    await cluster.signal(id, 'SIGTERM');
    cluster.startServer(id, { command: program });
  };
  const expectOnAllServers = async (keys: readonly string[]): Promise<void> => {
    await cluster.ready();
    for (const server of cluster.ids) {
      const { futures } = await (await cluster.connect({ server })).list('kept/*');
      expect(futures.map(({ key }) => key)).toEqual(keys);
    }
    expect(await ask(command, 'status')).not.toContain('before 0.5');
  };
  return { old, cluster, ask, restart, expectOnAllServers };
};

const startSite = async (context: TestContext, revision: string) => {
  const site = await createSite(context, revision);
  for (const id of site.cluster.ids) site.cluster.startServer(id);
  await site.cluster.ready();
  return site;
};

// Promise: mixed-versions
test.for([firstRelease, lastOfSeries03, lastOfSeries04, previousRelease])(
  'the servers of %s are all stopped, and this build has the same content',
  { timeout },
  async (revision, context) => {
    const { old, cluster, ask, expectOnAllServers } = await startSite(context, revision);
    const writes = [
      'declare shared/pending',
      'resolve shared/url http://web1:8080',
      'resolve shared/url http://web1:9090 --supersede',
      'resolve shared/token t0p --sensitive --ttl 8760h',
      'resolve shared/settings {"port":80} --content-type application/json',
      'reject shared/cert --code NO_CA --message silent',
      'resolve shared/deleted x',
      'delete shared/deleted',
      `acl apply ${cluster.path('policy.yaml')}`,
      'acl revoke agents:web9',
    ];
    for (const line of writes) await ask(old, ...line.split(' '));
    // This server has to catch up under the new build, from entries that the old one has written.
    await cluster.kill(3);
    await ask(old, 'resolve', 'kept/last', 'value');
    const questions = [
      'list shared/** --json --values',
      'get shared/token',
      'acl get --json',
      'acl revocations --json',
    ];
    const content = (): Promise<string[]> =>
      Promise.all(questions.map((line) => ask(old, ...line.split(' '))));
    const before = await content();
    expect(before.join()).toMatch(/NO_CA[^]*t0p[^]*policies[^]*web9/);

    await Promise.all([cluster.signal(1, 'SIGTERM'), cluster.kill(2)]);
    for (const id of cluster.ids) cluster.startServer(id, { command });
    await cluster.ready();
    expect(await content()).toEqual(before);
    await ask(command, 'resolve', 'kept/new', 'value');
    await expectOnAllServers(['kept/last', 'kept/new']);
  },
);

describe('beside a server of 0.3', { timeout }, () => {
  const sentence =
    'runs a release before 0.5, which cannot work beside this one: upgrade all servers to 0.5 first, or stop them all and start this release on each';

  const expectNotReady = (cluster: ProcessCluster, id: number, oldIds: readonly number[]): Promise<void> => {
    const text = oldIds.map((oldId) => `server-${oldId} ${sentence}\n`).join('');
    return expect
      .poll(() => cluster.adminGet(id, '/readyz'), { timeout: 200_000 })
      .toEqual({ status: 503, text });
  };

  // Promise: one-cluster
  test('empty servers found no second cluster, even if a majority may, and they are started first', async (context) => {
    const { old, cluster, ask, expectOnAllServers } = await createSite(context, lastOfSeries03);
    const settingsOf = (id: number) =>
      parse(readFileSync(cluster.configuration(id), 'utf8')) as { cluster: { members: object[] } };
    const grown = settingsOf(1);
    const alone = { ...grown, cluster: { ...grown.cluster, members: grown.cluster.members.slice(0, 1) } };
    writeFileSync(cluster.configuration(1), stringify(alone));
    cluster.startServer(1);
    await cluster.ready([1]);
    await ask(old, 'resolve', 'kept/first', 'value');
    for (const id of [2, 3])
      writeFileSync(cluster.configuration(id), stringify({ ...settingsOf(id), found_with: 'majority' }));
    const expectNoCluster = async (): Promise<void> => {
      for (const id of [2, 3]) await expectNotReady(cluster, id, [1]);
      // Longer than a server waits for a silent peer.
      await sleep(7000);
      for (const id of [2, 3]) await expectNotReady(cluster, id, [1]);
    };
    for (const id of [2, 3]) cluster.startServer(id, { command });
    await expectNoCluster();
    await cluster.stop();
    for (const id of [2, 3]) cluster.startServer(id, { command });
    await expectNoCluster();

    writeFileSync(cluster.configuration(1), stringify(grown));
    cluster.startServer(1, { command });
    await expectOnAllServers(['kept/first']);
  });

  // Promise: mixed-versions
  test('an upgrade of one server at a time says what to do, and loses nothing', async (context) => {
    const { old, cluster, ask, restart, expectOnAllServers } = await startSite(context, lastOfSeries03);
    await ask(old, 'resolve', 'kept/1', 'value');
    await restart(1, command);
    await expectNotReady(cluster, 1, [2, 3]);
    await expect.poll(() => cluster.log(2)).toContain(`server-2 ${sentence}`);
    expect(cluster.log(1)).toContain(`server-2 ${sentence}`);
    const profile = parse(readFileSync(cluster.path('admin.yaml'), 'utf8')) as { endpoints: string[] };
    writeFileSync(
      cluster.path('first.yaml'),
      stringify({ ...profile, endpoints: profile.endpoints.slice(0, 1) }),
    );
    for (const line of [['status'], ['doctor', '--config', cluster.configuration(1)]]) {
      const { stdout } = await run([...line, '--timeout', '5s', '--profile', cluster.path('first.yaml')]);
      expect(stdout).toContain(`server-3: it ${sentence}`);
      expect(stdout).not.toMatch(/peer ports|(is|are) running|doctor there|cluster\.id/);
    }
    await ask(old, 'resolve', 'kept/2', 'value');

    await restart(2, command);
    await cluster.ready([1, 2]);
    await ask(command, 'resolve', 'kept/3', 'value');
    expect(await ask(command, 'status')).toContain(`server-3: it ${sentence}`);
    await restart(3, command);
    await expectOnAllServers(['kept/1', 'kept/2', 'kept/3']);
  });

  test('a leader of 0.5 passes on entries at which that server stops, and nothing is lost', async (context) => {
    const { cluster, ask, restart, expectOnAllServers } = await startSite(context, lastOfSeries03);
    const previous = await commandOf(context, previousRelease);
    for (const id of [1, 2]) {
      await restart(id, previous);
      await cluster.ready();
    }
    await restart(2, command);
    await eventually('server 1 leads', async () => {
      await run(['transfer-leader', '1', '--profile', cluster.path('admin.yaml')], { command: previous });
      return (await cluster.leader()) === 1;
    });
    const client = await cluster.connect({ server: 2 });
    await client.resolve('kept/1', 'value', { supersede: true });
    await eventually('server 3 has stopped', async () => !cluster.isRunning(3));
    expect(cluster.log(3)).toContain('no body that this version knows');
    await ask(command, 'resolve', 'kept/2', 'value');
    await restart(3, command);
    await expectOnAllServers(['kept/1', 'kept/2']);
  });
});
