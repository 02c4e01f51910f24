import { execFile, spawn, spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { Server } from 'node:https';
import { createServer as createTcpServer } from 'node:net';
import type { AddressInfo, Server as TcpServer, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { WebSocketServer } from 'ws';
import { connect, connectWithProfile } from '../../src/client/index.ts';
import type { Client, ConnectOptions } from '../../src/client/index.ts';
import { protobufCodec } from '../../src/protocol/index.ts';
import { issue, makeCa } from '../support/certificates.ts';
import type { IssuedCertificate, TestCa } from '../support/certificates.ts';
import { eventually, freeBasePort } from '../support/process-cluster.ts';
import { hasPrograms } from '../support/requirements.ts';
import { welcome } from './support/world.ts';

let agentsCa: TestCa;
let serversCa: TestCa;
let serverCertificate: IssuedCertificate;
let agent: IssuedCertificate;
const servers: Server[] = [];
const tcpServers: TcpServer[] = [];
const clients: Client[] = [];

beforeAll(async () => {
  [agentsCa, serversCa] = await Promise.all([makeCa('agents'), makeCa('servers')]);
  serverCertificate = await issue(serversCa, { cn: 'server-1', server: ['127.0.0.1', 'localhost'] });
  agent = await issue(agentsCa, { cn: 'web1', client: true });
});

afterEach(async () => {
  await Promise.all(clients.splice(0).map((client) => client.close()));
});

afterAll(() => {
  for (const server of tcpServers) server.close();
  for (const server of servers) {
    server.closeAllConnections();
    server.close();
  }
});

/** A real server that welcomes and answers every get with nothing; `status` refuses the upgrade instead, with header lines. */
async function listen(
  status?: number,
  headers = '',
): Promise<{
  endpoint: string;
  mask: () => Buffer | undefined;
  resumed: () => number;
  /** The names in the clients' certificates, in the order of their connections. */
  names: string[];
  /** The fingerprints of those certificates. */
  fingerprints: string[];
  closeAll: () => void;
}> {
  const server = createServer({
    cert: serverCertificate.cert,
    key: serverCertificate.key,
    ca: agentsCa.cert,
    requestCert: true,
    rejectUnauthorized: true,
    minVersion: 'TLSv1.3',
  });
  const sockets = new WebSocketServer({ noServer: true, perMessageDeflate: false });
  let mask: Buffer | undefined;
  let resumed = 0;
  const names: string[] = [];
  const fingerprints: string[] = [];
  server.on('secureConnection', (socket) => {
    if (socket.isSessionReused()) resumed += 1;
    names.push(String(socket.getPeerCertificate().subject.CN));
    fingerprints.push(socket.getPeerCertificate().fingerprint256);
  });
  server.on('upgrade', (request, socket, head) => {
    if (status !== undefined) {
      socket.end(`HTTP/1.1 ${String(status)} No\r\nConnection: close\r\n${headers}Content-Length: 0\r\n\r\n`);
      return;
    }
    // The mask of the first frame: two bytes of header, perhaps two of length, four of mask.
    socket.prependOnceListener('data', (bytes: Buffer) => {
      const at = ((bytes[1] ?? 0) & 0x7f) === 126 ? 4 : 2;
      mask = Buffer.from(bytes.subarray(at, at + 4));
    });
    sockets.handleUpgrade(request, socket, head, (webSocket) => {
      webSocket.on('message', (data) => {
        if (!Buffer.isBuffer(data)) return;
        const frame = protobufCodec.decodeClientFrame(data);
        const answers = frame.requests.map(({ id }) => ({
          id,
          body: { kind: 'got' as const, revision: 1, future: undefined },
        }));
        const hello = frame.hello === undefined ? {} : { welcome };
        webSocket.send(protobufCodec.encodeServerFrame({ ...hello, answers, pushes: [] }));
      });
    });
  });
  servers.push(server);
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const closeAll = (): void => {
    for (const webSocket of sockets.clients) webSocket.close(1012);
  };
  return {
    endpoint: `wss://127.0.0.1:${String(port)}`,
    mask: () => mask,
    resumed: () => resumed,
    names,
    fingerprints,
    closeAll,
  };
}

function client(endpoint: string, options: Partial<ConnectOptions> = {}): Client {
  const made = connect({
    endpoints: [endpoint],
    ca: serversCa.cert,
    cert: agent.cert,
    key: agent.key,
    ...options,
  });
  clients.push(made);
  return made;
}

/** A directory with profile.yaml and the agent's files. */
function profileFor(endpoint: string): { directory: string; write: (name: string, text: string) => void } {
  const directory = mkdtempSync(join(tmpdir(), 'futurestore-client-'));
  const write = (name: string, text: string): void => writeFileSync(join(directory, name), text);
  write('profile.yaml', `{ endpoints: ['${endpoint}'], ca: ca.pem, cert: cert.pem, key: key.pem }`);
  write('ca.pem', serversCa.cert);
  write('cert.pem', agent.cert);
  write('key.pem', agent.key);
  return { directory, write };
}

const hasTinyproxy = spawnSync('which', ['tinyproxy']).status === 0;
if (!hasTinyproxy) console.warn('SKIPPED: no client connects through a proxy, because there is no tinyproxy');

describe.skipIf(!hasTinyproxy)('through an HTTP proxy', () => {
  let address: string;
  let log = '';
  let allowed: Awaited<ReturnType<typeof listen>>;

  beforeAll(async () => {
    allowed = await listen();
    const port = await freeBasePort();
    address = `127.0.0.1:${port}`;
    const { directory, write } = profileFor(allowed.endpoint);
    write(
      'proxy.conf',
      `Listen 127.0.0.1\nPort ${port}\nTimeout 60\nLogLevel Info\nBasicAuth web1 top-secret\nConnectPort ${new URL(allowed.endpoint).port}\n`,
    );
    const proxy = spawn('tinyproxy', ['-d', '-c', join(directory, 'proxy.conf')]);
    proxy.stdout.on('data', (bytes: Buffer) => (log += bytes.toString()));
    await eventually('the proxy listens', async () => log.includes('Accepting connections'));
    return () => {
      proxy.kill('SIGKILL');
      rmSync(directory, { recursive: true });
    };
  });

  test('a client with a profile connects, and again after its connection is lost', async () => {
    const { directory, write } = profileFor(allowed.endpoint);
    write(
      'profile.yaml',
      `{ endpoints: ['${allowed.endpoint}'], ca: ca.pem, cert: cert.pem, key: key.pem, proxy: 'http://web1:top%2Dsecret@${address}' }`,
    );
    const made = connectWithProfile(join(directory, 'profile.yaml'));
    clients.push(made);
    await made.get('a');
    allowed.closeAll();
    await expect.poll(() => allowed.names).toEqual(['web1', 'web1']);
    await made.get('a');
    await expect.poll(() => log.split(`CONNECT ${new URL(allowed.endpoint).host} `)).toHaveLength(3);
    rmSync(directory, { recursive: true });
  });

  const problemWith = (endpoint: string, options: Partial<ConnectOptions>): Promise<string> =>
    new Promise((resolve) => {
      const onStateChange: ConnectOptions['onStateChange'] = (state) => {
        if (state.kind === 'waiting') resolve(`${state.lastError.code} ${state.lastError.message}`);
        if (state.kind === 'closed') resolve(`${state.error.code} ${state.error.message}`);
      };
      client(endpoint, { ...options, onStateChange });
    });

  test("the server's certificate is still checked", async () => {
    const options = { proxy: `http://web1:top-secret@${address}`, ca: agentsCa.cert };
    expect(await problemWith(allowed.endpoint, options)).toMatch(/server's certificate is not accepted/);
  });

  test('a refusal names the proxy and the remedy, and never the password', async () => {
    const wrong = await problemWith(allowed.endpoint, { proxy: `http://web1:wrong-secret@${address}` });
    expect(wrong).toMatch(/^UNAVAILABLE .* the proxy http:\/\/127.* status 40[17]: check the user name/);
    const { endpoint } = await listen();
    const port = await problemWith(endpoint, { proxy: `http://web1:top-secret@${address}` });
    expect(port).toMatch(/^UNAVAILABLE .* status 403: it must allow CONNECT/);
    expect(wrong + port).not.toContain('secret');
    expect(() => client(endpoint, { proxy: 'socks5://web1:top-secret@proxy' })).toThrow(
      /^proxy: only plain HTTP[^-]*$/,
    );
  });

  test('a proxy that never answers is given up, and its connection is closed', async () => {
    const silent = createTcpServer((socket) => socket.resume()).listen(0, '127.0.0.1');
    tcpServers.push(silent);
    await once(silent, 'listening');
    const closed = once(silent, 'connection').then(([socket]) => once(socket as Socket, 'close'));
    const proxy = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
    expect(await problemWith(allowed.endpoint, { proxy, connectTimeoutMs: 200 })).toMatch(/did not answer/);
    await closed;
  });
});

describe('over real TLS', () => {
  test('a client connects, sends a request and closes, with a mask of zeros', async () => {
    const { endpoint, mask } = await listen();
    const connected = client(endpoint);
    await expect(connected.get('a')).resolves.toBeUndefined();
    expect(connected.state).toMatchObject({ kind: 'connected', endpoint });
    expect(mask()).toEqual(Buffer.alloc(4));
    await connected.close();
    expect(connected.state.kind).toBe('closed');
  });

  test('a client with a profile uses a renewed certificate from the next connection on', async () => {
    const server = await listen();
    const { directory, write } = profileFor(server.endpoint);
    const made = connectWithProfile(join(directory, 'profile.yaml'));
    clients.push(made);
    await made.get('a');
    const renewed = await issue(agentsCa, { cn: 'web1', client: true });
    // Between the two files the profile is invalid, and the client continues with what it has.
    write('cert.pem', renewed.cert);
    server.closeAll();
    await expect.poll(() => server.names).toHaveLength(2);
    await made.get('a');
    write('key.pem', renewed.key);
    server.closeAll();
    await expect.poll(() => server.names).toHaveLength(3);
    await made.get('a');
    expect(server.fingerprints.indexOf(new X509Certificate(renewed.cert).fingerprint256)).toBe(2);
    rmSync(directory, { recursive: true });
  });

  test('a client whose servers are gone uses the endpoints of its corrected profile', async () => {
    const [gone, moved] = [await listen(503), await listen()];
    const { directory, write } = profileFor(gone.endpoint);
    const made = connectWithProfile(join(directory, 'profile.yaml'), { rememberServersIn: directory });
    clients.push(made);
    await expect.poll(() => gone.names).not.toHaveLength(0);
    write('profile.yaml', `{ endpoints: ['${moved.endpoint}'], ca: ca.pem, cert: cert.pem, key: key.pem }`);
    await made.get('a');
    expect(made.state).toMatchObject({ kind: 'connected', endpoint: moved.endpoint });
    rmSync(directory, { recursive: true });
  });

  test('a client with a profile keeps its certificate if the renewed one is not for clients', async () => {
    const server = await listen();
    const { directory, write } = profileFor(server.endpoint);
    const warnings: unknown[] = [];
    const logger = {
      debug() {},
      info() {},
      error() {},
      warn: (fields: object) => void warnings.push(fields),
    };
    const made = connectWithProfile(join(directory, 'profile.yaml'), { logger });
    clients.push(made);
    await made.get('a');
    const renewed = await issue(agentsCa, { cn: 'web1', server: ['web1'] });
    write('cert.pem', renewed.cert);
    write('key.pem', renewed.key);
    server.closeAll();
    await expect.poll(() => server.names).toEqual(['web1', 'web1']);
    await made.get('a');
    expect(warnings).toContainEqual({
      err: expect.objectContaining({ message: expect.stringContaining('cert is not for clients') }),
    });
    rmSync(directory, { recursive: true });
  });

  test('a profile with a relative path is still found after the program has changed its directory', async () => {
    const server = await listen();
    const { directory, write } = profileFor(server.endpoint);
    write('token', 'a.b.c');
    const renewed = await issue(agentsCa, { cn: 'web1', client: true });
    const before = process.cwd();
    process.chdir(directory);
    const made = connectWithProfile('profile.yaml', { tokenFile: 'token' });
    process.chdir(before);
    clients.push(made);
    write('cert.pem', renewed.cert);
    write('key.pem', renewed.key);
    await made.get('a');
    expect(server.fingerprints).toEqual([new X509Certificate(renewed.cert).fingerprint256]);
    rmSync(directory, { recursive: true });
  });

  test('a profile needs no certificate if the options have a token', () => {
    const directory = mkdtempSync(join(tmpdir(), 'futurestore-client-'));
    writeFileSync(join(directory, 'profile.yaml'), `{ endpoints: ['wss://127.0.0.1:1'], ca: ca.pem }`);
    writeFileSync(join(directory, 'ca.pem'), serversCa.cert);
    // It is closed before it begins to connect.
    const closed = connectWithProfile(join(directory, 'profile.yaml'), { token: () => 'a.b.c' }).close();
    rmSync(directory, { recursive: true });
    return expect(closed).resolves.toBeUndefined();
  });

  test("a client's certificate from an unknown CA ends the client, with what to check", async () => {
    const { endpoint } = await listen();
    const stranger = await issue(await makeCa('strangers'), { cn: 'web1', client: true });
    const error: unknown = await client(endpoint, { cert: stranger.cert, key: stranger.key })
      .get('a')
      .catch((reason: unknown) => reason);
    expect(error).toMatchObject({ code: 'UNAUTHENTICATED' });
    expect(String(error)).toContain('"cert" and "key"');
  });

  test('a server with a certificate from an unknown CA is refused', async () => {
    const { endpoint } = await listen();
    const error: unknown = await client(endpoint, { ca: agentsCa.cert })
      .get('a')
      .catch((reason: unknown) => reason);
    expect(error).toMatchObject({ code: 'UNAUTHENTICATED' });
    expect(String(error)).toContain('"ca"');
  });

  test('an intermediate CA is trusted without its root, and other CAs below that root are not', async () => {
    const [issuing, other] = await Promise.all([makeCa('issuing', serversCa), makeCa('other', serversCa)]);
    const usual = serverCertificate;
    const { cert, key } = await issue(issuing, { cn: 'server-1', server: ['127.0.0.1'] });
    serverCertificate = { cert: `${cert}\n${issuing.cert}\n${serversCa.cert}`, key };
    const { endpoint } = await listen().finally(() => (serverCertificate = usual));
    await expect(client(endpoint, { ca: issuing.cert }).get('a')).resolves.toBeUndefined();
    // The CAs in the client's own chain are not trusted for servers.
    const stranger = client(endpoint, { ca: other.cert, cert: `${agent.cert}\n${issuing.cert}` });
    await expect(stranger.get('a')).rejects.toThrow('"ca"');
  });

  test.skipIf(!hasPrograms('esbuild')).each([
    ['cjs', 'app.cjs'],
    ['esm', 'app.mjs'],
  ])('an application that esbuild has bundled as %s connects', async (format, file) => {
    const { directory, write } = profileFor((await listen()).endpoint);
    onTestFinished(() => rmSync(directory, { recursive: true }));
    mkdirSync(join(directory, 'node_modules'));
    symlinkSync(resolve('.'), join(directory, 'node_modules', 'futurestore'));
    write(
      'source.mjs',
      `import { connectWithProfile } from 'futurestore';
      import * as orchestration from 'futurestore/orchestration';
      import * as nets from 'futurestore/nets';
      const client = connectWithProfile('profile.yaml');
      new orchestration.Orchestration(client, { plans: orchestration.planDirectory('.') });
      client.get('a').then((future) => console.log(future, Object.keys(nets).length > 0)).finally(() => client.close());`,
    );
    const run = (program: string, ...args: string[]) =>
      promisify(execFile)(program, args, { cwd: directory });
    await run(
      'esbuild',
      'source.mjs',
      '--bundle',
      '--platform=node',
      `--format=${format}`,
      `--outfile=${file}`,
    );
    rmSync(join(directory, 'node_modules'), { recursive: true });
    expect((await run(process.execPath, file)).stdout).toBe('undefined true\n');
  });

  test.each([
    [1, "is not valid yet according to this machine's clock"],
    [-3, "has expired according to this machine's clock"],
  ])("a server's certificate that begins in %d days points to the clock", async (fromDays, said) => {
    const usual = serverCertificate;
    serverCertificate = await issue(serversCa, { cn: 'server-1', server: ['127.0.0.1'], fromDays });
    const { endpoint } = await listen().finally(() => (serverCertificate = usual));
    const error: unknown = await client(endpoint)
      .get('a')
      .catch((reason: unknown) => reason);
    expect(error).toMatchObject({ code: 'UNAUTHENTICATED' });
    expect(String(error)).toContain(said);
  });

  test('if no server listens, the error names the address', async () => {
    const error: unknown = await client('wss://127.0.0.1:1')
      .get('a', { timeoutMs: 300 })
      .catch((reason: unknown) => reason);
    expect(error).toMatchObject({ code: 'UNAVAILABLE' });
    expect(String(error)).toContain('ECONNREFUSED 127.0.0.1:1');
  });

  test.each(['at once', 'when it has seen how TLS begins'])(
    'pitfall 54: a server that hangs up %s, before TLS, is busy and not suspected: the client waits by chance, longer each time',
    async (when) => {
      let dials = 0;
      const server = createTcpServer((socket) => {
        dials += 1;
        socket.on('error', () => undefined);
        if (when === 'at once') socket.destroy();
        else socket.once('data', () => socket.destroy());
      });
      tcpServers.push(server);
      await once(server.listen(0, '127.0.0.1'), 'listening');
      const endpoint = `wss://127.0.0.1:${String((server.address() as AddressInfo).port)}`;
      const waits: number[] = [];
      // Where the servers' refusal was suspected, the fifth try would be the last.
      const tried = new Promise<void>((resolve) => {
        client(endpoint, {
          onStateChange: (state) => {
            if (state.kind === 'waiting') waits.push(state.retryAtMs - Date.now());
            if (waits.length === 6) resolve();
          },
        });
      });
      await tried;
      expect(dials).toBe(6);
      for (const [attempt, wait] of waits.entries()) expect(wait).toBeLessThanOrEqual(100 * 2 ** attempt + 1);
      expect(
        new Set(waits.map((wait, attempt) => (wait / (100 * 2 ** attempt)).toFixed(2))).size,
      ).toBeGreaterThan(2);
    },
  );

  test('a full server is not tried again before its Retry-After', async () => {
    const { endpoint } = await listen(503, 'Retry-After: 20\r\n');
    const before = Date.now();
    const retryAtMs = await new Promise<number>((resolve) => {
      client(endpoint, {
        onStateChange: (state) => {
          if (state.kind === 'waiting') resolve(state.retryAtMs);
        },
      });
    });
    expect(retryAtMs - before).toBeGreaterThanOrEqual(20_000);
  });

  test('a server that does not speak the protocol is not taken for a busy one', async () => {
    const [stranger, busy] = [await listen(400), await listen(503)];
    await expect(client(stranger.endpoint).get('a')).rejects.toMatchObject({ code: 'VERSION_NOT_SUPPORTED' });
    await expect(client(busy.endpoint).get('a', { timeoutMs: 300 })).rejects.toMatchObject({
      code: 'UNAVAILABLE',
    });
  });

  test('a certificate and a key that do not match are refused at once', async () => {
    const other = await issue(agentsCa, { cn: 'web2', client: true });
    expect(() => client('wss://127.0.0.1:1', { key: other.key })).toThrow(
      expect.objectContaining({ code: 'INVALID_ARGUMENT' }),
    );
  });
});
