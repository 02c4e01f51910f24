/** The servers that the Puppet module sets up restart one after the other: three machines with systemd and our package. */
import { spawnSync } from 'node:child_process';
import { cpSync } from 'node:fs';
import { resolve } from 'node:path';
import process from 'node:process';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { packageParts } from '../../scripts/packaging/contents.ts';
import { debOf } from '../../scripts/packaging/deb.ts';
import { Machines, missingForMachines, type Machine } from '../support/machines.ts';
import { nodeScript, writeSignedReleases } from '../support/release.ts';

const missing =
  ['puppet', 'apt-get', 'gpg'].find((program) => spawnSync('which', [program]).status !== 0) ??
  missingForMachines();
if (missing !== undefined)
  console.warn(`SKIPPED: no servers take turns, because this machine lacks ${missing}`);

const names = ['fs1.site', 'fs2.site', 'fs3.site'];
const architecture = process.arch === 'arm64' ? 'arm64' : 'amd64';
const environment = '/etc/puppet/code/environments/production';
const module = `${environment}/modules/futurestore`;
const ssl = '/var/lib/puppet/ssl';
const futurestore = 'FUTURESTORE_SOCKET=/run/futurestore-relay/relay.sock futurestore';
/** Only for what hangs: three machines at once take long on a busy one. */
const patienceMs = 900_000;

describe.skipIf(missing !== undefined)('servers that Puppet has set up', { timeout: patienceMs }, () => {
  let machines: Machines;
  let all: Machine[];
  /** Puppet runs on the first two. The third one holds them up. */
  let first: Machine, second: Machine, third: Machine;
  let repository: string | undefined;

  const apply = async (machine: Machine, viewers: readonly string[]): Promise<string> => {
    const data = {
      'futurestore::servers': names,
      'futurestore::administrators': names,
      'futurestore::viewers': viewers,
      'futurestore::repository': repository,
    };
    machine.write(`${environment}/data/common.yaml`, JSON.stringify(data));
    const { code, output } = await machine.run(
      `puppet apply --certname ${names[all.indexOf(machine)]} --ca_server 127.0.0.1 --color=false --detailed-exitcodes -e 'include futurestore'`,
    );
    expect(code, output).toBe(2);
    return output;
  };

  const publishPackage = async (version: string): Promise<void> => {
    const archive = await debOf(packageParts(resolve('.'), nodeScript, version), architecture, 0);
    for (const machine of all)
      machine.write(`${module}/files/futurestore_${version}_${architecture}.deb`, archive);
  };

  /** When the server last stopped and when it was back, by the clock that all machines share. */
  const downtime = async (machine: Machine): Promise<readonly [number, number]> => {
    const time = async (event: string): Promise<number> =>
      Number(
        await machine.ask(`systemctl show --value -p Active${event}TimestampMonotonic futurestore-server`),
      );
    return [await time('Exit'), await time('Enter')];
  };

  /** Neither run gets the turn until both wait for it. */
  const expectRollingRestart = async (viewers: readonly string[]): Promise<void> => {
    const turn = `${futurestore} turn futurestore-server --`;
    const downtimes = () => Promise.all([first, second].map(downtime));
    const before = await downtimes();
    expect(await third.run(`${turn} false`)).toMatchObject({ code: 1 });
    const runs = Promise.all([first, second].map((machine) => apply(machine, viewers)));
    const bothWait = `until [ $(${futurestore} turns | grep -c '^futurestore-server .* waits ') = 2 ]; do sleep 2; done`;
    await Promise.race([third.run(bothWait), runs]);
    expect(await downtimes()).toEqual(before);
    await third.ask(`${turn} true`);
    for (const output of await runs) expect(output).toMatch(/is ready\]: Triggered.*released the turn/s);
    const times = (await downtimes()).toSorted(([one], [other]) => one - other).flat();
    expect(times).toEqual(times.toSorted((one, other) => one - other));
    expect(times[0]).toBeGreaterThan(Math.max(...before.flat()));
  };

  beforeAll(async () => {
    machines = await Machines.start(names);
    all = await Promise.all(names.map((name) => machines.add(name)));
    [first, second, third] = all as [Machine, Machine, Machine];
    // There is no Puppet server, so the first machine makes all certificates and the revocation list.
    first.write(
      '/root/ca.conf',
      '[ca]\ndefault_ca = own\n[own]\ndatabase = /dev/null\ndefault_md = sha256\n',
    );
    await first.ask(`mkdir -p ssl/{certs,private_keys} && cd ssl && key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes' &&
      openssl req -x509 $key -subj /CN=ca -keyout ca.key -out certs/ca.pem &&
      for name in ${names.join(' ')}; do
        openssl req -x509 $key -subj /CN=$name -CA certs/ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE \
          -addext subjectAltName=DNS:$name -keyout private_keys/$name.pem -out certs/$name.pem
      done &&
      openssl ca -config /root/ca.conf -gencrl -crldays 30 -cert certs/ca.pem -keyfile ca.key -out crl.pem`);
    for (const machine of all) {
      await machine.ask(`rm -rf ${ssl}`);
      cpSync(first.path('/root/ssl'), machine.path(ssl), { recursive: true });
      cpSync(resolve('puppet'), machine.path(module), { recursive: true });
      machine.write(`${environment}/hiera.yaml`, 'version: 5\n');
    }
    await publishPackage('0.5.0');
  }, patienceMs);
  afterAll(() => machines?.close());

  test('start without a turn in their first run', async () => {
    for (const output of await Promise.all(all.map((machine) => apply(machine, []))))
      expect(output).not.toContain('acquired the turn');
  });

  test('restart one after the other after a change in Hiera', () => expectRollingRestart(['alice']));

  test('install a new package one after the other', async () => {
    await publishPackage('0.5.1');
    await expectRollingRestart(['alice']);
  });

  test('upgrade from a signed repository one after the other, with their relays', async () => {
    const version = '0.6.10+g0123abcd';
    await writeSignedReleases(first.path('/srv/release'), version);
    cpSync(first.path('/srv/release'), second.path('/srv/release'), { recursive: true });
    for (const machine of [first, second])
      await machine.ask(`tar -xzf /srv/release/futurestore-puppetfile-${version}.tar.gz -C ${module}`);
    repository = 'file:///srv/release';
    await expectRollingRestart(['alice']);
    const running = async (command: string): Promise<number> =>
      (await first.ask(`${futurestore} ${command} --json`)).split(`"${version}"`).length - 1;
    await expect.poll(() => Promise.all(['status', 'nodes'].map(running))).toEqual([2, 2]);
  });

  test('restart without a turn if there is no majority', async () => {
    await Promise.all([second, third].map((machine) => machine.ask('systemctl stop futurestore-server')));
    const [, started] = await downtime(first);
    expect(await apply(first, ['bob'])).not.toContain('acquired the turn');
    expect((await downtime(first))[1]).toBeGreaterThan(started);
  });
});
