import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import type { DrainStanding, MemberStatus, Rebalanced } from '../../src/protocol/index.ts';
import { FuturestoreError } from '../../src/protocol/index.ts';
import type { CommandClient } from '../../src/cli/index.ts';
import { runCommand } from './support/command.ts';
import { clientWith, listOf, member, three } from './support/members.ts';

const standing = (rest: Partial<DrainStanding> = {}): DrainStanding => ({
  member: 2,
  draining: true,
  agents: 12,
  graceMs: 5120,
  leader: 1,
  ...rest,
});

const drained = (
  rest: Partial<DrainStanding> = {},
  more: Partial<CommandClient> = {},
): Partial<CommandClient> =>
  clientWith([three], { drainServer: () => Promise.resolve(standing(rest)), ...more });

describe('drain', () => {
  test('says how many agents leave, within which time, and who leads', async () => {
    const outcome = await runCommand(['drain', 'server-2', '--grace', '10s'], { client: drained() });
    expect(outcome).toMatchObject({ code: 0, stderr: '' });
    expect(outcome.stdout).toBe(
      'server 2 (server-2) no longer accepts agents: 12 agents will move within 5.1 s; the leader is server 1 (server-1)\n',
    );
    expect(outcome.calls.find(([method]) => method === 'drainServer')).toEqual([
      'drainServer',
      2,
      { graceMs: 10_000, end: false, timeoutMs: 30_000 },
    ]);
  });

  test('says so if no other server can lead, and if the server has no agents', async () => {
    const client = drained({ agents: 0, leader: 2 });
    expect((await runCommand(['drain', '2'], { client })).stdout).toBe(
      'server 2 (server-2) no longer accepts agents: none are connected; it remains the leader until another server can take over\n',
    );
    const alone = await runCommand(['drain', '2'], { client: drained({ agents: 1, leader: undefined }) });
    expect(alone.stdout).toContain('1 agent will move within 5.1 s; no leader is known');
  });

  test('a grace of more than an hour is refused before a server is asked', async () => {
    expect(await runCommand(['drain', '2', '--grace', '2h'], { client: drained() })).toMatchObject({
      code: 2,
      calls: [],
      stderr: expect.stringContaining('--grace is 2h: the maximum is 1h') as string,
    });
  });

  test('--end ends the drain, and excludes --grace and --wait', async () => {
    const client = drained({ draining: false, agents: 0, graceMs: 0 });
    const outcome = await runCommand(['drain', '2', '--end'], { client });
    expect(outcome.stdout).toBe(
      'server 2 (server-2) accepts agents again (none connected): see futurestore rebalance\n',
    );
    for (const extra of [['--grace', '5s'], ['--wait']])
      expect(await runCommand(['drain', '2', '--end', ...extra], { client })).toMatchObject({ code: 2 });
  });

  test('--wait waits until all agents have left, or tells how many remain', async () => {
    const counts = [12, 3, 0];
    const line = (connections: number): MemberStatus => ({
      id: 2,
      name: 'server-2',
      role: 'follower',
      term: 1,
      commitIndex: 1,
      appliedIndex: 1,
      keys: 0,
      connections,
      agentsUrl: '',
      version: '1',
      heardMsAgo: 0,
      lag: 0,
      draining: true,
    });
    const status = () =>
      Promise.resolve({
        clusterId: 'c',
        epoch: 1,
        revision: 1,
        serverId: 1,
        members: [line(counts.length > 1 ? (counts.shift() ?? 0) : (counts[0] ?? 0))],
      });
    const done = await runCommand(['drain', '2', '--wait'], { client: drained({}, { status }) });
    expect(done).toMatchObject({ code: 0, stderr: '' });
    expect(done.stdout).toMatch(/the leader is .*\nall agents have left\n$/);
    expect(done.calls.filter(([method]) => method === 'status')).toHaveLength(3);

    counts.splice(0, counts.length, 1);
    const late = await runCommand(['drain', '2', '--wait'], { client: drained({}, { status }) });
    expect(late).toMatchObject({ code: 4 });
    expect(late.stderr).toContain(
      'server 2 did not finish draining within 35120 ms: 1 agent is still connected',
    );
    const watched = await runCommand(['drain', '2', '--wait'], {
      client: drained({}, { status }),
      stderrIsTTY: true,
    });
    expect(watched.stderr).toContain('\r\u001b[K1 agent is still connected\r');
  });

  test('--json prints all fields; a refusal has exit code 7, an unknown server 2', async () => {
    const json = await runCommand(['drain', '2', '--json'], { client: drained({ leader: undefined }) });
    expect(JSON.parse(json.stdout)).toEqual({ ...standing(), leader: null, name: 'server-2' });
    const refusal = new FuturestoreError('DRAIN_REFUSED', 'nowhere to go');
    const refused = drained({}, { drainServer: () => Promise.reject(refusal) });
    expect(await runCommand(['drain', '2'], { client: refused })).toMatchObject({
      code: 7,
      stderr: 'futurestore: nowhere to go\n',
    });
    expect(await runCommand(['drain', 'nobody'], { client: drained() })).toMatchObject({ code: 2 });
  });
});

