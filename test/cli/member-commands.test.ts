import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { initCluster } from '../../src/cli/cluster/cluster-directory.ts';
import { parseServerConfiguration } from '../../src/cli/configuration/server-configuration.ts';
import { readServerConfiguration, readServerFiles } from '../../src/cli/daemons/server-files.ts';
import type { Member } from '../../src/protocol/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';
import { clientWith, listOf, member, three } from './support/members.ts';

const directory = temporaryDirectory();
const cluster = join(directory.path, '.futurestore');
let clusterId = '';

beforeAll(async () => {
  ({ clusterId } = await initCluster({
    directory: cluster,
    servers: 3,
    hosts: [],
    basePort: 7421,
    nowMs,
  }));
});
afterAll(() => directory.remove());

const refused = (message: string) => () =>
  Promise.reject(new FuturestoreError('MEMBERSHIP_REFUSED', message));
const adding = (id: number) => ({ addMember: () => Promise.resolve(id) });
const done = () => Promise.resolve();
/** With the administrator's profile, in the directory that init made. */
const here = { workingDirectory: directory.path, variables: {} };
const learner = (id: number, rest: Partial<Member> = {}): Member =>
  member(id, { standing: 'learner', wanted: 'learner', ...rest });
const four = listOf([...three.members, learner(4)]);

const connectedTo = (serverName: string) => ({ kind: 'connected', server: { serverName } });

describe('member list', () => {
  test('prints a line for each server, and who leads', async () => {
    const list = listOf(
      [member(1), member(2, { standing: 'leaving', wanted: 'removed', reachable: false, lag: 12 })],
      { leader: 1, changePending: true },
    );
    const client = clientWith([list], { state: connectedTo('server-1') });
    const outcome = await runCommand(['member', 'list'], { client });
    expect(outcome.stdout).toBe(
      [
        'leader server-1  answered by server-1  a change is in progress',
        'ID  NAME      STANDING  WANTED   REACHABLE  LAG  PEERS           AGENTS',
        '1   server-1  voter     voter    yes        0    127.0.0.1:7431  wss://127.0.0.1:7421',
        '2   server-2  leaving   removed  no         12   127.0.0.1:7432  wss://127.0.0.1:7422',
        'server-1 is not receiving messages from server-2; the table shows only its view',
        '',
      ].join('\n'),
    );
    expect(outcome.calls[0]).toEqual(['members', { timeoutMs: 30_000 }]);
  });

  test('--json prints all of it', async () => {
    const list = { ...three, leader: undefined };
    const client = clientWith([list], { state: connectedTo('server-3') });
    const outcome = await runCommand(['member', 'list', '--json'], { client });
    expect(JSON.parse(outcome.stdout)).toEqual({ ...list, leader: null, answeredBy: 'server-3' });
  });

  test('text from a server is safe on a terminal', async () => {
    const client = clientWith([listOf([member(1, { name: 'a\u001b[31m' })], { leader: undefined })]);
    expect((await runCommand(['member', 'list'], { client })).stdout).not.toContain('\u001b');
  });
});

