/**
 * A site with a Puppet server adopts Futurestore as docs/getting-started/puppet-server.md says it: real machines with systemd, Debian's packages of Puppet,
 * and our own package. All begins with one line in site.pp and one in Hiera.
 */
import { appendFileSync, cpSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { builtVersion, packageParts } from '../../scripts/packaging/contents.ts';
import { debOf } from '../../scripts/packaging/deb.ts';
import { withoutSymbols } from '../../scripts/packaging/node-binary.ts';
import { makeKey } from '../../src/cli/cluster/snapshot-keys.ts';
import { hasPrometheus } from '../support/monitoring-files.ts';
import { Machines, missingForMachines, type Machine } from '../support/machines.ts';
import {
  missingForPuppetServer,
  sitePuppetServer,
  type SitePuppetServer,
} from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer() ?? missingForMachines();
if (missing !== undefined)
  console.warn(`SKIPPED: no site with a Puppet server, because this machine lacks ${missing}`);

const servers = ['puppet', 'fs1.site', 'fs2.site'];
const names = [...servers, 'app1.site', 'sql1.site'];
/** Only for what hangs: five agents at once take long on a busy machine. */
const patienceMs = 900_000;
const architecture = process.arch === 'arm64' ? 'arm64' : 'amd64';
const version = builtVersion(resolve('.'));
const archive = `futurestore_${version}_${architecture}.deb`;

const backupKey = await makeKey(0);

const manifest = `
include futurestore

node 'app1.site' {
  file { '/etc/app.port': content => Deferred('futurestore::await', ['nodes/sql1.site/out/port', { 'timeout' => '10m' }]) }
  -> futurestore_value { 'nodes/app1.site/out/url': value => 'http://app1.site' }
}
node 'sql1.site' {
  futurestore_value { 'nodes/sql1.site/out/port': value => '5432' }
  file { '/etc/app.url': content => Deferred('futurestore::await', ['nodes/app1.site/out/url', { 'timeout' => '10m' }]) }
}
node default {}
`;

describe.skipIf(missing !== undefined)('a site with a Puppet server', { timeout: patienceMs }, () => {
  let machines: Machines;
  let site: SitePuppetServer;
  let environment: string;
  const all = new Map<string, Machine>();
  const on = (name: string): Machine => {
    const machine = all.get(name);
    if (machine === undefined) throw new Error(`there is no machine ${name}`);
    return machine;
  };
  /** 0: nothing to do, 2: changes, 4 and 6: failures. */
  const runPuppet = async (
    name: string,
  ): Promise<{ readonly code: number | null; readonly output: string }> => {
    const { code, output } = await on(name).run('puppet agent --test --color=false');
    return { code, output: output.replaceAll(/^.*\/proc\/1\/environ\n/gm, '') };
  };
  const relayStatus = async (name: string): Promise<unknown> =>
    JSON.parse(
      await on(name).ask('curl -s --unix-socket /run/futurestore-relay/relay.sock http://relay/v1/status'),
    );

  beforeAll(async () => {
    [site, machines] = await Promise.all([sitePuppetServer(), Machines.start(names)]);
    environment = site.environment('site');
    // As `puppet module install` leaves it, with a package in `files`.
    const module = join(environment, 'modules', 'futurestore');
    rmSync(module);
    cpSync(resolve('puppet'), module, { recursive: true });
    mkdirSync(join(module, 'files'), { recursive: true });
    const node = {
      program: withoutSymbols(readFileSync(process.execPath)),
      license: '',
      version: process.versions.node,
    };
    writeFileSync(
      join(module, 'files', archive),
      await debOf(packageParts(resolve('.'), node), architecture, 0),
    );

    writeFileSync(join(environment, 'manifests', 'site.pp'), manifest);
    writeFileSync(
      join(environment, 'hiera.yaml'),
      'version: 5\nhierarchy: [{ name: all, paths: ["%{trusted.certname}.yaml", common.yaml] }]\n',
    );
    writeFileSync(
      join(environment, 'data', 'common.yaml'),
      `futurestore::servers: [${servers.join(', ')}]\n`,
    );

    for (const name of names) {
      const machine = await machines.add(name);
      all.set(name, machine);
      // What this machine's own Puppet has done is not theirs.
      await machine.ask('rm -rf /var/lib/puppet/ssl /var/cache/puppet /etc/puppet/puppet.conf');
      machine.write(
        '/etc/puppet/puppet.conf',
        `[main]\nserver = puppet\ncertname = ${name}\nkeylength = 2048\n[agent]\nenvironment = site\n`,
      );
    }
    on('sql1.site').write('/etc/puppet/csr_attributes.yaml', 'extension_requests: { pp_role: db }\n');
    // An agent on the Puppet server has the certificate of the server.
    cpSync(site.path('ssl'), on('puppet').path('/var/lib/puppet/ssl'), { recursive: true });
    await machines.forward('puppet', 8140, site.port);
  }, patienceMs);
  afterAll(async () => {
    await machines?.close();
  });

  // On arm64, all other tests need the package for arm64.
  test.runIf(architecture === 'amd64')(
    'a node for which the module has no package says where it belongs',
    async () => {
      const files = join(environment, 'modules', 'futurestore', 'files');
      const other = archive.replace('amd64', 'arm64');
      renameSync(join(files, archive), join(files, other));
      const asked = join(environment, 'manifests', 'other.pp');
      // This is what Facter says on Debian's arm64.
      writeFileSync(asked, "notify { String(futurestore::package_file('Debian', 'aarch64')): }\n");
      const { output } = await on('puppet').run('puppet agent --test --color=false --noop');
      renameSync(join(files, other), join(files, archive));
      rmSync(asked);
      expect(output).toMatch(/has no package for Debian amd64.*copy the packages/);
      expect(output).toContain(other);
    },
  );

  test('the nodes that Hiera names become a cluster, and the Puppet server is its administrator', async () => {
    const runs = await Promise.all(servers.map(runPuppet));
    for (const { code, output } of runs) expect(code, output).toBe(2);
    const status = await on('puppet').ask('futurestore status');
    for (const name of servers) expect(status).toMatch(new RegExp(`^${name} +(leader|follower) `, 'm'));
    // The process of the Puppet server can use the relay there.
    expect(await on('puppet').ask('stat -c %G /run/futurestore-relay/relay.sock')).toBe('puppet');
  });

  test('two new nodes wait for each other in their first run', async () => {
    const [web, db] = await Promise.all(['app1.site', 'sql1.site'].map(runPuppet));
    expect(web?.code, web?.output).toBe(2);
    expect(db?.code, db?.output).toBe(2);
    expect(await on('app1.site').ask('cat /etc/app.port')).toBe('5432');
    expect(await on('sql1.site').ask('cat /etc/app.url')).toBe('http://app1.site');
    expect(`${web?.output}${db?.output}`).not.toMatch(/Warning|Error/);
    const nodeRecord = JSON.parse(await on('puppet').ask('futurestore get nodes/sql1.site/relay')) as object;
    expect(nodeRecord).toMatchObject({ variables: { role: 'db' } });
  });

  test('another run changes nothing, and the archive of the package is gone', async () => {
    const runs = await Promise.all(['fs1.site', 'app1.site'].map(runPuppet));
    for (const { code, output } of runs) expect(code, output).toBe(0);
    expect(await on('app1.site').ask('ls /var/cache')).not.toContain('futurestore');
  });

  test('a list of servers that would give one another number is refused, and the server continues', async () => {
    const settings = join(environment, 'data', 'fs1.site.yaml');
    writeFileSync(settings, `futurestore::servers: [${servers.slice(1).join(', ')}]\n`);
    const { output } = await runPuppet('fs1.site');
    rmSync(settings);
    expect(output).toContain('fs1.site is Futurestore server 2, but is at position 1');
    expect(await on('fs1.site').ask('systemctl is-active futurestore-server')).toBe('active');
  });

  test('a run that waits continues while the package is installed anew', async () => {
    appendFileSync(
      join(environment, 'manifests', 'site.pp'),
      `if $trusted['certname'] == 'app1.site' {
        file { '/etc/app.late': content => Deferred('futurestore::await', ['nodes/sql1.site/out/late', { 'timeout' => '10m' }]) }
      }\n`,
    );
    const run = runPuppet('app1.site');
    const waits = (): Promise<string> => on('puppet').ask('futurestore waits');
    await expect.poll(waits).toContain('nodes/sql1.site/out/late');
    const before = await on('app1.site').ask('systemctl show --property MainPID futurestore-relay');
    on('app1.site').write(
      `/root/${archive}`,
      readFileSync(join(environment, 'modules/futurestore/files', archive)),
    );
    await on('app1.site').ask(`dpkg --install /root/${archive} && rm /root/${archive}`);
    expect(await on('app1.site').ask('systemctl show --property MainPID futurestore-relay')).not.toBe(before);
    await on('puppet').ask('futurestore resolve nodes/sql1.site/out/late now');
    const { code, output } = await run;
    expect(code, output).toBe(2);
    expect(await on('app1.site').ask('cat /etc/app.late')).toBe('now');
  });

  test('a node takes orders and tells facts if its Hiera data say so', async () => {
    const settings = join(environment, 'data', 'app1.site.yaml');
    const relay = 'futurestore::relay';
    writeFileSync(settings, `${relay}::orders: { take: [agent] }\n${relay}::published_facts: [kernel]\n`);
    const { code, output } = await runPuppet('app1.site');
    expect(code, output).toBe(2);
    // Through its relay, which has no sandbox now.
    const chosen = (): Promise<string> => on('puppet').ask('futurestore nodes facts.kernel=Linux');
    await expect.poll(chosen).toContain('app1.site');
    const told = await on('puppet').run('futurestore run facts.kernel=Linux');
    expect(told.code, told.output).toBe(0);
  });

  test('doctor passes on every kind of machine', async () => {
    for (const [name, options] of [
      ['puppet', ''],
      ['puppet', '--node app1.site'],
      ['fs1.site', ''],
      ['app1.site', ''],
      ['sql1.site', ''],
    ] as const) {
      // Removing a node leaves its users' home directories alone, so their own commands must not cache there.
      const { code, output } = await on(name).run(`futurestore doctor --timeout 3m ${options}`, {
        XDG_CACHE_HOME: '/tmp',
      });
      expect(code, output).toBe(0);
    }
  });

  const setHiera = (settings: string): void =>
    writeFileSync(
      join(environment, 'data', 'common.yaml'),
      `futurestore::servers: [${servers.join(', ')}]
futurestore::server::backup: { to_keys: [${backupKey.publicKey}] }
futurestore::server::settings: { admin: { listen: '0.0.0.0:7441' } }
${settings}`,
    );
  const metric = (server: string, name: string): Promise<string> =>
    on(server).ask(`curl -s http://127.0.0.1:7441/metrics | sed -n 's/^futurestore_${name} //p'`);
  /** People work on a machine that is no server, with the one file that they were given. */
  const as = (person: string, args: string): ReturnType<Machine['run']> =>
    on('sql1.site').run(`futurestore ${args} --profile /root/${person}.yaml`);
  const exitCodes = { notPermitted: 5, conflict: 7 };

  test('an administrator and a viewer are added, and the rules of a site come from Hiera', async () => {
    for (const [person, role] of Object.entries({ alice: 'admin', bob: 'viewer' })) {
      await on('puppet').ask(`futurestore user add ${person} --role ${role}`);
      on('sql1.site').write(`/root/${person}.yaml`, readFileSync(on('puppet').path(`/root/${person}.yaml`)));
    }
    expect(await on('puppet').ask('ls /var/lib/puppet/ssl/private_keys')).toBe('puppet.pem');
    // For the tests of backups below. This directory is outside the service's sandbox.
    writeFileSync(
      join(environment, 'data', 'puppet.yaml'),
      `futurestore::server::backup: { to_keys: [${backupKey.publicKey}], directory: /srv/backups }\n`,
    );
    setHiera(`futurestore::administrators: [puppet, alice]
futurestore::viewers: [bob]
futurestore::policies: { no-secrets: [{ deny: ['*'], 'on': 'secrets/**' }] }
futurestore::bindings: [{ realm: puppet, principal: alice, policies: [no-secrets] }]
`);
    for (const { code, output } of await Promise.all(servers.map(runPuppet))) expect(code, output).toBe(2);
    expect(await as('alice', 'resolve shared/motd hello')).toMatchObject({ code: 0 });
    expect(await as('alice', 'resolve secrets/x y')).toMatchObject({ code: exitCodes.notPermitted });
    expect(await as('bob', 'nodes')).toMatchObject({
      code: 0,
      output: expect.stringContaining('app1.site') as string,
    });
    expect(await as('bob', 'resolve nodes/bob/relay x')).toMatchObject({ code: exitCodes.notPermitted });
  });

  test('a bad policy is refused, from a file and from Hiera', async () => {
    const wrong = "sed 's#puppet-ca.pem#/etc/futurestore/&#; s#puppet-crl.pem#/etc/futurestore/ca/&#'";
    const applied = await on('puppet').run(
      `${wrong} /etc/futurestore/policy.yaml > own.yaml && futurestore acl apply own.yaml`,
    );
    expect(applied.output).toContain('/etc/futurestore/ca/puppet-crl.pem does not exist');
    expect(applied.code).toBe(exitCodes.conflict);
    const settings = join(environment, 'data', 'fs1.site.yaml');
    writeFileSync(settings, 'futurestore::bindings: [{ realm: puppet, policies: [misspelt] }]\n');
    const { output } = await runPuppet('fs1.site');
    rmSync(settings);
    expect(output).toContain("there is no policy 'misspelt'");
    expect(await on('fs1.site').ask('cat /etc/futurestore/policy.yaml')).not.toContain('misspelt');
  });

  test('an administrator who is removed in Hiera after acl apply is reported, and is out once Hiera is the source', async () => {
    await on('puppet').ask("sed -i 's#/ca/#/#' own.yaml && futurestore acl apply own.yaml");
    setHiera('');
    const undecided = await runPuppet('fs1.site');
    expect(undecided.output).toContain('Set futurestore::policy_source');
    expect(undecided.code).toBe(6);
    await expect.poll(() => on('puppet').ask('futurestore status')).toContain('the applied policies differ');
    expect(await metric('fs1.site', 'policy_drift')).toBe('1');
    setHiera('futurestore::policy_source: hiera\n');
    const { code, output } = await runPuppet('fs1.site');
    expect(code, output).toBe(2);
    // On all servers, although only one has had its run.
    expect(await as('alice', 'resolve shared/again hello')).toMatchObject({ code: exitCodes.notPermitted });
  });

  test('a revoked node is out although the CA has enable-infra-crl, and comes back with a new certificate', async () => {
    await site.ca('revoke', '--certname', 'app1.site');
    await Promise.all(servers.map(runPuppet));
    await expect
      .poll(() => relayStatus('app1.site'))
      .toMatchObject({ connected: false, last_error: { code: 'UNAUTHENTICATED' } });
    await expect
      .poll(() => on('puppet').ask('futurestore status'))
      .not.toContain('the applied policies differ');
    await site.ca('clean', '--certname', 'app1.site');
    await on('app1.site').ask('rm -r /var/lib/puppet/ssl');
    const { output } = await runPuppet('app1.site');
    expect(output).toContain('Downloaded certificate for app1.site');
    await expect
      .poll(() => relayStatus('app1.site'), { timeout: 120_000 })
      .toMatchObject({ connected: true });
  });

  test('each server has saved the backup that Hiera asks for', async () => {
    const status = await on('puppet').ask('futurestore status');
    expect(status.replaceAll(version, 'OWN').match(/ \d+[sm] ago +OWN /g), status).toHaveLength(
      servers.length,
    );
    expect(status).not.toContain('the backup failed');
    expect(await on('puppet').ask('ls /srv/backups')).toMatch(/^futurestore-\w+-1-\S+\.age$/);
  });

  test('a server is lost, and its backup is restored on another machine', async () => {
    // The rule waits for a minute, so it is checked two tests later.
    if (hasPrometheus) {
      const configuration = {
        global: { scrape_interval: '5s', evaluation_interval: '1s' },
        rule_files: ['/usr/share/futurestore/monitoring/alerts.yaml'],
        scrape_configs: [
          { job_name: 'futurestore', static_configs: [{ targets: servers.map((name) => `${name}:7441`) }] },
        ],
      };
      on('sql1.site').write('/root/prometheus.yaml', JSON.stringify(configuration));
      await on('sql1.site').ask(
        'systemd-run prometheus --config.file /root/prometheus.yaml --storage.tsdb.path /root/prometheus --web.listen-address 127.0.0.1:9099',
      );
    }
    await on('fs2.site').ask('systemctl stop futurestore-server');
    const file = await on('fs2.site').ask('ls /var/lib/futurestore-server/backups/*.age');
    on('sql1.site').write('/root/backup.age', readFileSync(on('fs2.site').path(file)));
    on('sql1.site').write('/root/backup.key', backupKey.text);
    await on('sql1.site').ask(
      'futurestore snapshot restore backup.age restored --key backup.key --servers 1',
    );
    await on('sql1.site').ask(
      'systemd-run --unit restored futurestore server --config /root/restored/server-1/server.yaml',
    );
    expect(await as('restored/admin', 'get nodes/sql1.site/out/port --timeout 5m')).toMatchObject({
      code: 0,
      output: expect.stringMatching(/^5432\n?$/) as string,
    });
    await on('sql1.site').ask('systemctl stop restored');
  });

  test('a node can be taken out without a trace', async () => {
    writeFileSync(join(environment, 'data', 'app1.site.yaml'), 'futurestore::ensure: absent\n');
    writeFileSync(join(environment, 'manifests', 'site.pp'), 'include futurestore\n');
    // A running relay may publish its record again at any time, and certainly does after a restart.
    on('app1.site').write(
      '/etc/apt/apt.conf.d/99relay',
      'DPkg::Pre-Invoke { "systemctl try-restart futurestore-relay; sleep 3"; };\n',
    );
    // Its profile is outdated: it names only the server that is down.
    await on('app1.site').ask(
      String.raw`sed -i 's/\(puppet\|fs1.site\):7421/fs2.site:7421/g' /etc/futurestore/relay.yaml`,
    );
    const { code, output } = await runPuppet('app1.site');
    expect(code, output).toBe(2);
    const left = on('app1.site').written('futurestore');
    expect(left.filter((file) => !file.startsWith('/var/cache/puppet/'))).toEqual([]);
    expect(await on('app1.site').ask('getent passwd futurestore || true')).toBe('');
    expect(await on('puppet').ask('futurestore list "nodes/*/relay"')).not.toContain('app1.site');
    expect((await runPuppet('app1.site')).code).toBe(0);
  });

  test.runIf(hasPrometheus)(
    'Prometheus fires an alert for the server that is down, with the rules of the package',
    async () => {
      const down = async (): Promise<readonly unknown[]> => {
        const { data } = JSON.parse(
          await on('sql1.site').ask('curl -s http://127.0.0.1:9099/api/v1/alerts'),
        ) as {
          readonly data: { readonly alerts: readonly { state: string; labels: Record<string, string> }[] };
        };
        return data.alerts
          .filter(
            ({ state, labels }) => state === 'firing' && labels['alertname'] === 'FuturestoreServerDown',
          )
          .map(({ labels }) => labels['instance']);
      };
      await expect.poll(down, { timeout: 200_000, interval: 1000 }).toEqual(['fs2.site:7441']);
      await on('fs2.site').ask('systemctl start futurestore-server');
      await expect.poll(down, { interval: 500 }).toEqual([]);
    },
  );

  test('a node whose relay is down leaves no record either', async () => {
    const records = (): Promise<string> => on('puppet').ask('futurestore list "nodes/*/relay"');
    await on('sql1.site').ask('systemctl stop futurestore-relay');
    expect(await records()).toContain('sql1.site');
    writeFileSync(join(environment, 'data', 'sql1.site.yaml'), 'futurestore::ensure: absent\n');
    const { code, output } = await runPuppet('sql1.site');
    expect(code, output).toBe(2);
    expect(await records()).not.toContain('sql1.site');
  });

  test('nor does a node whose relay runs without the usual profile', async () => {
    const records = (): Promise<string> => on('puppet').ask('futurestore list "nodes/*/relay"');
    // The other two servers are the quorum afterwards.
    await on('fs2.site').ask('systemctl start futurestore-server');
    await on('fs1.site').ask('rm /etc/futurestore/relay.yaml');
    expect(await records()).toContain('fs1.site');
    writeFileSync(join(environment, 'data', 'fs1.site.yaml'), 'futurestore::ensure: absent\n');
    const { code, output } = await runPuppet('fs1.site');
    expect(code, output).toBe(2);
    expect(await records()).not.toContain('fs1.site');
  });

  test('the last server can be taken out, although there is no cluster any more', async () => {
    await on('puppet').ask('systemctl kill --signal STOP futurestore-server');
    writeFileSync(join(environment, 'data', 'fs2.site.yaml'), 'futurestore::ensure: absent\n');
    const { code, output } = await runPuppet('fs2.site');
    expect(code, output).toBe(2);
    expect(await on('fs2.site').ask('ls /var/lib')).not.toContain('futurestore');
  });
});
