import { createPrivateKey, generateKeyPairSync, webcrypto, X509Certificate } from 'node:crypto';
import { copyFileSync, cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { issueLeaf, renewLeaf } from '../../src/lib/issuing/index.ts';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { makeAuthority, makeRevocationList } from '../store/gateway/certificates.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';

const dayMs = 24 * 3600 * 1000;

let directory: ReturnType<typeof temporaryDirectory>;
const at = (...path: string[]): string => join(directory.path, ...path);
const text = (...path: string[]): string => readFileSync(at(...path), 'utf8');
const certificate = (...path: string[]): X509Certificate => new X509Certificate(text(...path));
const daysOf = (one: X509Certificate): number => Math.round((Date.parse(one.validTo) - nowMs) / dayMs);

/** Makes a cluster, as if that many days ago. */
const makeCluster = (daysAgo = 0): Promise<unknown> =>
  initCluster({
    directory: directory.path,
    servers: 3,
    hosts: ['fs1.example.com', 'fs2.example.com', 'fs3.example.com'],
    furtherNames: ['agents.example.com'],
    basePort: 7421,
    nowMs: nowMs - daysAgo * dayMs,
  });

beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => directory.remove());

const cert = (...rest: string[]) => runCommand(['cert', ...rest, '--dir', directory.path]);

interface Listed {
  readonly role: string;
  readonly name: string;
  readonly names: readonly string[];
  readonly files: readonly string[];
  readonly from: string;
  readonly until: string;
  readonly state: string;
}

const listed = async (...rest: string[]): Promise<readonly Listed[]> => {
  const { code, stdout } = await cert('list', '--json', ...rest);
  expect(code).toBe(0);
  return JSON.parse(stdout) as readonly Listed[];
};

test("servers' certificates end at least a fortnight apart, and carry the balancer's name", async () => {
  await makeCluster();
  const days = [1, 2, 3].map((id) => daysOf(certificate(`server-${id}`, 'peer.pem')));
  expect(days).toEqual([825, 811, 797]);
  expect(certificate('server-2', 'server.pem').checkHost('agents.example.com')).toBeDefined();
});

describe('cert list', () => {
  test('shows each certificate of a cluster once, what ends first at the top', async () => {
    await makeCluster();
    await cert('web1');
    const found = await listed();
    expect(found.map(({ role, name }) => `${role} ${name}`)).toEqual([
      'server and client server-3',
      'server server-3',
      'client web1',
      'client admin',
      'server and client server-2',
      'server server-2',
      'server and client server-1',
      'server server-1',
      expect.stringMatching(/^authority Futurestore [0-9a-f]{8} agents CA$/) as unknown,
      expect.stringMatching(/^authority Futurestore [0-9a-f]{8} servers CA$/) as unknown,
    ]);
    expect(found[1]).toMatchObject({
      names: expect.arrayContaining(['::1', 'localhost', 'fs1.example.com', 'agents.example.com']) as unknown,
      from: new Date(nowMs - 3_600_000).toISOString(),
      until: new Date(nowMs + 797 * dayMs).toISOString(),
      state: 'valid',
    });
    expect(found.at(-1)?.files).toEqual([at('ca', 'servers.pem'), at('agents', 'web1.ca')]);
  });

  test('says what ends soon, has expired, or is not valid yet', async () => {
    await makeCluster(780);
    const { stdout } = await cert('list');
    const lines = stdout.split('\n');
    expect(lines.find((line) => line.includes('server-3/peer.pem'))).toMatch(/^in 17d: renew it /);
    expect(lines.find((line) => line.includes('server-1/peer.pem'))).toMatch(/^in 45d /);
    const states = async (daysAgo: number): Promise<(string | undefined)[]> => {
      directory.remove();
      directory = temporaryDirectory();
      await makeCluster(daysAgo);
      const found = await listed();
      return ['server-1', 'server-3'].map((name) => found.find((one) => one.name === name)?.state);
    };
    expect(await states(800)).toEqual(['ends soon', 'expired']);
    expect(await states(-1)).toEqual(['not valid yet', 'not valid yet']);
  });

  test('finds what a configuration, its policies and their realms name elsewhere', async () => {
    await makeCluster();
    const outside = at('outside');
    mkdirSync(outside);
    copyFileSync(at('ca', 'agents.pem'), join(outside, 'corporate.pem'));
    rmSync(at('ca', 'agents.pem'));
    writeFileSync(
      at('policy.yaml'),
      text('policy.yaml').replaceAll('ca/agents.pem', 'outside/corporate.pem'),
    );
    const found = await listed(at('server-1', 'server.yaml'));
    expect(found.flatMap(({ files }) => files).sort()).toEqual([
      at('ca', 'servers.pem'),
      join(outside, 'corporate.pem'),
      at('server-1', 'peer.pem'),
      at('server-1', 'server.pem'),
    ]);
  });

  test('finds a certificate whose text is part of a policy file', async () => {
    await makeCluster();
    const indented = text('ca', 'agents.pem').trimEnd().replaceAll('\n', '\n        ');
    writeFileSync(at('one.yaml'), `realms:\n  a:\n    tls:\n      issuer: |\n        ${indented}\n`);
    expect(await listed(at('one.yaml'))).toMatchObject([{ role: 'authority', files: [at('one.yaml')] }]);
  });

  test('a damaged file does not hide the others', async () => {
    await makeCluster();
    writeFileSync(
      at('server-1', 'peer.pem'),
      '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n',
    );
    const outcome = await cert('list');
    expect(outcome.stderr).toBe(
      `futurestore: ${at('server-1', 'peer.pem')} contains a damaged certificate: export it again\n`,
    );
    expect(outcome.stdout).toContain('server-1/server.pem');
    const nowhere = await cert('list', at('nowhere'));
    expect(nowhere).toMatchObject({ code: 2, stdout: '' });
    expect(nowhere.stderr).toContain(`cannot read ${at('nowhere')} (ENOENT)`);
  });
});