describe('on a site that the Puppet module has set up', () => {
  const servers = [1, 2, 3].map((id) =>
    member(id, { name: `fs${id}`, peersAddress: `fs${id}:7431`, agentsUrl: `wss://fs${id}:7421` }),
  );
  const onSite = async (
    words: readonly string[],
    profile = '# Puppet writes this file.\n',
    id = clusterId,
  ) => {
    const file = join(directory.path, 'relay.yaml');
    writeFileSync(file, profile);
    const client = clientWith([listOf(servers)], { ...adding(4), removeMember: done }, id);
    return runCommand(['member', ...words, '--profile', file], { client });
  };

  test('replace needs no addresses, and prints the steps with Puppet', async () => {
    const { stdout, calls } = await onSite(['replace', '3', '--no-wait']);
    const added = { name: 'fs3', peersAddress: 'fs3:7431', agentsUrl: 'wss://fs3:7421', replaces: 3 };
    expect(calls).toContainEqual(['addMember', added, expect.anything()]);
    expect(stdout).toContain(`Puppet manages this cluster. Set this in Hiera:
  futurestore::servers: { fs1: 1, fs2: 2, fs3: 4 }
then, on fs3:
  systemctl stop futurestore-server
  rm -rf /var/lib/futurestore-server/data
  puppet agent --test
`);
  });

  test('add and remove print the line for Hiera, and no data is removed on another machine', async () => {
    const steps = 'fs2: 2, fs4: 4 }\nthen, on fs4:\n  puppet agent --test\n';
    expect((await onSite(['replace', '3', 'fs4', '--no-wait'])).stdout).toContain(steps);
    expect((await onSite(['add', 'fs4'])).stdout).toContain('{ fs1: 1, fs2: 2, fs3: 3, fs4: 4 }');
    expect((await onSite(['remove', '2', '--no-wait'])).stdout).toContain('{ fs1: 1, fs3: 3 }');
  });

  test("with an administrator's own profile, the cluster is known by its id", async () => {
    const words = ['add', 'fs4', '--peers', 'fs4:7431', '--agents', 'wss://fs4:7421'];
    const id = createHash('sha256').update('futurestore futurestore').digest('hex').slice(0, 32);
    expect((await onSite(words, '', id)).stdout).toContain('Hiera');
    expect((await onSite(words, '')).stdout).toContain('server.yaml');
    expect((await onSite(words, '# Puppet writes this file.\nca: servers.pem\n')).stdout).toContain(
      'server.yaml',
    );
  });
});

