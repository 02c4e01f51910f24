/** The units under real systemd and journald, with a program that logs faster than journald's default limit allows. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Machines, missingForMachines, type Machine } from '../support/machines.ts';

const missing = missingForMachines();
if (missing !== undefined) console.warn(`SKIPPED: the test of journald needs ${missing}`);

describe.skipIf(missing !== undefined)('after a flood of log lines', () => {
  let machines: Machines;
  let machine: Machine;

  beforeAll(async () => {
    machines = await Machines.start(['host']);
    machine = await machines.add('host');
    // A hundredth of the default, so that a small flood suffices.
    machine.write('/etc/systemd/journald.conf.d/test.conf', '[Journal]\nRateLimitBurst=100\n');
    await machine.ask('systemctl restart systemd-journald');
  });
  afterAll(() => machines.close());

  /** Whether the journal has the last line of a service with these settings. */
  const keepsLastLine = async (name: string, settings: readonly string[]): Promise<boolean> => {
    const flood = 'seq 3000; echo last; touch /run/logged-%n; exec sleep 600';
    const unit = ['[Service]', `ExecStart=/bin/sh -c '${flood}'`, ...settings].join('\n');
    machine.write(`/etc/systemd/system/${name}.service`, unit);
    await machine.ask(`systemctl daemon-reload && systemctl start ${name}`);
    await machine.ask(`until [ -e /run/logged-${name}.service ]; do sleep 0.1; done; journalctl --sync`);
    return (await machine.ask(`journalctl --output cat --unit ${name}`)).split('\n').includes('last');
  };

  test('journald drops the lines of an ordinary service', async () => {
    expect(await keepsLastLine('ordinary', [])).toBe(false);
  });

  test.each(['server', 'console', 'relay', 'relay-with-orders'])('it keeps those of the %s', async (name) => {
    const settings = readFileSync(`systemd/futurestore-${name}.service`, 'utf8').match(/^Log.*/gm) ?? [];
    expect(await keepsLastLine(name, settings)).toBe(true);
  });
});
