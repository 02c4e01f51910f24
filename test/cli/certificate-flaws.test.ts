import 'reflect-metadata';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect, createServer } from 'node:tls';
import type { TLSSocket } from 'node:tls';
import { ExtendedKeyUsage, ExtendedKeyUsageExtension, Extension, KeyUsageFlags } from '@peculiar/x509';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import type { ServerConfiguration } from '../../src/cli/configuration/server-configuration.ts';
import { agentsFlaws, authoritiesOf, peersFlaws } from '../../src/cli/daemons/certificate-flaws.ts';
import { readServerConfiguration } from '../../src/cli/daemons/server-files.ts';
import type { ServerFiles } from '../../src/cli/daemons/server-files.ts';
import { issue, makeAuthority } from '../store/gateway/certificates.ts';
import type { CertificateRequest } from '../store/gateway/certificates.ts';
import { nowMs, temporaryDirectory } from './support/command.ts';

const { serverAuth, clientAuth } = ExtendedKeyUsage;
const directory = temporaryDirectory();
let configuration: ServerConfiguration;

beforeAll(async () => {
  await initCluster({ directory: directory.path, servers: 2, hosts: [], basePort: 7421, nowMs });
  configuration = readServerConfiguration(join(directory.path, 'server-1', 'server.yaml'));
});
afterAll(() => directory.remove());

/** Whether each end of a real TLS connection accepts the other, if both use these files. */
const handshake = async (files: ServerFiles['peers']): Promise<{ server: boolean; client: boolean }> => {
  const options = { ...files, minVersion: 'TLSv1.3', rejectUnauthorized: false } as const;
  const listener = createServer({ ...options, requestCert: true }).listen(0, '127.0.0.1');
  await once(listener, 'listening');
  const dialed = connect({ ...options, host: '127.0.0.1', port: (listener.address() as AddressInfo).port });
  const [accepted] = (await once(listener, 'secureConnection')) as [TLSSocket];
  const verdicts = { server: dialed.authorized, client: accepted.authorized };
  for (const socket of [dialed, accepted]) socket.destroy();
  listener.close();
  return verdicts;
};

const filesWith = async (
  leaf: Partial<CertificateRequest>,
  issuer: Parameters<typeof makeAuthority>[2] = {},
): Promise<ServerFiles['peers']> => {
  const root = await makeAuthority('CN=Root');
  const middle = await makeAuthority('CN=Middle', root, issuer);
  const expired = await makeAuthority('CN=Unused', undefined, { notAfter: -1 });
  const request = { subject: 'CN=server-1', server: true, usages: [serverAuth, clientAuth], ...leaf };
  const { cert, key } = await issue(middle, request);
  return { cert: `${cert}\n${middle.pem}`, key, ca: expired.pem + root.pem };
};

const netscapeType = (flags: number): Extension =>
  new Extension('2.16.840.1.113730.1.1', false, Uint8Array.of(0x03, 2, 6, flags));
const unknown = (critical: boolean): Extension => new Extension('1.2.3.4', critical, Uint8Array.of(0x05, 0));

describe('the validation agrees with real TLS', () => {
  test.each<[string, Partial<CertificateRequest>, string[]]>([
    ['both usages', {}, []],
    ['no extended key usage', { usages: [] }, []],
    ['only server authentication', { usages: [serverAuth] }, ['usage']],
    ['only client authentication', { usages: [clientAuth] }, ['usage']],
    ['any usage', { usages: [], extensions: [new ExtendedKeyUsageExtension(['2.5.29.37.0'])] }, ['usage']],
    ['digital signatures', { keyUsages: KeyUsageFlags.digitalSignature }, []],
    ['only key encipherment', { keyUsages: KeyUsageFlags.keyEncipherment, rsaBits: 2048 }, ['usage']],
    ['only data encipherment', { keyUsages: KeyUsageFlags.dataEncipherment, rsaBits: 2048 }, ['usage']],
    ['the Netscape type server', { extensions: [netscapeType(0x40)] }, ['usage']],
    ['both Netscape types', { extensions: [netscapeType(0xc0)] }, []],
    ['an unknown extension', { extensions: [unknown(false)] }, []],
    ['an unknown critical extension', { extensions: [unknown(true)] }, ['usage']],
    ['a start in the future', { notBefore: 0.5 }, ['dates']],
  ])('on a certificate with %s', async (_, leaf, kinds) => {
    const files = await filesWith(leaf);
    const { server, client } = await handshake(files);
    expect(peersFlaws(configuration, files, Date.now()).map(({ kind }) => kind)).toEqual(kinds);
    expect(server && client).toBe(kinds.length === 0);
    expect(agentsFlaws(configuration, files, Date.now(), []).length === 0).toBe(server);
  });

  test('on a certificate without its intermediate, unless the agents have that CA', async () => {
    const root = await makeAuthority('CN=Root');
    const middle = await makeAuthority('CN=Middle', root);
    const leaf = await issue(middle, {
      subject: 'CN=server-1',
      server: true,
      usages: [serverAuth, clientAuth],
    });
    for (const [cert, ca, works] of [
      [leaf.cert, root.pem, false],
      [`${leaf.cert}\n${middle.pem}`, root.pem, true],
      [leaf.cert, `${middle.pem}\n${root.pem}`, true],
    ] as const) {
      const files = { cert, key: leaf.key, ca };
      const realms = { agents: { tls: { issuer: ca, identity: 'cn' } } } as const;
      const authorities = authoritiesOf({ peers: files, policies: { document: { realms } } });
      expect((await handshake(files)).server).toBe(works);
      expect(agentsFlaws(configuration, files, Date.now(), authorities).map(({ text }) => text)).toEqual(
        works ? [] : [expect.stringContaining('lacks the certificate of its issuer, "Middle"')],
      );
    }
  });

  test("on a CA's own certificate in place of a server's", async () => {
    const { pem } = await makeAuthority('CN=Root');
    const flaws = agentsFlaws(configuration, { cert: pem, key: '' }, Date.now(), []);
    expect(flaws.map(({ kind }) => kind)).toContain('usage');
  });

  test.each([
    ['does not allow client authentication', { extensions: [new ExtendedKeyUsageExtension([serverAuth])] }],
    ['expired at', { notAfter: -1 }],
  ])('on a peer certificate whose CA %s', async (problem, issuer) => {
    const files = await filesWith({}, issuer);
    expect((await handshake(files)).client).toBe(false);
    expect(peersFlaws(configuration, files, Date.now()).map(({ text }) => text)).toEqual([
      expect.stringContaining(`depends on the CA "Middle", which ${problem}`),
    ]);
  });
});
