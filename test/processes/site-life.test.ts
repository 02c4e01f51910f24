/**
 * The life of a site with a real Puppet server, by the manual: it is installed from the previous release, upgraded, given a console, and
 * restored after the loss of all servers. Each test continues where the previous one stopped. To save machines, the Puppet server also runs
 * the console.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { builtVersion, type packageParts } from '../../scripts/packaging/contents.ts';
import type { debOf } from '../../scripts/packaging/deb.ts';
import type { ClusterStatus } from '../../src/protocol/index.ts';
import { hasSlapd, startSlapd } from '../console/support/slapd.ts';
import { missingForMachines } from '../support/machines.ts';
import { ManagedSite } from '../support/managed-site.ts';
import { buildOf, previousRelease } from '../support/other-build.ts';
import { nodeScript, writeSignedReleases } from '../support/release.ts';
import { hasPrograms } from '../support/requirements.ts';
import { missingForPuppetServer } from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer() ?? missingForMachines();
if (missing !== undefined) console.warn(`SKIPPED: no site's life, because this machine lacks ${missing}`);
const canRun = missing === undefined && hasSlapd && hasPrograms('gpg', 'apt-get', 'curl');

const servers = ['fs1.site', 'fs2.site', 'fs3.site'] as const;
const everyone = [...servers, 'puppet'];
const architecture = process.arch === 'arm64' ? 'arm64' : 'amd64';
/** Only for what hangs. */
const patienceMs = 1_200_000;
const patiently = { timeout: 300_000, interval: 3000 };
const restoreEntry = 'futurestore::server::restore';

const plans = {
  long: `steps:
  - { name: first, targets: [puppet, fs1.site], command: 'echo first >>/root/steps; until [ -e /root/go ]; do sleep 1; done' }
  - { name: second, targets: [puppet, fs1.site], command: 'echo second >>/root/steps' }`,
  deploy: `publish: { nodes: puppet }
steps: [{ name: install, targets: puppet, command: 'echo deployed >>/root/deployed' }]`,
  gated: `steps:
  - { name: gate, approve: Continue? }
  - { name: work, targets: puppet, command: 'touch /root/gated' }`,
};

let site: ManagedSite;

const admin = (args: string): Promise<string> => site.on('puppet').ask(`futurestore ${args}`);
const status = async (): Promise<ClusterStatus> => JSON.parse(await admin('status --json')) as ClusterStatus;
const runPuppetOn = (names: readonly string[]) => Promise.all(names.map((name) => site.runPuppet(name)));
const moduleFile = (...parts: readonly string[]): string => join(site.modules, 'futurestore', ...parts);
const rootFile = (name: string): string => readFileSync(site.on('puppet').path(`/root/${name}`), 'utf8');
const backupKey = (kind: RegExp): string => kind.exec(rootFile('backup.key'))?.[0] ?? '';
const setBackups = (every: string): void =>
  site.setHiera({ 'futurestore::server::backup': { to_keys: [backupKey(/age1\w+/)], every } });

const expectHealthy = (version: string): Promise<void> =>
  expect
    .poll(
      async () =>
        (await status()).members.map((one) => [one.role, one.version, one.warnings, one.backupAtMs]),
      patiently,
    )
    .toEqual(
      servers.map(() => [
        expect.stringMatching(/leader|follower/) as unknown,
        version,
        [],
        expect.any(Number) as unknown,
      ]),
    );

/** A request of Dora's browser. */
const browse = (path: string, options = ''): Promise<string> =>
  site
    .on('puppet')
    .ask(
      `curl -sS --fail-with-body --cacert tls.pem -b jar -c jar -H 'Origin: https://puppet:7480' ${options} 'https://puppet:7480${path}'`,
    );

const deployInConsole = async (): Promise<void> => {
  await expect.poll(() => browse('/api/v1/plans'), patiently).toContain('deploy');
  await browse('/api/v1/plans/deploy/runs', "-H 'Content-Type: application/json' -d '{}'");
  await admin('plan status deploy --follow');
};

/** What the site must not lose. */
const inventory = async (): Promise<string> => {
  const questions = [
    'get shared/motd',
    'group show canary',
    'plan published',
    'plan status long',
    'acl get',
    'acl revocations',
  ];
  const answers: string[] = [];
  for (const question of questions) answers.push(await admin(`${question} --json`));
  return answers.join('\n');
};