describe('rebalance', () => {
  const rebalanced: Rebalanced = {
    servers: [
      { member: 1, name: 'server-1', agents: 10, moving: 4, leftOut: false },
      { member: 2, name: 'server-2', agents: 2, moving: 0, leftOut: false },
      { member: 3, name: 'server-3', agents: 0, moving: 0, leftOut: true },
    ],
    graceMs: 5040,
  };

  test('prints for each server how many agents it had, and how many of them move', async () => {
    const client = { rebalance: () => Promise.resolve(rebalanced) };
    const outcome = await runCommand(['rebalance', '--grace', '1m'], { client });
    expect(outcome.stdout).toBe(
      [
        'NAME      AGENTS  MOVING',
        'server-1  10      4',
        'server-2  2       0',
        'server-3  -       left out',
        '4 agents will move within 5 s',
        '',
      ].join('\n'),
    );
    expect(outcome.calls[0]).toEqual(['rebalance', { graceMs: 60_000, timeoutMs: 30_000 }]);
    const json = await runCommand(['rebalance', '--json'], { client });
    expect(JSON.parse(json.stdout)).toEqual(rebalanced);
  });

  test('says when no agent has to move', async () => {
    const [, second] = rebalanced.servers;
    const client = {
      rebalance: () => Promise.resolve({ servers: second === undefined ? [] : [second], graceMs: 5000 }),
    };
    expect((await runCommand(['rebalance'], { client })).stdout).toMatch(/no agents need to move\n$/);
  });
});

test('the list of members shows who is draining', async () => {
  const client = clientWith([listOf([member(1), member(2, { draining: true })])]);
  const { stdout } = await runCommand(['member', 'list'], { client });
  expect(stdout).toContain('2   server-2  voter, draining');
});

describe("the maintenance guide's loop", () => {
  const [, withNpm = '', , withPackages = '', , loop = ''] = readFileSync(
    'docs/guides/maintenance.md',
    'utf8',
  ).split('```');
  /** Prints the drains and the installations. A command fails if it matches the shell pattern `failing`. */
  const standIns = (failing: string, status: string): string => `
    futurestore() { case $1 in status) echo '${status}';; drain) echo "$*";; esac; case $* in ${failing}) return 7;; esac; }
    ssh() { case $2 in *'install '*) echo "install $1";; esac; case $* in ${failing}) return 1;; esac; }`;
  const pass = (n: number): string =>
    `drain server-${n} --wait\ninstall root@fs${n}.example.com\ndrain server-${n} --end\n`;
  const expectOutput = (functions: string, expected: string): void => {
    for (const block of [withNpm, withPackages]) {
      const script = `${functions}\n${block}file=/dev/null${loop}`;
      expect(spawnSync('sh', ['-c', script], { encoding: 'utf8' }).stdout).toBe(expected);
    }
  };

  test('ends every drain, even if nothing restarts', () => {
    expectOutput(standIns('nothing', ''), [1, 2, 3].map(pass).join(''));
  });

  test.each([
    ['a drain is refused', '*--wait', 'drain server-1 --wait\ndrain server-1 --end\n'],
    ['an installation fails', '*install\\ *', pass(1)],
    ['a server does not come back', '*readyz*', pass(1)],
  ])('leaves no drain, and touches no further server, when %s', (_when, failing, expected) => {
    expectOutput(standIns(failing, ''), expected);
  });

  test.each(['server-2  unreachable  3', 'server-2: not ready: it has fallen behind'])(
    'touches no server while status says %s',
    (line) => {
      expectOutput(standIns('nothing', line), `${line}\nRepair that server first.\n`);
    },
  );

  test('drains no server whose host lacks curl', () => {
    const withoutCurl = `${standIns('nothing', '')}\nssh() { PATH=/nonexistent /bin/sh -c "$2"; }`;
    expectOutput(withoutCurl, 'Install curl on fs1, and run the loop again.\n');
  });
});
