import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { stringify } from 'yaml';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { fileKinds } from '../../src/cli/configuration/check/findings.ts';
import { asLogIndex, asTerm } from '../../src/store/raft/index.ts';
import { SnapshotFileWriter } from '../../src/store/disk/index.ts';
import { snapshotParts } from '../store/disk/support.ts';
import type { Authority } from '../store/gateway/certificates.ts';
import { issue, makeAuthority, makeRevocationList } from '../store/gateway/certificates.ts';
import type { Outcome } from './support/command.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';

let directory: ReturnType<typeof temporaryDirectory>;
const at = (...path: string[]): string => join(directory.path, ...path);
const check = (file: string, ...options: string[]): Promise<Outcome> =>
  runCommand(['check-config', at(file), ...options]);

const encoded = (data: unknown): string => Buffer.from(JSON.stringify(data)).toString('base64url');
const tokenUntil = (exp: number): string =>
  `${encoded({ alg: 'ES256' })}.${encoded({ iss: 'https://ci', aud: 'futurestore', sub: 'web1', exp })}.c2lnbmF0dXJl`;
const publicKey = { kty: 'EC', crv: 'P-256', kid: 'k1', alg: 'ES256', x: 'AAAA', y: 'AAAA' };
const net = `<pnml><net id="n" type="http://www.pnml.org/version-2009/grammar/ptnet"><page id="p">
  <place id="a"/><transition id="t"/><arc id="x" source="a" target="t"/></page></net></pnml>`;

beforeAll(async () => {
  directory = temporaryDirectory();
  await initCluster({ directory: directory.path, servers: 3, hosts: [], basePort: 7421, nowMs });
  writeFileSync(at('expect.yaml'), '- { as: agents:web1, verb: get, on: nodes/web1/x, expect: allow }\n');
  writeFileSync(at('token'), tokenUntil(nowMs / 1000 + 60), { mode: 0o600 });
  writeFileSync(at('keys.json'), JSON.stringify({ keys: [publicKey] }));
  writeFileSync(at('net.pnml'), net);
  const writer = await SnapshotFileWriter.create(at('backup'), {
    clusterId: 'c'.repeat(32),
    epoch: 1,
    revision: 7,
    index: asLogIndex(9),
    term: asTerm(2),
    savedAtMs: nowMs,
  });
  for (const part of await snapshotParts(9, 2, new Map([['f/a', 'one']]))) await writer.add(part);
  await writer.finish();
});
afterAll(() => directory.remove());

