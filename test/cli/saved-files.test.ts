/** The commands that copy or edit settings, policies and certificates, with files as editors and web pages leave them. */
import { X509Certificate } from 'node:crypto';
import { cpSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { readServers } from '../../src/cli/cluster/dev.ts';
import { addConsoleToFile } from '../../src/cli/console/policy-file.ts';
import { readConsoleSettings } from '../../src/cli/configuration/console/read.ts';
import { readRawPolicyDocument, readServerConfiguration } from '../../src/cli/daemons/server-files.ts';
import { loadProfile } from '../../src/client/index.ts';
import { newConsoleKey } from '../../src/console/index.ts';
import { readTextFile } from '../../src/lib/text/index.ts';
import { nowMs, runCommand, temporaryDirectory, type RunOptions } from './support/command.ts';
import { clientWith, three } from './support/members.ts';

const directory = temporaryDirectory();
const original = join(directory.path, 'original');
const comment = '# Geändert von Zoë';
let [cluster, clusterId] = ['', ''];
const at = (file: string): string => join(cluster, file);
const run = (words: readonly string[], client: RunOptions['client'] = {}) =>
  runCommand([...words, '--dir', cluster], { client, variables: {}, workingDirectory: cluster });
const succeeds = { code: 0 };

beforeAll(async () => {
  const plan = {
    directory: original,
    servers: 3,
    hosts: [],
    furtherNames: ['lb.example.com'],
    basePort: 7421,
    nowMs,
  };
  ({ clusterId } = await initCluster(plan));
  await runCommand(['cert', 'web1', '--dir', original]);
});
afterAll(() => directory.remove());
beforeEach(() => {
  cluster = mkdtempSync(join(directory.path, 'cluster-'));
  cpSync(original, cluster, { recursive: true });
});

const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le');
const forms: readonly (readonly [string, (text: string, isYaml: boolean) => Buffer | string])[] = [
  ['UTF-16 with CR LF', utf16],
  ['big-endian UTF-16', (text) => utf16(text).swap16()],
  ['UTF-8 with a byte order mark and CR', (text) => `\uFEFF${text.replaceAll('\n', '\r')}`],
  [
    'a Markdown fence with non-breaking spaces',
    (text, isYaml) => (isYaml ? `\`\`\`yaml\n${text.replaceAll('  ', '\u00A0\u00A0')}\`\`\`\n` : text),
  ],
];

describe.each(forms)('in %s', (_, encode) => {
  /** Saves every file of the cluster again. */
  const saveAll = (edits: Readonly<Record<string, (text: string) => string>> = {}): void => {
    for (const file of readdirSync(cluster, { recursive: true, encoding: 'utf8' })) {
      if (!/\.(yaml|pem|key|ca)$/.test(file)) continue;
      const text = readFileSync(at(file), 'utf8');
      const isYaml = file.endsWith('.yaml');
      writeFileSync(at(file), encode(isYaml ? `${comment}\n${edits[file]?.(text) ?? text}` : text, isYaml));
    }
  };
  const expectComment = (file: string): void => expect(readFileSync(at(file), 'utf8')).toContain(comment);

  test.each([
    ['add', 'fs4', '--host', 'fs4.example.com'],
    ['replace', '1', '--no-wait'],
  ])("member %s copies the settings and the certificate's names", async (...words) => {
    saveAll({ 'server-1/server.yaml': (text) => `${text}limits:\n  connections: 77\n` });
    const unreachable = {
      ...three,
      members: three.members.map((one) => ({ ...one, reachable: one.id !== 1 })),
      leader: 2,
    };
    const client = clientWith([unreachable], { addMember: () => Promise.resolve(4) }, clusterId);
    expect(await run(['member', ...words], client)).toMatchObject(succeeds);
    expect(readServerConfiguration(at('server-4/server.yaml')).connectionsMax).toBe(77);
    expect(new X509Certificate(readFileSync(at('server-4/server.pem'))).subjectAltName).toContain(
      'lb.example.com',
    );
    expect(loadProfile(at('admin.yaml')).endpoints.length).toBeGreaterThanOrEqual(3);
    expectComment('admin.yaml');
  });

  test('acl upgrade and the console edit the policy file', async () => {
    const { policies } = readRawPolicyDocument(at('policy.yaml'));
    saveAll({ 'policy.yaml': (text) => text.replace(/ *- "nodes\/\$\{node\}\/waiting\/.*\n/g, '') });
    const outdated = readFileSync(at('policy.yaml'));
    expect(await runCommand(['acl', 'upgrade', '--policy', at('policy.yaml')])).toMatchObject(succeeds);
    expect(JSON.stringify(readRawPolicyDocument(at('policy.yaml')))).toContain('${node}/waiting/');
    expectComment('policy.yaml');

    writeFileSync(at('policy.yaml'), outdated);
    const servers = { endpoints: ['wss://fs1:7421'], ca: 'ca/servers.pem' };
    const settings = {
      url: 'https://console.example.com',
      listen: '127.0.0.1:8080',
      servers,
      roles: { staff: { view: true } },
      key: newConsoleKey(),
    };
    writeFileSync(at('console.yaml'), encode(`${JSON.stringify(settings)}\n`, true));
    addConsoleToFile(at('policy.yaml'), readConsoleSettings(at('console.yaml')));
    expect(Object.keys(readRawPolicyDocument(at('policy.yaml')).policies)).toEqual(
      expect.arrayContaining([...Object.keys(policies), 'console']),
    );
    expectComment('policy.yaml');
  });

  test('user add edits the policy file', async () => {
    const { bindings } = readRawPolicyDocument(at('policy.yaml'));
    saveAll();
    const client = {
      access: () => Promise.resolve({ revision: 0, document: new Uint8Array(), revocations: [] }),
      applyPolicies: () => Promise.resolve({ revision: 1, unchanged: false }),
    };
    expect(await run(['user', 'add', 'ann', '--role', 'viewer'], client)).toMatchObject(succeeds);
    expect(readRawPolicyDocument(at('policy.yaml')).bindings).toEqual([
      ...bindings,
      { realm: 'agents', principal: 'ann', policies: ['viewer'] },
    ]);
    expectComment('policy.yaml');
  });

  test("cert renews certificates, and keeps a profile's own settings", async () => {
    const serialOf = (): string => new X509Certificate(readTextFile(at('server-2/peer.pem'))).serialNumber;
    const before = serialOf();
    saveAll({ 'agents/web1.yaml': (text) => `${text}relay: /run/own.sock\n` });
    expect(await run(['cert', 'renew', 'server-2'])).toMatchObject(succeeds);
    expect(serialOf()).not.toBe(before);
    expect(await run(['cert', 'web1', '--force-reissue'])).toMatchObject(succeeds);
    expect(readFileSync(at('agents/web1.yaml'), 'utf8')).toMatch(/^relay: \/run\/own.sock$/m);
    expectComment('agents/web1.yaml');
  });

  test('host-files and dev read the settings', async () => {
    saveAll();
    const { code, stdout } = await run(['host-files', 'server-2']);
    expect(code).toBe(0);
    for (const text of [comment, 'etc/futurestore/peer.key']) expect(stdout).toContain(text);
    expect(readServers(cluster).map(({ self }) => self.id)).toEqual([1, 2, 3]);
  });
});

test('settings in another encoding are refused before a member is added', async () => {
  const file = at('server-1/server.yaml');
  writeFileSync(file, `${comment}\n${readFileSync(file, 'utf8')}`, 'latin1');
  const { code, stderr } = await run(
    ['member', 'add', 'fs4', '--host', 'fs4'],
    clientWith([three], {}, clusterId),
  );
  expect([code, stderr]).toEqual([2, expect.stringContaining(`${file} is not UTF-8 text`)]);
});

test.each(['ca/agents.pem', 'ca/agents.key', 'admin.yaml'])(
  'a comment in another encoding does not keep %s from being used',
  async (name) => {
    writeFileSync(at(name), `${comment}\n${readFileSync(at(name), 'utf8')}`, 'latin1');
    expect(await run(['cert', 'web2'])).toMatchObject(succeeds);
  },
);

describe('a file in UTF-16 without a byte order mark', () => {
  const saveWithoutMark = (name: string): void =>
    writeFileSync(at(name), readFileSync(at(name), 'utf8'), 'utf16le');

  test.each([
    ['server-1/server.yaml', (file: string) => ['check-config', file]],
    ['ca/agents.key', () => ['cert', 'web2', '--dir', cluster]],
    ['agents/web1.pem', (file: string) => ['cert', 'list', file]],
    ['agents/web1.pem', (file: string) => ['cert', 'renew', file, '--dir', cluster]],
    ['agents/web1.key', (file: string) => ['plan', 'publish', 'patch', '--key', file]],
  ])('is named with the remedy: %s', async (name, words) => {
    saveWithoutMark(name);
    const { code, stdout, stderr } = await runCommand(words(at(name)), { workingDirectory: cluster });
    expect(code).not.toBe(0);
    expect(stdout + stderr).toMatch(new RegExp(`${at(name)} is not UTF-8 text .*save it as UTF-8`));
  });
});
