import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import type { AccessState, Future } from '../../src/protocol/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { canonicalJson, type PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { issue, makeCa } from '../support/certificates.ts';
import { future, nowMs, runCommand, temporaryDirectory } from './support/command.ts';

const directory = temporaryDirectory();
const file = join(directory.path, 'cluster', 'policy.yaml');

beforeAll(async () => {
  const plan = { directory: join(directory.path, 'cluster'), servers: 1, hosts: [], basePort: 7421, nowMs };
  await initCluster(plan);
});
afterAll(() => directory.remove());

const document: PolicyDocument = {
  realms: {
    agents: { tls: { issuer: '-----BEGIN CERTIFICATE-----', identity: 'cn' }, vars: { node: 'cn' } },
  },
  policies: {
    agent: [
      { allow: ['get'], on: 'nodes/${node}/**' },
      { deny: ['get'], on: 'nodes/*/secret' },
    ],
  },
  bindings: [{ realm: 'agents', policies: ['agent'] }],
};
const state: AccessState = {
  revision: 12,
  document: Buffer.from(canonicalJson(document)),
  revocations: [
    {
      revocation: { kind: 'certificate', realm: 'agents', serial: 'ab12' },
      revision: 13,
      untilMs: undefined,
    },
    {
      revocation: { kind: 'issued_before', realm: 'agents', atMs: nowMs },
      revision: 14,
      untilMs: nowMs + 1000,
    },
  ],
};
const none: AccessState = { revision: 0, document: new Uint8Array(), revocations: [] };
const access = (given: AccessState) => ({ access: () => Promise.resolve(given) });
const changed = () => Promise.resolve({ revision: 15, unchanged: false });

describe('acl check', () => {
  test.each([
    [['nodes/web1/out'], 'may get nodes/web1/out: policies.agent[0] allows it on nodes/${node}/**'],
    [['nodes/web1/secret'], 'may not get nodes/web1/secret: policies.agent[1] denies it on nodes/*/secret'],
    [['nodes/web2/out'], 'may not get nodes/web2/out: no policy allows it'],
  ])('says of %j which rule decides', async (key, line) => {
    const outcome = await runCommand(['acl', 'check', '--as', 'agents:web1', 'get', ...key], {
      client: access(state),
    });
    expect(outcome).toMatchObject({ code: 0, stdout: `agents:web1 ${line}\n` });
  });

  test('asks a policy file, without a cluster', async () => {
    const outcome = await runCommand(
      ['acl', 'check', '--policy', file, '--as', 'agents:admin', 'acl.change', '--json'],
      {},
    );
    expect(JSON.parse(outcome.stdout)).toMatchObject({
      allowed: true,
      rule: { policy: 'admin', effect: 'allow' },
    });
    expect(outcome.profiles).toEqual([]);
  });

  test('refuses an impossible principal, verb or pattern', async () => {
    const ask = (...args: string[]) => runCommand(['acl', 'check', ...args], { client: access(state) });
    expect(await ask('--as', 'nobody', 'get', 'a')).toMatchObject({ code: 2 });
    expect(await ask('--as', 'agents:web1', 'dance', 'a')).toMatchObject({ code: 2 });
    expect(await ask('--as', 'agents:web1', 'get')).toMatchObject({ code: 2 });
  });

  test('says that servers use their files when no policies were applied', async () => {
    const outcome = await runCommand(['acl', 'check', '--as', 'agents:web1', 'get', 'a'], {
      client: access(none),
    });
    expect(outcome.code).toBe(8);
    expect(outcome.stderr).toContain('its own policy file');
  });
});

