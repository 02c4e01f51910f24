/** What a real Puppet server does not do on request. `test/processes/served-tasks.test.ts` has a real one. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import type { RequestListener } from 'node:http';
import { createServer } from 'node:https';
import { createServer as createTcpServer } from 'node:net';
import type { AddressInfo, Server } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { PuppetConnection } from '../../src/relay/orders/puppet-connection.ts';
import type { Discovery } from '../../src/relay/orders/puppet-connection.ts';
import { PuppetServer } from '../../src/relay/orders/puppet-server.ts';
import type { PuppetSettings } from '../../src/relay/orders/puppet-settings.ts';
import { temporaryDirectory } from '../cli/support/command.ts';
import { issue, makeCa } from '../support/certificates.ts';
import type { IssuedCertificate } from '../support/certificates.ts';

const { signal } = new AbortController();
const host = '127.0.0.1';
let directory: ReturnType<typeof temporaryDirectory>;
let own: IssuedCertificate;
let usual: Partial<PuppetSettings>;

const file = (name: string, text: string): string => {
  writeFileSync(join(directory.path, name), text);
  return join(directory.path, name);
};

beforeAll(async () => {
  directory = temporaryDirectory();
  const ca = await makeCa('Puppet CA');
  own = await issue(ca, { cn: 'puppet', server: [host] });
  usual = {
    server: host,
    server_list: '',
    environment: 'production',
    node_name_value: 'web1',
    lastrunfile: join(directory.path, 'none'),
    hostcert: file('cert', own.cert),
    hostprivkey: file('key', own.key),
    localcacert: file('ca', ca.cert),
  };
});
afterAll(() => directory.remove());

const portOf = async (server: Server): Promise<string> => {
  onTestFinished(() => void server.close());
  await once(server.listen(0, host), 'listening');
  return String((server.address() as AddressInfo).port);
};

const serving = (listener: RequestListener): Promise<string> => portOf(createServer(own, listener));

/** Its one task is described by the server's name and the environment that was asked for. */
const puppetServer = (name: string, { status = 200, classified = '' } = {}): Promise<string> =>
  serving(({ url = '' }, response) => {
    const { pathname, searchParams } = new URL(url, 'https://puppet');
    const description = `${name} ${searchParams.get('environment')}`;
    if (pathname === '/puppet/v3/tasks') response.end(JSON.stringify([{ name: 'shop', description }]));
    else if (pathname === '/status/v1/simple/server') response.writeHead(status).end();
    else if (pathname === '/puppet/v3/node/web1' && classified !== '')
      response.end(JSON.stringify({ environment: classified }));
    else response.writeHead(500).end('{}');
  });

const disconnecting = (): Promise<string> => portOf(createTcpServer((socket) => socket.destroy()));

const serverWith = (settings: Partial<PuppetSettings>, discovery: Partial<Discovery> = {}): PuppetServer =>
  new PuppetServer(
    new PuppetConnection({ ...usual, ...settings } as PuppetSettings, {
      srvRecords: () => Promise.reject(new Error('ENOTFOUND')),
      probeMs: 50_000,
      ...discovery,
    }),
  );

const asked = async (...given: Parameters<typeof serverWith>): Promise<string | undefined> =>
  (await serverWith(...given).tasks(signal))[0]?.description;

const listOf = (...ports: readonly string[]): string => ports.map((port) => `${host}:${port}`).join(', ');

test('an answer that breaks off is an error', async () => {
  const serverport = await serving((_, response) => {
    response.writeHead(200, { 'content-length': 1000 });
    response.write('{"meta', () => response.socket?.end());
  });
  await expect(serverWith({ serverport }).task('shop', signal)).rejects.toThrow('its response was cut off');
});

describe('the server', () => {
  test('is the first one of server_list that is running', async () => {
    const down = [await disconnecting(), await puppetServer('starting', { status: 503 })];
    const list = listOf(...down, await puppetServer('third'), await puppetServer('fourth'));
    expect(await asked({ server_list: list })).toBe('third production');
  });

  test('is not one that stays silent. An entry without a port has serverport', async () => {
    const silent = await portOf(createTcpServer((socket) => socket.resume()));
    const settings = { server_list: `${listOf(silent)},${host}`, serverport: await puppetServer('second') };
    expect(await asked(settings, { probeMs: 50 })).toBe('second production');
  });

  test('is never `server` if there is a list, and each failure is named', async () => {
    const ports = [await disconnecting(), await puppetServer('starting', { status: 503 })];
    await expect(
      asked({ server_list: listOf(...ports), serverport: await puppetServer('other') }),
    ).rejects.toThrow(
      new RegExp(
        `^cannot fetch tasks from any Puppet server: .*:${ports[0]} .*:${ports[1]} \\(status 503\\)`,
      ),
    );
  });

  test('comes from SRV records by priority if the agent uses them, else from the settings', async () => {
    const ports = [await disconnecting(), await puppetServer('near'), await puppetServer('far')];
    const records = ports.map((port, priority) => ({ name: host, port: Number(port), priority, weight: 0 }));
    const srvRecords: Discovery['srvRecords'] = (name) =>
      Promise.resolve(name === '_x-puppet._tcp.example.com' ? records.toReversed() : []);
    const settings = { srv_domain: 'example.com', serverport: await puppetServer('set') };
    expect(await asked({ ...settings, use_srv_records: 'true' }, { srvRecords })).toBe('near production');
    expect(await asked({ ...settings, use_srv_records: 'false' }, { srvRecords })).toBe('set production');
    expect(await asked({ ...settings, use_srv_records: 'true' })).toBe('set production');
  });
});

describe('the environment', () => {
  const lastRun = (mode: string): string =>
    file(
      'summary',
      `application:\n  run_mode: ${mode}\n  initial_environment: production\n  converged_environment: earlier\n`,
    );

  test("is the classifier's, except in strict mode", async () => {
    const settings = {
      serverport: await puppetServer('a', { classified: 'test' }),
      lastrunfile: lastRun('agent'),
    };
    expect(await asked(settings)).toBe('a test');
    expect(await asked({ ...settings, strict_environment_mode: 'true' })).toBe('a production');
  });

  test("is that of the agent's last run while the classifier fails", async () => {
    const serverport = await puppetServer('a');
    expect(await asked({ serverport, lastrunfile: lastRun('agent') })).toBe('a earlier');
    expect(await asked({ serverport, lastrunfile: lastRun('user') })).toBe('a production');
  });
});