describe('member add', () => {
  test('gets an id from the cluster, and makes a directory from which the server can start', async () => {
    const outcome = await runCommand(['member', 'add', 'server-4'], {
      ...here,
      client: clientWith([three], adding(4), clusterId),
    });
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
    expect(outcome.profiles).toEqual([join(cluster, 'admin.yaml')]);
    expect(outcome.calls).toContainEqual([
      'addMember',
      { name: 'server-4', peersAddress: '127.0.0.1:7434', agentsUrl: 'wss://127.0.0.1:7424' },
      { timeoutMs: 30_000 },
    ]);
    const file = join(cluster, 'server-4', 'server.yaml');
    expect(outcome.stdout).toContain('server 4 (server-4) was added as a learner');
    expect(outcome.stdout).toContain(`\n  futurestore server --config ${file} --join\n`);
    expect(outcome.stdout).toContain('\n  futurestore member promote server-4\n');
    const configuration = readServerConfiguration(file);
    expect(configuration).toMatchObject({
      clusterId,
      join: true,
      self: { id: 4, name: 'server-4', agents: 'wss://127.0.0.1:7424' },
      adminListen: { host: '127.0.0.1', port: 7444 },
      agents: { listen: { host: '127.0.0.1', port: 7424 } },
    });
    expect(configuration.members.map(({ id }) => id)).toEqual([1, 2, 3, 4]);
    expect(() => readServerFiles(configuration, nowMs)).not.toThrow();
  });

  test("adds the new server to the administrator's profile, and changes nothing else there", () => {
    const text = readFileSync(join(cluster, 'admin.yaml'), 'utf8');
    expect(parse(text)).toMatchObject({
      endpoints: [1, 2, 3, 4].map((id) => `wss://127.0.0.1:${7420 + id}`),
      ca: 'ca/servers.pem',
    });
    expect(text).toContain('# The CA of the servers');
  });

  test('repeated after an interruption, it uses the same addresses', async () => {
    const added = await runCommand(['member', 'add', 'server-4'], {
      ...here,
      client: clientWith(
        [listOf([...three.members, learner(4, { reachable: false })])],
        adding(4),
        clusterId,
      ),
    });
    expect(added.code).toBe(0);
    expect(added.calls).toContainEqual([
      'addMember',
      expect.objectContaining({ agentsUrl: 'wss://127.0.0.1:7424' }),
      expect.anything(),
    ]);
  });

  test('does not overwrite a directory with data', async () => {
    mkdirSync(join(cluster, 'server-8', 'data'), { recursive: true });
    const outcome = await runCommand(['member', 'add', 'x'], {
      ...here,
      client: clientWith([three], adding(8), clusterId),
    });
    expect(outcome.code).toBe(1);
    expect(outcome.stderr).toMatch(
      /server 8 \(x\) was added, but .*server-8 contains the data of another server/,
    );
    rmSync(join(cluster, 'server-8'), { recursive: true });
  });

  test('avoids ports that are in use, and takes a port that the user gives', async () => {
    // Port 7423 would need 7433 for peers, which server 2 uses.
    const strange = listOf([
      member(1),
      member(2, { agentsUrl: 'wss://127.0.0.1:7422', peersAddress: '127.0.0.1:7433' }),
    ]);
    const asked = async (options: string[]): Promise<unknown> => {
      const outcome = await runCommand(['member', 'add', 'y', ...options], {
        ...here,
        client: clientWith([strange], adding(9), clusterId),
      });
      rmSync(join(cluster, 'server-9'), { recursive: true });
      return outcome.calls.find(([method]) => method === 'addMember')?.[1];
    };
    expect(await asked([])).toMatchObject({
      agentsUrl: 'wss://127.0.0.1:7424',
      peersAddress: '127.0.0.1:7434',
    });
    expect(await asked(['--port', '9000', '--host', '::1'])).toMatchObject({
      agentsUrl: 'wss://[::1]:9000',
      peersAddress: '[::1]:9010',
    });
  });

  test('with servers on several hosts, --host is needed, and the output says what to copy', async () => {
    const spread = listOf([
      member(1, { peersAddress: 'fs1.example.com:7431', agentsUrl: 'wss://fs1.example.com:7421' }),
    ]);
    const client = clientWith([spread], adding(5), clusterId);
    const unnamed = await runCommand(['member', 'add', 'z'], { ...here, client });
    expect(unnamed).toMatchObject({ code: 2, stdout: '' });
    expect(unnamed.stderr).toMatch(/--host is required: the servers are on fs1\.example\.com/);
    const named = await runCommand(['member', 'add', 'z', '--host', 'fs5.example.com'], { ...here, client });
    expect(named.stdout).toContain(`futurestore host-files z --dir ${cluster} | ssh root@fs5.example.com `);
    const configuration = readServerConfiguration(join(cluster, 'server-5', 'server.yaml'));
    expect(configuration.agents.listen.host).toBe('0.0.0.0');
    expect(configuration.self.agents).toBe('wss://fs5.example.com:7422');
    rmSync(join(cluster, 'server-5'), { recursive: true });
  });

  test('leaves a profile alone that names only a load balancer', async () => {
    const profile = join(cluster, 'admin.yaml');
    const before = readFileSync(profile, 'utf8');
    const balanced = before.replace(/( {2}- wss:.*\n)+/, '  - wss://agents.example.com:443\n');
    writeFileSync(profile, balanced);
    await runCommand(['member', 'add', 'z'], { ...here, client: clientWith([three], adding(5), clusterId) });
    const after = readFileSync(profile, 'utf8');
    writeFileSync(profile, before);
    rmSync(join(cluster, 'server-5'), { recursive: true });
    expect(after).toBe(balanced);
  });

  test('can be repeated for the ninth server, and adds no tenth', async () => {
    const nine = listOf([1, 2, 3, 4, 5, 6, 7, 8, 9].map((id) => member(id, { reachable: id < 9 })));
    const client = clientWith([nine], adding(9), clusterId);
    expect(await runCommand(['member', 'add', 'server-9'], { ...here, client })).toMatchObject({ code: 0 });
    rmSync(join(cluster, 'server-9'), { recursive: true });
    expect((await runCommand(['member', 'add', 'z'], { ...here, client })).stderr).toContain(
      'which is the limit',
    );
  });

  test('with --peers and --agents it only registers the server, and prints what server.yaml needs', async () => {
    const addresses = ['--peers', 'fs4:7431', '--agents', 'wss://fs4:7421'];
    const outcome = await runCommand(['member', 'add', 'fs4', ...addresses], {
      client: clientWith([three], adding(4)),
    });
    expect(outcome.calls).toContainEqual([
      'addMember',
      { name: 'fs4', peersAddress: 'fs4:7431', agentsUrl: 'wss://fs4:7421' },
      { timeoutMs: 30_000 },
    ]);
    expect(outcome.stdout).toContain('\nmember: 4\n');
    expect(outcome.stdout).toContain(
      '- { id: 4, name: fs4, peers: "fs4:7431", agents: "wss://fs4:7421" }'.replaceAll('"', ''),
    );
    const bad = await runCommand(['member', 'add', 'fs4', '--peers', 'fs4', '--agents', 'wss://fs4:7421'], {
      client: clientWith([three]),
    });
    expect(bad).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('--peers "fs4" is not an address'),
    });
  });

  test('finds errors before it asks the cluster', async () => {
    const elsewhere = await runCommand(['member', 'add', 'a', '--dir', 'nowhere'], {
      client: clientWith([three]),
    });
    expect(elsewhere).toMatchObject({
      code: 2,
      stderr: expect.stringMatching(
        /cannot read .*nowhere\/ca\/servers\.pem.*--peers and --agents if Puppet/,
      ),
    });
    const foreign = await runCommand(['member', 'add', 'a'], { ...here, client: clientWith([three]) });
    expect(foreign).toMatchObject({ code: 2, stderr: expect.stringContaining('belongs to cluster') });
    const badName = await runCommand(['member', 'add', 'a/b'], { ...here, client: clientWith([three]) });
    expect(badName).toMatchObject({
      code: 2,
      stderr: expect.stringContaining('"a/b" is not a valid server name'),
    });
    const nine = listOf(Array.from({ length: 9 }, (_, index) => member(index + 1)));
    const full = await runCommand(['member', 'add', 'a'], { ...here, client: clientWith([nine]) });
    expect(full).toMatchObject({ code: 2, stderr: expect.stringContaining('which is the limit') });
  });

  test('prints the reason of a refusal', async () => {
    const outcome = await runCommand(['member', 'add', 'q'], {
      ...here,
      client: clientWith(
        [three],
        { addMember: refused('server-2 runs a version that knows no changes') },
        clusterId,
      ),
    });
    expect(outcome).toMatchObject({
      code: 7,
      stderr: 'futurestore: server-2 runs a version that knows no changes\n',
    });
    expect(existsSync(join(cluster, 'server-q'))).toBe(false);
  });
});

