/** What programmers use first: `futurestore/testing` as it is shipped, and on its clusters the examples, whoami and the client's warnings. */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { exportJWK, generateKeyPair, SignJWT } from 'jose';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { TestClusterOptions } from '../../src/cli/testing.ts';
import { connectWithProfile, loadProfile } from '../../src/client/index.ts';
import { command, run } from '../support/process-cluster.ts';

const execute = promisify(execFile);
const directory = mkdtempSync(join(tmpdir(), 'futurestore-programmers-'));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

/** The servers would fail if they inherited these options. */
const evaluating = (program: string): string[] => ['--input-type=module', '--eval', program];

/** A user's process, which has a cluster until its input ends. `firstLine` is the administrator's profile, or an error's message. */
const startUser = async (options: TestClusterOptions) => {
  const temporary = mkdtempSync(join(directory, 'tmp-'));
  const program = `import { startCluster } from 'futurestore/testing';
    try {
      const cluster = await startCluster(${JSON.stringify(options)});
      console.log(cluster.profile('admin'));
      process.stdin.resume().on('end', () => Promise.all([cluster.stop(), cluster.stop()]));
    } catch (error) {
      console.log(error.message);
    }`;
  const child = spawn(process.execPath, evaluating(program), {
    env: { ...process.env, TMPDIR: temporary },
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const [firstLine] = (await once(createInterface(child.stdout), 'line')) as [string];
  const remains = async (): Promise<string[]> => {
    const { stdout } = await execute('ps', ['-eww', '-o', 'args']);
    return [...readdirSync(temporary), ...stdout.split('\n').filter((line) => line.includes(temporary))];
  };
  return { child, exited, firstLine, remains, path: (name: string) => join(dirname(firstLine), name) };
};

describe('a test cluster leaves no file or process behind', () => {
  test('when its process is killed', async () => {
    const user = await startUser({ servers: 3 });
    expect((await user.remains()).filter((line) => line.includes('server --config'))).toHaveLength(3);
    user.child.kill('SIGKILL');
    await expect.poll(user.remains, { interval: 500 }).toEqual([]);
  });

  test.each<[TestClusterOptions, string]>([
    [{ servers: 0 }, 'servers is 0'],
    [{ policy: 'policy.yaml' }, 'not its path'],
    [{ policy: 'bindings: [{ policies: [missing] }]' }, 'missing'],
    [{ policy: 'bindings: [{ policies: [admin] }]' }, 'gives everyone in the realm agents'],
  ])('when it refuses %j', async (options, message) => {
    const user = await startUser(options);
    expect(user.firstLine).toContain(message);
    await user.exited;
    expect(await user.remains()).toEqual([]);
  });
});

const useCluster = (options: TestClusterOptions): ((name: string) => string) => {
  let user: Awaited<ReturnType<typeof startUser>>;
  beforeAll(async () => {
    user = await startUser(options);
    expect(user.firstLine).toMatch(/admin\.yaml$/);
  });
  afterAll(async () => {
    user.child.stdin.end();
    expect(await user.exited).toEqual([0, null]);
    expect(await user.remains()).toEqual([]);
  });
  return (name) => user.path(name);
};

describe('with the policy of npm start', () => {
  const path = useCluster({});
  const cwd = join(directory, 'clone');
  beforeAll(() => {
    mkdirSync(cwd);
    symlinkSync(path('.'), join(cwd, '.futurestore'));
  });
  const example = (name: string): string[] => {
    const { scripts } = JSON.parse(readFileSync('package.json', 'utf8')) as {
      scripts: Record<string, string>;
    };
    const [, script = '', ...args] = scripts[`example:${name}`]?.split(' ') ?? [];
    return [resolve(script), ...args];
  };

  test('the example request-reply gets its reply, and a refusal', async () => {
    const { stdout } = await execute(process.execPath, example('request-reply'), { cwd });
    expect(stdout).toMatch(/^web1 runs version 2\.4\nagents:web1 may not get nodes\/web2/);
  });

  test('the example sync-file follows new, deleted and expired values, and skips binary ones', async () => {
    const admin = connectWithProfile(path('admin.yaml'));
    onTestFinished(() => admin.close());
    await admin.resolve('nodes/web1/config/a', '1');
    const agent = spawn(process.execPath, example('sync-file'), { cwd, stdio: 'ignore' });
    onTestFinished(() => void agent.kill());
    const file = (): unknown => JSON.parse(readFileSync(path('web1.json'), 'utf8'));
    await expect.poll(file).toEqual({ a: '1' });
    await admin.resolve('nodes/web1/config/keytab', Uint8Array.of(0xff, 0xfe));
    await admin.batch((batch) => batch.delete('nodes/web1/config/a').resolve('nodes/web1/config/b', '2'));
    await expect.poll(file).toEqual({ b: '2' });
    await admin.touch('nodes/web1/config/b', 1);
    await expect.poll(file).toEqual({});
  });

  test('plain JavaScript is refused an undefined condition and an unknown option', async () => {
    const program = `import { connectWithProfile } from 'futurestore';
      import { startCluster } from 'futurestore/testing';
      const report = ({ code, message }) => console.log(code, message);
      const client = connectWithProfile(${JSON.stringify(path('admin.yaml'))});
      await client.resolve('job', '1', { ifAbsent: true, ttlMs: undefined });
      await client.batch((batch) => batch.delete('job', { ifGeneration: undefined })).catch(report);
      await client.resolve('job', '2', { supersede: true, ttl: 5 }).catch(report);
      await startCluster({ identity: 'web1' }).then((cluster) => cluster.stop(), report);
      console.log(String((await client.get('job')).generation));
      await client.close();`;
    expect((await execute(process.execPath, evaluating(program))).stdout.trim().split('\n')).toEqual([
      expect.stringMatching(/^INVALID_ARGUMENT .*ifGeneration is undefined/),
      expect.stringMatching(/^INVALID_ARGUMENT .*"ttl": use ttlMs/),
      expect.stringMatching(/^INVALID_ARGUMENT .*unknown option "identity"/),
      '1',
    ]);
  });
});

const { publicKey, privateKey } = await generateKeyPair('ES256');
const keys = JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), kid: 'one' }] });

