/** Orders to restart the machine. A script stands in for `systemctl`, so that no machine restarts. */
import { spawn, spawnSync } from 'node:child_process';
import fs, {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { orderResultKey } from '../../src/protocol/keys/index.ts';
import type { RebootWork } from '../../src/orchestration/plans/model/index.ts';
import type { RelayOptions } from '../../src/relay/index.ts';
import { executeOrder } from '../../src/relay/orders/carry-out.ts';
import { rebootCommand } from '../../src/relay/orders/reboot.ts';
import { systemHost } from '../../src/relay/system-host.ts';
import { classOf, Node } from './support/orders.ts';
import { eventually, Site } from './support/site.ts';

const reboot: RebootWork = { kind: 'reboot', backWithinMs: 600_000 };

let site: Site;
let node: Node;

beforeEach(async () => {
  site = await Site.start();
  node = new Node(site);
});
afterEach(async () => {
  node.runners.endAll();
  await node.idle();
  await site.close();
});

const asked = (): string =>
  existsSync(join(site.directory, 'asked')) ? readFileSync(join(site.directory, 'asked'), 'utf8') : '';

/** `systemctl` notes its process and what it is asked, and ends with this code. */
const options = (code = 0): Partial<RelayOptions> => {
  const systemctl = join(site.directory, 'systemctl');
  const notes = `echo $$ > ${site.directory}/pid\necho "$*" >> ${site.directory}/asked`;
  writeFileSync(systemctl, `#!/bin/sh\n${notes}\necho no >&2\nexit ${code}\n`, { mode: 0o755 });
  return node.with({ settings: { ...node.settings, take: ['reboot'], systemctl } });
};

const stateOf = async (key: string): Promise<string | undefined> => (await site.connect().get(key))?.state;

/** A process that Puppet takes for a run of its own, by the name. */
const puppetRun = (): (() => void) => {
  const program = join(site.directory, 'puppet-run');
  symlinkSync('/bin/sleep', program);
  const run = spawn(program, ['60']);
  writeFileSync(join(site.directory, 'agent.lock'), String(run.pid));
  return () => void run.kill();
};

describe('a node that is to restart', () => {
  test('says so when it is back after another boot, though the session of its relay has ended', async () => {
    const relay = await site.relay(options());
    const order = await node.give({ ...reboot, message: 'a new kernel' });
    await expect.poll(asked).toBe('reboot --message=a new kernel\n');
    await relay.close();
    // A relay that was only replaced continues waiting, and asks nobody again.
    const next = await site.relay(options());
    await next.connected();
    await next.close();
    await node.reboot(0);
    const session = async (): Promise<string | undefined> => {
      site.passes(60_000);
      return stateOf('nodes/web1/relay/connection');
    };
    await expect.poll(session).toBe('rejected');
    expect(await stateOf(orderResultKey(order))).toBe('pending');
    await site.relay(options());
    expect(await node.result(order)).toEqual({
      outcome: 'changed',
      cause: expect.stringMatching(/^rebooted, and back online after \d+[sm]$/) as string,
      runs: [],
    });
    expect(asked()).toBe('reboot --message=a new kernel\n');
  });

  test('does not report success if it goes down during a noop reboot', async () => {
    const start = vi.fn();
    const runners = {
      start,
      isRunning: () => true,
      end: () => undefined,
      cleanUp: () => true,
      list: () => [],
    };
    const relay = await site.relay(node.with({ settings: { ...node.settings, take: ['reboot'] }, runners }));
    const order = await node.give(reboot, { noop: true });
    await eventually('the order has started', () => start.mock.calls.length > 0);
    await relay.close();
    await node.reboot(0);
    await site.relay(options());
    expect(await node.result(order)).toMatchObject({ outcome: 'lost' });
  });

  test('does what was ordered meanwhile when it is back', async () => {
    const relay = await site.relay(options());
    const orders = [await node.give(reboot)];
    await expect.poll(asked).toBe('reboot --message=Futurestore: a test\n');
    orders.push(await node.give({ kind: 'agent', tags: [] }));
    await relay.close();
    await node.reboot(30_000);
    await site.relay(node.options);
    const [restarted, other] = await Promise.all(orders.map((order) => node.result(order)));
    expect(restarted?.cause).toMatch(/^rebooted, and back online after 3\ds$/);
    expect(other).toMatchObject({ outcome: 'changed' });
  });

  test('does not begin before a run of Puppet has ended', async () => {
    const end = puppetRun();
    await site.relay(options());
    const order = await node.give(reboot);
    const late = await node.give({ ...reboot, message: 'late' }, { beginByMs: Date.now() + 6_000 });
    await site.connect().resolve(orderResultKey(order), { json: { outcome: 'cancelled', runs: [] } });
    expect(await node.result(late)).toMatchObject({
      outcome: 'timed_out',
      cause: 'web1 was not restarted: another Puppet run was in progress',
    });
    const last = await node.give({ ...reboot, message: 'last' });
    expect(asked()).toBe('');
    expect(await stateOf(orderResultKey(last))).toBeUndefined();
    end();
    await expect.poll(asked).toBe('reboot --message=last\n');
  });

  test('gives up on a Puppet that does not tell where its lock is, so that the order can be answered', async () => {
    node.hesitate();
    await site.relay(options());
    const timers = vi.spyOn(globalThis, 'setTimeout');
    const order = await node.give(reboot);
    const minutes = (): (() => void)[] =>
      timers.mock.calls.flatMap(([over, ms]) => (ms === 60_000 ? [over] : []));
    await eventually('the relay waits for Puppet', () => minutes().length > 0);
    expect(await stateOf(orderResultKey(order))).toBeUndefined();
    for (const over of minutes()) over();
    timers.mockRestore();
    await expect.poll(() => stateOf(orderResultKey(order))).toBe('pending');
    node.tell();
    await expect.poll(asked).toBe('reboot --message=Futurestore: a test\n');
  });

  const paragraph = (what: string, mode: string): string =>
    `     Who: RPM (UID 0/root, PID 4711/dnf)\n    What: ${what}\n     Why: Transaction running\n    Mode: ${mode}\n\n`;
  test.each([
    ['apt', 'apt-get 0 root 4711 apt-get shutdown APT is installing or removing packages block'],
    ['rpm on RHEL 8', paragraph('shutdown:sleep:idle', 'block')],
  ])('waits for a program that inhibits it, such as %s while it installs', async (_who, listed) => {
    const harmless = paragraph('shutdown', 'delay') + paragraph('sleep', 'block');
    // The systemd of RHEL 8 does not know --no-legend.
    const inhibit = `#!/bin/sh\n[ "$*" = --list ] || exit 1\necho '${harmless}'\n[ -e busy ] || exit 0\nrm busy\necho '${listed}'\n`;
    writeFileSync(join(site.directory, 'systemd-inhibit'), inhibit, { mode: 0o755 });
    writeFileSync(join(site.directory, 'busy'), '');
    const command = rebootCommand(reboot, { noop: false, purpose: '' }, '/bin/echo');
    const env = { PATH: `${site.directory}:/usr/bin:/bin` };
    const beginMs = performance.now();
    const { stdout } = spawnSync(command.program, command.arguments, {
      cwd: site.directory,
      env,
      encoding: 'utf8',
    });
    expect([stdout, existsSync(join(site.directory, 'busy'))]).toEqual([
      'reboot --message=Futurestore: \n',
      false,
    ]);
    expect(performance.now() - beginMs).toBeGreaterThan(900);
  });

  test('has failed if it can not, or does not go down', async () => {
    await site.relay(options(1));
    expect(await node.result(await node.give(reboot))).toMatchObject({
      outcome: 'failed',
      cause: 'exited with code 1: no',
    });
    await site.replaceRelay(options());
    const hasAgreed = (): boolean =>
      asked().endsWith('again\n') &&
      !existsSync(`/proc/${readFileSync(join(site.directory, 'pid'), 'utf8').trim()}`);
    expect(await node.resultWhenLate({ ...reboot, message: 'again' }, hasAgreed)).toMatchObject({
      outcome: 'timed_out',
      cause: 'timed out after 77 s: the machine did not shut down',
    });
  });

  test('only says so with noop', async () => {
    await site.relay(options());
    expect(await node.result(await node.give(reboot, { noop: true }))).toMatchObject({
      outcome: 'changed',
      cause: 'would reboot the machine',
    });
    expect(asked()).toBe('');
  });
});

describe("where Puppet's lock cannot be written, as in the sandbox", () => {
  const execute = async (lock: string, reboots: boolean, stop = new AbortController().signal) => {
    const directory = mkdtempSync(join(site.directory, 'order-'));
    const command = { title: 'it', program: '/bin/sh', environment: {}, ...(reboots && { reboots }) };
    // The exit code by which a reboot ends without a shutdown.
    const commands = [{ ...command, arguments: ['-c', `echo ran >> ${site.directory}/asked; exit 99`] }];
    writeFileSync(join(directory, 'task.json'), JSON.stringify({ commands, lock, timeoutMs: 60_000 }));
    await executeOrder(directory, stop);
    return JSON.parse(readFileSync(join(directory, 'ended'), 'utf8')) as unknown;
  };
  /** Makes the file system refuse to change the lock, which permissions would not do for root. */
  const readOnlyLock = (): string => {
    const lock = join(site.directory, 'agent.lock');
    const { writeFileSync: write } = fs;
    vi.spyOn(fs, 'writeFileSync').mockImplementation((file, ...rest) => {
      if (file === lock) throw Object.assign(new Error('EROFS: read-only file system'), { code: 'EROFS' });
      write(file, ...rest);
    });
    syncBuiltinESMExports();
    onTestFinished(() => {
      vi.restoreAllMocks();
      syncBuiltinESMExports();
    });
    return lock;
  };

  test('a reboot waits for the Puppet run that holds it, and then happens', async () => {
    const end = puppetRun();
    const lock = readOnlyLock();
    expect(await execute(lock, true, AbortSignal.timeout(500))).toMatchObject({ outcome: 'cancelled' });
    const result = execute(lock, true);
    expect(asked()).toBe('');
    end();
    expect(await result).toMatchObject({ outcome: 'unchanged' });
    expect(asked()).toBe('ran\n');
  });

  test('a class is not applied, and the cause has the remedy', async () => {
    expect(await execute(readOnlyLock(), false)).toMatchObject({
      outcome: 'failed',
      cause: expect.stringMatching(/agent's lock .*EROFS.*without its sandbox/) as string,
    });
    expect(asked()).toBe('');
  });
});

describe('under systemd', () => {
  let systemd: { state: string | undefined; questions: number };
  let failedUnits: readonly string[] | undefined;
  beforeEach(() => void (failedUnits = ['old.service']));
  const jobs = [
    { unit: 'multi-user.target', isRunning: false },
    { unit: 'futurestore-server.service', isRunning: false },
    { unit: 'chrony-wait.service', isRunning: true },
  ];
  const host = {
    ...systemHost,
    boot: {
      unfinishedState: () => ((systemd.questions += 1), Promise.resolve(systemd.state)),
      jobs: () => Promise.resolve(jobs),
      failedUnits: () => Promise.resolve(failedUnits),
    },
    shutdowns: {
      scheduled: () => '',
      isStopping: () => ((systemd.questions += 1), Promise.resolve(systemd.state === 'stopping')),
    },
  };
  const askedOften = (): Promise<void> => {
    systemd.questions = 0;
    return eventually('the relay polls systemd', () => systemd.questions >= 2);
  };
  /** The boot has not finished when this returns. */
  const rebooted = async (
    more: Parameters<Node['give']>[1] = {},
    awayMs = 0,
    failedAfter = failedUnits,
  ): Promise<string> => {
    systemd = { state: undefined, questions: 0 };
    const relay = await site.relay({ ...options(), host });
    const order = await node.give(reboot, more);
    await expect.poll(asked).toContain('reboot');
    await relay.close();
    await node.reboot(awayMs);
    failedUnits = failedAfter;
    systemd.state = 'starting';
    await site.relay({ ...options(), host });
    return order;
  };

  test('a reboot lasts until the boot has finished, also across a restart of the relay', async () => {
    const order = await rebooted();
    await askedOften();
    await site.replaceRelay({ ...options(), host });
    await askedOften();
    expect(await stateOf(orderResultKey(order))).toBe('pending');
    systemd.state = undefined;
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
  });

  test('a reboot fails for a unit that has newly failed, and so does the next until the unit is repaired', async () => {
    const order = await rebooted();
    failedUnits = ['old.service', 'shop.service'];
    systemd.state = undefined;
    const failure = { outcome: 'failed', cause: expect.stringContaining('since the reboot: shop.service.') };
    expect(await node.result(order)).toMatchObject(failure);
    // The exit code by which the script reports that no reboot is required.
    await site.replaceRelay({ ...options(99), host });
    const again = async (): Promise<unknown> => node.result(await node.give(reboot));
    expect(await again()).toMatchObject(failure);
    failedUnits = ['old.service'];
    expect(await again()).toMatchObject({ outcome: 'unchanged' });
    // This failure has nothing to do with the reboot.
    failedUnits = ['later.service'];
    expect(await again()).toMatchObject({ outcome: 'unchanged' });
  });

  test('a reboot that a check follows does not wait for the boot', async () => {
    const order = await rebooted({ hasCheck: true });
    failedUnits = ['shop.service'];
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
  });

  test('a check accepts a newly failed unit, also for the next reboot without a check', async () => {
    const order = await rebooted({ hasCheck: true }, 0, ['shop.service']);
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
    systemd.state = undefined;
    await site.replaceRelay({ ...options(99), host });
    expect(await node.result(await node.give(reboot))).toMatchObject({ outcome: 'unchanged' });
  });

  test('a reboot fails if systemd does not list its failed units', async () => {
    const order = await rebooted();
    [failedUnits, systemd.state] = [undefined, undefined];
    expect(await node.result(order)).toMatchObject({
      outcome: 'failed',
      cause: expect.stringContaining('did not list') as string,
    });
  });

  test('a unit that has failed since an order that needed no reboot is not new at the next reboot', async () => {
    systemd = { state: undefined, questions: 0 };
    const relay = await site.relay({ ...options(99), host });
    expect(await node.result(await node.give(reboot))).toMatchObject({ outcome: 'unchanged' });
    await relay.close();
    await node.reboot(0);
    rmSync(join(site.directory, 'asked'));
    failedUnits = ['later.service'];
    const order = await rebooted();
    systemd.state = undefined;
    expect(await node.result(order)).toMatchObject({ outcome: 'changed' });
  });

  test('a boot that does not finish fails before the servers end the order, and names its jobs', async () => {
    expect(await node.result(await rebooted({}, 595_000))).toEqual({
      outcome: 'timed_out',
      cause:
        'the boot did not finish within 10m: systemd is starting; running jobs: chrony-wait.service; waiting jobs: futurestore-server.service, multi-user.target',
      runs: [],
    });
  });

  test('after a cancellation, the next order starts, but one that needs no reboot still waits for that boot', async () => {
    const order = await rebooted();
    await askedOften();
    await site.connect().resolve(orderResultKey(order), { json: { outcome: 'cancelled', runs: [] } });
    // The exit code by which the script reports that no reboot is required.
    await site.replaceRelay({ ...options(99), host });
    const again = await node.give({ ...reboot, message: 'again' });
    await expect.poll(asked).toContain('again');
    await askedOften();
    expect(await stateOf(orderResultKey(again))).toBe('pending');
    systemd.state = undefined;
    expect(await node.result(again)).toMatchObject({ outcome: 'unchanged' });
  });

  test('an order that needs no reboot does not wait for a boot that no order has caused', async () => {
    systemd = { state: 'starting', questions: 0 };
    await site.relay({ ...options(99), host });
    expect(await node.result(await node.give(reboot))).toMatchObject({ outcome: 'unchanged' });
  });

  test.each(['the relay', 'the order'])(
    'an order is lost in a shutdown that stops %s first',
    async (first) => {
      systemd = { state: undefined, questions: 0 };
      const relay = await site.relay({ ...node.options, host });
      const order = await node.give(classOf('waits'));
      await eventually('Puppet runs', () => node.runs.length > 0);
      systemd.state = 'stopping';
      if (first === 'the order') {
        node.runners.endAll();
        await askedOften();
      }
      await relay.close();
      await node.reboot(0);
      systemd.state = 'starting';
      await site.relay({ ...node.options, host });
      expect(await node.result(order)).toMatchObject({
        outcome: 'lost',
        cause: 'the machine rebooted while the order was running',
      });
    },
  );

  test.each([
    { script: 'kill $$', state: 'stopping', outcome: 'cancelled' },
    { script: 'exit 143', state: 'stopping', outcome: 'cancelled' },
    { script: 'true', state: 'stopping', outcome: 'changed' },
    { script: 'kill $$', state: undefined, outcome: 'failed' },
    { script: 'exit 3', state: 'stopping', outcome: 'failed' },
    { script: 'exec sleep 900', state: 'stopping', outcome: 'timed_out', timeoutMs: 50 },
  ])(
    'a runner that outlives its program `$script` while systemd is $state records $outcome',
    async ({ script, state, outcome, timeoutMs = 60_000 }) => {
      systemd = { state, questions: 0 };
      const commands = [{ title: '', program: '/bin/sh', arguments: ['-c', script], environment: {} }];
      writeFileSync(join(site.directory, 'task.json'), JSON.stringify({ commands, timeoutMs }));
      await executeOrder(site.directory, new AbortController().signal, host.shutdowns);
      expect(JSON.parse(readFileSync(join(site.directory, 'ended'), 'utf8'))).toMatchObject({ outcome });
      // A busy systemd would delay the result.
      if (!/kill|143/.test(script)) expect(systemd.questions).toBe(0);
    },
  );
});

describe('with if_required, a machine restarts', () => {
  /** True if it would, with these files, this `dnf` and this `rpm`. Or why it has failed. */
  const restarts = (files: readonly string[], dnf?: string, rpm = ''): boolean | string => {
    const root = join(site.directory, 'root');
    for (const directory of ['bin', 'run', 'boot']) mkdirSync(join(root, directory), { recursive: true });
    for (const file of files) writeFileSync(join(root, file), 'content');
    for (const [name, script] of Object.entries({ dnf: dnf ?? 'exit 127', rpm }))
      writeFileSync(join(root, 'bin', name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    const order = { noop: false, purpose: '' };
    const command = rebootCommand({ ...reboot, ifRequired: true }, order, '/bin/true', root);
    const env = { PATH: `${join(root, 'bin')}:/usr/bin:/bin` };
    const { status, stdout } = spawnSync(command.program, command.arguments, { env, encoding: 'utf8' });
    if (status === 1) return stdout;
    if (status !== 0) expect([status, stdout]).toEqual([99, 'no update requires a reboot\n']);
    return status === 0;
  };
  const needed = `echo 'Core libraries or services have been updated since boot-up:'
echo 'Reboot is required to fully utilize these updates.'
exit 1`;

  test.each([
    ['if the packages of Debian or Ubuntu say so', ['run/reboot-required'], undefined, true],
    ['if dnf says so', [], needed, true],
    ['not if dnf says no', [], "echo 'Reboot should not be necessary.'", false],
    ['if a kernel is newer than the boot, whatever dnf says', ['boot/vmlinuz-6.1'], 'exit 0', true],
    ['not if there is no reason', [], undefined, false],
  ])('%s', (_when, files, dnf, is) => {
    expect(restarts(files, dnf)).toBe(is);
  });

  test('by the times in the rpm database if needs-restarting is missing, and "cannot tell" is a failure', () => {
    const missing = "echo 'No such command: needs-restarting' >&2; exit 1";
    expect(restarts([], missing, 'echo 1000 glibc')).toBe(false);
    expect(restarts([], missing, 'echo 1000 dbus; echo "$(date +%s) glibc"')).toBe(true);
    expect(restarts([], missing, 'exit 1')).toMatch(/^cannot determine whether a reboot is required/);
  });

  test.each([
    ['initramfs-6.1.img', 'initramfs-6.2.img'],
    ['initrd.img-6.1', 'initrd.img-6.2'],
  ])('not into a new kernel without an initramfs like %s', (old, fresh) => {
    expect(restarts([`boot/${old}`, 'boot/vmlinuz-6.2'])).toMatch(/the new kernel 6.2 has no initramfs/);
    expect(restarts([`boot/${fresh}`])).toBe(true);
  });

  test('and otherwise it is unchanged', async () => {
    const command = {
      title: '',
      program: '/bin/sh',
      arguments: ['-c', 'echo why not; exit 99'],
      environment: {},
    };
    const task = { commands: [{ ...command, reboots: true }], timeoutMs: 60_000 };
    writeFileSync(join(site.directory, 'task.json'), JSON.stringify(task));
    await executeOrder(site.directory, new AbortController().signal);
    expect(JSON.parse(readFileSync(join(site.directory, 'ended'), 'utf8'))).toEqual({
      outcome: 'unchanged',
      cause: 'why not',
      runs: [],
    });
  });
});