describe('acl test', () => {
  const expectations = join(directory.path, 'expectations.yaml');
  const write = (text: string): void => writeFileSync(expectations, text);

  test('checks a file of expectations, and prints those that are not met', async () => {
    write(
      '- { as: "agents:web1", verb: get, on: nodes/web1/x, expect: allow }\n' +
        '- { as: "agents:web1", verb: get, on: nodes/web1/secret, expect: allow }\n',
    );
    const outcome = await runCommand(['acl', 'test', expectations], { client: access(state) });
    expect(outcome.code).toBe(1);
    expect(outcome.stdout).toBe(
      'agents:web1 get nodes/web1/secret: expected allow, but policies.agent[1] denies it on nodes/*/secret\n' +
        '1 of 2 expectations are met\n',
    );
    write('- { as: "agents:web1", verb: get, on: nodes/web1/x, expect: allow }\n');
    expect(await runCommand(['acl', 'test', expectations], { client: access(state) })).toMatchObject({
      code: 0,
    });
  });

  test.each([
    ['- { as: "agents:web1", verb: get, on: a, expect: maybe }', 'must be allow or deny'],
    ['- { as: "agents:web1", verb: get, expect: allow, more: 1 }', 'more'],
    ['- { as: "lab:web1", verb: get, on: a, expect: allow }', 'lab'],
    ['realms: {}', 'must be a list'],
  ])('names what is wrong with %j', async (text, problem) => {
    write(text);
    const outcome = await runCommand(['acl', 'test', expectations], { client: access(state) });
    expect(outcome.code).toBe(2);
    expect(outcome.stderr).toContain(problem);
  });
});

describe('acl apply', () => {
  test('sends the content of certificate files, prints the changes, and is refused if the policies change meanwhile', async () => {
    const outcome = await runCommand(['acl', 'apply', file], {
      client: { ...access(state), applyPolicies: changed },
    });
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
    expect(outcome.stdout).toContain('+ policies.admin');
    expect(outcome.stdout).toContain('- policies.agent[1] {"deny":["get"],"on":"nodes/*/secret"}');
    expect(outcome.stdout).not.toContain('BEGIN CERTIFICATE-----\\n');
    expect(outcome.stdout.trimEnd().split('\n').at(-1)).toBe(
      'all servers now use these policies (revision 15)',
    );
    const [, sent, options] = outcome.calls.find(([method]) => method === 'applyPolicies') ?? [];
    const applied = JSON.parse(Buffer.from(sent as Uint8Array).toString()) as PolicyDocument;
    const pem = readFileSync(join(directory.path, 'cluster', 'ca', 'agents.pem'), 'utf8');
    expect(applied.realms['agents']?.tls?.issuer).toBe(pem);
    expect(options).toMatchObject({ ifRevision: 12, force: false });
  });

  test('is refused with a stale --if-revision', async () => {
    const applyPolicies = () =>
      Promise.reject(new FuturestoreError('PRECONDITION_FAILED', 'at revision 12, not 11'));
    const outcome = await runCommand(['acl', 'apply', file, '--if-revision', '11'], {
      client: { ...access(state), applyPolicies },
    });
    const sent = outcome.calls.filter(([method]) => method === 'applyPolicies');
    expect(sent.map(([, , options]) => options)).toMatchObject([{ ifRevision: 11 }]);
    expect(outcome.code).not.toBe(0);
    expect(outcome.stderr).toContain('at revision 12, not 11');
  });

  test('refuses a relative path of a revocation list', async () => {
    const other = join(directory.path, 'cluster', 'with-list.yaml');
    const text = readFileSync(file, 'utf8').replace(
      'identity: cn }',
      'identity: cn, crl: lists/agents.crl }',
    );
    writeFileSync(other, text);
    const outcome = await runCommand(['acl', 'apply', other], { client: access(none) });
    expect(outcome).toMatchObject({ code: 2 });
    expect(outcome.stderr).toContain('lists/agents.crl');
  });

  test('prints why the cluster refuses', async () => {
    const refused = () => Promise.reject(new FuturestoreError('ACCESS_REFUSED', 'you would be locked out'));
    const outcome = await runCommand(['acl', 'apply', file], {
      client: { ...access(none), applyPolicies: refused },
    });
    expect(outcome).toMatchObject({ code: 7 });
    expect(outcome.stderr).toContain('locked out');
  });
});

describe.each(['diff', 'apply'])('the first acl %s', (command) => {
  const runWith = (given: AccessState) =>
    runCommand(['acl', command, file], { client: { ...access(given), applyPolicies: changed } });

  test("shows what it removes from the server's file", async () => {
    const { stdout, stderr } = await runWith({ ...none, fileDocument: state.document });
    expect(stdout).toMatch(/^- policies.agent.*secret/m);
    expect(stderr).toBe('');
  });

  test('says that it cannot show removals if the server does not send its file', async () => {
    expect(await runWith(none)).toMatchObject({
      code: 0,
      stderr: expect.stringContaining('removals cannot be shown'),
    });
  });
});

