import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { CertificateReload } from '../../src/cli/daemons/certificate-reload.ts';
import { readServerConfiguration, readServerFiles } from '../../src/cli/daemons/server-files.ts';
import { fileReader } from '../../src/store/gateway/index.ts';
import { issue, makeAuthority } from '../store/gateway/certificates.ts';
import type { Authority, CertificateRequest } from '../store/gateway/certificates.ts';
import { nowMs, temporaryDirectory } from './support/command.ts';

let directory: ReturnType<typeof temporaryDirectory>;
const at = (...path: string[]): string => join(directory.path, ...path);

beforeEach(async () => {
  directory = temporaryDirectory();
  await initCluster({ directory: directory.path, servers: 2, hosts: [], basePort: 7421, nowMs });
});
afterEach(() => directory.remove());

/** Records what was reloaded, and the log. */
const start = () => {
  const taken: string[] = [];
  const problems: string[] = [];
  const clock = { nowMs };
  const configuration = readServerConfiguration(at('server-1', 'server.yaml'));
  const reload = new CertificateReload({
    configuration,
    inUse: readServerFiles(configuration, nowMs),
    member: {
      replaceFileRealms: (realms) => {
        taken.push(`realms ${realms['agents']?.tls?.issuer ?? ''}`);
        return Promise.resolve();
      },
    },
    gateway: {
      replaceCertificate: ({ cert }) => void taken.push(`agents ${cert}`),
      lookForLists: () => {
        taken.push('lists');
        return Promise.resolve();
      },
    },
    transport: { replaceCertificates: ({ cert }) => void taken.push(`peers ${String(cert)}`) },
    files: fileReader,
    logger: {
      info() {},
      error: (fields) => void problems.push('problem' in fields ? String(fields.problem) : ''),
    },
    now: () => clock.nowMs,
  });
  return { reload, taken, problems, clock };
};

const copy = (from: string, to: string): void => copyFileSync(at(from), at(to));
const text = (path: string): string => readFileSync(at(path), 'utf8');

describe('certificates of a running server', () => {
  test('are not reloaded while their files do not change', async () => {
    const { reload, taken } = start();
    await reload.poll();
    await reload.poll();
    expect(taken).toEqual([]);
  });

  test('are reloaded once, when their files have changed and are complete', async () => {
    const { reload, taken, problems } = start();
    copy('server-2/server.pem', 'server-1/server.pem');
    await reload.poll();
    // Only the certificate was replaced so far. The key still belongs to the old one.
    expect([taken, problems]).toEqual([[], []]);
    copy('server-2/server.key', 'server-1/server.key');
    await reload.poll();
    await reload.poll();
    await reload.poll();
    expect(taken).toEqual([`agents ${text('server-2/server.pem')}`]);
  });

  test('that cannot be used are reported once, and tried again when their files change', async () => {
    const { reload, taken, problems } = start();
    const good = text('server-1/peer.pem');
    writeFileSync(at('server-1/peer.pem'), 'broken');
    for (let round = 0; round < 4; round += 1) await reload.poll();
    expect(problems).toHaveLength(1);
    expect(problems[0]).toContain('peer.pem is not a PEM file');
    copy('server-2/peer.pem', 'server-1/peer.pem');
    copy('server-2/peer.key', 'server-1/peer.key');
    for (let round = 0; round < 3; round += 1) await reload.poll();
    expect(problems[1]).toContain('this server is server-1');
    expect(taken).toEqual([]);
    expect(good).not.toBe(text('server-1/peer.pem'));
  });

  test('of realms are reloaded from the files in the policy', async () => {
    const { reload, taken } = start();
    copy('ca/servers.pem', 'ca/agents.pem');
    for (let round = 0; round < 2; round += 1) await reload.poll();
    expect(taken).toEqual([`realms ${text('ca/servers.pem')}`]);
  });

  test('are all reloaded at once on SIGHUP, revocation lists too', async () => {
    const { reload, taken } = start();
    await reload.reloadAll();
    expect(taken.map((line) => line.split(' ')[0])).toEqual(['agents', 'peers', 'realms', 'lists']);
  });
});

describe("certificates that a site's own CA renews", () => {
  let site: Authority;
  const forPeers = { subject: 'CN=server-1', usages: [] };
  const forAgents = { subject: 'CN=server-1', server: true };

  const renew = async (name: string, request: CertificateRequest, issuer = site): Promise<string> => {
    const { cert, key } = await issue(issuer, request);
    writeFileSync(at('server-1', `${name}.pem`), cert);
    writeFileSync(at('server-1', `${name}.key`), key);
    return cert;
  };
  const poll = async (reload: CertificateReload): Promise<void> => {
    for (let round = 0; round < 4; round += 1) await reload.poll();
  };

  beforeEach(async () => {
    vi.useFakeTimers({ toFake: ['Date'], now: nowMs });
    site = await makeAuthority('CN=Site');
    writeFileSync(at('ca', 'servers.pem'), site.pem);
    await renew('peer', forPeers);
    await renew('server', forAgents);
  });
  afterEach(() => void vi.useRealTimers());

  test.each([
    ['does not allow client authentication', () => renew('peer', forAgents)],
    ['was not issued by a CA in', async () => renew('peer', forPeers, await makeAuthority('CN=Other'))],
    ['does not allow server authentication', () => renew('server', { subject: 'CN=server-1' })],
    [
      'lacks the certificate of its issuer',
      async () => renew('server', forAgents, await makeAuthority('CN=Middle', site)),
    ],
    ['is not for 127.0.0.1', () => renew('server', forPeers)],
  ])('are not used if one %s, and the status warns until that is corrected', async (problem, change) => {
    const { reload, taken, problems } = start();
    await change();
    await poll(reload);
    expect(taken).toEqual([]);
    expect(problems).toEqual([expect.stringContaining(problem)]);
    expect(reload.warnings).toEqual([expect.stringContaining(problem)]);
    await renew('peer', forPeers);
    await renew('server', forAgents);
    await poll(reload);
    expect([taken.length, reload.warnings]).toEqual([2, []]);
  });

  test('are used as soon as they are valid', async () => {
    const { reload, taken, problems, clock } = start();
    const cert = await renew('peer', { ...forPeers, notBefore: 0.1 });
    await poll(reload);
    expect([taken, problems]).toEqual([[], [expect.stringContaining('is not valid before')]]);
    clock.nowMs += 600_000;
    await poll(reload);
    expect([taken, reload.warnings]).toEqual([[expect.stringContaining(cert)], []]);
  });

  test('may keep a flaw with which the server runs, but not add another', async () => {
    const other = await makeAuthority('CN=Other');
    await renew('peer', forPeers, other);
    const { reload, taken, problems } = start();
    const cert = await renew('peer', forPeers, other);
    await poll(reload);
    await renew('peer', forAgents, other);
    await poll(reload);
    expect(taken).toEqual([expect.stringContaining(cert)]);
    expect(problems).toEqual([expect.stringContaining('does not allow client authentication')]);
  });
});
