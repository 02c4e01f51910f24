/** The doctor's checks that need no cluster. test/processes/doctor.test.ts has the others. */
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import process from 'node:process';
import { describe, expect, onTestFinished, test } from 'vitest';
import { checkVersions } from '../../src/cli/doctor/cluster.ts';
import { findMachine } from '../../src/cli/doctor/machine.ts';
import { checkSelinux } from '../../src/cli/doctor/selinux.ts';
import { checkServiceUser, clockWait, type Service } from '../../src/cli/doctor/units.ts';
import { nowMs, runCommand, temporaryDirectory } from './support/command.ts';

const rootWith = (files: Readonly<Record<string, string | undefined>>): string => {
  const root = temporaryDirectory();
  onTestFinished(() => root.remove());
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root.path, name)), { recursive: true });
    if (text !== undefined) writeFileSync(join(root.path, name), text);
  }
  return root.path;
};

test('finds what is installed, unless options name something', () => {
  const root = rootWith({
    'etc/futurestore/relay.yaml': '',
    'etc/default/futurestore': 'SERVER_CONFIG="/srv/s.yaml"\n',
    'srv/s.yaml': '',
  });
  const environment = { variables: {}, workingDirectory: root };
  expect(findMachine({}, environment, root)).toEqual({
    relay: {
      profile: `${root}/etc/futurestore/relay.yaml`,
      socket: `${root}/run/futurestore-relay/relay.sock`,
    },
    server: `${root}/srv/s.yaml`,
  });
  expect(findMachine({ config: 'a.yaml' }, environment, root)).toEqual({ server: `${root}/a.yaml` });
  expect(() => findMachine({}, environment, rootWith({}))).toThrow('found neither');
});

test.each(['--node web*', '--node web1 --config a.yaml'])('refuses %s', async (line) => {
  expect(await runCommand(['doctor', ...line.split(' ')])).toMatchObject({ code: 2, stdout: '' });
});

test.each([
  ['0.2.10', '0.2.10', 'ok', '0.2.10'],
  ['0.2.9', '0.2.10', 'warning', 'the relay runs 0.2.9, which is behind 0.2.10'],
  ['0.2.10', '0.2.9', 'warning', 'must not be newer than its servers: upgrade s1'],
  ['0.2.10', '', 'unknown', 's1 has not reported'],
  ['', '0.2.10', 'unknown', 'the relay has not reported'],
])('the versions %j of a relay and %j of a server: %s', (relay, version, status, text) => {
  expect(checkVersions({ command: '0.2.10', relay, servers: [{ name: 's1', version }] })).toEqual([
    { status, message: expect.stringContaining(text) },
  ]);
});

describe("the server's unit", () => {
  const service: Service = { unit: 'futurestore-server', file: '/srv/server.yaml', isInstalled: true };
  const checkAs = (unit: Record<string, string>, mode: number, changes: Partial<Service> = {}) => {
    const root = rootWith({ 'agents.key': 'secret' });
    const key = join(root, 'agents.key');
    chmodSync(root, 0o755);
    chmodSync(key, mode);
    const read = (): void => void readFileSync(key);
    return checkServiceUser(() => Promise.resolve(unit), { ...service, ...changes }, read);
  };
  const byHand = { isInstalled: false };
  const identity = () => [process.geteuid?.(), process.getegid?.(), process.getgroups?.()];

  test.for<[string, Record<string, string>, number, Partial<Service>, string[]]>([
    ['can read its key', { User: 'nobody' }, 0o644, {}, ['ok']],
    ["cannot read a key of root's group", { User: 'nobody' }, 0o640, {}, ['failed']],
    ['has that group', { User: 'nobody', Group: '0' }, 0o640, {}, ['ok']],
    ['also has that group', { User: 'nobody', SupplementaryGroups: '0' }, 0o640, {}, ['ok']],
    ['has no user', { User: 'no-such-user' }, 0o644, {}, ['failed']],
    ['runs as root', { User: '' }, 0o600, {}, []],
    ['uses another file', { User: 'nobody', ExecStart: '--config /etc/s.yaml ;' }, 0o600, byHand, []],
    [
      'names the file',
      { User: 'nobody', ExecStart: '--config /srv/server.yaml ;' },
      0o600,
      byHand,
      ['failed'],
    ],
  ])('%s', async ([, unit, mode, changes, statuses], { skip }) => {
    skip(process.geteuid?.() !== 0, 'only root can act as another user');
    const before = identity();
    expect((await checkAs(unit, mode, changes)).map(({ status }) => status)).toEqual(statuses);
    expect(identity()).toEqual(before);
  });

  test('is not called readable if systemd does not answer', async () => {
    const silent = () => Promise.reject(new Error('timed out'));
    expect(await checkServiceUser(silent, service, () => undefined)).toMatchObject([{ status: 'unknown' }]);
  });

  const [queued, stopped] = ['7', ''].map((Job) => ({ Job, ActiveState: 'inactive' }));
  test.each([
    ['waits for the clock', queued, queued, 'failed'],
    ['waits for something else', queued, { Job: '', ActiveState: 'active' }, undefined],
    ['is stopped while the clock is not set', stopped, queued, undefined],
    ['was started without the clock', { Job: '7', ActiveState: 'activating' }, queued, undefined],
  ])('%s', async (_, server, clock, status) => {
    const show = (unit: string) => Promise.resolve(unit === 'time-sync.target' ? clock : server);
    expect((await clockWait(show, service))?.status).toBe(status);
  });
});

