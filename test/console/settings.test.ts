import { generateKeyPairSync } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { stringify } from 'yaml';
import { policyText } from '../../src/cli/cluster/yaml-text.ts';
import { readConsoleSettings } from '../../src/cli/configuration/console/read.ts';
import { addConsoleToFile } from '../../src/cli/console/policy-file.ts';
import { readRawPolicyDocument } from '../../src/cli/daemons/server-files.ts';
import { newConsoleKey, type ConsoleSettings } from '../../src/console/index.ts';
import { createAuthority, issueLeaf } from '../../src/lib/issuing/index.ts';
import { runCommand, temporaryDirectory } from '../cli/support/command.ts';

const directory = temporaryDirectory();
const path = (name: string): string => join(directory.path, name);
const key = newConsoleKey();

const base = {
  url: 'https://Console.example.com:7480/',
  tls: { cert: 'tls.pem', key: 'tls.key' },
  servers: { endpoints: ['wss://fs1.example.com:7421'], ca: 'ca.pem' },
  key,
  roles: { developers: { groups: ['dev'], start: ['deploy'] } },
};
const oidc = { issuer: 'https://sso.example.com', client_id: 'console' };
const ldap = { url: 'ldaps://ldap.example.com', user_base: 'dc=example', group_base: 'dc=example' };
const rule = {
  name: 'ci',
  provider: 'github',
  repository: 'acme/shop',
  ref: 'refs/heads/main',
  events: ['push'],
  roles: ['developers'],
};