test('acl diff shows the differences and changes nothing', async () => {
  const outcome = await runCommand(['acl', 'diff', file, '--json'], { client: access(state) });
  expect(JSON.parse(outcome.stdout)).toMatchObject({ revision: 12, changes: expect.any(Array) });
  expect(outcome.calls.map(([method]) => method)).toEqual(['access', 'close']);
});

test('acl get prints policies that can be applied again', async () => {
  const outcome = await runCommand(['acl', 'get'], { client: access(state) });
  expect(outcome.stdout).toContain('# revision 12\n');
  const again = join(directory.path, 'again.yaml');
  writeFileSync(again, outcome.stdout);
  const shown = await runCommand(['acl', 'diff', again], { client: access(state) });
  expect(shown).toMatchObject({ code: 0, stdout: 'no differences\n' });
});

describe('acl revoke and restore', () => {
  const noCertificates = () => Promise.resolve({ futures: [], next: undefined });

  test('takes revoked certificates out of the store, and leaves the others', async () => {
    const ca = await makeCa('agents');
    const nodes = ['web1', 'web2'];
    const certificates = await Promise.all(nodes.map((cn) => issue(ca, { cn })));
    const futures = certificates.map(({ cert }, at) =>
      future(`nodes/${nodes[at]}/relay/certificate`, {
        value: Buffer.from(cert),
        revision: at + 1,
        producer: `agents:${nodes[at]}`,
      }),
    );
    const list = (pattern: string) =>
      Promise.resolve({
        futures: futures.filter(({ key }) => pattern.includes('*') || key === pattern),
        next: undefined,
      });
    const batch = () => Promise.resolve({ revision: 9, results: [] });
    const deleted = async (...args: string[]): Promise<unknown[]> => {
      const { calls } = await runCommand(['acl', 'revoke', ...args], {
        client: { revoke: changed, list, batch, ...access(none) },
      });
      return calls.filter(([method]) => method === 'batch').map(([, operations]) => operations);
    };
    const deletion = (node: string, ifRevision: number) => [
      { kind: 'delete', key: `nodes/${node}/relay/certificate`, preconditions: { ifRevision } },
    ];
    expect(await deleted('agents:web2')).toEqual([deletion('web2', 2)]);
    const serial = new X509Certificate(certificates[0]?.cert ?? '').serialNumber;
    expect(await deleted('agents', '--serial', `0x${serial}`)).toEqual([deletion('web1', 1)]);
    expect(await deleted('agents', '--issued-before', '2100-01-01T00:00:00Z', '--force')).toHaveLength(2);
    expect(await deleted('agents', '--issued-before', '2020-01-01T00:00:00Z')).toEqual([]);
    expect(await deleted('ci', '--token', 'id-1')).toEqual([]);
    expect(await deleted('ci', '--issued-before', '2100-01-01T00:00:00Z', '--force')).toEqual([]);
    expect(await deleted('ci:web2')).toEqual([]);
  });

  test.each([
    [['agents:web1'], { kind: 'principal', realm: 'agents', name: 'web1' }],
    [['agents', '--serial', '0A:BC'], { kind: 'certificate', realm: 'agents', serial: 'abc' }],
    [['ci', '--token', 'id-1'], { kind: 'token', realm: 'ci', tokenId: 'id-1' }],
    [
      ['agents:web1', '--issued-before', '2026-01-02T03:04:05Z'],
      { kind: 'issued_before', realm: 'agents', name: 'web1', atMs: nowMs },
    ],
    [
      ['agents', '--issued-before', '2026-01-02T03:04:05Z'],
      { kind: 'issued_before', realm: 'agents', atMs: nowMs },
    ],
  ])('of %j', async (args, revocation) => {
    const revoked = await runCommand(['acl', 'revoke', ...args], {
      client: { revoke: changed, list: noCertificates, ...access(none) },
    });
    expect(revoked.calls).toContainEqual(['revoke', revocation, { timeoutMs: 30_000 }]);
    expect(revoked.stdout).toMatch(/is revoked \(revision 15\)\n$/);
    const restored = await runCommand(['acl', 'restore', ...args], { client: { restore: changed } });
    expect(restored.calls[0]).toEqual(['restore', revocation, { timeoutMs: 30_000 }]);
  });

  test.each([
    [['agents']],
    [['agents:web1', '--serial', 'ab']],
    [['agents', '--serial', 'xyz']],
    [['agents', '--serial', '4096']],
    [['agents', '--serial', 'ab', '--serial', 'cd']],
    [['ci', '--token', 'a', '--token', 'b']],
    [['agents:web1', 'agents:web2']],
    [['agents', '--issued-before', '2026-02-30T03:04:05Z']],
    [['agents', '--serial', 'ab', '--token', 'x']],
    [['agents', '--issued-before', 'yesterday']],
    [['agents', '--issued-before', '5']],
    [['agents', '--issued-before', '2026-01-02T03:04:05']],
    [['agents', '--issued-before', '2026-13-02T03:04:05Z']],
    [['agents:web1', '--until', '2028-01-01 00:00']],
  ])('refuses %j', async (args) => {
    expect(await runCommand(['acl', 'revoke', ...args], {})).toMatchObject({ code: 2 });
  });

  test('now means the beginning of this second, and a time in the future needs --force', async () => {
    const revoke = (...words: readonly string[]) =>
      runCommand(['acl', 'revoke', 'agents:web1', '--issued-before', ...words], {
        client: { revoke: changed, list: noCertificates, ...access(none) },
      });
    const revocation = { kind: 'issued_before', realm: 'agents', name: 'web1', atMs: nowMs };
    const now = await revoke('now');
    expect(now.calls).toContainEqual(['revoke', revocation, { timeoutMs: 30_000 }]);
    expect(now).toMatchObject({ code: 0, stderr: '' });
    const refused = await revoke('2026-01-02T03:04:05.001Z');
    expect(refused).toMatchObject({
      code: 2,
      calls: [],
      stderr: expect.stringContaining('is in the future'),
    });
    const coming = await revoke('2026-01-02T03:04:05.001Z', '--force');
    expect(coming.calls).toContainEqual([
      'revoke',
      { ...revocation, atMs: nowMs + 1 },
      { timeoutMs: 30_000 },
    ]);
    expect(coming).toMatchObject({ code: 0, stderr: '' });
  });

  const listing = (futures: readonly Future[]) => (pattern: string) =>
    Promise.resolve({
      futures: futures.filter(({ key }) => key.startsWith(pattern.slice(0, pattern.indexOf('*')))),
      next: undefined,
    });

  test.each([
    ['agents:web1.example.com', 'puppet:web1.example.com'],
    ['puppet:web1', 'puppet:web1.example.com'],
    ['puppet:WEB1.example.com', 'puppet:web1.example.com'],
    ['puppet:alice', 'agents:alice'],
    ['agents --serial SERIAL', 'puppet:web1.example.com'],
    ['puppet:web1.example.com', undefined],
    ['puppet:web1.example.org', undefined],
    ['puppet:web10', undefined],
    ['console:alice', undefined],
    ['agents:alice', undefined],
    ['puppet --serial SERIAL', undefined],
  ])('%s may mean %s', async (line, other) => {
    const { cert } = await issue(await makeCa('puppet'), { cn: 'web1.example.com' });
    const published = { value: Buffer.from(cert), producer: 'puppet:web1.example.com' };
    const bindings = [{ realm: 'agents', principal: 'alice', policies: ['agent'] }];
    const client = {
      revoke: changed,
      batch: () => Promise.resolve({ revision: 9, results: [] }),
      list: listing([future('nodes/web1.example.com/relay/certificate', published)]),
      ...access({ ...none, fileDocument: Buffer.from(canonicalJson({ ...document, bindings })) }),
    };
    const command = [
      'acl',
      'revoke',
      ...line.replace('SERIAL', `0x${new X509Certificate(cert).serialNumber}`).split(' '),
    ];
    const { code, stderr, calls } = await runCommand(command, { client });
    expect([code, calls.some(([method]) => method === 'revoke')]).toEqual(
      other === undefined ? [0, true] : [2, false],
    );
    expect(stderr).toContain(other ?? '');
    expect(await runCommand([...command, '--force'], { client })).toMatchObject({ code: 0 });
  });

  test('names the schedules that the credential may have added', async () => {
    const schedules = ['agents:ann', 'agents:bob', 'ci:ann'].map((producer, at) =>
      future(`schedules/s${at}`, { producer }),
    );
    const client = { revoke: changed, list: listing(schedules), ...access(none) };
    const said = async (...args: string[]): Promise<string> =>
      (await runCommand(['acl', 'revoke', ...args], { client })).stderr;
    expect(await said('agents:ann')).toContain('these schedules stop: s0 (agents:ann). Take');
    expect(await said('agents', '--serial', 'ab')).toContain(': s0 (agents:ann), s1 (agents:bob). Take');
    expect(await said('agents:ann', '--until', '2099-01-01T00:00Z')).toContain('They start again when');
    expect(await said('agents:eve')).toBe('');
  });

  test('says what was so already', async () => {
    const unchanged = () => Promise.resolve({ revision: 15, unchanged: true });
    const client = { revoke: unchanged, restore: unchanged, list: noCertificates, ...access(none) };
    const said = async (verb: string): Promise<string> =>
      (await runCommand(['acl', verb, 'agents:web1'], { client })).stdout;
    expect(await said('revoke')).toBe('agents:web1 was already revoked\n');
    expect(await said('restore')).toBe(
      'agents:web1 was not revoked, so nothing has changed: see futurestore acl revocations\n',
    );
  });

  test('all of them are listed', async () => {
    const outcome = await runCommand(['acl', 'revocations'], { client: access(state) });
    expect(outcome.stdout).toBe(
      [
        'REVOKED                                                            REVISION  UNTIL',
        'certificate ab12 of agents                                         13        -',
        'every credential of agents issued before 2026-01-02T03:04:05.000Z  14        2026-01-02T03:04:06.000Z',
        '',
      ].join('\n'),
    );
  });
});

