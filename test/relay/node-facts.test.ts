import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { nodeRecordKey } from '../../src/protocol/keys/index.ts';
import { readNodeRecord } from '../../src/orchestration/plans/records/index.ts';
import type { NodeRecord } from '../../src/orchestration/plans/model/index.ts';
import { readFactNames } from '../../src/relay/index.ts';
import { systemFacts } from '../../src/relay/orders/node-facts.ts';
// Facter must not ask a cloud.
import { puppetVersion } from '../support/puppet-agents.ts';
import { Node } from './support/orders.ts';
import { Site } from './support/site.ts';

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'futurestore-facts-'));
});
afterEach(() => rmSync(directory, { recursive: true }));

describe('the profile says which facts a relay tells', () => {
  const read = (text: string): readonly string[] => {
    const profile = join(directory, 'relay.yaml');
    writeFileSync(profile, text);
    return readFactNames(profile);
  };

  test('by their names, or it tells which system the node has', () => {
    expect(read('{}')).toEqual(['os.family', 'os.name', 'os.release.major']);
    expect(read('facts: [datacenter, os.distro.codename]')).toEqual(['datacenter', 'os.distro.codename']);
    expect(read('facts: []')).toEqual([]);
  });

  test.each([
    ['facts: datacenter', /line 1, facts must be a list of fact names/],
    ['facts: [os.family, --debug]', /facts\[1\] must be the name of a Facter fact/],
    [`facts: [${Array.from({ length: 33 }, (_, index) => `f${index}`).join(', ')}]`, /the limit is 32/],
  ])('%s is refused', (text, problem) => {
    expect(() => read(text)).toThrow(problem);
  });
});

test.each([
  ['Debian', 'ID=debian\nNAME="Debian GNU/Linux"\nVERSION_ID="12"', 'Debian', '12'],
  ['Ubuntu', 'ID=ubuntu\nID_LIKE=debian\nNAME="Ubuntu"\nVERSION_ID="22.04"', 'Debian', '22.04'],
  ['RedHat', 'ID="rhel"\nID_LIKE="fedora"\nNAME="Red Hat Enterprise Linux"\nVERSION_ID="9.4"', 'RedHat', '9'],
  ['Rocky', 'ID="rocky"\nID_LIKE="rhel centos fedora"\nNAME="Rocky Linux"\nVERSION_ID="8.10"', 'RedHat', '8'],
  ['OracleLinux', 'ID="ol"\nID_LIKE="fedora"\nNAME="Oracle Linux Server"\nVERSION_ID="9.3"', 'RedHat', '9'],
  ['SLES', 'ID="sles"\nID_LIKE="suse"\nNAME="SLES"\nVERSION_ID="15.5"', 'Suse', '15'],
  ['ArchLinux', 'ID=arch\nNAME="Arch Linux"', 'Archlinux', undefined],
])('%s has the facts that Facter tells', (name, osRelease, family, major) => {
  const facts = systemFacts(osRelease);
  expect([facts['os.name'], facts['os.family'], facts['os.release.major']]).toEqual([name, family, major]);
});

describe.skipIf(!puppetVersion)('a relay', () => {
  let site: Site;

  beforeEach(async () => {
    site = await Site.start();
  });
  afterEach(() => site.close());

  test('tells what Facter tells, also facts of the site, and writes one node record after a restart', async () => {
    const facter = join(directory, 'facter');
    mkdirSync(facter);
    writeFileSync(join(facter, 'site.rb'), "Facter.add(:datacenter) { setcode { 'north' } }\n");
    writeFileSync(join(facter, 'broken.rb'), "Facter.add(:broken) { setcode { raise 'no' } }\n");
    writeFileSync(join(facter, 'large.rb'), "Facter.add(:large) { setcode { ['x'] * 2000 } }\n");
    process.env['FACTERLIB'] = facter;
    const names = ['os.family', 'os.name', 'os.release.major', 'datacenter'];
    const { stdout } = spawnSync('facter', ['--json', ...names], { encoding: 'utf8' });
    const facts: unknown = JSON.parse(stdout);
    expect(facts).toMatchObject({ datacenter: 'north' });

    const nodeRecords: NodeRecord[] = [];
    const client = site.connect();
    const following = (async () => {
      for await (const event of client.subscribe([nodeRecordKey('*')])) {
        const read = event.kind === 'future' && event.future.value && readNodeRecord(event.future.value);
        if (read && read.ok) nodeRecords.push(read.value);
      }
    })().catch(() => undefined);
    const node = new Node(site);
    // The first one also names what is too large, what is not there, and what fails.
    const first = await site.relay(node.with({ facts: [...names, 'large', 'nothing', 'broken'] }));
    await expect.poll(() => nodeRecords.at(-1)?.facts).toEqual(facts);
    // Facter does not say which fact has failed.
    expect(nodeRecords.at(-1)?.lacks).toBeUndefined();
    await first.close();

    const working = node.with({ facts: [...names, 'large', 'nothing'] });
    const second = await site.relay(working);
    await expect.poll(() => nodeRecords.at(-1)?.lacks).toEqual(['nothing']);
    await second.close();
    const before = nodeRecords.length;

    const third = await site.relay(working);
    await expect.poll(() => nodeRecords.length).toBe(before + 1);
    expect(nodeRecords.at(-1)).toMatchObject({ facts, lacks: ['nothing'] });
    await third.close();
    expect(nodeRecords).toHaveLength(before + 1);
    await client.close();
    await following;
    delete process.env['FACTERLIB'];
  });
});

test.each(['an ordinary Puppet run', 'an order'])(
  'facts of any shape are read again after %s',
  async (cause) => {
    const file = join(directory, 'facts.json');
    const setGroup = (group: string): void =>
      writeFileSync(file, JSON.stringify({ groups: [group, 'all'], site: { rack: 4 } }));
    writeFileSync(join(directory, 'facter'), `#!/bin/sh\ncat ${file}\n`, { mode: 0o755 });
    vi.stubEnv('PATH', `${directory}:${process.env['PATH']}`);
    const site = await Site.start();
    onTestFinished(async () => {
      vi.unstubAllEnvs();
      await site.close();
    });
    setGroup('tonight');
    const node = new Node(site);
    const relay = await site.relay(
      node.with({ facts: ['groups', 'site'], settings: { ...node.settings, take: ['command'] } }),
    );
    const client = site.connect();
    const nodeRecord = async (): Promise<NodeRecord | false> => {
      const read = readNodeRecord((await client.await(nodeRecordKey('web1'))).value ?? new Uint8Array());
      return read.ok && read.value;
    };
    await expect.poll(nodeRecord).toMatchObject({
      facts: { 'groups.0': 'tonight', 'groups.1': 'all', 'site.rack': '4' },
      structured: ['groups', 'site'],
    });
    setGroup('never');
    if (cause === 'an order') await node.result(await node.give({ kind: 'command', command: 'true' }));
    else await relay.post('/v1/resolve', { key: 'nodes/web1/run', json: { outcome: 'changed' } });
    await expect.poll(nodeRecord).toMatchObject({ facts: { 'groups.0': 'never' } });
  },
);
