import { X509Certificate } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parseDocument } from 'yaml';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { readServerConfiguration, readServerFiles } from '../../src/cli/daemons/server-files.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';
import { clientWith, listOf, member } from './support/members.ts';

const directory = temporaryDirectory();
const cluster = join(directory.path, '.futurestore');
const here = { workingDirectory: directory.path, variables: {} };
const hosts = ['fs1.example.com', 'fs2.example.com', 'fs3.example.com'];
const three = listOf(
  hosts.map((host, index) =>
    member(index + 1, {
      peersAddress: `${host}:${7431 + index}`,
      agentsUrl: `wss://${host}:${7421 + index}`,
      reachable: index !== 2,
    }),
  ),
);
let clusterId = '';

beforeAll(async () => {
  const furtherNames = ['lb.example.com'];
  const init = { directory: cluster, servers: 3, hosts, furtherNames, basePort: 7421, nowMs };
  ({ clusterId } = await initCluster(init));
  for (const id of [1, 2, 3]) {
    const file = join(cluster, `server-${id}`, 'server.yaml');
    const document = parseDocument(readFileSync(file, 'utf8'));
    document.setIn(['agents', 'advertise'], ['wss://agents.example.com:443']);
    document.setIn(['agents', 'proxy_protocol'], { trusted: ['10.0.0.7'] });
    document.setIn(['admin', 'listen'], `0.0.0.0:${7440 + id}`);
    document.set('data', '/var/lib/futurestore-server/data');
    document.set('election_timeout', '2s');
    document.set('limits', { connections: 500 + id });
    writeFileSync(file, String(document));
  }
});
afterAll(() => directory.remove());

const given = async (id: number, ...command: string[]) => {
  const client = clientWith([three], { addMember: () => Promise.resolve(id) }, clusterId);
  const outcome = await runCommand(['member', ...command], { ...here, client });
  expect(outcome).toMatchObject({ code: 0, stderr: '' });
  const configuration = readServerConfiguration(join(cluster, `server-${id}`, 'server.yaml'));
  const { agents } = readServerFiles(configuration, nowMs);
  return { outcome, configuration, certificate: new X509Certificate(agents.cert) };
};

describe('a new server has the settings of the others', () => {
  test('an added one: addresses, names and data of its own', async () => {
    const { outcome, configuration, certificate } = await given(4, 'add', 'fs4', '--host', 'fs4.example.com');
    expect(configuration).toMatchObject({
      join: true,
      self: { id: 4, name: 'fs4', agents: 'wss://fs4.example.com:7424' },
      agents: {
        listen: { host: '0.0.0.0', port: 7424 },
        advertise: ['wss://agents.example.com:443'],
        proxies: ['10.0.0.7'],
      },
      adminListen: { host: '0.0.0.0', port: 7444 },
      dataDirectory: '/var/lib/futurestore-server/data-4',
      electionTimeoutMs: 2000,
      connectionsMax: 501,
    });
    for (const name of ['fs4.example.com', 'lb.example.com', 'agents.example.com'])
      expect(certificate.checkHost(name)).toBe(name);
    expect(outcome.stdout).toContain(`its other settings are copied from ${join(cluster, 'server-1')}`);
  });

  test('a replacement: also the place of the old one', async () => {
    const { outcome, configuration, certificate } = await given(5, 'replace', '3', '--no-wait');
    expect(configuration).toMatchObject({
      self: { id: 5, name: 'server-3', agents: 'wss://fs3.example.com:7423' },
      agents: { advertise: ['wss://agents.example.com:443'] },
      adminListen: { host: '0.0.0.0', port: 7443 },
      dataDirectory: '/var/lib/futurestore-server/data-5',
      connectionsMax: 503,
    });
    expect(configuration.members.map(({ id }) => id)).toEqual([1, 2, 5]);
    expect(certificate.checkHost('lb.example.com')).toBe('lb.example.com');
    expect(outcome.stdout).toContain(
      `futurestore host-files server-3 --dir ${cluster} | ssh root@fs3.example.com `,
    );
  });
});

test('a replacement keeps its own ports if its settings come from another server', async () => {
  rmSync(join(cluster, 'server-3', 'server.yaml'));
  const { configuration } = await given(6, 'replace', '3', '--no-wait');
  expect(configuration).toMatchObject({ agents: { listen: { port: 7423 } }, adminListen: { port: 7443 } });
});
