/** Which certificates a restored cluster accepts, and with which rights. */
import { X509Certificate } from 'node:crypto';
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { parse, stringify } from 'yaml';
import { readServersAuthority } from '../../src/cli/cluster/server-directory.ts';
import { makeKey } from '../../src/cli/cluster/snapshot-keys.ts';
import { readServerConfiguration } from '../../src/cli/daemons/server-files.ts';
import { Realms } from '../../src/store/gateway/identity/identity.ts';
import { asLogIndex, asTerm, initialConfiguration } from '../../src/store/raft/index.ts';
import { canonicalJson, Revocations } from '../../src/protocol/scopes/index.ts';
import type { PolicyDocument, Revocation, Verb } from '../../src/protocol/scopes/index.ts';
import {
  MemoryDisk,
  openMemoryStorage,
  openStorage,
  SnapshotFileWriter,
} from '../../src/store/disk/index.ts';
import { Store } from '../../src/store/state/index.ts';
import type { Access, CommandBody, Subject } from '../../src/store/state/index.ts';
import { issue, makeAuthority } from '../store/gateway/certificates.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';

let directory: ReturnType<typeof temporaryDirectory>;
let oldId: string;
let policies: PolicyDocument;
const at = (...path: string[]): string => join(directory.path, ...path);
const run = (...commandLine: string[]) => runCommand(commandLine, { workingDirectory: directory.path });

const by: Subject = {
  principal: { realm: 'agents', name: 'admin' },
  credential: { realm: 'agents', name: 'admin' },
};

/** The default policy file, in the form in which it is applied. */
beforeEach(async () => {
  directory = temporaryDirectory();
  const made = await run('init', 'old', '--servers', '1', '--json');
  oldId = (JSON.parse(made.stdout) as { clusterId: string }).clusterId;
  await run('cert', 'web1', '--dir', 'old');
  const file = parse(readFileSync(at('old', 'policy.yaml'), 'utf8')) as PolicyDocument;
  const issuer = readFileSync(at('old', 'ca', 'agents.pem'), 'utf8');
  policies = { ...file, realms: { agents: { ...file.realms['agents'], tls: { issuer, identity: 'cn' } } } };
});
afterEach(() => directory.remove());

interface Before {
  readonly document?: PolicyDocument;
  readonly revoked?: readonly Revocation[];
}

/** Makes a snapshot of a cluster with these policies and revocations. */
const save = async ({ document, revoked = [] }: Before): Promise<Store> => {
  const store = new Store({ clusterId: oldId });
  const applied: CommandBody[] =
    document === undefined ? [] : [{ kind: 'acl_apply', by, document: Buffer.from(canonicalJson(document)) }];
  const revoking = revoked.map((revocation): CommandBody => ({ kind: 'acl_revoke', by, revocation }));
  const commands = [...applied, ...revoking].map((body, number) => ({
    origin: { member: 1, incarnation: 1, request: number + 1 },
    ...body,
  }));
  store.apply({ timeMs: nowMs, commands }, 1);
  const point = { index: asLogIndex(1), term: asTerm(1) };
  const identity = { clusterId: oldId, member: 1 };
  const storage = await openMemoryStorage({ disk: new MemoryDisk(), identity });
  await storage.write({
    hardState: { term: point.term, vote: undefined, commit: point.index },
    entries: [{ ...point, kind: 'empty', payload: new Uint8Array() }],
    stateWrites: store.takeStateWrites(),
    applied: point,
    sync: true,
  });
  const reader = await storage.openSnapshot(initialConfiguration([1]));
  const { epoch, revision } = store;
  const header = { clusterId: oldId, epoch, revision, savedAtMs: nowMs, ...point };
  const writer = await SnapshotFileWriter.create(at('backup'), header);
  for (let part = await reader.next(); part !== undefined; part = await reader.next()) await writer.add(part);
  await writer.finish();
  await reader.close();
  await storage.close();
  return store;
};

/** The policies and revocations with which the new cluster starts. */
const accessOf = async (cluster: string): Promise<Access> => {
  const { dataDirectory, clusterId } = readServerConfiguration(at(cluster, 'server-1', 'server.yaml'));
  const storage = await openStorage({ directory: dataDirectory, identity: { clusterId, member: 1 } });
  const store = new Store({ clusterId });
  for await (const records of storage.readState()) store.load(records);
  store.finishLoad();
  await storage.close();
  const origin = { member: 1, incarnation: 1, request: 0 };
  store.apply({ timeMs: nowMs, commands: [{ origin, kind: 'renumber' }] }, 2);
  if (store.access === undefined) throw new Error('the cluster decides nothing');
  return store.access;
};