describe('check-config', () => {
  test.each([
    ['server-2/server.yaml', 'the settings of server 2 (server-2)', /\nlog_retain +64MiB +default\n/],
    [
      'server-2/server.yaml',
      'the settings of server 2 (server-2)',
      /\ncluster\.members\[2\]\.name +server-3\n/,
    ],
    ['admin.yaml', "a client's profile", /\nendpoint +wss:\/\/127\.0\.0\.1:7423\n[^]*\nadmin +client /],
    [
      'policy.yaml',
      'policies',
      /\nagent +allow +get, await, list, subscribe +nodes\/\$\{node\}\/\*\*, shared/,
    ],
    ['expect.yaml', 'expectations for acl test', /\nagents:web1 +get +nodes\/web1\/x +allow\n/],
    ['server-1/server.pem', 'a certificate', /\nserver-1 +server +127\.0\.0\.1, ::1, localhost /],
    ['admin.key', 'a private key', /\nec prime256v1\n/],
    ['token', 'a token', /\nsubject +web1\n/],
    ['keys.json', 'a set of public keys', /\nk1 +EC P-256 +ES256\n/],
    ['net.pnml', 'a Petri net', /\nplaces +1\n/],
    ['backup', 'a snapshot', /\nrevision +7\n/],
  ])('recognises %s as %s, and prints what counts', async (file, what, line) => {
    const { code, stdout, stderr } = await check(file);
    expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
    expect(stdout).toContain(` is valid: ${what}`);
    expect(stdout).toMatch(line);
  });

  test('prints no secret, of any kind of file', async () => {
    const key = readFileSync(at('admin.key'), 'utf8').split('\n')[1] ?? '';
    const token = readFileSync(at('token'), 'utf8');
    expect(key.length).toBeGreaterThan(40);
    for (const kind of fileKinds) {
      for (const file of ['admin.key', 'token', 'admin.yaml']) {
        const { stdout, stderr } = await check(file, '--kind', kind, '--json');
        for (const secret of [key, key.slice(0, 20), token, 'c2lnbmF0dXJl'])
          expect(stdout + stderr).not.toContain(secret);
      }
    }
  });

  test.each([
    [
      'server.yaml',
      'member: 1\ndata: data\nmembr: 2\n',
      /line 3: unknown setting "membr" \(did you mean member/,
    ],
    [
      'profile',
      'endpoints:\n  - ws://a:1\nca: none.pem\n',
      /line 2, endpoints\[0\]: .*line 3, ca: no such file/,
    ],
    ['policies', 'realms: {}\npolicies: {}\nbindings:\n  - { policies: [x] }\n', /line 4, bindings\[0\]/],
    ['a profile that is no YAML', 'endpoints: [a\nca: x\n', /not valid YAML: .* line 2/],
    ['a token', tokenUntil(nowMs / 1000 - 1), /expired at 2026-01-02T03:04:04\.000Z: get a new one/],
    ['a key set with a secret', '{"keys":[{"kty":"EC","d":"x"}]}', /keys\[0\] is a secret key/],
    ['a net', '<pnml>\n<net></pnml>', /line 2: invalid XML/],
    ['a snapshot', 'futurestore snapshot', /damaged|no snapshot/],
    ['a plan', 'steps:\n  - command: uptime\n', /is a plan: check it with futurestore plan check/],
    ['nothing', '', /is empty/],
    ['something else', 'hello', /specify it with --kind \(server, profile, /],
  ])('says what is wrong with %s, and where', async (_what, content, problem) => {
    writeFileSync(at('wrong'), content);
    const { code, stdout, stderr } = await check('wrong');
    expect(stderr).toMatch(problem);
    expect(stderr).toMatch(/^futurestore: [^\n]+\n$/);
    expect(stdout).toBe('');
    expect([2, 9]).toContain(code);
  });

  test('checks the files that a configuration names, and which key belongs to which certificate', async () => {
    mkdirSync(at('mixed'));
    for (const file of ['admin.yaml', 'admin.pem']) copyFileSync(at(file), at('mixed', file));
    copyFileSync(at('server-1', 'server.key'), at('mixed', 'admin.key'));
    mkdirSync(at('mixed', 'ca'));
    copyFileSync(at('ca', 'servers.pem'), at('mixed', 'ca', 'servers.pem'));
    const { code, stderr } = await check('mixed/admin.yaml');
    expect(stderr).toContain('key is not the private key of cert');
    expect(code).toBe(2);
  });

  test.each([
    ['its own host', (text: string) => text, undefined],
    [
      'a renamed host',
      (text: string) => text.replace('wss://127.0.0.1:7421', 'wss://fs.new.test:7421'),
      'fs.new.test',
    ],
    [
      'a load balancer',
      (text: string) => text.replace(/^agents: \{/m, "$& advertise: ['wss://lb.test:7421'],"),
      'lb.test',
    ],
  ])("compares a server's certificate with %s", async (_, change, missing) => {
    writeFileSync(
      at('server-1', 'changed.yaml'),
      change(readFileSync(at('server-1', 'server.yaml'), 'utf8')),
    );
    const { warnings } = JSON.parse((await check('server-1/changed.yaml', '--json')).stdout) as {
      warnings: unknown;
    };
    expect(warnings).toEqual(
      missing === undefined ? [] : [expect.stringContaining(`is not for ${missing}, `)],
    );
  });

  describe('the certificate for the other servers', () => {
    const checkWith = async (
      ca: string,
      issuer: Authority,
      chain = '',
      isForBoth = true,
    ): Promise<Outcome> => {
      const { cert, key } = await issue(issuer, { subject: 'CN=server-1', ...(isForBoth && { usages: [] }) });
      writeFileSync(at('server-1', 'own.pem'), `${cert}\n${chain}`);
      writeFileSync(at('server-1', 'own.key'), key);
      writeFileSync(at('server-1', 'own-ca.pem'), ca);
      const settings = readFileSync(at('server-1', 'server.yaml'), 'utf8');
      writeFileSync(
        at('server-1', 'own.yaml'),
        settings.replace('../ca/servers.pem', 'own-ca.pem').replaceAll('peer.', 'own.'),
      );
      return check('server-1/own.yaml');
    };
    const refusal = (text: string) => ({ code: 2, stderr: expect.stringContaining(text) as string });

    // Certificates of tests are valid around the present time.
    beforeAll(() => void vi.useFakeTimers({ toFake: ['Date'], now: nowMs }));
    afterAll(() => void vi.useRealTimers());

    test('is refused if another authority has issued it, even one of the same name', async () => {
      const [ours, theirs] = [await makeAuthority('CN=Site'), await makeAuthority('CN=Site')];
      expect(await checkWith(ours.pem, theirs)).toMatchObject(refusal('own.pem was not issued by'));
      expect(await checkWith(ours.pem, theirs, theirs.pem)).toMatchObject(refusal('was not issued by'));
      expect(await checkWith(ours.pem + theirs.pem, theirs)).toMatchObject({ code: 0 });
    });

    test('needs the whole chain up to the root, as TLS does', async () => {
      const root = await makeAuthority('CN=Root');
      const middle = await makeAuthority('CN=Middle', root);
      expect(await checkWith(root.pem, middle, middle.pem)).toMatchObject({ code: 0 });
      expect(await checkWith(middle.pem + root.pem, middle)).toMatchObject({ code: 0 });
      expect(await checkWith(root.pem, middle)).toMatchObject(refusal('was not issued by'));
      expect(await checkWith(middle.pem, middle)).toMatchObject(refusal('up to the root'));
    });

    test('is refused if it is not for both ends of a connection', async () => {
      const ours = await makeAuthority('CN=Site');
      expect(await checkWith(ours.pem, ours, '', false)).toMatchObject(
        refusal('does not allow server authentication'),
      );
    });
  });

  test('refuses a certificate for agents that is only for clients', async () => {
    const settings = readFileSync(at('server-1', 'server.yaml'), 'utf8');
    writeFileSync(at('server-1', 'swapped.yaml'), settings.replaceAll(/server\.(pem|key)/g, '../admin.$1'));
    expect(await check('server-1/swapped.yaml')).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /agents would refuse this server: .*admin\.pem does not allow server authentication/,
      ),
    });
  });

  test('refuses a profile whose certificate is only for servers', async () => {
    const profile = readFileSync(at('admin.yaml'), 'utf8');
    writeFileSync(at('swapped.yaml'), profile.replaceAll(/admin\.(pem|key)/g, 'server-1/server.$1'));
    expect(await check('swapped.yaml')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('the servers would refuse this client: cert is not for clients'),
    });
  });

  test.each([
    ['orders: { take: [comand] }', 'orders.take must be a list of order kinds'],
    ['facts: os.family', 'facts must be a list'],
  ])('refuses a profile with %s, as the relay would', async (line, problem) => {
    writeFileSync(at('relay.yaml'), `${readFileSync(at('admin.yaml'), 'utf8')}${line}\n`);
    expect(await check('relay.yaml')).toMatchObject({ code: 2, stderr: expect.stringContaining(problem) });
  });

  test('recognises a profile that contains its certificates, and never prints its key', async () => {
    const [ca, cert, key = ''] = ['ca/servers.pem', 'admin.pem', 'admin.key'].map((file) =>
      readFileSync(at(file), 'utf8'),
    );
    const write = (text: string): void =>
      writeFileSync(at('whole.yaml'), stringify({ endpoints: ['wss://a:1'], ca, cert, key: text }));
    write(key);
    expect((await check('whole.yaml')).stdout).toMatch(/a client's profile[^]*\nadmin +client /);
    write(key.slice(0, 100));
    const { code, stderr } = await check('whole.yaml');
    expect([code, stderr]).toEqual([2, expect.stringContaining('key: its PEM text')]);
    expect(stderr).not.toContain(key.slice(40, 60));
  });

  test('reads a certificate with spaces at the ends of its lines, as TLS does', async () => {
    writeFileSync(at('pasted.pem'), readFileSync(at('admin.pem'), 'utf8').replaceAll('\n', ' \t\n'));
    expect(await check('pasted.pem')).toMatchObject({ code: 0, stderr: '' });
  });

  test("warns if a realm's revocation list has ended or is none, since nobody gets in then", async () => {
    const policies = readFileSync(at('policy.yaml'), 'utf8');
    writeFileSync(at('listed.yaml'), policies.replace('identity: cn', 'identity: cn, crl: list.pem'));
    const settings = readFileSync(at('server-1', 'server.yaml'), 'utf8');
    writeFileSync(at('server-1', 'listed.yaml'), settings.replace('../policy.yaml', '../listed.yaml'));
    const until = (nowMs - Date.now()) / 3_600_000 - 1;
    const ended = await makeRevocationList(await makeAuthority('CN=Site'), { from: until - 24, until });
    for (const [list, problem] of [
      [ended, 'expired at'],
      ['<html>', 'is not a valid list in PEM format'],
    ] as const) {
      writeFileSync(at('list.pem'), list);
      for (const file of ['listed.yaml', 'server-1/listed.yaml'])
        expect((await check(file)).stdout).toContain(
          `warning: the revocation list of the realm agents (${at('list.pem')}) ${problem}`,
        );
    }
  });

  test('accepts a bundle with an expired CA, unless that CA is needed', async () => {
    const expired = { notAfter: -1 };
    const [old, current] = await Promise.all([
      makeAuthority('CN=Old', undefined, expired),
      makeAuthority('CN=New'),
    ]);
    const belowOld = await makeAuthority('CN=Below old', old);
    const expiredBelow = await makeAuthority('CN=Below new', current, expired);
    const checkWith = async (issuer: Authority, ...bundle: readonly Authority[]): Promise<Outcome> => {
      writeFileSync(at('bundle.pem'), bundle.map(({ pem }) => pem).join(''));
      const credentials = await issue(issuer, { subject: 'CN=web1' });
      const profile = { endpoints: ['wss://127.0.0.1:7421'], ca: 'bundle.pem', ...credentials };
      writeFileSync(at('bundled.yaml'), stringify(profile));
      return runCommand(['check-config', at('bundled.yaml')], { nowMs: Date.now() });
    };
    expect(await checkWith(current, old, current)).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/warning: .*the CA Old expired at .*: remove it from the file/) as string,
    });
    const refusals: readonly (readonly [Authority, ...Authority[]])[] = [
      [current, old],
      [old, old, current],
      [current, belowOld, old],
      [current, expiredBelow, current],
    ];
    for (const [issuer, ...bundle] of refusals)
      expect(await checkWith(issuer, ...bundle)).toMatchObject({
        code: 2,
        stderr: expect.stringContaining('expired at') as string,
      });
  });

  test('warns of what is right, but was perhaps not meant', async () => {
    writeFileSync(at('open.key'), readFileSync(at('admin.key')), { mode: 0o644 });
    expect((await check('open.key')).stdout).toMatch(
      /warning: every user on this machine can read .*chmod o-r/,
    );
    const policies = readFileSync(at('policy.yaml'), 'utf8').replace(
      'policies: [agent]',
      'principal: ann, policies: [admin]',
    );
    writeFileSync(at('unbound.yaml'), policies);
    expect((await check('unbound.yaml')).stdout).toContain('warning: the policy agent is unused');
  });

  test('refuses a binding that makes a whole realm administrators, unless it is forced', async () => {
    const policies = readFileSync(at('policy.yaml'), 'utf8');
    expect((await check('policy.yaml')).stdout).not.toContain('warning');
    writeFileSync(at('wide.yaml'), policies.replace('principal: admin, ', ''));
    const { code, stderr } = await check('wide.yaml');
    expect(code).not.toBe(0);
    expect(stderr).toMatch(/bindings\[1\]: gives everyone in the realm agents the policy admin, .*--force/);
    expect(await check('wide.yaml', '--force')).toMatchObject({ code: 0, stderr: '' });
  });

  test.each(['net', 'token'])('says that a %s does not exist', async (kind) => {
    expect(await check('none', '--kind', kind)).toMatchObject({
      code: 2,
      stderr: `futurestore: cannot read the ${kind} ${at('none')}: it does not exist\n`,
    });
  });

  test('a kind that does not exist is refused', async () => {
    const { code, stderr } = await check('admin.yaml', '--kind', 'secret');
    expect(code).toBe(2);
    expect(stderr).toContain('Allowed choices are server, profile');
  });

  test('--json has the kind and the settings', async () => {
    const { stdout } = await check('server-1/server.yaml', '--json');
    const { kind, settings } = JSON.parse(stdout) as { kind: string; settings: unknown[] };
    expect(kind).toBe('server');
    expect(settings).toContainEqual({ setting: 'join', value: 'false', isDefault: true });
  });
});
