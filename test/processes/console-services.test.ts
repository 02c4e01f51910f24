/** The console with the real nginx, Postfix and Tinyproxy. The tests outlast real timeouts, so they run at the same time. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { test, type TestContext } from 'vitest';
import { readAuthority } from '../../src/cli/cluster/cluster-directory.ts';
import { connectWithProfile, loadProfile } from '../../src/client/index.ts';
import { issueLeaf } from '../../src/lib/issuing/index.ts';
import { listPlanRuns } from '../../src/orchestration/operations/index.ts';
import { runCommand } from '../cli/support/command.ts';
import { Issuer } from '../console/support/ci-issuer.ts';
import { Receiver } from '../console/support/receiver.ts';
import { Rig, type RigOptions } from '../console/support/rig.ts';
import {
  hasNginx,
  hasPostfix,
  hasTinyproxy,
  startNginx,
  startPostfix,
  startTinyproxy,
} from '../console/support/services.ts';
import { failedRun } from '../console/support/virtual-client.ts';
import { freeBasePort } from '../support/process-cluster.ts';

const patiently = { timeout: 200_000 };

const rigFor = async ({ onTestFinished }: TestContext, options?: RigOptions): Promise<Rig> => {
  const rig = await Rig.start(options);
  onTestFinished(() => rig.close());
  return rig;
};

test.concurrent(
  "behind nginx, the guide's CI script survives a restart and a long run, and a quiet page stays connected",
  async (context) => {
    const { expect, skip } = context;
    skip(!hasNginx, 'nginx is needed');
    const rig = await rigFor(context, { tls: true });
    const [direct, port] = [rig.url, await freeBasePort()];
    const nginxLog = await startNginx(rig, port, new URL(direct).host);
    const leaf = { commonName: 'console', hosts: ['127.0.0.1', 'console.test'], server: true, client: false };
    const { certificate, privateKey } = await issueLeaf(
      await readAuthority(rig.directory, 'servers'),
      leaf,
      Date.now(),
    );
    rig.url = `https://127.0.0.1:${port}`;
    await rig.restart({ url: rig.url, tls: { cert: certificate, key: privateKey } });
    await rig.node('web1');
    await rig.publish('deploy', 'steps: [{ name: gate, approve: Ready? }]');
    const dora = await rig.login('dora', ['developers']);
    const guide = readFileSync(new URL('../../docs/guides/ci.md', import.meta.url), 'utf8');
    writeFileSync(rig.path('run-plan.sh'), /^```sh\n([^]*?)^```/m.exec(guide)?.[1] ?? '');

    // Without a balancer, a restart closes the connection instead of causing status 502.
    const jobs = [rig.url, direct].map((url) => {
      const env = {
        PATH: process.env['PATH'],
        CONSOLE: url,
        CONSOLE_TOKEN: dora.secret,
        CURL_CA_BUNDLE: rig.path('ca', 'servers.pem'),
      };
      const child = spawn('sh', [rig.path('run-plan.sh'), 'deploy', 'one-key'], { env });
      rig.atEnd(() => child.kill());
      const job = { output: '', exited: once(child, 'close') };
      for (const stream of [child.stdout, child.stderr])
        stream.on('data', (data: Buffer) => (job.output += data.toString()));
      return job;
    });
    const allPrint = async (pattern: RegExp): Promise<void> => {
      for (const job of jobs) await expect.poll(() => job.output, patiently).toMatch(pattern);
    };
    await allPrint(/Started/);
    await rig.stopConsole();
    await allPrint(/The request failed/);
    await rig.restart();
    const tab = dora.tab();
    // Two polls take longer than nginx's timeout.
    await allPrint(/failed[^]*(Waiting for approval: Ready.*\n){2}/);
    expect(nginxLog()).not.toContain('timed out');
    expect([tab.messages[0]?.kind, tab.isClosed]).toEqual(['welcome', false]);

    const runs = await listPlanRuns(rig.adminContext());
    expect(runs).toHaveLength(1);
    const bea = await rig.login('bea', ['release-managers']);
    const questions = await bea.fetch(`/api/v1/runs/${runs[0]?.run}/questions`);
    const [{ step, question }] = JSON.parse(await questions.text()).items;
    const approval = await bea.fetch(`/api/v1/runs/${runs[0]?.run}/approve`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ step, question }),
    });
    expect(approval.status).toBe(200);
    for (const job of jobs) expect(await job.exited).toEqual([0, null]);
  },
);

test.concurrent(
  'a Postfix that confirms after the lease of a claim gets one message from two consoles, and delays no chat',
  async (context) => {
    const { expect, skip } = context;
    skip(!hasPostfix, 'Postfix and root are needed');
    const rig = await rigFor(context);
    const postfix = await startPostfix(rig, 'smtpd_end_of_data_restrictions = sleep 35');
    const chat = await Receiver.start();
    rig.atEnd(() => chat.close());
    const events = ['run.failed'];
    await rig.restart({
      notifications: {
        mail: { ...postfix.destination, events },
        chat: { type: 'slack', url: chat.url, events },
      },
    });
    for (const name of ['mail', 'chat'])
      await rig.admin.await(`futurestore/console/notifications/${name}/state`);
    await rig.startConsole();
    await rig.admin.batch(failedRun('r1'));
    const attempts = () =>
      rig.log.filter((line) => line.includes('"attempts"')).map((line) => JSON.parse(line));
    await expect.poll(attempts, patiently).toHaveLength(2);
    expect(attempts()).toMatchObject(
      ['chat', 'mail'].map((destination) => ({ destination, msg: 'delivered a notification' })),
    );
    expect(postfix.messages()).toBe(1);
  },
);

test.concurrent(
  'a strict Postfix accepts the default greeting, and a refused one names its setting',
  async (context) => {
    const { expect, skip } = context;
    skip(!hasPostfix, 'Postfix and root are needed');
    const rig = await rigFor(context);
    const { destination } = await startPostfix(rig);
    await rig.restart({ notifications: { usual: destination, short: { ...destination, helo: 'console1' } } });
    const { stdout } = await runCommand(['console', 'test-notification', '--config', rig.settingsFile]);
    expect(stdout).toContain('usual: delivered');
    expect(stdout).toContain('short: the mail server refused the greeting console1: set helo');
  },
);

test.concurrent('an identity provider and a CI system can each bypass the proxy', async (context) => {
  const { expect, skip } = context;
  skip(!hasTinyproxy, 'tinyproxy is needed');
  const rig = await rigFor(context);
  const [issuer, proxy] = [await Issuer.start(rig), await startTinyproxy(rig, [rig.url])];
  const provider = { issuer: issuer.url, ca: rig.ca };
  const rule = {
    name: 'ci',
    provider: 'gitlab',
    repository: 'a/b',
    ref: 'refs/heads/main',
    roles: ['developers'],
  };
  const reached = async (oidc: object, ci: object): Promise<boolean[]> => {
    await rig.restart({
      proxy: proxy.url,
      oidc: { ...provider, client_id: 'console', ...oidc },
      ci: [{ ...provider, ...rule, ...ci }],
    });
    const token = await issuer.sign({
      project_path: 'a/b',
      ref: 'main',
      ref_type: 'branch',
      pipeline_source: 'push',
    });
    const login = await rig.visitor().fetch('/login/oidc');
    const job = await rig.visitor().fetch('/api/v1/me', { headers: { authorization: `Bearer ${token}` } });
    return [login.headers.get('location')?.startsWith(issuer.url) === true, job.ok];
  };
  expect(await reached({ use_proxy: false }, {})).toEqual([true, false]);
  expect(await reached({}, { use_proxy: false })).toEqual([false, true]);
  expect(rig.log.join('')).toContain('set use_proxy: false');
  expect(rig.log.join('')).not.toContain('hunter2');
});

test.concurrent(
  'futurestore login uses a proxy, and so do its profile and the next login',
  async (context) => {
    const { expect, skip } = context;
    skip(!hasTinyproxy, 'tinyproxy is needed');
    const rig = await rigFor(context, { tls: true });
    const [server = ''] = loadProfile(rig.path('admin.yaml')).endpoints;
    const proxy = await startTinyproxy(rig, [rig.url, server]);
    const dora = await rig.login('dora', ['developers']);
    const profile = rig.path('login.yaml');
    const logIn = (...args: string[]) =>
      runCommand(['login', '--no-open', '--profile', profile, ...args], {
        onPause: async (stderr) => {
          const [, code = '', id = ''] = /code (\S+):\s+\S+id=(\S+)/.exec(stderr) ?? [];
          await dora.submit('/login/command', { code, id });
        },
      });
    for (const wrong of [proxy.url.replace('ann', 'bea'), proxy.url.replace('http', 'socks5')]) {
      const { stderr } = await logIn(rig.url, '--proxy', wrong);
      expect(stderr).toMatch(/check the user name and password|only plain HTTP proxies/);
      expect(stderr).not.toContain('hunter2');
    }
    expect(await logIn(rig.url, '--proxy', proxy.url, '--ca', rig.path('ca', 'servers.pem'))).toMatchObject({
      code: 0,
    });
    const readersCa = `readers_ca: ${rig.path('ca', 'agents.pem')}\n`;
    appendFileSync(profile, readersCa);
    expect(await logIn()).toMatchObject({ code: 0 });
    expect(readFileSync(profile, 'utf8')).toContain(readersCa);
    const client = connectWithProfile(profile);
    rig.atEnd(() => client.close());
    await client.clock();
    // One that was refused, two for each login, and one for the client's token.
    await expect.poll(() => proxy.tunnelsTo(rig.url)).toBeGreaterThanOrEqual(6);
    await expect.poll(() => proxy.tunnelsTo(server)).toBeGreaterThan(0);
  },
);