/** The principal ('realm:name') of a certificate in the new cluster, or why it is refused. */
const whoIs = ({ policies: compiled, revocations }: Access, pem: string): string => {
  const files = { version: () => undefined, read: () => '' };
  const realms = new Realms(compiled?.document.realms ?? {}, files, { info() {}, error() {} });
  const proof = realms.prove(new X509Certificate(pem));
  if (proof?.ok !== true) return 'nobody';
  const verdict = realms.judge({ certificate: proof.proved }, nowMs, 'fresh');
  if (!verdict.ok) return verdict.problem;
  const { principal, credential } = verdict.identity;
  const revoked = new Revocations(revocations.map(({ revocation }) => revocation)).find(credential);
  return revoked === undefined ? `${principal.realm}:${principal.name}` : 'revoked';
};
const file = (...path: string[]): string => readFileSync(at(...path), 'utf8');

const may = ({ policies: compiled }: Access, who: string, verb: Verb): boolean => {
  const [realm = '', name = ''] = who.split(':');
  return compiled?.scopeFor({ realm, name }).allows(verb, '') === true;
};

const restored = async (): Promise<{ readonly access: Access; readonly said: string }> => {
  const outcome = await run('snapshot', 'restore', 'backup', 'new', '--servers', '1', '--port', '9000');
  expect(outcome).toMatchObject({ code: 0, stderr: '' });
  return { access: await accessOf('new'), said: outcome.stdout };
};

const thingsNeeded = ['cluster.status', 'acl.get', 'acl.change'] as const;

describe('a restore of a snapshot with policies', () => {
  // Promise: safe-restores
  test('accepts the new administrator, and agents with old and with new certificates', async () => {
    const before = await save({ document: policies });
    const { access, said } = await restored();
    expect(whoIs(access, file('new', 'admin.pem'))).toBe('agents:admin');
    for (const verb of thingsNeeded) expect(may(access, 'agents:admin', verb)).toBe(true);
    expect(whoIs(access, file('old', 'agents', 'web1.pem'))).toBe('agents:web1');
    await run('cert', 'web2', '--dir', 'new');
    expect(whoIs(access, file('new', 'agents', 'web2.pem'))).toBe('agents:web2');
    // The policies were changed, so they have a new revision.
    expect(access.revision).toBeGreaterThan(before.revision + 1e12);
    expect(said).toContain('policies remain in effect');
    expect(said).toContain('changed: the realm agents now also accepts certificates from the new CA');
    expect(said).toContain(`${at('new', 'ca', 'servers.pem')} as their ca`);
    expect({ ...access.policies?.document, realms: {} }).toEqual({ ...policies, realms: {} });
  });

  test('also works for a cluster that was itself restored', async () => {
    await save({ document: policies });
    const { access } = await restored();
    const restoredId = readServerConfiguration(at('new', 'server-1', 'server.yaml')).clusterId;
    oldId = restoredId;
    await save({ document: access.policies?.document ?? policies });
    const again = await run('snapshot', 'restore', 'backup', 'newer', '--servers', '1');
    expect(again.code).toBe(0);
    const now = await accessOf('newer');
    for (const cluster of ['old', 'new', 'newer'])
      expect(whoIs(now, file(cluster, 'admin.pem'))).toBe('agents:admin');
  });

  test('makes a new realm for the administrator if no realm accepts one of our authorities', async () => {
    const puppet = await makeAuthority('CN=Puppet CA');
    const realms = { puppet: { tls: { issuer: puppet.pem, identity: 'cn' as const }, vars: { node: 'cn' } } };
    const bindings = [{ realm: 'puppet', policies: ['agent'] }];
    await save({ document: { ...policies, realms, bindings } });
    const { access, said } = await restored();
    const admin = whoIs(access, file('new', 'admin.pem'));
    expect(admin).toMatch(/^restored-[0-9a-f]{8}:admin$/);
    for (const verb of thingsNeeded) expect(may(access, admin, verb)).toBe(true);
    expect(may(access, admin.replace('admin', 'web1'), 'cluster.status')).toBe(false);
    const agent = await issue(puppet, { subject: 'CN=web1', notBefore: -24 * 365 * 10 });
    expect(whoIs(access, agent.cert)).toBe('puppet:web1');
    expect(said).toContain('which has no policies yet');
  });

  test('adds a policy for the administrator if it has no rights', async () => {
    const [all] = policies.bindings;
    await save({ document: { ...policies, bindings: all === undefined ? [] : [all] } });
    const { access, said } = await restored();
    for (const verb of thingsNeeded) expect(may(access, 'agents:admin', verb)).toBe(true);
    expect(may(access, 'agents:admin', 'snapshot.save')).toBe(false);
    expect(said).toMatch(/added the policy restored-[0-9a-f]{8}, which allows agents:admin to/);
  });

  test.each([
    ['is revoked there', {}, [{ kind: 'principal', realm: 'agents', name: 'admin' }]],
    ['would need to be in a list of revoked certificates', { crl: '/crl.pem' }, []],
  ] as const)('lets the administrator in by a realm of its own where it %s', async (_why, more, revoked) => {
    const { agents } = policies.realms;
    if (agents?.tls === undefined) throw new Error('init has written no realm');
    const realms = { agents: { ...agents, tls: { ...agents.tls, ...more } } };
    await save({ document: { ...policies, realms }, revoked });
    const { access } = await restored();
    const admin = whoIs(access, file('new', 'admin.pem'));
    expect(admin).toMatch(/^restored-[0-9a-f]{8}:admin$/);
    for (const verb of thingsNeeded) expect(may(access, admin, verb)).toBe(true);
  });

  test.each([
    ['denied to all', [{ policies: ['never'] }], []],
    [
      'revoked, and there are no policies',
      undefined,
      [{ kind: 'principal', realm: 'agents', name: 'admin' }],
    ],
  ] as const)(
    'is refused where the administrator is %s, and says what to do',
    async (_why, more, revoked) => {
      const document = more && {
        ...policies,
        policies: { ...policies.policies, never: [{ deny: ['acl.change'] }] },
        bindings: [...policies.bindings, ...more],
      };
      await save({ ...(document && { document }), revoked });
      const refused = await run('snapshot', 'restore', 'backup', 'new', '--servers', '1');
      expect(refused).toMatchObject({ code: 2, stderr: expect.stringContaining('--file-policies') });
      const without = await run('snapshot', 'restore', 'backup', 'new', '--servers', '1', '--file-policies');
      expect(without.code).toBe(0);
      expect(without.stdout).toContain('policy.yaml is the default:');
    },
  );

  test('keeps revocations, for certificates of both authorities', async () => {
    await save({ document: policies, revoked: [{ kind: 'principal', realm: 'agents', name: 'web1' }] });
    const { access } = await restored();
    expect(whoIs(access, file('old', 'agents', 'web1.pem'))).toBe('revoked');
    await run('cert', 'web1', '--dir', 'new');
    expect(whoIs(access, file('new', 'agents', 'web1.pem'))).toBe('revoked');
  });
});

