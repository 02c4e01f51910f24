/** What an administrator changes after the first run: the module's classes and the package's scripts, on a machine that is its own cluster. */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { builtVersion, manifestWithVersion, packageParts } from '../../scripts/packaging/contents.ts';
import { debOf } from '../../scripts/packaging/deb.ts';
import { Machines, missingForMachines, type Machine } from '../support/machines.ts';
import { nodeScript } from '../support/release.ts';

const missing =
  ['puppet', 'apt-get'].find((program) => spawnSync('which', [program]).status !== 0) ?? missingForMachines();
if (missing !== undefined)
  console.warn(`SKIPPED: the module's classes are not applied, because this machine lacks ${missing}`);

const name = 'fs1.site';
const architecture = process.arch === 'arm64' ? 'arm64' : 'amd64';
const environment = '/etc/puppet/code/environments/production';
const module = `${environment}/modules/futurestore`;
const archive = `${module}/files/futurestore_${builtVersion(resolve('.'))}_${architecture}.deb`;

test("the module has the program's series", () => {
  const versionIn = (file: string): unknown =>
    (JSON.parse(readFileSync(file, 'utf8')) as { version: unknown }).version;
  expect(versionIn('puppet/metadata.json')).toBe(versionIn('package.json'));
});

describe.skipIf(missing !== undefined)('a server that Puppet has set up', () => {
  let machines: Machines;
  let machine: Machine;

  /** `code`: 0 if there is nothing to do, 2 after changes, 4 and 6 after failures, 1 without a catalog. Returns what Puppet prints. */
  const apply = async (code: number, data: Readonly<Record<string, unknown>> = {}): Promise<string> => {
    machine.write(
      `${environment}/data/common.yaml`,
      JSON.stringify({ 'futurestore::servers': [name], ...data }),
    );
    const { output, ...ran } = await machine.run(
      `puppet apply --certname ${name} --ca_server 127.0.0.1 --color=false --detailed-exitcodes -e 'include futurestore'`,
    );
    expect(ran.code, output).toBe(code);
    return output;
  };
  const processOf = (service: string): Promise<string> =>
    machine.ask(`systemctl show --property MainPID futurestore-${service}`);

  beforeAll(async () => {
    machines = await Machines.start([name]);
    machine = await machines.add(name);
    cpSync(resolve('puppet'), machine.path(module), { recursive: true });
    machine.write(`${environment}/hiera.yaml`, 'version: 5\n');
    machine.write(archive, await debOf(packageParts(resolve('.'), nodeScript), architecture, 0));
    // There is no Puppet server, so the machine makes its own certificate and revocation list.
    machine.write(
      '/root/ca.conf',
      '[ca]\ndefault_ca = own\n[own]\ndatabase = /dev/null\ndefault_md = sha256\n',
    );
    await machine.ask(`rm -rf /var/lib/puppet/ssl && mkdir -p /var/lib/puppet/ssl/{certs,private_keys} && cd /var/lib/puppet/ssl &&
      openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=ca -keyout ca.key -out certs/ca.pem &&
      openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=${name} -CA certs/ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE \
        -addext subjectAltName=DNS:${name} -keyout private_keys/${name}.pem -out certs/${name}.pem &&
      openssl ca -config /root/ca.conf -gencrl -crldays 30 -cert certs/ca.pem -keyfile ca.key -out crl.pem`);
    await apply(2);
  });
  afterAll(() => machines?.close());

  const doctor = (): ReturnType<Machine['run']> => machine.run('futurestore doctor --timeout 3m');

  test('doctor passes', async () => {
    // The relay has started before the server, and may still be waiting to reconnect.
    await machine.ask(
      `FUTURESTORE_SOCKET=/run/futurestore-relay/relay.sock futurestore await --timeout 3m nodes/${name}/relay`,
    );
    const { code, output } = await doctor();
    expect(code, output).toBe(0);
  });

  test('systemd restarts a frozen relay, and leaves a working one alone', async () => {
    const property = (key: string): Promise<string> =>
      machine.ask(`systemctl show --value --property ${key} futurestore-relay`);
    const lastSignOfLife = (): Promise<string> => property('WatchdogTimestampMonotonic');
    await expect.poll(() => property('WatchdogUSec')).toBe('45s');
    const [frozen, first] = [await property('MainPID'), await lastSignOfLife()];
    await expect.poll(lastSignOfLife).not.toBe(first);
    expect(await property('MainPID')).toBe(frozen);
    await machine.ask(`kill -STOP ${frozen}`);
    await machine.ask(`timeout 120 tail --pid ${frozen} -f /dev/null`);
    await expect.poll(() => property('SubState')).toBe('running');
    expect(await property('MainPID')).not.toBe(frozen);
  });

  test('a setting is added to those of its section', async () => {
    const settings = { agents: { advertise: ['wss://agents.site:443'] } };
    await apply(2, { 'futurestore::server::settings': settings });
    expect(await machine.ask('futurestore check-config /etc/futurestore/server.yaml')).toContain(
      'wss://agents.site:443',
    );
  });

  test('a wrong setting fails the run, and the server and the relay continue as they are', async () => {
    await apply(2);
    const before = [await processOf('server'), await processOf('relay')];
    const output = await apply(4, {
      'futurestore::server::settings': { election_timout: '2s' },
      'futurestore::relay::orders': { take: ['agents'] },
    });
    expect(output).toContain('election_timout');
    expect(output).toContain('orders.take');
    expect([await processOf('server'), await processOf('relay')]).toEqual(before);
  });

  test('a relay with orders leaves its sandbox, unless the site wants them there', async () => {
    const isSandboxed = async (): Promise<boolean> => {
      const pid = (await processOf('relay')).replace('MainPID=', '');
      return (await machine.ask(`cat /proc/${pid}/status`)).includes('NoNewPrivs:\t1');
    };
    await apply(2, { 'futurestore::relay::orders': { take: ['command'] } });
    expect(await isSandboxed()).toBe(false);
    await apply(2, { 'futurestore::relay::orders': { take: ['command'], in_sandbox: true } });
    expect(await isSandboxed()).toBe(true);
    await apply(2);
  });

  test('certnames may be written with capitals, as names of hosts often are', async () => {
    await apply(0, { 'futurestore::servers': ['FS1.site'], 'futurestore::administrators': ['FS1.site'] });
  });

  test("while the CA is down, the agent's old revocation list does not replace a newer one", async () => {
    const list = '/etc/futurestore/puppet-crl.pem';
    const newer = await machine.ask(`cd /var/lib/puppet/ssl &&
      openssl ca -config /root/ca.conf -gencrl -crldays 60 -cert certs/ca.pem -keyfile ca.key 2>/dev/null | tee ${list}`);
    expect(await apply(0)).toContain('cannot fetch the revocation list from the CA');
    expect(await machine.ask(`cat ${list}`)).toBe(newer);
  });

  test.each([
    ['a new name of the cluster', { 'futurestore::cluster': 'other' }, 'futurestore::cluster has changed'],
    ['a server that is named twice', { 'futurestore::servers': [name, 'FS1.site'] }, 'fs1.site twice'],
  ])('%s is refused before it stops the server', async (_, data, problem) => {
    await machine.ask(
      `FUTURESTORE_SOCKET=/run/futurestore-relay/relay.sock timeout 60 sh -c 'until futurestore list nodes/${name}/relay; do sleep 0.2; done'`,
    );
    expect(await apply(1, data)).toContain(problem);
  });

  test('the name of the cluster does not count where the settings have its id', async () => {
    const id = createHash('sha256').update('futurestore futurestore').digest('hex').slice(0, 32);
    await apply(0, { 'futurestore::cluster': 'other', 'futurestore::server::settings': { cluster: { id } } });
  });

  test('Hiera turns reruns and the PuppetDB service on and off', async () => {
    const reruns = (mode: string): Record<string, unknown> => ({
      'futurestore::reruns': { mode, secret: 'top-secret'.repeat(4), puppetdb_url: 'https://127.0.0.1:8081' },
    });
    const awaited = (key: string): Promise<string> =>
      machine.ask(
        `FUTURESTORE_SOCKET=/run/futurestore-relay/relay.sock futurestore await --timeout 3m ${key}`,
      );
    expect(await apply(2, reruns('on'))).not.toContain('top-secret');
    expect(await awaited('reruns/settings')).toContain('"on"');
    // The service writes this once it has read its files and connected.
    await awaited('reruns/puppetdb');
    await apply(0, reruns('on'));
    expect((await doctor()).output).toMatch(/^ok +puppetdb +futurestore-puppetdb is running here/m);
    await machine.ask('systemctl stop futurestore-puppetdb');
    expect((await doctor()).output).toMatch(
      /^failed +puppetdb +futurestore-puppetdb is set up here, but is inactive/m,
    );
    await apply(2, reruns('off'));
    expect(await awaited('reruns/settings')).toContain('"off"');
    expect(await processOf('puppetdb')).toBe('MainPID=0');
    expect(await machine.ask('ls /etc/futurestore')).not.toContain('reruns');
  });

  test('on a system without a package the class says so once, and does nothing', async () => {
    const os = { name: 'windows', family: 'windows', architecture: 'x64', release: { major: '2022' } };
    machine.write('/root/facts/other.json', JSON.stringify({ os, futurestore: {} }));
    const { code, output } = await machine.run(
      "puppet apply --pluginfactdest /root/facts --color=false --detailed-exitcodes -e 'include futurestore'",
    );
    expect(code, output).toBe(0);
    expect(output.match(/does not support windows 2022 x64/g)).toHaveLength(1);
  });

  test("the proxy's password is neither printed nor readable by others", async () => {
    const output = await apply(2, { 'futurestore::relay::proxy': 'http://fs1:top-secret@127.0.0.1:3128' });
    expect(output).not.toContain('top-secret');
    expect(await machine.ask('cd /etc/futurestore && stat -c %a relay.yaml && grep ^proxy relay.yaml')).toBe(
      '600\nproxy: http://fs1:top-secret@127.0.0.1:3128',
    );
  });

  test('without package files, as with r10k, a newer module brings its package from a repository', async () => {
    const version = '9.0.0-rc.1';
    machine.write(
      '/srv/packages/new.deb',
      await debOf(packageParts(resolve('.'), nodeScript, version), architecture, 0),
    );
    machine.write('/etc/apt/sources.list', 'deb [trusted=yes] file:/srv/packages ./\n');
    await machine.ask(`rm -f /etc/apt/sources.list.d/* && mv ${archive} /root/old.deb && cd /srv/packages &&
      { dpkg-deb --field new.deb; echo "Filename: ./new.deb\nSize: $(stat -c %s new.deb)\nSHA256: $(sha256sum <new.deb | cut -c -64)"; } >Packages`);
    machine.write(`${module}/metadata.json`, manifestWithVersion('puppet/metadata.json', version));
    await apply(2);
    expect(await machine.ask("dpkg-query -W -f '${Version}' futurestore")).toBe('9.0.0~rc.1');
    await apply(0);
    await machine.ask(`mv /root/old.deb ${archive}`);
  });

  test('it can be taken out although its data has a disk of its own', async () => {
    const data = '/var/lib/futurestore-server';
    await machine.ask(`mount -t tmpfs tmpfs ${data} && mkdir ${data}/data && touch ${data}/data/secret`);
    await apply(2, { 'futurestore::ensure': 'absent' });
    expect(await machine.ask(`ls -A ${data}`)).toBe('');
    expect(await machine.ask('getent passwd futurestore || true')).toBe('');
    await apply(0, { 'futurestore::ensure': 'absent' });
  });

  test('the package can be installed where its group is there already', async () => {
    await machine.ask(`userdel futurestore; groupadd --force futurestore && dpkg --install ${archive}`);
    expect(await machine.ask('id --group --name futurestore')).toBe('futurestore');
  });
});