describe('member promote', () => {
  test('waits until the server is a voter', async () => {
    const client = clientWith([four, four, listOf([...three.members, member(4)])], { promoteMember: done });
    const outcome = await runCommand(['member', 'promote', 'server-4'], { client });
    expect(outcome).toMatchObject({ code: 0, stdout: 'server 4 (server-4) is now a voter\n' });
    expect(outcome.calls.map(([method]) => method)).toEqual([
      'members',
      'promoteMember',
      'members',
      'members',
      'close',
    ]);
    expect(outcome.calls[1]).toEqual(['promoteMember', 4, { timeoutMs: 30_000 }]);
  });

  test('tries again only while the server is catching up', async () => {
    const behind = listOf([...three.members, learner(4, { lag: 5000 })]);
    let refusals = 0;
    const client = clientWith([behind, behind, behind, listOf([...three.members, member(4)])], {
      promoteMember: () => {
        refusals += 1;
        return refusals < 3 ? refused('server 4 is 5000 entries behind')() : Promise.resolve();
      },
    });
    const outcome = await runCommand(['member', 'promote', '4'], { client });
    expect(outcome).toMatchObject({ code: 0, stdout: 'server 4 (server-4) is now a voter\n' });
    const never = clientWith([behind], { promoteMember: refused('server 4 is 5000 entries behind') });
    expect(await runCommand(['member', 'promote', '4', '--timeout', '2s'], { client: never })).toMatchObject({
      code: 7,
      stderr: 'futurestore: server 4 is 5000 entries behind\n',
    });
  });

  test('fails at once if waiting would not help', async () => {
    const client = clientWith([three], { promoteMember: refused('member 2 is already a voter') });
    const outcome = await runCommand(['member', 'promote', '2'], { client });
    expect(outcome).toMatchObject({ code: 7, stderr: 'futurestore: member 2 is already a voter\n' });
    expect(outcome.calls.filter(([method]) => method === 'promoteMember')).toHaveLength(1);
  });

  test('--no-wait returns at once, and says that the change will come', async () => {
    const outcome = await runCommand(['member', 'promote', '4', '--no-wait', '--json'], {
      client: clientWith([four], { promoteMember: done }),
    });
    expect(JSON.parse(outcome.stdout)).toEqual({ member: 4, name: 'server-4', done: false });
    const behind = clientWith([listOf([...three.members, learner(4, { lag: 5000 })])], {
      promoteMember: refused('server 4 is 5000 entries behind'),
    });
    expect((await runCommand(['member', 'promote', '4', '--no-wait'], { client: behind })).code).toBe(7);
  });

  test('after the time limit, it says how far the change is', async () => {
    const client = clientWith([four], { promoteMember: done });
    const outcome = await runCommand(['member', 'promote', '4', '--timeout', '5s'], { client });
    expect(outcome.code).toBe(4);
    expect(outcome.stderr).toMatch(
      /in the log, but did not complete within 5000 ms: server 4 \(server-4\) is learner/,
    );
  });
});

