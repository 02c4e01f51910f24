import { copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { CertificateReload } from '../../src/cli/daemons/certificate-reload.ts';
import { readServerConfiguration } from '../../src/cli/daemons/server-files.ts';
import { fileReader } from '../../src/store/gateway/index.ts';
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
  const reload = new CertificateReload({
    configuration: readServerConfiguration(at('server-1', 'server.yaml')),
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
    now: () => nowMs,
  });
  return { reload, taken, problems };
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