describe('acl upgrade', () => {
  /** As the first release's `init` wrote it. */
  const rule = { allow: ['declare', 'resolve'], on: ['nodes/${node}/out/**', 'nodes/${node}/run'] };
  const old = { ...document, policies: { agent: [{ allow: ['get'], on: 'nodes/${node}/run' }, rule] } };
  const added = [
    'runs/*',
    'waiting/**',
    'turns/**',
    'relay',
    'relay/connection',
    'relay/certificate',
    'orders/*/*/result',
    'classes',
  ].map((rest) => `nodes/\${node}/${rest}`);

  test('adds what is missing to the policies of the cluster, once', async () => {
    const applied: PolicyDocument[] = [];
    const client = {
      ...access({ ...state, document: Buffer.from(canonicalJson(old)) }),
      applyPolicies: (bytes: Uint8Array) => {
        applied.push(JSON.parse(Buffer.from(bytes).toString()) as PolicyDocument);
        return changed();
      },
    };
    const outcome = await runCommand(['acl', 'upgrade'], { client });
    expect(outcome).toMatchObject({ code: 0, stdout: expect.stringContaining('revision 15') as string });
    const [after] = applied;
    expect(after?.policies['agent']).toEqual([
      old.policies.agent[0],
      { ...rule, on: [...rule.on, ...added] },
    ]);
    const again = { ...state, document: Buffer.from(canonicalJson(after ?? old)) };
    expect(await runCommand(['acl', 'upgrade'], { client: access(again) })).toMatchObject({
      code: 0,
      stdout: 'the policies already have all rules that this version needs\n',
    });
  });

  test('--json prints nothing but JSON', async () => {
    const client = {
      ...access({ ...state, document: Buffer.from(canonicalJson(old)) }),
      applyPolicies: changed,
    };
    const printed = async (...args: string[]): Promise<unknown> =>
      JSON.parse((await runCommand(['acl', 'upgrade', '--json', ...args], { client })).stdout);
    expect(await printed()).toMatchObject({
      revision: 15,
      unchanged: false,
      changes: expect.any(Array) as unknown,
    });
    expect(await printed('--policy', file)).toEqual({ file, unchanged: true, changes: [] });
  });

  test('changes a policy file, and leaves its comments', async () => {
    const path = join(directory.path, 'cluster', 'old.yaml');
    const present = readFileSync(file, 'utf8');
    const before = present.replace(/ *- "nodes\/\$\{node\}\/(runs|waiting|relay|orders)\/?.*\n/g, '');
    expect(before).not.toBe(present);
    writeFileSync(path, before);
    expect(await runCommand(['acl', 'upgrade', '--policy', path], {})).toMatchObject({ code: 0 });
    const after = readFileSync(path, 'utf8');
    for (const text of [...added, '# No wildcard includes these verbs.']) expect(after).toContain(text);
    expect(await runCommand(['acl', 'diff', path], { client: access(none) })).toMatchObject({ code: 0 });
  });
});