describe('member remove', () => {
  test('waits until the server is removed', async () => {
    const leaving = listOf([member(1), member(2), member(3, { standing: 'leaving', wanted: 'removed' })]);
    const client = clientWith([three, leaving, listOf([member(1), member(2)])], { removeMember: done });
    const outcome = await runCommand(['member', 'remove', '3'], { client });
    expect(outcome.code).toBe(0);
    expect(outcome.stdout).toBe(
      'server 3 (server-3) is no longer a member, and its process exits automatically\nnever start it again\n',
    );
    expect(outcome.calls[1]).toEqual(['removeMember', 3, { timeoutMs: 30_000 }]);
  });

  test('names the directory that is no longer used', async () => {
    const client = clientWith([three, listOf([member(1)])], { removeMember: done });
    const outcome = await runCommand(['member', 'remove', '2'], { ...here, client });
    expect(outcome.stdout).toContain(`again: ${join(cluster, 'server-2')} is no longer used, remove it\n`);
  });

  test("removes the server's address from the administrator's profile, unless another server has it", async () => {
    const profile = join(cluster, 'admin.yaml');
    const before = readFileSync(profile, 'utf8');
    const endpoints = (): unknown =>
      (parse(readFileSync(profile, 'utf8')) as { endpoints: unknown }).endpoints;
    try {
      writeFileSync(
        profile,
        before.replace(/^endpoints:(\n +- .*)+/m, 'endpoints: [wss://127.0.0.1:7421, wss://127.0.0.1:7422]'),
      );
      expect(endpoints()).toHaveLength(2);
      const twin = listOf([member(1), member(2), member(3, { agentsUrl: 'wss://127.0.0.1:7422' })]);
      const removing = (list: typeof three, who: number) => ({
        ...here,
        client: clientWith([list, listOf(list.members.filter(({ id }) => id !== who))], {
          removeMember: done,
        }),
      });
      expect((await runCommand(['member', 'remove', '3'], removing(twin, 3))).code).toBe(0);
      expect(endpoints()).toHaveLength(2);
      expect((await runCommand(['member', 'remove', '2'], removing(three, 2))).code).toBe(0);
      expect(endpoints()).toEqual(['wss://127.0.0.1:7421']);
      // The last one stays: nothing else could be asked.
      expect((await runCommand(['member', 'remove', '1'], removing(three, 1))).code).toBe(0);
      expect(endpoints()).toEqual(['wss://127.0.0.1:7421']);
    } finally {
      writeFileSync(profile, before);
    }
  });

  test('a refusal is ignored if the server is already removed, since the first answer may have been lost', async () => {
    const gone = listOf([member(1), member(2)]);
    const client = clientWith([three, gone], { removeMember: refused('member 3 has left the cluster') });
    expect((await runCommand(['member', 'remove', '3'], { client })).code).toBe(0);
    const still = clientWith([three], { removeMember: refused('a majority would be missing') });
    expect(await runCommand(['member', 'remove', '3'], { client: still })).toMatchObject({
      code: 7,
      stderr: 'futurestore: a majority would be missing\n',
    });
  });

  test.each([
    ['9', /no server is named 9: the members are 1 \(server-1\), 2 \(server-2\), 3 \(server-3\)/],
    ['twin', /2 servers are named twin: specify one by its id, id:4 or id:5/],
  ])('%s is refused if it matches no server or several', async (who, message) => {
    const twins = [member(4, { name: 'twin' }), member(5, { name: 'twin' })];
    const client = clientWith([who === 'twin' ? listOf(twins) : three]);
    const outcome = await runCommand(['member', 'remove', who], { client });
    expect(outcome.code).toBe(2);
    expect(outcome.stderr).toMatch(message);
  });

  test("an id that is also another server's name needs id:", async () => {
    const client = clientWith([listOf([member(1), member(2, { name: '1' })]), listOf([])], {
      removeMember: done,
    });
    const twice = clientWith([listOf([member(1), member(2, { name: '1' })])]);
    expect((await runCommand(['member', 'remove', '1'], { client: twice })).code).toBe(2);
    const outcome = await runCommand(['member', 'remove', 'id:1'], { client });
    expect(outcome.calls[1]?.[1]).toBe(1);
  });
});

