import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import process from 'node:process';
import * as v from 'valibot';
import { afterAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { exitCodes } from '../../src/cli/command/exit-codes.ts';
import { serverSettings } from '../../src/cli/configuration/settings.ts';
import { serverMemoryVariables } from '../../src/cli/daemons/server-memory.ts';
import { gatewayLimits } from '../../src/store/gateway/index.ts';
import { runCommand } from './support/command.ts';

const version = spawnSync('systemd-analyze', ['--version'], { encoding: 'utf8' }).stdout?.split('\n', 1)[0];

if (version === undefined)
  console.warn('SKIPPED: there is no systemd-analyze on this machine (Debian: systemd)');

const directory = mkdtempSync(join(tmpdir(), 'futurestore-units-'));
afterAll(() => rmSync(directory, { recursive: true }));

const unitOf = (name: string): string => readFileSync(`systemd/futurestore-${name}.service`, 'utf8');

/** All values of a setting. */
const given = (unit: string, setting: string): string[] =>
  [...unit.matchAll(new RegExp(`^${setting}=(.*)$`, 'gm'))].flatMap(([, value = '']) => value.split(' '));

describe.each(['server', 'relay', 'puppetdb'])('the unit of `futurestore %s`', (name) => {
  test.skipIf(version === undefined)('is valid for systemd, and has few rights', () => {
    const file = join(directory, `futurestore-${name}.service`);
    const command = '/usr/local/bin/futurestore';
    expect(unitOf(name)).toContain(`ExecStart=${command} ${name} `);
    // systemd-analyze would complain that the command is not installed.
    writeFileSync(file, unitOf(name).replace(command, process.execPath));
    const verified = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' });
    expect(verified).toMatchObject({ status: 0, stdout: '', stderr: '' });
    // 2.5 of 10, where 10 is a process without a sandbox.
    const judged = spawnSync('systemd-analyze', ['security', '--offline=true', '--threshold=25', file]);
    expect(judged.status).toBe(0);
  });
});

describe('the unit of a relay that takes orders', () => {
  const unit = unitOf('relay-with-orders');

  test.skipIf(version === undefined)('is valid for systemd', () => {
    const file = join(directory, 'futurestore-relay-with-orders.service');
    writeFileSync(file, unit.replace('/usr/local/bin/futurestore', process.execPath));
    const verified = spawnSync('systemd-analyze', ['verify', file], { encoding: 'utf8' });
    expect(verified).toMatchObject({ status: 0, stdout: '', stderr: '' });
  });

  test('lets an order continue while the relay is restarted, and has the same places as the other one', () => {
    expect(given(unit, 'KillMode')).toEqual(['process']);
    for (const setting of ['Type', 'NotifyAccess', 'Restart', 'RuntimeDirectory', 'StateDirectory'])
      expect(given(unit, setting), setting).toEqual(given(unitOf('relay'), setting));
  });

  test("keeps the socket's directory for containers, as the other one does", () => {
    for (const text of [unit, unitOf('relay')])
      expect(given(text, 'RuntimeDirectoryPreserve')).toEqual(['yes']);
  });

  test('may do what Puppet needs', () => {
    expect(unit).not.toMatch(
      /^(User|Group|UMask|Protect\w+|Private\w+|Limit\w+|NoNewPrivileges|SystemCallFilter)=/m,
    );
  });
});

test('the unit for PuppetDB passes options that exist, and is not started again if one is wrong', async () => {
  const unit = unitOf('puppetdb');
  const command = /^ExecStart=\S+ ((?:.*\\\n)*.*)$/m.exec(unit)?.[1] ?? '';
  const [name = '', ...options] = command.split(/[\s\\]+/);
  const { code, stdout } = await runCommand([name, '--help']);
  expect(code).toBe(0);
  for (const option of options.filter((one) => one.startsWith('--')))
    expect(stdout).toContain(`  ${option} `);
  expect(given(unit, 'RestartPreventExitStatus').map(Number)).toEqual([exitCodes.usage]);
});

describe('the unit of the server', () => {
  const unit = unitOf('server');

  test('keeps the data where its sandbox lets the server write', () => {
    const [state = ''] = given(unit, 'StateDirectory');
    expect(given(unit, 'ExecStart').join(' ')).toContain(` --data-in /var/lib/${state}`);
  });

  test('waits until agents can connect', () => {
    expect(given(unit, 'Type')).toEqual(['notify']);
    expect(given(unit, 'NotifyAccess')).toEqual(['all']);
  });

  test('restarts the server, unless it was stopped or removed, or a restart cannot help', () => {
    expect(given(unit, 'Restart')).toEqual(['on-failure']);
    expect(given(unit, 'RestartPreventExitStatus').map(Number)).toEqual([
      exitCodes.usage,
      exitCodes.unusableData,
    ]);
    expect(readFileSync('docs/reference/errors.md', 'utf8')).toMatch(
      /^\| 9 \| .* A supervisor should not restart the server\. \|$/m,
    );
  });

  test('sets the variables that save memory, enough time for a clean stop, and enough open files', () => {
    const variables = Object.entries(serverMemoryVariables).map(([name, value]) => `${name}=${value}`);
    expect(given(unit, 'Environment')).toEqual(variables);
    expect(given(unit, 'ExecReload')).toEqual(['/bin/kill', '-HUP', '$MAINPID']);
    expect(v.getDefault(serverSettings.entries.stop_grace)).toBe('5s');
    expect(Number(given(unit, 'TimeoutStopSec')[0])).toBeGreaterThan(5 * 2);
    expect(Number(given(unit, 'LimitNOFILE')[0])).toBeGreaterThan(2 * gatewayLimits.connectionsMax);
  });
});

test('the Compose example, like the unit, does not restart a server that exits with 0 because it was removed', () => {
  const { services } = parse(readFileSync('examples/compose/compose.yaml', 'utf8'), { merge: true }) as {
    readonly services: Readonly<Record<string, { readonly restart?: string }>>;
  };
  for (const id of [1, 2, 3]) expect(services[`server-${id}`]?.restart).toBe('on-failure');
});
