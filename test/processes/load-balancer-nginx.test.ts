import { spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { connect as connectTcp } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { connectWithProfile, textOf } from '../../src/client/index.ts';
import { balancerExample } from '../support/haproxy.ts';
import { eventually, ProcessCluster, run } from '../support/process-cluster.ts';

const hasNginx = ['/usr/sbin/nginx', '/usr/lib/nginx/modules/ngx_stream_module.so'].every(existsSync);
if (!hasNginx)
  console.warn(
    'SKIPPED: there is no nginx with its stream module on this machine (Debian: libnginx-mod-stream)',
  );

type Sections = Readonly<Record<'agents' | 'realms', object>>;

const editYaml = (file: string, change: (data: Sections) => object, target = file): void =>
  writeFileSync(target, stringify(change(parse(readFileSync(file, 'utf8')) as Sections)));

/** A cluster that is not started yet, the port for nginx, and the administrator's profile for it. */
const prepare = async (
  servers: number,
): Promise<{ cluster: ProcessCluster; port: number; profile: string }> => {
  const cluster = await ProcessCluster.create({ servers, settings: { stop_grace: '2s' } });
  onTestFinished(() => cluster.close());
  // Of the range that was found free; the servers take the first three.
  const port = cluster.port + 4;
  const endpoints = [`wss://127.0.0.1:${port}`];
  for (const id of cluster.ids)
    editYaml(cluster.configuration(id), (settings) => ({
      ...settings,
      agents: { ...settings.agents, advertise: endpoints },
    }));
  const profile = cluster.path('balanced.yaml');
  editYaml(cluster.path('admin.yaml'), (settings) => ({ ...settings, endpoints }), profile);
  return { cluster, port, profile };
};

const isListening = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connectTcp(port, '127.0.0.1', () => {
      socket.destroy();
      resolve(true);
    });
    socket.on('error', () => resolve(false));
  });

const start = async (cluster: ProcessCluster, port: number, configuration: string): Promise<void> => {
  for (const id of cluster.ids) cluster.startServer(id);
  await cluster.ready();
  const file = cluster.path('nginx.conf');
  writeFileSync(file, configuration);
  const inForeground = 'daemon off; master_process off; pid nginx.pid;';
  const nginx = spawn('/usr/sbin/nginx', [
    '-p',
    cluster.path(),
    '-e',
    'stderr',
    '-c',
    file,
    '-g',
    inForeground,
  ]);
  let said = '';
  nginx.stderr.setEncoding('utf8').on('data', (text: string) => (said += text));
  onTestFinished(async () => {
    if (nginx.exitCode === null && nginx.kill('SIGKILL')) await once(nginx, 'exit');
  });
  await eventually('nginx listens', () => {
    if (nginx.exitCode !== null) throw new Error(`nginx has exited: ${said}`);
    return isListening(port);
  });
};

describe.skipIf(!hasNginx)('nginx before the servers', () => {
  test("with the guide's configuration, spreads agents, which lose no wait while one server is drained and another one killed", async () => {
    const { cluster, port, profile } = await prepare(3);
    const addresses = cluster.ids.map((id) => [
      `fs${id}.example.com:${7420 + id}`,
      `127.0.0.1:${cluster.port + id - 1}`,
    ]);
    await start(
      cluster,
      port,
      balancerExample('nginx', [['listen 443', `listen 127.0.0.1:${port}`], ...addresses]),
    );
    const agents = Array.from({ length: 12 }, () => connectWithProfile(profile));
    onTestFinished(async () => void (await Promise.all(agents.map((agent) => agent.close({ graceMs: 0 })))));
    const waits = Promise.all(agents.map(async (agent) => textOf(await agent.await('balanced'))));
    waits.catch(() => undefined);
    const agentsAreAt = (...ids: number[]): Promise<void> =>
      eventually(`the agents are at the servers ${ids.join(', ')}`, () => {
        const used = new Set(
          agents.map(({ state }) => (state.kind === 'connected' ? state.server.serverId : 0)),
        );
        return Promise.resolve(used.size === ids.length && ids.every((id) => used.has(id)));
      });
    await agentsAreAt(1, 2, 3);

    const drain = ['drain', 'server-1', '--grace', '1s', '--profile', profile];
    expect(await run(drain)).toMatchObject({ code: 0 });
    await agentsAreAt(2, 3);
    await cluster.kill(2);
    await agentsAreAt(3);
    await agents[0]?.resolve('balanced', 'still served', { timeoutMs: 60_000 });
    expect(await waits).toEqual(agents.map(() => 'still served'));
  });

  const upgradeHeaders =
    'proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade;';
  const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const keys = JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] });
  const tokenRealm = {
    jwt: { issuer: 'ci', audience: 'store', algorithms: ['ES256'], keys, identity: 'sub' },
  };
  const certificateDropped = "this client's certificate did not reach the server, so a proxy";

  test.each([
    ['the Upgrade header', '', {}, 1, 'a proxy has dropped the headers "Upgrade" and "Connection"'],
    ['the certificate', upgradeHeaders, {}, 5, certificateDropped],
    [
      'the certificate, where a token could replace it',
      upgradeHeaders,
      { ci: tokenRealm },
      5,
      certificateDropped,
    ],
  ])('as an HTTP proxy, is blamed for dropping %s', async (_, headers, realms, code, problem) => {
    const { cluster, port, profile } = await prepare(1);
    editYaml(cluster.path('policy.yaml'), (policies) => ({
      ...policies,
      realms: { ...policies.realms, ...realms },
    }));
    const directories = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
      (kind) => `${kind}_temp_path temp;`,
    );
    await start(
      cluster,
      port,
      `events {}
      http {
        access_log off; ${directories.join(' ')}
        server {
          listen 127.0.0.1:${port} ssl; ssl_protocols TLSv1.3;
          ssl_certificate server-1/server.pem; ssl_certificate_key server-1/server.key;
          location / { proxy_pass https://127.0.0.1:${cluster.port}; proxy_ssl_protocols TLSv1.3; ${headers} }
        }
      }`,
    );
    const { code: exitCode, stderr } = await run(['get', 'a', '--profile', profile]);
    expect([exitCode, stderr]).toEqual([code, expect.stringContaining(problem)]);
    expect(stderr).toMatch(/let the proxy pass TCP through .* guide shows\n$/);
    expect(stderr).not.toMatch(/version|issue/);
  });
});