describe("a number that is one server's id and part of another's name", () => {
  const replaced = listOf([
    member(1),
    member(4, { name: 'server-3' }),
    member(5, { name: 'fs04.dc1.example.com' }),
  ]);
  const remove = (who: string) =>
    runCommand(['member', 'remove', who, '--no-wait'], {
      client: clientWith([replaced], { removeMember: done }),
    });

  test.each(['member remove', 'member replace', 'member promote', 'transfer-leader', 'drain'])(
    'is refused by %s, in a script and on a terminal',
    async (command) => {
      for (const terminal of [{}, { typed: 'y\n' }]) {
        const client = clientWith([replaced]);
        const outcome = await runCommand([...command.split(' '), '4'], { ...here, client, ...terminal });
        const stderr = expect.stringMatching(/4 is the id of server-3, .* fs04.* id:4 for server-3/);
        expect(outcome).toMatchObject({ code: 2, stderr });
        expect(outcome.calls.map(([name]) => name).filter((name) => name !== 'close')).toEqual(['members']);
      }
    },
  );

  test.each([
    ['1', 1],
    ['5', 5],
    ['server-3', 4],
    ['id:4', 4],
  ])('is not in %s, which is server %i', async (who, id) => {
    const stdout = expect.stringMatching(`^server ${id} `);
    expect(await remove(who)).toMatchObject({ code: 0, stdout, stderr: '' });
  });
});