describe('SELinux', () => {
  const record = (type: string, text: string, agoS = 60): string =>
    `type=${type} msg=audit(${nowMs / 1000 - agoS}.120:7): ${text}\n`;
  const denial = (fields: string, permissive = 0, agoS = 60): string =>
    record(
      'AVC',
      `avc:  denied  { write } for  pid=9 ${fields} scontext=system_u:system_r:init_t:s0 tcontext=system_u:object_r:var_t:s0 tclass=file permissive=${permissive}`,
      agoS,
    );
  const log = 'var/log/audit/audit.log';
  const socket = 'comm="java" name="relay.sock"';
  const check = (files: Parameters<typeof rootWith>[0]) =>
    checkSelinux(
      nowMs,
      { ports: [7422, 443], socket: '/run/app/store.sock' },
      rootWith({
        'sys/fs/selinux/enforce': '1',
        'run/auditd.pid': '7',
        [log]: record('SERVICE_START', 'unit=futurestore-relay', 5),
        ...files,
      }),
    );

  test.each([
    ['disabled', { 'sys/fs/selinux/enforce': undefined }, 'skipped'],
    ['no denial', {}, 'ok'],
    ['no log', { [log]: undefined }, 'unknown'],
    ['only old records', { [log]: denial(socket, 0, 90_000) }, 'unknown'],
    ['auditd has stopped', { 'run/auditd.pid': undefined }, 'unknown'],
    ["another program's denial", { [log]: `node=futurestore1 ${denial('comm="httpd"')}` }, 'ok'],
    ['an old denial', { [`${log}.1`]: denial(socket, 0, 90_000) }, 'ok'],
    ['a denial in a rotated log', { [`${log}.1`]: denial(socket) }, 'failed'],
    [
      'a log elsewhere',
      { 'etc/audit/auditd.conf': 'log_file = /a/b.log', 'a/b.log': denial(socket) },
      'failed',
    ],
    ['a default port', { [log]: denial('comm="haproxy" dest=7421') }, 'failed'],
    ['a configured port', { [log]: denial('comm="haproxy" dest=7422') }, 'failed'],
    ['a configured port that others use too', { [log]: denial('comm="haproxy" dest=443') }, 'warning'],
    ['another port', { [log]: denial('comm="haproxy" dest=74220') }, 'ok'],
    ['a configured socket', { [log]: denial('comm="java" name="store.sock"') }, 'failed'],
    ['a permissive denial', { [log]: denial(socket, 1) }, 'warning'],
    ['any Node.js', { [log]: denial('comm="node"') }, 'warning'],
    [
      'our Node.js',
      { [log]: denial('comm="node"') + record('SYSCALL', 'exe="/opt/futurestore/node"') },
      'failed',
    ],
    ['the same denial twice', { [log]: denial(socket) + denial(socket, 0, 30) }, 'failed'],
  ])('%s', async (_, files, status) => {
    expect(await check(files)).toMatchObject([{ status }]);
  });

  test('many warnings hide no failure', async () => {
    const others = [1, 2, 3, 4, 5, 6].map((agoS) => denial(`comm="node" name="${agoS}"`, 0, agoS));
    const findings = await check({ [log]: denial(socket) + others.join('') });
    expect(findings[0]?.message).toMatch(
      /^SELinux denied { write } comm="java" name="relay.sock" .*audit2why/,
    );
    expect(findings.at(-1)?.message).toBe('the audit log has 2 more');
  });
});