/** The module and the package, built by that commit's own code. Returns their version. */
const installOldModule = async (): Promise<string> => {
  const old = await buildOf(previousRelease);
  if (typeof old === 'string') throw new Error(old);
  try {
    const root = dirname(old.module);
    const contents = (await import(`${root}/scripts/packaging/contents.ts`)) as {
      builtVersion: typeof builtVersion;
      packageParts: typeof packageParts;
    };
    const deb = (await import(`${root}/scripts/packaging/deb.ts`)) as { debOf: typeof debOf };
    cpSync(old.module, moduleFile(), { recursive: true });
    mkdirSync(moduleFile('files'), { recursive: true });
    const archive = await deb.debOf(contents.packageParts(root, nodeScript), architecture, 0);
    const version = contents.builtVersion(root);
    writeFileSync(moduleFile('files', `futurestore_${version}_${architecture}.deb`), archive);
    return version;
  } finally {
    old.close();
  }
};

describe.skipIf(!canRun)("a site's life", { timeout: patienceMs }, () => {
  const version = builtVersion(resolve('.'));

  beforeAll(async () => {
    site = await ManagedSite.start(servers);
  }, patienceMs);
  afterAll(() => site?.close());

  // docs/getting-started/puppet-server.md
  test('it is installed from the previous release, with backups', async () => {
    const earlier = await installOldModule();
    site.setHiera({ 'futurestore::servers': servers, 'futurestore::relay::orders': { take: ['command'] } });
    await site.runPuppet('puppet');
    await admin('snapshot new-key backup.key');
    setBackups('24h');
    await runPuppetOn(servers);
    await expectHealthy(earlier);
  });

  test('it gets values, groups, plans and schedules', async () => {
    for (const [name, text] of Object.entries(plans))
      site.on('puppet').write(`/root/orchestration/${name}.yaml`, `${text}\n`);
    for (const name of everyone) await admin(`await nodes/${name}/relay --timeout 5m`);
    await admin('resolve shared/motd hello');
    await admin('group set canary puppet fs1.site');
    await admin('plan publish orchestration/deploy.yaml');
    await admin("schedule add yearly deploy --published --every '0 3 29 2 *'");
    await admin('plan run long --no-wait');
    for (const name of ['puppet', 'fs1.site'])
      await expect.poll(() => site.on(name).ask('cat steps'), patiently).toBe('first');
  });

  // docs/guides/puppet-site.md#upgrade
  test('a signed release is published, and its module is deployed', async () => {
    const repository = await site.startWebServer();
    await writeSignedReleases(repository, version);
    rmSync(moduleFile(), { recursive: true });
    mkdirSync(moduleFile());
    execFileSync('tar', [
      '-xzf',
      join(repository, `futurestore-puppetfile-${version}.tar.gz`),
      '-C',
      moduleFile(),
    ]);
    site.setHiera({ 'futurestore::repository': 'http://puppet' });
    await site.reloadServer();
    expect(await site.on('fs1.site').ask('curl -fs http://puppet/dists/stable/InRelease')).toContain(
      'PGP SIGNATURE',
    );
  });

  test('every node upgrades, the servers in turn, while the plan continues', async () => {
    for (const output of await runPuppetOn(servers)) expect(output).toContain('released the turn');
    await site.runPuppet('puppet');
    await expectHealthy(version);
    for (const name of everyone) {
      await expect.poll(() => admin(`get nodes/${name}/relay`), patiently).toContain(version);
      await site.on(name).ask('touch go');
    }
    await admin('plan status long --follow');
    for (const name of ['puppet', 'fs1.site'])
      expect(await site.on(name).ask('cat steps')).toBe('first\nsecond');
  });

  // docs/guides/console.md#set-it-up-with-puppet
  test('one Hiera entry adds a console', async () => {
    await site
      .on('puppet')
      .ask(
        'openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=puppet -addext subjectAltName=DNS:puppet,IP:127.0.0.1 -keyout tls.key -out tls.pem',
      );
    const tls = { cert: rootFile('tls.pem'), key: rootFile('tls.key') };
    const { settings: ldap } = await startSlapd(
      {
        ca: tls.cert,
        certificate: () => Promise.resolve(tls),
        path: (...parts) => site.server.path(...parts),
        atEnd: (end) => site.atEnd(end),
      },
      { dev: ['dora'] },
    );
    const port = Number(new URL(ldap['url'] ?? '').port);
    await site.machines.forward('puppet', port, port);
    site.setHiera({
      'futurestore::console': {
        nodes: ['puppet'],
        key: await admin('console new-key 2>/dev/null'),
        tls: { cert: '/root/tls.pem', key: '/root/tls.key' },
        ldap,
        roles: { developers: { groups: ['dev'], start: ['deploy'] } },
      },
    });
    // For the restore below.
    setBackups('1m');
    await runPuppetOn(servers);
    await site.runPuppet('puppet');
    await expect
      .poll(() => site.on('puppet').ask('journalctl -u futurestore-console'), patiently)
      .toContain('connected to the servers');
  });

  test('a developer logs in, and deploys', async () => {
    await browse('/login/ldap', '-d name=dora -d password=dora-password');
    await deployInConsole();
    expect(rootFile('deployed')).toBe('deployed\n');
  });

  // docs/guides/backup.md#schedule-backups
  test('a scheduled backup has applied policies and a waiting run, and is copied to another machine', async () => {
    await admin('acl get >own.yaml; futurestore acl apply own.yaml');
    await admin('acl revoke puppet:mallory');
    await admin('plan run gated --no-wait');
    const sinceMs = Date.now();
    site.on('puppet').write('/root/inventory', await inventory());
    await expect
      .poll(async () => (await status()).members[1]?.backupAtMs, patiently)
      .toBeGreaterThan(sinceMs);
    const file = await site.on('fs2.site').ask('ls /var/lib/futurestore-server/backups/*.age | tail -1');
    const content = readFileSync(site.on('fs2.site').path(file));
    site.on('puppet').write(`/root/${basename(file)}`, content);
    mkdirSync(join(site.modules, 'profile', 'files'), { recursive: true });
    writeFileSync(join(site.modules, 'profile', 'files', basename(file)), content);
  });

  // docs/guides/disk-failures.md#reinstalled-servers
  // Promise: no-second-bootstrap
  test('after all servers are destroyed and rebuilt, Puppet refuses to start an empty cluster', async () => {
    await site.reinstall(servers);
    // Its knowledge of the cluster must be on disk.
    await site.on('puppet').ask('systemctl restart futurestore-relay');
    expect(await site.runPuppet('fs1.site', 6)).toMatch(
      /Error: .*existed before.*futurestore::server::restore/,
    );
    expect(await site.on('fs1.site').ask('systemctl is-active futurestore-server || true')).toBe('inactive');
  });

  // docs/guides/backup.md#restore-a-puppet-site
  test('the Hiera entry that snapshot restore prints restores the servers', async () => {
    const { output } = await site.on('puppet').run('futurestore snapshot restore *.age');
    const printed = parse(output.match(/^ .*\n/gm)?.join('') ?? '') as Record<string, object>;
    site.setHiera({ [restoreEntry]: { ...printed[restoreEntry], key: backupKey(/AGE-SECRET-KEY-\w+/) } });
    setBackups('24h');
    const first = await site.runPuppet('fs1.site');
    expect(first).toMatch(/runs were cancelled.*gated.*schedules were paused.*yearly/s);
    expect(first).not.toContain('AGE-SECRET');
    expect(await site.on('fs1.site').ask('ls /var/cache')).not.toContain('futurestore');
    await site.runPuppet('fs2.site');
    await site.runPuppet('fs3.site');
    await expectHealthy(version);
  });

  test('nothing is lost, and work resumes', async () => {
    expect(await inventory()).toBe(rootFile('inventory'));
    await admin('schedule resume yearly');
    await admin('plan resume gated --no-wait');
    await expect.poll(() => admin('plan approve gated'), patiently).toContain('approved');
    await admin('plan status gated --follow');
    expect(rootFile('gated')).toBe('');
    // With her session from before the loss.
    await deployInConsole();
    expect(rootFile('deployed')).toBe('deployed\ndeployed\n');
    const history = async () => (JSON.parse(await browse('/api/v1/history')) as { items: unknown[] }).items;
    const run = { startedBy: 'console:dora', status: 'ok' };
    await expect.poll(history, patiently).toMatchObject([run, run, { status: 'published' }]);
  });

  // docs/guides/puppet-site.md#add-or-replace-a-server
  test('the entry changes nothing afterwards, even when a server is replaced', async () => {
    await admin('resolve shared/later kept');
    await site.runPuppet('fs1.site', 0);
    await site.reinstall(['fs3.site']);
    await expect.poll(async () => (await status()).members[2]?.role, patiently).toBe('unreachable');
    site.setHiera({ 'futurestore::servers': { 'fs1.site': 1, 'fs2.site': 2, 'fs3.site': 4 } });
    const [, output] = await Promise.all([
      admin('member replace 3 --timeout 15m'),
      site.runPuppet('fs3.site'),
    ]);
    expect(output).not.toContain('restore the snapshot');
    await expectHealthy(version);
    expect(await admin('get shared/later')).toBe('kept');
  });
});
