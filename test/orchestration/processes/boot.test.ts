/** A script stands in for `systemctl`, and a directory for the machine's `/run`. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { describeBoot, systemBoot, type Boot } from '../../../src/orchestration/processes/index.ts';

const withBus = ['run/systemd/system', 'run/dbus/system_bus_socket'];

const bootWith = (script: string | undefined, paths = withBus): Boot => {
  const root = mkdtempSync(join(tmpdir(), 'futurestore-boot-'));
  for (const path of paths) mkdirSync(join(root, path), { recursive: true });
  if (script !== undefined) writeFileSync(join(root, 'systemctl'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  vi.stubEnv('PATH', root);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(root, { recursive: true });
  });
  return systemBoot(root);
};

test.each([
  ['echo running', withBus, undefined],
  ['echo degraded; exit 1', withBus, undefined],
  ['echo starting; exit 1', withBus, 'starting'],
  ['echo maintenance; exit 1', withBus, 'maintenance'],
  ['echo stopping; exit 1', withBus, 'stopping'],
  ['exit 1', withBus, 'not responding'],
  ['exit 1', ['run/systemd/system'], undefined],
  ['echo starting', [], undefined],
  [undefined, withBus, undefined],
])('if systemctl does %j on a machine with %j, the unfinished state is %j', async (script, paths, state) => {
  expect(await bootWith(script, paths).unfinishedState()).toBe(state);
});

test('the failed units are listed by name', async () => {
  const table = `UNIT         LOAD      ACTIVE SUB    DESCRIPTION
shop.service loaded    failed failed The shop
srv.mount    not-found failed failed /srv

LOAD   = Reflects whether the unit definition was properly loaded.
2 loaded units listed.`;
  expect(await bootWith(`echo '${table}'`).failedUnits()).toEqual(['shop.service', 'srv.mount']);
});

test.each([
  ['echo 0 loaded units listed.', withBus, []],
  ['exit 1', withBus, undefined],
  ['exit 1', ['run/systemd/system'], []],
  ['exit 1', [], []],
])('if systemctl does %j on a machine with %j, the failed units are %j', async (script, paths, units) => {
  expect(await bootWith(script, paths).failedUnits()).toEqual(units);
});

test('a systemctl that cannot be started counts as no answer', async () => {
  const boot = bootWith(undefined);
  // Node.js throws this error, ENOTDIR, as it does for a lack of memory.
  vi.stubEnv('PATH', import.meta.filename);
  expect(await boot.unfinishedState()).toBe('not responding');
});

test('the jobs that hold up a boot are named first, and a long list is cut', async () => {
  const waiting = [1, 2, 3, 4, 5].map((n) => `10${n} app@${n}.service start waiting`);
  const table = [
    '  1 multi-user.target   start waiting',
    ...waiting,
    ' 87 chrony-wait.service start running',
  ];
  expect(describeBoot('starting', await bootWith(`echo '${table.join('\n')}'`).jobs())).toBe(
    'systemd is starting; running jobs: chrony-wait.service; waiting jobs: app@1.service, app@2.service, app@3.service, app@4.service, app@5.service and 1 more',
  );
});