describe('a restore that keeps the authorities', () => {
  const restoredWith = (...more: string[]) =>
    run('snapshot', 'restore', 'backup', 'new', '--servers', '1', '--authorities', 'old', ...more);

  test('leaves agents everything: certificate, ca and profile', async () => {
    await save({ document: policies });
    const { code, stdout } = await restoredWith();
    expect(code).toBe(0);
    expect(stdout).toContain('agents keep their certificates and their ca');
    expect(stdout).toContain('agents also keep their profiles');
    expect(stdout).not.toContain('changed:');
    const access = await accessOf('new');
    expect(access.policies?.document).toEqual(policies);
    expect(whoIs(access, file('old', 'agents', 'web1.pem'))).toBe('agents:web1');
    expect(whoIs(access, file('new', 'admin.pem'))).toBe('agents:admin');
    const server = new X509Certificate(file('new', 'server-1', 'server.pem'));
    expect(server.verify(new X509Certificate(file('old', 'agents', 'web1.ca')).publicKey)).toBe(true);
    // The directory can continue issuing and renewing.
    expect(await run('cert', 'renew', 'web1', 'server-1', '--dir', 'new')).toMatchObject({ code: 0 });
    const { clusterId } = readServerConfiguration(at('new', 'server-1', 'server.yaml'));
    expect(clusterId).not.toBe(oldId);
    await expect(readServersAuthority(at('new'), clusterId)).resolves.toBeDefined();
    await expect(readServersAuthority(at('old'), clusterId)).rejects.toThrow(/belongs to cluster/);
  });

  test("keeps the names in the servers' certificates", async () => {
    await save({});
    await run('cert', 'renew', 'server-1', '--san', 'agents.example.com', '--dir', 'old');
    await restoredWith();
    expect(
      new X509Certificate(file('new', 'server-1', 'server.pem')).checkHost('agents.example.com'),
    ).toBeDefined();
  });

  const configure = (id: number, change: (settings: Record<string, object>) => object): void => {
    const settings = parse(file('old', `server-${id}`, 'server.yaml')) as Record<string, object>;
    writeFileSync(at('old', `server-${id}`, 'server.yaml'), stringify({ ...settings, ...change(settings) }));
  };
  const settingsOf = (id: number) => readServerConfiguration(at('new', `server-${id}`, 'server.yaml'));

  // Promise: safe-restores
  test('keeps the settings, but starts from the restored data', async () => {
    await save({});
    const { publicKey } = await makeKey(0);
    writeFileSync(at('old', 'ours.yaml'), `# ours\n${file('old', 'policy.yaml')}`);
    configure(1, ({ agents }) => ({
      backup: { to_keys: [publicKey], keep: 3 },
      agents: { ...agents, advertise: ['wss://lb.example.com:443'] },
      admin: { listen: '0.0.0.0:9100' },
      policy: '../ours.yaml',
      data: '/srv/data',
      join: true,
    }));
    const { stdout } = await restoredWith();
    expect(settingsOf(1)).toMatchObject({
      backup: { publicKeys: [publicKey], keep: 3 },
      agents: { advertise: ['wss://lb.example.com:443'] },
      adminListen: { host: '0.0.0.0', port: 9100 },
      policyFile: at('new', 'ours.yaml'),
      dataDirectory: at('new', 'server-1', 'data'),
      join: false,
    });
    expect(file('new', 'ours.yaml')).toMatch(/^# ours/);
    expect(
      new X509Certificate(file('new', 'server-1', 'server.pem')).checkHost('lb.example.com'),
    ).toBeDefined();
    expect(stdout).toContain('the restored data is in the default directory, not in /srv/data');
  });

  test('gives a server the settings of the one at its addresses, and keeps a local cluster local', async () => {
    await save({});
    configure(1, () => ({ stop_grace: '1s', admin: { listen: '0.0.0.0:9100' } }));
    // A later member, whose id and name differ from those of the second restored server.
    cpSync(at('old', 'server-1'), at('old', 'server-4'), { recursive: true });
    const members = [{ id: 4, name: 'fs4', peers: '127.0.0.1:7432', agents: 'wss://127.0.0.1:7422' }];
    configure(4, ({ cluster }) => ({ cluster: { ...cluster, members }, member: 4, stop_grace: '4s' }));
    await restoredWith('--servers', '3');
    expect([1, 2, 3].map((id) => settingsOf(id).stopGraceMs)).toEqual([1000, 4000, 1000]);
    expect(settingsOf(3).adminListen).toEqual({ host: '127.0.0.1', port: 7443 });
  });

  test("keeps a trial at other ports away from the running cluster's backups and load balancer", async () => {
    await save({});
    const { publicKey } = await makeKey(0);
    configure(1, ({ agents }) => ({
      backup: { to_keys: [publicKey], directory: '/srv/backups' },
      agents: { ...agents, advertise: ['wss://lb.example.com:443'] },
    }));
    await restoredWith('--port', '9000');
    expect(settingsOf(1).backup?.directory).toBe(at('new', 'server-1', 'backups'));
    expect(file('new', 'server-1', 'server.yaml')).not.toContain('lb.example.com');
  });

  test('keeps the files that the policy file names', async () => {
    await save({});
    cpSync(at('old', 'ca', 'agents.pem'), at('old', 'issuers', 'site.pem'));
    writeFileSync(
      at('old', 'policy.yaml'),
      file('old', 'policy.yaml').replace('issuer: ca/agents.pem', 'issuer: issuers/site.pem'),
    );
    expect(await restoredWith()).toMatchObject({ code: 0, stderr: '' });
    expect(file('new', 'issuers', 'site.pem')).toBe(file('old', 'ca', 'agents.pem'));
  });

  test('says so if there are no settings to keep', async () => {
    await save({});
    rmSync(at('old', 'server-1', 'server.yaml'));
    expect((await restoredWith()).stdout).toContain('have the default settings, and save no backups');
  });

  test('keeps the policy file, too, where no policies had been applied', async () => {
    await save({});
    writeFileSync(at('old', 'policy.yaml'), `# ours\n${file('old', 'policy.yaml')}`);
    const { stdout } = await restoredWith('--port', '9000');
    expect(stdout).toContain('policy.yaml is copied from the old cluster');
    expect(stdout).toContain('update the endpoints in agent profiles');
    expect(file('new', 'policy.yaml')).toMatch(/^# ours/);
  });

  test('is refused where its administrator would be locked out, or without the keys', async () => {
    await save({ document: policies, revoked: [{ kind: 'principal', realm: 'agents', name: 'admin' }] });
    expect((await restoredWith()).stderr).toContain('--file-policies');
    rmSync(at('old', 'ca', 'agents.key'));
    expect((await restoredWith()).stderr).toContain(`cannot read ${at('old', 'ca', 'agents.key')}`);
  });
});
