/**
 * A trial on a real Puppet server grows to three servers and moves off that server, by docs/getting-started/puppet-server.md. Each test
 * continues where the previous one stopped. growth.test.ts has the other orders of Puppet runs.
 */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { builtVersion, packageParts } from '../../scripts/packaging/contents.ts';
import { debOf } from '../../scripts/packaging/deb.ts';
import type { MemberList } from '../../src/protocol/index.ts';
import { missingForMachines } from '../support/machines.ts';
import { ManagedSite } from '../support/managed-site.ts';
import { nodeScript } from '../support/release.ts';
import { missingForPuppetServer } from '../support/site-puppet-server.ts';

const missing = missingForPuppetServer() ?? missingForMachines();
if (missing !== undefined) console.warn(`SKIPPED: no site grows, because this machine lacks ${missing}`);

const three = ['puppet', 'fs2.site', 'fs3.site'];
const architecture = process.arch === 'arm64' ? 'arm64' : 'amd64';
/** Only for what hangs. */
const patienceMs = 1_200_000;
const patiently = { timeout: 300_000, interval: 3000 };

/** Writes one key after another until /root/stop exists, and counts those that were acknowledged. */
const writer = `for ((n = 1; ; n++)); do
  [ ! -e /root/stop ] || exit 0
  futurestore resolve shared/steady/$n kept --timeout 20m >/dev/null && echo $n >/root/written || exit 1
  sleep 5
done`;

let site: ManagedSite;

const admin = (args: string): Promise<string> => site.on('puppet').ask(`futurestore ${args}`);
const written = (): number => Number(readFileSync(site.on('puppet').path('/root/written'), 'utf8'));
const firstProcess = (): Promise<string> =>
  site.on('puppet').ask('systemctl show -P MainPID futurestore-server');
const expectLog = (name: string, text: string): Promise<void> =>
  expect.poll(() => site.on(name).ask('journalctl -u futurestore-server'), patiently).toContain(text);
const expectVoters = (names: readonly string[]): Promise<void> =>
  expect
    .poll(async () => {
      const { members } = JSON.parse(await admin('member list --json')) as MemberList;
      return members.map(({ name, standing }) => `${name} ${standing}`);
    }, patiently)
    .toEqual(names.map((name) => `${name} voter`));

describe.skipIf(missing !== undefined)('a trial on the Puppet server', { timeout: patienceMs }, () => {
  beforeAll(async () => {
    site = await ManagedSite.start(['fs2.site', 'fs3.site', 'fs4.site']);
    const module = join(site.modules, 'futurestore');
    cpSync(resolve('puppet'), module, { recursive: true });
    mkdirSync(join(module, 'files'), { recursive: true });
    writeFileSync(
      join(module, 'files', `futurestore_${builtVersion(resolve('.'))}_${architecture}.deb`),
      await debOf(packageParts(resolve('.'), nodeScript), architecture, 0),
    );
  }, patienceMs);
  afterAll(() => site?.close());

  test('starts with one server, and a client writes from then on', async () => {
    site.setHiera({ 'futurestore::servers': ['puppet'] });
    await site.runPuppet('puppet');
    site.on('puppet').write('/root/writer', writer);
    await site.on('puppet').ask('systemd-run --unit writer --setenv HOME=/root bash /root/writer');
    await expect.poll(written, patiently).toBeGreaterThan(0);
  });

  // Promise: one-cluster
  test('new servers wait while it is down, and say for whom', async () => {
    await site.on('puppet').ask('systemctl stop futurestore-server');
    site.setHiera({ 'futurestore::servers': three });
    await Promise.all(['fs3.site', 'fs2.site'].map((name) => site.runPuppet(name)));
    for (const name of ['fs2.site', 'fs3.site']) await expectLog(name, 'waiting for puppet before founding');
    await site.on('puppet').ask('systemctl start futurestore-server');
    await expectLog('fs2.site', 'puppet already belongs to a cluster');
  });

  test("the first server's Puppet run adds them, without restarting it", async () => {
    const before = await firstProcess();
    await site.runPuppet('puppet');
    await expectVoters(three);
    expect(await firstProcess()).toBe(before);
  });

  test('doctor passes on each machine', async () => {
    for (const name of three) await site.on(name).ask('futurestore doctor --timeout 3m');
  });

  test('the cluster moves off the Puppet server', async () => {
    site.setHiera({ 'futurestore::servers': [...three, 'fs4.site'] });
    await Promise.all([...three, 'fs4.site'].map((name) => site.runPuppet(name)));
    await expectVoters([...three, 'fs4.site']);
    await admin('member remove puppet');
    site.setHiera({ 'futurestore::servers': { 'fs2.site': 2, 'fs3.site': 3, 'fs4.site': 4 } });
    await Promise.all([...three, 'fs4.site'].map((name) => site.runPuppet(name)));
    await site
      .on('puppet')
      .ask(
        'systemctl disable --now futurestore-server && rm -r /etc/futurestore/server.yaml /var/lib/futurestore-server/data',
      );
    await expectVoters(['fs2.site', 'fs3.site', 'fs4.site']);
  });

  test('no write has failed or is lost', async () => {
    const before = written();
    await expect.poll(written, patiently).toBeGreaterThan(before);
    await site.on('puppet').ask('touch /root/stop; while systemctl -q is-active writer; do sleep 1; done');
    const keys = (await admin("list 'shared/steady/*'")).match(/^shared\/steady\/\d+\b/gm);
    expect(keys).toHaveLength(written());
  });
});