describe('whoami', () => {
  const path = useCluster({
    identities: ['web1'],
    policy: {
      realms: {
        agents: { tls: { issuer: 'ca/agents.pem', identity: 'cn' }, vars: { node: 'cn' } },
        ci: { jwt: { issuer: 'tests', audience: 'store', algorithms: ['ES256'], keys, identity: 'sub' } },
      },
      policies: {
        own: [
          { allow: ['get'], on: 'apps/${node}/**' },
          { allow: ['get'], on: 'shared/**', sensitive: false },
          { deny: ['get'], on: 'shared/private' },
          { allow: ['cluster.status'] },
        ],
        other: [{ allow: ['get'], on: 'hidden/**' }],
      },
      bindings: [
        { realm: 'agents', policies: ['own'] },
        { realm: 'agents', principal: 'db1', policies: ['other'] },
      ],
    },
  });

  test("prints a certificate's expiry and only its own rules", async () => {
    const { stdout, stderr } = await run(['whoami', '--profile', path('agents/web1.yaml')]);
    expect(`${stderr}${stdout}`.trim().split('\n')).toEqual([
      'agents:web1',
      expect.stringMatching(/^The certificate expires at \d{4}-.*Z, in /),
      'May get:',
      '  apps/web1/**',
      '  shared/**',
      'May never get:',
      '  shared/private',
      'Sensitive values can be withheld in:',
      '  shared/**',
      'May use on the cluster:',
      '  cluster.status',
    ]);
  });

  test("prints a token's expiry, even without any permission", async () => {
    const exp = Math.floor(Date.now() / 1000) + 3600;
    const token = new SignJWT({ iss: 'tests', aud: 'store', sub: 'job', exp });
    writeFileSync(
      path('token'),
      `${await token.setProtectedHeader({ alg: 'ES256', kid: 'one' }).sign(privateKey)}\n`,
    );
    const { endpoints, ca } = loadProfile(path('admin.yaml'));
    writeFileSync(path('job.yaml'), JSON.stringify({ endpoints, ca, token_file: 'token' }));
    const { stdout, stderr } = await run(['whoami', '--json', '--profile', path('job.yaml')]);
    expect(stderr).toBe('');
    expect(JSON.parse(stdout)).toEqual({
      principal: 'ci:job',
      credentials: [{ kind: 'token', expires: new Date(exp * 1000).toISOString() }],
      rules: [],
      sensitiveWithheld: [],
    });
  });

  test("prints the relay's principal if other commands would use the relay", async () => {
    const socket = join(directory, 'relay.sock');
    const args = [
      'relay',
      '--profile',
      path('agents/web1.yaml'),
      '--socket',
      socket,
      '--state',
      join(directory, 'relay'),
    ];
    const relay = spawn(process.execPath, [command, ...args], { stdio: 'ignore' });
    onTestFinished(() => void relay.kill('SIGKILL'));
    await expect.poll(() => existsSync(socket)).toBe(true);
    const env = { FUTURESTORE_SOCKET: socket, FUTURESTORE_PROFILE: path('admin.yaml') };
    await expect
      .poll(async () => (await run(['whoami'], { env })).stdout)
      .toMatch(/^agents:web1\nThis is the relay's/);
  });
});
