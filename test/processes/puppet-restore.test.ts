/** What the catalog of a server without data does, with Puppet's real compiler. site-life.test.ts applies such catalogs. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { parse } from 'yaml';
import { puppetVersion } from '../support/puppet-agents.ts';
import { nodeFacts, RubyCompiler, type Compiled } from '../support/ruby-compiler.ts';

if (puppetVersion === undefined) console.warn('SKIPPED: no restores are compiled (Debian: puppet-agent)');

const idOf = (text: string): string => createHash('sha256').update(text).digest('hex').slice(0, 32);
const sha256 = 'ab'.repeat(32);
const firstId = idOf('futurestore futurestore');
const restoredId = idOf(`${firstId} ${sha256}`);
const key = 'AGE-SECRET-KEY-1HUNTER2';
const entry = (settings: unknown) => ({ 'futurestore::server::restore': settings });
const restore = entry({ source: '/srv/backup.age', sha256, key });
const two = { 'futurestore::servers': ['fs2', 'fs1'] };
const urls = ['wss://fs1:7421', 'wss://fs2:7421'];
const numbered = { 'futurestore::servers': { fs1: 4, fs2: 2 } };

interface Situation {
  /** The status of the compiler's relay, and whether a leader answers its reads. Absent: there is no relay. */
  readonly relay?: { readonly hasLeader?: true; readonly [field: string]: unknown };
  readonly hiera?: object;
  readonly fact?: object;
}

const lost = (id: string) => ({ cluster_id: id, cluster_formed: true, connected: false });
const running = (id: string) => ({ ...lost(id), connected: true, hasLeader: true as const });
const forming = (id: string) => ({ cluster_id: id, cluster_formed: false, connected: true });
const serving = (id: string) => ({ connected: true, cluster_id: id, numbers: { [id]: 1 } });

const outcomeOf = ({ catalog, error }: Compiled): string => {
  if (catalog === undefined) return `fails: ${error}`;
  const resource = (title: string) => catalog.resources.find((one) => one.title === title)?.parameters;
  const refusal = resource('futurestore: the server has its data');
  if (refusal !== undefined) return `stops: ${String(refusal['command'])}`;
  const settings = parse(String(resource('/etc/futurestore/server.yaml')?.['content'])) as {
    join: boolean;
    cluster: { id: string };
  };
  const restores = resource('futurestore: restore the snapshot') === undefined ? '' : 'restores and ';
  return `${restores}${settings.join ? 'joins' : 'starts'} ${settings.cluster.id}`;
};

