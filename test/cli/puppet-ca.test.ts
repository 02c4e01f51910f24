/** A new cluster that lets the nodes of a Puppet server in. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { parse } from 'yaml';
import { withRole } from '../../src/protocol/scopes/index.ts';
import { policyText } from '../../src/cli/cluster/yaml-text.ts';
import type { PolicyDocument } from '../../src/protocol/scopes/index.ts';
import { readPolicyDocument } from '../../src/cli/daemons/server-files.ts';
import { makeAuthority, makeRevocationList } from '../store/gateway/certificates.ts';
import { runCommand, temporaryDirectory } from './support/command.ts';

const directory = temporaryDirectory();
const at = (...parts: string[]): string => join(directory.path, ...parts);
afterAll(() => directory.remove());

/** The files of Puppet's CA, as `puppetserver ca setup` names them. */
beforeAll(async () => {
  const root = await makeAuthority('CN=Puppet Root CA: 89db9d414e6b24');
  const signer = await makeAuthority('CN=Puppet CA: puppet.example.com', root);
  writeFileSync(at('ca_crt.pem'), `${signer.pem}${root.pem}`);
  const lists = await Promise.all([signer, root].map((one) => makeRevocationList(one)));
  writeFileSync(at('ca_crl.pem'), lists.join(''));
});

test("--puppet-ca makes rules that work, and takes the CA's own revocation list", async () => {
  const made = await runCommand(['init', at('cluster'), '--puppet-ca', at('ca_crt.pem')]);
  expect(made).toMatchObject({ code: 0, stderr: '' });
  expect(made.stdout).toContain('refresh it every hour');
  const policy = at('cluster', 'policy.yaml');
  expect(readPolicyDocument(policy).realms['puppet']?.tls).toMatchObject({
    issuer: readFileSync(at('ca_crt.pem'), 'utf8'),
    crl: at('cluster', 'ca', 'puppet-crl.pem'),
  });
  expect(readFileSync(at('cluster', 'ca', 'puppet-crl.pem'), 'utf8')).toBe(
    readFileSync(at('ca_crl.pem'), 'utf8'),
  );

  const may = async (name: string, verb: string, key: string): Promise<boolean> => {
    const asked = ['acl', 'check', '--policy', policy, '--as', `puppet:${name}`, verb, key];
    return (await runCommand(asked)).stdout.includes(`puppet:${name} may ${verb} `);
  };
  for (const verb of ['get', 'await', 'subscribe'])
    expect(await may('web1', verb, 'nodes/db1/out/port')).toBe(true);
  expect(await may('web1', 'resolve', 'nodes/web1/out/url')).toBe(true);
  expect(await may('web1', 'resolve', 'nodes/db1/out/port')).toBe(false);
  expect(await may('web1', 'get', 'nodes/db1/orders/run/1')).toBe(false);
  // It compiles the catalogs of orders.
  expect(await may('puppet.example.com', 'get', 'nodes/db1/orders/run/1')).toBe(true);
});

const page = (name: string): string => readFileSync(resolve('docs', 'guides', name), 'utf8');

test('a server gets all its files, and the docs keep its list fresh', async () => {
  const root = at('host');
  const host = join(root, 'etc', 'futurestore');
  mkdirSync(root);
  await runCommand(['init', at('for-host'), '--puppet-ca', at('ca_crt.pem')]);
  const { stdoutBytes } = await runCommand(['host-files', 'server-1', '--dir', at('for-host')]);
  execFileSync('tar', ['-x', '-C', root], { input: stdoutBytes });
  expect(await runCommand(['check-config', join(host, 'server.yaml')])).toMatchObject({
    code: 0,
    stderr: '',
  });
  expect(existsSync(join(host, 'ca', 'servers.key'))).toBe(false);

  const hourly = /^cd \/etc\/futurestore(\S*) && curl .*--cacert (\S+) .*\n.* mv \S+ (\S+)$/m;
  const [, place = '', authority = '', list = ''] = hourly.exec(page('identity.md')) ?? [];
  expect(readPolicyDocument(join(host, 'policy.yaml')).realms['puppet']?.tls).toMatchObject({
    issuer: readFileSync(join(host, place, authority), 'utf8'),
    crl: join(host, place, list),
  });
});