beforeAll(async () => {
  const authority = await createAuthority('CA', Date.now());
  const leaf = { commonName: 'other', hosts: ['other.example.com'], server: true, client: false };
  const { certificate, privateKey } = await issueLeaf(authority, leaf, Date.now());
  const files = {
    'ca.pem': authority.certificate,
    'tls.pem': certificate,
    'tls.key': privateKey,
    secret: 'hunter2\r\n',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(path(name), text);
});
afterAll(() => directory.remove());

const read = (changes: object): ConsoleSettings => {
  writeFileSync(path('console.yaml'), stringify({ ...base, ...changes }, { aliasDuplicateObjects: false }));
  return readConsoleSettings(path('console.yaml'));
};

test('defaults follow from the URL, and files are read', () => {
  expect(read({ oidc: { ...oidc, client_secret: { file: 'secret' } } })).toMatchObject({
    url: 'https://console.example.com:7480',
    listen: { host: '0.0.0.0', port: 7480 },
    data: path('console-data'),
    session: { lifetime: 12 * 3_600_000, recheck: 120_000 },
    oidc: { client_secret: 'hunter2', name_claim: 'preferred_username' },
  });
  expect(read({ tls: undefined, listen: '127.0.0.1:8080' }).listen).toEqual({
    host: '127.0.0.1',
    port: 8080,
  });
});

const otherKey = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' });

test.each<[object, string]>([
  [{ url: 'http://console.example.com' }, 'line 1, url: must be the address'],
  [{ url: 'https://example.com/console' }, 'line 1, url: must be the address'],
  [{ tls: undefined }, 'tls: is missing'],
  [{ tls: undefined, url: 'http://127.0.0.1:7480', listen: '0.0.0.0:7480' }, 'tls: is missing'],
  [{ tls: { cert: 'ca.pem', key: 'tls.key' } }, 'cannot be used together'],
  [{ tls: { cert: 'none.pem', key: 'tls.key' } }, 'line 3, tls.cert: '],
  [{ key: otherKey }, 'key: is not a P-256 private key'],
  [{ key: key.split('\n').slice(1, -2).join('') }, 'key: must be a path, or PEM text'],
  [{ oidc: { ...oidc, issuer: 'http://sso.example.com' } }, 'oidc.issuer: must be'],
  [{ oidc: { ...oidc, client_secret: 123_456 } }, 'oidc.client_secret: must be a string in quotes'],
  [{ ldap: { ...ldap, bind_dn: 'cn=console' } }, 'needs both bind_dn and bind_password'],
  [{ ldap: { ...ldap, user_filter: '(uid=%s)' } }, 'ldap.user_filter: must be a filter with {name}'],
  [
    { roles: { developers: { group: ['dev'], view: true } } },
    'unknown setting "group" (did you mean groups?)',
  ],
  [{ roles: { developers: { groups: 'dev', view: true } } }, 'roles.developers.groups: must be a list'],
  [{ roles: { developers: { groups: ['dev'] } } }, 'roles.developers: allows nothing'],
  [{ roles: { developers: { start: ['*'] } } }, 'without wildcards'],
  [{ roles: { ops: { start: ['a'], turns: true } } }, 'roles.ops.turns: has no effect without view'],
  [{ roles: { admin: { view: true } } }, 'built-in policies'],
  [{ roles: [{ view: true }] }, 'roles: must be a group of settings, got a list'],
  [{ ci: [{ ...rule, ref: undefined }] }, 'ci[0].ref: is missing'],
  [{ ci: [{ ...rule, ref: 'main' }] }, 'ci[0].ref: must be a full ref'],
  [{ ci: [{ ...rule, roles: ['ops'] }] }, 'there is no role "ops"'],
  [{ ci: [{ ...rule, events: undefined, workflow: undefined }] }, 'ci[0].events: is missing, so outsiders'],
  [{ ci: [{ ...rule, events: [] }] }, 'ci[0].events: must list at least one event'],
  [{ ci: [{ ...rule, workflow: 'Deploy' }] }, 'ci[0].workflow: must be a path'],
  [{ ci: [{ ...rule, actors: ['bea'] }] }, 'ci[0].actors: must be same_names, or a map'],
  [{ ci: [{ ...rule, actors: { bea: 'console:bea' } }] }, 'without a realm'],
  [
    { ci: [{ ...rule, actors: 'same_names' }], roles: { developers: { approve: ['a'] } } },
    'could approve their own run',
  ],
  [{ oidc, same_people: true }, 'same_people: needs both oidc and ldap'],
  [{ proxy: 'socks5://user:123456@proxy' }, 'proxy: only plain HTTP proxies'],
])('a mistake is named with its place, and without any secret (%#)', (changes, message) => {
  expect(() => read(changes)).toThrow(message);
  expect(() => read(changes)).not.toThrow(new RegExp(`123456|${key.slice(70, 90).replaceAll(/\W/g, '.')}`));
});

test('check-config detects the file, and prints the roles but no secret', async () => {
  read({ oidc: { ...oidc, client_secret: 'hunter2' }, ci: [rule] });
  const { code, stdout } = await runCommand(['check-config', path('console.yaml')]);
  expect(code).toBe(0);
  expect(stdout).toMatch(/developers +group dev, CI of acme\/shop at refs\/heads\/main +start deploy/);
  expect(stdout).toContain('warning: tls.cert is not for console.example.com');
  const json = await runCommand(['check-config', '--json', path('console.yaml')]);
  expect(stdout + json.stdout).not.toMatch(/hunter2|PRIVATE/);
});

test('check-config lists every permission of a role', async () => {
  read({
    oidc,
    roles: { staff: { groups: ['ops'], view: true, notes: true, schedules: true, turns: true } },
  });
  const { stdout } = await runCommand(['check-config', path('console.yaml')]);
  expect(stdout).toMatch(/staff +group ops +view, annotate incidents, pause schedules, release turns$/m);
});

test("new roles replace the earlier ones in a policy file, and leave the site's own policies alone", () => {
  const file = path('policy.yaml');
  const own =
    '  ops: [{ start: patch }]\nbindings:\n  - { realm: agents, principal: ann, policies: [ops] }\n';
  writeFileSync(file, policyText().replace('\nbindings:\n', own));
  addConsoleToFile(file, read({}));
  addConsoleToFile(file, read({ roles: { staff: { view: true } } }));
  const { policies, bindings } = readRawPolicyDocument(file);
  expect(Object.keys(policies)).toEqual(['agent', 'admin', 'ops', 'console', 'staff']);
  expect(bindings.flatMap((binding) => binding.policies)).toEqual([
    'ops',
    'agent',
    'admin',
    'console',
    'staff',
  ]);
  expect(readFileSync(file, 'utf8')).toContain('# No wildcard includes these verbs.');
  expect(() => addConsoleToFile(file, read({ roles: { ops: { view: true } } }))).toThrow(
    'another policy named ops',
  );
});