describe('cert renew', () => {
  test('a server keeps its key and its names, and gets further ones', async () => {
    await makeCluster(700);
    const before = certificate('server-2', 'server.pem');
    const key = text('server-2', 'server.key');
    const outcome = await cert(
      'renew',
      'server-2',
      '--san',
      'balancer.example.com',
      '192.0.2.9',
      'localhost',
    );
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
    const after = certificate('server-2', 'server.pem');
    expect(daysOf(after)).toBe(811);
    expect(after.subjectAltName).toBe(
      `${before.subjectAltName}, DNS:balancer.example.com, IP Address:192.0.2.9`,
    );
    expect(after.keyUsage).toEqual(before.keyUsage);
    expect(after.serialNumber).not.toBe(before.serialNumber);
    expect(text('server-2', 'server.key')).toBe(key);
    expect(after.checkPrivateKey(createPrivateKey(key))).toBe(true);
    expect(daysOf(certificate('server-2', 'peer.pem'))).toBe(811);
    expect(daysOf(certificate('server-1', 'peer.pem'))).toBe(125);
    const authority = certificate('ca', 'servers.pem');
    expect(after.checkIssued(authority) && after.verify(authority.publicKey)).toBe(true);
  });

  test('without names it renews what ends soon or has ended, and nothing else', async () => {
    await makeCluster(800);
    const renewed = JSON.parse((await cert('renew', '--json')).stdout) as { renewed: { file: string }[] };
    const files = [
      'server-3/peer.pem',
      'server-3/server.pem',
      'admin.pem',
      'server-2/peer.pem',
      'server-2/server.pem',
    ];
    expect(renewed.renewed.map(({ file }) => file).sort()).toEqual(
      [...files, 'server-1/peer.pem', 'server-1/server.pem'].map((file) => at(file)).sort(),
    );
    expect((await cert('renew')).stdout).toBe('nothing needs renewal\n');
  });

  test('--new-key replaces the key, for its owner only', async () => {
    await makeCluster();
    await cert('web1');
    const key = text('agents', 'web1.key');
    await cert('renew', 'web1', '--new-key');
    expect(text('agents', 'web1.key')).not.toBe(key);
    expect(
      certificate('agents', 'web1.pem').checkPrivateKey(createPrivateKey(text('agents', 'web1.key'))),
    ).toBe(true);
  });

  test('an authority keeps its key, so what it has signed stays valid, and profiles get its new certificate', async () => {
    await makeCluster(3640);
    await cert('web1');
    expect(daysOf(certificate('agents', 'web1.pem'))).toBe(13);
    const { stdout } = await cert('renew', 'ca/servers.pem', 'ca/agents.pem', 'web1');
    expect(stdout).toContain('Servers and agents need the renewed CA before the old one expires');
    const authority = certificate('ca', 'servers.pem');
    expect(daysOf(authority)).toBe(3653);
    const leaf = certificate('server-1', 'server.pem');
    expect(leaf.checkIssued(authority) && leaf.verify(authority.publicKey)).toBe(true);
    expect(text('agents', 'web1.ca')).toBe(text('ca', 'servers.pem'));
    expect(daysOf(certificate('agents', 'web1.pem'))).toBeGreaterThan(700);
  });

  test('an expired authority signs nothing, and the error says what to run', async () => {
    await makeCluster(3660);
    const outcome = await cert('web1');
    expect(outcome.code).toBe(2);
    expect(outcome.stderr).toMatch(/the CA ".* agents CA" expired at .* renew the CA first/);
  });

  test('a revocation list keeps its entries and its length, and gets the next number', async () => {
    await makeCluster();
    const pkcs8 = createPrivateKey(text('ca', 'agents.key')).export({ type: 'pkcs8', format: 'der' });
    const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
    const list = await x509.X509CrlGenerator.create(
      {
        issuer: new x509.X509Certificate(text('ca', 'agents.pem')).subjectName,
        thisUpdate: new Date(nowMs - 29 * dayMs),
        nextUpdate: new Date(nowMs + dayMs),
        entries: [{ serialNumber: '3fa0', reason: x509.X509CrlReason.keyCompromise }],
        extensions: [new x509.Extension('2.5.29.20', false, Buffer.from([2, 1, 0x7f]))],
        signingAlgorithm: algorithm,
        signingKey: await webcrypto.subtle.importKey('pkcs8', pkcs8, algorithm, false, ['sign']),
      },
      webcrypto,
    );
    writeFileSync(at('ca', 'agents.crl'), `${x509.PemConverter.encode(list.rawData, 'X509 CRL')}\n`);
    expect((await listed())[0]).toMatchObject({ role: 'revocation list', state: 'ends soon' });
    expect(await cert('renew', 'ca/agents.crl')).toMatchObject({ code: 0, stderr: '' });
    const after = new x509.X509Crl(text('ca', 'agents.crl'));
    expect(after.nextUpdate?.getTime()).toBe(nowMs + 30 * dayMs);
    expect(after.entries.map(({ serialNumber, reason }) => [serialNumber, reason])).toEqual([['3fa0', 1]]);
    expect(Buffer.from(after.extensions[0]?.value ?? new ArrayBuffer(0))).toEqual(
      Buffer.from([2, 2, 0, 0x80]),
    );
    expect(
      await after.verify({ publicKey: new x509.X509Certificate(text('ca', 'agents.pem')) }, webcrypto),
    ).toBe(true);
  });

  test("the certificate and the list of Puppet's CA in ca/ keep nothing from being renewed", async () => {
    await makeCluster(800);
    const puppet = await makeAuthority('CN=Puppet CA: puppet.example.com');
    writeFileSync(at('ca', 'puppet.pem'), puppet.pem);
    const until = (nowMs - dayMs - Date.now()) / 3_600_000;
    writeFileSync(at('ca', 'puppet-crl.pem'), await makeRevocationList(puppet, { from: until - 24, until }));
    expect(await cert('renew', 'server-1')).toMatchObject({ code: 0, stderr: '' });
    const all = await cert('renew');
    expect(all).toMatchObject({ code: 0, stderr: '' });
    expect(all.stdout).toContain(`an external CA signed it: ${at('ca', 'puppet-crl.pem')}`);
    expect(daysOf(certificate('server-2', 'peer.pem'))).toBe(811);
  });

  test('of a server that was replaced, it renews the files of the replacement', async () => {
    await makeCluster(800);
    // A replacement has the name of the old server, and a higher id.
    for (const id of [9, 10]) cpSync(at('server-1'), at(`server-${id}`), { recursive: true });
    const { stdout } = await cert('renew', 'server-1');
    expect(stdout.match(/server-\d+\/\S+/g)).toEqual(['server-10/peer.pem', 'server-10/server.pem']);
    const due = (await cert('renew')).stdout;
    expect(due).toContain('server-2/peer.pem');
    expect(due).not.toMatch(/server-[19]\//);
  });

  test("the copy of the authority behind an agent's certificate is renewed with the authority", async () => {
    await makeCluster(3640);
    await cert('web1');
    await cert('renew');
    expect(text('agents', 'web1.pem')).toContain(text('ca', 'agents.pem'));
    expect((await cert('renew')).stdout).toBe('nothing needs renewal\n');
  });

  test('what cannot be renewed here is refused before anything changes', async () => {
    await makeCluster();
    const before = text('server-1', 'peer.pem');
    const problem = async (...rest: string[]): Promise<string> => {
      const outcome = await cert('renew', ...rest);
      expect(outcome).toMatchObject({ code: 2, stdout: '' });
      return outcome.stderr;
    };
    expect(await problem('server-1', 'nobody')).toContain(
      'has no certificate for a server or agent named "nobody"',
    );
    expect(await problem('server-1', 'ca/none.pem')).toContain('ca/none.pem does not exist');
    expect(await problem('ca/servers.pem', '--san', 'x')).toContain('names cannot be added to it');
    expect(await problem('server-1', '--san', 'https://x:1')).toContain('is not a host name or IP address');
    expect(await problem('--san', 'x')).toContain('require the names of the servers or agents');
    rmSync(at('ca', 'agents.key'));
    expect(await problem('server-1', 'admin')).toMatch(/the CA's private key .* is missing/);
    expect(text('server-1', 'peer.pem')).toBe(before);
  });
});

test('cert issue takes a name that is also a command', async () => {
  await makeCluster();
  expect(await cert('issue', 'list')).toMatchObject({ code: 0, stderr: '' });
  expect(certificate('agents', 'list.pem').subject).toBe('CN=list');
});

describe('an outside authority', () => {
  const kinds = {
    RSA: [
      generateKeyPairSync('rsa', { modulusLength: 2048 }),
      { name: 'RSASSA-PKCS1-v1_5', hash: 'SHA-256' },
    ],
    'P-384': [
      generateKeyPairSync('ec', { namedCurve: 'P-384' }),
      { name: 'ECDSA', namedCurve: 'P-384', hash: 'SHA-384' },
    ],
    Ed25519: [generateKeyPairSync('ed25519'), { name: 'Ed25519' }],
  } as const;

  test.each(Object.entries(kinds))(
    'with an %s key issues certificates that name it byte for byte',
    async (_, [pair, algorithm]) => {
      x509.cryptoProvider.set(webcrypto);
      const pkcs8 = pair.privateKey.export({ type: 'pkcs8', format: 'der' });
      const signingKey = await webcrypto.subtle.importKey('pkcs8', pkcs8, algorithm, false, ['sign']);
      const name = new x509.Name([
        { C: [{ printableString: 'DE' }] },
        { O: [{ printableString: 'Example, Org' }] },
        { CN: [{ bmpString: 'Söhne CA' }] },
      ]);
      const authority = await x509.X509CertificateGenerator.create({
        serialNumber: '01',
        subject: name,
        issuer: name,
        notBefore: new Date(nowMs - dayMs),
        notAfter: new Date(nowMs + 3650 * dayMs),
        signingAlgorithm: algorithm,
        signingKey,
        publicKey: new x509.PublicKey(pair.publicKey.export({ type: 'spki', format: 'der' })),
        extensions: [
          new x509.BasicConstraintsExtension(true, undefined, true),
          // Not the usual hash of the key.
          new x509.SubjectKeyIdentifierExtension('0123456789abcdef'),
        ],
      });
      const credentials = {
        certificate: authority.toString('pem'),
        privateKey: pair.privateKey.export({ type: 'pkcs8', format: 'pem' }),
      };
      const issued = await issueLeaf(
        credentials,
        { commonName: 'web1', hosts: [], server: false, client: true },
        nowMs,
      );
      const renewed = await renewLeaf(credentials, issued.certificate, { hosts: [], newKey: false }, nowMs);
      for (const pem of [issued.certificate, renewed.certificate]) {
        const leaf = new x509.X509Certificate(pem);
        expect(Buffer.from(leaf.issuerName.toArrayBuffer())).toEqual(Buffer.from(name.toArrayBuffer()));
        expect(leaf.getExtension(x509.AuthorityKeyIdentifierExtension)?.keyId).toBe('0123456789abcdef');
        const node = new X509Certificate(pem);
        const signer = new X509Certificate(credentials.certificate);
        expect(node.checkIssued(signer) && node.verify(signer.publicKey)).toBe(true);
      }
    },
  );
});