describe.skipIf(puppetVersion === undefined)("a server's catalog", () => {
  let directory: string;
  let compiler: RubyCompiler;
  let known: Situation['relay'];
  // A real relay would take 10 s to find that there is no leader.
  const relay = createServer(({ url }, response) => {
    if (known === undefined) response.destroy();
    else if (url === '/v1/status') response.end(JSON.stringify({ principal: 'puppet:puppet', ...known }));
    else if (known.hasLeader) response.writeHead(404).end('{"error":{"code":"NOT_FOUND"}}');
    else response.writeHead(408).end('{"error":{"code":"TIMED_OUT"}}');
  });
  const compile = ({ hiera = {}, fact, ...situation }: Situation): Promise<Compiled> => {
    known = situation.relay;
    const facts = { futurestore: { ...nodeFacts.futurestore, ...fact } };
    return compiler.compile('include futurestore', { node: 'fs1', hiera, facts });
  };

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'futurestore-restore-'));
    await once(relay.listen(join(directory, 'socket')), 'listening');
    compiler = new RubyCompiler(directory, join(directory, 'socket'));
  });
  afterAll(() => {
    compiler.close();
    relay.close();
    rmSync(directory, { recursive: true, force: true });
  });

  const stops = 'stops: .*existed before.*futurestore::server::restore.*futurestore::cluster';
  const restores = `restores and joins ${restoredId}`;
  test.each<[string, Situation, string]>([
    ['a new site', {}, `starts ${firstId}`],
    ['the second server of a new site', { relay: forming(firstId) }, `starts ${firstId}`],
    ['the third server of a new site', { relay: running(firstId) }, `starts ${firstId}`],
    ['an outage', { relay: lost(firstId), fact: { numbers: { [firstId]: 1 } } }, `starts ${firstId}`],
    ['all servers reinstalled', { relay: lost(firstId) }, stops],
    ['one survivor', { relay: { ...lost(firstId), connected: true } }, stops],
    [
      'a new name while the cluster is down',
      { relay: { ...lost(firstId), servers: [urls[1]] }, hiera: two },
      `starts ${firstId}`,
    ],
    [
      'a reinstalled server beside another',
      { relay: { ...lost(firstId), servers: urls }, hiera: two },
      stops,
    ],
    ['only new names', { relay: { ...lost(firstId), servers: ['wss://old:7421'] }, hiera: two }, stops],
    [
      'only new names, after the relay has lost the old ones',
      { relay: { ...lost(firstId), servers: ['wss://old:7421'] }, hiera: two },
      'stops: .*Move off the Puppet server',
    ],
    [
      'only new names beside a running cluster',
      { relay: { ...running(firstId), servers: ['wss://old:7421'] }, hiera: two },
      'stops: .*second Futurestore cluster.*wss://old:7421.*Move off the Puppet server',
    ],
    [
      'a new name beside a running server',
      { relay: { ...running(firstId), servers: [urls[1]] }, hiera: two },
      `starts ${firstId}`,
    ],
    [
      'a new name behind a load balancer',
      {
        relay: { ...running(firstId), servers: ['wss://balancer:7421'] },
        hiera: {
          ...two,
          'futurestore::server::settings': { agents: { advertise: ['wss://balancer:7421'] } },
        },
      },
      `starts ${firstId}`,
    ],
    [
      'a load balancer that only other servers advertise',
      { relay: { ...running(firstId), servers: ['wss://balancer:443'] }, hiera: two },
      `starts ${firstId}`,
    ],
    [
      'only new names with member numbers',
      { relay: { ...running(firstId), servers: ['wss://old:7421'] }, hiera: numbered },
      `joins ${firstId}`,
    ],
    ['a relay of 0.1.0', { relay: { cluster_id: firstId, connected: false } }, stops],
    [
      'a new name',
      { relay: lost(firstId), hiera: { 'futurestore::cluster': 'b' } },
      `starts ${idOf('futurestore b')}`,
    ],
    [
      'an explicit join',
      { relay: lost(firstId), hiera: { 'futurestore::server::settings': { join: true } } },
      `joins ${firstId}`,
    ],
    ['the first server of a restore', { relay: lost(firstId), hiera: restore }, restores],
    ['the second one', { relay: forming(restoredId), hiera: restore }, restores],
    ['the third one', { relay: running(restoredId), hiera: restore }, `joins ${restoredId}`],
    ['a restore without a relay', { hiera: restore }, restores],
    [
      'a restore with an id in the settings',
      { hiera: { ...restore, 'futurestore::server::settings': { cluster: { id: firstId } } } },
      restores,
    ],
    [
      'a restore with member numbers',
      { relay: lost(firstId), hiera: { ...restore, ...numbered } },
      'stops: .*list of names',
    ],
    [
      'a new name with member numbers',
      { relay: lost(restoredId), hiera: numbered },
      'stops: .*list of names',
    ],
    ['a restore without a source', { hiera: entry({ sha256 }) }, 'stops: .*has no source'],
    ['a restore of a running cluster', { hiera: restore, fact: serving(firstId) }, 'fails: .*still running'],
    ['the entry is left', { hiera: restore, fact: serving(restoredId) }, `joins ${restoredId}`],
    [
      'only its checksum is left',
      { hiera: entry({ sha256 }), fact: serving(restoredId) },
      `joins ${restoredId}`,
    ],
    ['the entry is removed', { fact: serving(restoredId) }, 'fails: .*Undo the change'],
    ['a server is replaced later', { hiera: { ...restore, ...numbered } }, `joins ${restoredId}`],
    ['the restored cluster is lost too', { relay: lost(restoredId), hiera: restore }, stops],
    ['a string as the entry', { hiera: entry('/srv/backup.age') }, 'fails: .*must be a hash'],
    ['an invalid checksum', { hiera: entry({ sha256: `${sha256}; id` }) }, 'fails: .*needs sha256'],
    ['the public key', { hiera: entry({ sha256, key: 'age1abc' }) }, 'fails: .*invalid key'],
  ])('%s', async (_, situation, outcome) => {
    expect(outcomeOf(await compile(situation))).toMatch(new RegExp(`^${outcome}`));
  });

  test('restarts the server unless only the list of members changes', async () => {
    const settingsFile = async (situation: Situation) =>
      (await compile(situation)).catalog?.resources.find(({ title }) => title.endsWith('/server.yaml'))
        ?.parameters;
    const alone = String((await settingsFile({ hiera: { 'futurestore::servers': ['fs1'] } }))?.['content']);
    const others = alone.replace(/ {2}members:.*7421\n(?=member:)/s, '');
    const fact = { ...serving(firstId), server_settings: createHash('sha256').update(others).digest('hex') };
    const restarts = async (more: object) => {
      const file = await settingsFile({
        fact,
        hiera: { 'futurestore::servers': ['fs1', 'fs2', 'fs3'], 'futurestore::version': null, ...more },
      });
      expect(file?.['content']).toContain('fs3');
      return JSON.stringify(file?.['notify'] ?? []).includes('futurestore-server');
    };
    expect(await restarts({})).toBe(false);
    expect(await restarts({ 'futurestore::server::settings': { stop_grace: '9s' } })).toBe(true);
    expect(await restarts({ 'futurestore::version': nodeFacts.futurestore.installed })).toBe(true);
  });

  // Promise: mixed-versions
  test.each([
    { installed: '0.4.2942+g0e01146a', wanted: '0.6.1', servers: ['fs1', 'fs2'], isRefused: true },
    { installed: '0.1.0', wanted: '0.6.1', servers: ['fs1', 'fs2'], isRefused: true },
    { installed: '0.3.7', wanted: '0.3.7', servers: ['fs1', 'fs2'], isRefused: false },
    { installed: '0.3.7', wanted: '0.6.1', servers: ['fs1'], isRefused: false },
    { installed: '0.5.3006', wanted: '0.6.1', servers: ['fs1', 'fs2'], isRefused: false },
    // After all servers were stopped, and the package was installed by hand.
    { installed: '0.6.1', wanted: '0.6.1', servers: ['fs1', 'fs2'], isRefused: false },
  ])('upgrades no single server of an old cluster: %j', async ({ installed, wanted, servers, isRefused }) => {
    const hiera = { 'futurestore::servers': servers, 'futurestore::version': wanted };
    expect(outcomeOf(await compile({ hiera, fact: { ...serving(firstId), installed } }))).toMatch(
      isRefused
        ? /^fails: .*servers before 0.5 cannot work beside this release.*stop futurestore-server on all/
        : /^starts/,
    );
  });

  test('has the key only as sensitive content, and only until the restore', async () => {
    const withKey = async (fact: object) =>
      (await compile({ hiera: restore, fact })).catalog?.resources.filter((one) =>
        JSON.stringify(one).includes(key),
      );
    expect(await withKey({})).toMatchObject([{ type: 'File', sensitive_parameters: ['content'] }]);
    expect(await withKey(serving(restoredId))).toEqual([]);
  });
});