test("unpacking a server's files again keeps the list that its host has refreshed", async () => {
  const root = at('refreshing');
  const list = join(root, 'etc', 'futurestore', 'ca', 'puppet-crl.pem');
  mkdirSync(root);
  await runCommand(['init', at('again'), '--puppet-ca', at('ca_crt.pem')]);
  const unpack = async (...args: readonly string[]): Promise<readonly string[]> => {
    const { stdoutBytes, stderr } = await runCommand(['host-files', ...args, '--dir', at('again')]);
    execFileSync('tar', ['-x', '-C', root], { input: stdoutBytes });
    const unpacked = readFileSync(list, 'utf8');
    writeFileSync(list, 'refreshed');
    return [unpacked, stderr];
  };
  const first = readFileSync(at('ca_crl.pem'), 'utf8');
  const kept = ['refreshed', expect.stringContaining('add --with-crl if the host lacks it') as string];
  const hourPasses = (): void => {
    const then = new Date(Date.now() - 3_601_000);
    utimesSync(at('again', 'server-1', 'packed-crls'), then, then);
  };
  expect(await unpack('server-1')).toEqual([first, '']);
  // The first archive may not have arrived.
  expect(await unpack('server-1')).toEqual([first, '']);
  hourPasses();
  expect(await unpack('server-1')).toEqual(kept);
  expect(await unpack('server-1')).toEqual(kept);
  expect(await unpack('server-1', '--with-crl')).toEqual([first, '']);
  expect(await unpack('server-2')).toEqual([first, '']);

  const changed = await makeRevocationList(await makeAuthority('CN=Puppet CA: puppet.example.com'));
  writeFileSync(at('again', 'ca', 'puppet-crl.pem'), changed);
  expect(await unpack('server-1')).toEqual([changed, '']);
  hourPasses();
  expect(await unpack('server-1')).toEqual(kept);
});

test('the module for Puppet has the same rules', () => {
  const template = readFileSync(resolve('puppet', 'templates', 'policy.yaml.epp'), 'utf8').replace(
    /<% \} else \{ -%>\n +on:.*/,
    '<%',
  );
  const fixedLines = template.split('\n').filter((line) => !line.includes('<%'));
  const { policies } = parse(fixedLines.join('\n')) as PolicyDocument;
  const made = parse(policyText({ hasList: true, server: undefined })) as PolicyDocument;
  expect(policies).toEqual(withRole(made, { realm: 'puppet', name: 'reader' }, 'viewer').policies);
});

test('without a list, the command is refused unless that is asked for', async () => {
  const alone = at('alone');
  mkdirSync(alone);
  copyFileSync(at('ca_crt.pem'), join(alone, 'ca.pem'));
  const command = ['init', at('without'), '--puppet-ca', join(alone, 'ca.pem')];
  const refused = await runCommand(command);
  expect(refused).toMatchObject({ code: 2, stdout: '' });
  expect(refused.stderr).toContain('with --puppet-crl FILE, or accept that with --no-puppet-crl');
  expect(existsSync(at('without'))).toBe(false);
  expect(await runCommand([...command, '--no-puppet-crl'])).toMatchObject({ code: 0 });
  expect(readPolicyDocument(at('without', 'policy.yaml')).realms['puppet']?.tls?.crl).toBeUndefined();
});

test.each([
  [['--puppet-ca', 'nothing.pem'], "cannot read the certificate of Puppet's CA"],
  [['--puppet-crl', 'ca_crl.pem'], '--puppet-crl requires --puppet-ca FILE'],
])('%j is refused before anything is made', async (options, problem) => {
  const refused = await runCommand(['init', at('refused'), ...options]);
  expect(refused).toMatchObject({ code: 2, stdout: '' });
  expect(refused.stderr).toContain(problem);
  expect(existsSync(at('refused'))).toBe(false);
});