describe('member replace', () => {
  const lost = listOf([member(1), member(2), member(3, { reachable: false, lag: 70 })]);
  const after = listOf([member(1), member(2), member(6, { name: 'server-3' })]);

  test('asks on a terminal before a repeated command replaces the running replacement', async () => {
    const outcome = await runCommand(['member', 'replace', 'server-3'], {
      ...here,
      client: clientWith([after]),
      typed: '\n',
    });
    expect(outcome).toMatchObject({
      code: 1,
      stderr: expect.stringMatching(/^server-3 is running[^]*Nothing was changed/),
    });
  });

  test('gives the new server the same name and address, and names the directory that is no longer used', async () => {
    const outcome = await runCommand(['member', 'replace', 'server-3'], {
      ...here,
      client: clientWith([lost, lost, after], adding(6), clusterId),
    });
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
    expect(outcome.calls).toContainEqual([
      'addMember',
      { name: 'server-3', peersAddress: '127.0.0.1:7433', agentsUrl: 'wss://127.0.0.1:7423', replaces: 3 },
      { timeoutMs: 30_000 },
    ]);
    const file = join(cluster, 'server-6', 'server.yaml');
    const configuration = parseServerConfiguration(readFileSync(file, 'utf8'), file);
    expect(configuration.members.map(({ id, name }) => [id, name])).toEqual([
      [1, 'server-1'],
      [2, 'server-2'],
      [6, 'server-3'],
    ]);
    expect(() => readServerFiles(configuration, nowMs)).not.toThrow();
    expect(outcome.stdout).toContain('server 6 (server-3) replaces server 3 (server-3)');
    expect(outcome.stdout).toContain(`${join(cluster, 'server-3')} is no longer used, remove it`);
    expect(outcome.stdout).toMatch(
      /server 6 \(server-3\) is now a voter, and server 3 .* is no longer a member\n$/,
    );
  });

  test('does not replace a server that has not started yet, unless it is given by id', async () => {
    const coming = member(6, { name: 'server-3', reachable: false, joined: false });
    const list = listOf([member(1), member(2), coming]);
    const twice = await runCommand(['member', 'replace', 'server-3'], {
      ...here,
      client: clientWith([list]),
    });
    expect(twice).toMatchObject({ code: 7, stdout: '' });
    expect(twice.stderr).toMatch(
      /server 6 \(server-3\) was added, perhaps by an earlier replace, and has not started yet: .* member replace id:6\n$/,
    );
    const client = clientWith([list], adding(8), clusterId);
    const meant = await runCommand(['member', 'replace', 'id:6', '--no-wait'], { ...here, client });
    expect(meant.code).toBe(0);
    expect(meant.calls).toContainEqual([
      'addMember',
      expect.objectContaining({ replaces: 6 }),
      expect.anything(),
    ]);
    rmSync(join(cluster, 'server-8'), { recursive: true });
  });

  test.each(['3', 'server-3'])(
    'repeated for %s after an interruption, it makes the files of the server that was added',
    async (who) => {
      // An earlier test has replaced server 3 by this one.
      rmSync(join(cluster, 'server-6'), { recursive: true, force: true });
      const added = member(9, {
        name: 'server-3',
        peersAddress: '127.0.0.1:7433',
        agentsUrl: 'wss://127.0.0.1:7423',
        reachable: false,
        joined: false,
      });
      const client = clientWith([listOf([member(1), member(2), added])], adding(9), clusterId);
      const outcome = await runCommand(['member', 'replace', who, '--no-wait'], { ...here, client });
      expect(outcome).toMatchObject({ code: 0, stderr: '' });
      // The cluster gives the same id only if all of this is as it was.
      expect(outcome.calls).toContainEqual([
        'addMember',
        {
          name: 'server-3',
          peersAddress: '127.0.0.1:7433',
          agentsUrl: 'wss://127.0.0.1:7423',
          replaces: 3,
        },
        expect.anything(),
      ]);
      expect(outcome.stdout).toContain('server 9 (server-3) replaces server 3 (server-3)');
      expect(readServerConfiguration(join(cluster, 'server-9', 'server.yaml')).self.id).toBe(9);
      rmSync(join(cluster, 'server-9'), { recursive: true });
    },
  );

  test('a server that has left and was not replaced is not found', async () => {
    const client = clientWith([listOf([member(1), member(2)])], adding(9), clusterId);
    const outcome = await runCommand(['member', 'replace', '3', '--no-wait'], { ...here, client });
    expect(outcome).toMatchObject({ code: 2, stdout: '' });
    expect(outcome.stderr).toContain('no server is named 3');
  });

  test('takes other ports if the old server still runs on this machine', async () => {
    const client = clientWith([three], adding(7), clusterId);
    const outcome = await runCommand(['member', 'replace', '3', 'new-3', '--no-wait', '--json'], {
      ...here,
      client,
    });
    expect(JSON.parse(outcome.stdout)).toEqual({
      member: 7,
      name: 'new-3',
      peersAddress: '127.0.0.1:7434',
      agentsUrl: 'wss://127.0.0.1:7424',
      directory: join(cluster, 'server-7'),
      replaces: 3,
      done: false,
    });
  });

  test('after the time limit, says how far both servers are', async () => {
    const between = listOf([...lost.members, member(6, { name: 'server-3', standing: 'joining' })]);
    const outcome = await runCommand(['member', 'replace', '3', '--timeout', '1s'], {
      ...here,
      client: clientWith([lost, between], adding(6), clusterId),
    });
    expect(outcome.code).toBe(4);
    expect(outcome.stderr).toMatch(/server 6 \(server-3\) is joining.*server 3 \(server-3\) is voter/);
  });
});

describe('transfer-leader', () => {
  test('says who leads now', async () => {
    const client = clientWith([three], { transferLeader: () => Promise.resolve(2) });
    const outcome = await runCommand(['transfer-leader'], { client });
    expect(outcome.stdout).toBe('server 2 (server-2) is now the leader\n');
    expect(outcome.calls[1]).toEqual(['transferLeader', { timeoutMs: 30_000 }]);
    const named = await runCommand(['transfer-leader', 'server-2', '--json'], { client });
    expect(named.calls[1]).toEqual(['transferLeader', { timeoutMs: 30_000, to: 2 }]);
    expect(JSON.parse(named.stdout)).toEqual({ leader: 2, name: 'server-2' });
  });

  test('does nothing if the server already leads', async () => {
    const outcome = await runCommand(['transfer-leader', '1'], { client: clientWith([three]) });
    expect(outcome).toMatchObject({ code: 0, stdout: 'server 1 (server-1) is already the leader\n' });
  });
});
