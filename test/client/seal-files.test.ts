/** Which authorities a producer trusts to say who its readers are, by the files that are there. */
import { X509Certificate } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { sealsOfProfile } from '../../src/client/seal-files.ts';
import type { Future } from '../../src/protocol/index.ts';
import { certificateKey } from '../../src/protocol/keys/index.ts';
import { temporaryDirectory } from '../cli/support/command.ts';
import { makeRevocationList } from '../store/gateway/certificates.ts';
import { issue, makeCa } from '../support/certificates.ts';
import type { IssuedCertificate, TestCa } from '../support/certificates.ts';

let servers: TestCa;
let agents: TestCa;
let puppet: TestCa;
let own: IssuedCertificate;
let directory: ReturnType<typeof temporaryDirectory>;

beforeAll(async () => {
  [servers, agents, puppet] = await Promise.all([makeCa('servers'), makeCa('agents'), makeCa('puppet')]);
  own = await issue(agents, { cn: 'db1' });
});
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => directory.remove());

const write = (path: string, text: string): void => {
  const file = join(directory.path, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
};

const profile = (path: string, ca: string, name: string, more = ''): string => {
  write(path, `endpoints: ['wss://fs1:7421']\nca: ${ca}\ncert: ${name}.pem\nkey: ${name}.key\n${more}`);
  return join(directory.path, path);
};

/** Whether the producer with this profile seals for web1, whose certificate is of this authority. */
const sealsFor = async (file: string, ca: TestCa): Promise<boolean | string> =>
  sealsForCertificate(file, await issue(ca, { cn: 'web1' }));

const sealsForCertificate = (file: string, { cert }: IssuedCertificate): Promise<boolean | string> => {
  const future = (key: string): Future => ({
    key,
    generation: 1,
    state: 'resolved',
    revision: 1,
    value: Buffer.from(cert),
    contentType: 'text/plain',
    sensitive: false,
    producer: 'agents:web1',
    changedAtMs: 0,
  });
  const source = {
    get: (key: string) => Promise.resolve(key === certificateKey('web1') ? future(key) : undefined),
    list: () => Promise.resolve([]),
  };
  return sealsOfProfile(file)
    .sealPackage(Buffer.from('x'), ['web1'], source)
    .then(
      () => true,
      (error: unknown) => (String(error).includes('was not signed by a CA') ? false : String(error)),
    );
};

describe('a producer seals for nodes with certificates', () => {
  test('of the authority behind its own certificate, as futurestore cert writes it', async () => {
    write('web1.ca', servers.cert);
    write('db1.pem', `${own.cert}\n${agents.cert}`);
    write('db1.key', own.key);
    const file = profile('db1.yaml', 'web1.ca', 'db1');
    expect(await sealsFor(file, agents)).toBe(true);
    // What the servers trust each other by is not for readers.
    for (const ca of [servers, puppet]) expect(await sealsFor(file, ca)).toBe(false);
  });

  test('of the one authority that Puppet has for all, and of the one in its directory', async () => {
    const node = await issue(puppet, { cn: 'db1' });
    write('ssl/certs/db1.pem', node.cert);
    write('ssl/certs/db1.key', node.key);
    write('ssl/certs/ca.pem', puppet.cert);
    write('futurestore/servers.pem', servers.cert);
    for (const ca of ['../ssl/certs/ca.pem', 'servers.pem']) {
      const file = profile('futurestore/relay.yaml', ca, '../ssl/certs/db1');
      expect(await sealsFor(file, puppet)).toBe(true);
      for (const other of [servers, agents]) expect(await sealsFor(file, other)).toBe(false);
    }
  });

  test('of all authorities of nodes, if it is the administrator in the directory of init', async () => {
    write('ca/servers.pem', servers.cert);
    write('ca/agents.pem', agents.cert);
    write('ca/puppet.pem', puppet.cert);
    write('admin.pem', own.cert);
    write('admin.key', own.key);
    const file = profile('admin.yaml', 'ca/servers.pem', 'admin');
    for (const ca of [agents, puppet]) expect(await sealsFor(file, ca)).toBe(true);
    expect(await sealsFor(file, servers)).toBe(false);
  });

  test('of no authority that somebody else has put beside its own directory', async () => {
    write('agents/servers.pem', servers.cert);
    write('agents/db1.pem', own.cert);
    write('agents/db1.key', own.key);
    const file = profile('agents/db1.yaml', 'servers.pem', 'db1');
    expect(await sealsFor(file, agents)).toContain('set readers_ca in the profile');
    write('ca/agents.pem', puppet.cert);
    expect(await sealsFor(file, puppet)).toContain('set readers_ca in the profile');
    // That of the cluster's own directory has signed its certificate.
    write('ca/agents.pem', agents.cert);
    expect(await sealsFor(file, agents)).toBe(true);
  });

  test('of the authority that readers_ca names, and of no other one', async () => {
    write('ca.pem', agents.cert);
    write('readers.pem', puppet.cert);
    write('db1.pem', own.cert);
    write('db1.key', own.key);
    const file = profile('db1.yaml', 'ca.pem', 'db1', 'readers_ca: readers.pem\n');
    expect(await sealsFor(file, puppet)).toBe(true);
    expect(await sealsFor(file, agents)).toBe(false);
    const inline = `readers_ca: ${JSON.stringify(puppet.cert)}\n`;
    expect(await sealsFor(profile('db1.yaml', 'ca.pem', 'db1', inline), puppet)).toBe(true);
    expect(await sealsFor(profile('db1.yaml', 'ca.pem', 'db1', 'readers_ca: none.pem\n'), agents)).toContain(
      'readers_ca must name a PEM file',
    );
  });
});

test.each(['', 'readers_ca: readers.pem\n'])(
  "Puppet's revocation list counts for a profile with %j",
  async (more) => {
    const [node, revoked] = [await issue(puppet, { cn: 'db1' }), await issue(puppet, { cn: 'web1' })];
    const signer = { certificate: puppet.certificate, key: puppet.keys.privateKey };
    const serial = new X509Certificate(revoked.cert).serialNumber;
    write('ssl/certs/db1.pem', node.cert);
    write('ssl/certs/db1.key', node.key);
    write('ssl/certs/ca.pem', puppet.cert);
    const list = await makeRevocationList(signer, { revoked: [serial] });
    write('ssl/crl.pem', list);
    write('readers.pem', `${puppet.cert}\n${agents.cert}`);
    const file = profile('relay.yaml', 'ssl/certs/ca.pem', 'ssl/certs/db1', more);
    expect(await sealsForCertificate(file, revoked)).toContain('the certificate of web1 is revoked');
    expect(await sealsFor(file, puppet)).toBe(true);
    // As a full disk leaves it.
    write('ssl/crl.pem', list.slice(0, 100));
    expect(await sealsForCertificate(file, revoked)).toContain('a revocation list is damaged');
  },
);

test('readers_ca may be UTF-16, and is refused if it has no certificate as PEM', async () => {
  write('ca.pem', agents.cert);
  write('db1.pem', own.cert);
  write('db1.key', own.key);
  const file = profile('db1.yaml', 'ca.pem', 'db1', 'readers_ca: readers.pem\n');
  const readers = join(directory.path, 'readers.pem');
  writeFileSync(readers, `\ufeff${puppet.cert}`, 'utf16le');
  expect(await sealsFor(file, puppet)).toBe(true);
  for (const wrong of [own.key, new X509Certificate(puppet.cert).raw]) {
    writeFileSync(readers, wrong);
    expect(await sealsFor(file, puppet)).toEqual(expect.stringContaining('readers_ca must name a PEM file'));
  }
});

test('a client keeps using its last certificate while its files are being replaced', () => {
  write('ca.pem', agents.cert);
  write('db1.pem', own.cert);
  write('db1.key', own.key);
  const file = profile('db1.yaml', 'ca.pem', 'db1');
  const seals = sealsOfProfile(file);
  expect(seals.canOpen).toBe(true);
  write('db1.key', '');
  expect(seals.canOpen).toBe(true);
  expect(() => sealsOfProfile(file).canOpen).toThrow('db1.key is empty');
});
